import type { StoreCall } from '../../../cloud/store-calls.ts';
import { seededRng } from '../../../rng.ts';
import { openKey, SUBMITTED } from '../../../tasks/queue/keys.ts';
import type { Lease, TaskSpec } from '../../../tasks/queue/task.ts';
import type { WorkerEffect, WorkerEvent } from '../../../tasks/worker/port.ts';
import type { WorkerOptions, WorkerState } from '../../../tasks/worker/state.ts';
import { createWorker, stepWorker } from '../../../tasks/worker/worker.ts';
import { type Context, monoMs, wallMs } from '../../../time.ts';
import { SPEC } from './samples.ts';

export const EPOCH = 1_780_000_000_000;
export const OPTIONS: WorkerOptions = {
  identity: { id: 'i-1', instanceType: 'm7g.large', zone: 'us-east-1a', lifecycle: 'spot' },
  workload: {
    name: 'tasks',
    kind: 'tasks',
    port: null,
    environment: {},
    health: null,
    inFlightPath: null,
    targetGroupArns: [],
    stopTimeoutMs: 5_000,
    memoryMiB: 4_000,
    gpuMemoryMiB: 0,
    maxTasks: 2,
    leaseMs: 60_000,
  },
  capacity: { memoryMiB: 4_000, gpuMemoryMiB: 0 },
  preset: 'lan',
};

const readsSubmitted = (effect: WorkerEffect): boolean =>
  effect.type === 'store' && effect.call.op === 'get' && effect.call.key === SUBMITTED;

/** A single worker. The test sends the responses of its bucket. */
export class Bench {
  nowMs = 1_000;
  state: WorkerState;
  readonly effects: WorkerEffect[] = [];
  readonly rng = seededRng(4);
  /** By default, the bench itself responds to the frequent reads of `tasks/submitted`, which find nothing. */
  showsSubmittedReads = false;

  constructor(options: Partial<WorkerOptions> = {}) {
    this.state = createWorker({ ...OPTIONS, ...options }, this.ctx());
    this.send({ type: 'start' });
  }

  ctx(): Context {
    return { nowMs: monoMs(this.nowMs), wallMs: wallMs(EPOCH + this.nowMs), rng: this.rng };
  }

  send(event: WorkerEvent): void {
    const step = stepWorker(this.state, event, this.ctx());
    this.state = step.state;
    const read = this.showsSubmittedReads ? undefined : step.effects.find(readsSubmitted);
    this.effects.push(...step.effects.filter((effect) => effect !== read));
    if (read?.type === 'store') this.send({ type: 'stored', id: read.id, outcome: { ok: true, value: null } });
  }

  /** Sends ticks when the worker needs them. */
  pass(ms: number): void {
    const untilMs = this.nowMs + ms;
    for (let i = 0; i < 1_000; i++) {
      const next = Math.max(this.state.wakeMs, this.nowMs + 1);
      if (next > untilMs) break;
      this.nowMs = next;
      this.send({ type: 'tick' });
    }
    this.nowMs = untilMs;
    this.send({ type: 'tick' });
  }

  /** Responds to the oldest open request of this kind. */
  answer(op: StoreCall['op'], value: unknown, key?: string): StoreCall {
    const isIt = (call: StoreCall): boolean =>
      call.op === op && (key === undefined || ('key' in call && call.key === key));
    const at = this.effects.findIndex((effect) => effect.type === 'store' && isIt(effect.call));
    const effect = this.effects[at];
    if (effect?.type !== 'store') throw new Error(`No ${op} was asked for.`);
    this.effects.splice(at, 1);
    const known = value as { readonly kind?: 'conflict' | 'unknown' };
    const failed = { ok: false, error: { kind: known?.kind ?? 'unknown', code: 'x', message: 'x' } } as const;
    this.send({
      type: 'stored',
      id: effect.id,
      outcome: known?.kind === undefined ? ({ ok: true, value } as never) : failed,
    });
    return effect.call;
  }

  take<T extends WorkerEffect['type']>(type: T): Extract<WorkerEffect, { type: T }>[] {
    return this.effects.filter((effect): effect is Extract<WorkerEffect, { type: T }> => effect.type === type);
  }

  open(...specs: readonly TaskSpec[]): void {
    const entries = specs.map((spec) => ({ key: openKey(spec), etag: '"o"', bytes: 1, modifiedMs: wallMs(EPOCH) }));
    this.answer('list', {
      entries: entries.sort((a, b) => (a.key < b.key ? -1 : 1)),
      nowMs: wallMs(EPOCH),
      more: false,
    });
  }

  leases(ageMs: number, ...tasks: readonly string[]): void {
    const entries = tasks.map((task) => ({
      key: `tasks/lease/${task}`,
      etag: '"l"',
      bytes: 1,
      modifiedMs: wallMs(EPOCH - ageMs),
    }));
    this.answer('list', { entries, nowMs: wallMs(EPOCH), more: false });
  }
}

export const task = (id: string, change: Partial<TaskSpec> = {}): TaskSpec => ({
  ...SPEC,
  id,
  data: [],
  deadline: null,
  ...change,
});
export const text = (value: unknown): { readonly body: string; readonly etag: string } => ({
  body: JSON.stringify(value),
  etag: '"l"',
});
export const leaseOf = (call: StoreCall): Lease => JSON.parse(call.op === 'put' ? call.body : '{}') as Lease;
