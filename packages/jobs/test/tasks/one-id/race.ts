/** Commands and real workers share a bucket in virtual time. Each request takes a random time there and back. */

import { sweepGates } from '@synkti/aws/tasks/gates';
import { freshRuns, missingMembers, refuseArrayIds, refuseUsed } from '@synkti/aws/tasks/ids';
import { queueReader } from '@synkti/aws/tasks/reader';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { StoreCall, StoreOutcome } from '@synkti/core/cloud/store-calls';
import { chance, randomInt, seededRng } from '@synkti/core/rng';
import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import { Bench, EPOCH, OPTIONS } from '@synkti/core/test/tasks/worker/bench';
import { UserError } from '@synkti/core/text/user-error';
import { type Rng, wallMs } from '@synkti/core/time';
import { EventQueue } from '@synkti/testing/event-queue';
import { ModelS3 } from '@synkti/testing/model-s3';
import { planRetry } from '../../../src/tasks/repeat/retry.ts';
import { findOtherWork } from '../../../src/tasks/repeat/same-work.ts';
import { planTasks } from '../../../src/tasks/submit/after.ts';
import { type PutEnd, putTasks, runsOf } from '../../../src/tasks/submit/put.ts';
import { submissionOf } from '../../../src/tasks/submit/submission.ts';
import { checkAndSubmit } from '../../../src/tasks/submit/submit.ts';

export interface Conditions {
  readonly startMs?: number;
  /** The time between the plan and the first write. */
  readonly uploadMs?: number;
  /** The command dies with the request of this number, which may still arrive. */
  readonly diesAt?: number;
  /** The whole command stands still for minutes after it has sent the request of this number. */
  readonly pausesAt?: number;
  /** If false, the command writes without a reservation and without a check. */
  readonly checkIds?: boolean;
}

export interface Command extends Conditions {
  /** Its tasks have this as their `memoryMiB`, which does not make them other work. */
  readonly number: number;
  end: 'running' | 'put' | 'refused' | 'failed' | 'dead';
  /** The runs of its last plan, as `id.run`. */
  runs: readonly string[];
  requests: number;
  pausedUntilMs: number;
}

const LEASE_MS = OPTIONS.workload.leaseMs;

