/** Follows the output of a task across its executions, until it ends. */

import { AwsFailure } from '@synkti/aws/explain';
import { deniedAction } from '@synkti/aws/failure';
import { specOf } from '@synkti/aws/tasks/end';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import { etagOf } from '@synkti/aws/tasks/store';
import { isFinal, isStuck, type TaskView } from '@synkti/aws/tasks/view';
import { stepKey } from '@synkti/core/tasks/queue/keys';
import { hasMarks } from '@synkti/core/tasks/queue/reports/streams';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import { withContinuedObstacles } from '@synkti/jobs/continue';
import { readNotes } from '@synkti/jobs/reports';
import { change } from './follow.ts';
import { LogPrinter, type PrinterOptions } from './log-printer.ts';
import { LogStream } from './log-stream.ts';
import { notesText } from './logs.ts';
import { RepeatedOutput } from './repeated-output.ts';
import type { WaitReporter } from './wait-reasons.ts';

interface FollowLogOptions extends PrinterOptions {
  readonly reader: QueueReader;
  readonly whyWaiting: WaitReporter;
}

const POLL_MS = 2_000;
/** `synkti run` starts with this pause, and lengthens it with the time, so that a short program returns at once. */
const FIRST_POLL_MS = 50;
/** A command on a node takes longer than a short program, so `synkti run` sends none in this time. */
const SHORT_MS = 1_500;
const PROGRESS_POLL_MS = 8_000;

/** @returns the final state of the task, or null if the user canceled or the task was deleted */
export async function followLog(first: TaskView, options: FollowLogOptions): Promise<TaskView | null> {
  // A node can archive the task meanwhile, and only its record then has the spec.
  const spec =
    (await specOf(options.store, first)) ??
    (await options.reader.read([first.key])).tasks.find(({ key }) => key === first.key)?.spec ??
    null;
  if (!hasMarks(spec)) options.onFlaw?.('merged');
  const stream = new LogStream(options);
  const repeats = options.dropsRepeats === true ? new RepeatedOutput(options.write) : null;
  const more = { spec, hasMarks: hasMarks(spec), repeats, ...(repeats && { write: repeats.write }) };
  const last = await followExecutions(first, stream, { ...options, ...more }).finally(() => stream.close());
  if (last?.state === 'done') await repeats?.flush();
  return last;
}

