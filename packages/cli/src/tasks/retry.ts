/** `synkti tasks retry`: runs ended tasks again. */

import { misfit, roomOf } from '@synkti/aws/tasks/room';
import type { TaskView } from '@synkti/aws/tasks/view';
import { transferWith } from '@synkti/aws/transfer';
import type { Advice } from '@synkti/client/terminal';
import { adviceWithoutApp } from '@synkti/client/up';
import { Field, parsed } from '@synkti/core/spec/field';
import type { Spec } from '@synkti/core/spec/spec';
import { whyNoOnDemand } from '@synkti/core/tasks/on-demand-offer';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { localDataOf } from '@synkti/core/tasks/queue/data/data-urls';
import { readSize } from '@synkti/core/tasks/queue/input/task-input';
import { MAX_ON_DEMAND_AFTER } from '@synkti/core/tasks/queue/nodes/request-fields';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, several, show, timeText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import type { FindOptions, TaskQueue } from '@synkti/jobs';
import {
  alreadyRetried,
  earlyFollowers,
  keepSourceCheckpoints,
  outdatedNotes,
  planRetry,
  type RetrySelection,
  retriedCheckpointNotes,
  stepNames,
  taskDataNotes,
} from '@synkti/jobs/continue';
import { withChangedSettings } from '@synkti/jobs/run';
import {
  adviseOnSubmission,
  ignoresOnDemand,
  planTasks,
  putTasks,
  readSupport,
  refuseUnsupported,
  renewData,
  renewFolders,
  withOnDemandAfter,
  withoutOnDemand,
} from '@synkti/jobs/submit';
import { writeNotes } from '../notes.ts';
import { type CommandSession, printResult } from '../session.ts';
import { writeError } from '../terminal.ts';
import { RESERVED_TEXT, startCount } from './progress.ts';

interface RetryQueue extends TaskQueue {
  readonly session: CommandSession;
  readonly spec: Spec;
}

export interface RetryFlags {
  readonly fromStart?: boolean;
  readonly memory?: string;
  readonly onDemand?: boolean;
  readonly onDemandAfter?: string;
}

/** Accepts the same sizes as `synkti submit`. @throws UserError */
export function readMemory(text: string, note: (text: string) => void = () => {}): number {
  const size = parsed(() => readSize(new Field('--memory', /^\d{1,15}$/.test(text) ? Number(text) : text), { note }));
  if (size.ok && size.value > 0) return size.value;
  throw new UserError(size.ok ? '--memory must be a size above 0.' : size.error);
}

/** Returns the change that the On-Demand flags make to a run. Without them, it keeps its option. @throws UserError */
export function readOnDemandChange({ onDemand, onDemandAfter: text }: RetryFlags): (run: TaskSpec) => TaskSpec {
  if (onDemand === true) return (run) => withOnDemandAfter(run, 0);
  if (text === undefined) return (run) => run;
  if (text === 'none') return withoutOnDemand;
  if (/^\d+$/.test(text) && Number(text) <= MAX_ON_DEMAND_AFTER) return (run) => withOnDemandAfter(run, Number(text));
  throw new UserError(
    `--on-demand-after must be a whole number from 0 to ${MAX_ON_DEMAND_AFTER}, or none, not ${show(text)}.`,
  );
}

/** Returns the options that the flags change, as `run --continue` takes them over. The flags must be valid. */
function changedSettings({ memory, onDemand, onDemandAfter: after }: RetryFlags) {
  return {
    ...(memory !== undefined && { memory: /^\d+$/.test(memory) ? Number(memory) : memory }),
    ...(onDemand === true && { onDemand }),
    ...(onDemand !== true && after !== undefined && { onDemandAfter: after === 'none' ? undefined : Number(after) }),
  };
}

