import { seededRng } from '@synkti/core/rng';
import { type Context, monoMs, wallMs } from '@synkti/core/time';

/** The clocks and the random numbers of this process. The decisions in core/ use no others. */
export function systemClock(): () => Context {
  const rng = seededRng(`${process.pid}:${Date.now()}:${performance.now()}`);
  return () => ({ nowMs: monoMs(Math.floor(performance.now())), wallMs: wallMs(Date.now()), rng });
}
