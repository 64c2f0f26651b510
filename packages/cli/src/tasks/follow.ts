/** Watches tasks until all have ended or wait for one that has failed, and prints changes. */

import { setTimeout as wait } from 'node:timers/promises';
import { AwsFailure } from '@synkti/aws/explain';
import { pick } from '@synkti/aws/tasks/ids';
import { carriedNote } from '@synkti/aws/tasks/input-notes';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import { endedMs, isFinal, isStuck, nodeOf, stateText, type TaskView } from '@synkti/aws/tasks/view';
import type { Advice } from '@synkti/client/terminal';
import { blockageNote, obstacleAdvice } from '@synkti/core/tasks/gates/blockage';
import { countText, several, showPercent, showSpan } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { failureCause } from '@synkti/jobs/reports';
import type { IdleReporter } from './idle-warnings.ts';
import { countsOf, countsText } from './list.ts';
import type { WaitReporter } from './wait-reasons.ts';

interface FollowOptions {
  readonly cluster: string;
  /** Empty: all tasks that have not ended. */
  readonly ids: readonly string[];
  readonly intervalMs: number;
  readonly signal: AbortSignal;
  readonly write: (text: string) => void;
  /** Converts an error of AWS into a sentence for the user. */
  readonly explain: (error: unknown) => Error;
  /** If this is absent, no reasons are read or printed. */
  readonly whyWaiting?: WaitReporter | undefined;
  readonly reportIdle?: IdleReporter;
}

export interface Followed {
  /** The final state of the tasks that ended. */
  readonly tasks: readonly TaskView[];
  /** IDs of the tasks that were deleted before they ended. */
  readonly deleted: readonly string[];
}

/** @returns null if the user canceled. @throws UserError */
export async function follow(reader: QueueReader, options: FollowOptions): Promise<Followed | null> {
  const { cluster, ids, intervalMs, signal, write, explain, whyWaiting, reportIdle } = options;
  const first = await (ids.length === 0 ? reader.readOpen() : reader.read(ids));
  const wanted =
    ids.length === 0
      ? first.tasks.filter(({ state }) => !isFinal(state))
      : pick(ids, first.tasks, cluster, first.otherIds);
  if (wanted.length === 0) throw new UserError(`Cluster "${cluster}" has no unfinished tasks.`);
  const keys = new Set(wanted.map(({ key }) => key));
  const seen = new Map<string, TaskView>();
  const deleted: string[] = [];
  let snapshot = first;
  write(`Following ${countText(keys.size, 'task')} of cluster ${cluster}: ${countsText(countsOf(wanted))}\n`);
  for (const view of wanted) seen.set(view.key, view);
  for (;;) {
    const now = snapshot.tasks.filter(({ key }) => keys.has(key));
    for (const view of now) {
      const line = change(seen.get(view.key), view, snapshot.nowMs);
      if (line !== null) write(`${clock(snapshot.nowMs)}  ${line}\n`);
      seen.set(view.key, view);
    }
    // A missing task was withdrawn or deleted, so it will never end.
    const there = new Set(now.map(({ key }) => key));
    for (const [key, { id, state }] of seen) {
      if (there.has(key) || isFinal(state)) continue;
      write(`${clock(snapshot.nowMs)}  ${key} was deleted\n`);
      deleted.push(id);
      keys.delete(key);
      seen.delete(key);
    }
    // A stuck task starts only after somebody retries another one, so waiting for it could block a script forever.
    if ([...seen.values()].every((view) => isFinal(view.state) || isStuck(view)))
      return { tasks: [...seen.values()], deleted };
    const reason = (await whyWaiting?.(now, snapshot.nowMs)) ?? null;
    if (reason !== null) write(`${clock(snapshot.nowMs)}  ${reason}\n`);
    await reportIdle?.(now, snapshot.nowMs);
    try {
      await wait(intervalMs, undefined, { signal });
    } catch {
      return null;
    }
    try {
      snapshot = await reader.read([...seen.values()].flatMap(({ key, state }) => (isFinal(state) ? [] : key)));
    } catch (error) {
      const failure = explain(error);
      if (!(failure instanceof AwsFailure)) throw failure;
      // The problem may be temporary, and the tasks continue in any case.
      write(`${failure.message} Next update in ${showSpan(intervalMs)}.\n`);
    }
  }
}

