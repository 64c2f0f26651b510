/** One step of a node: the time at which it runs, the effects that it collects, and when the next step is due. */

import type { LogFields, LogLevel } from '../log.ts';
import { after, type Context, type MonoMs, monoMs, NEVER, type Rng, type WallMs } from '../time.ts';
import type { NodeEffect } from './port.ts';

/** Earlier than any real time. As a due time, it means "as soon as possible". */
export const LONG_AGO = monoMs(Number.NEGATIVE_INFINITY);

/**
 * A node has no timers. A controller keeps a due time in the state, and checks it with `scheduleIfFuture` in every
 * step. Wake-ups do not carry over to the next step, so a due time that is no longer checked is cancelled.
 */
export class Step implements Context {
  readonly nowMs: MonoMs;
  readonly wallMs: WallMs;
  readonly rng: Rng;
  readonly effects: NodeEffect[] = [];
  /** The earliest wake-up that was scheduled in this step. */
  wakeMs: MonoMs = NEVER;

  constructor({ nowMs, wallMs, rng }: Context) {
    this.nowMs = nowMs;
    this.wallMs = wallMs;
    this.rng = rng;
  }

  emit(effect: NodeEffect): void {
    this.effects.push(effect);
  }

  log(level: LogLevel, code: string, fields: LogFields): void {
    this.emit({ type: 'log', level, code, fields });
  }

  /** Schedules a wake-up after `durationMs`, and returns its time. */
  wakeIn(durationMs: number): MonoMs {
    const dueMs = after(this.nowMs, durationMs);
    this.scheduleIfFuture(dueMs);
    return dueMs;
  }

  /** If `dueMs` is in the future, schedules a wake-up and returns true. Returns false once that time has come. */
  scheduleIfFuture(dueMs: MonoMs): boolean {
    if (dueMs <= this.nowMs) return false;
    if (dueMs < this.wakeMs) this.wakeMs = dueMs;
    return true;
  }
}