async function followExecutions(
  first: TaskView,
  stream: LogStream,
  options: FollowLogOptions & { readonly spec: TaskSpec | null; readonly repeats: RepeatedOutput | null },
): Promise<TaskView | null> {
  const { session, spec, reader, signal, say, whyWaiting, isRun = false } = options;
  const hasSetup = spec?.workdir?.setup !== undefined;
  const startedMs = performance.now();
  let task = first;
  let printer = null as LogPrinter | null;
  let nodeProblem = '';
  /** The problems of AWS that have been printed since the last round of requests without one. */
  const problems = new Set<string>();
  let hasRoundFailed = false;
  let mayReadNodes = true;
  const sayNewNotes = followNotes(options, () => printer?.isLineOpen === true);
  const sayProgress = followProgress(options);

  /** The task continues in any case, so a temporary problem of AWS only delays the next lines. */
  function tolerate(error: unknown): null {
    const failure = session.explain(error);
    if (!(failure instanceof AwsFailure)) throw failure;
    if (!problems.has(failure.message)) say(`${failure.message} Trying again.\n`);
    problems.add(failure.message);
    hasRoundFailed = true;
    return null;
  }

  /** People who only submit tasks may read the bucket, but may not run commands on nodes. */
  function handlePollError(error: unknown): void {
    const denied = deniedAction(error instanceof UserError ? error.cause : error);
    if (denied === null) return void tolerate(error);
    mayReadNodes = false;
    say(`Without the permission ${denied.action}, the log is up to 30 s behind.\n`);
  }

  /** Moves on to the latest execution, through those that have begun and ended between two polls. */
  async function catchUp(): Promise<void> {
    const attempts = task.lease?.attempts ?? [];
    for (const { fencingToken } of printer === null && options.fromStart !== true ? attempts.slice(-1) : attempts) {
      if (fencingToken <= (printer?.fencingToken ?? 0)) continue;
      await stream.close();
      const earlier = attempts.find((one) => one.fencingToken === printer?.fencingToken);
      if (isRun && earlier !== undefined) {
        await printer?.finishEarlier(task, earlier).catch(tolerate);
        if (printer?.hasPrintedOutput || (earlier.end === 'lost' && task.lease?.checkpoint))
          options.onFlaw?.('restart');
        options.repeats?.onRestart(attempts.some(({ checkpoints }) => checkpoints !== undefined));
        const how = spec?.checkpoint == null ? 'starts over' : 'resumes from its last checkpoint, if it has one';
        say(`The log restarts here: the program ${how}.\n`);
      }
      const later = printer && { fromStart: true };
      printer = new LogPrinter(task, fencingToken, hasSetup, { ...options, ...later });
    }
  }

  async function poll(current: LogPrinter, instanceId: string): Promise<void> {
    await current.pollSetup().catch(tolerate);
    const isStreamed = (await stream.keepOpen(task, current).catch(tolerate)) !== false;
    if (!isStreamed && mayReadNodes) {
      await current.pollNode(instanceId, spec?.work.kind ?? 'process').then((why) => {
        if (why !== '' && why !== nodeProblem) say(`${why}\n`);
        nodeProblem = why;
      }, handlePollError);
    }
    if (!isStreamed && !mayReadNodes) await current.pollBucket().catch(tolerate);
    await sayNewNotes(task).catch(tolerate);
    await sayProgress(task, current.fencingToken).catch(tolerate);
  }

  const state = isFinal(task.state) ? '' : change(undefined, task, Date.now());
  // `run` explains a wait once it has lasted some seconds, so it needs no lasting line now.
  if (state === null && isRun) options.showStatus?.(`${task.id} is waiting for a node`);
  else if (state !== '') say(`${state ?? `${task.id} is waiting for a node`}\n`);
  for (;;) {
    await catchUp();
    if (isFinal(task.state)) {
      await stream.close();
      await (printer ?? new LogPrinter(task, 0, false, options)).finish(task);
      await sayNewNotes(task).catch(tolerate);
      return task;
    }
    if (isStuck(task)) return (await withContinuedObstacles(options, [task]))[0] ?? task;
    const attempt = task.lease?.attempts.at(-1);
    const ageMs = isRun ? performance.now() - startedMs : Number.POSITIVE_INFINITY;
    if (task.state === 'running' && attempt?.end === null && printer !== null && ageMs > SHORT_MS) {
      await poll(printer, attempt.instanceId);
    }
    await stream.pause(Math.min(POLL_MS, FIRST_POLL_MS + ageMs / 10));
    if (signal.aborted) return null;
    const snapshot = await reader.read([task.key]).catch(tolerate);
    if (!hasRoundFailed) problems.clear();
    hasRoundFailed = false;
    if (snapshot === null) continue;
    const next = snapshot.tasks.find(({ key }) => key === task.key);
    if (next === undefined) return null;
    const lines = [change(task, next, snapshot.nowMs), await whyWaiting([next], snapshot.nowMs)];
    for (const line of lines) if (line !== null && !isFinal(next.state)) say(`${line}\n`);
    task = next;
  }
}

/** Returns a function that prints each note once. An execution can end between two calls, so it reads that one again. */
function followNotes({ session, store, say, terminal, isRun }: FollowLogOptions, isLineOpen: () => boolean) {
  const said = new Set<string>();
  let fromToken = isRun === true ? 0 : undefined;
  return async (task: TaskView): Promise<void> => {
    const tokens = (task.lease?.attempts ?? []).map(({ fencingToken }) => fencingToken);
    for (const token of tokens.filter((one) => one >= (fromToken ?? tokens.at(-1) ?? 0))) {
      const notes = (await readNotes(store, task, token)).filter((note) => !said.has(`${token} ${note}`));
      for (const note of notes) said.add(`${token} ${note}`);
      if (notes.length > 0) say(`${terminal && isLineOpen() ? '\n' : ''}${session.suggest(notesText(notes))}`);
      fromToken = token;
    }
  };
}

/** Returns a function that shows a node's slow steps, such as the download of data, or the upload of results. */
function followProgress({ store, say, showStatus }: FollowLogOptions) {
  let [dueMs, shown] = [performance.now() + PROGRESS_POLL_MS, ''];
  return async (task: TaskView, fencingToken: number): Promise<void> => {
    if (performance.now() < dueMs) return;
    dueMs = performance.now() + PROGRESS_POLL_MS;
    const key = stepKey(task, fencingToken);
    const body = (await etagOf(store, key)) === null ? shown : ((await store.get(key))?.body ?? shown);
    const text = body.replace(/["\n]/g, '').slice(0, 200);
    if (text === shown) return;
    shown = text;
    if (showStatus !== undefined) showStatus(text && `${task.id} ${text}`);
    else if (text !== '') say(`${task.id} ${text}\n`);
  };
}
