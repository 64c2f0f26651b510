/** Finds the instance type with which a workload costs least, if the cluster has the same limits but no other type. */
import { fits } from '../../../core/resources.js';
import { totalOf } from './bill.js';
import type { Player, Result } from './play.js';
import { capacityOf, hourlyPrice, TYPES } from './prices.js';
import type { TraceTask } from './trace.js';

/**
 * The types that hold every task, cheapest first. More memory for the same vCPUs is left out if it cannot help, because no
 * task needs more memory per vCPU than the cheaper type has. The generations of a type are alike here, so one stands for all.
 */
export function candidatesFor(tasks: readonly TraceTask[]): string[] {
  const holding = TYPES.filter((type) => type.includes('6i.'))
    .filter((type) => tasks.every(({ need }) => fits(need, capacityOf(type))))
    .sort((a, b) => hourlyPrice(a, 'spot') - hourlyPrice(b, 'spot'));
  const hasEnoughMemory = (type: string): boolean => {
    const { cpus, memoryMiB } = capacityOf(type);
    return tasks.every(({ need }) => need.memoryMiB / need.cpus <= memoryMiB / cpus);
  };
  return holding.filter(
    (type, i) =>
      !holding
        .slice(0, i)
        .some((cheaper) => capacityOf(cheaper).cpus === capacityOf(type).cpus && hasEnoughMemory(cheaper)),
  );
}

/** Compares the types with one seed, and returns the result of the best. */
export async function bestFixedSize(
  tasks: readonly TraceTask[],
  play: (type: string, limit: number) => ReturnType<Player>,
): Promise<{ readonly type: string; readonly result: Result }> {
  let best: { readonly type: string; readonly result: Result } | undefined;
  for (const type of candidatesFor(tasks)) {
    const limit = best === undefined ? Number.POSITIVE_INFINITY : totalOf(best.result.bill);
    const result = await play(type, limit);
    if (result !== null && totalOf(result.bill) < limit) best = { type, result };
  }
  if (best === undefined) throw new Error('No single type holds every task.');
  return best;
}
