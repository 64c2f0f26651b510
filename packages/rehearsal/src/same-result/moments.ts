/**
 * Chooses the moments of the faults from the undisturbed run. A moment counts in the running time of a task, and not from
 * the start of the scenario, because boots, setups, and the waits for other tasks take another time in each run. Pure.
 */
import { SECOND_MS } from '@synkti/core/units';
import { executionsOf, isEmpty, MIN_WORK_MS, wasInterrupted } from '../tasks/own/executions.ts';
import type { OwnTask } from '../tasks/own/facts.ts';

export type Fault = 'notice' | 'crash';

/** A fault that was played for the task of a command. */
export interface Moment {
  /** That of the execution at which it was aimed. */
  readonly fencingToken: number;
  /** How far the program had come, from 0 to about 1. */
  readonly share: number;
  /** True for the additional fault near the end: see trace.ts. */
  readonly isLate: boolean;
  /** True for the additional fault just after the first save. */
  readonly isEarly?: boolean;
}

/** Returns the moments whose fault has stopped the program. It can end just before a late one. */
export const testedMoments = (moments: readonly Moment[], task: OwnTask | undefined): Moment[] =>
  moments.filter(({ fencingToken }) =>
    task?.lease?.attempts.some((attempt) => attempt.fencingToken === fencingToken && wasInterrupted(attempt)),
  );

/** A task that a fault should hit. */
export interface Target {
  readonly key: string;
  /** The ID of its line in the task file. The tasks of an array run the same program, so one of them is enough. */
  readonly line: string;
  /** Equal for tasks that wait for the same other tasks. */
  readonly stage: string;
  /** The remaining moments, in the running time of all its executions. */
  readonly momentsMs: readonly number[];
  /** Until this running time, a fault waits for a checkpoint, because only a restore can show what it lacks. */
  readonly waitsUntilMs: number;
  readonly noticeMs: number;
}

/** A shorter task ends before a fault can reach it. */
export const MIN_LENGTH_MS = SECOND_MS;
/** The shares are not round, because a program is often between two steps at a half or a third of its time. */
const ONE_MOMENT = [0.44];
/** A second fault tests the saves of a resumed program. It also finds what the first has missed by chance. */
const TWO_MOMENTS = [0.29, 0.61];
/** The only crash of a task with checkpoints comes later than its only notice, so that they test two moments. */
const LATER_MOMENT = [0.61];
/** A shorter task could end before that crash. */
const LATER_MOMENT_FROM_MS = 10 * SECOND_MS;
const TWO_MOMENTS_FROM_MS = 30 * SECOND_MS;
const EARLIEST_SHARE = 0.1;
/** A fault stops waiting for a checkpoint at this share of the task's length, or the task could end without one. */
const LAST_WAIT_SHARE = 0.75;
/** A node learns of a notice up to a second late. */
const NOTICE_DELAY_MS = 1_500;
/**
 * The length of a notice as a share of the task's length. On AWS, a program can run for a minute between the notification
 * and SIGTERM. A short notice would hide what it does in that time, and would cut a slow save short.
 */
const NOTICE_SHARE = { mayFinish: 0.35, other: 0.5 };
/** The share of a task's length between two checkpoints in the run with a crash. */
const INTERVAL_SHARE = 0.13;
/** Limits the length of a run whose file has hundreds of lines. */
export const MAX_TARGETS_PER_STAGE = 8;

/** Null: the task is not done. */
export const lengthOf = (task: OwnTask): number | null =>
  task.lease?.state === 'done' ? (executionsOf(task, []).at(-1)?.workedMs ?? null) : null;

function sharesWithCheckpoints(fault: Fault, lengthMs: number): readonly number[] {
  if (lengthMs >= TWO_MOMENTS_FROM_MS) return TWO_MOMENTS;
  return fault === 'crash' && lengthMs >= LATER_MOMENT_FROM_MS ? LATER_MOMENT : ONE_MOMENT;
}

/**
 * @param tasks those of the undisturbed run
 * @param notice the limits for the length of a notice. With `prefersMax`, nothing waits for its end, so a save gets all of it
 */
