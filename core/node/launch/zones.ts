/**
 * This node's part in the choice of zones. It supplies the facts for its launches (slots/pools.ts), and it decides when
 * the node leaves a zone that an operator avoids.
 */

import { liveMembers, members } from '../../gossip/gossip.ts';
import { isLive, type Member } from '../../gossip/member.ts';
import { releaseState } from '../../release/record.ts';
import { hasWorked, newestSpec, provenSpec } from '../../release/versions.ts';
import { findFailedZones, placedNodes, RECLAIMED_POOL_MS } from '../../slots/pool-facts.ts';
import { type PlacedNode, type PoolFacts, zonesOf } from '../../slots/pools.ts';
import type { Provisioning } from '../../slots/provisioning-state.ts';
import { isCurrent } from '../../spec/revision.ts';
import { type Spec, slotsOf } from '../../spec/spec.ts';
import type { Context } from '../../time.ts';
import { HOUR_MS } from '../../units.ts';
import type { ReadonlyState } from '../access.ts';
import { workloadHealth } from '../health/workload-health.ts';
import { hasWorkingPredecessor } from '../peers/membership.ts';
import { slotsInBatch } from '../release/batch.ts';

/** Combines gossip, which is faster, with the nodes that EC2 listed for this launch, which include booting ones. */
export function poolFacts(state: ReadonlyState, { slot, listed }: Provisioning, spec: Spec, ctx: Context): PoolFacts {
  const known = members(state.gossip);
  const ids = new Set(known.map(({ id }) => id));
  // A member that gossip has lost may have been reclaimed without a notice, which only EC2 knows.
  const fromEc2 = placedNodes(listed, ctx.wallMs).filter(({ status }) => status === 'reclaimed');
  const unknown = listed.filter(({ instanceId }) => !ids.has(instanceId));
  const nodes = [
    ...known.map((member) => placeMember(state, member, ctx)),
    ...placedNodes(unknown, ctx.wallMs).filter(({ status }) => status !== 'reclaimed'),
    ...fromEc2,
  ];
  const failedZones = findFailedZones(listed, spec, ctx.wallMs);
  if (slot !== state.identity.slotLaunch.slot) return { nodes, failedZones, purpose: 'fill' };
  // If each sick node sent its canary to another zone, healing the cluster would unbalance it.
  const { isReplacing, shared } = state.repair;
  const suspectsZone = isReplacing && shared.illness?.spansZones !== true;
  if (suspectsZone || (isStoppedUnhealthy(state) && !worksOnTrial(state))) failedZones.push(state.identity.zone);
  // A new launch in this slot has no list from EC2 yet, and gossip soon forgets a node that has ended.
  const failedGenerations = ctx.nowMs - state.failedReplacements.atMs < HOUR_MS ? state.failedReplacements.zones : {};
  failedZones.push(...Object.keys(failedGenerations));
  // The reconciler stops a replacement that does not become healthy.
  const { generation } = state.identity.slotLaunch;
  // A version that has not worked anywhere says nothing about a zone, except to the launch that tries it once more.
  const isOtherTrial = (revision: string): boolean =>
    spec.launch.trial === undefined &&
    revision !== state.revision &&
    isCurrent(revision, state.spec) &&
    !hasWorked(revision, state.spec, state.release.record);
  const suspects = known.filter(
    ({ meta: { slotLaunch } }) =>
      slotLaunch.slot === slot && !state.failedReplacements.sound.includes(slotLaunch.generation),
  );
  for (const { meta } of suspects) {
    const isSuccessor = meta.slotLaunch.generation > generation;
    if (isSuccessor && meta.leaving?.cause === 'stop' && !isOtherTrial(meta.revision)) failedZones.push(meta.zone);
  }
  if (state.leaving === null && state.update?.isHalted === false) {
    // A replacement that has failed drains as surplus. Gossip shows that sooner than the release record.
    const failed = suspects.filter(
      ({ meta }) => meta.leaving?.cause === 'surplus' && isCurrent(meta.revision, state.spec),
    );
    failedZones.push(...zonesFailedInUpdate(state), ...failed.map(({ meta }) => meta.zone));
  }
  const avoided = shared.turn.phase === 'try' ? zonesWithoutCanary(shared.failedZones, failedZones, spec) : failedZones;
  return { nodes, failedZones: avoided, failedGenerations, purpose: 'stay', batch: slotsInBatch(state) };
}

/**
 * The zones that a canary avoids. A failed canary says more about its zone than a sick node does, whose defect may be its
 * own. So the suspected zones count only while another zone remains.
 */
function zonesWithoutCanary(tried: readonly string[], suspected: readonly string[], spec: Spec): readonly string[] {
  const all = [...tried, ...suspected];
  return tried.length > 0 && zonesOf(spec.launch.pools).every((zone) => all.includes(zone)) ? tried : all;
}

/** A node on trial reports `starting` even while it works, which says nothing against its zone. */
const worksOnTrial = (state: ReadonlyState): boolean =>
  state.release.isOnTrial &&
  workloadHealth(state) === 'healthy' &&
  state.targets.every(({ health }) => health?.state !== 'unhealthy');

