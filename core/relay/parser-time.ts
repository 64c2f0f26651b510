/**
 * Limits the time that the engines' API servers spend on parsing the continued answers of a relay (engine-decoder.ts).
 * They also serve all other streams, so the answers take turns, and together get a quarter of each healthy engine.
 */
import { after, type MonoMs, monoMs } from '../time.ts';
import type { Lookup } from './lookups.ts';

const SHARE = 0.25;
/** An answer that waits asks in each tick. One that has not asked for this time is over. */
const ABSENT_MS = 500;
/** After this multiple of its expected time, a request has found no engine, and no longer holds up the other answers. */
const OVERDUE = 12;

export class ParserTime {
  /** The number of healthy engines. Only a relay with affinity knows it, so the others assume the worst. */
  engines = 1;
  /** The requests without a reply, and when they were sent. */
  readonly #open = new Map<Lookup, MonoMs>();
  /** The waiting answers in the order of their arrival, and when each last asked. */
  readonly #waiting = new Map<object, MonoMs>();
  #freeMs = monoMs(0);
  /** The engines' time is charged up to here. */
  #chargedMs = monoMs(0);

  /** Returns true if it is the turn of this answer. */
  allows(answer: object, nowMs: MonoMs): boolean {
    this.#waiting.set(answer, nowMs);
    if (nowMs < this.#freeMs) return false;
    let ahead = this.#open.size;
    for (const [other, askedMs] of this.#waiting) {
      if (other === answer || ahead >= this.engines) break;
      if (nowMs - askedMs < ABSENT_MS) ahead++;
      else this.#waiting.delete(other);
    }
    return ahead < this.engines;
  }

  /** Call it for each request, also for one that did not wait for its turn. */
  start(answer: object, lookup: Lookup, nowMs: MonoMs): void {
    this.#waiting.delete(answer);
    this.#open.set(lookup, nowMs);
  }

  /** Charges the time of the requests that have their reply, even if their client has left. */
  settle(nowMs: MonoMs): void {
    for (const [lookup, sentMs] of this.#open) {
      if (lookup.reply === undefined && nowMs - sentMs < OVERDUE * lookup.expectedMs) continue;
      this.#open.delete(lookup);
      if (lookup.reply === undefined) continue;
      // Requests that overlap wait for each other inside an engine, and that time must count only once.
      const fromMs = monoMs(Math.max(this.#chargedMs, sentMs));
      const ownMs = Math.min(lookup.durationMs / this.engines, nowMs - fromMs);
      this.#freeMs = after(monoMs(Math.max(this.#freeMs, sentMs)), (ownMs * lookup.copies) / SHARE);
      this.#chargedMs = after(fromMs, ownMs);
    }
  }
}
