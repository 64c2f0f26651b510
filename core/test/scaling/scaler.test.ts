import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createScaler, limitsAt, type NodeLoad, sizeFromZero, stepScaler } from '../../scaling/scaler.ts';
import type { ScalingSpec } from '../../spec/spec.ts';
import { wallMs } from '../../time.ts';
import { at } from '../fixtures.ts';

const scalingOf = (change: Partial<ScalingSpec> = {}): ScalingSpec => ({
  min: 1,
  max: 40,
  targets: [{ metric: 'concurrency', perNode: 10 }],
  scaleOutCooldownMs: 5_000,
  scaleInCooldownMs: 60_000,
  overprovision: 0,
  schedule: [],
  ...change,
});

interface Run {
  readonly scaling?: Partial<ScalingSpec>;
  readonly desired: number;
  readonly seconds: number;
  /** The reports of all nodes at a time. The default divides `load` equally. */
  readonly reports?: (second: number, desired: number) => readonly NodeLoad[];
  readonly load?: (second: number) => number;
  readonly headroom?: number;
}

/** Runs the scaler once per second. New nodes serve immediately. Returns the changes as `second: size`. */
function sizesOf({ scaling, desired: first, seconds, reports, load = () => 0, headroom = 0 }: Run): string[] {
  const scaler = createScaler();
  const changes: string[] = [];
  let desired = first;
  for (let second = 0; second <= seconds; second++) {
    const loads = reports?.(second, desired) ?? Array.from({ length: desired }, () => [load(second) / desired]);
    const view = { scaling: scalingOf(scaling), desired, loads, unreported: desired - loads.length, headroom };
    const resize = stepScaler(scaler, view, at(1_000 * second));
    if (resize === null) continue;
    desired = resize.desired;
    changes.push(`${second}: ${desired}`);
  }
  return changes;
}

