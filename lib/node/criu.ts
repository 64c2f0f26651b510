/** Brings the bundle of `synkti bundle-criu` to the nodes, like any other files of a workload. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { TasksWorkload } from '@synkti/core/spec/spec';
import { FileSource, type WorkloadFiles } from '../files.ts';
import type { Open } from '../open.ts';
import type { SuspendOptions } from '../tasks-options.ts';

const FOLDER = '/opt/synkti/criu';

export function criuFiles(bundle: string): WorkloadFiles {
  if (existsSync(join(bundle, 'x86_64', 'criu'))) return { source: FileSource.asset(bundle), path: FOLDER };
  throw new Error(
    `Workload.tasks: suspend.criu names ${resolve(bundle)}, which is not a bundle of CRIU. To make one, run: npx synkti bundle-criu`,
  );
}

/** Returns the options as in the spec. */
export const writtenSuspend = ({ criu, cpuWaitTime }: SuspendOptions): Open<NonNullable<TasksWorkload['suspend']>> => ({
  criuFolder: criu === undefined ? undefined : FOLDER,
  cpuWaitMs: cpuWaitTime?.toMilliseconds(),
});
