/**
 * Gives each launch attempt its pools. Callers know different facts, so pools.ts can give them different answers, but
 * all of them must send the same request with a token. The caller that claims an attempt therefore stores its choice in
 * the slot record, and whoever takes over repeats it.
 *
 * A caller without a plan asks for all pools. That is one that cannot reach S3. If it
 * meets a planned request under the same token, EC2 reports a mismatch, and the caller searches for the node.
 */

import type { LaunchPlan, PoolChoice } from '../cloud/calls.ts';
import type { SlotLaunch } from '../cloud/slot-generation.ts';
import { cpuGeneration } from '../hardware/cpu.ts';
import type { InstanceSize } from '../hardware/instance-sizes.ts';
import { catalogOf, isSameSize, sizeOfSlot, typesOfSlot } from '../sizes/node-sizes.ts';
import { type Predecessor, prefersOnDemand } from '../spec/on-demand.ts';
import type { Spec } from '../spec/spec.ts';
import { zoneSpotLimit } from '../spec/zone-share.ts';
import type { WallMs } from '../time.ts';
import { type CapacityType, countParts, regularCapacityType } from './launch.ts';
import { generationOf, inSlot, isHolder, isLiveNode, isReclaimed } from './nodes.ts';
import { choosePools, ofTypes, type PoolFacts, poolsIn, type WantedNode } from './pools.ts';
import { startShareCount } from './provisioning-share.ts';
import type { Provisioning } from './provisioning-state.ts';
import { resetAttempt } from './provisioning-state.ts';
import { CURRENT_MS, currentAnswers, isAbandoned, refusalFor } from './refusal.ts';
import { diskOfSlot } from './volume.ts';
import { fullZones, placesBeside, withinShare } from './zone-share.ts';

const NO_ZONE: PoolChoice = { zones: [], without: [] };

/** A plan counts only for the attempt that it names, because later records can keep it. */
export const planFor = (plan: LaunchPlan | null | undefined, { generation, attempt }: SlotLaunch): LaunchPlan | null =>
  plan?.generation === generation && plan.attempt === attempt ? plan : null;

/** @param onDemandRequested whether a waiting task's deadline calls for On-Demand capacity in this slot */
export function chooseCapacityType(state: Provisioning, spec: Spec, onDemandRequested: boolean): CapacityType {
  // A retry must repeat the earlier request of this attempt.
  if (state.capacityType !== null) return state.capacityType;
  const isRequired = state.kind === 'required';
  const isPreferred =
    (onDemandRequested && isRequired) || prefersOnDemand(spec, state.slot, isRequired, predecessorOf(state));
  return isPreferred && !state.ignoresOnDemandRequest ? 'on-demand' : regularCapacityType(spec, state.slotLaunch);
}

/** A node knows best what its own tasks want. Other callers read that from the tags of the slot's newest node. */
function predecessorOf({ slot, listed, purpose, caller, callerId, isVacant }: Provisioning): Predecessor | undefined {
  if (caller !== undefined) return caller;
  const [last] = inSlot(slot, listed).toSorted((a, b) => generationOf(b) - generationOf(a));
  const cause = last?.drain?.cause ?? 'interruption';
  // A node can end before it has cleared its tag, and a slot that was removed may come back for other tasks.
  if (last === undefined || cause === 'scale-in') return undefined;
  // A peer fills a slot only if its node has failed, even if EC2 lists it as running. A shutdown by a user is a drain.
  const hasFailed = callerId !== undefined || isVacant === true;
  const isGone = isHolder(last) ? hasFailed : last.endReason !== 'Client.UserInitiatedShutdown';
  const isLost = purpose === 'interruption' || isReclaimed(last) || (isGone && cause === 'interruption');
  return { onDemandWish: last.onDemandWish, isLost, hasHandedOver: last.drain != null && !isLiveNode(last) };
}

/**
 * Chooses the pools of an attempt that is about to be claimed. Callers run it before each `dueCall`.
 * @param readFacts called only when a new sequence of requests begins, or the zones' shares apply
 */
export function planAttempt(
  provisioning: Provisioning,
  spec: Spec,
  readFacts: () => PoolFacts,
  wallMs: WallMs,
  onDemandRequested = false,
): Provisioning {
  if (provisioning.stage !== 'claim' || provisioning.isCallOpen) return provisioning;
  const planned = withPlan(afterOldClaim(provisioning, spec, wallMs), spec, readFacts, wallMs, onDemandRequested);
  const { slot, slotLaunch, plan, waivedGeneration, shareCount } = planned;
  // A launch can have waited for long since its plan, so each claim starts a new count.
  const facts = planFor(plan, slotLaunch)?.isSpot && waivedGeneration !== slotLaunch.generation ? readFacts() : null;
  if (facts !== null && (plan?.zones.length === 0 || limitOfLaunch(planned, spec, facts) !== null))
    return { ...planned, shareCount: startShareCount(slot, spec, facts.nodes) };
  return shareCount === undefined ? planned : { ...planned, shareCount: undefined };
}

