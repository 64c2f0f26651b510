import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CROWD_MS, costsOf } from '../../placement/costs.ts';
import { type DisplacedWork, type PlacementStrategy, planPlacement, type WorkHost } from '../../placement/plan.ts';
import { randomInt, seededRng, shuffled } from '../../rng.ts';
import { assign } from './assignment.ts';

const workOf = (task: string, change: Partial<DisplacedWork> = {}): DisplacedWork => ({
  task,
  memoryMiB: 1_000,
  gpuMemoryMiB: 0,
  stateMiB: 1_000,
  data: [],
  ...change,
});
const hostOf = (id: string, change: Partial<WorkHost> = {}): WorkHost => ({
  id,
  freeMemoryMiB: 4_000,
  freeGpuMemoryMiB: 0,
  cachedData: [],
  ...change,
});
const placesOf = (tasks: readonly DisplacedWork[], hosts: readonly WorkHost[], strategy?: PlacementStrategy) =>
  Object.fromEntries(planPlacement(tasks, hosts, strategy).placements.map((p) => [p.task, p.host]));
const STRATEGIES = ['minimum-cost', 'warm-least-loaded', 'least-loaded', 'earliest', 'random'] as const;

const costOf = (task: DisplacedWork, host: WorkHost): number => costsOf([task], [host])[0] ?? Number.NaN;

/** Computes the documented objective independently of the planner. Null: the plan does not fit. */
function priceOf(tasks: readonly DisplacedWork[], hosts: readonly WorkHost[], where: readonly number[]): number | null {
  let total = 0;
  for (const [j, host] of hosts.entries()) {
    const on = tasks.filter((_, i) => where[i] === j);
    const sum = (of: (t: DisplacedWork) => number): number => on.reduce((all, t) => all + of(t), 0);
    if (sum((t) => t.memoryMiB) > host.freeMemoryMiB || sum((t) => t.gpuMemoryMiB) > host.freeGpuMemoryMiB) return null;
    if (on.length > (host.slots ?? Infinity)) return null;
    total += sum((t) => costOf(t, host)) + (CROWD_MS * on.length * (on.length - 1)) / 2;
  }
  return total;
}

/** The result of an exhaustive search: most placed tasks first, then the lowest cost. */
function tryAll(tasks: readonly DisplacedWork[], hosts: readonly WorkHost[]): { placed: number; cost: number } {
  let best = { placed: 0, cost: 0 };
  const where: number[] = [];
  const go = (i: number, placed: number): void => {
    if (i === tasks.length) {
      if (placed < best.placed) return;
      const cost = priceOf(tasks, hosts, where);
      if (cost !== null && (placed > best.placed || cost < best.cost)) best = { placed, cost };
      return;
    }
    for (let j = -1; j < hosts.length; j++) {
      where[i] = j;
      go(i + 1, placed + (j === -1 ? 0 : 1));
    }
  };
  go(0, 0);
  return best;
}

const anyWork = fc.record({
  memoryMiB: fc.integer({ min: 1, max: 30 }).map((n) => n * 100),
  gpuMemoryMiB: fc.oneof(
    fc.constant(0),
    fc.constant(0),
    fc.integer({ min: 1, max: 16 }).map((n) => n * 1_000),
  ),
  stateMiB: fc.nat(20_000),
  data: fc.subarray(['a', 'b', 'c']),
});
const anyHost = fc.record({
  freeMemoryMiB: fc.integer({ min: 0, max: 50 }).map((n) => n * 100),
  freeGpuMemoryMiB: fc.integer({ min: 0, max: 24 }).map((n) => n * 1_000),
  cachedData: fc.subarray(['a', 'b', 'c']),
  load: fc.double({ min: 0, max: 1, noNaN: true }),
  bandwidthMiBps: fc.integer({ min: 10, max: 1_000 }),
  slots: fc.integer({ min: 0, max: 4 }),
});
const named = <T>(list: readonly T[], letter: string) => list.map((one, i) => ({ ...one, id: `${letter}${i}` }));
const anyCase = (most: number) =>
  fc
    .record({
      tasks: fc.array(anyWork, { maxLength: most }),
      hosts: fc.array(anyHost, { minLength: 1, maxLength: 4 }),
    })
    .map(({ tasks, hosts }) => ({
      hosts: named(hosts, 'h') as WorkHost[],
      tasks: tasks.map((work, i): DisplacedWork => ({ ...work, task: `t${i}` })),
    }));

