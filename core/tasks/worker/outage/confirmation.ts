/**
 * Works out whether an outage of S3 is shared, which means that no other node could take this node's tasks. Each peer
 * confirms that in its gossip record (access.ts). A draining one need not.
 *
 * Gossip does not tell a node that has ended from one behind a network partition, and a node that is cut off from all
 * others seems to be alone. So the worker also asks EC2. A running node that gossip does not reach counts as one that has
 * S3. If EC2 does not answer either, so does each peer that has recently vanished. A node that knows of no other node
 * has nobody to ask, and its outage counts as shared.
 */

import type { NodeView } from '../../../cloud/calls.ts';
import { after, type MonoMs } from '../../../time.ts';
import { HOUR_MS, SECOND_MS } from '../../../units.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import type { PeerView } from '../port.ts';
import { emit, scheduleIfFuture } from '../step.ts';
import { outageRetryMs, recoveryGraceMs } from './outage-timings.ts';

/** A vanished peer is forgotten after this time. Otherwise each node that ever crashed would count while EC2 is down. */
const MISSING_MS = HOUR_MS;
const FIND_TIMEOUT_MS = 5 * SECOND_MS;
/** EC2 limits the calls of the whole account, so each of these groups of peers makes a node ask less often. */
const PEERS_PER_GROUP = 20;

/** Records the peers that have vanished without a drain, and those that are back. Call it before the list changes. */
export function trackMissingPeers(
  { outage, peers: before, nowMs }: Writable<'outage'>,
  peers: readonly PeerView[],
): void {
  const { missingNodes } = outage;
  const peerIds = new Set(peers.map(({ id }) => id));
  for (const [id, sinceMs] of missingNodes)
    if (peerIds.has(id) || nowMs - sinceMs > MISSING_MS) missingNodes.delete(id);
  for (const { id, leaving } of before) if (!leaving && !peerIds.has(id)) missingNodes.set(id, nowMs);
}

/** A node that has never served is left out unless it was a peer, because it needs S3 to download its agent. */
export function handleNodesFound(state: Writable<'outage'>, nodes: readonly NodeView[]): void {
  const { missingNodes } = state.outage;
  const reached = new Set([state.options.identity.id, ...state.peers.map(({ id }) => id)]);
  const missing = nodes.filter(
    ({ instanceId, state: ec2State, phase }) =>
      ec2State === 'running' &&
      !reached.has(instanceId) &&
      (phase === 'serving' || (phase == null && missingNodes.has(instanceId))),
  );
  missingNodes.clear();
  for (const { instanceId } of missing) missingNodes.set(instanceId, state.nowMs);
}

export function reconcileConfirmation(state: Writable<'outage'>): void {
  const { outage, nowMs } = state;
  const isLost = outage.lostSinceMs !== null;
  if (isLost && state.tasks.size > 0) findNodesIfDue(state);
  else outage.nodesAskedMs = null;
  const isConfirmed =
    isLost &&
    state.peers.every(({ s3, leaving }) => s3 !== undefined || leaving) &&
    [...outage.missingNodes.values()].every((sinceMs) => nowMs - sinceMs > MISSING_MS);
  if (isConfirmed) outage.shared = { sinceMs: sharedSinceMs(state) ?? nowMs, endedMs: null };
  else if (outage.shared?.endedMs === null) outage.shared = { ...outage.shared, endedMs: nowMs };
}

function findNodesIfDue(state: Writable<'outage'>): void {
  const { outage } = state;
  // EC2 can take a while to show that a vanished peer has ended, and the tasks wait for that only briefly.
  const baseMs = outage.missingNodes.size > 0 ? outageRetryMs(state) : recoveryGraceMs(state);
  const intervalMs = baseMs * Math.ceil((state.peers.length + 1) / PEERS_PER_GROUP);
  if (outage.nodesAskedMs !== null && scheduleIfFuture(state, after(outage.nodesAskedMs, intervalMs))) return;
  outage.nodesAskedMs = state.nowMs;
  scheduleIfFuture(state, after(state.nowMs, intervalMs));
  emit(state, { type: 'find-nodes', timeoutMs: FIND_TIMEOUT_MS });
}

/** Returns since when the outage has been shared, or null if it is not. That lasts a little beyond the confirmations. */
export function sharedSinceMs(state: ReadonlyState): MonoMs | null {
  const { shared } = state.outage;
  if (shared === null) return null;
  const isOver = shared.endedMs !== null && !scheduleIfFuture(state, after(shared.endedMs, recoveryGraceMs(state)));
  return isOver ? null : shared.sinceMs;
}
