/** Follows the output of a task across its executions, until it ends. */

import { AwsFailure } from '../../../aws/explain.js';
import { deniedAction } from '../../../aws/failure.js';
import { pause } from '../../../aws/pause.js';
import { specOf } from '../../../aws/tasks/end.js';
import type { QueueReader } from '../../../aws/tasks/reader.js';
import { etagOf, type QueueStore } from '../../../aws/tasks/store.js';
import { isFinal, isStuck, type TaskView } from '../../../aws/tasks/view.js';
import { liveLogKey } from '../../../core/tasks/queue/keys.js';
import type { LogPlace } from '../../../core/tasks/queue/live-log.js';
import { UserError } from '../../../core/text/user-error.js';
import { readChunk, taskLog } from '../../client/change/live-log.js';
import { withContinuedObstacles } from '../../client/tasks/continue/newer-work.js';
import { bytesAfter, readLiveLog, readLog } from '../../client/tasks/logs.js';
import { readNotes } from '../../client/tasks/notes.js';
import { readableChunks } from '../../client/tasks/readable-log.js';
import type { CommandSession } from '../session.js';
import { change } from './follow.js';
import { notesText } from './logs.js';
import type { WaitReporter } from './wait-reasons.js';

interface FollowLogOptions {
  readonly session: CommandSession;
  readonly store: QueueStore;
  readonly reader: QueueReader;
  readonly signal: AbortSignal;
  /** False or absent: the log of the current execution starts near its end. */
  readonly fromStart?: boolean;
  /** True for a terminal: control characters are replaced with `?`. */
  readonly terminal: boolean;
  readonly write: (text: string) => Promise<void>;
  /** Prints messages to the user, separate from the log. */
  readonly say: (text: string) => void;
  readonly whyWaiting: WaitReporter;
}

const POLL_MS = 2_000;
/** Number of characters that identify the end of the printed output in the complete log. */
const SEEN = 400;

