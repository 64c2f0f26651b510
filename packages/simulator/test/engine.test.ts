import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Lane, Market } from '../src/market/market.ts';
import { greedySpot, onDemandOnly, type TaskPolicy } from '../src/policies/task.ts';
import { type EngineOptions, runTasks } from '../src/tasks/engine.ts';
import { FitTree } from '../src/tasks/fit-tree.ts';
import { EventHeap } from '../src/tasks/heap.ts';
import type { Workload } from '../src/tasks/workload.ts';

const HOUR = 3_600_000;
const MINUTE = 60_000;

/** One pool whose instances are interrupted at given times, by lane. */
function market(times: readonly (readonly number[])[]): Market {
  const lane = (index: number): Lane => ({
    interruptionAfter: (ms) => times[index]?.find((at) => at > ms) ?? Number.POSITIVE_INFINITY,
  });
  const pool = {
    name: 'p',
    zone: 'z',
    onDemandUsdPerHour: 1,
    priceAt: () => 0.3,
    spend: (from: number, to: number) => ((to - from) / HOUR) * 0.3,
    hazardAt: () => null,
    classes: 1,
    lanes: Number.POSITIVE_INFINITY,
    isUp: () => true,
    nextRise: () => Number.POSITIVE_INFINITY,
    lane,
  };
  return { pools: [pool] };
}

function workload(tasks: readonly { at: number; length: number; stateMiB: number }[]): Workload {
  return {
    arrivalMs: Float64Array.from(tasks, (t) => t.at),
    lengthMs: Float64Array.from(tasks, (t) => t.length),
    stateMiB: Float64Array.from(tasks, (t) => t.stateMiB),
    model: new Uint8Array(tasks.length),
    models: [{ weightsMiB: 0, loadMs: 0 }],
  };
}

const options: EngineOptions = {
  memoryMiB: 1000,
  pendingMs: 0,
  bootMs: 0,
  bandwidthMiBps: 100,
  noticeMs: 120_000,
  fullShare: 0.8,
  partialShare: 0.3,
  idleTimeoutMs: 0,
  migration: 'minimum-cost',
  endMs: 1000 * HOUR,
  withTimeline: true,
};

