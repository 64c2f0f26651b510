/**
 * An interrupted node stays in the load balancer while its replacement boots: see node/drain/draining.ts. Its agent can hang
 * or die meanwhile, so the `interruption` function looks again once a working agent has certainly deregistered the node.
 */
import type { NodeView } from '../cloud/calls.ts';
import { heldUntil, planDrain } from '../drain/plan.ts';
import { longestStopMs } from '../drain/stop-order.ts';
import { NOTICE_MS } from '../interruption/signals.ts';
import { isLiveNode, isServing, newerHolder } from '../slots/nodes.ts';
import type { Spec } from '../spec/spec.ts';
import { after, type WallMs } from '../time.ts';
import { type ActionOfType, type ClusterState, type FallbackDecision, type Hold, notNeeded } from './action.ts';

/** The time of an event has whole seconds, and the agent's own call takes a moment. */
const AGENT_MARGIN_MS = 2_000;

/** Returns null if the nodes of the cluster do not wait for their replacements. */
export function holdAfter(noticeAtMs: WallMs, { policy, workloads, gossip }: Spec): Hold | null {
  const plan = planDrain((NOTICE_MS * (gossip.pacePercent ?? 100)) / 100, policy, longestStopMs(workloads));
  const stopMs = longestStopMs(workloads.filter(({ targetGroupArns }) => targetGroupArns.length > 0));
  const heldMs = heldUntil(plan, policy, stopMs);
  if (heldMs === 0 || workloads.every(({ targetGroupArns }) => targetGroupArns.length === 0)) return null;
  return { untilMs: after(noticeAtMs, heldMs), overdueMs: after(noticeAtMs, plan.registeredUntil + AGENT_MARGIN_MS) };
}

/** Decides about an interrupted node whose agent has begun to drain it. The deregistration is routine, as after a termination. */
export function watchHold(node: NodeView, noticeAtMs: WallMs, cluster: ClusterState): FallbackDecision {
  const { instanceId } = node;
  const { spec, nodes, wallMs, interrupted = new Set<string>() } = cluster;
  const decision = notNeeded('node-acted');
  const hold = holdAfter(noticeAtMs, spec);
  if (hold === null || !isLiveNode(node) || node.phase === 'drained') return decision;
  if (wallMs < hold.overdueMs) return { ...decision, recheckInMs: hold.overdueMs - wallMs };
  if (!canShiftTraffic({ instanceId, interrupted }, nodes)) return decision;
  return { ...decision, actions: [{ type: 'deregister', instanceId }] };
}

/**
 * Returns when the function may deregister a node, or null if it has nothing to do. The tag of a draining node can appear
 * while the function waits, and then its agent gets the time that it needs.
 */
export function releaseDueMs({ hold }: ActionOfType<'release'>, node: NodeView | undefined): number | null {
  if (node === undefined || !isLiveNode(node) || node.phase === 'drained') return null;
  if (node.phase === 'draining') return hold?.overdueMs ?? null;
  return isServing(node) ? (hold?.untilMs ?? 0) : 0;
}

/**
 * Checks whether another node is serving and will stay. A node with a newer generation in its slot is about to leave,
 * whatever its state tag says.
 */
export const canShiftTraffic = (
  { instanceId, interrupted }: Pick<ActionOfType<'release'>, 'instanceId' | 'interrupted'>,
  nodes: readonly NodeView[],
): boolean =>
  nodes.some(
    (other) =>
      other.instanceId !== instanceId &&
      isServing(other) &&
      !interrupted.has(other.instanceId) &&
      newerHolder(other, nodes) === null,
  );
