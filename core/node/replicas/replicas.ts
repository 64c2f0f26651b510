/**
 * Runs the workloads that have a number of replicas, as opposed to those that run on every node. Every node computes
 * the same layout from gossip (replica-layout.ts), and carries out its own part: it starts the replicas that the layout
 * assigns to it, and stops the others once they are healthy elsewhere. A node that is about to drain gets no replicas,
 * so other nodes start them first if there is time.
 *
 * A node acts only after an assignment has been stable for a while, because a member may be suspected for just a
 * moment, and a new member knows few others. singletons.ts describes the differences for workloads that must never run
 * twice.
 */
import { signalAfterMs } from '../../drain/plan.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import type { ReplicaRequest } from '../../placement/replicas.ts';
import { digestOf, isCurrent, workloadsDigest } from '../../spec/revision.ts';
import { after, earliest, type MonoMs, NEVER } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { changeRegistration } from '../health/targets.ts';
import { NOT_STARTED, type WorkloadState } from '../health/workload-state.ts';
import type { Step } from '../step.ts';
import { assignedNodes, computeLayout, isServedElsewhere, isUnrecorded, requestedReplicas } from './replica-layout.ts';
import {
  hasReplicas,
  ownReplicaReport,
  recordedNames,
  runningReplicaNames,
  runsEverywhere,
} from './reported-replicas.ts';
import { mayHandOver, requestLock, trackSingletons } from './singletons.ts';

/** The fields that starting or stopping a replica changes. */
type ReplicaFields = 'replicas' | 'workloads' | 'targets' | 'calls';

/** True if this node should be running the workload now. The node's health depends on exactly these workloads. */
export function shouldRunHere({ spec, workloads, replicas }: ReadonlyState, name: string): boolean {
  if (runsEverywhere(spec, name)) return true;
  return workloads.get(name)?.started === true && !replicas.stopping.has(name);
}

/** Keeps the layout up to date. While the node serves, it also starts and stops its replicas to match. */
export function reconcileReplicas(state: Writable<ReplicaFields>, step: Step): void {
  const requests = requestedReplicas(state.spec);
  trackSingletons(state, step);
  refreshLayout(state, requests);
  if (state.phase !== 'serving') return;
  forgetStoppedReplicas(state);
  for (const request of requests) {
    const workload = state.workloads.get(request.name);
    // A newer spec can contain workloads that this node does not have.
    if (workload === undefined || workload.stopRequested) continue;
    // A container outlives an agent that crashed. Only a start takes it over, so that it can be stopped later.
    const isInherited = state.replicas.singletons.get(request.name)?.isInherited === true;
    if (isInherited || assignedNodes(state, request.name).includes(state.identity.id)) {
      startReplica(state, request, requests, workload, step);
    } else {
      stopReplica(state, request.name, workload, step);
    }
  }
}

function refreshLayout(state: Writable<'replicas'>, requests: readonly ReplicaRequest[]): void {
  const { replicas, spec } = state;
  if (replicas.isLayoutStale && requests.length > 0) {
    const names = spec.workloads.map(({ name }) => name);
    if (digestOf(state.revision) === workloadsDigest(spec)) replicas.laterNames.clear();
    else replicas.laterNames.set(workloadsDigest(spec), names);
    // A node of the newest version ignores the older ones, and so tries all replicas. Outdated nodes must know each
    // other, because they stay side by side if that version fails.
    replicas.namesByDigest = new Map([
      ...(isCurrent(state.revision, spec) ? [] : recordedNames(state)),
      ...(isUnrecorded(state) ? replicas.laterNames : []),
      [digestOf(state.revision), replicas.names],
      [workloadsDigest(spec), names],
    ]);
    replicas.layout = computeLayout(state, requests);
  }
  replicas.isLayoutStale = false;
}

/** Resets the replicas that have ended, so that they can start here again. */
function forgetStoppedReplicas({ replicas, workloads, spec }: Writable<'replicas' | 'workloads'>): void {
  for (const name of [...replicas.stopping.keys()]) if (!hasReplicas(spec, name)) replicas.stopping.delete(name);
  for (const [name, workload] of workloads) {
    if (!workload.stopRequested || workload.status.health !== 'stopped') continue;
    workloads.set(name, { ...workload, ...NOT_STARTED });
    replicas.stopping.delete(name);
  }
}

