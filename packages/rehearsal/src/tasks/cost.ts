import { endOf, firstOf, stories, type TimelineEvent } from '@synkti/client/checks';
import { HOUR_MS } from '@synkti/core/units';
import type { PoolSettings } from '../pools.ts';
import type { TaskCost } from './facts.ts';

/**
 * Computes the cost of instances per second, from `running` until termination starts, like EC2. It ignores the minimum charge
 * of 60 s and the free first hour of interrupted nodes, because a rehearsal's seconds represent longer times.
 *
 * @param desired number of on-demand nodes for the comparison. With 0, the same instances are compared.
 */
export function costOf(
  events: readonly TimelineEvent[],
  pools: readonly PoolSettings[],
  fromMs: number,
  toMs: number,
  desired: number,
): TaskCost {
  let usd = 0;
  let sameOnDemandUsd = 0;
  let ms = 0;
  for (const story of stories({ events }).values()) {
    const { node } = story;
    const startMs = firstOf(story, 'running')?.atMs ?? Number.POSITIVE_INFINITY;
    const lived = Math.min(endOf(story) ?? toMs, toMs) - Math.max(startMs, fromMs);
    const pool = pools.find(({ instanceType, zone }) => instanceType === node.instanceType && zone === node.zone);
    if (lived <= 0 || pool === undefined) continue;
    ms += lived;
    sameOnDemandUsd += (lived / HOUR_MS) * pool.onDemandPrice;
    usd += (lived / HOUR_MS) * (node.capacityType === 'spot' ? pool.spotPrice : pool.onDemandPrice);
  }
  const cheapest = Math.min(...pools.map(({ onDemandPrice }) => onDemandPrice));
  const onDemandUsd = pools.length === 0 ? 0 : (Math.max(0, toMs - fromMs) / HOUR_MS) * desired * cheapest;
  return { usd, instanceSeconds: ms / 1_000, onDemandUsd: desired === 0 ? sameOnDemandUsd : onDemandUsd };
}
