/**
 * Keeps a cluster whose new nodes never become healthy from costing more than one that works:
 *
 * - A slot launches its next node only when its failed one is gone. The reconciler terminates that node.
 * - A cluster for tasks keeps trying with a few of its slots, the probes. The others launch as soon as a probe serves.
 *
 * Both rules follow from the nodes that EC2 lists, so agents and functions agree without shared state.
 */
import type { NodeView } from '../cloud/calls.ts';
import { runsOnlyTasks, runsTasks, type Spec, slotsOf } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';
import {
  bySlot,
  failedStarts,
  hasFailedToStart,
  hasNotice,
  hasServed,
  isBootOverdue,
  isLeaving,
  isLiveNode,
  isServing,
  lastLaunchMs,
} from './nodes.ts';

/**
 * The time in which the reconciler terminates a failed node. It may end only a quarter of the cluster in each run, and
 * its runs are at most five minutes apart. A node that stays longer cannot be removed, and no launch waits for it.
 */
export const REMOVAL_MS = 25 * MINUTE_MS;
/** With two probes, one that is in a broken zone does not hold up the cluster. */
const MIN_PROBES = 2;
/** Nodes that are launched within this time of each other are one wave. If some of them serve, new nodes do work. */
const WAVE_MS = MINUTE_MS;

type Policy = Pick<Spec['policy'], 'bootTimeoutMs'>;

/** True if the node still runs, and has missed its boot timeout by more than `graceMs` without reporting a phase. */
export const isStuckInBoot = (node: NodeView, policy: Policy, wallMs: WallMs, graceMs = 0): boolean =>
  isLiveNode(node) &&
  (node.phase ?? null) === null &&
  isBootOverdue(node, { ...policy, bootTimeoutMs: policy.bootTimeoutMs + graceMs }, wallMs);

/** True if the node will never serve, and is about to be gone: it is stuck in its boot, or drains without having served. */
export function isFailedAttempt(node: NodeView, policy: Policy, wallMs: WallMs): boolean {
  if (!isLeaving(node)) return isStuckInBoot(node, policy, wallMs) && !isStuckInBoot(node, policy, wallMs, REMOVAL_MS);
  return isLiveNode(node) && !hasNotice(node) && node.drain?.hasServed === false && wallMs < node.drain.deadlineMs;
}

/** A service needs each of its nodes as soon as possible, whereas tasks can wait for a probe. */
export const usesProbes = (spec: Spec): boolean => runsTasks(spec) && runsOnlyTasks(spec);

/** Returns the slots that launch no node until a probe serves. There are none unless the last new nodes have failed. */
export function slotsAwaitingProbes(spec: Spec, nodes: readonly NodeView[], wallMs: WallMs): ReadonlySet<number> {
  if (!usesProbes(spec)) return new Set();
  const sinceMs = lastLaunchMs(nodes.filter(hasServed)) + WAVE_MS;
  // A new version that fails says nothing about the version that the other launches use.
  const hasFailed = (node: NodeView): boolean =>
    node.launchTimeMs > sinceMs &&
    node.trial == null &&
    (hasFailedToStart(node) || isStuckInBoot(node, spec.policy, wallMs));
  if (nodes.filter(hasFailed).length < MIN_PROBES) return new Set();
  const servingIn = bySlot(nodes.filter(isServing));
  const lacking = [...slotsOf(spec)].filter((slot) => servingIn(slot).length === 0);
  // Only some sizes may be broken, such as those with GPUs. So the first slot of each size is a probe too.
  const sizeOf = (slot: number): string => JSON.stringify(spec.slotSizes?.[slot] ?? null);
  const probes = new Set(new Map(lacking.toReversed().map((slot) => [sizeOf(slot), slot])).values());
  for (const slot of lacking) if (probes.size < MIN_PROBES) probes.add(slot);
  return new Set(lacking.filter((slot) => !probes.has(slot)));
}

/** Returns the slots that have no serving node because their last node has failed to start, or because they await a probe. */
export function slotsFailingToStart(spec: Spec, nodes: readonly NodeView[], wallMs: WallMs): ReadonlySet<number> {
  const nodesIn = bySlot(nodes);
  const fails = (slotNodes: readonly NodeView[]): boolean =>
    !slotNodes.some(isServing) &&
    (failedStarts(slotNodes).length > 0 || slotNodes.some((node) => isStuckInBoot(node, spec.policy, wallMs)));
  return new Set([
    ...slotsAwaitingProbes(spec, nodes, wallMs),
    ...[...slotsOf(spec)].filter((slot) => fails(nodesIn(slot))),
  ]);
}
