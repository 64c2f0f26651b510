/** Turns recorded Spot capacity into the lines of a story. */
import type { Trace } from '@synkti/simulator';
import { timeText } from './words.ts';

interface Times {
  readonly durationMs: number;
  readonly noticeMs: number;
}

/** As in the simulator, a zone's nodes get their notices before it loses its capacity, and later nodes get a shorter one. */
export function faultsOf(
  { data, gapMs }: Trace,
  zone: string,
  startTick: number,
  { durationMs, noticeMs }: Times,
): string[] {
  const isUp = (tick: number): boolean => (data[(startTick + tick) % data.length] ?? 0) > 0;
  const lines: string[] = [];
  for (let tick = 0; tick * gapMs < durationMs; tick++) {
    if (isUp(tick) || (tick > 0 && !isUp(tick - 1))) continue;
    let end = tick;
    while (!isUp(end) && end * gapMs < durationMs) end++;
    const atMs = tick * gapMs;
    lines.push(
      `${timeText(Math.max(0, atMs - noticeMs))} reclaim zone=${zone} notice=${timeText(noticeMs)}`,
      `${timeText(atMs)} shortage spot zone=${zone} for=${timeText((end - tick) * gapMs)}`,
      `${timeText(atMs)} reclaim zone=${zone} notice=0s`,
    );
  }
  return lines;
}
