import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { exchangeIntervalMs, GOSSIP_PRESETS, probeIntervalMs, retransmitLimit } from '../../gossip/config.ts';
import { adjustAwareness, scaled } from '../../gossip/state.ts';
import { Suspicion } from '../../gossip/suspicion.ts';
import { after, monoMs } from '../../time.ts';

const { lan, local } = GOSSIP_PRESETS;

describe('the timeout of a suspicion', () => {
  it.each([
    [10, 4_000, 24_000],
    [100, 8_000, 48_000],
    [1_000, 12_000, 72_000],
  ])('with %i members is %i ms with confirmations and %i ms without', (n, min, max) => {
    const suspicion = new Suspicion(lan, n, 1, 'a', monoMs(0));
    expect(suspicion.deadlineMs).toBe(max);
    expect(suspicion.confirm('b')).toBe(true);
    expect(suspicion.deadlineMs).toBe(Math.round(max - ((max - min) * Math.log(2)) / Math.log(3)));
    expect(suspicion.confirm('c')).toBe(true);
    expect(suspicion.deadlineMs).toBe(min);
    expect(suspicion.confirm('d')).toBe(false);
  });

  it('counts each accuser once', () => {
    const suspicion = new Suspicion(lan, 10, 1, 'a', monoMs(0));
    expect(suspicion.confirm('a')).toBe(false);
    expect(suspicion.deadlineMs).toBe(24_000);
  });

  it('is short when no other member can confirm', () => {
    expect(new Suspicion(lan, 3, 1, 'a', monoMs(0)).deadlineMs).toBe(4_000);
  });

  it('is extended by the time that the node was paused', () => {
    const suspicion = new Suspicion(lan, 10, 1, 'a', monoMs(0));
    suspicion.startMs = after(suspicion.startMs, 5_000);
    expect(suspicion.deadlineMs).toBe(29_000);
  });
});

describe('local health', () => {
  it('stays within its limits and extends the probe times', () => {
    fc.assert(
      fc.property(fc.array(fc.integer({ min: -5, max: 5 })), (deltas) => {
        const state = { awareness: 0, config: { ...lan, awarenessMax: 8 } };
        for (const delta of deltas) {
          adjustAwareness(state, delta);
          expect(scaled(state, 100)).toBeGreaterThanOrEqual(100);
          expect(scaled(state, 100)).toBeLessThanOrEqual(800);
        }
      }),
    );
  });

  it('is disabled when the maximum is 1', () => {
    const state = { awareness: 0, config: { ...lan, awarenessMax: 1 } };
    adjustAwareness(state, 9);
    expect(state.awareness).toBe(0);
  });
});

describe('gossip constants', () => {
  it('repeat an update as often as memberlist does', () => {
    expect([1, 9, 10, 99, 100].map((n) => retransmitLimit(lan, n))).toEqual([4, 4, 8, 8, 12]);
  });

  it('halve the probe interval in small clusters', () => {
    expect([2, 10, 15, 20, 1_000].map((n) => probeIntervalMs(lan, n))).toEqual([500, 500, 750, 1_000, 1_000]);
  });

  it('increase the exchange interval in large clusters', () => {
    expect([1, 32, 33, 64, 65, 100].map((n) => exchangeIntervalMs(lan, n) / 1_000)).toEqual([30, 30, 60, 60, 90, 90]);
  });

  it.each([lan, local])('leave enough time for a nack', (config) => {
    expect(config.probeDeadlineMs).toBeGreaterThanOrEqual(config.probeTimeoutMs * 1.8);
  });
});
