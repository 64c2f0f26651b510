/**
 * Slows down `RebalancePolicy.REPLACE` in a slot whose new nodes get a rebalance recommendation too. EC2 can send one
 * right after a launch, and if all pools are at risk, each replacement would be replaced within a minute. Agents and
 * fallback functions compute the same pause from the drain tags of the ended nodes, which EC2 lists for about an hour.
 */
import type { NodeView } from '../cloud/calls.ts';
import type { SlotGeneration } from '../cloud/slot-generation.ts';
import { MINUTE_MS } from '../units.ts';
import { generationOf, inSlot } from './nodes.ts';

/** The first pause. It doubles twice, and a longer one would outlast EC2's memory of the earlier nodes. */
const FIRST_PAUSE_MS = 10 * MINUTE_MS;
const MAX_DOUBLINGS = 2;

/** Returns how long a node must have run before it is replaced early. The first two in a row do not wait. */
export function rebalancePauseMs({ slot, generation }: SlotGeneration, nodes: readonly NodeView[]): number {
  // The direct predecessor has not begun its drain when a new node reads the list, so no caller counts it.
  const count = inSlot(slot, nodes).filter(
    (node) => node.drain?.wasWarned && generationOf(node) < generation - 1,
  ).length;
  return count === 0 ? 0 : FIRST_PAUSE_MS * 2 ** Math.min(MAX_DOUBLINGS, count - 1);
}
