/**
 * Ranks the nodes for a task by rendezvous hashing. Nodes that know the same peers compute the same ranking without
 * talking to each other. Each poll ranks thousands of tasks, so the weights use only integer operations.
 */

import { hash32, mix32 } from '../../../rng.ts';
import type { ReadonlyState } from '../access.ts';

export interface HashedNode {
  readonly id: string;
  readonly hash: number;
}

export const hashNode = (id: string): HashedNode => ({ id, hash: hash32(id) });

/** Returns the nodes that take part in rankings: this node, and those of its peers that are not draining. */
export function rankingNodes(state: ReadonlyState): {
  readonly self: HashedNode;
  readonly peers: readonly HashedNode[];
} {
  const { id } = state.options.identity;
  const peers = state.peers.filter((peer) => !peer.leaving && peer.id !== id).map((peer) => hashNode(peer.id));
  return { self: hashNode(id), peers };
}

/** Returns 0 if `self` ranks first for the key, 1 if it ranks second, and so on. `others` may include `self`. */
export function rankOf(key: string, self: HashedNode, others: readonly HashedNode[]): number {
  const keyHash = hash32(key);
  const ownWeight = weigh(keyHash, self);
  let rank = 0;
  for (const other of others) {
    const weight = weigh(keyHash, other);
    if (weight > ownWeight || (weight === ownWeight && other.id < self.id)) rank++;
  }
  return rank;
}

/** Returns the ID of the node that ranks first for the key, or null if there are no nodes. */
export function assignedNode(key: string, nodes: readonly HashedNode[]): string | null {
  const keyHash = hash32(key);
  let best: HashedNode | null = null;
  let bestWeight = -1;
  for (const node of nodes) {
    const weight = weigh(keyHash, node);
    if (weight > bestWeight || (weight === bestWeight && best !== null && node.id < best.id)) {
      best = node;
      bestWeight = weight;
    }
  }
  return best?.id ?? null;
}

/**
 * Checks whether this node is the watcher, the one node that looks after the queue as a whole. It polls even when it is
 * full, checks the deadlines of waiting tasks, and removes orphaned leases. A healthy node does not rely on an unhealthy
 * one for that, so there can be a second watcher.
 */
export function isWatcher({ options, peers }: ReadonlyState): boolean {
  const rivals = peers
    .filter(({ leaving, isLessHealthy }) => !leaving && isLessHealthy !== true)
    .map(({ id }) => hashNode(id));
  return rankOf('watcher', hashNode(options.identity.id), rivals) === 0;
}

const weigh = (keyHash: number, node: HashedNode): number => mix32(keyHash ^ Math.imul(node.hash, 0x9e3779b1));
