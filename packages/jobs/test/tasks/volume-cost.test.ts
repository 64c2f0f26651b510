import { executionCost, NO_PRICES } from '@synkti/client/prices';
import { volumeUsdPerHour } from '@synkti/core/billing';
import { withOwnAttempt } from '@synkti/core/tasks/worker/running/next-lease';
import { Bench, OPTIONS, task } from '@synkti/core/test/tasks/worker/bench';
import { LEASE } from '@synkti/core/test/tasks/worker/samples';
import { HOUR_MS } from '@synkti/core/units';
import { expect, it } from 'vitest';

it('prices the size of a gp3 volume, and the speed beyond the free one', () => {
  expect(730 * volumeUsdPerHour({ sizeGiB: 500, iops: 3_000, throughput: 125 })).toBeCloseTo(40);
  expect(730 * volumeUsdPerHour({ sizeGiB: 500, iops: 4_000, throughput: 1_000 })).toBeCloseTo(40 + 5 + 35);
});

it.each([
  [{ diskGiB: 100 }, 0.05],
  [{}, 0],
])('charges a task with %o for its share of the volume', (change, usd) => {
  const identity = { ...OPTIONS.identity, lifecycle: 'on-demand', volumeUsdPerHour: 0.1 } as const;
  const { state } = new Bench({ identity, capacity: { ...OPTIONS.capacity, diskGiB: 400 } });
  const [attempt] = withOwnAttempt(state, { ...LEASE, attempts: [] }, task('a', change)).attempts;
  if (attempt === undefined) throw new Error('The lease has no attempt.');
  const prices = { ...NO_PRICES, onDemand: new Map([[identity.instanceType, 1]]) };
  expect(executionCost(attempt, attempt.startedMs + 2 * HOUR_MS, prices)).toBeCloseTo(2 * attempt.share + usd);
});
