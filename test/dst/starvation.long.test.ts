import { seededRng } from '@synkti/core/rng';
import { fitsBeside, fitsOnEmptyNode, isStarvingAtRank } from '@synkti/core/tasks/worker/queue/starvation';
import { WORKER_TIMINGS } from '@synkti/core/tasks/worker/timings';
import { createWorker } from '@synkti/core/tasks/worker/worker';
import { SPEC } from '@synkti/core/test/tasks/worker/samples';
import { monoMs, wallMs } from '@synkti/core/time';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { play } from './story/play.ts';
import { computing } from './world/program.ts';
import type { World } from './world/world.ts';

const { starvationMs, maxQueueAgeMs } = WORKER_TIMINGS.local;
const STREAM_MS = 90_000;
const LARGE_AT_MS = 8_000;

/** Runs an endless stream of small tasks that exceeds the nodes' capacity by half, with one large task in it. */
function playStream(seed: number, nodes: number, smallMs: number, largeMiB: number): Promise<World> {
  const everyMs = smallMs / (nodes * 4 * 1.5);
  const prepare = ({ queue, tasks }: World): void => {
    const place = (id: string, atMs: number, memory: number, workMs: number): void =>
      queue.at(atMs, () => tasks.place([{ id, memory, command: computing(workMs) }]));
    for (let i = 0; i < STREAM_MS / everyMs; i++) place(`small-${i}`, i * everyMs, 1_000, smallMs);
    place('large', LARGE_AT_MS, largeMiB, 1_000);
  };
  const cluster = `cluster nodes=${nodes} tasks=4 task-memory=4000 lease=5s preset=local`;
  return play(`${cluster}\naws boot=0s lag=0s functions=requests\n${STREAM_MS}ms stop`, { seed, prepare });
}

describe('a large task in an endless stream of small tasks', () => {
  it('starts within a limited time', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.nat(1_000_000),
        fc.integer({ min: 1, max: 3 }),
        fc.integer({ min: 2_000, max: 6_000 }),
        fc.constantFrom(2_000, 3_000, 4_000),
        async (seed, nodes, smallMs, largeMiB) => {
          // The task becomes the first one when earlier tasks have started. Then it waits for `starvationMs`, and then the
          // node empties.
          const aheadMs = LARGE_AT_MS;
          const boundMs = aheadMs + starvationMs + 2 * maxQueueAgeMs + 2 * smallMs;
          const { tasks } = await playStream(seed, nodes, smallMs, largeMiB);
          expect(tasks.all.get('large')?.starts[0]?.atMs).toBeLessThan(LARGE_AT_MS + boundMs);
        },
      ),
      { numRuns: 10 },
    );
  });

  it('does not block other tasks when no node is large enough', async () => {
    const world = await playStream(1, 2, 3_000, 5_000);
    // The capacity of 8 places, less the time to find tasks.
    expect(world.checks.leases.completed.size).toBeGreaterThan(0.8 * ((8 * STREAM_MS) / 3_000));
  });
});

describe('reserved room', () => {
  it('starts at the assigned node, and follows at few other nodes much later', () => {
    const keepers = (forMs: number): number =>
      Array.from({ length: 100 }, (_, rank) => rank).filter((rank) => isStarvingAtRank(rank, forMs, 300_000)).length;
    expect([0, 299_999, 300_000, 600_000, 3_600_000, 36_000_000].map(keepers)).toEqual([0, 0, 1, 2, 4, 7]);
  });

  it('is kept only if the task fits on the empty node, and then the task can start', () => {
    const workload = {
      name: 'tasks',
      kind: 'tasks' as const,
      port: null,
      environment: {},
      health: null,
      inFlightPath: null,
      targetGroupArns: [],
      stopTimeoutMs: 5_000,
      memoryMiB: 4_000,
      gpuMemoryMiB: 0,
      maxTasks: 2,
      leaseMs: 60_000,
    };
    const identity = { id: 'i-1', instanceType: 'm7g.large', zone: 'us-east-1a', lifecycle: 'spot' as const };
    const ctx = { nowMs: monoMs(0), wallMs: wallMs(0), rng: seededRng(1) };
    const capacity = { memoryMiB: 4_000, gpuMemoryMiB: 0 };
    const options = { identity, workload, capacity, preset: 'lan' as const };
    const needs = (memoryMiB: number) => ({ ...SPEC, memoryMiB, gpuMemoryMiB: 0 });
    expect(fitsOnEmptyNode(createWorker(options, ctx), needs(4_000))).toBe(true);
    expect(fitsOnEmptyNode(createWorker(options, ctx), needs(4_001))).toBe(false);
    const unsafe = createWorker({ ...options, admit: () => 'unsafe' }, ctx);
    expect(fitsOnEmptyNode(unsafe, needs(4_000))).toBe(false);
  });

  it('contains only what the task needs', () => {
    const gpu = { ...SPEC, memoryMiB: 1_000, gpuMemoryMiB: 16_000 };
    const free = { memoryMiB: 4_000, gpuMemoryMiB: 8_000, cpus: 4, gpus: 0, slots: 3 };
    expect(fitsBeside({ ...SPEC, memoryMiB: 3_000, gpuMemoryMiB: 0 }, free, gpu)).toBe(true);
    expect(fitsBeside({ ...SPEC, memoryMiB: 3_001, gpuMemoryMiB: 0 }, free, gpu)).toBe(false);
    expect(fitsBeside({ ...SPEC, memoryMiB: 500, gpuMemoryMiB: 1 }, free, gpu)).toBe(false);
    expect(fitsBeside({ ...SPEC, memoryMiB: 500, gpuMemoryMiB: 0 }, { ...free, cpus: 4, gpus: 0, slots: 1 }, gpu)).toBe(
      false,
    );
  });
});
