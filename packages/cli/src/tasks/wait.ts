/** `synkti submit --wait`: follows the submitted tasks until they end. */

import { unchangedIn } from '@synkti/aws/tasks/output';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { completeCommands, wrap } from '@synkti/client/terminal';
import { notesInLog } from '@synkti/core/stored/tasks/records';
import { unchangedText } from '@synkti/core/tasks/queue/files/unchanged-files';
import { countText } from '@synkti/core/text/format';
import { findTasks, watchingCluster } from '@synkti/jobs';
import { withContinuedObstacles } from '@synkti/jobs/continue';
import { sampleKept } from '@synkti/jobs/download';
import {
  downloadAdvice,
  missingModuleAdvice,
  readNotes,
  readPauseWarnings,
  selectWithNotes,
} from '@synkti/jobs/reports';
import type { AcceptedSubmission } from '@synkti/jobs/submit';
import type { ClusterFlags } from '../flags.ts';
import type { CommandSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { withStatusLine, writeError, writeOut, writeUntilClosed, writeWhole } from '../terminal.ts';
import { continuedJson } from './continued.ts';
import { endText, type Followed, follow, notDoneText } from './follow.ts';
import { followLog } from './follow-log.ts';
import { reportDeletion } from './history.ts';
import { idleReporter } from './idle-warnings.ts';
import { writeTasksJson } from './list-json.ts';
import type { PrinterOptions } from './log-printer.ts';
import { notesText } from './logs.ts';
import { watchNotes } from './scrolled-notes.ts';
import { credentialsNote, exposuresIn, keptAdvice } from './stored-files.ts';
import { reportWaits, type WaitReporter } from './wait-reasons.ts';

/** The tasks to wait for, which this command or an earlier one has submitted. */
export type Submitted = Pick<
  AcceptedSubmission,
  'cluster' | 'store' | 'reader' | 'client' | 'tasks' | 'arrays' | 'comparisons'
>;

const INTERVAL_MS = 2_000;
const MAX_NAMES = 20;

/** Prints the log of a single task, or the changes of several tasks. @returns the exit code */
export async function waitForTasks(session: CommandSession, accepted: Submitted, flags: ClusterFlags): Promise<number> {
  const { cluster, store, tasks: specs } = accepted;
  const complete = (text: string): string => completeCommands(text, { ...flags, cluster });
  const suggest = (text: string): void => writeError(complete(text));
  const end = await stoppable((signal) =>
    followAll(session, accepted, { signal, whyWaiting: reportWaits(session, accepted) }),
  ).catch((error: unknown) => reportDeletion(session, error));
  if (typeof end === 'number') return end;
  if (end === null) {
    const ids = specs.length <= 3 ? specs.map(({ id }) => id).join(' ') : 'ID...';
    suggest(`synkti: Stopped waiting. The tasks continue. To cancel them:\n  synkti tasks cancel ${ids}\n`);
    return 130;
  }
  const { tasks, deleted } = end;
  if (session.json) await writeTasksJson(store, { cluster, tasks, deleted, ...continuedJson(accepted.comparisons) });
  suggest(await endNotes(session, accepted, end));
  const failed = tasks.find(({ state }) => state === 'failed');
  const spec = accepted.tasks.find(({ id }) => id === (failed?.array ?? failed?.id)) ?? null;
  const advice = failed === undefined ? [] : missingModuleAdvice(failed, spec).flatMap((text) => wrap(text, 80));
  for (const line of advice) writeError(`${line}\n`);
  const unchanged = unchangedIn(tasks);
  if (unchanged !== undefined) writeError(`synkti: ${unchangedText(unchanged)}\n`);
  const left = await sampleKept(store, tasks);
  const isOneOfMany = tasks.length > 1;
  writeError(
    credentialsNote(exposuresIn(tasks, left), store.bucket, complete) + keptAdvice(left, isOneOfMany, complete),
  );
  const kept = tasks.find(({ lease }) => (lease?.output?.files ?? 0) > 0);
  if (kept !== undefined && !session.json) {
    suggest(`To download the output:\n  synkti tasks get ${kept.array ?? kept.id}\n`);
  }
  for (const text of await readPauseWarnings(store, tasks)) writeError(`synkti: ${text}\n`);
  return exitCodeOf(tasks) || (deleted.length > 0 ? 1 : 0);
}

/** Says which tasks are not done, and what their nodes have noted. */
export async function endNotes(
  session: CommandSession,
  accepted: Submitted,
  { tasks, deleted }: Followed,
): Promise<string> {
  const isMany = tasks.length > 1 || deleted.length > 0;
  const notDone = isMany ? notDoneText({ deleted, tasks: await withContinuedObstacles(accepted, tasks) }) : '';
  // The notes of a single task have come with its log. A failed read of them must not change the exit code.
  const notes = showsLog(session, accepted) ? '' : await firstNotes(accepted.store, tasks).catch(() => '');
  return notDone + notes + downloadAdvice(tasks);
}

export const showsLog = ({ json }: CommandSession, { tasks, arrays }: Submitted): boolean =>
  !json && tasks.length <= 1 && arrays.size === 0;

/** Returns the notes of the first task that has any, and says where those of the others are. */
export async function firstNotes(store: QueueStore, tasks: readonly TaskView[]): Promise<string> {
  const stored = new Set(await selectWithNotes(store, tasks));
  const [first, ...others] = tasks.filter((task) => stored.has(task) || notesInLog(task.lease).length > 0);
  if (first === undefined) return '';
  const notes = stored.has(first) ? await readNotes(store, first) : notesInLog(first.lease);
  const names = [...new Set(others.map(({ array, id }) => array ?? id))].slice(0, MAX_NAMES).join(' ');
  const count = countText(others.length, 'other task has', 'other tasks have');
  const more = others.length === 0 ? '' : `${count} notes too. To see them:\n  synkti tasks logs ${names}\n`;
  return notesText(notes, first.id) + more;
}

interface Following extends Pick<PrinterOptions, 'isView' | 'onFlaw' | 'dropsRepeats'> {
  readonly signal: AbortSignal;
  readonly whyWaiting: WaitReporter;
  /** If this is true, stdout gets nothing but the program's stdout. */
  readonly isRun?: boolean;
}

/** @returns null if the user canceled */
export async function followAll(
  session: CommandSession,
  accepted: Submitted,
  following: Following,
): Promise<Followed | null> {
  const { cluster, store, tasks } = accepted;
  const reader = watchingCluster(session, accepted);
  const ids = tasks.map(({ id }) => id);
  const { signal, whyWaiting, isRun } = following;
  if (!showsLog(session, accepted)) {
    const output = session.json && !isRun ? { write: () => {} } : { write: isRun ? writeError : writeOut, whyWaiting };
    const [{ explain }, reportIdle] = [session, idleReporter(store)];
    return follow(reader, { ...output, cluster, ids, intervalMs: INTERVAL_MS, signal, explain, reportIdle });
  }
  const [first] = (await findTasks(accepted, ids)).tasks;
  const plain = { terminal: process.stdout.isTTY === true, write: writeWhole, say: writeError };
  const output = isRun ? runWriters(following.isView === true) : plain;
  const { scrolledText, ...watched } = watchNotes(output.say);
  const options = { ...output, ...watched, ...following, session, store, reader, fromStart: true };
  const last = first === undefined ? null : await followLog(first, options).finally(() => output.say(''));
  if (last === null) return signal.aborted ? null : { tasks: [], deleted: ids };
  writeError(session.suggest(endText(last)) + (isRun && last.state === 'done' ? scrolledText() : ''));
  return { tasks: [last], deleted: [] };
}

/** Returns where `synkti run` prints a log. It has more to do after a reader has gone, as with `| head`. */
function runWriters(isView: boolean): Pick<PrinterOptions, 'terminal' | 'write' | 'errors' | 'say' | 'showStatus'> {
  const onClose = (): void =>
    writeError('The rest of the log is left out: stdout is closed. Waiting for the results.\n');
  const status = process.stderr.isTTY ? withStatusLine() : null;
  const writerTo = (stream: NodeJS.WriteStream, onClosed: () => void) => {
    const write = writeUntilClosed(onClosed, stream);
    return { terminal: stream.isTTY === true, write: status?.clearing(write) ?? write };
  };
  const errors = writerTo(process.stderr, () => {});
  const output = isView ? errors : writerTo(process.stdout, onClose);
  return { ...output, errors, say: writeError, ...(status && { say: status.say, showStatus: status.showStatus }) };
}

/** The exit code of the first task that failed with one, or 1 if another task is not done. */
export function exitCodeOf(tasks: readonly TaskView[]): number {
  const codes = tasks.map(({ state, lease }) => (state === 'failed' ? (lease?.attempts.at(-1)?.exitCode ?? 0) : 0));
  // A process can report only eight bits, so a code such as 256 would reach the shell as success.
  return codes.find((code) => code > 0 && code < 256) ?? (tasks.every(({ state }) => state === 'done') ? 0 : 1);
}
