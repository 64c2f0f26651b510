/** Tells the user that the last state of an ended program stays unsaved, why, and how much work that costs. */

import { type SaveProblem, slowSave } from '../../queue/checkpoints/slow-save.ts';
import { lostWorkText } from '../../queue/checkpoints/unsaved.ts';
import { logKey } from '../../queue/keys.ts';
import { committedWorkMs, withLine } from '../../queue/leases.ts';
import { MAX_SAVE_PROBLEM } from '../../queue/reports/attempt-extras.ts';
import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '../access.ts';
import { emit, executionId } from '../step.ts';
import { executionOutcome, workDoneMs } from './program.ts';

/** A save that has met an outage of S3 says nothing about the node's load or the task's files. */
export function explainSlowSave(
  { outage }: ReadonlyState,
  { saves }: ReadonlyTask,
  { why, remedy }: SaveProblem,
): string {
  const { failures, lostSinceMs, regainedMs } = outage;
  const hasEndedSince = regainedMs !== null && saves.upload !== null && regainedMs > saves.upload.startedMs;
  const isOutage = failures !== null || lostSinceMs !== null || hasEndedSince;
  const end = isOutage ? ", because the node's requests to S3 have been failing" : `. ${remedy}`;
  return (remedy === undefined ? why : why + end).slice(0, MAX_SAVE_PROBLEM);
}

/** Ends the saves of an execution. The lease that ends the execution records the problem (next-lease.ts). */
export function giveUpLastState(
  state: Writable<'tasks'>,
  task: WritableTask<'program' | 'saves'>,
  problem: SaveProblem,
): void {
  const { saves, spec, leaseState } = task;
  if (saves.isFinalSaveOver) return;
  saves.isFinalSaveOver = true;
  saves.problem = explainSlowSave(state, task, problem);
  const savedMs = saves.uncommitted?.doneMs ?? committedWorkMs(leaseState.lease, spec);
  const lostMs = workDoneMs(task, state.nowMs) - savedMs;
  const isDone = executionOutcome(task) === 'done' && task.output !== 'uploading';
  const cost = isDone ? '' : ` The checkpoint lacks ${lostWorkText(lostMs)}.`;
  const what = spec.suspend === true ? 'the program' : 'the checkpoint folder';
  const text = `The last state of ${what} is not saved: ${saves.problem}.${cost}`;
  // The end of the output was read when the program exited, and only a longer log is uploaded from the disk.
  if (task.exit !== null) task.exit = { ...task.exit, tail: withLine(task.exit.tail, `synkti: ${text}`) };
  emit(state, { type: 'note-task', ...executionId(task), text });
  if (leaseState.lost === null) return;
  // The node cannot write the lease of a canceled task, which would carry the problem and the end of the log.
  emit(state, { type: 'add-note', ...executionId(task), text });
  emit(state, { type: 'save-task-log', ...executionId(task), key: logKey(spec, task.fencingToken) });
}

/** Returns the reason for a state that is still unsaved when a draining node stops waiting for uploads. */
export function whyOutOfTime({ saves, output }: ReadonlyTask): SaveProblem {
  const files = saves.upload?.files;
  if (files !== undefined) return slowSave('the node had to leave, with too little time', files);
  if (output === 'uploading') return { why: 'the node had to leave before it had uploaded the output' };
  return { why: saves.problem ?? 'the node had to leave before it had uploaded the checkpoint' };
}