describe('task engine', () => {
  it('bills one task on-demand for its length', () => {
    const { result } = runTasks(
      market([]),
      workload([{ at: 0, length: 2 * HOUR, stateMiB: 10 }]),
      onDemandOnly(),
      options,
    );
    expect(result).toMatchObject({ completed: 1, instances: 1, costUsd: 2, idleUsd: 0, meanSlowdown: 1 });
  });

  it('does not depend on when the market announces an interruption', () => {
    // With whole hours, losses, notices, checks, and the ends of tasks happen at the same times.
    const hours = fc.array(fc.integer({ min: 1, max: 40 }), { maxLength: 4 });
    const task = fc.record({ at: fc.nat(20), length: fc.integer({ min: 1, max: 30 }), stateMiB: fc.nat(600) });
    const lanes = fc.array(hours, { minLength: 1, maxLength: 4 });
    fc.assert(
      fc.property(lanes, fc.array(task, { maxLength: 12 }), fc.constantFrom(0, 1), (lost, tasks, early) => {
        const all = market(lost.map((list) => list.map((h) => h * HOUR + early * 120_000).sort((a, b) => a - b)));
        const shy = all.pools.map((pool) => ({
          ...pool,
          lane: (index: number): Lane => {
            const { interruptionAfter } = pool.lane(index);
            return { interruptionAfter, isSafeUntil: (ms, untilMs) => interruptionAfter(ms) >= untilMs };
          },
        }));
        const work = workload(
          tasks.map((t) => ({ ...t, at: t.at * HOUR, length: t.length * HOUR })).sort((a, b) => a.at - b.at),
        );
        const run = (of: Market) => runTasks(of, work, greedySpot(), { ...options, idleTimeoutMs: HOUR });
        expect(run({ pools: shy })).toEqual(run(all));
      }),
    );
  });

  it('runs tasks on the same instance while it has memory', () => {
    const tasks = [1, 2, 3].map(() => ({ at: 0, length: HOUR, stateMiB: 400 }));
    expect(runTasks(market([]), workload(tasks), onDemandOnly(), options).result).toMatchObject({
      instances: 2,
      costUsd: 2,
    });
  });

  it('saves state at the notice, continues elsewhere, and does not pay for an interrupted first hour', () => {
    const work = workload([{ at: 0, length: HOUR, stateMiB: 500 }]);
    const { result } = runTasks(market([[30 * MINUTE]]), work, greedySpot(), options);
    // The notice comes at 28 min. Upload and download take 5 s each, and 32 min of work remain.
    expect(result).toMatchObject({ completed: 1, interruptions: 1, fullCheckpoints: 1, lostHours: 0 });
    expect(result.makespanHours * HOUR).toBeCloseTo(60 * MINUTE + 10_000);
    expect(result.forgivenUsd).toBeCloseTo(0.15);
    // The second instance launches at the notice and waits 10 s for the state.
    expect(result.costUsd).toBeCloseTo(0.3 * ((32 * MINUTE + 10_000) / HOUR));
  });

  it('starts again, with a later end and a higher cost, when the state is too large to transfer', () => {
    const work = workload([{ at: 0, length: 2 * HOUR, stateMiB: 900 }]);
    const slow = { ...options, bandwidthMiBps: 1 };
    const { result } = runTasks(market([[90 * MINUTE]]), work, greedySpot(), slow);
    expect(result).toMatchObject({ restarts: 1, completed: 1 });
    expect(result.lostHours).toBeCloseTo(88 / 60);
    expect(result.makespanHours).toBeCloseTo(88 / 60 + 2);
  });

  it('completes short tasks during the notice', () => {
    const work = workload([{ at: 0, length: 29 * MINUTE, stateMiB: 500 }]);
    const { result } = runTasks(market([[30 * MINUTE]]), work, greedySpot(), options);
    expect(result).toMatchObject({ finishedInNotice: 1, displaced: 0, completed: 1, costUsd: 0 });
  });

  it('counts a task as done when it ends at the same time as its instance', () => {
    const work = workload([{ at: 0, length: 30 * MINUTE, stateMiB: 1 }]);
    const { result } = runTasks(market([[30 * MINUTE]]), work, greedySpot(), options);
    expect(result).toMatchObject({ completed: 1, unfinished: 0, interruptions: 1 });
  });

  it('bills idle time', () => {
    const work = workload([{ at: 0, length: HOUR, stateMiB: 1 }]);
    const { result } = runTasks(market([]), work, onDemandOnly(), { ...options, idleTimeoutMs: HOUR });
    expect(result.costUsd).toBeCloseTo(2);
    expect(result.idleUsd).toBeCloseTo(1);
  });

  it('also reports the cost by the accounting of the prototype', () => {
    const work = workload([{ at: 0, length: HOUR, stateMiB: 500 }]);
    const { result } = runTasks(market([[30 * MINUTE]]), work, greedySpot(), options);
    expect(result.perTaskUsd).toBeCloseTo(0.3 * (32 / 60));
  });

  it('completes all tasks with consistent times and costs for random inputs', () => {
    const times = fc.array(fc.array(fc.integer({ min: 1, max: 100 * HOUR }), { maxLength: 8 }), { maxLength: 6 });
    const tasks = fc.array(
      fc.record({
        at: fc.nat(20 * HOUR),
        length: fc.integer({ min: 1000, max: 10 * HOUR }),
        stateMiB: fc.integer({ min: 0, max: 1000 }),
      }),
      { minLength: 1, maxLength: 25 },
    );
    const migration = fc.constantFrom('random' as const, 'least-loaded' as const, 'minimum-cost' as const);
    fc.assert(
      fc.property(times, tasks, migration, fc.integer({ min: 1, max: 1000 }), (interruptions, list, how, bandwidth) => {
        const sorted = interruptions.map((lane) => [...lane].sort((a, b) => a - b));
        const arrivals = [...list].sort((a, b) => a.at - b.at);
        const { result, timeline } = runTasks(market(sorted), workload(arrivals), greedySpot(), {
          ...options,
          migration: how,
          bandwidthMiBps: bandwidth,
          pendingMs: 16_000,
          bootMs: 30_000,
        });
        expect(result.completed).toBe(list.length);
        expect(result.meanSlowdown).toBeGreaterThanOrEqual(1);
        expect(result.busyUsd + result.bootUsd + result.idleUsd).toBeCloseTo(result.costUsd, 6);
        expect(result.spotUsd + result.onDemandUsd).toBeCloseTo(result.costUsd, 6);
        const ran = (timeline?.tasks ?? []).reduce((sum, span) => sum + span.toMs - span.fromMs, 0);
        const work = list.reduce((sum, task) => sum + task.length, 0);
        // The total run time equals the work plus the lost work, up to the rounding of saved shares.
        expect(Math.abs(ran - work - result.lostHours * HOUR)).toBeLessThan(1);
      }),
      { numRuns: 150 },
    );
  });

  it('rejects invalid decisions of a policy', () => {
    const bad = (choose: () => unknown): TaskPolicy => ({ name: 'mine', choose: choose as TaskPolicy['choose'] });
    const work = workload([{ at: 0, length: HOUR, stateMiB: 1 }]);
    const run = (choose: () => unknown) => () => runTasks(market([]), work, bad(choose), options);
    expect(run(() => 'spot')).toThrow(/policy mine returned "spot"; expected/);
    expect(run(() => ({ kind: 'spot', pool: 7 }))).toThrow(/pool\?: 0..0/);
    expect(run(() => undefined)).toThrow(/returned undefined/);
    expect(
      run(() => {
        throw new Error('oh');
      }),
    ).toThrow(/policy mine threw an error: oh/);
  });
});

describe('data structures', () => {
  it('the fit tree finds the first slot with room', () => {
    fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.nat(300), fc.integer({ min: -1, max: 50 }))),
        fc.nat(300),
        fc.nat(50),
        (sets, from, room) => {
          const tree = new FitTree();
          const plain: number[] = new Array(600).fill(-1);
          for (const [slot, value] of sets) {
            tree.set(slot, value);
            plain[slot] = value;
          }
          expect(tree.first(room, from)).toBe(plain.findIndex((value, slot) => slot >= from && value >= room));
        },
      ),
    );
  });

  it('the heap sorts by time and keeps the order of equal times', () => {
    fc.assert(
      fc.property(fc.array(fc.nat(20)), (times) => {
        const heap = new EventHeap<number>();
        for (const [i, at] of times.entries()) heap.push(at, i);
        const out = times.map(() => heap.pop()?.event ?? -1);
        expect(out).toEqual(times.map((_, i) => i).sort((a, b) => (times[a] ?? 0) - (times[b] ?? 0) || a - b));
      }),
    );
  });
});
