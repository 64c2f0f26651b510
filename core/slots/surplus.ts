/**
 * A slot can briefly have several nodes. Each of them applies these rules to find out whether it is the one to leave:
 *
 * - Of two duplicates, which have the same generation, the one with the higher launch attempt is surplus. The higher
 *   instance ID breaks a tie.
 * - A node is superseded when a newer generation is healthy.
 * - A standby node is surplus when the node that requested it no longer needs it.
 */

import type { NodeView } from '../cloud/calls.ts';
import { isSameGeneration, type SlotLaunch } from '../cloud/slot-generation.ts';
import type { Member } from '../gossip/member.ts';
import { isLiveNode, reportsFailure } from './nodes.ts';

type SlotDecision = 'stay' | 'surplus' | 'superseded';

/** A node with its place in a slot, whether EC2 or gossip reported it. */
export interface Holder {
  readonly id: string;
  readonly slotLaunch: SlotLaunch;
}

/** True if the two nodes are duplicates, and `a` is the one that must terminate. */
export function yieldsTo(a: Holder, b: Holder): boolean {
  if (!isSameGeneration(a.slotLaunch, b.slotLaunch)) return false;
  return a.slotLaunch.attempt !== b.slotLaunch.attempt ? a.slotLaunch.attempt > b.slotLaunch.attempt : a.id > b.id;
}

/** Applies the rules to the nodes that EC2 lists. A new node does this before it takes on work. */
export function decideBeforeServing(self: Holder, nodes: readonly NodeView[]): SlotDecision {
  for (const node of nodes) {
    const { instanceId: id, slotLaunch } = node;
    if (slotLaunch === null || slotLaunch.slot !== self.slotLaunch.slot || !isLiveNode(node)) continue;
    const works = node.phase === 'serving' && !reportsFailure(node);
    if (slotLaunch.generation > self.slotLaunch.generation && works) return 'superseded';
    if (yieldsTo(self, { id, slotLaunch })) return 'surplus';
  }
  return 'stay';
}

/**
 * Applies the rules to the members that gossip knows. A node does this for as long as it runs.
 * @param keepsStandby whether this node wants a standby node or has only just released it. If so, a newer generation is
 *   not its replacement yet.
 * @param others the live members of the slot, without this node
 */
export function decideAmongMembers(self: Holder, keepsStandby: boolean, others: readonly Member[]): SlotDecision {
  // Members that are already draining do not count. If this node yielded to one of them, both would leave.
  const staying = others.filter(({ meta }) => meta.leaving === null);
  const losesToDuplicate = (holder: Holder): boolean =>
    staying.some(({ id, meta }) => yieldsTo(holder, { id, slotLaunch: meta.slotLaunch }));
  for (const { id, meta } of staying) {
    const other: Holder = { id, slotLaunch: meta.slotLaunch };
    if (yieldsTo(self, other)) return 'surplus';
    if (meta.workload !== 'healthy') continue;
    const isNewer = other.slotLaunch.generation > self.slotLaunch.generation;
    const isOlder = other.slotLaunch.generation < self.slotLaunch.generation;
    if (isNewer && !keepsStandby) return 'superseded';
    // The release does not count if the older node is about to drain as a duplicate. The slot could end up empty.
    if (isOlder && meta.standby === 'release' && !losesToDuplicate(other)) return 'surplus';
  }
  return 'stay';
}
