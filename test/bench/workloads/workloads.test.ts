import { HOUR_MS, MINUTE_MS } from '@synkti/core/units';
import { describe, expect, it } from 'vitest';
import { type Bill, billOf, boundOf, totalOf } from './bill.ts';
import { bestFixedSize, candidatesFor } from './fixed-size.ts';
import { missesOf } from './goal.ts';
import { playWorkload, type Result } from './play.ts';
import { type Summary, summarize, tableOf } from './report.ts';
import { BadInput, parseTrace, type TraceTask } from './trace.ts';

const HEADER = 'submit_s,run_s,cpus,memory_mib,after';
const traceOf = (...rows: string[]): TraceTask[] => parseTrace([HEADER, ...rows].join('\n'), 'a.csv');

const billWith = (work: number): Bill => ({
  work,
  boots: 0,
  idle: 0,
  unused: 0,
  repeated: 0,
  attached: 0,
  requests: 0,
});
const resultWith = (total: number, waitsMs = [0]): Result => ({
  bill: billWith(total),
  waitsMs,
  endMs: 0,
  launches: 1,
});

describe('a trace', () => {
  it('can have a byte order mark, CRLF, and comments, and starts with its first submission', () => {
    const tasks = parseTrace(
      `\uFEFF# Source\r\n${HEADER}\r\n100,1.5,2,1024,\r\n\r\n160,3,1,512\r\n0,1,1,512,0 1\r\n`,
      '',
    );
    expect(tasks).toMatchObject([
      { submitMs: 0, workMs: 1_500, need: { cpus: 2, memoryMiB: 1024 }, after: [] },
      { submitMs: 60_000, after: [] },
      { submitMs: 60_000, after: [0, 1] },
    ]);
  });

  it.each([
    [[], 'a.csv has no tasks.'],
    [['0,0,1,1024,'], 'a.csv has no task that takes any time.'],
    [['0,1,1'], 'a.csv:2: Expected submit_s,run_s,cpus,memory_mib,after, but found 3 columns.'],
    [['0,1,1,1024,', '0,-1,1,1024,'], 'a.csv:3: run_s must be a number that is not negative, but is "-1".'],
    [['0,1,0,1024,'], '"cpus"'],
    [['0,1,33,1024,'], 'No type of the cluster holds 33 vCPUs and 1024 MiB.'],
    [['0,1,1,1024,x'], 'after must have row numbers, but has "x".'],
    [['0,1,1,1024,0'], 'Row 0 waits for row 0.'],
    [['0,1,1,1024,1', '0,1,1,1024,0'], 'Row 0 waits for row 1.'],
  ])('with the rows %j is refused', (rows, problem) => {
    expect(() => traceOf(...rows)).toThrow(BadInput);
    expect(() => traceOf(...rows)).toThrow(problem);
  });

  it('needs its header', () => {
    expect(() => parseTrace('0,1,1,1024,', 'a.csv')).toThrow('a.csv:1: Expected the header');
  });
});

describe('the arithmetic', () => {
  it('bounds a task by its share of the cheapest Spot type', () => {
    expect(boundOf(traceOf('0,7200,4,1024,'))).toBeCloseTo(2 * 4 * 0.0425 * 0.4, 9);
    // The largest R type offers 248,012 MiB to tasks.
    expect(boundOf(traceOf('0,3600,1,124006,'))).toBeCloseTo(16 * 0.063 * 0.4, 9);
  });

  it('splits the bill of a node', () => {
    const task = { ...(traceOf('0,1,1,1024,')[0] as TraceTask), price: 0.25 };
    const run = (from: number, to: number, isLost = false) => ({
      task,
      fromMs: from * HOUR_MS,
      toMs: to * HOUR_MS,
      isLost,
    });
    const executions = [run(8, 10, true), run(2, 6), run(3, 4)];
    const node = { hourlyPrice: 1, launchedMs: 0, readyMs: HOUR_MS, endedMs: 10 * HOUR_MS, executions };
    const { attached, requests, ...instances } = billOf([node], { putsAndLists: 2_000, gets: 10_000 });
    expect(instances).toEqual({ work: 1.25, boots: 1, idle: 3, unused: 4.25, repeated: 0.5 });
    expect(attached).toBeCloseTo(0.14, 9);
    expect(requests).toBeCloseTo(0.014, 9);
  });

  it('takes the mean of the bills, and the percentiles of all waits', () => {
    const waitsMs = Array.from({ length: 100 }, (_, i) => 100 - i);
    const summary = summarize([resultWith(1, waitsMs.slice(0, 50)), resultWith(2, waitsMs.slice(50))]);
    expect(summary).toMatchObject({ bill: { work: 1.5 }, medianWaitMs: 50, p95WaitMs: 95 });
    const columns = new Map(['this code', '0.4.0', 'only c6in.8xlarge'].map((name) => [name, summary]));
    expect(tableOf(1, columns).filter((line) => line.length > 80)).toEqual([]);
  });
});