/** launches/candidates.ts has already counted the working zones for a launch that corrects an excess. */
const limitOfLaunch = ({ shareRule }: Provisioning, spec: Spec, { failedZones }: PoolFacts): number | null =>
  zoneSpotLimit(spec, shareRule === 'strict' ? [] : failedZones);

function withPlan(
  before: Provisioning,
  spec: Spec,
  readFacts: () => PoolFacts,
  wallMs: WallMs,
  onDemandRequested: boolean,
): Provisioning {
  if (planFor(before.plan, before.slotLaunch) !== null) return before;
  // Some caller may have sent this attempt without a plan, and EC2 would reject its token with other pools.
  if (before.capacityType !== null || before.mayHaveLaunched) return before;

  const catalog = catalogOf(spec);
  const size = catalog === null ? undefined : sizeOfSlot(catalog, spec, before.slot).instance;
  const fresh = afterAbandonedLaunch(before, spec, wallMs);
  const state = size === undefined ? fresh : forSize(fresh, spec, size, wallMs);
  const { slot, generation, attempt } = state.slotLaunch;
  const capacityType = chooseCapacityType(state, spec, onDemandRequested);
  const previous = state.round?.generation === generation ? state.round : null;
  const diskGiB = diskOfSlot(spec, slot);
  const limit = capacityType === 'spot' ? zoneSpotLimit(spec) : null;
  let { limitedGeneration } = state;
  const startRound = (): NonNullable<Provisioning['round']> => {
    const isLastResort = capacityType === 'on-demand' || spec.launch.onDemandAfter === null || previous !== null;
    const facts = readFacts();
    // Each attempt asks for another part of a large choice, so no pool is passed over before the fallback to on-demand.
    const all = chooseSizedPools(spec, { slot, capacityType, isLastResort }, facts).flatMap((choice) =>
      Array<PoolChoice>(countParts(poolsIn(choice, spec.launch.pools).length, diskGiB)).fill(choice),
    );
    const full =
      limit === null ? [] : fullZones(placesBeside(slot, spec, facts.nodes), limitOfLaunch(state, spec, facts));
    const choices = withinShare(all, full, state.waivedGeneration === generation);
    if (full.length > 0) limitedGeneration = generation;
    return { generation, capacityType, choices, isMove: facts.purpose === 'move', ...(size && { size }) };
  };
  const round = previous?.capacityType === capacityType ? previous : startRound();
  // If all zones are full, the attempt is claimed without any, and provisioning-share.ts skips it.
  const [choice = limit === null ? undefined : NO_ZONE] = round.choices;
  if (choice === undefined) return { ...state, stage: 'over' };
  const isNarrow = round.choices.length > 1 || round.isMove;
  // The size record can change during an attempt. Without the disk in the plan, a retry would send another request.
  const plan = {
    generation,
    attempt,
    ...withoutLacking(choice, state, spec),
    isNarrow,
    ...(limit !== null && { isSpot: true }),
  };
  return { ...state, round, limitedGeneration, plan: diskGiB === 0 ? plan : { ...plan, diskGiB } };
}

/** A choice with nothing but lacking types stays as it is, and then fails like one that its zones do not offer. */
function withoutLacking(choice: PoolChoice, { lackingTypes }: Provisioning, { launch }: Spec): PoolChoice {
  if (lackingTypes === undefined) return choice;
  const wanted = new Set(poolsIn(choice, launch.pools).map(({ instanceType }) => instanceType));
  const types = [...wanted].filter((type) => !lackingTypes.includes(type));
  return types.length === 0 ? choice : { ...choice, types };
}

/**
 * The sizer gives up a slot that EC2 refuses, and uses its number again. The attempts of that earlier launch must not
 * count toward the fallback to on-demand capacity, so the launch for another size, or at a later time, starts a new cycle.
 */
function forSize(state: Provisioning, spec: Spec, size: InstanceSize, wallMs: WallMs): Provisioning {
  const { slotLaunch, round } = state;
  const resized = round?.size === undefined || isSameSize(round.size, size) ? state : { ...state, round: null };
  const stored = refusalFor(state.refusal, slotLaunch);
  if (stored?.sized === undefined || currentAnswers(stored.sized, size, wallMs) !== undefined) return resized;
  const { sized: _, ...refusal } = stored;
  return inNewCycle({ ...resized, refusal }, spec);
}

