/** What the host sees of a modeled program's activity: see core/tasks/worker/running/activity.ts. */
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { ActivitySample } from '@synkti/core/tasks/worker/running/activity';
import { Violation } from '../checks/violation.ts';
import { behaviorOf } from './program.ts';

/** A program without these fields is always busy. The times count from the start of each execution. */
export interface Idling {
  /** From this time on, the program waits, without output or CPU time. It still ends after its `workMs`. */
  readonly waitsFromMs?: number | undefined;
  readonly waitsForMs?: number | undefined;
  /** While it waits, it prints a line at this interval. */
  readonly printsEveryMs?: number | undefined;
  /** With `unknown`, the driver reports no figures. */
  readonly gpuUse?: 'none' | 'unknown' | undefined;
}

/** Returns a function that takes the sample for the time since its last call. Its argument is the program's age. */
export function activityOf(spec: TaskSpec): (ageMs: number) => ActivitySample {
  const never = Number.POSITIVE_INFINITY;
  const { waitsFromMs = never, waitsForMs = never, printsEveryMs = never, gpuUse } = behaviorOf(spec).idling ?? {};
  const waitedMs = (ageMs: number): number => Math.min(waitsForMs, Math.max(0, ageMs - waitsFromMs));
  let before = { cpuMs: 0, lines: 0 };
  return (ageMs) => {
    const now = { cpuMs: ageMs - waitedMs(ageMs), lines: Math.floor(waitedMs(ageMs) / printsEveryMs) };
    const isGpuBusy = gpuUse !== 'none' && now.cpuMs - before.cpuMs >= 1;
    const hasWritten = now.lines > before.lines;
    before = now;
    const percent = gpuUse === 'unknown' ? null : Number(isGpuBusy) * 100;
    return { hasWritten, cpuMs: now.cpuMs, gpuPercents: Array(spec.work.gpus ?? 0).fill(percent) };
  };
}

/** Fails if the worker warns about a program that is always busy. */
export function checkIdleNote(spec: TaskSpec | undefined, text: string): void {
  if (spec !== undefined && behaviorOf(spec).idling === undefined)
    throw new Violation('No harm', `${spec.id} is busy, but: ${text}`);
}
