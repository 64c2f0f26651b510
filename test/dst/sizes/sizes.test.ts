import { describe, expect, it } from 'vitest';
import { MINUTE_MS } from '../../../core/units.js';
import { LONG, runs } from '../../campaign.js';
import type { SizedPlan, SizedTask } from './plan.js';
import { SizedWorld } from './world.js';

const task = (cpus: number, memoryGiB: number, change: Partial<SizedTask> = {}): SizedTask => ({
  atMs: 1_000,
  cpus,
  memoryGiB,
  workMs: 4 * MINUTE_MS,
  hasCheckpoints: true,
  ...change,
});

function play(change: Partial<SizedPlan>) {
  const world = new SizedWorld(1, {
    plan: { min: 0, max: 20, maxTasks: 32, hasPricesBySize: true, tasks: [], faultRate: 0, events: [], ...change },
  });
  const { counters } = world.run();
  return { ...counters, startsOf: (index: number) => world.starts.filter((start) => start.task === index), world };
}

/** To debug a seed, run `npm run dst -- --sizes --from SEED --seeds 1 --trace`. */
describe('fault schedules with mixed sizes', () => {
  const seeds = Array.from({ length: runs(1, 30) }, (_, index) => index + 1);
  // 5: a slot that made way for a large task opened and closed in each step, so it was never removed.
  // 70: a node claimed a task without checkpoints after the last survey, and its slot was removed.
  const failed = LONG ? [5, 70] : [];
  it.each([...new Set([...seeds, ...failed])])(
    'seed %i completes all tasks within the limits, and shrinks again',
    (seed) => {
      const world = new SizedWorld(seed);
      world.run();
      expect(new Set(world.starts.map((start) => start.task)).size).toBe(world.plan.tasks.length);
    },
  );

  it('start a large task and twenty small ones from zero, all at once', () => {
    const { world, launches, startsOf } = play({ tasks: [...Array(20).fill(task(1, 1)), task(2, 100)] });
    const early = world.starts.filter(({ atMs }) => atMs < MINUTE_MS);
    expect(new Set(early.map((start) => start.task)).size).toBe(21);
    expect(startsOf(20)).toHaveLength(1);
    expect(launches).toBeLessThan(5);
  });

  it('continue a large task on a replacement of its size', { skip: !LONG }, () => {
    const { startsOf, launches } = play({ tasks: [task(2, 100)], events: [{ atMs: 100_000, type: 'interrupt' }] });
    expect(startsOf(0).map(({ agent }) => agent.size.memoryMiB)).toEqual([131_072, 131_072]);
    expect(launches).toBe(2);
  });

  it.each([
    [true, [16, 2]],
    [false, [16]],
  ])('move a small task off a large node only if it has checkpoints: %s', { skip: !LONG }, (hasCheckpoints, vCpus) => {
    const tasks = [task(15, 1, { workMs: 10_000 }), task(1, 1, { hasCheckpoints, workMs: 8 * MINUTE_MS })];
    expect(
      play({ tasks })
        .startsOf(1)
        .map(({ agent }) => agent.size.vCpus),
    ).toEqual(vCpus);
  });

  it('start a large task at the limit while small ones keep arriving', { skip: !LONG }, () => {
    const small = Array.from({ length: 47 }, (_, i) =>
      task(1, 1, { atMs: 1_000 + i * 10_000, workMs: MINUTE_MS, hasCheckpoints: false }),
    );
    const { startsOf, world } = play({
      totalVCpuMax: 32,
      tasks: [task(32, 8, { atMs: 100_000, workMs: 10_000 }), ...small],
    });
    expect(startsOf(0)[0]?.atMs).toBeLessThan(7 * MINUTE_MS);
    expect(world.starts).toHaveLength(48);
  });
});
