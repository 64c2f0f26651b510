/**
 * Derives the facts for pools.ts from the nodes that EC2 lists. It lists ended nodes for about an hour, so all callers
 * remember a broken zone for that long, without shared state.
 */

import type { NodeView } from '../cloud/calls.ts';
import { workloadsDigest } from '../spec/revision.ts';
import type { Spec } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';
import { isStuckInBoot } from './failed-attempts.ts';
import {
  bySlot,
  generationOf,
  hasFailedToBoot,
  hasServed,
  isBesideSharedFailure,
  isHolder,
  isInterrupted,
  isLiveNode,
  isServing,
  reportsFailure,
} from './nodes.ts';
import type { PlacedNode } from './pools.ts';

/** How long launches avoid a pool after EC2 has reclaimed a node in it. Further interruptions mostly follow sooner. */
export const RECLAIMED_POOL_MS = 5 * MINUTE_MS;

/** @param warned the IDs of nodes with a notice or a rebalance recommendation, which their tags may not show */
export function placedNodes(nodes: readonly NodeView[], wallMs: WallMs, warned?: ReadonlySet<string>): PlacedNode[] {
  const nodesIn = bySlot(nodes);
  return nodes.flatMap((node): PlacedNode[] => {
    if (node.slotLaunch === null) return [];
    const { zone, instanceType, lifecycle } = node;
    const { slot, generation } = node.slotLaunch;
    const successors = nodesIn(slot).filter((other) => generationOf(other) > generation);
    const isReclaimed = warned?.has(node.instanceId) === true || wasJustReclaimed(node, successors, wallMs);
    const status = isReclaimed && lifecycle === 'spot' ? 'reclaimed' : isHolder(node) ? 'staying' : 'gone';
    const wasPassedOver =
      !isHolder(node) && (node.drain?.cause === 'surplus' || (node.trial != null && !hasServed(node)));
    const isAtRisk = status === 'reclaimed' && isHolder(node);
    // A node that ends on probation, or in a removed slot, has no successor whose launch would tell the time.
    const endMs = node.drain?.deadlineMs ?? (nodesIn(slot).some(isHolder) ? node.launchTimeMs : wallMs);
    const isLongGone =
      status === 'reclaimed' && !isLiveNode(node) && successors.length === 0 && wallMs - endMs >= RECLAIMED_POOL_MS;
    const notes = {
      ...(wasPassedOver && { wasPassedOver }),
      ...(isAtRisk && { isAtRisk }),
      ...(isLongGone && { isLongGone }),
    };
    return [{ slot, generation, zone, instanceType, lifecycle, status, ...notes }];
  });
}

/** EC2 says neither why a node drains nor when it ended. The nodes that follow it in its slot tell both. */
function wasJustReclaimed(node: NodeView, successors: readonly NodeView[], wallMs: WallMs): boolean {
  // A voluntary drain starts only after the replacement serves.
  if (isLiveNode(node)) return !isHolder(node) && !successors.some(isServing);
  const isRecent = successors.every(({ launchTimeMs }) => wallMs - launchTimeMs < RECLAIMED_POOL_MS);
  return isRecent && isInterrupted(node);
}

/** Returns the zones in which a node has failed to start or two have fallen ill, and no later node has served. */
export const findFailedZones = (nodes: readonly NodeView[], spec: Spec, wallMs: WallMs): string[] =>
  findZoneFailures(nodes, spec, wallMs).map(({ zone }) => zone);

/** Returns the nodes that speak against their zones. */
export function findZoneFailures(nodes: readonly NodeView[], spec: Spec, wallMs: WallMs): NodeView[] {
  const serving = nodes.filter(isServing);
  // The nodes of a first deployment are no trials, but their workloads can be just as broken.
  const mayWork = (workloads: string | null): boolean =>
    workloads === null ||
    workloads === workloadsDigest(spec) ||
    nodes.some((node) => node.workloads === workloads && hasServed(node));
  // A version that works nowhere says nothing about a zone, except to the launch that tries it once more. A
  // trial that boots after a rollback runs other workloads than it was launched for.
  const blamesZone = ({ trial = null, templateVersion, workloads = null }: NodeView): boolean =>
    (trial === null && mayWork(workloads)) ||
    trial === spec.launch.trial ||
    serving.some(
      (node) =>
        trial !== null &&
        node.trial === trial &&
        (node.workloads ?? trial) === trial &&
        node.templateVersion === templateVersion,
    );
  // A version gets another trial only after an interruption, a scale-in, or a failure, which the tags may not show yet.
  const hasFailedTrial = (node: NodeView): boolean =>
    node.trial === spec.launch.trial &&
    node.trial !== undefined &&
    node.templateVersion === spec.launch.templateVersion &&
    !isServing(node) &&
    node.drain?.cause !== 'scale-in' &&
    !isInterrupted(node);
  const hasFailed = (node: NodeView): boolean =>
    hasFailedTrial(node) ||
    hasFailedToBoot(node) ||
    isUnhealthy(node) ||
    (isStuckInBoot(node, spec.policy, wallMs) && !isBesideSharedFailure(node, nodes));
  // A node that served and has left since, for example in a scale-in, speaks for its zone too.
  const worked = [...serving, ...nodes.filter((node) => node.drain?.hasServed === true && !hasFailed(node))];
  const hasRecovered = ({ zone, launchTimeMs }: NodeView): boolean =>
    worked.some((node) => node.zone === zone && node.launchTimeMs > launchTimeMs);
  // Such a node has stayed on trial only because its version has failed elsewhere.
  const isOnlyRejected = (node: NodeView): boolean =>
    node.trial == null && node.phase == null && node.workloads != null && !reportsFailure(node);
  const failed = nodes.filter(
    (node) => hasFailed(node) && blamesZone(node) && !hasRecovered(node) && !isOnlyRejected(node),
  );
  // A node that has served shows that its zone worked, so a defect of its own is more likely, until a second one fails.
  const isEvidence = (node: NodeView): boolean =>
    !hasServed(node) || failed.some((other) => other !== node && other.zone === node.zone);
  return failed.filter(isEvidence);
}

/** The agent drains when the reconciler terminates its node, so the state tag does not show that it never served. */
function isUnhealthy(node: NodeView): boolean {
  // A canary that has failed like the old nodes points to a cause that they share.
  if (node.trial == null && node.drain?.cause === 'surplus' && !node.drain.hasServed) return false;
  const hasLeftSick = !isHolder(node) && !isInterrupted(node) && (node.failedCheck ?? node.crashLoop ?? null) !== null;
  return hasLeftSick || node.repair?.action === 'replacing';
}
