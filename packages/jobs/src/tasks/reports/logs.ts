/**
 * Reads the log of a task from the bucket. An execution can leave it in three places: the lease has its last lines, an
 * object has all of a longer one, and a copy has what the node had sent while the task ran.
 */

import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { LOGS, liveLogKey, logKey, setupLogKey, streamsKey } from '@synkti/core/tasks/queue/keys';
import { isFullTail } from '@synkti/core/tasks/queue/leases';
import { type LogPlace, parseLiveLogHeader } from '@synkti/core/tasks/queue/reports/live-log';
import { withoutMarks } from '@synkti/core/tasks/queue/reports/streams';
import type { Run } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';

export interface LiveCopy extends LogPlace {
  readonly bytes: Buffer;
}

/**
 * Passes the log of an execution to `write`: an object in chunks of bytes, or the tail of the lease as one text.
 * @param fencingToken selects the execution. If it is null, the last one is meant.
 * @param onCut is called if the bucket has only the last lines, and not the stored log
 * @returns false if there is no output
 * @throws UserError if the task has no such execution
 */
export async function copyLog(
  store: Pick<QueueStore, 'list' | 'copy'>,
  task: TaskView,
  fencingToken: number | null,
  write: (chunk: Uint8Array | string) => Promise<void>,
  onCut?: () => void,
): Promise<boolean> {
  const attempts = task.lease?.attempts ?? [];
  const last = attempts.at(-1);
  const wanted = fencingToken ?? last?.fencingToken ?? 0;
  const stored = new Set((await store.list(`${LOGS}${task.key}/`)).entries.map(({ key }) => key));
  // A lease with many executions drops the middle ones, but their logs stay.
  if (stored.has(logKey(task, wanted)) && (await store.copy(logKey(task, wanted), write))) return true;
  const hasLive = stored.has(liveLogKey(task, wanted));
  if (fencingToken !== null && !hasLive && !attempts.some((one) => one.fencingToken === fencingToken)) {
    const known = attempts.map((one) => one.fencingToken).join(', ');
    const hint = known === '' ? ' because it has not run yet' : `. Use one of ${known}`;
    throw new UserError(`Task "${task.id}" has no execution ${fencingToken}${hint}.`);
  }
  const tail = wanted === (last?.fencingToken ?? 0) ? (task.lease?.tail ?? '') : '';
  // After any other end, the tail is that of an earlier execution.
  const isOwnTail = tail !== '' && (last?.end === 'done' || last?.end === 'failed');
  const live = hasLive && !isOwnTail ? await readLiveLog(store, task, wanted) : null;
  if (live === null && tail === '') return false;
  if (live === null ? isFullTail(tail) : live.part > 0 || live.endByte > live.bytes.length) onCut?.();
  await write(live === null ? tail : Buffer.from(withoutMarks(live.bytes.toString('latin1')), 'latin1'));
  return true;
}

/** Returns the log of an execution, by default that of the last one. */
export async function readLogBytes(store: QueueStore, task: TaskView, fencingToken: number | null): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  await copyLog(store, task, fencingToken, async (chunk) => void chunks.push(Buffer.from(chunk)));
  return Buffer.concat(chunks);
}

/** Returns a log with the marks of its stderr, or else the last copy of its end. Null: the bucket has neither. */
export async function readMarkedLog(
  store: Pick<QueueStore, 'copy'>,
  task: Run,
  fencingToken: number,
): Promise<{ readonly bytes: Buffer; readonly isCopy: boolean } | null> {
  const stored = await readObject(store, streamsKey(task, fencingToken));
  const bytes = stored ?? (await readLiveLog(store, task, fencingToken))?.bytes;
  return bytes === undefined ? null : { bytes, isCopy: stored === null };
}

/** Returns an object of the bucket, or null if it is missing. */
async function readObject(store: Pick<QueueStore, 'copy'>, key: string): Promise<Buffer | null> {
  const chunks: Uint8Array[] = [];
  return (await store.copy(key, async (chunk) => void chunks.push(chunk))) ? Buffer.concat(chunks) : null;
}

/** Returns the log of an execution as text, by default that of the last one. It is empty if there is no output. */
export const readLog = async (store: QueueStore, task: TaskView, fencingToken: number | null = null): Promise<string> =>
  (await readLogBytes(store, task, fencingToken)).toString('utf8');

/**
 * Reads the copy of the log that the node has sent while the task ran. Returns null if there is none that this release
 * can read.
 */
export const readLiveLog = (
  store: Pick<QueueStore, 'copy'>,
  task: Run,
  fencingToken: number,
): Promise<LiveCopy | null> => readCopy(store, liveLogKey(task, fencingToken));

/**
 * Returns the output of the setup that an execution has used, by default the last one that has any. Null: there is none.
 * Of an array, only the members that have waited for the setup have it.
 */
export async function readSetupLog(
  store: QueueStore,
  tasks: readonly TaskView[],
  fencingToken: number | null,
): Promise<LiveCopy | null> {
  const [first] = tasks;
  const prefix = tasks.length === 1 ? `${first?.key}/` : `${first?.array}-`;
  const stored = new Set((await store.list(`${LOGS}${prefix}`)).entries.map(({ key }) => key));
  const keys = tasks.flatMap((task) =>
    (fencingToken === null ? (task.lease?.attempts ?? []) : [{ fencingToken }]).flatMap((one) =>
      [false, true].map((isReused) => setupLogKey(task, one.fencingToken, isReused)),
    ),
  );
  const key = keys.findLast((one) => stored.has(one));
  return key === undefined ? null : readCopy(store, key);
}

/** Reads an object in the format of a live log. Returns null if it is missing, or has no valid header. */
export async function readCopy(store: Pick<QueueStore, 'copy'>, key: string): Promise<LiveCopy | null> {
  const body = (await readObject(store, key)) ?? Buffer.alloc(0);
  const headerBytes = body.indexOf('\n') + 1;
  const header = parseLiveLogHeader(body.toString('utf8', 0, headerBytes));
  return header.ok ? { ...header.value, bytes: body.subarray(headerBytes) } : null;
}

/**
 * Returns the bytes of a copy that follow the place up to which the caller has read.
 * `hasGap` is true if the task has written more since then than a copy holds.
 */
export function bytesAfter(copy: LiveCopy, read: LogPlace): { readonly bytes: Buffer; readonly hasGap: boolean } {
  const isSamePart = copy.part === read.part;
  const newBytes = copy.endByte - (isSamePart ? read.endByte : 0);
  const bytes = copy.bytes.subarray(Math.max(0, copy.bytes.length - newBytes));
  return { bytes, hasGap: !isSamePart || newBytes > bytes.length };
}
