/**
 * Handles the stage `share` of provisioning.ts, in which a caller that has claimed a Spot launch checks that its zones
 * still have a place (zone-share.ts).
 *
 * Neither gossip nor EC2 shows a launch at once, but its slot record does: the plan names the zones. Each caller claims
 * before it reads the other records, so of two that compete for the last place, at least one sees the other. If both
 * do, the higher slot gives way at once, and the lower one reads again to see that. The stage never pauses, and a record
 * that cannot be read ends it.
 */
import type { CloudCall, CloudError, Outcome, SlotRecord } from '../cloud/calls.ts';
import { isOnDemandSlot } from '../spec/on-demand.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import { zoneSpotLimit } from '../spec/zone-share.ts';
import type { Context } from '../time.ts';
import { nextAttempt, nextAttemptOfSameType } from './launch.ts';
import type { PlacedNode } from './pools.ts';
import { type Provisioning, resetAttempt, type ShareCount } from './provisioning-state.ts';
import { CURRENT_MS } from './refusal.ts';
import { fullZones, placesBeside, withoutZones } from './zone-share.ts';

/** Each read takes some tens of milliseconds. In a larger cluster, a missed launch is a small part of the share. */
const MAX_RECORDS = 12;
/** The reads that a rival gets for its claim to change, in addition to those of its own count. */
const EXTRA_READS = 3;

/** Prepares the count from the nodes that the caller knows. Slots without a steady Spot node are read first. */
export function startShareCount(ownSlot: number, spec: Spec, nodes: readonly PlacedNode[]): ShareCount {
  const known = new Map<number, number>();
  for (const { slot, generation } of nodes) known.set(slot, Math.max(generation, known.get(slot) ?? 0));
  const steady = new Set(
    nodes.flatMap((node) => (node.lifecycle === 'spot' && node.status === 'staying' ? node.slot : [])),
  );
  const others = [...slotsOf(spec)].filter((slot) => slot !== ownSlot && !isOnDemandSlot(spec, slot));
  const unread = others.sort((a, b) => Number(steady.has(a)) - Number(steady.has(b))).slice(0, MAX_RECORDS);
  const generations = Object.fromEntries(unread.map((slot) => [slot, known.get(slot) ?? 0]));
  return {
    taken: placesBeside(ownSlot, spec, nodes),
    rivals: [],
    unread,
    generations,
    rereads: unread.length + EXTRA_READS,
  };
}

/** The last step before a launch. An attempt that may have been sent must be repeated as it is. One without zones never is. */
export function beforeLaunch(state: Provisioning, spec: Spec, ctx: Context): Provisioning {
  const { shareCount, capacityType, mayHaveLaunched, plan } = state;
  const isUnsent = capacityType === null && (!mayHaveLaunched || plan?.zones.length === 0);
  const isChecked = shareCount !== undefined && plan?.isSpot === true && isUnsent;
  return isChecked ? continueCount(state, shareCount, spec, ctx) : { ...state, stage: 'launch', dueMs: ctx.nowMs };
}

export const shareCall = ({ shareCount, slot }: Provisioning, { bucket }: Spec): CloudCall => ({
  op: 'readSlotRecord',
  bucket,
  slot: shareCount?.unread[0] ?? slot,
});

export function handleShareRecord(
  state: Provisioning,
  outcome: Outcome<'readSlotRecord'>,
  spec: Spec,
  ctx: Context,
): Provisioning {
  const { shareCount: count } = state;
  if (count === undefined) return beforeLaunch(state, spec, ctx);
  if (!outcome.ok) return continueCount(state, { ...count, unread: [], rereads: 0 }, spec, ctx);
  const [slot = -1, ...unread] = count.unread;
  const record = outcome.value;
  const places = pendingZones(record, count.generations[slot] ?? 0, spec, ctx).map((zone) => ({ slot, zone }));
  const isRival = slot > state.slot && record?.launched === undefined;
  const rivals = [...count.rivals.filter((place) => place.slot !== slot), ...(isRival ? places : [])];
  const taken = isRival ? count.taken : [...count.taken, ...places];
  return continueCount(state, { ...count, unread, rivals, taken }, spec, ctx);
}

/** Returns the zones in which the record's slot may be getting a Spot node that is newer than the known generation. */
function pendingZones(record: SlotRecord | null, known: number, spec: Spec, { wallMs }: Context): readonly string[] {
  if (record?.plan?.isSpot !== true || record.plan.generation <= known) return [];
  const { plan, slotLaunch, launched, claim } = record;
  const isCurrent =
    launched === undefined
      ? claim !== undefined && wallMs - claim.atMs < CURRENT_MS
      : launched.isOnDemand !== true && wallMs - launched.atMs < spec.policy.bootTimeoutMs;
  return isCurrent && plan.generation === slotLaunch.generation && plan.attempt === slotLaunch.attempt
    ? plan.zones
    : [];
}

