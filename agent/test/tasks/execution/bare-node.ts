/**
 * A node without a worker: it starts executions directly, and they share its caches and its users. A benchmark also compiles
 * this file with the sources of a release, so it imports only types from other tests.
 */
import { createHash } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { zip } from '@synkti/aws/zip';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec, Workdir } from '@synkti/core/tasks/queue/task';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import { wallMs } from '@synkti/core/time';
import type { DockerEngine } from '../../../drivers/docker-engine.ts';
import { createMeter } from '../../../tasks/bucket/bandwidth.ts';
import { createDownloader } from '../../../tasks/bucket/download.ts';
import { createUploader } from '../../../tasks/bucket/upload.ts';
import { Execution } from '../../../tasks/execution/execution.ts';
import { createFolderCache } from '../../../tasks/inputs/folder-cache.ts';
import { createTaskImages } from '../../../tasks/inputs/images.ts';
import { createTaskUsers } from '../../../tasks/program/task-users.ts';
import type { Bucket } from '../world.ts';

type Ended = Extract<WorkerEvent, { readonly type: 'task-ended' }>;

interface BareNodeOptions {
  /** Only root can run tasks as these users. */
  readonly users?: readonly number[];
  readonly engine?: Partial<DockerEngine>;
  readonly environment?: Readonly<Record<string, string>>;
}

export const taskWith = (fields: Partial<TaskSpec>): TaskSpec => ({
  format: 1,
  id: 'job',
  run: 1,
  submittedMs: wallMs(0),
  environment: {},
  work: { kind: 'process', command: ['true'] },
  memoryMiB: 4_000,
  gpuMemoryMiB: 0,
  expectedMs: null,
  deadline: null,
  retries: 0,
  priority: 5,
  data: [],
  checkpoint: null,
  stopTimeoutMs: 1_000,
  resume: null,
  ...fields,
});

export async function uploadWorkdir(bucket: Bucket, files: Readonly<Record<string, string>>): Promise<Workdir> {
  const body = zip(Object.entries(files).map(([path, text]) => ({ path, bytes: Buffer.from(text) })));
  const sha256 = createHash('sha256').update(body).digest('hex');
  await bucket.transfer.put(workdirKey(sha256), body, { signal: new AbortController().signal });
  return { sha256, bytes: body.length };
}

export function createBareNode(bucket: Bucket, { users = [], engine = {}, environment = {} }: BareNodeOptions = {}) {
  const stateDir = mkdtempSync(join(tmpdir(), 'synkti-node-'));
  chmodSync(stateDir, 0o711);
  const nowMs = (): number => performance.now();
  const meter = createMeter(nowMs, () => {});
  const docker = (): DockerEngine => engine as DockerEngine;
  const shared = {
    stateDir,
    nowMs,
    environment: {},
    engine: docker,
    log() {},
    workload: { environment, processes: true },
    bucket: bucket.client.bucket,
    users: createTaskUsers(users),
    images: createTaskImages({ stateDir, engine: docker, isNeeded: () => false, onEvicted() {} }),
    downloader: createDownloader(bucket.transfer, meter),
    uploader: createUploader(bucket.transfer, meter),
    transfer: bucket.transfer,
    cache: createFolderCache({ root: join(stateDir, 'data'), onEvicted() {} }),
    readSecret: async () => ({ ok: false, error: 'This node has no secrets.' }) as const,
  };
  const executions: Execution[] = [];
  return {
    stateDir,
    cache: shared.cache,

    /** Runs a task to its end, uploads its output if there is a prefix, and deletes its folders. */
    async run(spec: TaskSpec, outputPrefix?: string): Promise<Ended & { readonly events: readonly WorkerEvent[] }> {
      const events: WorkerEvent[] = [];
      const fencingToken = executions.length + 1;
      const ended = await new Promise<Ended>((resolve) => {
        const onEvent = (event: WorkerEvent): void => {
          events.push(event);
          if (event.type === 'task-ended') resolve(event);
        };
        executions.push(new Execution({ ...shared, spec, fencingToken, restore: null, onEvent }));
      });
      if (outputPrefix !== undefined) {
        executions[fencingToken - 1]?.saveOutput(outputPrefix);
        while (!events.some(({ type }) => type.startsWith('output-'))) await sleep(10);
      }
      await executions[fencingToken - 1]?.drop();
      return { ...ended, events };
    },

    async close(): Promise<void> {
      await Promise.all(executions.map((execution) => execution.drop()));
      rmSync(stateDir, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}
