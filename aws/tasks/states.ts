/**
 * Tasks as states of Step Functions. The function `states` of a cluster calls this code:
 *
 *     a state starts          keep its token in `states/<id>.<run>`, then submit the task
 *     a journal was written   tell Step Functions about the end of its tasks, then delete their tokens
 *     an execution ended      cancel its tasks
 *     on a schedule           repeat what was lost, and cancel the tasks whose state ended
 *
 * Each attempt of a state is a run of the same task, and continues from the newest checkpoint. So a run has one token,
 * and Step Functions accepts one answer for a token.
 */
import { createHash } from 'node:crypto';
import { BOUNDS } from '@synkti/core/tasks/queue/fields';
import { failedKey, leaseKey, OPEN, type OpenEntry, openKey, parseOpenKey } from '@synkti/core/tasks/queue/keys';
import { taskFrom } from '@synkti/core/tasks/queue/submission';
import {
  type CheckpointRef,
  EXECUTION_VARIABLE,
  type Lease,
  parseTaskKey,
  type Run,
  type TaskSpec,
  taskKey,
  type Workdir,
} from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import { inParallel } from '../parallel.ts';
import { endTask } from './end.ts';
import { TaskHistory } from './history.ts';
import { wordIn } from './ids.ts';
import { answerFor } from './state-result.ts';
import type { QueueStore } from './store.ts';
import { readJournal, type TaskView } from './view.ts';

const TOKENS = 'states/';

/** What a state sends. Step Functions fills in all fields but the task. */
export interface StateStart {
  /** The task, with the keys of a line in a file of tasks. */
  readonly task: { readonly workdir?: string; readonly [key: string]: unknown };
  /** Absent: the state does not wait for the end of the task. */
  readonly token?: string;
  readonly execution: string;
  readonly state: string;
  readonly enteredTime: string;
  /** The number of earlier attempts. */
  readonly retryCount: number;
}

export interface StatesParts {
  readonly store: QueueStore;
  /** Returns false if the state has already ended. */
  readonly tell: (what: 'Success' | 'Failure' | 'Heartbeat', taskToken: string, more?: object) => Promise<boolean>;
  /** Copies a working folder to the cluster's bucket. */
  readonly copy: (url: string) => Promise<Workdir>;
  /** Explains why the cluster cannot run a task, as the end of a sentence, or returns null. Absent: it runs all. */
  readonly whyUnfit?: (task: TaskSpec) => Promise<string | null>;
  readonly nowMs: () => number;
}

/** The token of a waiting state, and the key of the open object. */
type Waiting = Readonly<Record<'token' | 'open', string>>;

interface EarlierRuns {
  /** The lease of a run that is done, although the state did not get its result. */
  readonly done: Lease | null;
  /** The newest checkpoint of any run. */
  readonly checkpoint: CheckpointRef | null;
}

/** Returns the first run of the state's task. @throws UserError if it is not valid, or if no node can run it */
async function taskOf(parts: StatesParts, { task, execution, state, enteredTime }: StateStart): Promise<TaskSpec> {
  const folder = task.workdir === undefined ? null : await parts.copy(task.workdir);
  const arrays = new Map<string, readonly number[]>();
  const parsed = taskFrom(task, 'The task', {
    // The same for each attempt, so that a repeated request writes the same object.
    wallMs: wallMs(Date.parse(enteredTime)),
    newId: () => `${wordIn(state)}-${digest(execution)}-${digest(JSON.stringify([state, enteredTime, task]))}`,
    variable: () => undefined,
    pack: () => (folder === null ? { ok: false, error: 'is empty' } : { ok: true, value: folder }),
    arrays,
  });
  if (!parsed.ok) throw new UserError(parsed.error);
  if (task.continue != null)
    throw new UserError('A state cannot use "continue". A retry of the state continues by itself.');
  if (arrays.size > 0) throw new UserError('The task is an array, but a state runs one task. Use a Map state.');
  if (parsed.value.after !== undefined) {
    throw new UserError('The task waits for another one. Put its state after the other, and pass on the outputUri.');
  }
  const environment = { ...parsed.value.environment, [EXECUTION_VARIABLE]: execution };
  if (Object.keys(environment).length > BOUNDS.variables) {
    throw new UserError(
      `The task: "env" has ${BOUNDS.variables} variables, and a state adds ${EXECUTION_VARIABLE}. Remove one.`,
    );
  }
  const problem = (await parts.whyUnfit?.(parsed.value)) ?? null;
  if (problem !== null) throw new UserError(`The task ${problem}`);
  return { ...parsed.value, environment };
}

/** Submits the task of a state. It can be repeated. @throws UserError if the task is not valid */
export async function startState(parts: StatesParts, start: StateStart): Promise<{ readonly id: string }> {
  const { store, tell, nowMs } = parts;
  const { retryCount, token } = start;
  const first = await taskOf(parts, start);
  for (let n = 1; ; n++) {
    const id = n === 1 ? first.id : `${first.id}-${n}`;
    const spec: TaskSpec = { ...first, id, run: retryCount + 1 };
    // Items of a Map with equal tasks can start in the same millisecond, and so get the same ID. An ID that another
    // item uses is skipped, or the two would share one task, and only one of them would get an answer.
    if (retryCount > 0 && (await hasOtherState(parts, spec, token))) continue;
    const open = openKey(spec);
    if (token !== undefined && !(await store.create(tokenKey(spec), JSON.stringify({ token, open })))) continue;
    const { done, checkpoint } = await endEarlierRuns(store, spec, nowMs());
    if (done !== null) await answer(parts, done, spec);
    // Step Functions can send the same attempt twice, and the second request can arrive after the end of the state.
    else if (token !== undefined && !(await tell('Heartbeat', token))) {
      if ((await store.get(open)) === null) await store.remove([tokenKey(spec)]);
    } else if ((await store.get(leaseKey(spec))) === null) {
      await store.create(open, JSON.stringify({ ...spec, resume: checkpoint }));
      // The state got its answer meanwhile, so this was the second request, and the task is archived.
      if (token !== undefined && (await store.get(tokenKey(spec))) === null) await store.remove([open]);
      // The first task in the queue starts a cluster without nodes. One event is enough for a Map with many tasks.
      const { entries } = await store.listSome(OPEN, { pages: 1 });
      if (entries[0]?.key === open) await store.announce();
    }
    return { id };
  }
}