function continueCount(before: Provisioning, count: ShareCount, spec: Spec, ctx: Context): Provisioning {
  const state = { ...before, shareCount: count, dueMs: ctx.nowMs };
  const { taken, rivals, unread, rereads } = count;
  const limit = zoneSpotLimit(spec);
  const zones = state.plan?.zones ?? [];
  const isBlockedBy = (full: readonly string[]): boolean => zones.some((zone) => full.includes(zone));
  const certain = fullZones(taken, limit);
  if (zones.length === 0 || isBlockedBy(certain)) return avoidZones(state, certain, spec, ctx);
  const ifAllLaunch = [...taken, ...rivals, ...unread.flatMap((slot) => zones.map((zone) => ({ slot, zone })))];
  const full = fullZones(ifAllLaunch, limit);
  if (!isBlockedBy(full)) return { ...state, stage: 'launch' };
  if (unread.length > 0) return { ...state, stage: 'share' };
  const contested = rivals.filter(({ zone }) => zones.includes(zone) && full.includes(zone));
  const again = [...new Set(contested.map(({ slot }) => slot))].slice(0, rereads);
  if (again.length > 0)
    return { ...state, stage: 'share', shareCount: { ...count, unread: again, rereads: rereads - again.length } };
  return avoidZones(state, full, spec, ctx);
}

/**
 * Continues with the requests for other zones, or else with On-Demand. Only the owner of the claim may skip attempts.
 * Any other caller would take the record of an earlier attempt for an outdated one, and launch a second node.
 */
function avoidZones(before: Provisioning, full: readonly string[], spec: Spec, ctx: Context): Provisioning {
  const state = { ...before, limitedGeneration: before.slotLaunch.generation };
  const { round, slotLaunch } = state;
  const { onDemandAfter } = spec.launch;
  const choices = withoutZones(round?.choices ?? [], full);
  // Without a round, the plan came from another caller's claim, and this one has yet to choose its own zones.
  if (round?.capacityType !== 'spot' || round.generation !== slotLaunch.generation)
    return claimAttempt({ ...state, round: null }, nextAttemptOfSameType(slotLaunch.attempt, onDemandAfter), ctx);
  if (choices.length > 0) {
    const attempt = nextAttemptOfSameType(slotLaunch.attempt, onDemandAfter);
    return claimAttempt({ ...state, round: { ...round, choices } }, attempt, ctx);
  }
  if (state.shareRule === 'spot-only') return { ...resetAttempt(state), kind: 'best-effort', stage: 'release' };
  return claimAttempt({ ...state, round: null }, nextAttempt(slotLaunch.attempt, onDemandAfter, 'quota'), ctx);
}

const claimAttempt = (state: Provisioning, attempt: number, { nowMs }: Context): Provisioning => ({
  ...resetAttempt(state),
  ignoresOnDemandRequest: state.ignoresOnDemandRequest,
  isAdmitted: state.isAdmitted,
  slotLaunch: { ...state.slotLaunch, attempt },
  stage: 'claim',
  dueMs: nowMs,
});

/**
 * Returns the next attempt if the share changes what follows the refusal of a widest request, and otherwise null:
 *
 * - After the first refusal of On-Demand, a launch that has passed over a zone asks for Spot in all zones at once.
 * - After the first refusal of Spot, two kinds of launch turn to On-Demand at once. One corrects an excess, and has only one
 *   try. The other follows a notice, and might already have a node if no zone were full.
 */
export function afterRefusal(state: Provisioning, error: CloudError, spec: Spec, ctx: Context): Provisioning | null {
  const { slot, slotLaunch, capacityType, shareRule, waivedGeneration, purpose, shareCount } = state;
  const { onDemandAfter } = spec.launch;
  const limit = zoneSpotLimit(spec);
  if (limit === null || isOnDemandSlot(spec, slot)) return null;
  const isShortage = error.kind === 'capacity' || error.kind === 'quota';
  const isRejection = (error.kind === 'configuration' || error.kind === 'not-found') && !state.mayHaveLaunched;
  const refused = { ...state, lastError: error, event: 'widened' } as const;
  const isHurried = purpose === 'interruption' && fullZones(shareCount?.taken ?? [], limit).length > 0;
  if ((shareRule === 'strict' || isHurried) && capacityType === 'spot' && isShortage)
    return claimAttempt(refused, nextAttempt(slotLaunch.attempt, onDemandAfter, 'quota'), ctx);
  const isLimited = state.limitedGeneration === slotLaunch.generation && waivedGeneration !== slotLaunch.generation;
  const isFirst = capacityType === 'on-demand' && isLimited;
  if (shareRule !== undefined || !isFirst || !(isShortage || isRejection)) return null;
  const cycle = (onDemandAfter ?? 0) + 1;
  const waived = { ...refused, waivedGeneration: slotLaunch.generation, ignoresOnDemandRequest: true };
  return claimAttempt(waived, (Math.floor(slotLaunch.attempt / cycle) + 1) * cycle, ctx);
}
