/** Finds the instance type with which a workload costs least, if the cluster has the same limits but no other type. */
import { fits } from '@synkti/core/hardware/resources';
import { boundOf, totalOf } from './bill.ts';
import type { Player, Result } from './play.ts';
import { capacityOf, hourlyPrice, TYPES } from './prices.ts';
import type { TraceTask } from './trace.ts';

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

/** Returns the type with the lowest sum of bills, and its results. A type is given up once it cannot win any more. */
export async function bestFixedSize(
  tasks: readonly TraceTask[],
  seeds: readonly number[],
  play: (type: string, seed: number, limit: number) => ReturnType<Player>,
): Promise<{ readonly type: string; readonly results: readonly Result[] }> {
  const sumOf = (results: readonly Result[]): number => results.reduce((sum, { bill }) => sum + totalOf(bill), 0);
  let best: { readonly type: string; readonly results: readonly Result[] } | undefined;
  for (const type of candidatesFor(tasks)) {
    const results: Result[] = [];
    for (const [index, seed] of seeds.entries()) {
      // Each later play costs at least the bound.
      const later = (seeds.length - index - 1) * boundOf(tasks);
      const limit = best === undefined ? Number.POSITIVE_INFINITY : sumOf(best.results) - sumOf(results) - later;
      const result = await play(type, seed, limit);
      if (result === null || totalOf(result.bill) >= limit) break;
      results.push(result);
    }
    if (results.length === seeds.length) best = { type, results };
  }
  if (best === undefined) throw new Error('No single type holds every task.');
  return best;
}
