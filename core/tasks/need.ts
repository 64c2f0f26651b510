/** Translates a task into the terms in which nodes are planned. */
import type { Resources } from '../hardware/resources.ts';
import { type Need, PAYBACK_MS } from '../scaling/demand.ts';
import { willBeMovable } from './queue/nodes/movable.ts';
import { requiresOnDemand } from './queue/nodes/on-demand.ts';
import type { Lease, TaskSpec } from './queue/task.ts';

/** What a task asks for when it is submitted. sizes/fit.ts compares it with what a node offers. */
export const taskNeed = ({
  cpus = 0,
  memoryMiB,
  gpuMemoryMiB,
  diskGiB,
  gpuModels,
  onDemandAfter,
  work,
}: TaskSpec): Resources => ({
  cpus,
  memoryMiB,
  gpus: work.gpus ?? 0,
  gpuMemoryMiB,
  diskGiB,
  gpuModels,
  onDemand: onDemandAfter === 0 || undefined,
});

/**
 * What a task needs from its next node, after what has happened to it so far. Nodes, functions, and reports all ask here.
 * @param isHolderLost whether the node that holds the lease is gone. Without gossip, that is likely if the task waits.
 */
export const currentNeed = (
  spec: TaskSpec,
  lease: Lease | null,
  isHolderLost = lease?.state === 'held',
): Resources => ({ ...taskNeed(spec), onDemand: requiresOnDemand(spec, lease, isHolderLost) || undefined });

/**
 * Adds what is known about the task's length. A task with a deadline is never delayed to save money.
 * @param measuredMs the longest time of the finished members of its array
 */
export function plannedNeed(spec: TaskSpec, need: Resources, measuredMs?: number): Need {
  if (spec.deadline !== null) return { ...need, hasDeadline: true };
  const runMs = Math.max(spec.expectedMs ?? measuredMs ?? Number.POSITIVE_INFINITY, measuredMs ?? 0);
  if (runMs <= PAYBACK_MS) return { ...need, shortRunMs: runMs };
  return willBeMovable(spec) ? need : { ...need, mayBlockScaleIn: true };
}
