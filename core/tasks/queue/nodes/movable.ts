/**
 * The one definition of a task that cannot move. The drain of a node waits for such a task (node/drain/tasks.ts), its
 * replacement is put off (node/drain/long-tasks.ts), and the sizer keeps its slot. If they disagreed, one would start a
 * node that another leaves idle, or end a task that another has protected.
 */
import { MINUTE_MS } from '../../../units.js';
import { committedWorkMs } from '../leases.js';
import type { Lease, TaskSpec } from '../task.js';

/** A task that has lost this much work without ever saving any would lose it again, and so might never finish. */
const LOST_WORK_MS = 10 * MINUTE_MS;

/**
 * True if the task would continue on another node with its work. With `suspend`, that is not certain, because an image
 * is lost if the next node has other libraries.
 * @param lease null before the task runs
 */
export function isMovable(spec: TaskSpec, lease: Lease | null): boolean {
  if (spec.checkpoint === null || spec.suspend === true) return false;
  const lostMs = lease?.attempts.reduce((sum, { redoneMs }) => sum + redoneMs, 0) ?? 0;
  return lostMs < LOST_WORK_MS || committedWorkMs(lease, spec) > 0;
}
