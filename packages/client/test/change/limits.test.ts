import { scalingText } from '@synkti/core/scaling/text';
import type { ScalingSpec, Spec } from '@synkti/core/spec/spec';
import { specOf } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import { describe, expect, it } from 'vitest';
import { limitsPlan, type ScaleRequest } from '../../src/change/scale.ts';
import type { Cluster } from '../../src/cluster/open.ts';
import { NOW_MS, opsNode, view } from '../scene.ts';

const scaling: ScalingSpec = {
  min: 2,
  max: 20,
  targets: [{ metric: 'concurrency', perNode: 8 }],
  scaleOutCooldownMs: 5_000,
  scaleInCooldownMs: 300_000,
  overprovision: 0,
  schedule: [],
};

const none: ScaleRequest = { desired: null, forMs: null, min: null, max: null, auto: false };

function planOf(request: Partial<ScaleRequest>, spec: Partial<Spec> = { scaling }) {
  const now = view([opsNode(0), opsNode(1), opsNode(2)], {}, { desired: 3, ...spec });
  return limitsPlan({ ...none, ...request }, { name: 'web', parameter: '/synkti/web/spec' } as Cluster, now);
}

describe('limitsPlan', () => {
  it('changes the limits, sets the size for a time, and ends this time', () => {
    expect(planOf({ max: 40 }).title).toBe('Scale cluster "web" to 2 to 40 slots');
    expect(planOf({ desired: 12, forMs: 7_200_000 }).title).toBe(
      'Scale cluster "web" to 12 slots until 2026-01-17 13:00:00 UTC',
    );
    const pin = { desired: 12, untilMs: wallMs(NOW_MS + 1) };
    expect(planOf({ auto: true }, { scaling: { ...scaling, pin } }).nothing).toBeNull();
    expect(planOf({ auto: true }).nothing).toBe('Cluster "web" already has these limits.');
  });

  it('explains requests that do not suit the cluster', () => {
    expect(() => planOf({ desired: 12 })).toThrow('scales with its load. Use --for 2h');
    expect(() => planOf({ desired: 1, forMs: 60_000 })).toThrow('has 2 to 20 slots, not 1');
    expect(() => planOf({ min: 30 })).toThrow('--min 30 is above the maximum of 20');
    expect(() => planOf({ min: 3 }, {})).toThrow('has a fixed number of slots');
  });
});

describe('scalingText', () => {
  it('shows the targets, the measured load, and the last change with its reason', () => {
    const sizeChange = {
      ...({ cause: 'concurrency', load: 61, headroom: 0, from: 3 } as const),
      atMs: wallMs(NOW_MS - 240_000),
      by: 'i-1',
    };
    const load = [{ metric: 'concurrency', perNode: 7.64 }] as const;
    const change = 'Last change: from 3 to 8 slots 4m ago, for 61 requests in flight.';
    expect(scalingText(specOf({ scaling, sizeChange, desired: 8 }), load, NOW_MS)).toBe(
      `Scales from 2 to 20 slots: 8 desired. Target per node: 8 requests in flight. Measured: 7.6 requests in flight. ${change}`,
    );
    expect(scalingText(specOf({ scaling, desired: 8 }), [], NOW_MS)).toMatch(/Measured: unknown\.$/);
    expect(scalingText(specOf(), load, NOW_MS)).toBe('');
  });
});
