/** test/dst/stories/deadlines.txt plays these decisions in whole clusters. */
import { expect, it } from 'vitest';
import { withoutSpotRefusals } from '../../scaling/refused-sizes.ts';
import { launchedForTask } from '../../slots/task-launch.ts';
import type { RefusedSize } from '../../spec/obstacles.ts';
import type { Spec } from '../../spec/spec.ts';
import { wallMs } from '../../time.ts';
import { specOf } from '../fixtures.ts';

const withFallbackAfter = (onDemandAfter: number | null): Spec =>
  specOf({ launch: { ...specOf().launch, onDemandAfter, onDemandBase: 1 } });

it.each<[string, string, number, number, number | null, string | undefined]>([
  ['a Spot node', 'spot', 1, 0, null, undefined],
  ['the base', 'on-demand', 0, 0, null, undefined],
  ['a fallback', 'on-demand', 1, 3, 3, undefined],
  ['an attempt that is usually Spot', 'on-demand', 1, 0, 3, 'deadline-or-flag'],
  ['a cluster without the fallback', 'on-demand', 1, 3, null, 'deadline'],
])('tells whether a task has made a node On-Demand: %s', (_, lifecycle, slot, attempt, after, reason) => {
  const slotLaunch = { slot, generation: 1, attempt };
  expect(launchedForTask(withFallbackAfter(after), { lifecycle, slotLaunch })).toBe(reason);
});

it('lets a deadline ignore only the refusals that say nothing about On-Demand', () => {
  const size = { vCpus: 4, memoryMiB: 8192, gpus: 0, gpuMemoryMiB: 0 };
  const known = { size, sinceMs: wallMs(0), atMs: wallMs(0) };
  const shortage: RefusedSize = { ...known, kind: 'capacity', code: 'InsufficientInstanceCapacity' };
  const spotQuota: RefusedSize = { ...known, kind: 'quota', code: 'MaxSpotInstanceCountExceeded' };
  const onDemandQuota: RefusedSize = { ...known, kind: 'quota', code: 'VcpuLimitExceeded' };
  const both = { ...shortage, mixed: { capacity: shortage.code, quota: onDemandQuota.code } };
  const refusedSizes = [shortage, spotQuota, onDemandQuota, both];
  const kept = (after: number | null) =>
    withoutSpotRefusals({ ...withFallbackAfter(after), refusedSizes }).refusedSizes;
  expect(kept(null)).toEqual([onDemandQuota, both]);
  expect(kept(3)).toEqual(refusedSizes);
});
