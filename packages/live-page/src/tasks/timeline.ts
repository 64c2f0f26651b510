/** Converts the executions in a task's lease into its timeline. It shows only what the nodes have recorded. */

import { isFinal, OVERDUE_TEXT, type TaskView } from '@synkti/aws/tasks/view';
import { isLocalType } from '@synkti/core/hardware/instance-sizes';
import { sumOf } from '@synkti/core/sum';
import { workedMs } from '@synkti/core/tasks/queue/reports/worked';
import { type Attempt, type Lease, MAX_ATTEMPTS } from '@synkti/core/tasks/queue/task';
import { countText, secondsText, showPercent, showSpan, timeText } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { SECOND_MS } from '@synkti/core/units';
import type { ExecutionCard, TimelineCard } from '../task-cards.ts';

const MAX_TICKS = 6;
const TICK_SECONDS = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_200, 1_800, 3_600, 7_200, 14_400, 21_600, 43_200];
const DAY_SECONDS = 86_400;

/** A lease does not say whether EC2 or a voluntary disruption has caused an interruption. */
const ENDS: Readonly<Record<string, readonly [end: ExecutionCard['end'], text: string]>> = {
  done: ['done', 'Done'],
  failed: ['failed', 'Failed'],
  canceled: ['canceled', 'Canceled'],
  interrupted: ['interrupted', 'Interrupted'],
  'handed-off': ['interrupted', 'Interrupted'],
  // The node has failed, or EC2 has taken it before its drain was over.
  lost: ['lost', 'Node lost'],
};

export const countInterruptions = (lease: Lease | null): number =>
  lease?.attempts.filter(({ end }) => end === 'interrupted' || end === 'handed-off' || end === 'lost').length ?? 0;

/** Returns the time of all executions, as the timeline draws them. */
const durationMs = (task: TaskView, nowMs: number): number =>
  task.lease?.realRun?.durationMs ??
  task.lease?.attempts.reduce((sum, attempt) => sum + lengthOf(attempt, task, nowMs), 0) ??
  0;

/** Returns the time in which at least one of the tasks ran. A result that was carried over has only a duration. */
export function busyMs(tasks: readonly TaskView[], nowMs: number): number {
  const spans = tasks
    .filter(({ lease }) => lease?.realRun === undefined)
    .flatMap((task) => (task.lease?.attempts ?? []).map((one) => [one.startedMs, lengthOf(one, task, nowMs)] as const))
    .sort(([a], [b]) => a - b);
  let [totalMs, untilMs] = [0, 0];
  for (const [startMs, lengthMs] of spans) {
    totalMs += Math.max(0, startMs + lengthMs - Math.max(startMs, untilMs));
    untilMs = Math.max(untilMs, startMs + lengthMs);
  }
  return tasks.reduce((most, task) => Math.max(most, durationMs(task, nowMs)), totalMs);
}

const isCurrent = (attempt: Attempt, { state, lease }: TaskView): boolean =>
  attempt.end === null && state === 'running' && attempt === lease?.attempts.at(-1);

/** Without a recorded end, an execution ends with its last sign of life. Otherwise, its duration would keep growing. */
function lengthOf(attempt: Attempt, task: TaskView, nowMs: number): number {
  const { startedMs, endedMs, checkpoints } = attempt;
  const lastMs = endedMs ?? Math.max(isCurrent(attempt, task) ? nowMs : startedMs, ...(checkpoints?.atMs ?? []));
  return Math.max(0, lastMs - startedMs);
}

const spanText = (ms: number): string => (ms < 10 * SECOND_MS ? secondsText(ms).replace(' ', '') : showSpan(ms));

/** Returns null if the task has not run yet. */
export function timelineOf(task: TaskView, nowMs: number): TimelineCard | null {
  const { lease } = task;
  if (lease === null || lease.attempts.length === 0) return null;
  // The clocks of nodes can differ, so the first execution need not have the earliest time.
  const zeroMs = Math.min(...lease.attempts.map(({ startedMs }) => startedMs));
  const executions = lease.attempts.map((attempt) => executionCard(attempt, task, zeroMs, nowMs));
  const lengthMs = Math.max(SECOND_MS, ...executions.map(({ endMs }) => endMs));
  return {
    summary: summaryOf(task, executions, nowMs),
    lengthMs,
    ticks: ticksOf(lengthMs),
    executions,
    notes: notesOf(lease),
  };
}

function executionCard(attempt: Attempt, task: TaskView, zeroMs: number, nowMs: number): ExecutionCard {
  const { fencingToken, instanceId, instanceType, lifecycle, zone, startedMs, checkpoints, exitCode } = attempt;
  const isRunning = isCurrent(attempt, task);
  // The receiver of a handoff can save a checkpoint before its execution is in the lease.
  const times = (checkpoints?.atMs ?? []).map((atMs) => Math.max(atMs, startedMs));
  const lengthMs = lengthOf(attempt, task, nowMs);
  const [end, verb] = isRunning ? (['running', 'Running'] as const) : endOf(attempt, task);
  const length = isRunning ? ` for ${spanText(lengthMs)}` : ` after ${spanText(lengthMs)}`;
  const code = end === 'failed' && exitCode !== null ? `, exit code ${exitCode}` : '';
  const workMs = workedMs(attempt, startedMs + lengthMs);
  const lostMs = lostWorkMs(attempt, task.lease, lengthMs, workMs);
  const lost = lostMs > 0 ? [`${spanText(lostMs)} lost`] : [];
  return {
    number: fencingToken,
    pool: isLocalType(instanceType) ? 'this machine' : `${instanceType} ${printable(lifecycle)}, ${zone}`,
    hint: `${instanceId}, since ${timeText(startedMs)} UTC`,
    startMs: startedMs - zeroMs,
    endMs: startedMs + lengthMs - zeroMs,
    preparingMs: hasKeptNothing(attempt, task) ? lengthMs - lostMs : 0,
    lostMs,
    checkpointsMs: times.map((atMs) => Math.min(atMs, startedMs + lengthMs) - zeroMs),
    end,
    endText: `${verb}${isRunning || attempt.endedMs !== null ? length : ''}${code}`,
    savedText: [...checkpointText(attempt, task.lease), ...lost].join(', '),
  };
}