describe('planPlacement', () => {
  it('considers the transfer, missing data, and load', () => {
    const hosts = [
      hostOf('near', { bandwidthMiBps: 500 }),
      hostOf('warm', { cachedData: ['d'], load: 1 }),
      hostOf('free'),
    ];
    expect(placesOf([workOf('t', { data: ['d'] })], hosts)).toEqual({ t: 'warm' });
    expect(placesOf([workOf('t', { stateMiB: 50_000 })], hosts)).toEqual({ t: 'near' });
    expect(placesOf([workOf('t')], [hostOf('busy', { load: 0.5 }), hostOf('idle')])).toEqual({ t: 'idle' });
    expect(placesOf([workOf('t', { gpuMemoryMiB: 8_000 })], hosts)).toEqual({ t: null });
  });

  it('has strategies with a single criterion', () => {
    const hosts = [
      hostOf('a', { load: 0.9, bandwidthMiBps: 900 }),
      hostOf('b', { load: 0.5, cachedData: ['d'], readyInMs: 50_000 }),
      hostOf('c', { load: 0.1, bandwidthMiBps: 10 }),
    ];
    const one = [workOf('t', { data: ['d'] })];
    expect(placesOf(one, hosts, 'warm-least-loaded')).toEqual({ t: 'b' });
    expect(placesOf(one, hosts, 'least-loaded')).toEqual({ t: 'c' });
    expect(placesOf([workOf('t')], hosts, 'earliest')).toEqual({ t: 'a' });
    const drawn = new Set(Array.from({ length: 30 }, (_, n) => placesOf([workOf(`t${n}`)], hosts, 'random')[`t${n}`]));
    expect([...drawn].sort()).toEqual(['a', 'b', 'c']);
  });

  it('moves one task to make room for another one', () => {
    const hosts = [hostOf('big', { freeMemoryMiB: 3_000 }), hostOf('small', { freeMemoryMiB: 1_000, load: 1 })];
    expect(placesOf([workOf('t0'), workOf('t1', { memoryMiB: 3_000 })], hosts)).toEqual({ t0: 'small', t1: 'big' });
  });

  it('never exceeds the room of a host, and returns the correct cost, with each strategy', () => {
    fc.assert(
      fc.property(anyCase(7), fc.constantFrom(...STRATEGIES), ({ tasks, hosts }, strategy) => {
        const plan = planPlacement(tasks, hosts, strategy);
        const where = plan.placements.map(({ host }) => hosts.findIndex(({ id }) => id === host));
        expect(priceOf(tasks, hosts, where)).toBe(plan.cost);
        expect(where.filter((j) => j !== -1)).toHaveLength(plan.placed);
      }),
    );
  });

  it('returns the same plan for any order of the input', () => {
    fc.assert(
      fc.property(anyCase(7), fc.constantFrom(...STRATEGIES), fc.integer(), ({ tasks, hosts }, strategy, seed) => {
        const rng = seededRng(seed);
        const plan = planPlacement(tasks, hosts, strategy);
        expect(planPlacement(shuffled(rng, tasks), shuffled(rng, hosts), strategy)).toEqual(plan);
      }),
    );
  });

  it('is optimal when each host runs one task and all tasks have a host', () => {
    fc.assert(
      fc.property(anyCase(12), ({ tasks, hosts: few }) => {
        const hosts = [0, 1, 2].flatMap((n) => few.map((host) => ({ ...host, id: `${n}${host.id}`, slots: 1 })));
        const cost = tasks.flatMap((task) => hosts.map((host) => costOf(task, host)));
        const exact = assign(Float64Array.from(cost), tasks.length, hosts.length);
        const plan = planPlacement(tasks, hosts);
        expect(plan.placed).toBe(exact.assigned);
        if (plan.placed === tasks.length) expect(plan.cost).toBe(exact.total);
      }),
      { numRuns: 300 },
    );
  });

  it('is close to the result of an exhaustive search', () => {
    const rng = seededRng('placement');
    const some = <T>(list: readonly T[]): T[] => list.filter(() => rng.next() < 0.5);
    let short = 0;
    let dearer = 0;
    let extra = 0;
    let best = 0;
    const cases = 400;
    for (let n = 0; n < cases; n++) {
      const hosts = Array.from({ length: 2 + randomInt(rng, 3) }, (_, j) =>
        hostOf(`h${j}`, {
          freeMemoryMiB: 500 + randomInt(rng, 40) * 100,
          freeGpuMemoryMiB: randomInt(rng, 3) * 8_000,
          cachedData: some(['a', 'b', 'c']),
          load: rng.next(),
          bandwidthMiBps: 20 + randomInt(rng, 400),
        }),
      );
      const tasks = Array.from({ length: 2 + randomInt(rng, 4) }, (_, i) =>
        workOf(`t${i}`, {
          memoryMiB: 100 + randomInt(rng, 25) * 100,
          gpuMemoryMiB: rng.next() < 0.3 ? 4_000 + randomInt(rng, 5) * 1_000 : 0,
          stateMiB: randomInt(rng, 10_000),
          data: some(['a', 'b']),
        }),
      );
      const plan = planPlacement(tasks, hosts);
      const optimum = tryAll(tasks, hosts);
      if (plan.placed < optimum.placed) short++;
      else {
        if (plan.cost > optimum.cost) dearer++;
        extra += plan.cost - optimum.cost;
        best += optimum.cost;
      }
    }
    expect(short).toBeLessThanOrEqual(cases * 0.01);
    expect(dearer).toBeLessThanOrEqual(cases * 0.03);
    expect(extra / best).toBeLessThan(0.002);
  });
});
