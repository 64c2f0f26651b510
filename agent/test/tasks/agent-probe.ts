/**
 * Runs tasks one after another like an agent, and prints the results: `node agent-probe.mjs CONFIG`. A test starts it
 * with the user and the capabilities that systemd gives to the agent.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { createTransfer } from '@synkti/aws/transfer';
import type { CheckpointRef, TaskSpec } from '@synkti/core/tasks/queue/task';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import { wallMs } from '@synkti/core/time';
import { createMeter } from '../../tasks/bucket/bandwidth.ts';
import { createDownloader } from '../../tasks/bucket/download.ts';
import { createUploader } from '../../tasks/bucket/upload.ts';
import { Execution } from '../../tasks/execution/execution.ts';
import type { TaskNode } from '../../tasks/execution/execution-options.ts';
import { createFolderCache } from '../../tasks/inputs/folder-cache.ts';
import { createTaskImages } from '../../tasks/inputs/images.ts';
import { createTaskUsers } from '../../tasks/program/task-users.ts';
import { createTransferProcesses } from '../../transfer/processes.ts';
import { eventually } from '../wait.ts';

export interface ProbeTask {
  readonly script: string;
  /** Replaces fields of the task. */
  readonly fields?: Partial<TaskSpec>;
  /** The next task starts as soon as this file exists, and this one has no result. Absent: it starts after the end. */
  readonly runsUntil?: string;
}

export interface ProbeConfig {
  readonly endpoint: string;
  readonly bucket: string;
  readonly stateDir: string;
  readonly users: readonly number[];
  readonly rehearsal?: TaskNode['rehearsal'];
  /** Each task starts from the checkpoint of the previous one with its ID. The probe drops them only at its end. */
  readonly tasks: readonly ProbeTask[];
}

export interface ProbeResult {
  readonly tails: readonly string[];
  readonly problems: readonly string[];
}

const config = JSON.parse(process.argv[2] ?? '') as ProbeConfig;
const { stateDir, rehearsal = { shared: null, mountPoints: null } } = config;
const client = {
  region: 'us-east-1',
  endpoint: config.endpoint,
  bucket: config.bucket,
  credentials: async () => ({ accessKeyId: 'AKIATEST', secretAccessKey: 'secret' }),
};
const transfer = createTransfer(client);
const jobs = createTransferProcesses(client, (_, code, fields) => problems.push(`${code} ${JSON.stringify(fields)}`));
const nowMs = () => performance.now();
const meter = createMeter(nowMs, () => {});
const downloader = createDownloader(transfer, meter, jobs);
const users = createTaskUsers(config.users);
const engine = () => {
  throw new Error('no Docker in this test');
};
const problems: string[] = [];
const tails: string[] = [];
const executions = [];
const checkpoints = new Map<string, CheckpointRef>();

for (const [index, { script, fields, runsUntil }] of config.tasks.entries()) {
  let onEvent: (event: WorkerEvent) => void = () => {};
  const ended = new Promise<Extract<WorkerEvent, { type: 'task-ended' }>>((resolve) => {
    onEvent = (event) => event.type === 'task-ended' && resolve(event);
  });
  const id = fields?.id ?? 'probe';
  const execution = new Execution({
    spec: {
      format: 1,
      id,
      run: 1,
      submittedMs: wallMs(0),
      environment: {},
      resume: null,
      work: { kind: 'process', command: ['sh', '-c', script] },
      memoryMiB: 100,
      gpuMemoryMiB: 0,
      expectedMs: null,
      deadline: null,
      retries: 0,
      priority: 5,
      data: [],
      checkpoint: { folder: 'state', intervalMs: null, notify: { by: 'none' } },
      stopTimeoutMs: 1_000,
      ...fields,
    },
    fencingToken: index + 1,
    restore: checkpoints.get(id) ?? null,
    stateDir,
    rehearsal,
    users,
    engine,
    environment: {},
    workload: { environment: {} },
    images: createTaskImages({ stateDir, engine, isNeeded: () => false, onEvicted: () => {} }),
    uploader: createUploader(transfer, meter, jobs),
    downloader,
    transfer,
    nowMs,
    cache: createFolderCache({ root: join(stateDir, 'data'), onEvicted: () => {} }),
    readSecret: async () => ({ ok: false, error: 'no secrets in this test' }),
    log: (level, code, fields) => level === 'info' || problems.push(`${code} ${JSON.stringify(fields)}`),
    onEvent: (event) => onEvent(event),
  });
  executions.push(execution);
  if (runsUntil !== undefined) {
    await eventually(() => statSync(runsUntil, { throwIfNoEntry: false }), Boolean);
    continue;
  }
  const end = await ended;
  tails.push(end.problem ?? end.tail);
  if (end.problem !== null) continue;
  const saved = await execution.save(1, nowMs() + 20_000);
  if (saved.ok) checkpoints.set(id, { ...saved.value.checkpoint, doneMs: 0 });
  else problems.push(saved.error);
}
for (const execution of executions) await execution.drop();
process.stdout.write(JSON.stringify({ tails, problems } satisfies ProbeResult));
jobs?.close();
transfer.close();
