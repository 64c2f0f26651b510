import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { SimInputError } from '../error.ts';
import type { SimulateOptions } from './options.ts';
import { loadPolicy } from './policies.ts';
import { type UnitResult, UnitRunner } from './unit.ts';
import type { WorkerAnswer, WorkerOrder } from './worker.ts';

export interface RunControl {
  /** Number of worker threads. 1 uses the current thread. Default: 1. */
  readonly jobs: number;
  readonly onProgress?: (done: number, all: number) => void;
  readonly signal?: AbortSignal;
  /** Reuses the threads of earlier simulations. */
  readonly pool?: WorkerPool;
}

/** Returns results in the order of the indices, so that they do not depend on the number of threads. */
export async function runUnits(options: SimulateOptions, count: number, control: RunControl): Promise<UnitResult[]> {
  const pool = control.pool ?? (control.jobs > 1 && count > 1 ? new WorkerPool(Math.min(control.jobs, count)) : null);
  if (pool === null) return runHere(options, count, control);
  try {
    return await pool.run(options, count, control);
  } finally {
    if (pool !== control.pool) await pool.end();
  }
}

export class WorkerPool {
  readonly #workers: readonly Worker[];

  constructor(size: number) {
    this.#workers = startWorkers(size);
  }

  async run(options: SimulateOptions, count: number, control: RunControl): Promise<UnitResult[]> {
    const results: UnitResult[] = new Array(count);
    let next = 0;
    let done = 0;
    const serve = async (worker: Worker): Promise<void> => {
      const send = (order: WorkerOrder): void => worker.postMessage(order);
      send({ options });
      while (next < count && control.signal?.aborted !== true) {
        send({ index: next++ });
        const [answer]: WorkerAnswer[] = await once(worker, 'message');
        if (answer === undefined) continue;
        if ('error' in answer) {
          throw answer.name === 'SimInputError' ? new SimInputError(answer.error) : new Error(answer.error);
        }
        results[answer.result.index] = answer.result;
        control.onProgress?.(++done, count);
      }
    };
    const stopOthers = (error: unknown): never => {
      next = count;
      throw error;
    };
    await Promise.all(this.#workers.map((worker) => serve(worker).catch(stopOthers)));
    if (control.signal?.aborted === true) throw new SimInputError('stopped');
    return results;
  }

  async end(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.terminate()));
  }
}

async function runHere(options: SimulateOptions, count: number, control: RunControl): Promise<UnitResult[]> {
  const runner = new UnitRunner(options, await loadPolicy(options.policyFile));
  const results: UnitResult[] = [];
  for (let index = 0; index < count; index++) {
    if (control.signal?.aborted === true) throw new SimInputError('stopped');
    results.push(runner.run(index));
    control.onProgress?.(index + 1, count);
    // Let the event loop handle Ctrl-C.
    await new Promise((resolve) => setImmediate(resolve));
  }
  return results;
}

/** A bundle has sim-worker.mjs beside it. */
function startWorkers(size: number): Worker[] {
  const bundled = new URL('./sim-worker.mjs', import.meta.url);
  const url = existsSync(fileURLToPath(bundled)) ? bundled : new URL('./worker.ts', import.meta.url);
  return Array.from({ length: size }, () => new Worker(url));
}
