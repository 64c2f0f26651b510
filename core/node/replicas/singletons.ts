/**
 * A singleton is a workload with one replica that must never run twice. replicas.ts places it like other replicas, with
 * these differences:
 *
 * - The old replica stops first, as soon as the next node is healthy. The new one waits for the lock: see
 *   singleton-lock.ts.
 * - A new version is proven only when the singleton has been healthy with it for the trial time. Until then, a node of the
 *   former version stays.
 * - If the new version fails, the singleton returns to a node of the former version.
 */

import { liveMembers } from '../../gossip/gossip.ts';
import type { Member } from '../../gossip/member.ts';
import { releaseState } from '../../release/record.ts';
import { trialTimeoutMs } from '../../spec/policy.ts';
import { isCurrent } from '../../spec/revision.ts';
import type { WorkloadSpec } from '../../spec/spec.ts';
import { after, type MonoMs } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { failsAtLoadBalancer } from '../health/targets.ts';
import { trialTimeMs } from '../release/trial-time.ts';
import type { Step } from '../step.ts';
import { healthyReplicaNames, runningReplicaNames } from './reported-replicas.ts';
import { Singleton } from './singleton-state.ts';

const isSingleton = (workload: WorkloadSpec): boolean => workload.kind !== 'tasks' && workload.singleton === true;

/** Updates what this node knows about the singletons. The layout depends on that, so this must run before it. */
export function trackSingletons(state: Writable<'replicas'>, step: Step): void {
  const { replicas, spec } = state;
  for (const workloads of [state.initialWorkloads, spec.workloads]) {
    for (const workload of workloads) {
      const { name } = workload;
      if (isSingleton(workload) && !replicas.singletons.has(name)) replicas.singletons.set(name, new Singleton(name));
    }
  }
  if (replicas.singletons.size === 0) return;
  const live = liveMembers(state.gossip);
  const isFallingBack =
    releaseState(spec, state.release.record).state === 'failed' &&
    live.some(({ meta }) => meta.leaving === null && !isCurrent(meta.revision, spec));
  replicas.isLayoutStale ||= isFallingBack !== replicas.isFallingBack;
  replicas.isFallingBack = isFallingBack;
  for (const singleton of replicas.singletons.values()) {
    const isHealthyOnNewest = live.some(
      (member) => isCurrent(member.meta.revision, spec) && healthyReplicaNames(state, member).includes(singleton.name),
    );
    const sinceMs = isHealthyOnNewest ? (singleton.healthyOnNewestSinceMs ?? step.nowMs) : null;
    singleton.healthyOnNewestSinceMs = sinceMs;
    singleton.isProven = sinceMs !== null && !step.scheduleIfFuture(after(sinceMs, trialTimeMs(state)));
  }
}

/** True if the workload is a singleton that must not run on nodes of this revision, because that version has failed. */
export const isWithdrawn = ({ replicas, spec }: ReadonlyState, name: string, revision: string): boolean =>
  replicas.isFallingBack && replicas.singletons.has(name) && isCurrent(revision, spec);

/**
 * True if the workload is a singleton, and one of these members is a healthy node of the newest version. The version
 * cannot be proven until the singleton moves, and waiting for the update to reach its slot could outlast the
 * deployment.
 */
export function shouldMoveToNewestVersion(state: ReadonlyState, name: string, members: readonly Member[]): boolean {
  const { replicas, spec } = state;
  if (replicas.isFallingBack || !replicas.singletons.has(name)) return false;
  return members.some(({ meta }) => isCurrent(meta.revision, spec) && meta.workload === 'healthy');
}

/**
 * Returns true if this node may start the workload now, because it needs no lock or holds it. For a singleton, this
 * also asks `reconcileLocks` to acquire or keep the lock in this step.
 */
export function requestLock(state: Writable<'replicas'>, name: string): boolean {
  const singleton = state.replicas.singletons.get(name);
  if (singleton === undefined) return true;
  singleton.lockRequestStep = state.stepNumber;
  if (singleton.holdsLock) singleton.isInherited = false;
  return singleton.holdsLock;
}

/**
 * True if this node should stop a singleton that the layout assigns to another node. A healthy singleton waits until
 * that node is healthy, so that it is not interrupted for a node that does not work.
 */
export function mayHandOver(state: ReadonlyState, name: string, assignedNodes: readonly string[]): boolean {
  if (isWithdrawn(state, name, state.revision)) return true;
  const isHealthy = state.workloads.get(name)?.status.health === 'healthy' && !failsAtLoadBalancer(state, name);
  return liveMembers(state.gossip).some(
    ({ id, meta }) => assignedNodes.includes(id) && (meta.workload === 'healthy' || !isHealthy),
  );
}

/** True if this outdated node must stay, because the singleton is trying the new version and may have to come back. */
export function isFallbackNode(state: ReadonlyState, name: string, nowMs: MonoMs): boolean {
  const { spec, timings } = state;
  const singleton = state.replicas.singletons.get(name);
  if (singleton === undefined || singleton.isProven || !state.workloads.has(name)) return false;
  if (isCurrent(state.revision, spec) || releaseState(spec, state.release.record).state === 'proven') return false;
  const [host] = peersRunning(state, name);
  if (host !== undefined) return isCurrent(host.meta.revision, spec);
  // The workload is moving between two nodes, or runs on a node whose version this node does not know.
  return nowMs - singleton.handedOverMs < trialTimeoutMs(spec.policy) + 2 * timings.provingMs;
}

const peersRunning = (state: ReadonlyState, name: string): readonly Member[] =>
  liveMembers(state.gossip).filter(
    (member) => member.id !== state.identity.id && runningReplicaNames(state, member).includes(name),
  );

/** True if gossip reports that another node runs the workload. */
export const runsOnPeer = (state: ReadonlyState, name: string): boolean => peersRunning(state, name).length > 0;
