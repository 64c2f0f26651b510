/**
 * Computes which nodes should run which replicas (core/placement), and answers the questions that drains and releases
 * ask about that layout. replicas.ts acts on it.
 */
import { cached } from '../../cached.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import type { Member } from '../../gossip/member.ts';
import { placeReplicas, type ReplicaLayout, type ReplicaRequest } from '../../placement/replicas.ts';
import { digestOf, isCurrent } from '../../spec/revision.ts';
import { type Spec, slotsOf } from '../../spec/spec.ts';
import type { MonoMs } from '../../time.ts';
import type { ReadonlyState } from '../access.ts';
import { failsAtLoadBalancer } from '../health/targets.ts';
import { isRunning } from '../health/workload-state.ts';
import {
  healthyReplicaNames,
  recordedNames,
  runningReplicaNames,
  runsEverywhere,
  workloadNames,
} from './reported-replicas.ts';
import { isFallbackNode, isWithdrawn, shouldMoveToNewestVersion } from './singletons.ts';

/** The spec's workloads that have a number of replicas, with the memory that each replica needs. */
export const requestedReplicas = cached((spec: Spec): readonly ReplicaRequest[] =>
  spec.workloads.flatMap((workload) => {
    if (workload.kind === 'tasks' || workload.replicas === undefined) return [];
    const { name, replicas, memoryMiB = 0, gpuMemoryMiB = 0 } = workload;
    return [{ name, replicas, memoryMiB, gpuMemoryMiB }];
  }),
);

/** True if this node is outdated, and the release record lacks its version. */
export const isUnrecorded = (state: ReadonlyState): boolean =>
  !isCurrent(state.revision, state.spec) && !recordedNames(state).has(digestOf(state.revision));

export function computeLayout(state: ReadonlyState, requests: readonly ReplicaRequest[]): ReplicaLayout {
  const live = liveMembers(state.gossip);
  const requested = new Set(requests.map(({ name }) => name));
  const candidates = live.filter((member) => canHostReplicas(member, live, state.spec));
  // Nodes of recorded and of later versions cannot read an unrecorded node's replicas, and fill the count without them.
  const recorded = recordedNames(state);
  const isUnseen = isUnrecorded(state);
  const ignoresThisNode = (digest: string): boolean => recorded.has(digest) || state.replicas.laterNames.has(digest);
  const hosts = candidates.map((member) => {
    const { replicaMemoryMiB: memoryMiB, replicaGpuMemoryMiB: gpuMemoryMiB, revision } = member.meta;
    const current = isCurrent(revision, state.spec);
    // The workloads that the member is able to run, and those among them that it runs now and may keep.
    const takes = workloadNames(state, member).filter((name) => !isWithdrawn(state, name, revision));
    const holds = runningReplicaNames(state, member).filter(
      (name) =>
        requested.has(name) && takes.includes(name) && (current || !shouldMoveToNewestVersion(state, name, candidates)),
    );
    const serves = healthyReplicaNames(state, member);
    const isSick = member.meta.workload === 'unhealthy';
    const goesFirst = current || (isUnseen && ignoresThisNode(digestOf(revision)));
    return { id: member.id, memoryMiB, gpuMemoryMiB, takes, holds, serves, current: goesFirst, isSick };
  });
  return placeReplicas(requests, hosts);
}

/** False for a member that is draining or soon will be, and for a standby node beside the node at risk. */
function canHostReplicas({ id, meta }: Member, live: readonly Member[], spec: Spec): boolean {
  const { slot, generation } = meta.slotLaunch;
  if (meta.leaving !== null || !slotsOf(spec).has(slot)) return false;
  return !live.some(({ id: otherId, meta: other }) => {
    if (otherId === id || other.leaving !== null || other.slotLaunch.slot !== slot) return false;
    const isStandbyForOther = other.slotLaunch.generation < generation && other.standby !== 'none';
    const isReplacedByOther = other.slotLaunch.generation > generation && meta.standby === 'none';
    return isStandbyForOther || isReplacedByOther;
  });
}

/** The instance IDs of the nodes that should run the workload. */
export const assignedNodes = ({ replicas }: ReadonlyState, name: string): readonly string[] =>
  replicas.layout.get(name) ?? [];

const assignedPeers = (state: ReadonlyState, name: string): readonly string[] =>
  assignedNodes(state, name).filter((id) => id !== state.identity.id);

/** True if the workload is assigned to at least one peer, and is healthy on all of them. */
export function isServedElsewhere(state: ReadonlyState, name: string): boolean {
  const peers = assignedPeers(state, name);
  if (peers.length === 0) return false;
  const serving = liveMembers(state.gossip).filter((member) => healthyReplicaNames(state, member).includes(name));
  return peers.every((id) => serving.some((member) => member.id === id));
}

/** True if the workload is healthy on a peer that is not draining. It may have replicas, or run on every node. */
export function isServedByPeer(state: ReadonlyState, name: string): boolean {
  const isEverywhere = runsEverywhere(state.spec, name);
  return liveMembers(state.gossip).some((member) => {
    if (member.id === state.identity.id || member.meta.leaving !== null) return false;
    return isEverywhere ? member.meta.workload === 'healthy' : healthyReplicaNames(state, member).includes(name);
  });
}

/**
 * True if other nodes have taken over this draining node's replica, as far as they ever will.
 * @param isSlotReady true if no further node will come, so that a replica which fits nowhere is not worth waiting for
 */
export function isReplicaReplaced(state: ReadonlyState, name: string, isSlotReady: boolean): boolean {
  const assigned = assignedPeers(state, name).length;
  const requested = requestedReplicas(state.spec).find((request) => request.name === name)?.replicas ?? 0;
  return (assigned >= requested || isSlotReady) && (assigned === 0 || isServedElsewhere(state, name));
}

/** True if each workload with replicas is healthy on a node of the newest version, unless it fits on no node. */
export function areReplicasCurrent(state: ReadonlyState): boolean {
  const live = liveMembers(state.gossip);
  const upToDate = live.filter(({ meta }) => isCurrent(meta.revision, state.spec));
  // While all of these nodes are being replaced, a replica has no node although it may fit.
  const hasHost = upToDate.some((member) => canHostReplicas(member, live, state.spec));
  return requestedReplicas(state.spec).every(({ name }) => {
    const singleton = state.replicas.singletons.get(name);
    if (singleton !== undefined && state.replicas.isFallingBack) return false;
    if (hasHost && assignedNodes(state, name).length === 0) return true;
    return singleton?.isProven ?? upToDate.some((member) => healthyReplicaNames(state, member).includes(name));
  });
}

interface NeededReplica {
  readonly name: string;
  /** False if no other node has enough free memory to take the replica. */
  readonly fitsElsewhere: boolean;
}

/** Finds a replica for which the cluster still needs this node. Returns null if replicas do not prevent a drain. */
export function findNeededReplica(state: ReadonlyState, nowMs: MonoMs): NeededReplica | null {
  for (const { name } of requestedReplicas(state.spec)) {
    const workload = state.workloads.get(name);
    const isBroken =
      nowMs - (workload?.unhealthySinceMs ?? nowMs) >= state.timings.brokenMs || failsAtLoadBalancer(state, name);
    if (workload !== undefined && isRunning(workload) && !isBroken && !isServedElsewhere(state, name)) {
      return { name, fitsElsewhere: assignedPeers(state, name).length > 0 };
    }
    if (isFallbackNode(state, name, nowMs)) return { name, fitsElsewhere: true };
  }
  return null;
}
