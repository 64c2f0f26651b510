import { describe, expect, it } from 'vitest';
import { LONG } from '../../../../campaign.js';
import type { TaskPlan } from '../../../../dst/tasks/plan.js';
import { TaskWorld } from '../../../../dst/tasks/world.js';

const MINUTE = 60_000;

/** Agents with the intervals of a real cluster, and a model of S3 without faults. */
const calm = (nodes: number, tasks: number, workMs: (i: number) => number): TaskPlan => ({
  nodes,
  memoryMiB: 4_000,
  maxTasks: 4,
  leaseMs: MINUTE,
  preset: 'lan',
  tasks: Array.from({ length: tasks }, (_, i) => ({
    atMs: 10_000,
    id: `t-${i}`,
    memoryMiB: 500,
    priority: i % 10,
    retries: 0,
    intervalMs: null,
    checkpoints: false,
    notify: 'none',
    stopTimeoutMs: 1_000,
    behavior: { workMs: workMs(i), markerMs: 0, exit: 0, deadly: false, graceful: true },
  })),
  lostReply: 0,
  lostCall: 0,
  throttle: 0,
  slow: 0,
  slowMs: 1_000,
  lostNote: 0,
  uploadMs: 50,
  uploadFails: 0,
  events: [],
  stormMs: 30 * MINUTE,
});

const requests = (world: TaskWorld): number => [...world.s3.requests.values()].reduce((sum, n) => sum + n, 0);

describe('the number of S3 requests', () => {
  const works: readonly (readonly [what: string, workMs: (i: number) => number])[] = [
    ['of a second', () => 1_000],
    ['of 1 to 20 s', (i) => 1_000 + (i % 20) * 1_000],
  ];
  it.each(works)('is about 4 per task when 20 agents run 1,000 tasks %s', { skip: !LONG }, (_, workMs) => {
    // The number depends on how often nodes claim the same task.
    const SEEDS = 4;
    let all = 0;
    for (let seed = 1; seed <= SEEDS; seed++) {
      const world = new TaskWorld(seed, { plan: calm(20, 1_000, workMs) });
      world.begin();
      for (let i = 0; i < 300 && world.checkers.completed.size < 1_000; i++) world.runUntil(world.queue.nowMs + 2_000);
      const claimed = requests(world);
      const lists = world.s3.requests.get('list') ?? 0;
      // Archiving counts, but not the polls of agents that are idle by now.
      world.runUntil(world.queue.nowMs + 3 * MINUTE);
      const cleared = requests(world) - claimed - ((world.s3.requests.get('list') ?? 0) - lists);
      expect(world.checkers.settled()).toBe(true);
      all += claimed + cleared;
    }
    expect(all / SEEDS / 1_000).toBeLessThanOrEqual(4);
  });

  it.each([1, 20])('is at most 2 per minute and agent when %i agents are idle', (nodes) => {
    const world = new TaskWorld(1, { plan: calm(nodes, 0, () => 0) });
    world.begin();
    world.runUntil(5 * MINUTE);
    const before = requests(world);
    world.runUntil(65 * MINUTE);
    const rate = (requests(world) - before) / 60 / nodes;
    expect(rate).toBeLessThanOrEqual(2);
    expect(rate).toBeGreaterThan(1);
  });
});
