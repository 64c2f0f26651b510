import { expect, it } from 'vitest';
import { NO_SAVES, patienceMs, withSnapshot } from '../../tasks/save-budget.ts';

/** Plays a program that works and saves in turn, and returns what its saves have cost. */
function play(stepMs: number, snapshotMs: number, steps: number) {
  let [costs, workMs, held] = [NO_SAVES, 0, 0];
  for (let step = 0; step < steps; step++) {
    workMs += stepMs;
    const patience = patienceMs(costs, workMs + costs.waitedMs, Number.POSITIVE_INFINITY, false);
    if (patience > 0) costs = withSnapshot(costs, snapshotMs, patience, workMs + costs.waitedMs);
    if (patience >= snapshotMs) held++;
    expect(costs.waitedMs).toBeLessThanOrEqual(10_000 + workMs / 10);
  }
  return { ...costs, held };
}

it.for([
  ['20 quick saves', 0, 50, 20, 20],
  ['20 saves on a busy machine', 0, 400, 20, 20],
  ['300 saves a second', 3, 5, 10_000, 200],
  ['50,000 files', 100, 5_000, 3_000, 2],
  ['a slow snapshot after each hour', 3_600_000, 120_000, 10, 10],
] as const)('keeps the promised cost, and still takes snapshots, with %s', ([, stepMs, snapshotMs, steps, least]) => {
  expect(play(stepMs, snapshotMs, steps).held).toBeGreaterThanOrEqual(least);
});

it('skips no save of a program that was told to stop, or whose last snapshot is an interval old', () => {
  const costs = { count: 1_000, waitedMs: 90_000, lastMs: 90_000, endedMs: 100_000 };
  const after = (ms: number, isUrgent = false) => patienceMs(costs, 100_000 + ms, 10_000, isUrgent);
  expect([after(9_999), after(10_000), after(0, true)]).toEqual([0, 600_000, 120_000]);
});
