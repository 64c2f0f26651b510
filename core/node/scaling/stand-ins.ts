/**
 * Decides which nodes of removed slots stay, because they serve in place of slots that have no healthy node. One node
 * stays for each such slot. If all of them stayed, a single slot that cannot be filled would keep the cluster at its
 * largest size. The healthy nodes with the lowest IDs stay, so a node counts only on peers that do not count on it.
 *
 * A good node stays before one with a rejected version, and also in place of one: see release/rejected.ts.
 */
import { liveMembers } from '../../gossip/gossip.ts';
import { slotsOf } from '../../spec/spec.ts';
import type { ReadonlyState } from '../access.ts';
import { awaitedSpec } from '../peers/membership.ts';
import { canSpareRejectedNodes, goesFirst } from '../release/rejected.ts';

export interface StandIns {
  /** The instance IDs of the peers that stay before this node does. */
  readonly peers: readonly string[];
  /** True if they are too few, so that this node must stay too. */
  readonly includesSelf: boolean;
}

/** This applies only to a node whose own slot was removed. */
export function findStandIns(state: ReadonlyState): StandIns {
  const { identity, meta: own, spec } = state;
  const slots = slotsOf(spec);
  const lacking = new Set(slotsOf(awaitedSpec(state)));
  const candidates: string[] = [];
  const isRejected = goesFirst(state, own);
  const replacesRejected = !isRejected && own.workload === 'healthy' && canSpareRejectedNodes(state);
  for (const { id, status, meta } of liveMembers(state.gossip)) {
    if (id === identity.id || meta.workload !== 'healthy' || meta.leaving !== null) continue;
    const { slot } = meta.slotLaunch;
    const isPeerRejected = goesFirst(state, meta);
    if (!isPeerRejected || !replacesRejected) lacking.delete(slot);
    const staysFirst = isPeerRejected === isRejected ? id < identity.id : isRejected;
    if (!slots.has(slot) && status === 'alive' && (staysFirst || own.workload !== 'healthy')) candidates.push(id);
  }
  return { peers: candidates.sort().slice(0, lacking.size), includesSelf: candidates.length < lacking.size };
}
