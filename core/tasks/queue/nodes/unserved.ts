/**
 * Keeps a task from starting over without end on nodes whose service never starts. Such a node runs tasks, but the
 * reconciler terminates it in the end (fallback/terminations.ts). Once a task has lost as much work as fits into the life
 * of such a node, it waits for one whose service has started.
 */
import type { Spec } from '../../../spec/spec.ts';
import { sumOf } from '../../../sum.ts';
import type { Lease } from '../task.ts';

/** Returns how long a node is kept for its tasks if its service never starts. */
export const unservedLifeMs = ({ taskWaitMs, bootTimeoutMs }: Spec['policy']): number =>
  Math.max(taskWaitMs, bootTimeoutMs);

/** @param lifeMs undefined on a node whose service has started, or that has none */
export function awaitsService(lease: Lease | null, lifeMs: number | undefined): boolean {
  if (lease === null || lifeMs === undefined) return false;
  const savedToken = lease.checkpoint?.fencingToken ?? 0;
  const cut = lease.attempts.filter(({ fencingToken, end }) => fencingToken > savedToken && end !== 'failed');
  return sumOf(cut, ({ redoneMs }) => redoneMs) >= lifeMs;
}
