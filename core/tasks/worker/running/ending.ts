/**
 * Settles a task whose program has exited on its own or reached its time limit. The node keeps the lease until it has
 * uploaded what the program left behind: the output folder after a success, or the last consistent checkpoint after a
 * failure, and the files of keep-files.ts, which no output has. It then records in the lease that the task
 * is done, has failed for good, or is free for another attempt.
 */

import { invariant, mustExist } from '../../../invariant.ts';
import { showSpan } from '../../../text/format.ts';
import { after } from '../../../time.ts';
import { missingToolAdvice } from '../../missing-tool.ts';
import { isQuietState } from '../../queue/checkpoints/checkpoint-states.ts';
import { hasFoldersToKeep } from '../../queue/files/kept-files.ts';
import { listUnchanged } from '../../queue/files/unchanged-files.ts';
import { outputPrefix } from '../../queue/keys.ts';
import { isEmptyOutput, keepsCheckpoints, withLine } from '../../queue/leases.ts';
import { describeTail, type FailureCause } from '../../queue/reports/tail-facts.ts';
import type { CheckpointRef, Lease } from '../../queue/task.ts';
import type { ReadonlyTask, Writable, WritableTask } from '../access.ts';
import type { WorkerEvent } from '../port.ts';
import { emit, executionId, log } from '../step.ts';
import { keepFiles } from './keep-files.ts';
import { beginLeaseWrite } from './lease-writes.ts';
import { changedLease, type LeaseChange } from './next-lease.ts';
import { describeAttemptEnd, executionOutcome } from './program.ts';
import { hasConsistentState, isPastUploadDeadline, MAX_SAVE_MS, mayFallBack, saveAfterExit } from './saves.ts';
import { EARLY_FAILURE_MS, hasFreeRestart, startsOver } from './suspend.ts';
import type { ProgramExit } from './task-state.ts';

const OLDER_STATE_NOTE =
  'The task failed soon after it resumed from a checkpoint without a marker, which may be incomplete. Its next execution starts from the older state in which the folder was quiet.';
const NEWER_STATE_NOTE =
  'The task also failed with the older state of its checkpoint folder. Its next execution starts from the newest state.';
export const AFTER_OUTAGE_NOTE = 'The task failed during or right after an outage of S3, so this uses no retry.';
const NO_OUTPUT_NOTE = 'The output folder is empty.';
const NO_OUTPUT_KEPT_NOTE = 'The output folder is empty, so the checkpoints of the task are kept.';
const keptNote = (id: string): string =>
  `The output lacks entries, so the checkpoint is kept. To download it: synkti tasks get ${id} --checkpoint`;

/** Shells and Docker report a fatal signal as 128 plus the signal's number on Linux. */
const SIGNALS_BY_EXIT_CODE: ReadonlyMap<number | null, string> = new Map([
  [132, 'SIGILL'],
  [134, 'SIGABRT'],
  [135, 'SIGBUS'],
  [137, 'SIGKILL'],
  [139, 'SIGSEGV'],
]);

/** Returns true if it has started the write that releases the lease, or false if an upload must finish first. */
export function settleEndedTask(
  state: Writable<'tasks'>,
  task: WritableTask<'lease' | 'output' | 'program' | 'saves'>,
  lease: Lease,
): boolean {
  const { exit } = task;
  if (!mustExist(exit, 'A task that is done or has failed has an exit status.')) return false;
  if (executionOutcome(task) !== 'done') return settleFailure(state, task, lease, exit);
  if (task.copy === undefined) return settleSuccess(state, task, lease, exit);
  beginLeaseWrite(
    state,
    task,
    changedLease(state, lease, task.copy, { end: 'done', exitCode: 0, redoneMs: 0 }),
    'done',
  );
  return true;
}

