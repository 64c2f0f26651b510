/** The goal for the benchmark "Sizes of nodes" in docs/figures.md. */
import { SECOND_MS } from '@synkti/core/units';
import { totalOf } from './bill.ts';
import { dollars, type Summary } from './report.ts';

/** In dollars. With less work than this, the bill is mostly that of a start and a stop, and has no goal. */
export const SMALL_BOUND = 0.5;
const MAX_TIMES_THE_BOUND = 1.5;
const MAX_LONGER_WAIT_MS = 30 * SECOND_MS;

export interface Comparison {
  readonly bound: number;
  readonly current: Summary;
  readonly fixed?: Summary;
  readonly baseline?: Summary;
}

/** Returns one sentence for each part of the goal that is missed. */
export function missesOf({ bound, current, fixed, baseline }: Comparison): string[] {
  const misses: string[] = [];
  const bill = totalOf(current.bill);
  const checkBill = (limit: number, name: string): void => {
    if (bound <= SMALL_BOUND || bill <= limit) return;
    misses.push(`The bill is ${dollars(bill - limit)} (${(100 * (bill / limit - 1)).toFixed(1)}%) above ${name}.`);
  };
  checkBill(MAX_TIMES_THE_BOUND * bound, `${MAX_TIMES_THE_BOUND} times the bound`);
  if (fixed !== undefined) checkBill(totalOf(fixed.bill), 'that of the best fixed size');
  for (const [key, name] of [
    ['medianWaitMs', 'median wait'],
    ['p95WaitMs', '95th percentile'],
  ] as const) {
    const growthMs = current[key] - (baseline ?? current)[key];
    if (growthMs <= MAX_LONGER_WAIT_MS) continue;
    const allowed = `${MAX_LONGER_WAIT_MS / SECOND_MS} s are allowed`;
    misses.push(`The ${name} has grown by ${(growthMs / SECOND_MS).toFixed(1)} s, and ${allowed}.`);
  }
  return misses;
}