export class Race {
  readonly rng: Rng;
  readonly time = new EventQueue();
  readonly s3 = new ModelS3({ changed() {} }, () => this.#now());
  readonly commands: Command[] = [];
  /** The specs of all programs that nodes have started. */
  readonly started: TaskSpec[] = [];
  readonly #now = (): number => EPOCH + this.time.nowMs;

  constructor(seed: number, nodes = 1) {
    this.rng = seededRng(seed);
    for (let n = 1; n <= nodes; n++) this.#addNode(`i-${n}`);
    // The reconciler releases the tasks of a gate whose submitter has died.
    const store = this.#storeOf({ number: 0, end: 'running', runs: [], requests: 0, pausedUntilMs: 0 });
    const sweep = () => sweepGates(store, queueReader(store, LEASE_MS), { hasTime: () => true, startAt: 0 });
    this.time.every(120_000, () => this.time.spawn(sweep()));
  }

  pass = (ms: number): Promise<void> => this.time.runUntil(this.time.nowMs + ms);

  /** Takes the steps of `checkTasks` that concern IDs, and then submits. */
  submit(lines: readonly object[], conditions: Conditions = {}): Command {
    return this.#start(conditions, async (command, store) => {
      const listed = submissionOf(lines.map((line) => ({ command: ['true'], ...line })));
      const specs = listed.tasks.map((task) => ({
        ...task,
        memoryMiB: command.number,
        submittedMs: wallMs(this.#now()),
      }));
      const reader = queueReader(store, LEASE_MS);
      const check = async () => {
        const ids = runsOf(specs, listed.arrays).map(({ id }) => id);
        const known = await reader.read([...specs.map(({ id }) => id), ...ids]);
        if (await findOtherWork(store, specs, listed.arrays, known.tasks)) throw new UserError('The work differs.');
        refuseUsed(specs, known.tasks, 'c');
        refuseArrayIds(
          specs.filter(({ id }) => !listed.arrays.has(id)),
          known.tasks,
        );
        const arrays = missingMembers(listed.arrays, known.tasks, 'c');
        const tasks = freshRuns(specs, known.leftovers);
        const plan = await planTasks({ store, reader }, tasks, { arrays, subjectOf: String });
        return { tasks, arrays, plan, reader, basis: known.tasks.filter(({ id }) => ids.includes(id)) };
      };
      return (await checkAndSubmit(check, ({ tasks, ...plan }) => this.#put(command, store, tasks, plan))).end;
    });
  }

  retry(ids: readonly string[], conditions: Conditions = {}): Command {
    return this.#start(conditions, async (command, store) => {
      const queue = { cluster: 'c', store, reader: queueReader(store, LEASE_MS) };
      const clock = { now: this.#now, sleep: (ms: number) => this.#sleep(command, ms) };
      const { runs, selection } = await planRetry(queue, ids, { fromStart: true, memoryMiB: command.number, clock });
      const plan = await planTasks(queue, runs, { arrays: new Map(), subjectOf: String });
      return this.#put(command, store, runs, { plan, basis: selection.picked, reader: queue.reader });
    });
  }

  async #put(
    command: Command,
    store: QueueStore,
    tasks: readonly TaskSpec[],
    plan: Partial<Parameters<typeof putTasks>[2]>,
  ) {
    const { uploadMs = 0, checkIds = true } = command;
    const sleep = (ms: number) => this.#sleep(command, ms);
    command.runs = runsOf(tasks, plan.arrays).map(taskKey);
    await sleep(uploadMs);
    return putTasks(store, tasks, { ...plan, signal: new AbortController().signal, checkIds, now: this.#now, sleep });
  }

  #start(conditions: Conditions, run: (command: Command, store: QueueStore) => Promise<PutEnd>): Command {
    const number = this.commands.length + 1;
    const command: Command = { ...conditions, number, end: 'running', runs: [], requests: 0, pausedUntilMs: 0 };
    this.commands.push(command);
    const ended = this.time.sleep(conditions.startMs ?? 0).then(() => run(command, this.#storeOf(command)));
    this.time.spawn(
      ended.then(
        (end) => {
          command.end = end.type === 'put' ? 'put' : end.why === 'failed' ? 'failed' : 'refused';
        },
        (error) => {
          if (!(error instanceof UserError)) throw error;
          command.end = 'refused';
        },
      ),
    );
    return command;
  }

  async #sleep(command: Command, ms: number): Promise<void> {
    await this.time.sleep(ms);
    if (command.pausedUntilMs > this.time.nowMs) await this.time.sleep(command.pausedUntilMs - this.time.nowMs);
    if (command.end === 'dead') await new Promise(() => {});
  }

  #latencyMs = (): number => 1 + randomInt(this.rng, chance(this.rng, 0.03) ? 3_000 : 40);

  #storeOf(command: Command): QueueStore {
    const send = async (call: StoreCall): Promise<StoreOutcome> => {
      if (command.end === 'dead') await new Promise(() => {});
      command.requests++;
      if (command.requests === command.pausesAt)
        command.pausedUntilMs = this.time.nowMs + 20_000 + randomInt(this.rng, 280_000);
      const dies = command.requests === command.diesAt && command.end === 'running';
      if (dies) command.end = 'dead';
      await this.time.sleep(dies ? randomInt(this.rng, 18_000) : this.#latencyMs());
      const outcome = this.s3.carryOut('cli', call);
      await this.#sleep(command, this.#latencyMs());
      return outcome;
    };
    const read = async <T>(call: StoreCall): Promise<T> => ((await send(call)) as { value: unknown }).value as T;
    const put = async (key: string, body: string, etag: string | null) =>
      (await send({ op: 'put', key, body, etag })).ok;
    return {
      bucket: 'b',
      list: (prefix) => read({ op: 'list', prefix, after: null }),
      listSome: (prefix, { after = null }) => read({ op: 'list', prefix, after }),
      get: (key) => read({ op: 'get', key }),
      create: (key, body) => put(key, body, null),
      replace: put,
      remove: (keys) => read({ op: 'delete', keys }),
      announce: async () => {},
      copy: () => Promise.reject(new Error('These commands download nothing.')),
    };
  }

  /** Its programs end at once, and it has the short times of a rehearsal, so that it soon forgets a task. */
  #addNode(id: string): void {
    const { time } = this;
    const bench = new Bench({ identity: { ...OPTIONS.identity, id }, preset: 'local' });
    const send = (event: WorkerEvent): void => {
      bench.nowMs = Math.max(bench.nowMs, time.nowMs);
      bench.send(event);
      for (const effect of bench.effects.splice(0)) {
        if (effect.type === 'store') {
          time.after(this.#latencyMs(), () => {
            const outcome = this.s3.carryOut(id, effect.call);
            time.after(this.#latencyMs(), () => send({ type: 'stored', id: effect.id, outcome }));
          });
        } else if (effect.type === 'run-task') {
          this.started.push(effect.spec);
          const execution = { task: taskKey(effect.spec), fencingToken: effect.fencingToken };
          const exit = { exitCode: 0, signal: null, problem: null, tail: '', longLog: false };
          time.after(1, () => send({ type: 'task-started', ...execution }));
          time.after(2, () => send({ type: 'task-ended', ...execution, ...exit }));
        }
      }
    };
    time.every(200, () => {
      if (bench.state.wakeMs <= time.nowMs) send({ type: 'tick' });
    });
  }
}
