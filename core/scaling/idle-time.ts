/**
 * Unless the user has set a timeout, idle nodes share a budget, so expensive ones leave first. With one timeout for all,
 * the nodes of a short burst would cost more while they wait than while they work.
 */

import type { NodeSize } from '../sizes/node-sizes.ts';
import { MINUTE_MS, SECOND_MS } from '../units.ts';
import { billOf } from './packing.ts';

/** The idle nodes of a cluster may together cost as much as a node of this price does in the cooldown. It has 2 vCPUs. */
const IDLE_PRICE = 0.12;
/**
 * If tasks are submitted at different times, another one is likely. Most tasks are small, and small nodes wait cheaply,
 * so their budget is then this many times as high.
 */
const STREAM_FACTOR = 4;
/** Up to the length of a boot, waiting is cheaper than a new launch. GPU nodes and their images take the whole cooldown. */
const BOOT_MS = 1.5 * MINUTE_MS;
/** The next step of a pipeline arrives within this time, and would otherwise wait for a new node to boot. */
const MIN_IDLE_MS = 30 * SECOND_MS;

/**
 * Returns how long a slot stays unneeded before it is given up, if the user has not set that time.
 * @param othersBill the hourly cost of the idle nodes that would be given up after it
 */
export function defaultIdleMs(size: NodeSize, othersBill: number, cooldownMs: number, awaitsStream: boolean): number {
  const bill = billOf(size);
  const longestMs = (awaitsStream ? STREAM_FACTOR : 1) * cooldownMs;
  const budget = Math.max(IDLE_PRICE * longestMs, bill * (size.instance.gpus > 0 ? cooldownMs : BOOT_MS));
  return Math.min(longestMs, Math.max(MIN_IDLE_MS, budget / (bill + othersBill)));
}
