/**
 * Decides when an answer needs another request to an engine. The load balancer selects the engine, also a failed one. So
 * the relay does not close a silent request: it sends others beside it, and the first one with text continues the answer.
 */
import { after, type MonoMs, monoMs } from '../time.ts';

/** A request to an engine that is in progress. */
export interface Attempt {
  /** `accepted`: the response has started. `streaming`: it had text. */
  stage: 'sent' | 'accepted' | 'streaming';
  /** Time of the request, or of the latest data of the response. */
  latestMs: MonoMs;
}

export class Attempts<T extends Attempt = Attempt> {
  /** Oldest first. */
  readonly open: T[] = [];
  /** The answer has text, so the client notices each delay. */
  hasText = false;
  /** Requests since the last text or the last broken stream. A silent stream counts, too. */
  sent = 0;
  /** Requests since the last text during which an engine probably failed. */
  crashes = 0;
  /** Failed requests since the last text. */
  failures = 0;
  /** Time of the last sign of a working engine. */
  aliveMs: MonoMs;
  retryMs: MonoMs;

  /** Whether the client watches a stream. If it does not, a pause matters less than repeated work. */
  readonly streams: boolean;

  readonly maxCrashes: number;

  constructor(nowMs: MonoMs, streams = true, maxCrashes = MAX_CRASHES) {
    this.streams = streams;
    this.maxCrashes = maxCrashes;
    this.aliveMs = nowMs;
    this.retryMs = nowMs;
  }
}

export interface AttemptLimits {
  /** Longest time without text in a stream. */
  readonly silenceMs: number;
  /** Usual time until a response starts. Some engines start it with the first token. */
  readonly usualResponseMs: number;
}

/** A response should start after this time, in addition to three times the usual time. */
const RESPONSE_MS = 200;
/** Longest time until another request continues an answer. The limit on extra requests protects busy engines. */
const MAX_RESPONSE_MS = 600;
/** Before the first text. Many clients can send requests at the same time, and more requests would slow them down. */
const FIRST_RESPONSE_MS = 1_000;
/** Time for the prompt. A long prompt in a busy engine needs seconds. */
const PROMPT_MS = 10_000;
/** How long the only request of a client without a stream can be silent. */
export const PATIENCE_MS = 30_000;
/** Maximum number of parallel requests. */
const MAX_OPEN = 5;
/** The pauses between requests without a response grow by this factor, so that each engine has enough time at some point. */
const GROWTH = 1.5;
const MAX_GROWTH = 64;
/** A request that crashes engines must not reach all of them. */
const MAX_CRASHES = 4;
/** How long an answer waits while no engine works. */
const GIVE_UP_MS = 60_000;
const MAX_PAUSE_MS = 5_000;

/** Returns the time of the next request, unless something happens before. */
export function nextAttemptMs(attempts: Attempts, limits: AttemptLimits): MonoMs {
  const { open, retryMs } = attempts;
  const newest = open.at(-1);
  if (newest === undefined) return retryMs;
  const patienceMs = attempts.streams || open.length > 1 ? 0 : PATIENCE_MS;
  const dueMs = after(newest.latestMs, Math.max(patienceMs, timeoutOf(newest, attempts, limits)));
  // A request beside the silent one can fail, for example when the load balancer has no healthy engine.
  return monoMs(Math.max(dueMs, retryMs));
}

function timeoutOf({ stage }: Attempt, { hasText, sent, open }: Attempts, limits: AttemptLimits): number {
  // If several engines are silent about the same request, it probably takes long, as a tool call does.
  if (stage === 'accepted') {
    const firstMs = hasText ? Math.min(PROMPT_MS, 2 * limits.silenceMs) : PROMPT_MS;
    return firstMs * 2 ** (open.filter((one) => one.stage === 'accepted').length - 1);
  }
  if (stage === 'streaming') return limits.silenceMs;
  // Requests go out in pairs, because the load balancer can select the failed engine again, but rarely for both.
  if (hasText && sent > 1 && sent % 2 === 0) return 0;
  const growth = Math.min(MAX_GROWTH, GROWTH ** (hasText ? Math.max(0, (sent - 3) / 2) : sent - 1));
  const usualMs = 3 * limits.usualResponseMs;
  return growth * (hasText ? Math.min(MAX_RESPONSE_MS, RESPONSE_MS + usualMs) : FIRST_RESPONSE_MS + usualMs);
}

/** Adds a request. Returns the requests to close. */
export function addAttempt<T extends Attempt>(attempts: Attempts<T>, attempt: T): T[] {
  const { open } = attempts;
  attempts.sent++;
  open.push(attempt);
  if (open.length <= MAX_OPEN) return [];
  // The oldest request stays, because a healthy engine answers it first. A silent stream is always the oldest.
  return open.splice(1, 1);
}

/**
 * The engine accepted the request. Returns the requests to close. A hung vLLM still accepts requests, and sooner than a
 * busy one. So an answer with text, whose client notices each delay, keeps all its requests until one of them has text.
 */
export function acceptAttempt<T extends Attempt>(attempts: Attempts<T>, attempt: T, nowMs: MonoMs): T[] {
  attempt.stage = 'accepted';
  attempt.latestMs = nowMs;
  attempts.aliveMs = nowMs;
  return keepOnly(attempts, (one) => attempts.hasText || one.stage !== 'sent');
}

