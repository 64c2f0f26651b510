import { LEASES, OPEN, SUBMITTED } from '@synkti/core/tasks/queue/keys';
import { describe, expect, it } from 'vitest';
import { play } from './story/play.ts';
import { computing } from './world/program.ts';
import type { World } from './world/world.ts';

const MINUTE = 60_000;

/** Agents with the intervals of a real cluster, and a model of S3 without faults. Only the workers send requests. */
async function calm(seed: number, nodes: number, until: string) {
  let [usagePuts, submissionReads] = [0, 0];
  const story = `cluster nodes=${nodes} tasks=4 task-memory=4000\naws boot=0s lag=0s functions=requests\n${until} stop`;
  const world = await play(story, {
    seed,
    tamperWithWorker(effect) {
      if (effect.type === 'store' && effect.call.op === 'put' && effect.call.key.includes('/usage/')) usagePuts++;
      if (effect.type === 'store' && effect.call.op === 'get' && effect.call.key === SUBMITTED) submissionReads++;
      return [effect];
    },
  });
  return { world, usagePuts: () => usagePuts, submissionReads: () => submissionReads };
}

const requests = (world: World): number => [...world.s3.requests.values()].reduce((sum, n) => sum + n, 0);
const runFor = (world: World, ms: number): Promise<void> => world.checks.runUntil(world.queue.nowMs + ms);

describe('the number of S3 requests', () => {
  const works: readonly (readonly [what: string, workMs: (i: number) => number])[] = [
    ['of a second', () => 1_000],
    ['of 1 to 20 s', (i) => 1_000 + (i % 20) * 1_000],
  ];
  const title = 'is about 4 per task when 20 agents run 1,000 tasks %s';
  it.each(works)(title, async (_, workMs) => {
    // The number depends on how often nodes claim the same task.
    const SEEDS = 4;
    let all = 0;
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { world, usagePuts, submissionReads } = await calm(seed, 20, '10s');
      const taskOf = (i: number) => ({ id: `t-${i}`, memory: 500, priority: i % 10, command: computing(workMs(i)) });
      world.tasks.place(Array.from({ length: 1_000 }, (_, i) => taskOf(i)));
      for (let i = 0; i < 300 && world.tasks.open.size > 0; i++) await runFor(world, 2_000);
      const lists = world.s3.requests.get('list') ?? 0;
      // Archiving counts, but not the polls of agents that are idle by now.
      await runFor(world, 3 * MINUTE);
      const idlePolls = (world.s3.requests.get('list') ?? 0) - lists;
      expect([...world.s3.under(OPEN), ...world.s3.under(LEASES)]).toEqual([]);
      expect(usagePuts()).toBe(0);
      // The reads that look for submissions depend on the time, and not on the tasks.
      expect(submissionReads()).toBeLessThanOrEqual((20 * 30 * world.queue.nowMs) / MINUTE);
      all += requests(world) - idlePolls - submissionReads();
    }
    expect(all / SEEDS / 1_000).toBeLessThanOrEqual(4);
  });

  it.each([{}, { cpus: 1 }])('is 0 for the usage of a task with %o, because its lease has it', async (options) => {
    const { world, usagePuts } = await calm(1, 1, '10s');
    world.tasks.place([{ id: 'long', command: computing(10 * MINUTE), ...options }]);
    await runFor(world, 12 * MINUTE);
    expect([world.tasks.open.size, usagePuts()]).toEqual([0, 0]);
  });

  it.each([1, 20])('is at most 2 per minute and agent, and 30 reads, when %i agents are idle', async (nodes) => {
    const { world, submissionReads } = await calm(1, nodes, '5m');
    const [before, readsBefore] = [requests(world), submissionReads()];
    await runFor(world, 60 * MINUTE);
    const reads = submissionReads() - readsBefore;
    expect(reads / 60 / nodes).toBeCloseTo(30, 1);
    const rate = (requests(world) - before - reads) / 60 / nodes;
    expect(rate).toBeLessThanOrEqual(2);
    expect(rate).toBeGreaterThan(1);
  });
});
