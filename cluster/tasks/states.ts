/**
 * Tasks as states of Step Functions. The function `states` of a cluster calls this code:
 *
 *     a state starts          keep its token in `states/<id>.<run>`, then submit the task
 *     a journal was written   tell Step Functions about the end of its tasks, then delete their tokens
 *     an execution ended      cancel its tasks
 *     on a schedule           repeat what was lost, and cancel the tasks whose state ended
 *
 * Each attempt of a state is a run of the same task, and continues from the last checkpoint. So a run has one token, and
 * Step Functions accepts one answer for a token.
 */
import { createHash } from 'node:crypto';
import { inParallel } from '../../aws/parallel.js';
import { ENDED, failedKey, leaseKey, OPEN, openKey, parseOpenKey, timeDigits } from '../../core/tasks/queue/keys.js';
import { taskFrom } from '../../core/tasks/queue/submission.js';
import { EXECUTION, type Lease, type Run, type TaskSpec, taskKey, type Workdir } from '../../core/tasks/queue/task.js';
import { jsonIn } from '../../core/text/json.js';
import { UserError } from '../../core/text/user-error.js';
import { wallMs } from '../../core/time.js';
import { endTask } from './end.js';
import { wordIn } from './ids.js';
import { isOutputLost, OUTPUT_LOST, outputUriOf } from './output.js';
import type { QueueStore } from './store.js';
import { readJournal } from './view.js';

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
  readonly nowMs: () => number;
}

/** The token of a waiting state, and the key of the open object. */
type Waiting = Readonly<Record<'token' | 'open', string>>;

/** Submits the task of a state. It can be repeated. @throws UserError if the task is not valid */
export async function startState(parts: StatesParts, start: StateStart): Promise<{ readonly id: string }> {
  const { store, tell, nowMs } = parts;
  const { task, execution, state, enteredTime, retryCount, token } = start;
  const folder = task.workdir === undefined ? null : await parts.copy(task.workdir);
  const parsed = taskFrom(task, 'The task', {
    // The same for each attempt, so that a repeated request writes the same object.
    wallMs: wallMs(Date.parse(enteredTime)),
    newId: () => `${wordIn(state)}-${digest(execution)}-${digest(JSON.stringify([state, enteredTime, task]))}`,
    variable: () => undefined,
    pack: () => (folder === null ? { ok: false, problem: 'is empty' } : { ok: true, value: folder }),
  });
  if (!parsed.ok) throw new UserError(parsed.problem);
  const environment = { ...parsed.value.environment, [EXECUTION]: execution };
  for (let n = 1; ; n++) {
    const id = n === 1 ? parsed.value.id : `${parsed.value.id}-${n}`;
    const spec: TaskSpec = { ...parsed.value, id, run: retryCount + 1, environment };
    const previous = { id, run: retryCount };
    const before = retryCount === 0 ? null : await waiting(store, tokenKey(previous));
    // Items of a Map with equal tasks can start in the same millisecond. This task belongs to another one.
    if (before !== null && before.token !== token && (await tell('Heartbeat', before.token))) continue;
    const open = openKey(spec);
    if (token !== undefined && !(await store.create(tokenKey(spec), JSON.stringify({ token, open })))) continue;
    const last = retryCount === 0 ? null : await endRun(store, previous, nowMs());
    if (last?.state === 'done') await answer(parts, last, spec);
    // Step Functions can send the same attempt twice, and the second request can arrive after the end of the state.
    else if (token !== undefined && !(await tell('Heartbeat', token))) {
      if ((await store.get(open)) === null) await store.remove([tokenKey(spec)]);
    } else if ((await store.get(leaseKey(spec))) === null) {
      await store.create(open, JSON.stringify({ ...spec, resume: last?.checkpoint ?? null }));
      // The state got its answer meanwhile, so this was the second request, and the task is archived.
      if (token !== undefined && (await store.get(tokenKey(spec))) === null) await store.remove([open]);
      // The first task in the queue starts a cluster without nodes. One event is enough for a Map with many tasks.
      const { entries } = await store.listSome(OPEN, { pages: 1 });
      if (entries[0]?.key === open) await store.announce();
    }
    return { id };
  }
}

/** Answers the states of the tasks in a journal. */
export async function answerStates(parts: StatesParts, journal: string): Promise<void> {
  const stored = await parts.store.get(journal);
  await inParallel(readJournal(stored?.body ?? ''), async ({ spec, lease }) => {
    if (lease !== null && spec?.environment[EXECUTION] !== undefined) await answer(parts, lease, spec);
  });
}

/** @param execution an execution that ended. Null: check all */
export async function checkStates(parts: StatesParts, execution: string | null): Promise<void> {
  const { store, tell, nowMs } = parts;
  const { entries } = await store.list(TOKENS);
  const lost: number[] = [];
  await inParallel(entries, async ({ key }) => {
    if (execution !== null && !key.includes(`-${digest(execution)}-`)) return;
    const found = await waiting(store, key);
    const task = parseOpenKey(found?.open ?? '');
    if (found === null || task === null) return;
    if (execution !== null || !(await tell('Heartbeat', found.token))) {
      // Nodes archive the task.
      await endTask(store, task, nowMs());
      await store.remove([key]);
    } else if ((await store.get(found.open)) === null) lost.push(task.submittedMs);
  });
  if (lost.length === 0) return;
  // These tasks are in a journal, but its event was lost.
  const journals = await store.listSome(ENDED, { pages: 1_000, after: `${ENDED}${timeDigits(Math.min(...lost))}` });
  for (const { key } of journals.entries) await answerStates(parts, key);
}

/**
 * Tells the state how its task ended. If this fails, it can be repeated.
 * @param attempt the run whose token gets the answer. It is a later one if the state was retried although its task was done
 */
async function answer({ store, tell }: StatesParts, lease: Lease, attempt: TaskSpec): Promise<void> {
  const found = await waiting(store, tokenKey(attempt));
  if (found === null) return;
  const { id, state, tail } = lease;
  if (isOutputLost(attempt.output, lease)) {
    const cause = `Task ${id} kept no files, because ${OUTPUT_LOST}. Start the execution again after the upgrade.`;
    await tell('Failure', found.token, { error: 'Synkti.TaskFailed', cause });
  } else if (state === 'done') {
    const result = jsonIn(tail.trimEnd().split('\n').at(-1) ?? '') ?? null;
    const outputUri = outputUriOf(store.bucket, lease) ?? undefined;
    await tell('Success', found.token, { output: JSON.stringify({ id, result, output: tail, outputUri }) });
  } else {
    const exitCode = lease.attempts.at(-1)?.exitCode ?? null;
    const how = state === 'failed' && exitCode !== null ? `${state} with exit code ${exitCode}` : state;
    const error = state === 'canceled' ? 'Synkti.TaskCanceled' : 'Synkti.TaskFailed';
    await tell('Failure', found.token, { error, cause: `Task ${id}: ${how}. The end of its output:\n${tail}` });
  }
  await store.remove([tokenKey(attempt)]);
}

const tokenKey = (run: Run): string => `${TOKENS}${taskKey(run)}`;

async function waiting(store: QueueStore, key: string): Promise<Waiting | null> {
  const stored = await store.get(key);
  return stored === null ? null : JSON.parse(stored.body);
}

/** Returns the last lease of a run. Cancels the run if it has not ended. */
async function endRun(store: QueueStore, run: Run, nowMs: number): Promise<Lease> {
  const [failed] = readJournal((await store.get(failedKey(run)))?.body ?? '');
  return failed?.lease ?? (await endTask(store, run, nowMs)).lease;
}

const digest = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 10);
