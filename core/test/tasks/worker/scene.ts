/** One worker with the times of a real node, and a bucket that responds immediately. The test plays the host. */

import { failure, ModelS3 } from '@synkti/testing/model-s3';
import type { StoreCall } from '../../../cloud/store-calls.ts';
import { leaseKey, manifestKey, openKey } from '../../../tasks/queue/keys.ts';
import type { StartTimes } from '../../../tasks/queue/reports/start-times.ts';
import type { CheckpointRef, Lease, TaskSpec } from '../../../tasks/queue/task.ts';
import type { CheckpointOrigin, Restart, WorkerEffect, WorkerEvent } from '../../../tasks/worker/port.ts';
import type { Capacity } from '../../../tasks/worker/state.ts';
import { wallMs } from '../../../time.ts';
import { Bench, EPOCH, OPTIONS, task } from './bench.ts';

type Ended = Partial<Extract<WorkerEvent, { type: 'task-ended' }>>;

type NodeSize = Partial<Capacity> & { maxTasks?: number; cpu?: string };

const MAX_EFFECTS = 5_000;

export class Scene {
  readonly bench: Bench;
  readonly s3 = new ModelS3({ changed() {} }, () => EPOCH + this.bench.nowMs);
  readonly spec: TaskSpec;
  /** What the host reports about the checkpoint of each execution that it starts. */
  origin: CheckpointOrigin | undefined;
  /** What it reports about an image that it could not continue. */
  restart: Restart | undefined;
  /** What it reports about the time before each later start. */
  start: StartTimes | undefined;
  /** The checkpoint that the host copies for the next execution that starts without one. */
  inherited: CheckpointRef | undefined;
  /** If false, the test sends `files-kept` itself. */
  keepsFilesAtOnce = true;
  /** Selects the requests that fail. */
  isUnavailable = (_: StoreCall): boolean => false;
  #seen = 0;

  constructor(
    change: Partial<TaskSpec> = {},
    origin?: CheckpointOrigin,
    { maxTasks = 2, cpu, ...room }: NodeSize = {},
  ) {
    const workload = { ...OPTIONS.workload, maxTasks, suspend: { cpuWaitMs: 900_000 } };
    this.bench = new Bench({ workload, capacity: { ...OPTIONS.capacity, ...room }, cpu });
    const checkpoint = { folder: 'state', intervalMs: 600_000, notify: { by: 'signal' } } as const;
    this.spec = task('a', { expectedMs: null, stopTimeoutMs: 30_000, checkpoint, ...change });
    this.origin = origin;
    this.submit(this.spec);
    this.pass(10_000);
  }

  submit(spec: TaskSpec): void {
    this.s3.put('cli', openKey(spec), JSON.stringify(spec));
  }

  get lease(): Lease {
    const body = this.s3.objects.get(leaseKey(this.spec))?.body;
    return body === undefined ? (null as never) : JSON.parse(body);
  }

  /** The task and the fencing token of the latest execution. */
  get execution() {
    const fencingToken = this.effects('run-task').findLast(({ spec }) => spec.id === 'a')?.fencingToken ?? 0;
    return { task: `a.${this.spec.run}`, fencingToken };
  }

  effects<T extends WorkerEffect['type']>(type: T) {
    return this.bench.take(type);
  }

  logged(code: string) {
    return this.effects('log').flatMap((line) => (line.code === code ? [line.fields] : []));
  }

  send(event: WorkerEvent): void {
    this.bench.send(event);
    while (this.#seen < this.bench.effects.length) {
      const effect = this.bench.effects[this.#seen++];
      if (this.#seen > MAX_EFFECTS) throw new Error(`The worker does not rest: ${JSON.stringify(effect)}`);
      if (effect?.type === 'store') {
        const { id, call } = effect;
        const outcome = this.isUnavailable(call) ? failure('throttle', 'SlowDown') : this.s3.carryOut('i-1', call);
        this.bench.send({ type: 'stored', id, outcome });
      } else if (effect?.type === 'keep-files' && this.keepsFilesAtOnce) {
        this.bench.send({ type: 'files-kept', task: effect.task, fencingToken: effect.fencingToken });
      } else if (effect?.type === 'run-task') {
        const { spec, fencingToken } = effect;
        if (effect.restore === null && this.inherited !== undefined) {
          const task = `${spec.id}.${spec.run}`;
          this.bench.send({ type: 'checkpoint-inherited', task, fencingToken, checkpoint: this.inherited });
        }
        const origin = this.origin === undefined ? {} : { origin: this.origin };
        this.bench.send({
          type: 'task-started',
          task: `${spec.id}.${spec.run}`,
          fencingToken,
          ...origin,
          ...(this.start && { start: this.start }),
          ...(this.restart && { restart: this.restart }),
        });
      }
    }
  }

  pass(ms: number): void {
    const { bench } = this;
    for (const untilMs = bench.nowMs + ms; bench.nowMs < untilMs; this.send({ type: 'tick' })) {
      bench.nowMs = Math.min(untilMs, Math.max(bench.nowMs + 1, bench.state.wakeMs));
    }
  }

  /** Starts a drain. Null: it has no deadline. */
  leave(inMs: number | null = 113_000): void {
    const deadlineMs = inMs === null ? null : wallMs(EPOCH + this.bench.nowMs + inMs);
    this.send({ type: 'leaving', deadlineMs, cause: inMs === null ? 'scale-in' : 'interruption' });
  }

  mark(): void {
    this.send({ type: 'task-marked', ...this.execution, progress: null });
  }

  size(bytes: number): void {
    this.send({ type: 'task-size', ...this.execution, bytes, changedBytes: bytes });
  }

  exit(exitCode: number | null, more: Ended = {}): void {
    const end = { exitCode, signal: null, problem: null, tail: '', longLog: false };
    this.send({ type: 'task-ended', ...this.execution, ...end, ...more });
  }

  /** Completes the latest upload. */
  saved(more: { stateDoneMs?: number; whyOutdated?: string } = {}): void {
    const { fencingToken = 0, seq = 0 } = this.effects('save-task').at(-1) ?? {};
    const manifest = manifestKey(this.spec, fencingToken, seq);
    this.s3.put('i-1', manifest, '{}');
    const checkpoint = { fencingToken, seq, manifest, bytes: 1, progress: null };
    this.send({ type: 'saved', ...this.execution, checkpoint, ...more });
  }
}
