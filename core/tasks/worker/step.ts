/** The two things that every part of the worker can do during a step: emit effects, and ask to be woken up. */

import type { LogFields, LogLevel } from '../../log.ts';
import { earliest, type MonoMs } from '../../time.ts';
import type { ReadonlyState, ReadonlyTask } from './access.ts';
import type { ExecutionId, WorkerEffect } from './port.ts';

/**
 * If `dueMs` is in the future, schedules a wake-up for that time and returns true. Otherwise the time has come, and it
 * returns false. A wake-up lasts only until the next step, so code that is still waiting calls this in every step:
 *
 *     if (scheduleIfFuture(state, dueMs)) return;
 */
export function scheduleIfFuture(state: ReadonlyState, dueMs: MonoMs): boolean {
  if (dueMs <= state.nowMs) return false;
  state.wakeMs = earliest(state.wakeMs, dueMs);
  return true;
}

/** Asks the host to carry out an effect after this step. */
export function emit(state: ReadonlyState, effect: WorkerEffect): void {
  state.effects.push(effect);
}

export function log(state: ReadonlyState, level: LogLevel, code: string, fields: LogFields): void {
  emit(state, { type: 'log', level, code, fields });
}

/** Returns the fields that identify an execution in effects and in the log. */
export const executionId = ({ key, fencingToken }: ReadonlyTask): ExecutionId => ({ task: key, fencingToken });
