/**
 * Which nodes a relay may call directly: those that a recent list of the target group calls healthy, and that have
 * responded to the relay. A node is named by its address and port.
 */
import { after, type MonoMs, monoMs } from '../../time.ts';
import { MINUTE_MS, SECOND_MS } from '../../units.ts';
import type { Detour } from '../recent.ts';

export interface NodeList {
  readonly healthy: readonly string[];
  /** These nodes are in the target group too, and can finish their requests. */
  readonly others: readonly string[];
}

/** A list expires this long after it was requested, so that a node gets no request from 10 s after its deregistration. */
const LIST_MS = 9 * SECOND_MS;
const POLL_MS = 3 * SECOND_MS;
const PROBE_MS = 15 * SECOND_MS;
const FAILED_PROBE_MS = 2 * SECOND_MS;
/** A load balancer notices a dead node sooner. So after this time, the node works, and only the relay cannot use it. */
const UNREACHABLE_MS = MINUTE_MS;

/**
 * Returns the mean pause before a relay reads the target group again. The agents need the same API, of which an account
 * gets ten calls a second. So all relays together make at most one, and leave it to the agents after errors.
 */
export const pollPauseMs = (relays: number, failures: number): number =>
  Math.max(relays * SECOND_MS, Math.min(MINUTE_MS, POLL_MS * 2 ** failures));

interface Contact {
  /** It is null until the first probe has ended. */
  isReached: boolean | null;
  /** The last time at which the node was reached, or at which it became healthy. */
  goodMs: MonoMs;
  probeMs: MonoMs;
}

export class EngineNodes {
  #healthy = new Map<string, Contact>();
  #others: readonly string[] = [];
  #listedMs: MonoMs;

  constructor(nowMs: MonoMs) {
    this.#listedMs = nowMs;
  }

  /** @param askedMs when the list was requested. A slow response must not replace a newer one. */
  setList({ healthy, others }: NodeList, askedMs: MonoMs): void {
    if (askedMs < this.#listedMs) return;
    const contactOf = (node: string): Contact =>
      this.#healthy.get(node) ?? { isReached: null, goodMs: askedMs, probeMs: monoMs(0) };
    this.#healthy = new Map(healthy.map((node) => [node, contactOf(node)]));
    this.#others = others;
    this.#listedMs = askedMs;
  }

  isListed(node: string): boolean {
    return this.#healthy.has(node) || this.#others.includes(node);
  }

  setReached(node: string, isReached: boolean, nowMs: MonoMs): void {
    const contact = this.#healthy.get(node);
    if (contact === undefined) return;
    if (isReached || contact.isReached === true) contact.goodMs = nowMs;
    contact.isReached = isReached;
    contact.probeMs = after(nowMs, isReached ? PROBE_MS : FAILED_PROBE_MS);
  }

  dueProbes(nowMs: MonoMs): string[] {
    return [...this.#healthy].flatMap(([node, { probeMs }]) => (nowMs >= probeMs ? node : []));
  }

  /** Returns why all requests must go through the load balancer, or null if they need not. */
  detour(nowMs: MonoMs): Detour | null {
    if (nowMs - this.#listedMs >= LIST_MS) return 'unlisted';
    const failed = [...this.#healthy.values()].filter(({ isReached }) => isReached === false);
    const isLasting = failed.some(({ goodMs }) => nowMs - goodMs >= UNREACHABLE_MS);
    return isLasting || 2 * failed.length > this.#healthy.size ? 'unreachable' : null;
  }

  usable(nowMs: MonoMs): string[] {
    if (this.detour(nowMs) !== null) return [];
    return [...this.#healthy].flatMap(([node, { isReached }]) => (isReached === true ? node : []));
  }
}
