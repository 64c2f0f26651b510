import { expect, it } from 'vitest';
import { systemClock } from '../clock.ts';

it('returns whole milliseconds, because slot records contain them', () => {
  const clock = systemClock();
  const times = Array.from({ length: 100 }, clock).flatMap(({ nowMs, wallMs }) => [nowMs, wallMs]);
  expect(times.filter((ms) => !Number.isInteger(ms))).toEqual([]);
});
