/**
 * The process of one node: the real worker and the real host of tasks. It sends its log to the test, starts a drain at
 * the test's first message, and ends when the test disconnects.
 */
import { createEngine } from '@synkti/agent/drivers/docker-engine';
import { createController } from '@synkti/agent/tasks/controller';
import { TasksHost } from '@synkti/agent/tasks/host';
import { publishAbilities } from '@synkti/agent/tasks/load';
import { createTaskUsers } from '@synkti/agent/tasks/program/task-users';
import { findSuspension, type Suspension } from '@synkti/agent/tasks/suspend/self-test';
import { systemClock } from '@synkti/aws/clock';
import { createStore } from '@synkti/aws/store';
import { createTransfer } from '@synkti/aws/transfer';
import type { LogFields } from '@synkti/core/log';
import type { TasksWorkload } from '@synkti/core/spec/spec';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { wallMs } from '@synkti/core/time';

export interface AgentConfig {
  readonly id: string;
  readonly endpoint: string;
  readonly bucket: string;
  readonly stateDir: string;
  /** Without a user, tasks run as the agent's user. */
  readonly taskUsers: readonly number[];
  /** The bundle of CRIU, if the node suspends tasks. */
  readonly criuFolder: string | undefined;
  /** The result of an earlier node's test of that bundle, which saves the time for another test. */
  readonly suspension: Suspension | undefined;
}

export interface LogLine {
  readonly code: string;
  readonly fields: LogFields;
  readonly atMs: number;
}

/** This is longer than a real notice, so that the last save fits on a slow machine too. */
const NOTICE_MS = 600_000;

const config = JSON.parse(process.argv[2] ?? '') as AgentConfig;
const { id, stateDir, taskUsers, criuFolder } = config;
const credentials = async () => ({ accessKeyId: 'AKIATEST', secretAccessKey: 'secret' });
const client = { ...config, region: 'us-east-1', credentials };
// Without the callback, a message to a test that has just disconnected would be an uncaught error.
const log = (_: string, code: string, fields: LogFields = {}): void =>
  void process.send?.({ code, fields, atMs: Date.now() } satisfies LogLine, () => {});
let { suspension } = config;
if (criuFolder !== undefined && suspension === undefined) {
  const found = await findSuspension({ stateDir, criuFolder, hasTaskUsers: true });
  if (!found.ok) throw new Error(found.error);
  suspension = found.value;
  log('info', 'criu-works', { ...suspension });
}
const clock = systemClock();
const offers = suspension && { suspend: { cpuWaitMs: 0 } };
const workload = {
  ...DEFAULT_TASKS,
  kind: 'tasks',
  name: 'tasks',
  environment: {},
  inspection: true,
  ...offers,
} as TasksWorkload;
const identity = { id, instanceType: 'm7i.large', zone: 'us-east-1a', lifecycle: 'spot' } as const;
const capacity = { memoryMiB: 4_096, gpuMemoryMiB: 0 };
const store = createStore(client);
await publishAbilities({ store, nodeId: id, workload });
const host = new TasksHost({
  controller: createController({ identity, workload, capacity, preset: 'local', cpu: suspension?.cpu }, clock()),
  nodeId: id,
  clock,
  stateDir,
  workload,
  suspension,
  environment: {},
  store,
  transfer: createTransfer(client),
  users: createTaskUsers(taskUsers),
  sendRequest: async () => null,
  sendResponse() {},
  readSecret: async (name) => ({ ok: true, value: `the value of ${name}` }),
  engine: () => createEngine(`${stateDir}/no-docker.sock`),
  needsImage: () => false,
  onPublish() {},
  onHealth() {},
  log,
});
const exit = (): Promise<void> => host.close().then(() => process.exit());
process.on('message', () =>
  host.push({ type: 'leaving', cause: 'interruption', deadlineMs: wallMs(Date.now() + NOTICE_MS) }),
);
process.on('disconnect', exit);
if (process.connected) host.push({ type: 'start' });
else await exit();