describe('the best fixed size', () => {
  it('is among the types that hold every task, and whose memory can help', () => {
    expect(candidatesFor(traceOf('0,1,16,1024,'))).toEqual(['c6i.4xlarge', 'c6i.8xlarge']);
    const tasks = traceOf('0,1,32,1024,', '0,1,1,3072,');
    expect(candidatesFor(tasks)).toEqual(['c6i.8xlarge', 'm6i.8xlarge']);
  });

  it('limits each play to the lowest bill so far', async () => {
    const results = [resultWith(3), resultWith(2), null, resultWith(2.5), null];
    const limits: number[] = [];
    const best = await bestFixedSize(
      traceOf('0,1,1,512,'),
      [1],
      async (_, __, limit) => results[limits.push(limit) - 1] ?? null,
    );
    expect([best.type, limits]).toEqual(['c6i.xlarge', [Number.POSITIVE_INFINITY, 3, 2, 2, 2]]);
  });

  it('is not decided by one unlucky seed', async () => {
    const bills: Record<string, number[]> = { 'c6i.large': [4, 1, 1], 'c6i.xlarge': [3, 3, 3] };
    const play = async (type: string, seed: number) => resultWith(bills[type]?.[seed] ?? 9);
    const best = await bestFixedSize(traceOf('0,1,1,512,'), [0, 1, 2], play);
    expect([best.type, best.results.length]).toEqual(['c6i.large', 3]);
  });
});

describe('the goal', () => {
  const summary = (total: number, medianWaitMs = 0, p95WaitMs = 0): Summary => ({
    ...summarize([resultWith(total)]),
    medianWaitMs,
    p95WaitMs,
  });
  const [fixed, baseline] = [summary(3), summary(9, 10_000, 100_000)];

  it('is met at its limits', () => {
    expect(missesOf({ bound: 2, current: summary(3, 40_000, 130_000), fixed, baseline })).toEqual([]);
  });

  it('names each part that is missed, and by how much', () => {
    expect(missesOf({ bound: 1, current: summary(3.3, 41_000, 160_000), fixed, baseline })).toEqual([
      'The bill is $1.800 (120.0%) above 1.5 times the bound.',
      'The bill is $0.300 (10.0%) above that of the best fixed size.',
      'The median wait has grown by 31.0 s, and 30 s are allowed.',
      'The 95th percentile has grown by 60.0 s, and 30 s are allowed.',
    ]);
  });

  it('applies only to the waits of a small workload', () => {
    const misses = missesOf({ bound: 0.5, current: summary(9, 41_000), fixed, baseline });
    expect(misses).toEqual([expect.stringContaining('median wait')]);
  });
});

describe('a play', () => {
  const tasks = traceOf('0,60,2,1024,', '0,30,1,1024,0');

  it('counts a wait from the end of the predecessor, and bills the boot', async () => {
    const { bill, waitsMs, endMs } = (await playWorkload(tasks, { seed: 1, words: 'idle=1m' })) as Result;
    expect(waitsMs.map((ms) => ms > 90_000)).toEqual([true, false]);
    expect(endMs).toBeGreaterThan(3 * MINUTE_MS);
    expect(bill.work).toBeCloseTo(boundOf(tasks), 9);
    expect(Math.min(bill.boots, bill.idle, bill.unused, bill.attached, bill.requests)).toBeGreaterThan(0);
    expect(await playWorkload(tasks, { seed: 1, words: 'idle=1m', limit: totalOf(bill) / 2 })).toBeNull();
  });

  it('fails if a task does not finish', async () => {
    // Without the reconciler, nothing starts the first node.
    await expect(playWorkload(tasks, { seed: 1, words: 'functions=requests' })).rejects.toThrow(
      '2 tasks and 0 nodes are left',
    );
  });
});
