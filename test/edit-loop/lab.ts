/** A researcher's desk: the real command line, and one node with the real worker and host, on a bucket of the emulator. */
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import type { Identity } from '@synkti/agent/metadata/identity';
import { createTaskSecretReader } from '@synkti/agent/start/task-secrets';
import { TasksHost, type TasksHostOptions } from '@synkti/agent/tasks/host';
import { outputFinder } from '@synkti/agent/tasks/inputs/producers';
import { recordFinder } from '@synkti/agent/tasks/inputs/source';
import { publishAbilities } from '@synkti/agent/tasks/load';
import { createTaskUsers } from '@synkti/agent/tasks/program/task-users';
import { systemClock } from '@synkti/aws/clock';
import { createCloud } from '@synkti/aws/cloud';
import { createStore, type Store } from '@synkti/aws/store';
import { queueReader } from '@synkti/aws/tasks/reader';
import { isFinal, isStuck, type TaskView } from '@synkti/aws/tasks/view';
import { createTransfer } from '@synkti/aws/transfer';
import { main } from '@synkti/cli';
import type { TasksWorkload } from '@synkti/core/spec/spec';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { ENDED } from '@synkti/core/tasks/queue/keys';
import { FEATURES } from '@synkti/core/tasks/queue/nodes/features';
import { summarizeWorker } from '@synkti/core/tasks/worker/summary';
import { countUnsettledTasks, createWorker, stepWorker } from '@synkti/core/tasks/worker/worker';
import { specOf } from '@synkti/core/test/fixtures';
import { splitCommand } from '@synkti/core/text/split-command';
import { Secrets, SYSTEM_CLOCK, secretsService } from '@synkti/emulator/parts';
import { clientConfig, TEST_KEYS } from '@synkti/emulator/test/endpoint';
import { environmentOf, SPEC, startCluster } from '@synkti/jobs/test/tasks/idle-cluster';
import { vi } from 'vitest';

export type Lab = Awaited<ReturnType<typeof openLab>>;
export type Files = Readonly<Record<string, string | null>>;

export interface Ran {
  readonly code: number;
  readonly out: string;
  readonly err: string;
  /** All that it has printed, without line breaks. */
  readonly said: string;
  /** The commands that it has printed at the end of a line, without `synkti`. */
  readonly advice: readonly (readonly string[])[];
}

/** A node that looks at the queue and archives its tasks at once. */
const QUICK = { pollMs: 100, minPollMs: 50, startupDelayMs: 0, flushMs: 10, backoffMs: 10, stealDelayMs: 10 };
const LEASE_MS = 600_000;

