/** The causes and fixes that checks and reports name for a task with `suspend`, whose program saves nothing itself. Pure. */

import { seconds } from '@synkti/client/checks';
import { showBytes } from '@synkti/core/text/format';
import { isEmpty, MIN_WORK_MS, type OwnExecution, wasDrained, wasInterrupted } from './executions.ts';
import { realNoticeText } from './real-node.ts';

export const SMALLER_IMAGE = 'Use less memory, or rely on regular images with a shorter "suspendInterval".';

/** Explains why the last image of a stopped execution did not reach its lease. Null: it did. */
export function lostImage(execution: OwnExecution, noticeMs: number): string | null {
  const { stop, upload, uploadProblem, isUploadLate, saved, workedMs } = execution;
  if (upload !== null && upload.seq === saved?.seq && execution.dumpMs !== null) return null;
  const isLate = stop?.endedBy === 'SIGKILL' || uploadProblem === null || isUploadLate;
  if (isLate && stop === null && workedMs < MIN_WORK_MS) return null;
  if (isLate) return `the notice was too short for its image. ${SMALLER_IMAGE} ${realNoticeText(noticeMs)}`;
  return `its image was not saved: ${uploadProblem}.`;
}

/** Returns one entry for each execution that had work to continue, or gave some up. Null stands for a good one. */
export function continuationProblems(executions: readonly OwnExecution[]): (readonly [OwnExecution, string | null])[] {
  return executions.flatMap((execution, index): (readonly [OwnExecution, string | null])[] => {
    if (execution.restartReason !== null) return [[execution, execution.restartReason]];
    const before = executions[index - 1];
    if (before === undefined || !wasInterrupted(before)) return [];
    if (!isEmpty(execution.restored)) return [[execution, null]];
    if (before.workedMs < MIN_WORK_MS && isEmpty(before.restored)) return [];
    const cause =
      wasDrained(before) || before.uploadProblem !== null
        ? `No image of it was saved${before.uploadProblem === null ? '' : `: ${before.uploadProblem}`}.`
        : 'Its node failed before the first image. Shorten the interval, for example: "suspendInterval": "5s"';
    return [[execution, `The task started over, after ${seconds(before.workedMs)} of work. ${cause}`]];
  });
}

export function restoreText({ restored, restore }: OwnExecution): string {
  if (restored === null || restore === null) return 'Started over.';
  return `Continued from an image of ${showBytes(restored.bytes)}. The download took ${seconds(restore.downloadMs)}, and the restore ${seconds(restore.restoreMs)}.`;
}