export function targetsOf(
  tasks: readonly OwnTask[],
  fault: Fault,
  notice: { readonly minMs: number; readonly maxMs: number; readonly prefersMax?: boolean },
): Target[] {
  return tasks.flatMap((task): Target[] => {
    const { key, checkpoint, line, lowestProgress, checkpoints } = task;
    const lengthMs = lengthOf(task) ?? 0;
    if (line === undefined || lengthMs < MIN_LENGTH_MS) return [];
    // A node lets a task finish if it knows that the task will end within the notice. Each task ends with a progress of 1.
    const mayFinish = line.hasExpectedTime || [...lowestProgress.values()].some((share) => share < 1);
    const wantedS = Math.floor((NOTICE_SHARE[mayFinish ? 'mayFinish' : 'other'] * lengthMs) / SECOND_MS);
    const isWhole = notice.prefersMax === true && checkpoint !== null && !mayFinish;
    const noticeMs = isWhole ? notice.maxMs : Math.max(notice.minMs, Math.min(notice.maxMs, wantedS * SECOND_MS));
    const marginMs = fault === 'crash' ? 0 : mayFinish ? noticeMs : NOTICE_DELAY_MS;
    // The margin moves a notice forward, because a task that finishes in spite of it would test no save.
    const at = (share: number): number =>
      Math.round(Math.max(EARLIEST_SHARE * lengthMs, Math.min(share * lengthMs, lengthMs - marginMs)));
    const shares = checkpoint === null ? ONE_MOMENT : sharesWithCheckpoints(fault, lengthMs);
    // A single checkpoint can be the one that a node saves after the program has ended.
    const savesRegularly =
      checkpoints.filter((one) => !isEmpty(one)).length > 1 || (fault === 'crash' && checkpoint !== null);
    const waitsUntilMs = savesRegularly ? at(LAST_WAIT_SHARE) : 0;
    return [
      { key, line: line.id, stage: line.after.join(), momentsMs: [...new Set(shares.map(at))], waitsUntilMs, noticeMs },
    ];
  });
}

/**
 * Returns shorter checkpoint intervals for the undisturbed run and the one with a crash, by the ID of the line. The default interval is longer than
 * a rehearsal, so the task would start from nothing, and its restore would stay untested. That also holds for a task with
 * a marker, because a node saves at most twice per interval.
 */
export function shorterIntervals(tasks: readonly OwnTask[]): ReadonlyMap<string, number> {
  const intervals = new Map<string, number>();
  for (const task of tasks) {
    const { checkpoint, line } = task;
    const lengthMs = lengthOf(task) ?? 0;
    if (line === undefined || checkpoint?.intervalMs == null || lengthMs < MIN_LENGTH_MS) continue;
    const intervalMs = Math.max(SECOND_MS, Math.round(INTERVAL_SHARE * lengthMs));
    if (intervalMs < (intervals.get(line.id) ?? checkpoint.intervalMs)) intervals.set(line.id, intervalMs);
  }
  return intervals;
}

/**
 * Makes room for a fault just after the first save, which tests a resume in the program's first phase, such as a warm-up.
 * Returns null if the first moment is that early anyway. A moment that would follow too closely is left to the crash.
 */
export function withEarlyFault(target: Target, savesMs: readonly number[]): Target | null {
  const [[firstSaveMs, nextSaveMs], [momentMs, ...laterMs]] = [savesMs, target.momentsMs];
  if (firstSaveMs === undefined || nextSaveMs === undefined || momentMs === undefined) return null;
  if (firstSaveMs >= momentMs) return null;
  return momentMs - firstSaveMs < NOTICE_DELAY_MS + MIN_WORK_MS ? { ...target, momentsMs: laterMs } : target;
}

/** The state of a target whose program runs. */
export interface Running {
  /** The running time of all its executions, and that of the current one. */
  readonly totalMs: number;
  readonly currentMs: number;
  /** True if the current execution has saved files. */
  readonly hasSaved: boolean;
}

/** A fault that is meant for another task of the same node also counts for a task that is this close to its moment. */
export const CLOSE_SHARE = 0.7;

/** @param share the part of its next moment that the task must have reached */
export function isDue(
  { momentsMs, waitsUntilMs }: Target,
  { totalMs, currentMs, hasSaved }: Running,
  share = 1,
): boolean {
  const [momentMs] = momentsMs;
  if (momentMs === undefined || totalMs < share * momentMs) return false;
  return currentMs >= share * Math.min(momentMs, MIN_WORK_MS) && (hasSaved || totalMs >= waitsUntilMs);
}

/**
 * Returns the targets that remain after a fault.
 * @param hit the targets that were due at this fault
 * @param earlier those of all earlier faults
 */
export function remainingTargets(
  targets: readonly Target[],
  hit: readonly Target[],
  earlier: readonly Target[],
): Target[] {
  const all = [...earlier, ...hit];
  const linesIn = (stage: string): number => new Set(all.flatMap((one) => (one.stage === stage ? one.line : []))).size;
  return targets.flatMap((target) => {
    if (hit.includes(target))
      return target.momentsMs.length > 1 ? { ...target, momentsMs: target.momentsMs.slice(1) } : [];
    if (all.some(({ key }) => key === target.key)) return target;
    return all.some(({ line }) => line === target.line) || linesIn(target.stage) >= MAX_TARGETS_PER_STAGE ? [] : target;
  });
}
