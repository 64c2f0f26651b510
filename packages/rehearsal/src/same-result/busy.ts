/** Decides whether a busy machine has kept a fault from testing a task. Pure. */
import { seconds } from '@synkti/client/checks';
import type { RehearsalTimeline } from '../checks/checks.ts';
import { isStarved } from '../checks/lag.ts';
import { agentOf, REHEARSAL, taskOf, waitedMs } from '../checks/waits.ts';
import { executionsOf, MIN_WORK_MS } from '../tasks/own/executions.ts';

/** The length of a task's first execution, and how long its program and its node waited for a processor meanwhile. */
function lagOf(
  key: string,
  { tasks, lag }: RehearsalTimeline,
): { lengthMs: number; programMs: number; nodeMs: number } {
  const task = tasks?.own?.tasks.find((one) => one.key === key);
  const { number = 1, startedMs = 0, workedMs = 0 } = (task && executionsOf(task, [])[0]) ?? {};
  const { id = '', attempts = [] } = task?.lease ?? {};
  const instanceId = attempts[number - 1]?.instanceId ?? '';
  const waited = (who: string): number => waitedMs(lag?.waits ?? [], who, startedMs, startedMs + workedMs);
  const nodeMs = Math.max(waited(REHEARSAL), waited(agentOf(instanceId)));
  return { lengthMs: workedMs, programMs: waited(taskOf(id, instanceId)), nodeMs };
}

/**
 * A slow node plays the fault or saves too late. A program that waits more in one run than in the other makes the moment of
 * the fault wrong. Returns null if neither has happened, or if an idle machine could not have tested so short a task.
 */
export function whyTooBusy(key: string, disturbed: RehearsalTimeline, undisturbed: RehearsalTimeline): string | null {
  const [now, usual] = [lagOf(key, disturbed), lagOf(key, undisturbed)];
  if (usual.lengthMs - usual.programMs < 2 * MIN_WORK_MS) return null;
  const usualWaitMs = usual.programMs * Math.min(1, now.lengthMs / usual.lengthMs);
  const lostMs = Math.max(now.nodeMs, Math.abs(now.programMs - usualWaitMs));
  if (!isStarved(lostMs, now.lengthMs)) return null;
  return `this machine was too busy to test ${key}: the task or its node waited ${seconds(lostMs)} for a processor`;
}
