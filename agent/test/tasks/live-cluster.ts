/** Nodes with the real worker and the real host of tasks, which share a bucket of the emulator and one task. */
import { once } from 'node:events';
import { existsSync, globSync, readFileSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { systemClock } from '@synkti/aws/clock';
import { createStore } from '@synkti/aws/store';
import type { LogFields } from '@synkti/core/log';
import type { TasksWorkload } from '@synkti/core/spec/spec';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { leaseKey, openKey } from '@synkti/core/tasks/queue/keys';
import { taskFrom } from '@synkti/core/tasks/queue/submission';
import type { Lease, TaskSpec } from '@synkti/core/tasks/queue/task';
import { USER } from '@synkti/core/test/tasks/worker/samples';
import { wallMs } from '@synkti/core/time';
import { createController } from '../../tasks/controller.ts';
import { TasksHost, type TasksHostOptions } from '../../tasks/host.ts';
import { createTaskUsers } from '../../tasks/program/task-users.ts';
import { type Bucket, newRoot, openBucket } from './world.ts';

export type LiveCluster = Awaited<ReturnType<typeof openCluster>>;

function startNode(bucket: Bucket, id: string, stateDir: string, more: Partial<TasksHostOptions>) {
  const clock = systemClock();
  const lines: { code: string; fields: LogFields }[] = [];
  const workload = { ...DEFAULT_TASKS, kind: 'tasks', name: 'tasks', environment: {} } as TasksWorkload;
  const identity = { id, instanceType: 'm7g.large', zone: 'us-east-1a', lifecycle: 'spot' } as const;
  const capacity = { memoryMiB: 4_096, gpuMemoryMiB: 0 };
  const host = new TasksHost({
    controller: createController({ identity, workload, capacity, preset: 'local' }, clock()),
    nodeId: id,
    clock,
    stateDir,
    workload,
    environment: {},
    store: createStore(bucket.client),
    transfer: bucket.transfer,
    users: createTaskUsers([]),
    sendRequest: async () => null,
    sendResponse() {},
    readSecret: async () => ({ ok: false, error: 'no secrets in this test' }),
    engine() {
      throw new Error('no Docker in this test');
    },
    needsImage: () => false,
    onPublish() {},
    onHealth() {},
    log: (_, code, fields = {}) => void lines.push({ code, fields }),
    ...more,
  });
  host.push({ type: 'start' });
  return {
    host,
    interrupt: () => host.push({ type: 'leaving', cause: 'interruption', deadlineMs: wallMs(Date.now() + 113_000) }),
    logged: (code: string) => lines.filter((line) => line.code === code).map(({ fields }) => fields),
    /** The number of quiet states that the node keeps. */
    quietStates: () => globSync('tasks/*/snapshots/quiet-*', { cwd: stateDir }).length,
  };
}

export async function openCluster() {
  const bucket = await openBucket();
  const root = newRoot();
  const diaryPath = join(root, 'diary');
  const nodes: ReturnType<typeof startNode>[] = [];
  let spec: TaskSpec | null = null;
  return {
    bucket,
    root,
    diaryPath,
    /** The lines that the programs wrote to the file in DIARY. */
    diary: () => (existsSync(diaryPath) ? readFileSync(diaryPath, 'utf8').trim().split('\n') : []),

    start(stateDir = join(root, `node-${nodes.length}`), more: Partial<TasksHostOptions> = {}) {
      const node = startNode(bucket, `i-${nodes.length}`, stateDir, more);
      nodes.push(node);
      return node;
    },

    /** Submits a line of a task file, with these changes to its stored form. */
    async submit(line: object, change: Partial<TaskSpec> = {}): Promise<void> {
      const context = { ...USER, wallMs: wallMs(Date.now()), newId: () => 'job' };
      const parsed = taskFrom({ ...line, env: { DIARY: diaryPath } }, 'the task', context);
      if (!parsed.ok) throw new Error(parsed.error);
      spec = { ...parsed.value, ...change };
      await bucket.transfer.put(openKey(spec), Buffer.from(JSON.stringify(spec)), {
        signal: AbortSignal.timeout(60_000),
      });
    },

    async lease(): Promise<Lease | null> {
      if (spec === null) return null;
      const found = await createStore(bucket.client).call({ op: 'get', key: leaseKey(spec) }, 60_000);
      return found.ok && found.value !== null && 'body' in found.value ? JSON.parse(found.value.body) : null;
    },

    async freePort(): Promise<number> {
      const server = createServer().listen(0, '127.0.0.1');
      await once(server, 'listening');
      const { port } = server.address() as AddressInfo;
      await once(server.close(), 'close');
      return port;
    },

    async close(): Promise<void> {
      await Promise.all(nodes.map(({ host }) => host.close()));
      await bucket.close();
      rmSync(root, { recursive: true, force: true });
    },
  };
}