function settleSuccess(
  state: Writable<'tasks'>,
  task: WritableTask<'lease' | 'output' | 'saves'>,
  lease: Lease,
  exit: ProgramExit,
): boolean {
  const { exitCode, tail, printed, resultFile, hasOtherFiles } = exit;
  const { output, spec } = task;
  invariant(output !== 'failed', 'A task whose output could not be uploaded does not count as done.');
  if (spec.output !== undefined && output === null) {
    task.output = 'uploading';
    emit(state, { type: 'save-output', ...executionId(task), prefix: outputPrefix(spec, task.fencingToken) });
    return false;
  }
  if (output === 'uploading' || output === 'failed') {
    if (!isPastUploadDeadline(state)) return false;
    // The node will be gone before the upload finishes, so another execution has to produce the output again.
    log(state, 'warn', 'output-not-saved', { ...executionId(task), why: 'not enough time' });
    const checkpoint = newestCheckpoint(task, lease);
    const change = { state: 'free', holder: null, checkpoint, ...describeTail(tail, printed.tail) } as const;
    const end = describeAttemptEnd(state, task, change, 'interrupted');
    beginLeaseWrite(state, task, changedLease(state, lease, change, end), 'free');
    return true;
  }
  const isCheckpointKept = keepsCheckpoints(output ?? undefined);
  // If the output is empty or incomplete, the results may exist only in the folders that are about to be deleted.
  if (isCheckpointKept && !saveLastState(state, task)) return false;
  const isEmpty = isEmptyOutput(output ?? undefined);
  if ((isEmpty || hasOtherFiles) && !keepFiles(state, task, isEmpty ? 'empty-output' : 'done')) return false;
  const checkpoint = newestCheckpoint(task, lease);
  const omissionNote = output?.omitted !== undefined && checkpoint !== null ? keptNote(spec.id) : null;
  const emptyNote = checkpoint === null ? NO_OUTPUT_NOTE : NO_OUTPUT_KEPT_NOTE;
  const note = output?.files === 0 ? emptyNote : omissionNote;
  const change: LeaseChange = {
    state: 'done',
    holder: null,
    progress: 1,
    ...describeTail(note === null ? tail : withLine(tail, note), printed.tail),
    ...(output === null ? {} : { output, checkpoint }),
    ...(resultFile && { resultFile }),
    ...(hasOtherFiles && { hasKeptFiles: true }),
  };
  beginLeaseWrite(state, task, changedLease(state, lease, change, { end: 'done', exitCode, redoneMs: 0 }), 'done');
  return true;
}

/** Records the result of uploading the output folder. A failed upload turns the execution into a failure. */
export function handleOutputResult(
  state: Writable<'tasks'>,
  task: WritableTask<'output' | 'program'>,
  event: WorkerEvent & { readonly type: 'output-saved' | 'output-failed' },
): void {
  // The event is a duplicate.
  if (task.output !== 'uploading') return;
  const { exit } = task;
  if (!mustExist(exit, 'The output is uploaded only after the program has exited.')) return;
  if (event.type === 'output-saved') {
    const { files, bytes, omitted = 0, credentials, note } = event;
    const unchanged = listUnchanged(event.unchanged ?? []);
    task.output = {
      fencingToken: task.fencingToken,
      files,
      bytes,
      ...(omitted === 0 ? {} : { omitted }),
      ...(unchanged && { unchanged }),
      ...(credentials && { credentials }),
    };
    if (note !== null) task.exit = { ...exit, tail: withLine(exit.tail, note) };
    return;
  }
  log(state, 'warn', 'output-not-saved', { ...executionId(task), why: event.why });
  const problem = `cannot upload the output folder: ${event.why}`;
  task.output = 'failed';
  task.exit = { ...exit, problem, isNodeProblem: event.isNodeProblem, tail: withLine(exit.tail, problem) };
}

function settleFailure(
  state: Writable<'tasks'>,
  task: WritableTask<'lease' | 'output' | 'program' | 'saves'>,
  lease: Lease,
  exit: ProgramExit,
): boolean {
  if (hasConsistentState(task) && !saveLastState(state, task)) return false;
  const hasLeftFiles = (hasFoldersToKeep(task.spec) || exit.hasOtherFiles) && task.startedMs !== null;
  if (hasLeftFiles && judgeFailure(task, lease, exit).isLast && !keepFiles(state, task, 'failure')) return false;
  recordFailure(state, task, lease, exit);
  return true;
}

/** A loss uses no retry. It cannot repeat forever, because a task fails after `MAX_LOST` of them without a checkpoint. */
const isLoss = ({ isNodeProblem, followsOutage }: ProgramExit): boolean => isNodeProblem || followsOutage === true;

/** A program gets one try with the earlier state of each checkpoint that no marker confirms. */
function hasFreeFallback(task: ReadonlyTask, { attempts }: Lease, exit: ProgramExit): boolean {
  const { spec, origin, restoredFrom } = task;
  const other = origin?.otherState ?? null;
  if (other === null || !isQuietState(other)) return false;
  // The checkpoint of an earlier run has a token of that run.
  const sinceToken = restoredFrom?.manifest === spec.resume?.manifest ? 0 : other.fencingToken;
  const hasTried = attempts.some(({ end, fencingToken }) => end === 'failed' && fencingToken > sinceToken);
  return !hasTried && exit.isPermanent !== true && isCheckpointSuspect(task, exit);
}

