/** Runs ended tasks again: checks that their next runs fit the cluster, and puts them into the queue. */

import { misfit, roomOf } from '@synkti/aws/tasks/room';
import type { TaskView } from '@synkti/aws/tasks/view';
import { transferWith } from '@synkti/aws/transfer';
import type { Session } from '@synkti/client';
import type { Advice } from '@synkti/client/terminal';
import { adviceWithoutApp } from '@synkti/client/up';
import type { Spec } from '@synkti/core/spec/spec';
import { whyNoOnDemand } from '@synkti/core/tasks/on-demand-offer';
import { localDataOf } from '@synkti/core/tasks/queue/data/data-urls';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, several, timeText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { retriedCheckpointNotes } from '../continue/local-checkpoint.ts';
import { keepSourceCheckpoints } from '../continue/newer-notes.ts';
import { renewData } from '../data/data-upload.ts';
import type { FindOptions, TaskQueue } from '../named-tasks.ts';
import { adviseOnSubmission } from '../submit/advice.ts';
import { planTasks } from '../submit/after.ts';
import { readSupport, refuseUnsupported } from '../submit/cluster-features.ts';
import { ignoresOnDemand, withoutOnDemand } from '../submit/on-demand.ts';
import { putTasks } from '../submit/put.ts';
import { renewFolders } from '../upload/workdir.ts';
import { outdatedNotes, stepNames, taskDataNotes } from './outdated.ts';
import { alreadyRetried, earlyFollowers, planRetry, type RetrySelection } from './retry.ts';

interface RetryQueue extends TaskQueue {
  readonly session: Session;
  readonly spec: Spec;
}

interface RetryRequest extends FindOptions {
  readonly fromStart: boolean;
  readonly memoryMiB: number | undefined;
  /** This changes when a run asks for On-Demand nodes. */
  readonly changeOnDemand: (run: TaskSpec) => TaskSpec;
  /** This records the changed options in a run, so that `run --continue` takes them over. */
  readonly recordChanges: (run: TaskSpec) => TaskSpec;
  /** The result's notes also explain what an ordinary retry does. */
  readonly explains: boolean;
  readonly onNotes: (notes: readonly Advice[]) => void;
  /** The retry waits for the record of a task that has just ended. */
  readonly onRecordWait: (id: string) => void;
  /** The retry waits for another command that has reserved the IDs. */
  readonly onReservedWait: () => void;
  readonly onPut: (done: number, total: number) => void;
}

interface Retried {
  readonly runs: readonly TaskSpec[];
  /** The results of these tasks come from before the retry. */
  readonly outdated: readonly TaskView[];
  /** This makes further requests, so report the runs first. */
  readonly readNotes: () => Promise<Advice[]>;
}

/** @throws UserError, AwsFailure */
export async function retryTasks(queue: RetryQueue, ids: readonly string[], request: RetryRequest): Promise<Retried> {
  const { session, cluster, store, spec } = queue;
  const { found, selection, runs: next } = await planRetry(queue, ids, { ...request, onWait: request.onRecordWait });
  const { picked, outdated } = selection;
  const spared = await keepSourceCheckpoints(queue, picked, next);
  request.onNotes(spared.notes);
  const runs = spared.runs
    .map(ignoresOnDemand(session, spec) ? withoutOnDemand : request.changeOnDemand)
    .map(request.recordChanges);
  for (const run of runs) {
    const problem = whyNoOnDemand(run, spec, 'add --on-demand-after none');
    if (problem !== null) throw new UserError(`${run.id} ${problem}`);
  }
  const room = await roomOf(session, spec);
  if (request.memoryMiB !== undefined) {
    for (const run of runs) {
      const problem = misfit(run, room, cluster);
      if (problem !== null) throw new UserError(`${run.id} ${await adviceWithoutApp({ session, spec }, run, problem)}`);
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
  const end = await putTasks(store, runs, {
    signal,
    checkIds: true,
    now: Date.now,
    plan,
    basis: picked,
    reader: queue.reader,
    onWait: request.onReservedWait,
    onPut: (done) => request.onPut(done, runs.length),
  });
  if (end.type === 'not-put') {
    if (end.why === 'failed') throw end.error;
    if (end.why === 'overtaken') throw alreadyRetried(end.duplicates);
    // The other command has made no reservation. If it sees these runs, it withdraws its own too.
    throw new UserError(
      `Another user is retrying ${several(end.duplicates)} now.\nThat retry may fail too. If no new run appears, try again.\nTo check, run:\n  synkti tasks`,
    );
  }
  const readNotes = async (): Promise<Advice[]> => [
    ...(await adviseOnSubmission(queue, room, { tasks: runs.map(request.changeOnDemand) })),
    ...(request.explains ? filesNotes(runs, found.snapshot.tasks) : []),
    ...(request.explains && request.fromStart ? keptNotes(selection) : []),
    ...outdatedNotes(outdated, selection.cause, stepNames(picked)),
    ...earlyNotes(early),
    // The runs are in the queue, so a failed read must not fail the command.
    ...(await taskDataNotes(queue, runs).catch(() => [])),
    ...(await retriedCheckpointNotes({ store, transfer: transferWith(client, store.bucket) }, runs).catch(() => [])),
  ];
  return { runs, outdated, readNotes };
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