export async function openLab(offers: Pick<TasksWorkload, 'inspection'> = {}) {
  const secrets = new Secrets({ region: 'us-east-1', accountId: '123456789012', clock: SYSTEM_CLOCK });
  const bucket = await startCluster([secretsService(secrets)]);
  const { store, directory, url } = bucket;
  const ssm = new SSMClient(clientConfig(url));
  const Value = `bucket=${store.bucket},features=${Object.keys(FEATURES).join(' ')},release=source`;
  await ssm.send(
    new PutParameterCommand({ Name: '/synkti/training/attributes', Type: 'String', Overwrite: true, Value }),
  );
  const workloads = SPEC.workloads.map((one) => ({ ...one, ...offers }));
  const spec = { Name: '/synkti/training/spec', Type: 'String', Overwrite: true } as const;
  await ssm.send(new PutParameterCommand({ ...spec, Value: JSON.stringify({ ...SPEC, workloads }) }));
  ssm.destroy();
  const client = { region: 'us-east-1', endpoint: url, bucket: store.bucket, credentials: async () => TEST_KEYS };
  const transfer = createTransfer(client);
  const cloud = createCloud(client);
  const reader = queueReader(store, LEASE_MS);
  let host: TasksHost | null = null;
  let count = 0;
  /** Variables that the command line can read, but that the node in the same process does not pass on. */
  const shell: Record<string, string> = { XDG_STATE_HOME: join(directory, '.state') };
  /** A test that has timed out must not go on to capture the output of the next one. */
  const closed = new AbortController();

  /** @param journalsAllowed the node's writes of journals are delayed until this resolves */
  function startNode(journalsAllowed?: Promise<void>, more: Partial<TasksHostOptions> = {}): TasksHost {
    const nodeStore = createStore(client);
    const call: Store['call'] = async (request, timeoutMs) => {
      if (request.op === 'put' && 'key' in request && String(request.key).startsWith(ENDED)) await journalsAllowed;
      return nodeStore.call(request, timeoutMs);
    };
    const clock = systemClock();
    const id = `i-${++count}`;
    const settings = { kind: 'tasks', name: 'tasks', environment: {}, leaseMs: LEASE_MS, maxTasks: 64 };
    const workload = { ...DEFAULT_TASKS, ...settings, ...offers } as unknown as TasksWorkload;
    const identity = { id, instanceType: 'm7g.large', zone: 'us-east-1a', lifecycle: 'spot' } as const;
    const capacity = { memoryMiB: 65_536, gpuMemoryMiB: 0 };
    const created = createWorker({ identity, workload, capacity, preset: 'local' }, clock());
    const state = Object.assign(created, { timings: { ...created.timings, ...QUICK } });
    const running = specOf({ cluster: SPEC.cluster, workloads: [workload] });
    const agent = {
      cloud,
      clock,
      identity: { cluster: SPEC.cluster, clusterUid: SPEC.clusterUid } as Identity,
      shutdown: closed.signal,
    };
    host = new TasksHost({
      controller: {
        step: (event, context) => stepWorker(state, event, context).effects,
        nextDeadlineMs: () => state.wakeMs,
        countUnfinished: () => countUnsettledTasks(state),
        view: () => summarizeWorker(state),
      },
      nodeId: id,
      clock,
      stateDir: join(directory, 'node'),
      workload,
      bucket: store.bucket,
      environment: { LAB: directory },
      store: { call },
      transfer,
      findOutputs: outputFinder(queueReader(store, LEASE_MS), store.bucket),
      findRecord: recordFinder(queueReader(store, LEASE_MS), store),
      users: createTaskUsers([]),
      sendRequest: async () => null,
      sendResponse() {},
      readSecret: createTaskSecretReader(agent, running, () => 1),
      engine() {
        throw new Error('no Docker in this test');
      },
      needsImage: () => false,
      onPublish() {},
      onHealth() {},
      log() {},
      ...more,
    });
    const start = (one: TasksHost) => () => one.push({ type: 'start' });
    if (offers.inspection) void publishAbilities({ store: nodeStore, nodeId: id, workload }).then(start(host));
    else start(host)();
    return host;
  }

  const synkti = (...words: readonly string[]): Promise<Ran> => atOnce(1, words);

  /** Runs copies of a command side by side. They share their output and their exit code. */
  async function atOnce(copies: number, words: readonly string[]): Promise<Ran> {
    closed.signal.throwIfAborted();
    const printed = { stdout: '', stderr: '' };
    const spies = (['stdout', 'stderr'] as const).map((name) =>
      vi.spyOn(process[name], 'write').mockImplementation((chunk) => {
        printed[name] += Buffer.from(chunk).toString();
        return true;
      }),
    );
    const { argv, env, exitCode } = process;
    const [folder, listeners] = [process.cwd(), process.stdout.listeners('error')];
    try {
      Object.assign(process, {
        argv: ['node', 'synkti', ...words],
        env: Object.assign(Object.create(shell), env, environmentOf(bucket)),
      });
      process.exitCode = 0;
      process.chdir(directory);
      await Promise.all(Array.from({ length: copies }, () => main(words)));
      const all = printed.stdout + printed.stderr;
      const advice = [...all.matchAll(/(?:^ +|: )synkti ((?:submit|tasks|run) .*)$/gm)].map(([, text = '']) =>
        splitCommand(text, 'The advice'),
      );
      const said = all.replace(/\s+/g, ' ');
      return { code: Number(process.exitCode), out: printed.stdout, err: printed.stderr, said, advice };
    } finally {
      for (const spy of spies) spy.mockRestore();
      Object.assign(process, { argv, env, exitCode });
      process.chdir(folder);
      for (const listener of process.stdout.listeners('error')) {
        if (!listeners.includes(listener)) process.stdout.off('error', listener as () => void);
      }
    }
  }

  /** Waits until each task has been archived, waits in vain, or meets the condition. Returns the latest runs by ID. */
  async function settle(isSettled = (_: TaskView): boolean => false): Promise<Map<string, TaskView>> {
    for (; ; await sleep(30, undefined, { signal: closed.signal })) {
      const { tasks } = await reader.read();
      const hasEnded = (task: TaskView): boolean => isFinal(task.state) && task.spec !== null;
      if (tasks.every((task) => hasEnded(task) || isStuck(task) || isSettled(task))) {
        return new Map(tasks.map((task) => [task.id, task]));
      }
    }
  }

  return {
    bucket,
    directory,
    shell,
    startNode,
    synkti,
    atOnce,
    settle,

    /** Writes files below the directory of the lab, and deletes those whose content is null. */
    write(files: Files, folder = 'job'): void {
      for (const [name, content] of Object.entries(files)) {
        const path = join(directory, folder, name);
        mkdirSync(dirname(path), { recursive: true });
        if (content === null) rmSync(path, { force: true, recursive: true });
        else writeFileSync(path, content);
      }
    },

    /** Runs a command with this text on its standard input. */
    async pipe(text: string, ...words: readonly string[]): Promise<Ran> {
      const input = Readable.from([Buffer.from(text)]) as typeof process.stdin;
      const stdin = vi.spyOn(process, 'stdin', 'get').mockReturnValue(input);
      return synkti(...words).finally(() => stdin.mockRestore());
    },

    /** Runs `tasks get`, and adds the files that it has downloaded. */
    async get(id: string, ...flags: readonly string[]): Promise<Ran & { files: Record<string, string> }> {
      const folder = join(directory, `got-${++count}`);
      mkdirSync(folder);
      return { ...(await synkti('tasks', 'get', id, folder, ...flags)), files: filesIn(folder) };
    },

    async stopNode(): Promise<void> {
      await host?.close();
    },

    async close(): Promise<void> {
      closed.abort();
      await host?.close();
      transfer.close();
      cloud.close();
      await bucket.close();
    },
  };
}

export const filesIn = (folder: string): Record<string, string> =>
  Object.fromEntries(
    readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter((path) => statSync(join(folder, path)).isFile() && !/^synkti-(?!home\/|parent\/)/.test(path))
      .map((path) => [path, readFileSync(join(folder, path), 'latin1')]),
  );

/** A line of a shell script that replaces the checkpoint marker. */
export const MARK =
  '[ -z "$SYNKTI_CHECKPOINT_MARKER" ] || { : > "$SYNKTI_CHECKPOINT_MARKER.new"; mv "$SYNKTI_CHECKPOINT_MARKER.new" "$SYNKTI_CHECKPOINT_MARKER"; }';