/** @returns the exit code. @throws UserError, AwsFailure */
export async function retry(
  queue: RetryQueue,
  ids: readonly string[],
  flags: RetryFlags,
  finding: FindOptions,
): Promise<number> {
  const { session, cluster, store } = queue;
  const fromStart = flags.fromStart === true;
  const memoryMiB = flags.memory === undefined ? undefined : readMemory(flags.memory, (text) => writeNotes([{ text }]));
  const change = readOnDemandChange(flags);
  if (flags.onDemand === true && ids.length > 1 && ids.includes('none')) {
    throw new UserError('--on-demand takes no value here. To retry on Spot, use --on-demand-after none.');
  }
  const onWait = (id: string): void => writeError(`${id} has just ended. Waiting up to 2 minutes for its record.\n`);
  const { found, selection, runs: next } = await planRetry(queue, ids, { ...finding, fromStart, memoryMiB, onWait });
  const { picked, outdated } = selection;
  const spared = await keepSourceCheckpoints(queue, picked, next);
  writeNotes(spared.notes);
  const runs = spared.runs
    .map(ignoresOnDemand(session, queue.spec) ? withoutOnDemand : change)
    .map((run) => withChangedSettings(run, changedSettings(flags)));
  for (const run of runs) {
    const problem = whyNoOnDemand(run, queue.spec, 'add --on-demand-after none');
    if (problem !== null) throw new UserError(`${run.id} ${problem}`);
  }
  const room = await roomOf(session, queue.spec);
  if (memoryMiB !== undefined) {
    for (const run of runs) {
      const problem = misfit(run, room, cluster);
      if (problem !== null)
        throw new UserError(`${run.id} ${await adviceWithoutApp({ session, spec: queue.spec }, run, problem)}`);
    }
  }
  refuseUnsupported(await readSupport(session, cluster), runs, (index) => `${runs[index]?.id}`);
  const started = new Set(picked.flatMap(({ id, lease }) => ((lease?.attempts.length ?? 0) > 0 ? id : [])));
  const plan = await planTasks(queue, runs, { arrays: new Map(), started, subjectOf: (i) => `${runs[i]?.id}` });
  const client = await session.client('s3');
  const { signal } = new AbortController();
  // The files of the first run may be about to expire. Renewing them first keeps a run without files out of the queue.
  await renewFolders(store, client, runs);
  await renewData({ store, client }, runs, signal);
  const early = await earlyFollowers(store, picked);
  const count = startCount('Retrying');
  const end = await putTasks(store, runs, {
    signal,
    checkIds: true,
    now: Date.now,
    plan,
    basis: picked,
    reader: queue.reader,
    onWait: () => writeError(RESERVED_TEXT),
    onPut: (done) => count.update(done, runs.length),
  }).finally(count.clear);
  if (end.type === 'not-put') {
    if (end.why === 'failed') throw end.error;
    if (end.why === 'overtaken') throw alreadyRetried(end.duplicates);
    // The other command has made no reservation. If it sees these runs, it withdraws its own too.
    throw new UserError(
      `Another user is retrying ${several(end.duplicates)} now.\nThat retry may fail too. If no new run appears, try again.\nTo check, run:\n  synkti tasks`,
    );
  }
  const tasks = runs.map(({ id, run, resume }) => ({ id, run, resume }));
  printResult(session, { cluster, tasks, outdated: outdated.map(({ id }) => id) }, () => runsText(runs));
  const transfer = transferWith(client, store.bucket);
  writeNotes([
    ...(await adviseOnSubmission(queue, room, { tasks: runs.map(change) })),
    ...(session.json ? [] : [...filesNotes(runs, found.snapshot.tasks), ...(fromStart ? keptNotes(selection) : [])]),
    ...outdatedNotes(outdated, selection.cause, stepNames(picked)),
    ...earlyNotes(early),
    // The runs are in the queue, so a failed read must not fail the command.
    ...(await taskDataNotes(queue, runs).catch(() => [])),
    ...(await retriedCheckpointNotes({ store, transfer }, runs).catch(() => [])),
  ]);
  return 0;
}

function runsText(runs: readonly TaskSpec[]): string {
  if (runs.length === 0) return 'No task has failed or was canceled, so none is retried.\n';
  const lines = runs.map((spec) => {
    const { id, run, resume } = spec;
    const source = sourceOf(spec);
    const from =
      resume !== null ? 'its last checkpoint' : source === null ? 'the beginning' : `the work of ${source.id}`;
    return `${id} is in the queue again as run ${run}, from ${from}.\n`;
  });
  return lines.join('');
}

/** Users expect a retry to pick up their edits. @param known sorted by ID and run */
function filesNotes(runs: readonly TaskSpec[], known: readonly TaskView[]): Advice[] {
  const firstRuns = new Map(known.toReversed().map((view) => [view.id, view]));
  const withFiles = runs.flatMap(({ id, workdir, data }) =>
    workdir === undefined && !data.some(localDataOf) ? [] : (firstRuns.get(id) ?? []),
  );
  const [time, ...otherTimes] = new Set(withFiles.map(({ submittedMs }) => timeText(submittedMs)));
  if (time === undefined) return [];
  const when = otherTimes.length === 0 ? ` at ${time} UTC` : '';
  const text = `the retry runs the files that were submitted with ${several(stepNames(withFiles), 3)}${when}.`;
  const fix = 'To run edited files, submit them with another ID. Add --continue to keep the work of a failed task.';
  return [{ text, fix }];
}

function keptNotes({ kept }: RetrySelection): Advice[] {
  if (kept.length === 0) return [];
  const count = countText(kept.length, 'task that is done does', 'tasks that are done do');
  const fix = `To repeat a task of an array, specify its ID, such as ${kept[0]?.id}.`;
  return [{ text: `in ${several(stepNames(kept), 3)}, ${count} not run again.`, fix }];
}

function earlyNotes(ids: readonly string[]): Advice[] {
  const text = `${several(ids, 3)} will not wait for the new runs, and may start with old results.`;
  const commands = [
    ['synkti', 'tasks', 'cancel', ...ids],
    ['synkti', 'tasks', 'retry', ...ids],
  ];
  return ids.length === 0 ? [] : [{ text, fix: 'To prevent that, run:', remedy: 'restart-followers', commands }];
}