/** @returns the final state of the task, or null if the user canceled or the task was deleted */
export async function followLog(first: TaskView, options: FollowLogOptions): Promise<TaskView | null> {
  const { session, store, reader, signal, write, say, whyWaiting } = options;
  const spec = await specOf(store, first);
  let task = first;
  let position = null as { readonly fencingToken: number; readonly byte: number } | null;
  /** One decoder reads all chunks of an execution, because the bytes of a character can span two of them. */
  let decoder = new TextDecoder();
  const readable = readableChunks();
  let seen = '';
  let problem = '';
  let mayReadNodes = true;
  /** The part of the log file to which `position` refers, if the output comes from the bucket. */
  let part: LogPlace['part'] = 0;
  /** Identifies the last copy that was read from the bucket. */
  let copied = '';
  const sayNewNotes = followNotes(options, () => /[^\n]$/.test(seen));

  /** The task continues in any case, so a temporary problem of AWS only delays the next lines. */
  function tolerate(error: unknown): null {
    const failure = session.explain(error);
    if (!(failure instanceof AwsFailure)) throw failure;
    if (failure.message !== problem) say(`${failure.message} Trying again.\n`);
    problem = failure.message;
    return null;
  }

  /** People who only submit tasks may read the bucket, but may not run commands on nodes. */
  function handlePollError(error: unknown): void {
    const denied = deniedAction(error instanceof UserError ? error.cause : error);
    if (denied === null) return void tolerate(error);
    mayReadNodes = false;
    say(`Without the permission ${denied.action}, the log is up to 30 s behind.\n`);
  }

  async function print(text: string): Promise<void> {
    if (text === '') return;
    seen = (seen + text).slice(-SEEN);
    await write(options.terminal ? readable(text) : text);
  }

  function startExecution(): void {
    seen = '';
    decoder = new TextDecoder();
  }

  /** Prints new output of the current execution from the copy that its node keeps in the bucket. */
  async function pollBucket(fencingToken: number): Promise<void> {
    const etag = await etagOf(store, liveLogKey(task, fencingToken));
    const copy =
      etag === null || `${fencingToken}${etag}` === copied ? null : await readLiveLog(store, task, fencingToken);
    if (copy === null) return;
    const read = position?.fencingToken === fencingToken ? { part, endByte: position.byte } : null;
    if (read === null) startExecution();
    const start = { bytes: copy.bytes, hasGap: copy.part > 0 || copy.endByte > copy.bytes.length };
    const { bytes, hasGap } = read === null ? start : bytesAfter(copy, read);
    if (hasGap) say(`Some output is left out here. When the task has ended, see: synkti tasks logs ${task.id}\n`);
    position = { fencingToken, byte: copy.endByte };
    part = copy.part;
    copied = `${fencingToken}${etag}`;
    await print(decoder.decode(bytes, { stream: true }));
  }

  /** Prints new output of the current execution from its node. */
  async function poll(instanceId: string, fencingToken: number): Promise<void> {
    const source = taskLog(task.key, fencingToken, spec?.work.kind ?? 'process');
    if (position !== null && position.fencingToken !== fencingToken) startExecution();
    for (let more = true; more && !signal.aborted; ) {
      const from =
        position?.fencingToken === fencingToken
          ? position.byte
          : position === null && options.fromStart !== true
            ? null
            : 0;
      const read = await readChunk(session, instanceId, source, from, signal);
      if (read.type === 'failed' && read.why !== problem) say(`${read.why}\n`);
      problem = read.type === 'failed' ? read.why : '';
      if (read.type !== 'read') return;
      const { chunk } = read;
      more = chunk.more;
      position = { fencingToken, byte: chunk.nextByte };
      await print(decoder.decode(chunk.bytes, { stream: true }));
    }
  }

  if (!isFinal(task.state)) say(`${change(undefined, task, Date.now()) ?? `${task.id} is waiting for a node`}\n`);
  for (;;) {
    if (isFinal(task.state)) {
      const log = await readLog(store, task);
      const isSameExecution = position?.fencingToken === task.lease?.attempts.at(-1)?.fencingToken;
      await print(isSameExecution ? rest(log, seen, position?.byte ?? 0) : log);
      await sayNewNotes(task).catch(tolerate);
      return task;
    }
    if (isStuck(task)) return (await withContinuedObstacles(options, [task]))[0] ?? task;
    const attempt = task.lease?.attempts.at(-1);
    if (task.state === 'running' && attempt !== undefined && attempt.end === null) {
      if (mayReadNodes) await poll(attempt.instanceId, attempt.fencingToken).catch(handlePollError);
      if (!mayReadNodes) await pollBucket(attempt.fencingToken).catch(tolerate);
      await sayNewNotes(task).catch(tolerate);
    }
    await pause(POLL_MS, signal);
    if (signal.aborted) return null;
    const snapshot = await reader.read([task.key]).catch(tolerate);
    if (snapshot === null) continue;
    const next = snapshot.tasks.find(({ key }) => key === task.key);
    if (next === undefined) return null;
    const line = change(task, next, snapshot.nowMs) ?? (await whyWaiting([next], snapshot.nowMs));
    if (line !== null && !isFinal(next.state)) say(`${line}\n`);
    task = next;
  }
}

/** Returns a function that prints each note once. An execution can end between two calls, so it reads that one again. */
function followNotes({ session, store, say, terminal }: FollowLogOptions, isLineOpen: () => boolean) {
  const said = new Set<string>();
  let fromToken: number | undefined;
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

/** Returns the part of a log after the text that was already printed, which ends at `byte` unless the log was cut. */
function rest(log: string, seen: string, byte: number): string {
  // The position comes first: if the printed text repeats later, a search would skip all lines up to its last match.
  const before = new TextDecoder().decode(Buffer.from(log).subarray(0, byte), { stream: true });
  if (before.endsWith(seen)) return log.slice(before.length);
  const at = log.lastIndexOf(seen);
  return at < 0 ? log : log.slice(at + seen.length);
}
