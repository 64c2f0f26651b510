import { expect, it } from 'vitest';
import type { LaunchRefusal } from '../../cloud/calls.ts';
import { mixedAfter } from '../../slots/refusal.ts';

const SHORTAGE = { generation: 1, kind: 'capacity', code: 'InsufficientInstanceCapacity' } as const;
const SPOT_SHORTAGE = { ...SHORTAGE, isSpotOnly: true };
const SPOT_QUOTA = { generation: 1, kind: 'quota', code: 'MaxSpotInstanceCountExceeded' } as const;
const ON_DEMAND_QUOTA = { generation: 1, kind: 'quota', code: 'VcpuLimitExceeded' } as const;
const mixOf = ({ code }: LaunchRefusal) => ({ capacity: SHORTAGE.code, quota: code });
const MIXED = { ...ON_DEMAND_QUOTA, mixed: mixOf(ON_DEMAND_QUOTA) };

it.each<[string, LaunchRefusal, LaunchRefusal, 'spot' | 'on-demand', LaunchRefusal | null]>([
  ['no Spot capacity, and no On-Demand quota', SPOT_SHORTAGE, ON_DEMAND_QUOTA, 'on-demand', ON_DEMAND_QUOTA],
  ['no Spot quota, and no On-Demand capacity', SPOT_QUOTA, SHORTAGE, 'on-demand', SPOT_QUOTA],
  ['the next request for Spot', MIXED, SHORTAGE, 'spot', ON_DEMAND_QUOTA],
  ['two shortages', SPOT_SHORTAGE, SHORTAGE, 'on-demand', null],
  ['two quotas', SPOT_QUOTA, ON_DEMAND_QUOTA, 'on-demand', null],
  ['a quota that has been raised', MIXED, SHORTAGE, 'on-demand', null],
  ['two answers for Spot', SPOT_SHORTAGE, SPOT_QUOTA, 'spot', null],
  ['two answers for On-Demand', SHORTAGE, ON_DEMAND_QUOTA, 'on-demand', null],
])('keeps both causes only if they are of different capacity types: %s', (_, earlier, latest, type, quota) => {
  expect(mixedAfter(earlier, latest, type)).toEqual(quota === null ? undefined : mixOf(quota));
});
