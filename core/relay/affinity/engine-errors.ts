/**
 * Counts the 5xx responses of the engines for the alarm of their deployments. The router avoids a node that fails, so
 * the share of all requests would hide it. Each node is therefore judged by its own responses, and while it is avoided,
 * it is charged for the requests that it would have got by turns.
 */

import { sumOf } from '../../sum.ts';
import type { MonoMs } from '../../time.ts';
import { SECOND_MS } from '../../units.ts';

export interface ErrorReport {
  readonly requests: number;
  readonly errors: number;
}

/** A node whose last response was an error gets one request after this time, which shows whether it still fails. */
const RETEST_MS = 10 * SECOND_MS;
/** One error among this many responses does not exceed the threshold of the alarm. */
const JUDGED_RESPONSES = 20;

/** Under a light load, one node can have every prefix. A node without requests gets one after this time, or it is never judged. */
const IDLE_MS = 60 * SECOND_MS;
/** Pauses are common when turns are slow, so the node must also have missed its fair share of this many requests. */
const MISSED_REQUESTS = 8;
/** Such a request probably misses the cache, so at most one of this many new conversations is used for it. */
const PROBE_SPACING = 20;

interface History {
  /** Whether each of the last responses was an error. */
  readonly recent: boolean[];
  /** These two count from the last report. */
  requests: number;
  errors: number;
  testedMs: MonoMs;
}

/** Errors in a row outweigh earlier successes, because a node that has broken gets too few requests to displace those. */
function errorShare({ recent }: History): number {
  const inRow = recent.length - 1 - recent.lastIndexOf(false);
  return inRow === 0 ? 0 : Math.max(1 - 1 / inRow, recent.filter(Boolean).length / recent.length);
}

export class EngineErrors {
  readonly #nodes = new Map<string, History>();
  readonly #lastVisits = new Map<string, { readonly atMs: MonoMs; readonly number: number }>();
  #visits = 0;
  #sinceProbe = 0;

  visit(node: string, nowMs: MonoMs): void {
    this.#lastVisits.set(node, { atMs: nowMs, number: ++this.#visits });
  }

  /** Returns the node that has had no request for the longest time, if it should get this new conversation. */
  takeIdle(nodes: readonly string[], nowMs: MonoMs): string | null {
    if (++this.#sinceProbe < PROBE_SPACING) return null;
    this.#sinceProbe = 0;
    for (const node of this.#lastVisits.keys()) if (!nodes.includes(node)) this.#lastVisits.delete(node);
    const numberOf = (node: string): number => this.#lastVisits.get(node)?.number ?? 0;
    const isIdle = (node: string): boolean => {
      const last = this.#lastVisits.get(node);
      return (
        last === undefined ||
        (nowMs - last.atMs >= IDLE_MS && this.#visits - last.number >= MISSED_REQUESTS * nodes.length)
      );
    };
    const [idle = null] = nodes.filter(isIdle).sort((a, b) => numberOf(a) - numberOf(b));
    if (idle !== null) this.visit(idle, nowMs);
    return idle;
  }

  record(node: string, status: number, nowMs: MonoMs): void {
    const history = this.#nodes.get(node) ?? { recent: [], requests: 0, errors: 0, testedMs: nowMs };
    this.#nodes.set(node, history);
    if (history.recent.push(status >= 500) > JUDGED_RESPONSES) history.recent.shift();
    history.requests++;
    history.errors += Number(status >= 500);
    history.testedMs = nowMs;
  }

  /** Returns one of these nodes that should get the next request, or null if none is due. */
  takeRetest(nodes: readonly string[], nowMs: MonoMs): string | null {
    for (const [node, history] of this.#nodes) {
      if (!history.recent.at(-1) || nowMs - history.testedMs < RETEST_MS || !nodes.includes(node)) continue;
      history.testedMs = nowMs;
      return node;
    }
    return null;
  }

  /** Returns the figures since the last report, and forgets the nodes that are no longer in use. */
  report(nodes: readonly string[]): ErrorReport {
    const requests = sumOf([...this.#nodes.values()], (one) => one.requests);
    let errors = 0;
    for (const [node, history] of this.#nodes) {
      errors += history.errors;
      if (nodes.includes(node)) errors += errorShare(history) * Math.max(0, requests / nodes.length - history.requests);
      else this.#nodes.delete(node);
      history.requests = 0;
      history.errors = 0;
    }
    return { requests, errors: Math.min(requests, errors) };
  }
}