/** The engine sent data. With text, this request continues the answer. Returns the requests to close. */
export function keepAttempt<T extends Attempt>(
  attempts: Attempts<T>,
  attempt: T,
  hasText: boolean,
  nowMs: MonoMs,
): readonly T[] {
  attempt.latestMs = nowMs;
  attempts.aliveMs = nowMs;
  if (!hasText) return NONE;
  attempt.stage = 'streaming';
  attempts.hasText = true;
  attempts.sent = 1;
  attempts.crashes = 0;
  attempts.failures = 0;
  return attempts.open.length === 1 ? NONE : keepOnly(attempts, (one) => one === attempt);
}

const NONE: readonly never[] = [];

function keepOnly<T extends Attempt>({ open }: Attempts<T>, isKept: (one: T) => boolean): T[] {
  const others = open.filter((one) => !isKept(one));
  if (others.length > 0) open.splice(0, open.length, ...open.filter(isKept));
  return others;
}

/**
 * Removes a failed request. The next one follows after a pause.
 * @param crashed the request reached an engine, which then stopped
 */
export function failAttempt<T extends Attempt>(
  attempts: Attempts<T>,
  attempt: T,
  crashed: boolean,
  nowMs: MonoMs,
): void {
  const index = attempts.open.indexOf(attempt);
  if (index < 0) return;
  attempts.open.splice(index, 1);
  // An engine that hangs is stopped after minutes. The time for finding another one starts then.
  if (crashed) attempts.aliveMs = nowMs;
  // A stream that had text made progress, so its engine can continue elsewhere immediately.
  if (attempt.stage === 'streaming') {
    attempts.retryMs = nowMs;
    attempts.sent = attempts.open.length;
    return;
  }
  if (crashed) attempts.crashes++;
  attempts.retryMs = after(nowMs, Math.min(MAX_PAUSE_MS, attempts.failures === 0 ? 0 : 50 * 2 ** attempts.failures));
  attempts.failures++;
}

/**
 * A response that has started is never given up, because a healthy engine can be silent for minutes.
 * @param canRetry false if only the open requests can complete the answer
 */
export function isHopeless(
  { open, crashes, maxCrashes, aliveMs }: Attempts,
  canRetry: boolean,
  nowMs: MonoMs,
): boolean {
  if (open.length === 0 && (crashes >= maxCrashes || !canRetry)) return true;
  if (open.some(({ stage }) => stage !== 'sent')) return false;
  return (open.length === 0 || !canRetry) && nowMs - aliveMs >= GIVE_UP_MS;
}

/**
 * Limits the requests beside open ones, for all answers of a relay together. If all engines are busy, they are silent, too.
 * More requests would make them even slower.
 */
export interface ExtraRequests {
  left: number;
  atMs: MonoMs;
  /** When a quick takeover may next make the full number available. */
  nextResetMs: MonoMs;
  /** The same for copies of requests that an engine has accepted. */
  copiesLeft: number;
  copiesAtMs: MonoMs;
}

/** The failure of half of the engines needs one extra request per answer, and a few more. */
const EXTRA_PER_ANSWER = 2;
const MIN_EXTRA = 10;
/** Time until the full number is available again. */
const EXTRA_REFILL_MS = 30_000;

/**
 * An accepted request without text waits in a queue, or its engine hangs. If all engines have queues, copies only add to
 * the load, and the cluster would scale for them. So a few copies find out whether another engine is free.
 */
const MAX_COPIES = 3;
/** An engine that starts an answer within this time has no queue. */
const FREE_ENGINE_MS = 5_000;

export const noExtraRequests = (nowMs: MonoMs): ExtraRequests => ({
  left: Number.POSITIVE_INFINITY,
  atMs: nowMs,
  nextResetMs: nowMs,
  copiesLeft: MAX_COPIES,
  copiesAtMs: nowMs,
});

/** Returns false if the relay must not send another extra request now. */
export function takeExtraRequest(extra: ExtraRequests, openAnswers: number, nowMs: MonoMs): boolean {
  const max = MIN_EXTRA + EXTRA_PER_ANSWER * openAnswers;
  extra.left = Math.min(max, extra.left + (max * (nowMs - extra.atMs)) / EXTRA_REFILL_MS);
  extra.atMs = nowMs;
  if (extra.left < 1) return false;
  extra.left--;
  return true;
}

/** Returns false if the relay must not send another copy of an accepted request now. */
export function takeCopy(extra: ExtraRequests, nowMs: MonoMs): boolean {
  extra.copiesLeft = Math.min(
    MAX_COPIES,
    extra.copiesLeft + (MAX_COPIES * (nowMs - extra.copiesAtMs)) / EXTRA_REFILL_MS,
  );
  extra.copiesAtMs = nowMs;
  if (extra.copiesLeft < 1) return false;
  extra.copiesLeft--;
  return true;
}

/** A request got its first text after this time. If its engine was free, more copies are worth sending. */
export function noteFirstText(extra: ExtraRequests, waitedMs: number): void {
  if (waitedMs <= FREE_ENGINE_MS) extra.copiesLeft = MAX_COPIES;
}

/**
 * Another engine has taken over a silent answer quickly, so one engine has failed, and the others are not busy. The
 * remaining answers of that engine must not wait for the limit, which an earlier pause of all engines may have used up.
 * Slow engines can also take answers from each other, so this at most doubles the limit.
 */
export function noteQuickTakeover(extra: ExtraRequests, nowMs: MonoMs): void {
  if (extra.left >= MIN_EXTRA || nowMs < extra.nextResetMs) return;
  extra.left = Number.POSITIVE_INFINITY;
  extra.nextResetMs = after(nowMs, EXTRA_REFILL_MS);
}
