/** Selects the tasks of a retry, and creates their next runs, which have the same spec and continue from the last checkpoint. */

import { setTimeout as sleep } from 'node:timers/promises';
import { inParallel } from '@synkti/aws/parallel';
import { byName, freshRuns } from '@synkti/aws/tasks/ids';
import { withKeptSave } from '@synkti/aws/tasks/kept';
import { runStoreScript } from '@synkti/aws/tasks/run-script';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { isFinal, type TaskView } from '@synkti/aws/tasks/view';
import { listGates, readGates } from '@synkti/core/tasks/gates/advance';
import { withoutContinuation } from '@synkti/core/tasks/queue/continuation/continuation';
import { resumePoint } from '@synkti/core/tasks/queue/leases';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { type FindOptions, type FoundTasks, findTasks, type TaskQueue } from '../named-tasks.ts';
import { findOutdated, type Pipeline, predecessorsOf, readPipeline } from './outdated.ts';

export interface RetrySelection {
  readonly picked: readonly TaskView[];
  /** The members of the named arrays that are done, and do not run again. */
  readonly kept: readonly TaskView[];
  /** The tasks whose old results the picked tasks would use or join, although a retry outdates them. */
  readonly outdated: readonly TaskView[];
  /** The name of a task or an array that has outdated them. */
  readonly cause: string | undefined;
}

interface Clock {
  now(): number;
  sleep(ms: number): Promise<void>;
}

interface NextRunOptions {
  readonly fromStart: boolean;
  readonly memoryMiB?: number | undefined;
}

interface RetryOptions extends NextRunOptions, Pick<FindOptions, 'onProblem'> {
  /** This is called once if the retry has to wait, with the ID of a task whose record is missing. */
  readonly onWait?: (id: string) => void;
  readonly clock?: Clock;
}

interface RetryPlan {
  readonly found: FoundTasks;
  readonly selection: RetrySelection;
  readonly runs: readonly TaskSpec[];
}

/**
 * How long a retry waits for the record of a task that has ended. A node writes a record within 30 seconds. If it is
 * lost, another node waits for its lease, a minute by default.
 */
const MAX_RECORD_WAIT_MS = 2 * MINUTE_MS;

class NoRecordYet extends UserError {
  readonly id: string;

  constructor(id: string) {
    super(
      `Task "${id}" has ended, but no node has written its record yet.\nCheck the nodes, and then try again:\n  synkti status`,
    );
    this.id = id;
  }
}

/** Returns the error for a retry that another command has just made. */
export const alreadyRetried = (ids: readonly string[]): UserError =>
  new UserError(
    `Another command has just retried ${several(ids, 3)}.\nThis one has changed nothing. To see the new runs:\n  synkti tasks`,
  );

/**
 * Returns the next runs of the named tasks, and writes nothing. A task ends before its node writes its record, so a
 * retry right after `submit --wait` has to wait for that. The open object has the spec too, but a canceled task of a
 * throttled array keeps its turn until its record is written, and its next run must not start beside it.
 *
 * @throws UserError if a task cannot run again
 */
export async function planRetry(queue: TaskQueue, names: readonly string[], options: RetryOptions): Promise<RetryPlan> {
  const { clock = { now: Date.now, sleep } } = options;
  const untilMs = clock.now() + MAX_RECORD_WAIT_MS;
  const meantRuns = new Map<string, number>();
  for (let isFirst = true; ; isFirst = false) {
    // Each reading finds the same unreadable objects, so only the first one reports them.
    const found = await findTasks(queue, names, isFirst ? options : {});
    // Another retry may have waited for the same record. Its run is not the one that the user means, even if it has ended.
    const overtaken = found.tasks.filter(({ id, run }) => run > (meantRuns.get(id) ?? run));
    if (overtaken.length > 0) throw alreadyRetried(overtaken.map(({ id }) => id));
    const selection = await selectRetries(queue, names, found, options.fromStart);
    for (const { id, run } of selection.picked) meantRuns.set(id, run);
    const nowMs = clock.now();
    try {
      const runs = await inParallel(selection.picked, (task) => nextRun(queue.store, task, { ...options, nowMs }));
      return { found, selection, runs: freshRuns(runs, found.snapshot.leftovers) };
    } catch (error) {
      if (!(error instanceof NoRecordYet) || nowMs >= untilMs) throw error;
      if (isFirst) options.onWait?.(error.id);
    }
    await clock.sleep(SECOND_MS);
  }
}

/**
 * Decides which of the named tasks run again, and which results that outdates. The ID of an array stands for its failed
 * and canceled tasks. From the start, it also stands for those that are outdated, and for all tasks of a finished array
 * that is named together with a finished step after it. Otherwise, the retry would skip such an array, and the later
 * steps would run again on its old outputs.
 *
 * @throws UserError if a name stands for an earlier run
 */
