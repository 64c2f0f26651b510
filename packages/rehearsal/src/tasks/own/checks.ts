/** Checks for the user's own tasks. Each reason names the cause and the fix. Pure. */

import { type Finding, seconds } from '@synkti/client/checks';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import { countText, showBytes, showPercent } from '@synkti/core/text/format';
import { showDuration } from '@synkti/core/text/values';
import { REAL_NOTICE_MS } from '../../timings.ts';
import { lastLine } from '../stories.ts';
import {
  executionsOf,
  hasSameFiles,
  isEmpty,
  lackedReflinks,
  MIN_WORK_MS,
  NO_REFLINKS,
  type OwnExecution,
  wasCutShort,
  wasDrained,
  wasInterrupted,
  wasStarting,
} from './executions.ts';
import { executionKey, type OwnTask, type OwnTaskFacts } from './facts.ts';
import { REAL_WINDOW_MS, realNoticeText, realSaveText, realSignals, timingOf } from './real-node.ts';
import { continuationProblems, lostImage, SMALLER_IMAGE } from './suspended.ts';

export const OWN_TASK_CHECK_TEXT = {
  'tasks-succeed': 'Every task succeeds',
  'saves-complete': 'A task that is stopped saves its state, and the node uploads it',
  'tasks-resume': 'A task that saves its state continues after an interruption',
  'fits-real-notice': 'The save and the upload fit a real notice',
  'outputs-stored': 'The output of every task is in the bucket',
} as const;

export type OwnTaskCheckId = keyof typeof OWN_TASK_CHECK_TEXT;

const SHORT_INTERVAL_MS = 5_000;

const lostLeaseText = (noticeMs: number): string =>
  `its node could not renew the lease during the drain, so another node took the task.${noticeMs < REAL_NOTICE_MS ? ' This rehearsal has short leases. To use real ones, add --notice 120s.' : ''}`;

/** A task with a checkpoint folder, and its executions. */
interface History {
  readonly task: OwnTask;
  readonly executions: readonly OwnExecution[];
}

export function ownTaskFindings(facts: OwnTaskFacts): Readonly<Record<OwnTaskCheckId, Finding>> {
  const histories = facts.tasks
    .filter(({ checkpoint }) => checkpoint !== null)
    .map((task) => ({ task, executions: executionsOf(task, facts.notices) }));
  return {
    'tasks-succeed': findingOf(
      facts.tasks.filter(hasEnded).map((task) => failureOf(task, facts)),
      'task',
    ),
    'saves-complete': savesComplete(histories, facts),
    'tasks-resume': findingOf(
      histories.flatMap((one) => resumptionProblems(one, facts)),
      'restart',
    ),
    'fits-real-notice': saveFinding(histories.flatMap(timingProblems), 'save'),
    'outputs-stored': findingOf(facts.tasks.flatMap(outputProblems), 'output'),
  };
}

/** @param problems one for each case that the check applies to. Null: the case is good */
function findingOf(problems: readonly (string | null)[], what: string): Finding {
  if (problems.length === 0) return null;
  const because = problems.filter((problem) => problem !== null);
  return { figure: `${problems.length - because.length} of ${countText(problems.length, what)}`, because };
}

/** The first sentence of the text says what has happened, and the others advise the author of a task file. */
interface SaveProblem {
  readonly place: string;
  readonly text: string;
}

function saveFinding(problems: readonly (SaveProblem | null)[], what: string): Finding {
  const finding = findingOf(
    problems.map((one) => one && `${one.place}: ${one.text}`),
    what,
  );
  const [first] = new Intl.Segmenter('en', { granularity: 'sentence' }).segment(problems.find(Boolean)?.text ?? '');
  return finding && { ...finding, cause: first?.segment.trim() };
}

/** Another check reports the tasks that did not end. */
const hasEnded = ({ lease }: OwnTask): boolean => lease !== null && lease.state !== 'held' && lease.state !== 'free';

function failureOf({ key, lease, suspend }: OwnTask, { aimedAt }: OwnTaskFacts): string | null {
  if (lease === null || lease.state === 'done') return null;
  if (lease.state === 'canceled') return `${key} was canceled.`;
  const exitCode = lease.attempts.at(-1)?.exitCode ?? null;
  const line = lastLine(excerptOf(lease));
  const how = `${exitCode === null ? '' : ` with exit code ${exitCode}`}${line === null ? '' : `: "${line}"`}`;
  const firstFailure = lease.attempts.findIndex(({ end }) => end === 'failed');
  const fix =
    firstFailure > 0 && !suspend
      ? 'It failed only after an interruption. Unless its state was lost, check how it loads its checkpoint, and replace the marker only when all files are complete.'
      : line?.endsWith("No module named 'synkti'") === true
        ? 'Only the tasks of "synkti run" get that module, so rehearse the program with "synkti run --rehearse".'
        : line?.startsWith('ModuleNotFoundError') === true
          ? 'Real nodes lack the Python packages of this machine. Install them in its line, for example with "setup": "pip install -r requirements.txt".'
          : 'Fix the program or its line in the task file.';
  // Of the clusters of `--same-result`, only one can stay.
  const more =
    aimedAt === undefined
      ? `add --keep, and run: synkti tasks logs ${lease.id}`
      : `add --keep-logs logs, and read logs/*/*/results/${key}.log`;
  return `${key} failed${how}. ${fix} For its whole output, ${more}`;
}

