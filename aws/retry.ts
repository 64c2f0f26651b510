/**
 * Decides when a request to S3 has stalled, and repeats requests that fail for a temporary reason.
 *
 * The code assumes that S3 can leave any request unanswered, and that it answers with 503 SlowDown for as long as it
 * takes to scale. AWS advises repeating a small request after two seconds, on a new connection.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '@synkti/core/backoff';
import { MIB, MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { classify, statusOf } from './errors.ts';

export interface RetryPolicy {
  /** A small request has stalled after this much silence. The limit doubles each time that the request stalls. */
  readonly stallMs: number;
  readonly firstDelayMs: number;
  readonly longestDelayMs: number;
  /** Unless its signal aborts first, a request is given up once it has been failing for this long. */
  readonly giveUpMs: { readonly read: number; readonly write: number };
  readonly isRetryable: (error: unknown) => boolean;
}

/** A failed write loses work. A read gives up sooner, because its bucket may be out of the node's reach for good. */
export const NODE_RETRIES: RetryPolicy = {
  stallMs: 2 * SECOND_MS,
  firstDelayMs: 100,
  longestDelayMs: 4 * SECOND_MS,
  giveUpMs: { read: 2 * MINUTE_MS, write: 15 * MINUTE_MS },
  isRetryable: isTemporary,
};

/**
 * A user's link can be slow, and the user is waiting. Other errors, such as a missing network or an expired login, get
 * only the few quick retries of the SDK.
 */
export const USER_RETRIES: RetryPolicy = {
  ...NODE_RETRIES,
  stallMs: 10 * SECOND_MS,
  giveUpMs: { read: 45 * SECOND_MS, write: 45 * SECOND_MS },
  isRetryable: (error) =>
    ['SlowDown', 'RequestTimeout', STALLED, 'ECONNRESET', 'EPIPE'].includes(classify(error).code) ||
    isBareSlowDown(error),
};

/** The response to a HEAD request has no body with a code. */
const isBareSlowDown = (error: unknown): boolean =>
  statusOf(error) === 503 && classify(error).code.startsWith('Unknown');

const MAX_STALL_DOUBLINGS = 4;
const STALLED = 'ETIMEDOUT';
/** S3 gives these a status below 500, although the network or S3 itself is the cause. */
const TEMPORARY_CODES = new Set(['RequestTimeout', 'IncompleteBody', 'BadDigest', 'InternalError', 'OperationAborted']);

export function isTemporary(error: unknown): boolean {
  const { kind, code } = classify(error);
  return kind === 'unknown' || kind === 'throttle' || TEMPORARY_CODES.has(code);
}

interface RetryOptions {
  readonly policy: RetryPolicy;
  readonly kind: keyof RetryPolicy['giveUpMs'];
  readonly signal: AbortSignal;
}

/** The failed attempts at one request. */
export class Retries {
  readonly #options: RetryOptions;
  #failures = 0;
  #stalls = 0;
  #firstFailureMs: number | undefined;
  #lastError: unknown;

  constructor(options: RetryOptions) {
    this.#options = options;
    // Many requests share one signal, and Node.js would report their listeners as a leak.
    setMaxListeners(0, options.signal);
  }

  /** The limit for silence in the next attempt. */
  get stallMs(): number {
    return this.#options.policy.stallMs * 2 ** Math.min(this.#stalls, MAX_STALL_DOUBLINGS);
  }

  /** Waits for the next attempt, with capped backoff and jitter. If there is none, it throws the last error of S3. */
  async pauseOrThrow(error: unknown): Promise<void> {
    const { policy, kind, signal } = this.#options;
    // The failure of an earlier attempt says more than the abort of this one.
    if (signal.aborted) throw this.#lastError ?? error;
    this.#lastError = error;
    this.#firstFailureMs ??= performance.now();
    if (!policy.isRetryable(error) || performance.now() - this.#firstFailureMs >= policy.giveUpMs[kind]) throw error;
    if (classify(error).code === STALLED) this.#stalls++;
    const delayMs = backoffMs(this.#failures++, { next: Math.random }, policy.firstDelayMs, policy.longestDelayMs);
    await sleep(delayMs, undefined, { signal }).catch(() => Promise.reject(error));
  }
}

/** Repeats a request that is safe to repeat. */
export async function withRetries<T>(options: RetryOptions, attempt: (stallMs: number) => Promise<T>): Promise<T> {
  const retries = new Retries(options);
  for (;;) {
    try {
      return await attempt(retries.stallMs);
    } catch (error) {
      await retries.pauseOrThrow(error);
    }
  }
}

/** A request may be silent for one more `stallMs` for each such amount of data that it shares the link with. */
const BYTES_PER_STALL = 2 * MIB;
const MAX_STALL_FACTOR = 30;
const CHECKS_PER_STALL = 4;

interface WatchedRequest {
  readonly bytes: number;
  /** The number of requests that had started when this one last made progress. */
  startsAtProgress: number;
  /** True if a request at least as large has started and finished while this one was silent. */
  isOvertaken: boolean;
}

export interface Watch {
  /** Must be called when the request has ended. */
  stop(hasSucceeded: boolean): void;
}

/**
 * Finds the stalled ones among the requests that share a link. It limits silence and not duration, because a request
 * that makes progress may take any time.
 *
 * On a slow link, a healthy request is silent too, while its bytes wait in buffers. The limit therefore grows with the
 * size of all running requests, unless one of them has overtaken the silent one, which shows that the link is free.
 */
export class StallDetector {
  readonly #running = new Set<WatchedRequest>();
  #runningBytes = 0;
  #starts = 0;

  /**
   * @param bytes the size of the body that the request sends or receives
   * @param progress returns a number that changes whenever the request sends or receives something, or NaN while
   * it is not waiting for S3
   */
  watch(stallMs: number, bytes: number, progress: () => number, onStalled: (error: Error) => void): Watch {
    const start = ++this.#starts;
    const request: WatchedRequest = { bytes, startsAtProgress: start, isOvertaken: false };
    this.#running.add(request);
    this.#runningBytes += bytes;
    let lastProgress = progress();
    // Counting checks instead of reading a clock keeps a pause of this process from looking like a stall.
    let silentChecks = 0;
    const timer = setInterval(() => {
      if (progress() !== lastProgress) {
        lastProgress = progress();
        silentChecks = 0;
        request.startsAtProgress = this.#starts;
        request.isOvertaken = false;
        return;
      }
      const sharedBytes = request.isOvertaken ? bytes : this.#runningBytes;
      const factor = Math.min(MAX_STALL_FACTOR, 1 + sharedBytes / BYTES_PER_STALL);
      if (++silentChecks < Math.round(factor * CHECKS_PER_STALL)) return;
      const message = `S3 did not respond for ${Math.round((silentChecks * stallMs) / CHECKS_PER_STALL)} ms`;
      onStalled(Object.assign(new Error(message), { code: STALLED }));
    }, stallMs / CHECKS_PER_STALL);
    return {
      stop: (hasSucceeded) => {
        clearInterval(timer);
        this.#running.delete(request);
        this.#runningBytes -= bytes;
        if (!hasSucceeded) return;
        for (const other of this.#running) other.isOvertaken ||= start > other.startsAtProgress && bytes >= other.bytes;
      },
    };
  }
}