/** The attempts of a standby node that failed hours ago would otherwise make the slot's next node on-demand at once. */
function afterAbandonedLaunch(state: Provisioning, spec: Spec, wallMs: WallMs): Provisioning {
  const stored = refusalFor(state.refusal, state.slotLaunch);
  if (stored === null || !isAbandoned(stored, state.kind === 'required', wallMs)) return state;
  const { bestEffortMs: _, activeMs: __, ...refusal } = stored;
  return inNewCycle({ ...state, refusal }, spec);
}

/**
 * A caller whose slot is removed can leave its claim behind. Minutes later, EC2 would list its node, and the search has found
 * none. So its attempt need not be repeated, which could be for on-demand capacity although spot capacity is back.
 */
function afterOldClaim(state: Provisioning, spec: Spec, wallMs: WallMs): Provisioning {
  const { otherClaim, capacityType, searchingSinceMs } = state;
  const isOld = otherClaim !== null && wallMs - otherClaim.atMs >= CURRENT_MS;
  if (!isOld || capacityType !== null || searchingSinceMs !== null) return state;
  // Other slots ignore the plan of an old claim, so they may have filled its zones.
  const attempt = state.slotLaunch.attempt + Number(planFor(state.plan, state.slotLaunch)?.isSpot === true);
  const next = inNewCycle(resetAttempt({ ...state, slotLaunch: { ...state.slotLaunch, attempt } }), spec);
  return next.slotLaunch.attempt === state.slotLaunch.attempt ? state : next;
}

/** Moves on to the first spot attempt of a cycle. */
function inNewCycle(state: Provisioning, { launch }: Spec): Provisioning {
  const cycle = (launch.onDemandAfter ?? 0) + 1;
  const attempt = Math.ceil(state.slotLaunch.attempt / cycle) * cycle;
  return { ...state, slotLaunch: { ...state.slotLaunch, attempt }, failedAttempts: 0 };
}

/**
 * A slot with a size asks for its cheapest types first, and then for the others that hold its tasks. If its last node
 * may have suspended tasks, the types with the same CPU come before all of these, because such a task can continue only
 * on a matching CPU.
 */
function chooseSizedPools(spec: Spec, wanted: WantedNode, facts: PoolFacts): PoolChoice[] {
  const sized = typesOfSlot(spec, wanted.slot);
  const matching = typesWithSameCpu(spec, sized?.at(-1), wanted.slot, facts);
  const tiers = [...(matching.length === 0 ? [] : [matching]), ...(sized ?? [undefined])];
  return tiers.flatMap((types, tier) => {
    if (types === undefined) return choosePools(spec, wanted, facts);
    const launch = { ...spec.launch, pools: ofTypes(spec.launch.pools, types) };
    const isLastResort = wanted.isLastResort && tier === tiers.length - 1;
    return choosePools({ ...spec, launch }, { ...wanted, isLastResort }, facts).map((choice) => ({ ...choice, types }));
  });
}

/** Returns no types if the cluster suspends no tasks, or if all of the candidates match anyway. */
function typesWithSameCpu(
  spec: Spec,
  candidates: readonly string[] | undefined,
  slot: number,
  { nodes }: PoolFacts,
): string[] {
  if (!spec.workloads.some((workload) => workload.kind === 'tasks' && workload.suspend !== undefined)) return [];
  const [last] = nodes.filter((node) => node.slot === slot).sort((a, b) => b.generation - a.generation);
  if (last === undefined) return [];
  const types = [...new Set(ofTypes(spec.launch.pools, candidates).map(({ instanceType }) => instanceType))].sort();
  const matching = types.filter((type) => cpuGeneration(type) === cpuGeneration(last.instanceType));
  return matching.length === types.length ? [] : matching;
}

/**
 * Drops the choice that has just failed. Returns null if no other remains, which happens only in a move.
 * @param skipsToWidest whether the error would affect the other narrow requests too
 */
export function widen(state: Provisioning, skipsToWidest: boolean): Provisioning | null {
  const { round } = state;
  // This caller took the plan over from another, and now starts its own sequence.
  if (round === null) return state;
  const rest = round.choices.length > 1 || round.isMove ? round.choices.slice(1) : round.choices;
  const choices = skipsToWidest ? rest.slice(-1) : rest;
  return choices.length === 0 ? null : { ...state, round: { ...round, choices } };
}
