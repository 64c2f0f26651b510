import { parentPort } from 'node:worker_threads';
import type { SimulateOptions } from './options.ts';
import { loadPolicy } from './policies.ts';
import { type UnitResult, UnitRunner } from './unit.ts';

/** A worker thread. It receives the options once per simulation, then indices, and returns results. */
export type WorkerOrder = { readonly options: SimulateOptions } | { readonly index: number };
export type WorkerAnswer = { readonly result: UnitResult } | { readonly error: string; readonly name: string };

let runner: Promise<UnitRunner> | null = null;

parentPort?.on('message', async (order: WorkerOrder) => {
  if ('options' in order) {
    const { options } = order;
    runner = loadPolicy(options.policyFile).then((custom) => new UnitRunner(options, custom));
    // Report the error with the first requested index.
    runner.catch(() => {});
    return;
  }
  try {
    if (runner === null) throw new Error('Internal error: the worker received no options.');
    parentPort?.postMessage({ result: (await runner).run(order.index) } satisfies WorkerAnswer);
  } catch (error) {
    const { name, message } = error instanceof Error ? error : new Error(String(error));
    parentPort?.postMessage({ error: message, name } satisfies WorkerAnswer);
  }
});
