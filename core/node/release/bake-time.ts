/**
 * Keeps the bake time of a rollout. Only time counts in which a watcher (rollout-watch.ts) saw the version serve and could
 * read the alarms. The record says how far that is known, so a gap also shows after all nodes were lost.
 */
import { liveMembers } from '../../gossip/gossip.ts';
import type { Member } from '../../gossip/member.ts';
import type { RolloutEvent } from '../../release/rollout-events.ts';
import type { Rollout } from '../../release/rollout-format.ts';
import { isCurrent } from '../../spec/revision.ts';
import { slotsOf } from '../../spec/spec.ts';
import { type WallMs, wallMs } from '../../time.ts';
import type { ReadonlyState } from '../access.ts';
import { runsEverywhere } from '../replicas/reported-replicas.ts';
import type { RolloutWatch } from './rollout-state.ts';

/** One lost call is no gap, because an alarm keeps its state for longer. */
const GAP_IN_CHECKS = 2.5;
/** A gap begins at the last report, so rarer reports would lengthen the bake time after each gap. */
const REPORT_IN_CHECKS = 2;

export function noteObservation({ gossip, timings }: ReadonlyState, watch: RolloutWatch, atMs: WallMs): void {
  if (!liveMembers(gossip).some(({ meta }) => meta.workload === 'healthy')) return;
  const untilMs = wallMs(Math.round(atMs));
  const last = watch.observed;
  const continues = last !== null && untilMs - last.untilMs <= GAP_IN_CHECKS * timings.recheckMs;
  watch.observed = { fromMs: continues ? last.fromMs : untilMs, untilMs };
}

/** Returns this watcher's report, if it has found a gap or the last report is old. */
export function observationEvent(
  { timings }: ReadonlyState,
  { observed }: RolloutWatch,
  rollout: Rollout,
): RolloutEvent | null {
  if (observed === null) return null;
  const knownMs = rollout.observedMs ?? rollout.bakingSinceMs ?? observed.fromMs;
  const gapMs = Math.max(0, observed.fromMs - knownMs);
  const isDue = gapMs > 0 || observed.untilMs - knownMs >= REPORT_IN_CHECKS * timings.recheckMs;
  return isDue ? { type: 'observed', untilMs: observed.untilMs, gapMs } : null;
}

/** A node that drains counts too, because it can run its workloads for as long as its tasks take. */
export const hasOutdatedMember = ({ gossip, spec }: ReadonlyState): boolean =>
  liveMembers(gossip).some(({ meta }) => !isCurrent(meta.revision, spec));

export function hasSlotWithoutMember({ gossip, spec }: ReadonlyState): boolean {
  const occupied = new Set(liveMembers(gossip).map(({ meta }) => meta.slotLaunch.slot));
  return [...slotsOf(spec)].some((slot) => !occupied.has(slot));
}

/**
 * True if each slot has a healthy node. Neither a shortage nor a single sick node may hold up a deployment, so a slot
 * can also be empty, or have a node that is known to fail while the same workload serves elsewhere. EC2 must confirm an
 * empty slot, because its node may be booting, or may be outdated and cut off by a partition.
 */
export function servesEverywhere(state: ReadonlyState, { listedIds }: RolloutWatch, { failures }: Rollout): boolean {
  const { spec, gossip } = state;
  const members = liveMembers(gossip);
  const isHealthy = ({ meta }: Member): boolean => meta.workload === 'healthy';
  const isExcused = ({ id }: Member): boolean =>
    failures.some((one) => one.instanceId === id && one.keepsFailing && runsEverywhere(spec, one.workload));
  const slotOf = ({ meta }: Member): number => meta.slotLaunch.slot;
  const settled = new Set(members.filter((member) => isHealthy(member) || isExcused(member)).map(slotOf));
  const slots = slotsOf(spec);
  if (!members.some(isHealthy) || members.some((one) => slots.has(slotOf(one)) && !settled.has(slotOf(one))))
    return false;
  return !hasSlotWithoutMember(state) || (listedIds?.every((id) => members.some((one) => one.id === id)) ?? false);
}
