/** Predicts whether a task will miss its deadline, from its expected time and the work that it has done. */

import { isFinal, type TaskView } from '@synkti/aws/tasks/view';
import type { WaitReason } from '@synkti/client/view';
import { committedWorkMs, inheritedWorkMs } from '@synkti/core/tasks/queue/leases';
import { keptWorkMs, workedMs } from '@synkti/core/tasks/queue/reports/worked';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { showSpan } from '@synkti/core/text/format';
import { SECOND_MS } from '@synkti/core/units';

type Progress = Pick<TaskView, 'state' | 'lease'>;

/** Returns the computing time that the task need not repeat. A waiting task has only that of its checkpoint. */
function doneMs({ state, lease }: Progress, spec: TaskSpec, nowMs: number): number {
  const savedMs = committedWorkMs(lease, spec);
  const current = lease?.attempts.at(-1);
  if (state !== 'running' || lease === null || current === undefined) return savedMs;
  if (lease.checkpoint?.fencingToken !== current.fencingToken) return savedMs + workedMs(current, nowMs);
  // The checkpoint already contains a part of this execution, and does not say which.
  const keptMs = lease.attempts.reduce(
    (sum, attempt) => sum + keptWorkMs(attempt, nowMs),
    inheritedWorkMs(lease, spec),
  );
  return Math.max(savedMs, keptMs);
}

/** Returns by how much the task misses its deadline if it runs from now on. It is null if it is in time, or has ended. */
export function lateMs(task: Progress, spec: TaskSpec | null, nowMs: number): number | null {
  if (spec === null || spec.deadline === null || isFinal(task.state)) return null;
  const leftMs = Math.max(0, (spec.expectedMs ?? 0) - doneMs(task, spec, nowMs));
  const ms = Math.round(nowMs + leftMs - spec.deadline.atMs);
  return ms >= SECOND_MS ? ms : null;
}

export const lateText = (ms: number): string => `It will be late by about ${showSpan(ms)}.`;

/** Says whether a finished task has met its deadline, or that an open one will miss it. Returns null in other cases. */
export function deadlineVerdict(task: Progress, spec: TaskSpec, nowMs: number): string | null {
  const endedMs = task.state === 'done' ? task.lease?.attempts.at(-1)?.endedMs : null;
  if (spec.deadline !== null && endedMs != null) {
    const afterMs = endedMs - spec.deadline.atMs;
    return afterMs > 0 ? `It was late by ${showSpan(Math.max(afterMs, SECOND_MS))}.` : 'It was done in time.';
  }
  const ms = lateMs(task, spec, nowMs);
  return ms === null ? null : lateText(ms);
}

/** Adds the prediction to the reason of a waiting task. It comes first, because a reason can end with a command. */
export function withLateness(reason: WaitReason, task: Progress, spec: TaskSpec | null, nowMs: number): WaitReason {
  const ms = lateMs(task, spec, nowMs);
  return ms === null ? reason : { ...reason, text: `${lateText(ms)} ${reason.text}`, lateMs: ms };
}