/** Checks if a state waits for an earlier run of the task. The earlier attempts of the caller have ended. */
async function hasOtherState(
  { store, tell }: StatesParts,
  { id, run }: Run,
  token: string | undefined,
): Promise<boolean> {
  for (const { key } of (await store.list(`${TOKENS}${id}.`)).entries) {
    const other = parseTaskKey(key).run < run ? await waiting(store, key) : null;
    if (other !== null && other.token !== token && (await tell('Heartbeat', other.token))) return true;
  }
  return false;
}

/** Answers the states of the tasks in a journal. */
export async function answerStates(parts: StatesParts, journal: string): Promise<void> {
  const stored = await parts.store.get(journal);
  await answerAll(parts, readJournal(stored?.body ?? ''));
}

async function answerAll(parts: StatesParts, records: readonly TaskView[]): Promise<void> {
  const errors: unknown[] = [];
  await inParallel(records, async ({ spec, lease }) => {
    if (lease === null || spec?.environment[EXECUTION_VARIABLE] === undefined) return;
    // One state must not delay the others.
    await answer(parts, lease, spec).catch((error: unknown) => errors.push(error));
  });
  if (errors.length > 0) throw errors[0];
}

/**
 * @param execution an execution that ended. Null: check all
 * @param stoppedMs when it ended. Its event can arrive after a redrive, whose states began later
 */
export async function checkStates(parts: StatesParts, execution: string | null, stoppedMs = 0): Promise<void> {
  const { store, tell, nowMs } = parts;
  const { entries } = await store.list(TOKENS);
  const lost: OpenEntry[] = [];
  await inParallel(entries, async ({ key, modifiedMs }) => {
    if (execution !== null && !key.includes(`-${digest(execution)}-`)) return;
    const found = await waiting(store, key);
    const task = parseOpenKey(found?.open ?? '');
    if (found === null || task === null) return;
    if (Math.max(task.submittedMs, modifiedMs) < stoppedMs || !(await tell('Heartbeat', found.token))) {
      // Nodes archive the task.
      await endTask(store, task, nowMs());
      await store.remove([key]);
    } else if ((await store.get(found.open)) === null) lost.push(task);
  });
  if (lost.length === 0) return;
  // These tasks are in a journal, but its event was lost.
  const sinceMs = Math.min(...lost.map(({ submittedMs }) => submittedMs));
  const { runs } = await new TaskHistory(store).records(new Set(lost.map(({ id }) => id)), sinceMs);
  await answerAll(parts, runs);
}

/**
 * Tells the state how its task ended. If this fails, it can be repeated.
 * @param attempt the run whose token gets the answer. It is a later one if the state was retried although its task was done
 */
async function answer({ store, tell, nowMs }: StatesParts, lease: Lease, attempt: TaskSpec): Promise<void> {
  const found = await waiting(store, tokenKey(attempt));
  if (found === null) return;
  const reply = await answerFor(store, lease, nowMs());
  if (reply === null) throw new Error(`The log with the result of task ${lease.id} has not arrived yet.`);
  await tell('error' in reply ? 'Failure' : 'Success', found.token, reply);
  await store.remove([tokenKey(attempt)]);
}

const tokenKey = (run: Run): string => `${TOKENS}${taskKey(run)}`;

async function waiting(store: QueueStore, key: string): Promise<Waiting | null> {
  const stored = await store.get(key);
  return stored === null ? null : JSON.parse(stored.body);
}

const digest = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 10);

/**
 * Cancels the runs before that of `spec` that have not ended, and finds out how the earlier attempts of the state ended.
 * An attempt that Lambda throttled has submitted no run.
 */
async function endEarlierRuns(store: QueueStore, spec: TaskSpec, nowMs: number): Promise<EarlierRuns> {
  const history = new TaskHistory(store);
  for (let number = spec.run - 1; number >= 1; number--) {
    const run = { id: spec.id, run: number };
    let record: TaskView | undefined = readJournal((await store.get(failedKey(run)))?.body ?? '')[0];
    let lease = record?.lease ?? (await endTask(store, run, nowMs)).lease;
    // The lease of an archived run is deleted, so `endTask` has created an empty one.
    if (record === undefined && lease.attempts.length === 0) {
      const { runs } = await history.records(new Set([spec.id]), spec.submittedMs);
      record = runs.findLast(({ key }) => key === taskKey(run));
      lease = record?.lease ?? lease;
    }
    if (lease.state === 'done') return { done: lease, checkpoint: null };
    const checkpoint = lease.checkpoint ?? record?.spec?.resume ?? null;
    if (checkpoint !== null) return { done: null, checkpoint };
  }
  return { done: null, checkpoint: null };
}