/** Starts a replica that is assigned to this node, once the assignment is stable and there is enough free memory. */
function startReplica(
  state: Writable<'replicas' | 'workloads'>,
  request: ReplicaRequest,
  allRequests: readonly ReplicaRequest[],
  workload: WorkloadState,
  step: Step,
): void {
  const { replicas, timings } = state;
  const { name } = request;
  replicas.unassignedSince.delete(name);
  replicas.stopping.delete(name);
  if (workload.started) {
    replicas.missingSince.delete(name);
    return;
  }
  const sinceMs = replicas.missingSince.get(name) ?? step.nowMs;
  replicas.missingSince.set(name, sinceMs);
  // There is no reason to wait if the replica's current node has announced its drain.
  if (step.scheduleIfFuture(after(sinceMs, timings.replicaSettleMs)) && !runsOnDrainingNode(state, name)) return;
  if (!hasMemoryFor(state, request, allRequests) || !requestLock(state, name)) return;
  replicas.missingSince.delete(name);
  state.workloads.set(name, { ...workload, status: NOT_STARTED.status, started: true, startedMs: step.nowMs });
  step.log('info', 'replica-transferred', { workload: name });
  step.emit({ type: 'start-workload', name });
}

const runsOnDrainingNode = (state: ReadonlyState, name: string): boolean =>
  liveMembers(state.gossip).some(
    (member) => member.meta.leaving !== null && runningReplicaNames(state, member).includes(name),
  );

/** A replica that is stopping counts too, because it uses its memory until it has ended. */
function hasMemoryFor(state: ReadonlyState, request: ReplicaRequest, allRequests: readonly ReplicaRequest[]): boolean {
  const started = allRequests.filter(({ name }) => state.workloads.get(name)?.started === true);
  const needed = (resource: 'memoryMiB' | 'gpuMemoryMiB'): number =>
    started.reduce((sum, replica) => sum + replica[resource], request[resource]);
  const { replicaMemoryMiB, replicaGpuMemoryMiB } = ownReplicaReport(state);
  return needed('memoryMiB') <= replicaMemoryMiB && needed('gpuMemoryMiB') <= replicaGpuMemoryMiB;
}

/**
 * Stops a replica that is assigned to other nodes. Like a drain, this takes many steps: wait until the others can take
 * over, deregister, keep serving, wait for the requests in flight, and stop.
 */
function stopReplica(state: Writable<ReplicaFields>, name: string, workload: WorkloadState, step: Step): void {
  const { replicas, timings, spec } = state;
  replicas.missingSince.delete(name);
  const remainingTargets = state.targets.filter((target) => target.workload === name && target.state !== 'removed');
  if (!workload.started && remainingTargets.length === 0) {
    replicas.unassignedSince.delete(name);
    replicas.stopping.delete(name);
    return;
  }
  const sinceMs = replicas.unassignedSince.get(name) ?? step.nowMs;
  replicas.unassignedSince.set(name, sinceMs);
  if (step.scheduleIfFuture(after(sinceMs, timings.replicaSettleMs))) return;

  const singleton = replicas.singletons.get(name);
  const mayStop = singleton ? mayHandOver(state, name, assignedNodes(state, name)) : isServedElsewhere(state, name);
  if (workload.started && !mayStop) {
    replicas.stopping.delete(name);
    return;
  }
  if (remainingTargets.length > 0) {
    replicas.stopping.set(name, null);
    for (const target of remainingTargets) changeRegistration(state, target, 'deregister', step);
    return;
  }
  const deregisteredMs = replicas.stopping.get(name) ?? step.nowMs;
  replicas.stopping.set(name, deregisteredMs);
  if (waitsForRequests(state, name, workload, deregisteredMs, step)) return;

  state.workloads.set(name, { ...workload, stopRequested: true });
  replicas.unassignedSince.delete(name);
  if (singleton) singleton.handedOverMs = step.nowMs;
  step.log('info', 'replica-ended', { workload: name });
  const timeoutMs = spec.workloads.find((candidate) => candidate.name === name)?.stopTimeoutMs ?? 0;
  step.emit({ type: 'stop-workload', name, timeoutMs });
}

/** True while the load balancer may still send requests to a deregistered replica, or while some are in flight. */
function waitsForRequests(
  { targets, spec }: ReadonlyState,
  name: string,
  { status, reportedMs }: WorkloadState,
  deregisteredMs: MonoMs,
  step: Step,
): boolean {
  const hasTargets = targets.some((target) => target.workload === name);
  const servesUntilMs = hasTargets ? after(deregisteredMs, spec.policy.keepServingMs) : deregisteredMs;
  if (step.scheduleIfFuture(servesUntilMs)) return true;
  const hasPort = spec.workloads.find((workload) => workload.name === name)?.port != null;
  if (!hasPort || status.inFlight === null || status.health !== 'healthy') return false;
  const isIdle = reportedMs >= servesUntilMs && status.inFlight === 0;
  const signalByMs = hasTargets ? after(deregisteredMs, signalAfterMs(spec.policy)) : NEVER;
  return !isIdle && step.scheduleIfFuture(earliest(after(servesUntilMs, spec.policy.drainMs), signalByMs));
}
