/** Helpers that bound requests to the bucket: how many run at the same time, and how long each may take. */
import { setMaxListeners } from 'node:events';
import { inParallel } from '@synkti/aws/parallel';
import { invariant } from '@synkti/core/invariant';

/** The number of items, such as files or parts of a file, that {@link mapConcurrently} works on at the same time. */
const MAX_CONCURRENT_ITEMS = 128;

/** The requests that wait with the same signal. */
interface WaitQueue {
  readonly waiters: { readonly resolve: () => void; readonly reject: (reason: unknown) => void }[];
  readonly onAbort: () => void;
}

/**
 * A fair semaphore for requests. Requests with the same signal start in order, and different signals take turns, so
 * that a small checkpoint does not have to wait for the end of a large one.
 */
export class RequestLimiter {
  /** The map's order is the order of turns. No queue in it is empty. */
  readonly #queues = new Map<AbortSignal, WaitQueue>();
  #freePermits: number;

  constructor(maxRequests: number) {
    this.#freePermits = maxRequests;
  }

  /** Runs `request` when its turn comes. If the signal aborts before that, it rejects without calling `request`. */
  async run<T>(signal: AbortSignal, request: () => Promise<T>): Promise<T> {
    signal.throwIfAborted();
    invariant(this.#freePermits === 0 || this.#queues.size === 0, 'Requests wait only while no permit is free.');
    if (this.#freePermits > 0) this.#freePermits -= 1;
    else await new Promise<void>((resolve, reject) => this.#queueFor(signal).waiters.push({ resolve, reject }));
    try {
      return await request();
    } finally {
      this.#releasePermit();
    }
  }

  #queueFor(signal: AbortSignal): WaitQueue {
    const existing = this.#queues.get(signal);
    if (existing !== undefined) return existing;
    const queue: WaitQueue = {
      waiters: [],
      onAbort: () => {
        this.#queues.delete(signal);
        for (const { reject } of queue.waiters) reject(signal.reason);
      },
    };
    signal.addEventListener('abort', queue.onAbort);
    this.#queues.set(signal, queue);
    return queue;
  }

  /** Hands the permit to the queue whose turn it is, and moves that queue to the back. */
  #releasePermit(): void {
    const [next] = this.#queues;
    if (next === undefined) {
      this.#freePermits += 1;
      return;
    }
    const [signal, queue] = next;
    invariant(queue.waiters.length > 0, 'The request limiter keeps no empty queue.');
    queue.waiters.shift()?.resolve();
    this.#queues.delete(signal);
    if (queue.waiters.length > 0) this.#queues.set(signal, queue);
    else signal.removeEventListener('abort', queue.onAbort);
  }
}

export const mapConcurrently = <T, R>(
  items: readonly T[],
  mapItem: (item: T, index: number) => Promise<R>,
): Promise<R[]> => inParallel(items, mapItem, { atOnce: MAX_CONCURRENT_ITEMS });

/**
 * Runs an operation with a signal that aborts after `timeoutMs`, or when `parent` aborts. It avoids `AbortSignal.any`,
 * because Node.js can garbage-collect an `AbortSignal.timeout` inside it before the timeout fires.
 */
export async function withDeadline<T>(
  timeoutMs: number,
  parent: AbortSignal | null,
  operation: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const controller = new AbortController();
  // Every request adds a listener to its signal, and Node.js would report that many listeners as a leak.
  setMaxListeners(0, controller.signal, ...(parent === null ? [] : [parent]));
  const onTimeout = () => controller.abort(new Error(`timed out after ${Math.round(timeoutMs)} ms`));
  const timer = setTimeout(onTimeout, Math.max(0, timeoutMs));
  const cancel = () => controller.abort(new Error('canceled'));
  if (parent?.aborted) cancel();
  parent?.addEventListener('abort', cancel);
  try {
    return await operation(controller.signal);
  } finally {
    clearTimeout(timer);
    parent?.removeEventListener('abort', cancel);
  }
}
