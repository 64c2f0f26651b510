/**
 * Works out why the holder of an expired lease was lost, for the rule in queue/nodes/crashes.ts. The loss is a crash if this
 * agent has restarted since it claimed the task, or if the holder has left the gossip and EC2 has not taken it back.
 * A holder that is still there has only failed to reach S3, and an outage of S3 must not make all tasks suspects. If EC2
 * does not answer, or has forgotten the instance, the cause stays unknown, and accuses no task either.
 */

import type { NodeView } from '../../../cloud/calls.ts';
import { isReclaimed, reportsFailure } from '../../../slots/nodes.ts';
import { after } from '../../../time.ts';
import { SECOND_MS } from '../../../units.ts';
import { crashesOf } from '../../queue/nodes/crashes.ts';
import type { Attempt, Lease } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { emit } from '../step.ts';
import { leaseAgeMs, selectAgainBy } from './observed.ts';
import type { ObservedLease } from './queue-state.ts';

type LossCause = Attempt['lossCause'];

/** A claim waits at most this long for EC2, so that an outage of its API does not keep lost tasks from continuing. */
const DESCRIBE_TIMEOUT_MS = 3 * SECOND_MS;
/** How many lost nodes a worker remembers. */
const MAX_LOST_NODES = 256;

/** Returns a free or expired lease with the causes that this node knows, or null while it waits for EC2. */
export function withLossCauses(state: Writable<'queue'>, observed: ObservedLease, lease: Lease): Lease | null {
  const open = lease.attempts.find(({ fencingToken, end }) => fencingToken === lease.fencingToken && end === null);
  if (lease.state !== 'held' || open === undefined) return withoutBlame(state, lease);
  const lossCause = findCause(state, open, leaseAgeMs(state, observed));
  if (lossCause === 'pending') return null;
  const attempts = lease.attempts.map((attempt) => (attempt === open && lossCause ? { ...open, lossCause } : attempt));
  return withoutBlame(state, { ...lease, attempts });
}

function findCause(state: Writable<'queue'>, { instanceId, startedMs }: Attempt, ageMs: number): LossCause | 'pending' {
  const { losses, nowMs } = state;
  if (instanceId === state.options.identity.id) return startedMs < losses.agentStartedMs ? 'crash' : undefined;
  if (state.peers.some(({ id }) => id === instanceId)) return undefined;
  let known = losses.nodes.get(instanceId);
  // An answer from before the last write of the lease is about an earlier loss, from which the node has recovered.
  if (known === undefined || nowMs - known.askedMs > ageMs) {
    known = { askedMs: nowMs, cause: 'pending' };
    losses.nodes.set(instanceId, known);
    forgetOldest(losses.nodes);
    emit(state, { type: 'describe-node', instanceId, timeoutMs: DESCRIBE_TIMEOUT_MS });
  }
  if (known.cause !== 'pending') return known.cause;
  const untilMs = after(known.askedMs, DESCRIBE_TIMEOUT_MS);
  if (untilMs <= nowMs) return undefined;
  selectAgainBy(state, untilMs);
  return 'pending';
}

/**
 * EC2 does not end an instance whose kernel hangs or panics. That instance keeps running until Synkti terminates it, so
 * neither a running instance nor a shutdown by a client explains a loss. Nor does `Server.InternalError`, which AWS
 * documents only for launches.
 */
export function handleNodeDescribed(state: Writable<'queue'>, instanceId: string, node: NodeView | null): void {
  const known = state.losses.nodes.get(instanceId);
  if (known === undefined) return;
  const isExplained = node !== null && (isReclaimed(node) || node.endReason === 'Server.ScheduledStop');
  known.cause = isExplained ? 'reclaimed' : node === null || wasEndedForService(node) ? undefined : 'crash';
  state.queue.needsSelection = true;
}

/** The reconciler terminates a node whose service never starts, and the shutdown can be too short to free its tasks. */
const wasEndedForService = (node: NodeView): boolean =>
  node.endReason === 'Client.UserInitiatedShutdown' && node.phase == null && reportsFailure(node);

/** Remembers the nodes that a task has crashed, so that the tasks which ran beside it need not keep taking turns. */
export function blameCulprit({ losses }: Writable<'queue'>, lease: Lease): void {
  for (const { instanceId } of crashesOf(lease)) losses.blamedNodes.add(instanceId);
  forgetOldest(losses.blamedNodes);
}

/** A task is cleared in this way only once. Otherwise each further culprit could crash it two more times. */
function withoutBlame({ losses: { blamedNodes } }: ReadonlyState, lease: Lease): Lease {
  if (blamedNodes.size === 0 || lease.attempts.some(({ lossCause }) => lossCause === 'other-task')) return lease;
  const attempts = lease.attempts.map((attempt): Attempt => {
    const isExplained =
      attempt.lossCause === 'crash' && attempt.isAlone !== true && blamedNodes.has(attempt.instanceId);
    return isExplained ? { ...attempt, lossCause: 'other-task' } : attempt;
  });
  return { ...lease, attempts };
}

function forgetOldest(nodes: Map<string, unknown> | Set<string>): void {
  for (const oldest of nodes.keys()) if (nodes.size > MAX_LOST_NODES) nodes.delete(oldest);
}