/** Decides whether a failure uses a retry, and whether another attempt is not allowed or pointless. */
function judgeFailure(task: ReadonlyTask, lease: Lease, exit: ProgramExit) {
  const isRestart = startsOver(task, lease, exit);
  // Neither a broken node nor a bad image is the task's fault. But only one restart is free, or a program that always
  // fails after a move would never use up its retries.
  const isFree = isLoss(exit) || hasFreeFallback(task, lease, exit) || (isRestart && hasFreeRestart(lease));
  const failures = lease.failures + (isFree ? 0 : 1);
  // Another execution would produce the same output, which could not be uploaded either, or have the same data.
  const isPointless =
    exit.isPermanent === true || task.stopReason === 'time-limit' || (task.output === 'failed' && !exit.isNodeProblem);
  return { isRestart, isFree, failures, isLast: failures > task.spec.retries || isPointless };
}

/** Returns true once the state that the program left is saved, or cannot be. */
const saveLastState = (state: Writable<'tasks'>, task: WritableTask<'saves'>): boolean =>
  isPastUploadDeadline(state) || saveAfterExit(state, task, after(state.nowMs, MAX_SAVE_MS));

/** Writes a failure to the lease. The task goes back to the queue unless this attempt was its last. */
function recordFailure(
  state: Writable<'tasks'>,
  task: WritableTask<'lease' | 'program'>,
  lease: Lease,
  exit: ProgramExit,
): void {
  const { exitCode, signal, problem, isNodeProblem } = exit;
  // An unconfirmed checkpoint can have two states. If one may have caused the failure, the next attempt gets the other.
  const otherState = isCheckpointSuspect(task, exit) ? (task.origin?.otherState ?? null) : null;
  const { isRestart, isFree, failures, isLast } = judgeFailure(task, lease, exit);
  const checkpoint = isRestart ? null : (otherState ?? newestCheckpoint(task, lease));

  let { tail } = exit;
  const { line, ...found } = explainFailure(task, exit);
  if (line !== undefined) tail = withLine(tail, line);
  if (exit.followsOutage === true) {
    tail = withLine(tail, AFTER_OUTAGE_NOTE);
    emit(state, { type: 'add-note', ...executionId(task), text: AFTER_OUTAGE_NOTE });
  }
  if (otherState !== null) tail = withLine(tail, isQuietState(otherState) ? OLDER_STATE_NOTE : NEWER_STATE_NOTE);
  if (isRestart) {
    const next = failures > task.spec.retries ? '' : ` It starts over${isFree ? ', without using a retry' : ''}.`;
    task.restartReason = `The program failed after it had continued from an image, which may be the cause.${next}`;
    tail = withLine(tail, `synkti: ${task.restartReason}`);
    emit(state, { type: 'note-task', ...executionId(task), text: task.restartReason });
  }

  const nextState = isLast ? 'failed' : 'free';
  const end = describeAttemptEnd(state, task, { checkpoint }, isLoss(exit) ? 'lost' : 'failed');
  const described = describeTail(tail, exit.printed.tail, { ...exit.findings, ...found });
  const next = changedLease(state, lease, { state: nextState, holder: null, checkpoint, failures, ...described }, end);
  log(state, 'warn', 'task-failed', { task: task.key, exitCode, signal, failures, isNodeProblem, problem });
  beginLeaseWrite(state, task, next, nextState);
}

/** Explains a failure whose cause would not appear in the program's output. All other failures get no line. */
function explainFailure(
  { stopReason, spec }: ReadonlyTask,
  { signal, exitCode, problem, tail, missingProgram }: ProgramExit,
): { readonly line?: string; readonly cause?: FailureCause } {
  if (stopReason === 'time-limit')
    return { line: `The task reached its time limit of ${showSpan(spec.timeLimitMs ?? 0)}.`, cause: 'time limit' };
  const advice = signal === null ? missingToolAdvice(tail, missingProgram) : null;
  if (advice !== null) return { line: advice };
  // The tail already ends with the problem.
  if (problem !== null) return {};
  if (signal !== null) return { line: `The task was ended by the signal ${signal}.`, cause: signal as FailureCause };
  const likelySignal = SIGNALS_BY_EXIT_CODE.get(exitCode);
  if (likelySignal === undefined) return {};
  const line = `Exit code ${exitCode} usually means that the signal ${likelySignal} ended the task.`;
  return { line, cause: `probably ${likelySignal}` };
}

const newestCheckpoint = ({ saves }: ReadonlyTask, lease: Lease): CheckpointRef | null =>
  saves.uncommitted ?? lease.checkpoint;

/** Checks whether the program failed early and without progress, as it would if its restored state were incomplete. */
const isCheckpointSuspect = (task: ReadonlyTask, exit: ProgramExit): boolean =>
  task.stopReason === null &&
  mayFallBack(task) &&
  exit.problem === null &&
  exit.followsOutage !== true &&
  exit.atMs - (task.startedMs ?? 0) < EARLY_FAILURE_MS;
