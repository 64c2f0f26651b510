/**
 * The one definition of a task that cannot move. The drain of a node waits for such a task (node/drain/tasks.ts), its
 * replacement is put off (node/drain/long-tasks.ts), and the sizer keeps its slot. If they disagreed, one would start a
 * node that another leaves idle, or end a task that another has protected.
 */

import { sumOf } from '../../../sum.ts';
import { MINUTE_MS } from '../../../units.ts';
import { PRIVATE_CHECKPOINT } from '../files/result-layers.ts';
import { isProjectTask } from '../files/task-folders.ts';
import { committedWorkMs, resumePoint } from '../leases.ts';
import type { Lease, TaskSpec } from '../task.ts';

/** A task that has lost this much work without ever saving any would lose it again, and so might never finish. */
const LOST_WORK_MS = 10 * MINUTE_MS;

/** With `suspend`, a move can cost the work, because an image is lost if the next node has other libraries. */
const hasCheckpointFolder = ({ checkpoint, suspend }: TaskSpec): boolean => checkpoint !== null && suspend !== true;

/**
 * True if a running task would continue on another node with its work. A checkpoint folder does not show that: a node must
 * have seen a save, or a signal handler of a task that names its folder. A lease tells of those a little later, so other nodes err toward keeping the task.
 * @param canSave whether this node has seen one
 */
export function isMovable(spec: TaskSpec, lease: Lease | null, canSave = false): boolean {
  if (!hasCheckpointFolder(spec)) return false;
  if (committedWorkMs(lease, spec) > 0 && resumePoint(lease, spec)?.bytes !== 0) return true;
  const attempts = lease?.attempts ?? [];
  const lostMs = sumOf(attempts, ({ redoneMs }) => redoneMs);
  return lostMs < LOST_WORK_MS && (canSave || attempts.some((attempt) => attempt.canSave));
}

/** Predicts that for a waiting task. `run` gives its private folder to each task, so that promises nothing. */
export const willBeMovable = (spec: TaskSpec): boolean =>
  hasCheckpointFolder(spec) && !(isProjectTask(spec) && spec.checkpoint?.folder === PRIVATE_CHECKPOINT);