export async function selectRetries(
  queue: Pick<TaskQueue, 'store' | 'reader'>,
  names: readonly string[],
  found: Pick<FoundTasks, 'tasks' | 'snapshot'>,
  fromStart: boolean,
): Promise<RetrySelection> {
  const given = new Set(names);
  const requested = found.tasks.filter(
    ({ id, key, state }) => given.has(id) || given.has(key) || state === 'failed' || state === 'canceled',
  );
  refuseEarlierRuns(requested, found.snapshot.tasks);
  const pipeline = await readPipeline(queue, found.tasks);
  const retried = new Set(requested.map(({ id }) => id));
  if (fromStart) {
    for (const { id } of finishedPredecessors(pipeline, names, found.snapshot.tasks)) retried.add(id);
    const outdated = findOutdated(pipeline, retried);
    for (const { id } of found.tasks) if (outdated.has(id)) retried.add(id);
  }
  const picked = found.tasks.filter(({ id }) => retried.has(id));
  const kept = found.tasks.filter(({ id, state }) => state === 'done' && !retried.has(id));
  const joined = picked.length === 0 ? [] : kept.map(({ id }) => id);
  const used = new Set([...predecessorsOf(pipeline, retried), ...joined]);
  const causes = [...findOutdated(pipeline, retried)].filter(([id]) => used.has(id));
  return { picked, kept, outdated: causes.flatMap(([id]) => pipeline.tasks.get(id) ?? []), cause: causes[0]?.[1] };
}

/**
 * Returns the IDs of the blocked tasks and arrays that come after a task that is done and runs again. A gate forgets a
 * task once it is done, so they do not wait for the new run.
 */
export async function earlyFollowers(store: QueueStore, picked: readonly TaskView[]): Promise<string[]> {
  const names = new Set(picked.flatMap(({ id, array, state }) => (state === 'done' ? [id, array ?? id] : [])));
  if (names.size === 0) return [];
  const keys = ((await runStoreScript(store, listGates())) ?? []).map(({ key }) => key);
  const batches = ((await runStoreScript(store, readGates(keys))) ?? []).flatMap(({ gate }) => gate.batches);
  const early = batches.filter(
    ({ task, blocked }) => blocked.length > 0 && task.after?.some((name) => names.has(name)),
  );
  return [...new Set(early.map(({ task }) => task.id))];
}

/** Checks that each requested run is the latest one of its task. @throws UserError */
function refuseEarlierRuns(requested: readonly TaskView[], known: readonly TaskView[]): void {
  const latest = new Map(known.map((view) => [view.id, view]));
  for (const task of requested) {
    const newest = latest.get(task.id) ?? task;
    if (newest.run === task.run) continue;
    throw new UserError(
      `${task.key} is not the last run of "${task.id}". The last run is ${newest.run} (${newest.state}).`,
    );
  }
}

/** Returns the tasks of the named steps that are completely done, and for which another such step waits. */
function finishedPredecessors({ after }: Pipeline, names: readonly string[], known: readonly TaskView[]): TaskView[] {
  const find = byName(known);
  const finished = names.filter((name) => find(name).every(({ state }) => state === 'done'));
  const awaited = new Set(finished.flatMap(find).flatMap(({ id }) => after.get(id) ?? []));
  return finished.filter((name) => awaited.has(name)).flatMap(find);
}

/**
 * Returns the spec of a task's next run, which resumes from its last checkpoint unless it starts over.
 * @throws UserError if the task cannot run again
 */
export async function nextRun(
  store: QueueStore,
  view: TaskView,
  options: NextRunOptions & { readonly nowMs: number },
): Promise<TaskSpec> {
  const { id, state, spec, lease } = await withKeptSave(store, view);
  if (!isFinal(state)) {
    throw new UserError(
      `Task "${id}" is ${state}. If it is interrupted, it continues automatically. To start another run, cancel it first:\n  synkti tasks cancel ${id}`,
    );
  }
  if (state === 'done' && !options.fromStart) {
    throw new UserError(`Task "${id}" is already done. To run it again from the start, add --from-start.`);
  }
  if (spec === null) throw new NoRecordYet(id);
  const resume = options.fromStart ? null : resumePoint(lease, spec);
  if (resume !== null) {
    const { entries } = await store.list(resume.manifest);
    if (!entries.some(({ key }) => key === resume.manifest)) {
      throw new UserError(
        `The last checkpoint of task "${id}" no longer exists. To run the task from the start, add --from-start.`,
      );
    }
  }
  const { deadline } = spec;
  // The new run gets an open object of its own. With `array`, it would have the key of the old part. With `gate`, a
  // node would look for it in a gate that has forgotten the task, and would not run it.
  const { array: _, gate: __, ...alone } = options.fromStart ? withoutContinuation(spec) : spec;
  return {
    ...alone,
    run: spec.run + 1,
    memoryMiB: options.memoryMiB ?? alone.memoryMiB,
    submittedMs: wallMs(options.nowMs),
    // The old deadline may have passed, so the new run gets the same amount of time as the previous one.
    deadline:
      deadline === null ? null : { ...deadline, atMs: wallMs(options.nowMs + deadline.atMs - spec.submittedMs) },
    resume,
  };
}
