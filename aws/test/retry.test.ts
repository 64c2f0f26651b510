import { MIB } from '@synkti/core/units';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { NODE_RETRIES, StallDetector, withRetries } from '../retry.ts';

describe('a silent request of a node', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  function watch(detector: StallDetector, bytes: number, progress = () => 0) {
    const startMs = Date.now();
    const request = {
      stalledAfterMs: null as number | null,
      ...detector.watch(NODE_RETRIES.stallMs, bytes, progress, () => {
        request.stalledAfterMs ??= Date.now() - startMs;
      }),
    };
    return request;
  }

  it.each([
    ['without a body', 0, 0, 2_000],
    ['with a part', 8 * MIB, 0, 10_000],
    ['beside another part', 8 * MIB, 1, 18_000],
    ['beside many parts', 8 * MIB, 15, 60_000],
  ])('%s has stalled after its limit', (_, bytes, others, limitMs) => {
    const detector = new StallDetector();
    const request = watch(detector, bytes);
    for (let n = 0; n < others; n++) watch(detector, 8 * MIB);
    vi.advanceTimersByTime(100_000);
    expect(request.stalledAfterMs).toBe(limitMs);
  });

  it.each([
    ['a later one of its size has succeeded', 8 * MIB, true, 10_000],
    ['only a smaller one has succeeded', MIB, true, 60_000],
    ['a later one has failed', 8 * MIB, false, 60_000],
  ])('on a busy link has stalled after its limit, if %s', (_, bytes, hasSucceeded, limitMs) => {
    const detector = new StallDetector();
    const earlier = watch(detector, 8 * MIB);
    const request = watch(detector, 8 * MIB);
    watch(detector, 100 * MIB);
    earlier.stop(true);
    watch(detector, bytes).stop(hasSucceeded);
    vi.advanceTimersByTime(100_000);
    expect([earlier.stalledAfterMs, request.stalledAfterMs]).toEqual([null, limitMs]);
  });

  it('has not stalled as long as it makes progress', () => {
    const startMs = Date.now();
    const request = watch(new StallDetector(), 0, () => Math.floor(Math.min(Date.now() - startMs, 600_000) / 1_500));
    vi.advanceTimersByTime(700_000);
    expect(request.stalledAfterMs).toBe(602_000);
  });
});

it('doubles the limit for silence after each stall, but not after other errors', async () => {
  const codes = ['SlowDown', ...Array<string>(5).fill('ETIMEDOUT')];
  const limits: number[] = [];
  const policy = { ...NODE_RETRIES, longestDelayMs: 1 };
  await withRetries({ policy, kind: 'write', signal: new AbortController().signal }, async (stallMs) => {
    const code = codes[limits.push(stallMs) - 1];
    if (code !== undefined) throw Object.assign(new Error(code), { code });
  });
  expect(limits).toEqual([2_000, 2_000, 4_000, 8_000, 16_000, 32_000, 32_000]);
});
