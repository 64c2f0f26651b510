/**
 * Connects the worker to the safety check in core/safety. The worker claims a task only if the cluster can finish it
 * or, where the policy requires that, evacuate it.
 */
import { admit, poolName, type SafeNode, type SafetyView } from '../../../safety/check.ts';
import { sumOf } from '../../../sum.ts';
import { type TaskSpec, taskKey } from '../../queue/task.ts';
import type { Admission, Capacity, WorkerIdentity } from '../state.ts';

/**
 * @param getView returns the cluster as this node knows it, or null if it is still unknown. The view's data about this
 * node can be outdated, so the check replaces it with the worker's own.
 */
export function admitIfSafe(identity: WorkerIdentity, capacity: Capacity, getView: () => SafetyView | null): Admission {
  return (spec, running) => {
    const view = getView();
    if (view === null) return 'The state of the cluster is still unknown.';
    const self = describeSelf(identity, capacity, running, view);
    const nodes = [...view.nodes.filter((node) => node.id !== identity.id), self];
    const ownTasks = running.map((runningSpec) => describeTask(runningSpec, identity.id));
    const ownKeys = new Set(ownTasks.map(({ task }) => task));
    const otherTasks = view.tasks.filter(({ node, task }) => node !== identity.id && !ownKeys.has(task));
    const verdict = admit(
      { task: describeTask(spec, null), node: identity.id },
      { ...view, nodes, tasks: [...otherTasks, ...ownTasks] },
    );
    return verdict.safe ? null : verdict.reason;
  };
}

function describeSelf(
  identity: WorkerIdentity,
  capacity: Capacity,
  running: readonly TaskSpec[],
  view: SafetyView,
): SafeNode {
  const known = view.nodes.find((node) => node.id === identity.id);
  const usedMiB = sumOf(running, (spec) => spec.memoryMiB);
  const usedGpuMiB = sumOf(running, (spec) => spec.gpuMemoryMiB);
  return {
    slot: known?.slot ?? 0,
    serves: known?.serves ?? true,
    id: identity.id,
    pool: poolName(identity),
    lifecycle: identity.lifecycle,
    leaving: false,
    freeMemoryMiB: Math.max(0, capacity.memoryMiB - usedMiB),
    freeGpuMemoryMiB: Math.max(0, capacity.gpuMemoryMiB - usedGpuMiB),
    memoryMiB: capacity.memoryMiB,
    gpuMemoryMiB: capacity.gpuMemoryMiB,
  };
}

const describeTask = (spec: TaskSpec, nodeId: string | null): SafetyView['tasks'][number] => ({
  task: taskKey(spec),
  node: nodeId,
  memoryMiB: spec.memoryMiB,
  gpuMemoryMiB: spec.gpuMemoryMiB,
});
