/**
 * A full poll lists all open tasks and all leases, and most of these belong to running tasks. In a large cluster, each
 * submission would make each node with room list many pages. So between two regular polls, such a node looks only at the
 * news: the tasks that were submitted since its last poll, or were waiting then. Keys sort by priority and time, so the
 * listing can skip the older ones. The view then has only these tasks, and is as current as after a full poll.
 *
 * Peers also announce released tasks and free leases, which have old keys. An announcement that no new key explains
 * therefore leads to a full poll.
 */

import { after, earliest, type MonoMs } from '../../../time.ts';
import { MINUTE_MS, SECOND_MS } from '../../../units.ts';
import { LEASES, OPEN, type OpenEntry, parseArrayKey, timeDigits } from '../../queue/keys.ts';
import { taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import type { News, QueuePoll } from './queue-state.ts';
import { isWatcher } from './ranking.ts';

/** A partial poll needs about this many pages itself. */
const MAX_PAGES_OF_SMALL_QUEUE = 2;
/** The time in a task's key comes from the user's clock, and precedes the write. */
const SUBMISSION_MS = MINUTE_MS;
/** The modification time of an object is rounded, and can precede its appearance in listings. */
const WRITE_MS = 5 * SECOND_MS;

/** Makes sure that the first poll after this delay is a full one. */
export function requireFullPoll({ queue, nowMs }: Writable<'queue'>, delayMs: number): void {
  queue.nextFullPollMs = earliest(queue.nextFullPollMs, after(nowMs, delayMs));
}

/** @param at the announced time, in seconds */
export function noteAnnouncement({ queue, nowMs }: Writable<'queue'>, at: number | undefined): void {
  if (at !== undefined && nowMs < queue.nextFullPollMs) queue.announced.push(at);
}

/** Returns what the poll that starts now looks for, or null if it must be a full one. */
export function newsToFind(state: Writable<'queue'>): News | null {
  const { queue } = state;
  const announced = new Set(queue.announced.splice(0));
  if (queue.nextFullPollMs <= state.nowMs || queue.isOutdated || state.role.surveysDemand || isWatcher(state)) {
    return null;
  }
  const waiting = queue.entries.filter((entry) => queue.waiting.has(taskKey(entry)));
  const times = [...waiting.map(({ submittedMs }) => submittedMs), ...[...announced].map((at) => at * SECOND_MS)];
  return {
    submittedSinceMs: times.reduce((a, b) => Math.min(a, b), queue.listedMs - SUBMISSION_MS),
    writtenSinceMs: queue.listedMs - WRITE_MS,
    waitingKeys: new Set(waiting.map(({ key }) => key)),
    announced,
  };
}

const secondOf = ({ submittedMs }: OpenEntry): number => Math.floor(submittedMs / SECOND_MS);

export const isNews = (news: News, entry: OpenEntry, modifiedMs: number): boolean =>
  entry.submittedMs >= news.submittedSinceMs &&
  (modifiedMs >= news.writtenSinceMs || news.waitingKeys.has(entry.key) || news.announced.has(secondOf(entry)));

/** Returns the key after which the listing of open tasks continues. It skips the old tasks of the same priority. */
export function cursorAfter({ news }: QueuePoll, lastKey: string): string {
  if (news === null) return lastKey;
  const first = `${lastKey.slice(0, OPEN.length + 1)}-${timeDigits(Math.max(0, news.submittedSinceMs))}`;
  return first > lastKey ? first : lastKey;
}

/** Returns the prefixes to list for the leases of the poll's tasks. */
export function leasePrefixes({ queue }: ReadonlyState, { news, entries }: QueuePoll): string[] {
  if (news === null) return [LEASES];
  const prefixes = new Set(
    entries.map(({ key, id }) => {
      const array = parseArrayKey(key);
      return array === null ? `${LEASES}${id}.` : `${LEASES}${array.id}-`;
    }),
  );
  return prefixes.size < queue.lastFullPoll.pages ? [...prefixes] : [LEASES];
}

/** After a full poll, allows partial ones until `untilMs` if the queue is large and few of its tasks wait. */
export function allowPartialPolls({ queue, nowMs }: Writable<'queue'>, untilMs: MonoMs): void {
  const { pages } = queue.lastFullPoll;
  const isWorthwhile = pages > MAX_PAGES_OF_SMALL_QUEUE && queue.waiting.size < pages;
  // An event during the poll may already have set an earlier time.
  const lastMs = isWorthwhile && queue.isComplete && queue.unreadTasks === 0 ? untilMs : nowMs;
  queue.nextFullPollMs = earliest(queue.nextFullPollMs, lastMs);
}

/** False if a peer has announced something other than the submission of a task that the partial poll has found. */
export function explainsAnnouncements({ announced }: News, entries: readonly OpenEntry[]): boolean {
  const found = new Set(entries.map(secondOf));
  return [...announced].every((at) => found.has(at));
}
