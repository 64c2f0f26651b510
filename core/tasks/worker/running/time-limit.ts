/** Stops a task that has used up its time limit, so that a hung program does not keep costing money. */

import { sumOf } from '../../../sum.ts';
import { after } from '../../../time.ts';
import { inheritedWorkMs } from '../../queue/leases.ts';
import type { Writable, WritableTask } from '../access.ts';
import { MAX_STOP_MS } from '../drain/stop-times.ts';
import { executionId, log, scheduleIfFuture } from '../step.ts';
import { stopProgram, workDoneMs } from './program.ts';

export function reconcileTimeLimit(state: Writable<'tasks'>, task: WritableTask<'program'>): void {
  const { timeLimitMs, timeLimitFor, stopTimeoutMs, suspend } = task.spec;
  if (timeLimitMs === undefined || task.program !== 'running' || task.stopReason !== null) return;
  // Work that earlier executions lost counts against the limit by default. Work from an earlier run or another
  // task does not, so that a retry or `submit --continue` can finish a task that has reached the limit.
  const lostWorkMs = sumOf(task.leaseState.lease?.attempts ?? [], ({ redoneMs }) => redoneMs);
  const earlierMs = task.inheritedMs ?? inheritedWorkMs(task.leaseState.lease, task.spec);
  const usedMs = workDoneMs(task, state.nowMs) - earlierMs + (timeLimitFor === 'kept-work' ? 0 : lostWorkMs);
  if (scheduleIfFuture(state, after(state.nowMs, timeLimitMs - usedMs))) return;
  log(state, 'warn', 'task-time-limit', { ...executionId(task), timeLimitMs });
  // A task with `suspend` first writes the image from which a retry continues, which can outlast its stop timeout.
  stopProgram(state, task, 'time-limit', suspend === true ? MAX_STOP_MS : stopTimeoutMs);
}
