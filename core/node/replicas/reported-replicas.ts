/**
 * Writes and reads the replicas in gossip records. A record lists them as bit masks, with one bit for each workload in
 * the spec of the member's revision. To read a mask, a node must therefore know that revision's workloads.
 */
import type { Member, Meta } from '../../gossip/member.ts';
import { acceptedVersions } from '../../release/verdicts.ts';
import { digestOf } from '../../spec/revision.ts';
import type { Spec } from '../../spec/spec.ts';
import type { ReadonlyState } from '../access.ts';
import { isInSpec } from '../health/targets.ts';
import { isRunning } from '../health/workload-state.ts';

/** True if the spec gives the workload a number of replicas. */
export const hasReplicas = (spec: Spec, name: string): boolean =>
  spec.workloads.some((workload) => workload.name === name && isReplicated(workload));

const isReplicated = (workload: Spec['workloads'][number]): boolean =>
  workload.kind !== 'tasks' && workload.replicas !== undefined;

/** True if the workload runs on every node. It is false for a workload that the spec no longer contains. */
export const runsEverywhere = (spec: Spec, name: string): boolean =>
  !hasReplicas(spec, name) && spec.workloads.some((workload) => workload.name === name);

type ReplicaReport = Pick<Meta, 'runningReplicas' | 'healthyReplicas' | 'replicaMemoryMiB' | 'replicaGpuMemoryMiB'>;

/** The replica fields of this node's gossip record. */
export function ownReplicaReport(state: ReadonlyState): ReplicaReport {
  const { spec, workloads, targets, replicas, identity } = state;
  if (!spec.workloads.some(isReplicated)) {
    return { runningReplicas: 0, healthyReplicas: 0, replicaMemoryMiB: 0, replicaGpuMemoryMiB: 0 };
  }
  let runningReplicas = 0;
  let healthyReplicas = 0;
  replicas.names.forEach((name, bit) => {
    const workload = workloads.get(name);
    if (workload === undefined || !hasReplicas(spec, name)) return;
    // A singleton counts as running for as long as this node holds its lock.
    if (isRunning(workload) || replicas.singletons.get(name)?.holdsLock) runningReplicas += 2 ** bit;
    if (!isRunning(workload)) return;
    const isRegistered = targets.every(
      (target) => target.workload !== name || target.state === 'registered' || !isInSpec(state, target),
    );
    if (isRegistered && workload.status.health === 'healthy' && !replicas.stopping.has(name)) {
      healthyReplicas += 2 ** bit;
    }
  });
  return {
    runningReplicas,
    healthyReplicas,
    replicaMemoryMiB: memoryForReplicas(spec, identity.freeMemoryMiB, 'memoryMiB'),
    replicaGpuMemoryMiB: memoryForReplicas(spec, identity.freeGpuMemoryMiB, 'gpuMemoryMiB'),
  };
}

/** The memory that is left after the workloads that run on every node. */
function memoryForReplicas(spec: Spec, totalMiB: number, resource: 'memoryMiB' | 'gpuMemoryMiB'): number {
  let leftMiB = totalMiB;
  for (const workload of spec.workloads) {
    leftMiB = Math.max(0, leftMiB - (hasReplicas(spec, workload.name) ? 0 : (workload[resource] ?? 0)));
  }
  return leftMiB;
}

/**
 * A member's workloads in the order of its bits. The list is empty if this node does not know the member's revision.
 */
export const workloadNames = ({ replicas }: ReadonlyState, { meta }: Member): readonly string[] =>
  replicas.namesByDigest.get(digestOf(meta.revision)) ?? [];

/** The workloads that have a replica on a member, whether it is healthy or not. */
export const runningReplicaNames = (state: ReadonlyState, member: Member): readonly string[] =>
  decodeMask(member.meta.runningReplicas, workloadNames(state, member));

/** The workloads that have a healthy replica on a member. */
export const healthyReplicaNames = (state: ReadonlyState, member: Member): readonly string[] =>
  decodeMask(member.meta.healthyReplicas, workloadNames(state, member));

/**
 * Like {@link healthyReplicaNames}, but also covers members of a former version, whose workloads are in the release
 * record. A workload of a new version may need to reach such a replica before it can become healthy.
 */
export function reachableReplicaNames(state: ReadonlyState, member: Member): readonly string[] {
  const { healthyReplicas, revision } = member.meta;
  if (healthyReplicas === 0 || workloadNames(state, member).length > 0) return healthyReplicaNames(state, member);
  return decodeMask(healthyReplicas, recordedNames(state).get(digestOf(revision)) ?? []);
}

/** The workloads of the versions in the release record, by their digest. */
export function recordedNames({ release }: ReadonlyState): ReadonlyMap<string, readonly string[]> {
  const versions = acceptedVersions(release.record);
  // The workloads were validated when the record was parsed.
  const namesIn = (workloads: unknown): string[] => (workloads as readonly { name: string }[]).map(({ name }) => name);
  return new Map(versions.map(({ revision, workloads }) => [digestOf(revision), namesIn(workloads)]));
}

/** Uses arithmetic, because JavaScript's bit operators are limited to 32 bits. */
const decodeMask = (mask: number, names: readonly string[]): readonly string[] =>
  names.filter((_, bit) => Math.floor(mask / 2 ** bit) % 2 === 1);