function savesComplete(histories: readonly History[], { noticeMs, lateToken }: OwnTaskFacts): Finding {
  const problems = histories.flatMap(({ task, executions }) =>
    executions.filter(wasInterrupted).flatMap((execution): (SaveProblem | null)[] => {
      const missed = missedSave(task, execution);
      if (missed !== null) return [{ place: nameOf(task, execution), text: missed }];
      // So close to its end, a notified program may simply finish.
      if (
        !wasDrained(execution) ||
        (execution.fencingToken === lateToken && execution.exitCode === 0 && wasCutShort(execution))
      )
        return [];
      const problem = execution.lostLease
        ? lostLeaseText(noticeMs)
        : task.suspend
          ? lostImage(execution, noticeMs)
          : (cutShort(task, execution, noticeMs) ?? lostUpload(execution, noticeMs));
      if (problem !== null) return [{ place: nameOf(task, execution), text: problem }];
      // A program that had not begun had nothing to save, so its stop must not count as a successful save.
      return wasStarting(execution) ? [] : [null];
    }),
  );
  return saveFinding(problems, 'stop');
}

/** Explains why an execution lost work because its files did not rest for its last save. Null: it did not. */
function missedSave(task: OwnTask, { uploadProblem, isRestless, redoneMs }: OwnExecution): string | null {
  if (uploadProblem === null || !isRestless) return null;
  const lost = `its last save was missed, so ${seconds(redoneMs)} of work were lost: ${uploadProblem}.`;
  return lackedReflinks(task) ? `${lost} ${NO_REFLINKS}` : lost;
}

/** Explains why the program ended before it had saved. Null: it did not. */
function cutShort(task: OwnTask, execution: OwnExecution, noticeMs: number): string | null {
  const { stop, exitCode } = execution;
  if (stop === null) {
    if (execution.end !== 'lost') return null;
    return `the node ended while the program still ran. If it was expected to finish in time, correct "expected" or the progress in its marker. ${realNoticeText(noticeMs)}`;
  }
  if (!wasCutShort(execution)) return null;
  const after = seconds(stop.endedAfterMs);
  const orNone = 'If it does not save when it is notified, set "notify": "none".';
  switch (stop.endedBy) {
    case 'SIGKILL': {
      const { isLimitedByStopTimeout } = realSignals(task, stop);
      const raise = isLimitedByStopTimeout
        ? `Raise stopTimeout (${showDuration(task.stopTimeoutMs)}), or save`
        : 'Save';
      return `the program was killed ${after} after the first signal, before it had saved. ${raise} faster. After the save, replace the marker or exit. ${realSaveText(task, stop)}`;
    }
    case 'SIGTERM':
      return `SIGTERM ended the program ${after} after the notification, before it had saved. Save faster or handle SIGTERM, and replace the marker after the save. ${orNone} ${realSaveText(task, stop)}`;
    case 'exit':
      return `the program exited${exitCode === null ? '' : ` with code ${exitCode}`} ${after} after the notification, without a new checkpoint. Check its output for an error, and replace the marker after the save. ${orNone}`;
  }
}

/** Explains why the last state of the program did not reach the lease. Null: it did. */
function lostUpload(execution: OwnExecution, noticeMs: number): string | null {
  const { stop, plan, upload, uploadProblem, isUploadLate, saved, redoneMs } = execution;
  const fix = `Write a smaller checkpoint, or change fewer files, because unchanged ones are not uploaded again. ${realNoticeText(noticeMs)}`;
  if (uploadProblem !== null) return `the last upload failed: ${uploadProblem}.${isUploadLate ? ` ${fix}` : ''}`;
  if (upload !== null) return upload.seq === saved?.seq ? null : `the upload ended too late. ${fix}`;
  if (stop?.marked === true) return `the program saved, but its upload did not complete. ${fix}`;
  const isSkipped = plan === 'restart' && redoneMs >= MIN_WORK_MS;
  return isSkipped ? `the node had too little time to upload the checkpoint. ${fix}` : null;
}

/** Returns one entry for each execution that had work of an interrupted one to continue. */
function resumptionProblems({ task, executions }: History, { aimedAt }: OwnTaskFacts): (string | null)[] {
  if (task.suspend) {
    return continuationProblems(executions).map(([one, problem]) => problem && `${nameOf(task, one)}: ${problem}`);
  }
  return executions.flatMap((execution, index) => {
    const before = executions[index - 1];
    if (before === undefined || (!wasInterrupted(before) && !execution.isFallback)) return [];
    const hadNothing = isEmpty(before.restored) && isEmpty(before.saved);
    // A fault that was timed for another task of the node can come before the first save. This task gets its own later.
    const isBystander = aimedAt?.has(executionKey(task.key, before.fencingToken)) === false && wasInterrupted(before);
    if (hadNothing && (before.workedMs < MIN_WORK_MS || isBystander)) return [];
    const problem = isEmpty(execution.restored)
      ? whyEmpty(task, before, aimedAt === undefined)
      : wrongStart(task, execution, before);
    return [problem === null ? null : `${nameOf(task, execution)} ${problem}`];
  });
}

