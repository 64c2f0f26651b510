import type { Message } from './member.ts';

/**
 * A bounded queue of updates for the next datagrams. It has one update per member, and a newer update replaces the
 * older one. Updates are ordered by level, the number of times they were sent, so new ones go first. Urgent updates
 * start one level earlier. If the queue is full, the update that was sent most often is dropped.
 */
export interface BroadcastQueue {
  readonly byId: Map<string, QueuedUpdate>;
  readonly levels: Map<string, QueuedUpdate>[];
  readonly max: number;
  /** Number of updates that were dropped because the queue was full. */
  dropped: number;
}

interface QueuedUpdate {
  readonly id: string;
  readonly message: Message;
  readonly size: number;
  level: number;
}

/** After this number of updates that do not fit, a datagram counts as full. */
const MISFITS_MAX = 4;

export const createQueue = (max: number): BroadcastQueue => ({ byId: new Map(), levels: [], max, dropped: 0 });

/** Adds the newest update about member `id`. `size` is its encoded size in bytes. */
export function enqueue(queue: BroadcastQueue, id: string, message: Message, size: number, urgent: boolean): void {
  remove(queue, id);
  if (queue.byId.size >= queue.max) dropMostSent(queue);
  const update: QueuedUpdate = { id, message, size, level: urgent ? 0 : 1 };
  queue.byId.set(id, update);
  level(queue, update.level).set(id, update);
}

/** Returns the updates for one datagram with `budget` free bytes. Each update is returned at most `limit` times. */
export function nextUpdates(queue: BroadcastQueue, budget: number, limit: number): Message[] {
  const taken: QueuedUpdate[] = [];
  let left = budget;
  let misfits = 0;
  for (let at = 0; at < queue.levels.length && misfits < MISFITS_MAX; at++) {
    for (const update of level(queue, at).values()) {
      if (update.size > left) {
        misfits++;
        if (misfits >= MISFITS_MAX) break;
        continue;
      }
      left -= update.size;
      taken.push(update);
    }
  }
  for (const update of taken) {
    level(queue, update.level).delete(update.id);
    update.level++;
    if (update.level > limit) queue.byId.delete(update.id);
    else level(queue, update.level).set(update.id, update);
  }
  return taken.map((update) => update.message);
}

function remove(queue: BroadcastQueue, id: string): void {
  const update = queue.byId.get(id);
  if (update === undefined) return;
  queue.byId.delete(id);
  level(queue, update.level).delete(id);
}

function dropMostSent(queue: BroadcastQueue): void {
  for (let at = queue.levels.length - 1; at >= 0; at--) {
    const first = level(queue, at).keys().next();
    if (first.done) continue;
    remove(queue, first.value);
    queue.dropped++;
    return;
  }
}

/** Creates missing levels. There are at most `limit` + 1. */
function level(queue: BroadcastQueue, at: number): Map<string, QueuedUpdate> {
  while (queue.levels.length <= at) queue.levels.push(new Map());
  return queue.levels[at] as Map<string, QueuedUpdate>;
}
