import { ModelS3 } from '@synkti/testing/model-s3';
import { leaseKey, openKey } from '../../../../tasks/queue/keys.ts';
import type { TaskSpec } from '../../../../tasks/queue/task.ts';
import type { PeerView, WorkerEvent } from '../../../../tasks/worker/port.ts';
import { wallMs } from '../../../../time.ts';
import { HOUR_MS } from '../../../../units.ts';
import { Bench, EPOCH, OPTIONS, task } from '../bench.ts';

export const OLD = { submittedMs: wallMs(EPOCH - HOUR_MS) };
/** A node lists as many pages as its peers could have running tasks. */
const PEERS = Array.from(
  { length: 500 },
  (_, n): PeerView => ({
    id: `i-peer${n}`,
    address: { host: 'peer', port: 1 },
    leaving: false,
    freeMemoryMiB: 0,
    freeGpuMemoryMiB: 0,
    cachedData: [],
  }),
);

/** A node with room, among full peers that run many tasks. */
export class Idler {
  readonly bench = new Bench({ workload: { ...OPTIONS.workload, maxTasks: 32 } });
  readonly s3 = new ModelS3({ changed() {} }, () => EPOCH + this.bench.nowMs);
  readonly #running: readonly TaskSpec[];
  #seen = 0;

  constructor(running: number) {
    this.#running = Array.from({ length: running }, (_, n) => task(`t${n}`, { ...OLD, priority: n % 2 }));
    for (const spec of this.#running) this.s3.put('cli', openKey(spec), 'never read');
    this.send({ type: 'peers', peers: PEERS });
    this.pass(20);
  }

  get started(): string[] {
    return this.bench.take('run-task').map(({ spec }) => spec.id);
  }

  send(event: WorkerEvent): void {
    const { bench, s3 } = this;
    for (bench.send(event); this.#seen < bench.effects.length; this.#seen++) {
      const effect = bench.effects[this.#seen];
      if (effect?.type === 'store') {
        bench.send({ type: 'stored', id: effect.id, outcome: s3.carryOut('i-1', effect.call) });
      }
    }
  }

  pass(seconds: number): void {
    for (let n = 0; n < seconds; n++) {
      if (n % 20 === 0) for (const spec of this.#running) this.s3.put('peer', leaseKey(spec), '1');
      this.bench.nowMs += 1_000;
      this.send({ type: 'tick' });
    }
  }

  /** Adds a task, announces the present time, and returns the number of pages that the next seconds cost. */
  announce(change: Partial<TaskSpec>, seconds = 60): number {
    const nowMs = wallMs(EPOCH + this.bench.nowMs);
    const spec = task('new', { submittedMs: nowMs, priority: 0, ...change });
    this.s3.put('cli', openKey(spec), JSON.stringify(spec));
    this.s3.requests.clear();
    this.send({ type: 'work-announced', at: Math.floor(nowMs / 1_000) });
    this.pass(seconds);
    return this.s3.requests.get('list') ?? 0;
  }
}