/**
 * After a node has failed, the next holder estimates the lost work. If the lease did not tell it about the setup and the
 * pauses, it has included them. The last checkpoint gives a better limit, unless an execution has given up an image.
 */
function lostWorkMs(
  { end, startedMs, redoneMs, checkpoints }: Attempt,
  lease: Lease | null,
  lengthMs: number,
  workMs: number,
): number {
  const hasRestarted = lease?.attempts.some(({ restartReason }) => restartReason !== undefined) === true;
  const savedMs = end === 'lost' && !hasRestarted ? (checkpoints?.atMs.at(-1) ?? startedMs) - startedMs : 0;
  return Math.max(0, Math.min(redoneMs, workMs, lengthMs - Math.max(0, savedMs)));
}

/** True if the execution has certainly saved no work. A lease that is done may have forgotten its checkpoint. */
function hasKeptNothing({ end, checkpoints }: Attempt, { spec, state, lease }: TaskView): boolean {
  const isCut = end === 'failed' || end === 'interrupted' || end === 'lost';
  const neverSaves =
    spec?.checkpoint === null || (spec?.checkpoint.isAutomatic && !lease?.attempts.some((one) => one.canSave));
  const hasNoCheckpoint = neverSaves || (state !== 'done' && lease?.checkpoint === null);
  return isCut && checkpoints === undefined && hasNoCheckpoint;
}

function endOf({ end }: Attempt, { overdue }: TaskView): readonly [ExecutionCard['end'], string] {
  if (end === null) return overdue ? ['lost', 'Node does not respond'] : ['unknown', 'End not recorded'];
  return (Object.hasOwn(ENDS, end) ? ENDS[end] : undefined) ?? ['unknown', 'Ended'];
}

function checkpointText({ checkpoints, fencingToken }: Attempt, lease: Lease | null): string[] {
  if (checkpoints === undefined) {
    return lease?.checkpoint?.fencingToken === fencingToken ? ['checkpoint at an unknown time'] : [];
  }
  const { count, progress } = checkpoints;
  return [`${countText(count, 'checkpoint')}${progress === undefined ? '' : ` to ${showPercent(progress)}`}`];
}

function summaryOf(task: TaskView, executions: readonly ExecutionCard[], nowMs: number): string {
  const { state, lease, overdue } = task;
  const interruptions = countInterruptions(lease);
  const name = `${state.charAt(0).toUpperCase()}${state.slice(1)}`;
  if (overdue) return OVERDUE_TEXT;
  if (interruptions === 0) return `${name}, with no interruption${isFinal(state) ? '' : ' so far'}.`;
  const lostMs = sumOf(executions, (one) => one.lostMs);
  const workOf = (attempt: Attempt, index: number): number =>
    hasKeptNothing(attempt, task)
      ? (executions[index]?.lostMs ?? 0)
      : workedMs(attempt, attempt.startedMs + lengthOf(attempt, task, nowMs));
  const totalMs = sumOf(lease?.attempts ?? [], (attempt, index) => workOf(attempt, index));
  const loss = lostMs === 0 ? 'No work was lost.' : `It lost ${spanText(lostMs)} of its ${spanText(totalMs)} of work.`;
  // An interruption is not the cause of a failure or a cancellation.
  const link = state === 'failed' || state === 'canceled' ? ', with' : ' after';
  return `${name}${link} ${countText(interruptions, 'interruption')}. ${loss}`;
}

function notesOf({ attempts, checkpoint }: Lease): string[] {
  const notes = attempts
    .flatMap(({ fencingToken, saveProblem, restartReason }) => [
      ...(restartReason === undefined ? [] : [`Execution ${fencingToken}: ${restartReason}`]),
      ...(saveProblem === undefined ? [] : [`Execution ${fencingToken} could not save its checkpoint: ${saveProblem}`]),
    ])
    .map(printable);
  if (attempts.length === MAX_ATTEMPTS && (attempts.at(-1)?.fencingToken ?? 0) > MAX_ATTEMPTS) {
    notes.push(`The record keeps only ${MAX_ATTEMPTS} executions. The numbers above leave out the others.`);
  }
  if (attempts.some(({ checkpoints }) => checkpoints !== undefined && checkpoints.count > checkpoints.atMs.length)) {
    notes.push('An execution with many checkpoints shows a sample of them.');
  }
  if (attempts.some((one) => one.checkpoints === undefined && one.fencingToken === checkpoint?.fencingToken)) {
    notes.push('The times of checkpoints are missing. Nodes report them with a delay.');
  }
  return notes;
}

function ticksOf(lengthMs: number): TimelineCard['ticks'] {
  const least = lengthMs / SECOND_MS / MAX_TICKS;
  const seconds = TICK_SECONDS.find((one) => one >= least) ?? Math.ceil(least / DAY_SECONDS) * DAY_SECONDS;
  // The text is to the right of its tick, so the last one needs room.
  const count = Math.floor((lengthMs * 0.92) / SECOND_MS / seconds) + 1;
  return Array.from({ length: count }, (_, index) => index * seconds * SECOND_MS).map((atMs) => ({
    atMs,
    text: showSpan(atMs),
  }));
}