/** @param isScripted true if the user can choose the time of the fault */
function whyEmpty({ checkpoint }: OwnTask, before: OwnExecution, isScripted: boolean): string {
  const start = `started from nothing, after ${seconds(before.workedMs)} of work.`;
  const folder = `"${checkpoint?.folder}"`;
  if (before.end === 'failed') return `${start} The program failed with its only checkpoint. Use the marker.`;
  if (!isEmpty(before.saved ?? before.restored)) return `${start} The node did not restore the checkpoint.`;
  if (before.uploadProblem !== null && before.isRestless) return `${start} Its saves were missed.`;
  if (!wasDrained(before)) {
    if (before.overdueProblem !== null) return `${start} No regular save succeeded: ${before.overdueProblem}.`;
    const intervalMs = checkpoint?.intervalMs ?? null;
    const interval = intervalMs === null ? 'none' : showDuration(intervalMs);
    const shorten =
      (intervalMs ?? Number.POSITIVE_INFINITY) > SHORT_INTERVAL_MS
        ? `, and shorten the interval (${interval}), for example: "checkpoint": {"folder": ${folder}, "interval": "${showDuration(SHORT_INTERVAL_MS)}"}`
        : '.';
    return `${start} Its node ${before.leaseExpiredMs === null ? 'failed without notice' : 'lost the lease'} before a checkpoint with files was uploaded. Let the program save regularly to ${folder}${shorten}`;
  }
  const { stop } = before;
  if (before.lostLease) return `${start} Its node had lost the lease.`;
  if (wasCutShort(before) || (stop === null && before.end === 'lost'))
    return `${start} The program ended before it had saved.`;
  if (before.saved === null && (before.uploadProblem !== null || before.plan === 'restart' || stop?.marked === true)) {
    return `${start} The upload of its checkpoint was lost.`;
  }
  const later = isScripted ? 'interrupt it later, for example with --interrupt 0@60s' : 'let it run longer';
  return `${start} The folder ${folder} was empty when the program stopped. Write the state to $SYNKTI_CHECKPOINT_DIR, regularly or on SIGUSR1 or SIGTERM. If the program was still starting, ${later}.`;
}

/** Explains why an execution with a checkpoint did not continue the work. Null: nothing shows that. */
function wrongStart({ lowestProgress }: OwnTask, execution: OwnExecution, before: OwnExecution): string | null {
  const { restored, isFallback, fencingToken } = execution;
  if (!isFallback && before.saved !== null && !hasSameFiles(restored, before.saved)) {
    return 'received an older checkpoint than the last one that was saved.';
  }
  const [from, lowest] = [restored?.progress ?? null, lowestProgress.get(fencingToken)];
  // A program may go back a little, for example to the start of an epoch.
  if (from === null || lowest === undefined || lowest >= from / 2) return null;
  return `received a checkpoint at ${showPercent(from)}, but then reported ${showPercent(lowest)}. Let the program load its state from $SYNKTI_CHECKPOINT_DIR when it starts.`;
}

function timingProblems({ task, executions }: History): (SaveProblem | null)[] {
  return executions.flatMap((execution): (SaveProblem | null)[] => {
    const timing = wasInterrupted(execution) ? timingOf(task, execution) : null;
    if (timing === null) return [];
    const { saveMs, saveLimitMs, uploadMs, fitsRealNotice } = timing;
    if (fitsRealNotice) return [null];
    const problem =
      saveMs > saveLimitMs
        ? `the save took ${seconds(saveMs)}, but a real node would have ended the program after ${seconds(saveLimitMs)}`
        : `the save and the upload took ${seconds(saveMs + uploadMs)}, but a real node would have ended after ${seconds(REAL_WINDOW_MS)}`;
    const advice = task.suspend ? SMALLER_IMAGE : 'Write a smaller checkpoint, or rely on regular ones.';
    return [{ place: nameOf(task, execution), text: `${problem}. ${advice}` }];
  });
}

function outputProblems({ key, output, lease, outputFiles }: OwnTask): (string | null)[] {
  if (output === null || lease?.state !== 'done') return [];
  const { files, bytes } = outputFiles;
  if (lease.output === undefined) return [`${key} is done, but its node did not upload the folder "${output}".`];
  if (files !== lease.output.files || bytes !== lease.output.bytes) {
    const wrote = `${countText(lease.output.files, 'file')} (${showBytes(lease.output.bytes)})`;
    return [`${key} wrote ${wrote}, but the bucket has ${files} (${showBytes(bytes)}).`];
  }
  return [files > 0 ? null : `${key} is done, but "${output}" was empty. Write the results to $SYNKTI_OUTPUT_DIR.`];
}

const nameOf = ({ key }: OwnTask, { number }: OwnExecution): string => `${key}, execution ${number}`;
