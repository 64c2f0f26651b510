/** Reads the end of an execution's log for the page. It reads a log again only if a listing shows a change. */

import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { LOGS, logKey, notesKey } from '@synkti/core/tasks/queue/keys';
import { LIVE_LOG_BYTES } from '@synkti/core/tasks/queue/reports/live-log';
import { parseNotes } from '@synkti/core/tasks/queue/reports/notes';
import { showBytes } from '@synkti/core/text/format';
import { copyLog, readableLog } from '@synkti/jobs/reports';
import type { LogCard } from '../task-cards.ts';

export interface ReadLog {
  readonly card: LogCard;
  /** It changes with everything that the card was made of. */
  readonly version: string;
}

/** Returns null if the task has not run yet. @param wanted an execution. If the task lacks it, the last one is read. */
export async function readLogEnd(
  store: QueueStore,
  task: TaskView,
  wanted: number | null,
  known: ReadLog | null,
): Promise<ReadLog | null> {
  const { lease } = task;
  const attempt = lease?.attempts.find(({ fencingToken }) => fencingToken === wanted) ?? lease?.attempts.at(-1);
  if (lease === null || attempt === undefined) return null;
  const { fencingToken: execution, end } = attempt;
  // After any other end, the lease's tail is that of an earlier execution, and would be shown as this one's output.
  const tail = end === 'done' || end === 'failed' ? lease.tail : '';
  const listing = await store.list(`${LOGS}${task.key}/`);
  const own = listing.entries.filter(({ key }) => key.startsWith(`${LOGS}${task.key}/${execution}.`));
  const version = JSON.stringify([task.key, execution, end, tail, own.map(({ etag }) => etag)]);
  if (known?.version === version) return known;

  const whole = own.find(({ key }) => key === logKey(task, execution));
  const start = Math.max(0, (whole?.bytes ?? 0) - LIVE_LOG_BYTES);
  const range = whole === undefined || start === 0 ? undefined : { start, end: whole.bytes };
  const reads: Parameters<typeof copyLog>[0] = {
    list: async () => listing,
    copy: (key, write) => store.copy(key, write, key === whole?.key ? range : undefined),
  };
  const chunks: Buffer[] = [];
  await copyLog(reads, { ...task, lease: { ...lease, tail } }, execution, async (chunk) => {
    chunks.push(Buffer.from(chunk));
  });
  const bytes = Buffer.concat(chunks);
  const isCut = range !== undefined || bytes.length >= LIVE_LOG_BYTES;
  // The first line of a part is incomplete.
  const firstByte = isCut ? bytes.subarray(0, -1).indexOf('\n') + 1 : 0;
  const text = readableLog(bytes.toString('utf8', firstByte)).trimEnd();
  const empty = end === null ? 'The node has sent no output yet.' : 'The bucket has no log of this execution.';
  const note = isCut ? `These are the last ${showBytes(LIVE_LOG_BYTES)}.` : text === '' ? empty : '';
  const stored = own.find(({ key }) => key === notesKey(task, execution));
  const notes = parseNotes((stored && (await store.get(stored.key)))?.body ?? '');
  return { card: { execution, text, note, notes }, version };
}
