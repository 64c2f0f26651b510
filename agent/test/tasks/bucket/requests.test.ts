import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { type BandwidthMeter, createMeters } from '../../../tasks/bucket/bandwidth.ts';
import { RequestLimiter } from '../../../tasks/bucket/requests.ts';

const PART = 8_000_000;

describe('the estimate of the upload rate', () => {
  function node() {
    const clock = { ms: 0 };
    const estimates: number[] = [];
    const meters = createMeters(
      () => clock.ms,
      (rate) => estimates.push(rate),
    );
    /** Parallel parts share the link, so those of one wave end within a few ms. */
    const transfer = (meter: BandwidthMeter, waves: number, bytesPerSecond: number, hashMs = 0) =>
      meter.trackTransfer(async () => {
        clock.ms += hashMs;
        for (let wave = 0; wave < waves; wave++) {
          const ends: (() => void)[] = [];
          for (let part = 0; part < 32; part++)
            void meter.trackRequest(PART, () => new Promise<void>((end) => ends.push(end)));
          clock.ms += (32 * PART * 1_000) / bytesPerSecond - 32;
          for (const end of ends) {
            clock.ms += 1;
            end();
            await turn();
          }
        }
      });
    return { clock, estimates, transfer, ...meters };
  }

  it('is within 10% in every reading, although parallel parts end together', async () => {
    const { estimates, transfer, uploads } = node();
    await transfer(uploads, 6, 112e6);
    expect(estimates.length).toBeGreaterThan(3);
    for (const estimate of estimates) expect(Math.abs(estimate / 112e6 - 1)).toBeLessThan(0.1);
    expect(estimates.at(-1)).toBeCloseTo(112e6, -7);
  });

  it('includes the time of the hash, and not the pauses between uploads', async () => {
    const { clock, estimates, transfer, uploads } = node();
    await transfer(uploads, 1, 256e6, 1_000);
    clock.ms += 600_000;
    await transfer(uploads, 1, 256e6, 1_000);
    expect(estimates.at(-1)).toBeCloseTo(128e6, -7);
  });

  it.each([
    { name: '10 GB on a slow link', waves: 40, bytesPerSecond: 220e6, hashMs: 12_000 },
    { name: '40 GB on a link that is as fast as the hash', waves: 160, bytesPerSecond: 1e9, hashMs: 41_000 },
  ])('still includes the hash at the end of a long upload: $name', async ({ waves, bytesPerSecond, hashMs }) => {
    const { clock, estimates, transfer, uploads } = node();
    await transfer(uploads, waves, bytesPerSecond, hashMs);
    const realRate = (waves * 32 * PART * 1_000) / clock.ms;
    expect((estimates.at(-1) ?? 0) / realRate).toBeCloseTo(1, 2);
    // A small upload must not bring back the rate without the hash.
    await uploads.trackTransfer(() =>
      uploads.trackRequest(3 * PART, async () => {
        clock.ms += (3 * PART * 1_000) / bytesPerSecond;
      }),
    );
    expect((estimates.at(-1) ?? 0) / realRate).toBeCloseTo(1, 2);
  });

  it('follows a link that becomes slower while transfers run without a pause', async () => {
    const { estimates, transfer, uploads } = node();
    await uploads.trackTransfer(async () => {
      await transfer(uploads, 100, 1e9);
      await transfer(uploads, 8, 10e6);
    });
    expect(estimates.at(-1)).toBeLessThan(12e6);
  });

  it('follows a link that becomes slower', async () => {
    const { estimates, transfer, uploads } = node();
    await transfer(uploads, 4, 1e9);
    await transfer(uploads, 4, 10e6);
    expect(estimates.at(-1)).toBeLessThan(12e6);
  });

  it('ignores a small upload, unless the link is slow', async () => {
    const { clock, estimates, uploads } = node();
    const upload = (ms: number) =>
      uploads.trackTransfer(() =>
        uploads.trackRequest(1e6, async () => {
          clock.ms += ms;
        }),
      );
    await upload(100);
    expect(estimates).toEqual([]);
    await upload(4_000);
    expect(estimates).toEqual([250_000]);
  });

  it.each([
    ['mostly reads, and does so quickly', 900e6, 1e6, []],
    ['sends more than was expected', 900e6, 300e6, [300e6]],
    ['reads slowly', 20e6, 1e6, [20e6]],
  ])('is not flattered by a save in chunks that %s', async (_, readBytes, sentBytes, expected) => {
    const { clock, estimates, uploads } = node();
    const request = async (): Promise<void> => {
      clock.ms += 1_000;
    };
    await uploads.trackTransfer(() => uploads.trackRequest(PART, request, () => ({ readBytes, sentBytes })));
    expect(estimates).toEqual(expected);
  });

  it('does not follow slow downloads, which can be those of small files', async () => {
    const { estimates, transfer, downloads } = node();
    await transfer(downloads, 1, 10e6);
    expect(estimates).toEqual([]);
  });

  it('is half of the download rate, but only until an upload is measured', async () => {
    const { estimates, transfer, uploads, downloads } = node();
    await transfer(downloads, 1, 800e6);
    expect(estimates.at(-1)).toBe(400e6);
    await transfer(uploads, 1, 50e6);
    await transfer(downloads, 1, 800e6);
    expect(estimates.at(-1)).toBeCloseTo(50e6, -7);
  });
});

describe('the limit for requests', () => {
  it('lets a small save take turns with a large one', async () => {
    const limit = new RequestLimiter(1);
    const [large, small] = [new AbortController().signal, new AbortController().signal];
    const order: string[] = [];
    const request = (signal: AbortSignal, name: string) => limit.run(signal, async () => void order.push(name));
    await Promise.all([...['1', '2', '3', '4'].map((name) => request(large, name)), request(small, 'small')]);
    expect(order).toEqual(['1', '2', 'small', '3', '4']);
  });

  it('rejects the waiting requests of a canceled save at once, and keeps its capacity', async () => {
    const limit = new RequestLimiter(1);
    const [other, canceled] = [new AbortController(), new AbortController()];
    let end = () => {};
    const running = limit.run(
      other.signal,
      () =>
        new Promise<void>((resolve) => {
          end = resolve;
        }),
    );
    const waiting = limit.run(canceled.signal, async () => 'sent');
    canceled.abort(new Error('too late'));
    await expect(waiting).rejects.toThrow('too late');
    end();
    await running;
    expect(await limit.run(other.signal, async () => 'sent')).toBe('sent');
  });
});