describe('the scaler', () => {
  it('grows to the full need of a threefold load after the cooldown', () => {
    expect(sizesOf({ desired: 3, seconds: 50, load: (second) => (second < 20 ? 30 : 90) })).toEqual(['25: 9']);
  });

  it('keeps new nodes for the cooldown', () => {
    const scaling = { scaleInCooldownMs: 300_000 };
    const load = (second: number): number => (second < 310 ? 30 : 90);
    expect(sizesOf({ scaling, desired: 3, seconds: 900, load })).toEqual(['315: 9']);
  });

  it('grows for the expected load while the load rises', () => {
    const grow = (second: number): number => 30 + Math.min(60, Math.max(0, second - 40));
    expect(sizesOf({ desired: 3, seconds: 200, load: grow })).toEqual(['49: 4', '60: 5', '71: 7', '93: 10']);
  });

  it('ignores a peak and a pause that are shorter than the cooldowns', () => {
    expect(sizesOf({ desired: 3, seconds: 60, load: (second) => (second >= 20 && second < 25 ? 300 : 29) })).toEqual(
      [],
    );
    expect(sizesOf({ desired: 3, seconds: 300, load: (second) => (second % 50 < 40 ? 5 : 29) })).toEqual([]);
  });

  it('shrinks after the cooldown to the highest need in it', () => {
    const load = (second: number): number => (second < 10 ? 100 : second < 40 ? 60 : 20);
    expect(sizesOf({ desired: 10, seconds: 200, load })).toEqual(['72: 7', '96: 6', '102: 3']);
  });

  it('reaches a size that fits and then keeps it, at any constant load', () => {
    fc.assert(
      fc.property(fc.double({ min: 0, max: 350, noNaN: true }), fc.integer({ min: 1, max: 40 }), (load, desired) => {
        const changes = sizesOf({ desired, seconds: 200, load: () => load });
        const last = Number(changes.at(-1)?.split(': ')[1] ?? desired);
        expect(load / last).toBeLessThanOrEqual(11.000_001);
        const sizes = [desired, ...changes.map((change) => Number(change.split(': ')[1]))];
        const turns = sizes.filter(
          (size, i) => i > 1 && size > (sizes[i - 1] ?? 0) !== (sizes[i - 1] ?? 0) > (sizes[i - 2] ?? 0),
        );
        expect(turns).toEqual([]);
      }),
      { numRuns: 60 },
    );
  });

  it('never shrinks because of missing reports', () => {
    expect(sizesOf({ desired: 8, seconds: 300, reports: () => [] })).toEqual([]);
    expect(sizesOf({ desired: 8, seconds: 300, reports: () => Array.from({ length: 8 }, () => [null]) })).toEqual([]);
    // Three idle nodes report. The other five count as fully loaded.
    expect(sizesOf({ desired: 8, seconds: 300, reports: () => [[0], [0], [0]] })).toEqual([]);
    expect(sizesOf({ desired: 8, seconds: 90, reports: () => [[0], [0], [0], [0], [0], [0]] })).toEqual(['60: 2']);
  });

  it('grows with the known part of the load', () => {
    expect(sizesOf({ desired: 4, seconds: 9, reports: () => [[40], [40]] })).toEqual(['5: 8']);
  });

  it('limits the growth, because requests pile up on overloaded nodes', () => {
    expect(sizesOf({ desired: 2, seconds: 9, reports: () => [[900], [900]] })).toEqual(['5: 8']);
  });

  it('uses the largest result of several targets', () => {
    const targets = [
      { metric: 'requests', perNode: 100 },
      { metric: 'cpu', perNode: 50 },
    ] as const;
    const reports = (_: number, desired: number) =>
      Array.from({ length: desired }, () => [240 / desired, 400 / desired]);
    expect(sizesOf({ scaling: { targets }, desired: 4, seconds: 9, reports })).toEqual(['5: 8']);
  });

  it('keeps additional nodes after interruptions', () => {
    expect(sizesOf({ desired: 4, seconds: 9, load: () => 38, headroom: 2 })).toEqual(['5: 6']);
  });

  it('scales with the queue, down to zero', () => {
    const scaling = { min: 0, targets: [{ metric: 'tasks', perNode: 4 }] } as const;
    const tasks = (second: number): number => (second < 30 ? 17 : second < 60 ? 1 : 0);
    const reports = (second: number) => [[tasks(second)], [null]];
    expect(sizesOf({ scaling, desired: 2, seconds: 200, reports })).toEqual(['5: 5', '90: 1', '120: 0']);
  });

  it('follows the limits, the schedule, and the number that a user has set', () => {
    const minute = (at(0).wallMs / 60_000) % 1_440;
    const schedule = [{ fromMinute: minute, toMinute: minute + 1, min: 12 }];
    expect(sizesOf({ scaling: { schedule }, desired: 3, seconds: 130, load: () => 25 })).toEqual(['0: 12', '60: 3']);
    const pin = { desired: 9, untilMs: wallMs(at(0).wallMs + 30_000) };
    expect(sizesOf({ scaling: { pin }, desired: 3, seconds: 100, load: () => 25 })).toEqual(['0: 9', '60: 3']);
    expect(sizesOf({ scaling: { min: 4 }, desired: 3, seconds: 3 })).toEqual(['0: 4']);
    expect(sizesOf({ scaling: { max: 5 }, desired: 3, seconds: 9, load: () => 90 })).toEqual(['5: 5']);
  });
});

describe('limitsAt', () => {
  it('uses the days and minutes in UTC', () => {
    const scaling = scalingOf({ schedule: [{ days: [1, 5], fromMinute: 480, toMinute: 1_080, min: 10 }] });
    const minAt = (time: string): number => limitsAt(scaling, wallMs(Date.parse(time))).min;
    // 18 December 2026 is a Friday.
    expect(minAt('2026-12-18T07:59:59Z')).toBe(1);
    expect(minAt('2026-12-18T08:00:00Z')).toBe(10);
    expect(minAt('2026-12-18T18:00:00Z')).toBe(1);
    expect(minAt('2026-12-19T12:00:00Z')).toBe(1);
    expect(minAt('2026-12-21T12:00:00Z')).toBe(10);
  });
});

describe('sizeFromZero', () => {
  const scaling = scalingOf({ min: 0, max: 5, targets: [{ metric: 'tasks', perNode: 4 }] });
  const now = at(0).wallMs;

  it('starts as many nodes as the queue needs', () => {
    expect(sizeFromZero(scaling, 0, now)).toBeNull();
    expect(sizeFromZero(scaling, 1, now)?.desired).toBe(1);
    expect(sizeFromZero(scaling, 9, now)).toEqual({ desired: 3, cause: 'tasks', load: 9, headroom: 0 });
    expect(sizeFromZero(scaling, 999, now)?.desired).toBe(5);
  });

  it('starts the minimum and the number that a user has set', () => {
    expect(sizeFromZero({ ...scaling, min: 2 }, 0, now)?.desired).toBe(2);
    const pin = { desired: 3, untilMs: wallMs(now + 1) };
    expect(sizeFromZero({ ...scaling, pin }, 0, now)).toMatchObject({ desired: 3, cause: 'pin' });
  });
});
