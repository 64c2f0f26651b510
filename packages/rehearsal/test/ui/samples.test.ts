import { describe, expect, it } from 'vitest';
import { Samples } from '../../src/ui/samples.ts';

describe('the time axis of a rehearsal', () => {
  it('has one value per second, also after a delay', () => {
    const samples = new Samples(5_000);
    expect(samples.axis).toBeNull();
    const taken = [5_900, 6_100, 6_350, 9_000].map((ms) =>
      samples.sample(ms, { sent: (ms - 5_000) / 10, failed: ms > 8_000 ? 2 : 0 }, ms > 8_000 ? 5 : 6),
    );
    expect(taken).toEqual([false, true, false, true]);
    expect(samples.axis).toMatchObject({
      startMs: 5_000,
      endMs: 35_000,
      requests: [100, 100, 100, 100],
      failed: [0, 2, 0, 0],
      healthy: [6, 5, 5, 5],
    });
    expect(samples.axis?.ticks.map(({ text }) => text)).toEqual(['0 s', '10 s', '20 s']);
  });

  it('shows the last five minutes', () => {
    const samples = new Samples(0);
    for (let second = 1; second <= 400; second++) samples.sample(second * 1_000, null, second);
    const axis = samples.axis;
    expect([axis?.startMs, axis?.endMs, axis?.healthy.length, axis?.healthy[0]]).toEqual([100_000, 400_000, 300, 101]);
    expect(axis?.requests[0]).toBeNull();
    expect(axis?.ticks.map(({ text }) => text)).toEqual(['120 s', '180 s', '240 s', '300 s', '360 s']);
  });
});
