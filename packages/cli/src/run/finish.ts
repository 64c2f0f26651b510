/** The second half of `synkti run`: follows the task, downloads its files, and says what they lack. */

import { constants } from 'node:os';
import { resolve } from 'node:path';
import type { TaskView } from '@synkti/aws/tasks/view';
import type { Session } from '@synkti/client';
import { LocalClusterEnded } from '@synkti/client/local';
import { costOf, NO_PRICES, readOnDemand, readSpotHistory } from '@synkti/client/prices';
import { type Advice, asNotes } from '@synkti/client/terminal';
import { type OpsNode, readNodes } from '@synkti/client/view';
import type { Spec } from '@synkti/core/spec/spec';
import {
  checkpointPathOf,
  hasAutomaticCheckpoints,
  unsavedOutputOf,
} from '@synkti/core/tasks/queue/files/task-folders';
import { unchangedText } from '@synkti/core/tasks/queue/files/unchanged-files';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { countText, several, showBytes } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { HOUR_MS, SECOND_MS } from '@synkti/core/units';
import { ClusterDeleted } from '@synkti/jobs';
import { type GetResult, getRescued, leftBehindNote, sampleKept } from '@synkti/jobs/download';
import { dollarText, failureCause, pauseWarnings, readResultRows, readVersions } from '@synkti/jobs/reports';
import { createResultFolder, downloadResults } from '@synkti/jobs/run';
import { RESULTS_FOLDER } from '@synkti/jobs/submit';
import { colorsOf } from '../flags.ts';
import { writeNotes } from '../notes.ts';
import type { CommandSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { continuedJson } from '../tasks/continued.ts';
import { carriedNotes } from '../tasks/follow.ts';
import { valuesTable } from '../tasks/get.ts';
import { reportDeletion } from '../tasks/history.ts';
import { byIndex, listText, tasksWithLines } from '../tasks/list.ts';
import { widthOf } from '../tasks/list-command.ts';
import { writeTasksJson } from '../tasks/list-json.ts';
import { startProgress } from '../tasks/progress.ts';
import { credentialsNote, keptAdvice, leftOutNote, outsideNote } from '../tasks/stored-files.ts';
import { endNotes, exitCodeOf, followAll, type Submitted, showsLog } from '../tasks/wait.ts';
import { reportWaits, type WaitReporter } from '../tasks/wait-reasons.ts';
import { writeError } from '../terminal.ts';
import { RunOutput } from './output.ts';
import { lastNotes } from './warnings.ts';

interface Finished {
  readonly code: number;
  readonly tasks: readonly TaskView[];
  /** The notes that compare the end of the run with its plan. */
  readonly notes?: readonly Advice[];
  /** Says what is wrong with the stdout of a task that has succeeded. It comes last, and makes the command exit with 1. */
  readonly flaw?: string;
}

const STOPPED: Finished = { code: 130, tasks: [] };

const LOOK_MS = 3 * SECOND_MS;
const MAX_LOOK_MS = 30 * SECOND_MS;
/** A sweep can launch hundreds of nodes. */
const MAX_NODES = 10;
const MAX_ERROR_LINES = 15;

export async function finish(session: CommandSession, accepted: Submitted, spec: Spec): Promise<Finished> {
  const { cluster, store } = accepted;
  const task = accepted.tasks[0] as TaskSpec;
  const { id } = task;
  const get = `synkti tasks get ${id} ${RESULTS_FOLDER}/${id}`;
  const reasons = reportWaits(session, accepted);
  const whyWaiting = session.local ? reasons : withLaunches(session, spec, writeError, reasons);
  const goesOn = session.suggest(
    `The task continues. To cancel it:\n  synkti tasks cancel ${id}\nTo follow it again and download its results:\n  synkti run --attach ${id}\n`,
  );
  const output = new RunOutput(showsLog(session, accepted), task);
  const following = { whyWaiting, isRun: true, ...output.options };
  const end = await stoppable((signal) => followAll(session, accepted, { ...following, signal })).catch((error) => {
    if (error instanceof ClusterDeleted) return reportDeletion(session, error, id);
    // Credentials often expire before a long task ends.
    if (!(session.explain(error) instanceof LocalClusterEnded)) writeError(goesOn);
    throw error;
  });
  if (typeof end === 'number') return { code: end, tasks: [] };
  if (end === null) {
    writeError(`synkti: Stopped waiting. ${goesOn}`);
    return STOPPED;
  }
  const { tasks, deleted } = end;
  await output.deliver(store, tasks[0]);
  writeError(session.suggest(await endNotes(session, accepted, end)));
  const progress = startProgress(`Downloading ${id}`);
  const results = await stoppable((signal) =>
    downloadResults({ ...accepted, name: id, signal, onProgress: progress.update }, tasks)
      .finally(progress.clear)
      .catch((error) => {
        const flag = tasks.some(({ state }) => state === 'done') ? '' : ' --failed';
        writeError(session.suggest(`The download is incomplete. To get the files:\n  ${get}${flag}\n`));
        if (signal.aborted) return null;
        throw error;
      }),
  );
  if (results === null) return STOPPED;
  writeNotes([...carriedNotes(tasks), ...continuedNotes(task, tasks)]);
  for (const one of results) writeError(resultsText(session, one, accepted));
  const ended = tasks.filter(({ state }) => state !== 'canceled');
  const kept = results.some(({ what }) => what === 'kept files') ? [] : await sampleKept(store, ended);
  writeError(keptAdvice(kept, accepted.arrays.size > 0, session.suggest));
  if (results.length + kept.length === 0 && tasks.some(({ state }) => state === 'done'))
    writeError('There are no files to download.\n');
  const rescued = await stoppable((signal) =>
    getRescued({ ...accepted, name: id, force: false, signal, onProgress: progress.update }, tasks, () =>
      createResultFolder(`${id}_rescued`),
    ),
  ).finally(progress.clear);
  writeError(rescued.text + session.suggest(await leftBehindNote(store, tasks, rescued.download === undefined)));
  writeNotes(unsavedNotes(task, tasks));
  writeError(session.suggest(canceledNote(tasks)));
  if (accepted.arrays.size > 0 && tasks.length > 0) writeError(await sweepTable(session, accepted, tasks));
  if (accepted.arrays.size > 0 && !session.json) writeError(firstErrorText(tasks));
  const notes = await readLastNotes(accepted, tasks);
  writeNotes([...notes, ...asNotes(pauseWarnings(tasks))], true);
  if (session.json) {
    const downloads = results.map(({ folder, what, files, bytes }) => ({
      folder: resolve(folder),
      what,
      files,
      bytes,
    }));
    const more = { downloads, rescued: rescued.download, ...continuedJson(accepted.comparisons) };
    await writeTasksJson(store, { cluster, tasks, deleted, ...more });
  }
  // A shell reports a signal in this way.
  const signal: number | undefined = constants.signals[failureCause(tasks[0]?.lease ?? null) as NodeJS.Signals];
  const code = signal === undefined ? exitCodeOf(tasks) || Math.min(1, deleted.length) : 128 + signal;
  return { code, tasks, notes, flaw: output.flawText(tasks[0]) };
}

async function readLastNotes({ tasks: [task], store }: Submitted, views: readonly TaskView[]): Promise<Advice[]> {
  // The files are downloaded by now, so a failed read must not change the exit code.
  const used = await readVersions(store, views, task ?? null).catch((error) => ({
    versions: null,
    changes: [`it is unknown whether versions have changed during the work: ${messageOf(error)}`],
  }));
  return lastNotes(task as TaskSpec, used);
}

/** The files are downloaded by now, so a failed read must not change the exit code. */
/** A sweep prints no logs, so this shows how its first failed task has ended. */
function firstErrorText(views: readonly TaskView[]): string {
  const { id, lease } = views.toSorted(byIndex).find(({ state }) => state === 'failed') ?? {};
  const text = lease ? excerptOf(lease).trimEnd() : '';
  if (text === '') return '';
  const lines = text.split('\n').slice(-MAX_ERROR_LINES);
  return `\nThe log of ${id} ends with:\n${lines.map((line) => `| ${printable(line)}\n`).join('')}`;
}

async function sweepTable(session: CommandSession, sweep: Submitted, views: readonly TaskView[]): Promise<string> {
  const tasks = views.toSorted(byIndex).map((view) => ({ ...view, array: null }));
  const table = [{ tasks, nowMs: Date.now() }, tasks, false] as const;
  const lines = tasksWithLines(...table, true);
  const command = session.suggest(`  synkti tasks list ${sweep.tasks[0]?.id} --all\n`);
  const results = await readResultRows(sweep.store, lines).catch(() => null);
  if (results === null) return `The table of results could not be read. To try again:\n${command}`;
  const hasResults = [...results.values()].some(({ fields, problem }) => fields.size > 0 || problem !== undefined);
  if (!hasResults && tasks.every(({ values }) => values === undefined)) return '';
  const text = listText(sweep.cluster, ...table, colorsOf({ color: false }), {
    results,
    width: widthOf(process.stderr),
  });
  const hint = hasResults ? '' : 'To add results to this table, call synkti.report, or print JSON as the last line.\n';
  return `\n${text}${hint}${lines.length < tasks.length ? `To list all tasks:\n${command}` : ''}`;
}

function resultsText(session: CommandSession, results: GetResult, { store, tasks, arrays }: Submitted): string {
  const { folder, what, files, bytes, unchangedOutput } = results;
  const hasFailed = results.tasks.some(({ state }) => state === 'failed');
  const label = what === 'output' ? 'Results' : hasFailed ? 'Files of the failed run' : 'Files outside the output';
  return [
    `${label}: ${folder} (${countText(files, 'file')}, ${showBytes(bytes)})\n`,
    unchangedOutput === null ? '' : `${unchangedText(unchangedOutput)}\n`,
    outsideNote(results.kept),
    valuesTable(results, tasks[0]?.id ?? '', folder, session),
    leftOutNote(results.kept, arrays.size > 0),
    credentialsNote(results.exposures, store.bucket, session.suggest),
  ].join('');
}

const hasCheckpoint = ({ lease }: TaskView): boolean => (lease?.checkpoint?.bytes ?? 0) > 0;

/** The files that a failure left include the checkpoint directory, so they look like a checkpoint. */
function unsavedNotes(task: TaskSpec, views: readonly TaskView[]): Advice[] {
  const folder = checkpointPathOf(task);
  if (folder === undefined || task.suspend === true) return [];
  const hasWritten = ({ lease }: TaskView) =>
    !hasAutomaticCheckpoints(task) || lease?.attempts.some(({ canSave }) => canSave);
  const unsaved = views
    .filter(hasWritten)
    .filter((view) => view.state === 'failed' && view.lease?.attempts.at(-1)?.exitCode != null && !hasCheckpoint(view));
  if (unsaved.length === 0) return [];
  const ids = unsaved.map(({ id }) => id);
  const text = unsaved.every(({ lease }) => lease?.checkpoint != null)
    ? `saved 0 bytes in ${folder}/. If your program saves elsewhere, --continue would repeat the work. Pass that folder to --checkpoint in a new run.`
    : 'saved no checkpoint, so --continue would repeat the work. For a checkpoint to survive a failure, replace the file $SYNKTI_CHECKPOINT_MARKER after each save, as synkti.checkpoint does.';
  const rescue = 'To use the files that it left, see "Fix a failure and continue" in docs/run.md.';
  return [{ text: `${several(ids, 3)} ${text}`, fix: rescue }];
}

function canceledNote(views: readonly TaskView[]): string {
  const canceled = views.filter(({ state }) => state === 'canceled');
  if (canceled.length === 0) return '';
  const keeper = canceled.find(({ lease }) => lease?.keepsFiles);
  if (keeper !== undefined)
    return `To download the files that it left:\n  synkti tasks get ${keeper.array ?? keeper.id} --kept\n`;
  const id = canceled.find(hasCheckpoint)?.id;
  const advice =
    id === undefined
      ? ''
      : ` To get its last checkpoint:\n  synkti tasks get ${id} ${RESULTS_FOLDER}/${id} --checkpoint`;
  return `The canceled task has no files to download.${advice}\n`;
}

/** A program that skips its finished steps does not write their files again. */
function continuedNotes(task: TaskSpec, views: readonly TaskView[]): Advice[] {
  const folder = checkpointPathOf(task);
  const isWhole = unsavedOutputOf(task) === undefined || hasAutomaticCheckpoints(task);
  if (folder === undefined || task.suspend === true || isWhole) return [];
  const resumed = views.filter(
    ({ carriedFrom }) => carriedFrom === undefined && (task.continues?.sources.length ?? 0) > 0,
  );
  if (resumed.length === 0) return [];
  const text = `${several(
    resumed.map(({ id }) => id),
    3,
  )} started again with what it had saved in ${folder}/. Earlier files outside it are not in the results. A task that has --checkpoint . from its start keeps all files.`;
  return [{ text }];
}

async function priceText(session: Session, node: OpsNode, nowMs: number): Promise<string> {
  const book =
    node.lifecycle === 'spot'
      ? { ...NO_PRICES, spot: await readSpotHistory(session, [node], nowMs, nowMs) }
      : { ...NO_PRICES, onDemand: await readOnDemand(session, [node.instanceType], NO_PRICES.onDemand, []) };
  const usd = costOf(node, nowMs, nowMs + HOUR_MS, book);
  return usd === null ? '' : `, ${dollarText(usd)} per hour${session.endpoint === null ? '' : ' (emulated)'}`;
}

/** Prints the nodes that start while the task waits, and then asks `next`. */
function withLaunches(session: Session, spec: Spec, say: (text: string) => void, next: WaitReporter): WaitReporter {
  const seen = new Set<string>();
  let [dueMs, waitedMs, count] = [0, 0, 0];
  return async (tasks, nowMs) => {
    const sinceMs = tasks[0]?.submittedMs ?? nowMs;
    const ready = new Set(tasks.flatMap(({ lease }) => lease?.attempts.at(-1)?.instanceId ?? []));
    const isWaiting = tasks.some(({ state, blocked }) => state === 'waiting' && blocked === undefined);
    if (isWaiting) waitedMs = nowMs;
    // EC2 lists a new instance with a delay, so a node can take the task before a look has found it.
    const isUnseen = nowMs - waitedMs < MAX_LOOK_MS && [...ready].some((id) => !seen.has(id));
    if ((isWaiting || isUnseen) && nowMs >= dueMs) {
      dueMs = nowMs + Math.min(MAX_LOOK_MS, Math.max(LOOK_MS, (nowMs - sinceMs) / 20));
      // Users who may only submit tasks cannot see nodes, which the reason for the wait tells them.
      for (const node of await readNodes(session, spec).catch(() => [])) {
        const { instanceId: id, instanceType, zone, lifecycle, launchTimeMs, phase, state } = node;
        if (phase === 'serving') ready.add(id);
        if (seen.has(id) || (state !== 'pending' && state !== 'running')) continue;
        seen.add(id);
        const isNew = launchTimeMs >= sinceMs - SECOND_MS || (!ready.has(id) && phase !== 'draining');
        if (!isNew || ++count > MAX_NODES) continue;
        const price = await priceText(session, node, nowMs).catch(() => '');
        say(`Launched ${instanceType} (${lifecycle}) in ${zone}${price}\n`);
      }
    }
    return next(tasks, nowMs);
  };
}
