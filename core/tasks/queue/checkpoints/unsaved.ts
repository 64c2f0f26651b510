/** The report with which a node tells the reconciler that a running task's checkpoints are not being saved. */
import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import type { ReadBy, Readers } from '../../../spec/field.ts';
import { showSpan } from '../../../text/format.ts';
import { SECOND_MS } from '../../../units.ts';
import { BOUNDS, duration, readBounded, taskId } from '../fields.ts';
import { timeDigits, UNSAVED } from '../keys.ts';
import { saveProblem } from '../reports/attempt-extras.ts';
import { taskKey } from '../task.ts';

const REPORT = {
  id: taskId,
  run: (field) => field.integer(1, BOUNDS.run),
  fencingToken: (field) => field.integer(1, BOUNDS.fencingToken),
  /** The number of the execution's last checkpoint, or 0 if it has saved none. */
  seq: (field) => field.integer(0, BOUNDS.fencingToken),
  /** The computing time that the task would repeat if its node failed now. */
  unsavedMs: duration,
  problem: saveProblem,
} satisfies Readers;

export interface UnsavedReport extends ReadBy<typeof REPORT> {}

const MAX_REPORT_TEXT = 4_096;

export const unsavedKey = (wallMs: number, report: UnsavedReport): string =>
  `${UNSAVED}${timeDigits(wallMs)}-${taskKey(report)}.json`;

export const writeUnsavedReport = (report: UnsavedReport): string =>
  JSON.stringify({ format: FORMAT.unsavedReport, ...report });

export const parseUnsavedReport = (text: string): Result<UnsavedReport> =>
  readBounded('report', text, MAX_REPORT_TEXT, (field) => {
    field.format(FORMAT.unsavedReport);
    return field.fields(REPORT);
  });

export const lostWorkText = (ms: number): string => `${ms < SECOND_MS ? 'less than 1s' : showSpan(ms)} of work`;
