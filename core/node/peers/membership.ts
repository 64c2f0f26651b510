/** Questions that several controllers ask about the other nodes, answered from gossip. */

import { nextGeneration, type SlotLaunch } from '../../cloud/slot-generation.ts';
import { liveMembers, members } from '../../gossip/gossip.ts';
import { isLive, type Member, type Meta } from '../../gossip/member.ts';
import { isProofOf, releaseState } from '../../release/record.ts';
import { rendezvousRank } from '../../rng.ts';
import { withAwaitedSlots } from '../../scaling/empty-slots.ts';
import { wantedRevision } from '../../spec/revision.ts';
import { type Spec, slotsOf } from '../../spec/spec.ts';
import type { ReadonlyState } from '../access.ts';

/** The other live members in this node's slot. */
export function othersInSlot(state: ReadonlyState): Member[] {
  const { id: ownId, slotLaunch } = state.identity;
  return liveMembers(state.gossip).filter(({ id, meta }) => id !== ownId && meta.slotLaunch.slot === slotLaunch.slot);
}

/** The older nodes in this node's slot that do not drain. */
export const predecessors = (state: ReadonlyState): Member[] =>
  othersInSlot(state).filter(
    ({ meta }) => meta.leaving === null && meta.slotLaunch.generation < state.identity.slotLaunch.generation,
  );

/** True if an older node in this slot is healthy and not suspected, so that the slot does not depend on this node. */
export const hasWorkingPredecessor = (state: ReadonlyState): boolean =>
  predecessors(state).some(({ status, meta }) => status === 'alive' && meta.workload === 'healthy');

/**
 * Finds a live node of a newer generation in this slot that is not draining. If this node needs a replacement that
 * works, a node that it launched to try a version counts only once it is healthy.
 */
export function findReplacement(state: ReadonlyState): Member | null {
  const { generation } = state.identity.slotLaunch;
  const unproven = unprovenGeneration(state);
  const isReplacement = ({ slotLaunch, leaving, workload }: Meta): boolean =>
    slotLaunch.generation > generation &&
    leaving === null &&
    (slotLaunch.generation > unproven || workload === 'healthy');
  return othersInSlot(state).find(({ meta }) => isReplacement(meta)) ?? null;
}

/**
 * The generation that this node launched to try a version which has not proved itself. A draining node cannot rely on
 * it, and launches the version that worked. So does a repair, if the trial has a problem or is of an earlier deployment.
 * Returns 0 if there is no such generation, or if the node can wait for it.
 */
export function unprovenGeneration(state: ReadonlyState): number {
  const { leaving, release, repair, spec } = state;
  const { trialGeneration, record } = release;
  if (trialGeneration === 0 || record?.proven == null) return 0;
  const isTrialObsolete = repair.isReplacing && release.trialRevision !== wantedRevision(spec);
  if (leaving === null && !isTrialObsolete && !repairsBesideTrial(state)) return 0;
  // After a rollback, the spec's version is proven, but it is not the version that was tried.
  const isProven = isProofOf(spec, record.proven) && release.trialRevision === wantedRevision(spec);
  return isProven ? 0 : trialGeneration;
}

/** True if a repair replaces this node, while the spec's version has reported a problem or has halted the update. */
export function repairsBesideTrial({ repair, release, spec, update }: ReadonlyState): boolean {
  if (!repair.isReplacing) return false;
  const verdict = releaseState(spec, release.record);
  return verdict.state !== 'proven' && verdict.former !== null && (verdict.trial !== null || update?.isHalted === true);
}

/** The first launch attempt for the generation after the newest one that this node knows of in its slot. */
export function nextLaunchInOwnSlot(state: ReadonlyState): SlotLaunch {
  const { slot, generation } = state.identity.slotLaunch;
  let newest = Math.max(generation, unprovenGeneration(state));
  for (const { meta } of members(state.gossip)) {
    if (meta.slotLaunch.slot === slot && meta.slotLaunch.generation > newest) newest = meta.slotLaunch.generation;
  }
  return { ...nextGeneration({ slot, generation: newest }), attempt: 0 };
}

/** True if a peer that is alive and not draining reports that it is launching a newer generation for the slot. */
export function isProvisionedByPeer(state: ReadonlyState, slot: number, afterGeneration: number): boolean {
  for (const { id, status, meta } of liveMembers(state.gossip)) {
    if (id === state.identity.id || status !== 'alive' || meta.leaving !== null) continue;
    if (meta.provisioning.some((launch) => launch.slot === slot && launch.generation > afterGeneration)) return true;
  }
  return false;
}

/** True if this node is the one that polls AWS for the whole cluster. All nodes pick the same eligible member. */
export function isPoller(state: ReadonlyState, isEligible: (meta: Meta) => boolean = () => true): boolean {
  const candidates = liveMembers(state.gossip).flatMap(({ id, status, meta }) =>
    status === 'alive' && isEligible(meta) ? id : [],
  );
  return rendezvousRank('spec', candidates, state.identity.id) === 0;
}

/** True if the slot has a live member. */
export function isSlotOccupied(state: ReadonlyState, slot: number): boolean {
  for (const member of liveMembers(state.gossip)) {
    if (member.meta.slotLaunch.slot === slot && isLive(member)) return true;
  }
  return false;
}

/** True if every slot has a healthy node that is not draining. By default, this node does not count. */
export function everySlotServes(state: ReadonlyState, { countsSelf } = { countsSelf: false }): boolean {
  const servingSlots = new Set<number>();
  for (const { id, meta } of liveMembers(state.gossip)) {
    if (id === state.identity.id && !countsSelf) continue;
    if (meta.workload === 'healthy' && meta.leaving === null) servingSlots.add(meta.slotLaunch.slot);
  }
  for (const slot of slotsOf(awaitedSpec(state))) if (!servingSlots.has(slot)) return false;
  return true;
}

/** The spec with the slots that have a node or can expect one. */
export const awaitedSpec = (state: ReadonlyState): Spec =>
  withAwaitedSlots(state.spec, (slot) => isSlotOccupied(state, slot));
