/**
 * One node's executions of tasks with `suspend`, which a test controls through messages: see node.ts. It runs with the
 * user and the capabilities that systemd gives to the agent.
 */
import { join } from 'node:path';
import type { Access } from '@synkti/agent/roles/access';
import { createMeter } from '@synkti/agent/tasks/bucket/bandwidth';
import { createDownloader } from '@synkti/agent/tasks/bucket/download';
import { createUploader } from '@synkti/agent/tasks/bucket/upload';
import { Execution } from '@synkti/agent/tasks/execution/execution';
import { createFolderCache } from '@synkti/agent/tasks/inputs/folder-cache';
import { createTaskImages } from '@synkti/agent/tasks/inputs/images';
import { createTaskUsers } from '@synkti/agent/tasks/program/task-users';
import { findSuspension } from '@synkti/agent/tasks/suspend/self-test';
import { createTransferProcesses } from '@synkti/agent/transfer/processes';
import { createTransfer } from '@synkti/aws/transfer';
import type { CheckpointRef, TaskSpec } from '@synkti/core/tasks/queue/task';

export interface ProbeConfig {
  readonly endpoint: string;
  readonly bucket: string;
  readonly stateDir: string;
  readonly criuFolder: string;
  readonly emulatedType?: string;
  readonly access?: Access;
}

export type ProbeRequest = { readonly id: string } & (
  | {
      readonly type: 'run';
      readonly spec: TaskSpec;
      readonly fencingToken: number;
      readonly restore: CheckpointRef | null;
    }
  | { readonly type: 'stop'; readonly timeoutMs: number; readonly suspends: boolean }
  | { readonly type: 'save'; readonly seq: number }
  | { readonly type: 'save-output' }
);

const config = JSON.parse(process.argv[2] ?? '') as ProbeConfig;
const { stateDir, access } = config;
const client = {
  ...config,
  region: 'us-east-1',
  credentials: async () => ({ accessKeyId: 'AKIATEST', secretAccessKey: 'secret' }),
};
// Without the callback, a message to a test that has just ended would be an uncaught error.
const tell = (message: object): void => void process.send?.(message, () => {});
const log = (_: string, code: string, fields?: object): void => tell({ type: 'log', code, ...fields });
const transfer = createTransfer(client);
const jobs = createTransferProcesses(client, log);
const nowMs = () => performance.now();
const meter = createMeter(nowMs, () => {});
const engine = () => {
  throw new Error('no Docker in this test');
};
const found = await findSuspension({ ...config, hasTaskUsers: true });
const node = {
  stateDir,
  transfer,
  nowMs,
  engine,
  log,
  onEvent: tell,
  environment: {},
  suspension: found.ok ? found.value : undefined,
  users: createTaskUsers([70_300]),
  workload: { environment: {}, suspend: { cpuWaitMs: 0 } },
  images: createTaskImages({ stateDir, engine, isNeeded: () => false, onEvicted() {} }),
  uploader: createUploader(transfer, meter, jobs),
  downloader: createDownloader(transfer, meter, jobs),
  cache: createFolderCache({ root: join(stateDir, 'data'), onEvicted() {} }),
  readSecret: async () => ({ ok: false, error: 'no secrets in this test' }) as const,
  ...(access && { access: async () => ({ ok: true, value: access }) as const }),
};
const executions = new Map<string, Execution>();

process.on('message', async (request: ProbeRequest) => {
  const execution = executions.get(request.id);
  if (request.type === 'run') executions.set(request.id, new Execution({ ...node, ...request }));
  else if (request.type === 'stop') execution?.stop(request.timeoutMs, request.suspends);
  else if (request.type === 'save-output') execution?.saveOutput('outputs/');
  else if (request.type === 'save')
    tell({ type: 'save-result', seq: request.seq, result: await execution?.save(request.seq, nowMs() + 600_000) });
});
process.on('disconnect', async () => {
  for (const execution of executions.values()) await execution.drop();
  jobs?.close();
  process.exit();
});
tell({ type: 'ready', found });
