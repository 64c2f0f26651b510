import { expect, it } from 'vitest';
import { surgeWithinLimits } from '../../release/surge.ts';
import { DEFAULT_SCALING } from '../../spec/spec.ts';
import { specOf } from '../fixtures.ts';

const scalingOf = (max: number) => ({
  ...DEFAULT_SCALING,
  min: 1,
  max,
  targets: [{ metric: 'cpu', perNode: 50 } as const],
  overprovision: 0,
  schedule: [],
});

it.each([
  [100, 25, 25],
  [10, 25, 3],
  [3, 1, 1],
  [3, 100, 3],
  [0, 100, 1],
])('%i nodes with a surge of %s percent are replaced %i at a time', (desired, maxSurgePercent, expected) => {
  expect(surgeWithinLimits(specOf({ desired, deployment: { maxSurgePercent } }))).toBe(expected);
});

it.each([
  [20, 5],
  [13, 3],
  [10, 1],
])('ten nodes with a maximum of %i are replaced %i at a time', (max, expected) => {
  expect(surgeWithinLimits(specOf({ desired: 10, scaling: scalingOf(max), deployment: { maxSurgePercent: 50 } }))).toBe(
    expected,
  );
});
