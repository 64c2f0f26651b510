import { chance, forkRng, randomBetween } from '@synkti/core/rng';
import type { MonoMs, Rng } from '@synkti/core/time';
import type { Announce } from '../ec2/model/types.ts';
import { trim } from '../trim.ts';
import { AwsError } from '../wire/error.ts';
import type { CallFilter, FaultOptions } from './options.ts';

/** Maximum number of buckets for nodes and actions. */
const MAX_BUCKETS = 10_000;

export interface ImdsFault {
  /** Respond with status 503. */
  readonly busy: boolean;
  readonly delayMs: number;
}

/**
 * Decides which faults to inject. Each kind has its own random generator, so that one kind does not change the others.
 */
export class FaultInjector {
  readonly options: FaultOptions;
  readonly #replies: Rng;
  readonly #events: Rng;
  readonly #notices: Rng;
  readonly #imds: Rng;
  readonly #buckets = new Map<string, { readonly tokens: number; readonly atMs: MonoMs }>();
  readonly #bursts = new Map<string, MonoMs>();

  constructor(options: FaultOptions, rng: Rng) {
    this.options = options;
    this.#replies = forkRng(rng, 'replies');
    this.#events = forkRng(rng, 'events');
    this.#notices = forkRng(rng, 'notices');
    this.#imds = forkRng(rng, 'imds');
  }

  /** Returns true when the call must be throttled. Otherwise takes a token from its bucket. */
  throttles(service: string, action: string, nowMs: MonoMs): boolean {
    const rule = this.options.throttles.find((one) => fits(one, service, action));
    if (rule === undefined) return false;
    return !this.#takeToken(`${service}.${action}`, rule.burst, rule.perSecond, nowMs);
  }

  losesReply(service: string, action: string): boolean {
    const rule = this.options.lostReplies.find((one) => fits(one, service, action));
    return rule !== undefined && chance(this.#replies, rule.rate);
  }

  /**
   * Returns the delay of each delivery of an event; empty when the event is lost. Always draws the same number of
   * random values.
   */
  eventCopies(): number[] {
    const { lossRate, duplicateRate, minDelayMs, maxDelayMs } = this.options.events;
    const lost = chance(this.#events, lossRate);
    const twice = chance(this.#events, duplicateRate);
    const delays = [0, 0].map(() => Math.round(randomBetween(this.#events, minDelayMs, maxDelayMs)));
    return lost ? [] : twice ? delays : delays.slice(0, 1);
  }

  /** Applies faults to an interruption notice with the notice time `noticeMs`. */
  notice(noticeMs: number, announce: Announce): { readonly noticeMs: number; readonly announce: Announce } {
    const { missingRate, shortRate, shortMinMs, shortMaxMs } = this.options.notices;
    const missing = chance(this.#notices, missingRate);
    const short = chance(this.#notices, shortRate);
    const shortMs = Math.round(randomBetween(this.#notices, shortMinMs, shortMaxMs));
    return {
      noticeMs: short ? Math.min(noticeMs, shortMs) : noticeMs,
      announce: missing ? 'none' : announce,
    };
  }

  imds(instanceId: string, nowMs: MonoMs): ImdsFault {
    const { burstRate, burstMs, slowRate, slowMinMs, slowMaxMs, perSecond } = this.options.imds;
    const begins = chance(this.#imds, burstRate);
    const slow = chance(this.#imds, slowRate);
    const slowMs = Math.round(randomBetween(this.#imds, slowMinMs, slowMaxMs));
    if (begins && !this.#inBurst(instanceId, nowMs)) {
      if (this.#bursts.size >= MAX_BUCKETS) this.#bursts.clear();
      this.#bursts.set(instanceId, (nowMs + burstMs) as MonoMs);
    }
    const throttled = perSecond !== null && !this.#takeToken(`imds ${instanceId}`, perSecond, perSecond, nowMs);
    return { busy: this.#inBurst(instanceId, nowMs) || throttled, delayMs: slow ? slowMs : 0 };
  }

  #inBurst(instanceId: string, nowMs: MonoMs): boolean {
    return nowMs < (this.#bursts.get(instanceId) ?? Number.NEGATIVE_INFINITY);
  }

  /**
   * Takes a token from a bucket, as AWS does to throttle API calls. A bucket starts full and refills at a constant rate.
   * Returns false when it is empty.
   */
  #takeToken(key: string, burst: number, perSecond: number, nowMs: MonoMs): boolean {
    const { tokens, atMs } = this.#buckets.get(key) ?? { tokens: burst, atMs: nowMs };
    const available = Math.min(burst, tokens + ((nowMs - atMs) / 1000) * perSecond);
    const isTaken = available >= 1;
    this.#buckets.set(key, { tokens: isTaken ? available - 1 : available, atMs: nowMs });
    trim(this.#buckets, MAX_BUCKETS);
    return isTaken;
  }
}

const fits = (filter: CallFilter, service: string, action: string): boolean =>
  (filter.service ?? service) === service && (filter.action ?? action) === action;

/** Returns the throttling error of a service. Services that are not listed use the error of the JSON services. */
export function throttleError(service: string): AwsError {
  switch (service) {
    case 'ec2':
      return new AwsError('RequestLimitExceeded', 'Request limit exceeded.', 503);
    case 's3':
      return new AwsError('SlowDown', 'Please reduce your request rate.', 503);
    case 'cloudformation':
    case 'elasticloadbalancing':
    case 'monitoring':
    case 'sts':
      return new AwsError('Throttling', 'Rate exceeded');
    default:
      return new AwsError('ThrottlingException', 'Rate exceeded');
  }
}