/** Names the tasks that are not done, in a line for stderr. Empty: all are done. */
export function notDoneText({ tasks, deleted }: Followed): string {
  const bad = tasks.filter(({ state }) => state !== 'done').map(({ id, state }) => `${id} (${state})`);
  bad.push(...deleted.map((id) => `${id} (deleted)`));
  if (bad.length === 0) return '';
  const all = `${countText(tasks.length + deleted.length, 'task')} ${bad.length === 1 ? 'is' : 'are'}`;
  const array = tasks.find((task) => task.state === 'failed' && task.array !== null)?.array;
  const why = array === undefined ? '' : `To see why:\n  synkti tasks show ${array}\n`;
  return `synkti: ${bad.length} of ${all} not done: ${several(bad)}\n${why}${stuckText(tasks)}`;
}

/** Names the tasks that are carried over. */
export function carriedNotes(tasks: readonly TaskView[]): Advice[] {
  const text = carriedNote(tasks);
  return text === null ? [] : [{ text }];
}

/** The last lines about a single task that was followed. */
export const endText = (task: TaskView): string =>
  isStuck(task) ? stuckText([task]) : `${change(undefined, task, endedMs(task) ?? Date.now())}\n`;

/** Says how to continue the tasks that wait in vain. Empty: none does. */
function stuckText(tasks: readonly TaskView[]): string {
  const advice = new Set(
    tasks.flatMap(({ blocked }) => (blocked?.obstacle == null ? [] : obstacleAdvice(blocked.obstacle))),
  );
  const more = advice.size > 3 ? [`... and ${advice.size - 3} more. To see all, run:\n  synkti tasks`] : [];
  return [...[...advice].slice(0, 3), ...more].map((line) => `${line}\n`).join('');
}

const clock = (ms: number): string => new Date(ms).toISOString().slice(11, 19);

/** Describes the change of a task in one line. Null: no change. */
export function change(before: TaskView | undefined, now: TaskView, nowMs: number): string | null {
  const name = now.run === 1 ? now.id : now.key;
  const last = now.lease?.attempts.at(-1);
  const attempts = now.lease?.attempts.length ?? 0;
  if (isFinal(now.state)) {
    if (before !== undefined && before.state === now.state) return null;
    if (now.state === 'done' && now.carriedFrom !== undefined) {
      return `${name} is carried over from ${now.carriedFrom}, and ran with the old files`;
    }
    const runs = attempts > 1 ? ` in ${attempts} executions` : '';
    // With exit code 0, the task has failed after its program, for example in the upload of its results.
    const code = now.state === 'failed' && last?.exitCode ? ` with exit code ${last.exitCode}` : '';
    const cause = failureCause(now.lease);
    return `${name} ${stateText(now.state)}${cause === null ? code : ` (${cause})`}${runs}, ${showSpan(nowMs - now.submittedMs)} after it was submitted`;
  }
  if (now.blocked !== undefined) {
    const note = blockageNote(now.blocked);
    const isNew = before === undefined || (isStuck(now) && !isStuck(before));
    return isNew ? `${name} is waiting (${note})` : null;
  }
  const was = before?.lease?.fencingToken ?? 0;
  if (now.state === 'running' && ((now.lease?.fencingToken ?? 0) !== was || before?.state !== 'running')) {
    const from = now.lease?.checkpoint ?? null;
    // A task that was stopped before its first save has an empty checkpoint.
    const saved = from === null || from.bytes === 0 ? '' : ' from its checkpoint';
    const at = from?.progress == null ? saved : ` from ${showPercent(from.progress)}`;
    return `${name} runs on ${nodeOf(now) ?? '?'}${at}${attempts > 1 ? `, execution ${attempts}` : ''}`;
  }
  if (now.state === 'waiting' && before?.state === 'running') {
    if (now.overdue) return `${name} waits again: its node has failed, or cannot reach S3`;
    if (last?.end === 'failed') return `${name} waits again: its execution failed`;
    const hasFailed = last?.lossCause !== undefined;
    return `${name} waits again: its node ${hasFailed ? 'failed' : `released it (${last?.end ?? 'no reason'})`}`;
  }
  const tenth = (view: TaskView | undefined): number => Math.floor((view?.lease?.progress ?? 0) * 10);
  if (now.state === 'running' && tenth(now) > tenth(before))
    return `${name} is at ${showPercent(now.lease?.progress ?? null)}`;
  return null;
}
