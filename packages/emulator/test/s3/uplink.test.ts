import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Uplink } from '../../src/s3/uplink.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Starts uploads at the same time on a link of 1,000 bytes/s, and returns when each one ended. */
async function endsOf(...uploads: readonly { bytes: number; goneAtMs?: number }[]): Promise<number[]> {
  const link = new Uplink(1_000);
  const startMs = Date.now();
  const elapsedMs = (): number => Date.now() - startMs;
  const ends = uploads.map(({ bytes, goneAtMs = Number.POSITIVE_INFINITY }) =>
    link.send(bytes, () => elapsedMs() >= goneAtMs).then(elapsedMs),
  );
  await vi.runAllTimersAsync();
  return Promise.all(ends);
}

describe('a limited link', () => {
  it('lets a small request, such as the renewal of a lease, pass a large upload', async () => {
    expect(await endsOf({ bytes: 40_000 }, { bytes: 100 })).toEqual([40_100, 200]);
  });

  it('is not faster for simultaneous uploads', async () => {
    expect(await endsOf({ bytes: 1_000 }, { bytes: 1_000 })).toEqual([2_000, 2_000]);
  });

  it('gives the share of a disconnected sender to the others', async () => {
    expect(await endsOf({ bytes: 40_000, goneAtMs: 1_000 }, { bytes: 2_000 })).toEqual([1_000, 2_500]);
  });
});
