/**
 * Finds a CRIU that works on this node, by moving a small program from one sandbox into another. `criu check` is not
 * enough: versions that pass it are known to fail in a restore.
 */
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { machine } from 'node:os';
import { join } from 'node:path';
import { cpuFingerprint, cpuGeneration } from '@synkti/core/hardware/cpu';
import { failure, type Result, success } from '@synkti/core/result';
import { messageOf } from '@synkti/core/text/error-message';
import { MINUTE_MS } from '@synkti/core/units';
import { runningDir } from '../program/stable-paths.ts';
import { suspendUserOf } from '../program/task-users.ts';
import { SYSTEM_ENVIRONMENT } from './command.ts';
import { criuMessageOf } from './criu.ts';
import { TaskFiles } from './files.ts';
import { writeNodeFiles } from './node-files.ts';
import { SuspendableProcess } from './process.ts';
import type { SandboxConfig } from './sandbox.ts';

/** The means of a node that can suspend tasks. */
export interface Suspension extends Pick<SandboxConfig, 'bundle'> {
  /** The fingerprint of its CPU. */
  readonly cpu: string;
}

interface SelfTestOptions {
  readonly stateDir: string;
  /** The folder with a bundle for each architecture, if the cluster has one. */
  readonly criuFolder: string | undefined;
  readonly hasTaskUsers: boolean;
  /** In a rehearsal, the instance type whose CPU the node pretends to have. */
  readonly emulatedType?: string | undefined;
}

/** The name of the test's home folder. No task has this ID. */
const NAME = '.self-test';
const EXIT_CODE = 42;
/** The test program. Its exit code proves that the memory and the files have both arrived. */
const SCRIPT = `kept=40; echo 2 > /tmp/rest; until [ -e go ]; do sleep 0.05; done; exit $((kept + $(cat /tmp/rest)))`;

/**
 * Tests the AMI's CRIU, and then the cluster's bundle, by dumping and restoring a small program. Returns the first that
 * works, with the CPU's fingerprint, or else why the last one failed.
 */
export async function findSuspension(options: SelfTestOptions): Promise<Result<Suspension>> {
  const { stateDir, criuFolder, hasTaskUsers, emulatedType } = options;
  if (process.platform !== 'linux') return failure('CRIU needs Linux');
  const hasOwnCriu = SYSTEM_ENVIRONMENT.PATH.split(':').some((folder) => existsSync(join(folder, 'criu')));
  const bundles = [...(hasOwnCriu ? [null] : []), ...(criuFolder === undefined ? [] : [join(criuFolder, machine())])];
  const home = join(runningDir(stateDir), NAME);
  const user = hasTaskUsers ? suspendUserOf(NAME) : null;
  let problem = 'the AMI has no CRIU, and the cluster has no bundle';
  for (const bundle of bundles) {
    try {
      await moveProgram({ home, user, data: [], bundle, logPath: join(home, 'log') });
      const cpu = cpuFingerprint(readFileSync('/proc/cpuinfo', 'latin1'));
      return success({ bundle, cpu: emulatedType === undefined ? cpu : `${cpu}-${cpuGeneration(emulatedType)}` });
    } catch (error) {
      problem = `a test with the CRIU of the ${bundle === null ? 'AMI' : 'bundle'} failed: ${criuMessageOf(error) ?? messageOf(error)}`;
    } finally {
      await rm(home, { recursive: true, force: true });
    }
  }
  return failure(problem);
}

/**
 * Starts the test program, dumps it, and restores it in a new sandbox. It throws unless the program then finishes
 * correctly.
 */
async function moveProgram(sandboxConfig: SandboxConfig): Promise<void> {
  const signal = AbortSignal.timeout(MINUTE_MS);
  const files = new TaskFiles(sandboxConfig);
  await rm(sandboxConfig.home, { recursive: true, force: true });
  await mkdir(sandboxConfig.home, { recursive: true, mode: 0o711 });
  await writeNodeFiles(sandboxConfig, 1, undefined);
  await files.clear();
  const first = await SuspendableProcess.start(sandboxConfig, files, {
    command: ['sh', '-c', SCRIPT],
    environment: SYSTEM_ENVIRONMENT,
  });
  const facts = await first.dump(true, signal).finally(() => {
    first.program.stop(0);
    return first.program.ended;
  });
  await files.clear({ keepsImage: true });
  const { program } = await SuspendableProcess.restore(sandboxConfig, files, facts, signal);
  signal.addEventListener('abort', () => program.stop(0));
  await writeFile(join(sandboxConfig.home, 'work/go'), '', { flag: 'wx' });
  const { exitCode } = await program.ended;
  if (exitCode !== EXIT_CODE) throw new Error('the restored program did not finish its work');
}
