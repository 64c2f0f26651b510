/**
 * The warning that a running task may hang. worker/running/activity.ts decides on it, and a node stores it twice:
 *
 *     tasks/logs/idle/<instance>                    the executions that are idle on the node now, for the command line
 *     tasks/unsaved/<time>-<task>-idle.json         the start of one warning, which the reconciler publishes as an event
 *
 * A node that crashes leaves its list behind, so an entry counts only while its execution holds the task's lease.
 */
import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import { optional, type ReadBy, type Readers } from '../../../spec/field.ts';
import { showSpan } from '../../../text/format.ts';
import { HOUR_MS, MIB, MINUTE_MS } from '../../../units.ts';
import { BOUNDS, fencingToken, readBounded, taskId, wallTime } from '../fields.ts';
import { LOGS, timeDigits, UNSAVED } from '../keys.ts';
import { taskKey } from '../task.ts';

/** A task gets the warning after it has been idle for this long. */
export const IDLE_AFTER_MS = 30 * MINUTE_MS;
/** A node writes its list again after this time, because the list expires with the logs. */
export const RENEW_IDLE_LIST_MS = HOUR_MS;

/**
 * - quiet: the program shows no output, no checkpoint, and no noticeable use of the CPU or a GPU.
 * - setup: the same holds for the setup, so the program has not started.
 * - silent: the program is busy, but has stopped its regular output and saves.
 * - gpu: the program is active, but a GPU that it has reserved is not.
 */
export type IdleKind = 'quiet' | 'setup' | 'silent' | 'gpu';

const IDLENESS = {
  kind: (field) => field.word<IdleKind>(),
  /** When the node last saw the missing activity, or began to look for it. */
  sinceMs: wallTime,
  /** For the kind `gpu`, the number of idle GPUs, and the number that the task has. */
  idleGpus: optional((field) => field.integer(1, Number.MAX_SAFE_INTEGER)),
  gpus: optional((field) => field.integer(1, Number.MAX_SAFE_INTEGER)),
} satisfies Readers;

export interface Idleness extends ReadBy<typeof IDLENESS> {}

const IDLE_EXECUTION = {
  id: taskId,
  run: (field) => field.integer(1, BOUNDS.run),
  fencingToken,
  /** This is absent if the task belongs to no array. */
  array: optional(taskId),
  idle: (field): Idleness => field.fields(IDLENESS),
} satisfies Readers;

export interface IdleExecution extends ReadBy<typeof IDLE_EXECUTION> {}

export const IDLE_LISTS = `${LOGS}idle/`;
/** No node runs more tasks than this. */
const MAX_LISTED = 1_000;

export const writeIdleList = (executions: readonly IdleExecution[]): string =>
  JSON.stringify({ format: FORMAT.idleness, executions: executions.slice(0, MAX_LISTED) });

export const parseIdleList = (text: string): Result<readonly IdleExecution[]> =>
  readBounded('list of idle tasks', text, MIB, (field) => {
    field.format(FORMAT.idleness);
    return field
      .at('executions')
      .list(0, MAX_LISTED)
      .map((one) => one.fields(IDLE_EXECUTION));
  });

const MAX_REPORT_TEXT = 4_096;

/** The reconciler reads this folder anyway. */
export const idleReportKey = (wallMs: number, execution: IdleExecution): string =>
  `${UNSAVED}${timeDigits(wallMs)}-${taskKey(execution)}-idle.json`;

export const writeIdleReport = (execution: IdleExecution): string =>
  JSON.stringify({ format: FORMAT.idleness, ...execution });

export const parseIdleReport = (text: string): Result<IdleExecution> =>
  readBounded('report', text, MAX_REPORT_TEXT, (field) => {
    field.format(FORMAT.idleness);
    return field.fields(IDLE_EXECUTION);
  });

/**
 * Describes the warning in one sentence.
 * @param subject names the task at the start of a sentence. @param span such as `for 42m`
 */
export function idleText(subject: string, { kind, idleGpus = 1, gpus = 1 }: Idleness, span: string): string {
  if (kind === 'gpu') {
    const which = gpus === 1 ? 'its GPU' : idleGpus === gpus ? `its ${gpus} GPUs` : `${idleGpus} of its ${gpus} GPUs`;
    return `${subject} has not used ${which} ${span}.`;
  }
  if (kind === 'silent')
    return `${subject} may hang: it used to print or save regularly, but has done neither ${span}.`;
  return kind === 'setup'
    ? `${subject} may hang: its setup has had no output or noticeable CPU use ${span}.`
    : `${subject} may hang: it has had no output, checkpoint, or noticeable CPU or GPU use ${span}.`;
}

/** The time is rounded down to minutes. */
export const idleSpan = ({ sinceMs }: Idleness, nowMs: number): string =>
  `for ${showSpan(Math.max(IDLE_AFTER_MS, Math.floor((nowMs - sinceMs) / MINUTE_MS) * MINUTE_MS))}`;