/** True if this node was already unhealthy when it was told to stop. */
const isStoppedUnhealthy = ({ leaving, drain, unhealthySinceMs }: ReadonlyState): boolean =>
  leaving?.cause === 'stop' && drain !== null && unhealthySinceMs !== null && unhealthySinceMs < drain.startedMs;

/**
 * True if this node was stopped while it was unhealthy, and the node that it was to replace still works. Its own
 * replacement would end that node for nothing. Whoever wanted the move tries again.
 */
export const isFailedMove = (state: ReadonlyState): boolean =>
  isStoppedUnhealthy(state) && hasWorkingPredecessor(state);

function placeMember(state: ReadonlyState, member: Member, { wallMs }: Context): PlacedNode {
  const { slotLaunch, zone, instanceType, lifecycle, standby } = member.meta;
  const isSelf = member.id === state.identity.id;
  // This node's own record is published only at the end of the step.
  const leaving = isSelf ? state.leaving : member.meta.leaving;
  const isAtRisk = isSelf ? state.interruption.risk?.cause === 'rebalance' : isLive(member) && standby === 'keep';
  const isInterrupted = leaving?.cause === 'interruption' && wallMs - leaving.deadlineMs < RECLAIMED_POOL_MS;
  // A function can stop this node for a notice that it has not seen yet.
  const mayBeInterrupted = isSelf && leaving?.cause === 'stop' && hasEquallyEmptyPool(state);
  const isReclaimed = lifecycle === 'spot' && (isAtRisk || isInterrupted || mayBeInterrupted);
  const status = isReclaimed ? 'reclaimed' : isLive(member) && leaving === null ? 'staying' : 'gone';
  const { slot, generation } = slotLaunch;
  const own = state.identity.slotLaunch;
  const isOwnSuccessor = slot === own.slot && generation > own.generation;
  const wasPassedOver = status !== 'staying' && (leaving?.cause === 'surplus' || isOwnSuccessor);
  const mayStay = isReclaimed && isAtRisk && leaving === null;
  return { slot, generation, zone, instanceType, lifecycle, status, wasPassedOver, isAtRisk: mayStay };
}

/** True if this node's replacement can use another pool of its zone without making the spread worse. */
function hasEquallyEmptyPool({ spec, gossip, identity }: ReadonlyState): boolean {
  const { zone, instanceType: ownType, slotLaunch } = identity;
  // Other nodes of this slot, such as a trial, do not stay beside the replacement.
  const peers = liveMembers(gossip).filter(
    ({ meta }) =>
      meta.slotLaunch.slot !== slotLaunch.slot &&
      meta.zone === zone &&
      meta.lifecycle === 'spot' &&
      meta.leaving === null,
  );
  const count = (type: string): number => peers.filter(({ meta }) => meta.instanceType === type).length;
  return spec.launch.pools.some(
    (pool) => pool.zone === zone && pool.instanceType !== ownType && count(pool.instanceType) <= count(ownType),
  );
}

/** The zones in which the spec's version has had a node that did not become healthy, as far as this node knows. */
function zonesFailedInUpdate({ update, release, spec }: ReadonlyState): string[] {
  const recorded = releaseState(spec, release.record);
  const first = recorded.state === 'proven' ? undefined : recorded.trial?.firstFailure;
  return [first?.zone, update?.failedZone].flatMap((zone) => zone ?? []);
}

/** The zones in which new nodes may start. */
const usableZones = ({ spec, release }: ReadonlyState): string[] =>
  zonesOf(provenSpec(spec, release.record).launch.pools);

/** An update can also use the zones that its deployment has added, in which the former version never starts. */
export const hasSeveralZonesToTry = ({ spec, release }: ReadonlyState): boolean =>
  zonesOf(newestSpec(spec, release.record).launch.pools).length > 1;

/** True if a node of the spec's version has failed for the first time, so that its zone may be the cause. */
export const hasOtherZoneToTry = (state: ReadonlyState): boolean =>
  zonesFailedInUpdate(state).length === 0 && hasSeveralZonesToTry(state);

/**
 * True if an operator avoids this node's zone, and another zone remains. Otherwise its replacement would start here
 * too.
 */
export const isInAvoidedZone = (state: ReadonlyState, zone = state.identity.zone): boolean =>
  state.release.record?.avoidedZones?.includes(zone) === true && !usableZones(state).includes(zone);

/** Nodes leave avoided zones one at a time, in the order of their slots. */
export function isNextToLeaveZone(state: ReadonlyState): boolean {
  const { slot } = state.identity.slotLaunch;
  const slots = slotsOf(state.spec);
  if (!isInAvoidedZone(state) || !slots.has(slot)) return false;
  return !liveMembers(state.gossip).some(
    ({ meta }) => meta.slotLaunch.slot < slot && slots.has(meta.slotLaunch.slot) && isInAvoidedZone(state, meta.zone),
  );
}
