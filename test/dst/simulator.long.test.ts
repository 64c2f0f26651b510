/** The simulator's rows for Synkti spend their time on Spot and On-Demand as the real agents do, on the same trace. */
import { HOUR_MS, MINUTE_MS } from '@synkti/core/units';
import { DEFAULTS, parseTrace } from '@synkti/simulator';
import { runService } from '@synkti/simulator/model';
import { generateWorkload, greedySpot, recordedMarket, runTasks } from '@synkti/simulator/test/internals';
import { expect, it } from 'vitest';
import { play } from './story/play.ts';
import { faultsOf } from './story/traces.ts';
import { priceOf } from './world/setup.ts';

/** Spot is gone from minute 70 to 80, and from minute 200 to 250. */
const data = [...'1111111011111111111100000111111111111111'].map(Number);
const trace = parseTrace('trace', JSON.stringify({ metadata: { gap_seconds: 600 }, data }));
const TIMES = { durationMs: 6 * HOUR_MS, noticeMs: 2 * MINUTE_MS, pendingMs: MINUTE_MS };
/** At these prices, a cost is a number of hours. */
const market = () => recordedMarket({ ...DEFAULTS, spotPrice: 1, onDemandPrice: 1, traces: [trace], startTick: 0 });

async function hoursOfAgents(...lines: string[]) {
  const faults = faultsOf(trace, 'a', 0, TIMES);
  const world = await play({ title: 'a trace', lines: [...lines, 'aws boot=1m', ...faults, '6h stop'] });
  const hours = { spot: 0, 'on-demand': 0 };
  for (const node of world.nodes.values()) {
    const { instanceType, lifecycle } = node.record;
    hours[lifecycle] += node.costUntil(TIMES.durationMs) / priceOf(instanceType, lifecycle);
  }
  return hours;
}

function expectAlike(simulated: { spotUsd: number; onDemandUsd: number }, real: Record<string, number>) {
  expect(Math.abs(simulated.spotUsd / Number(real.spot) - 1)).toBeLessThan(0.1);
  expect(Math.abs(simulated.onDemandUsd / Number(real['on-demand']) - 1)).toBeLessThan(0.1);
}

it('agrees for tasks', async () => {
  const real = await hoursOfAgents(
    'cluster tasks=1 scale=tasks min=0 max=2 types=m7g.large zones=a',
    '0s submit count=2 work=330m checkpoint=10m marker=5s',
  );
  const tasks = { ...DEFAULTS, tasks: 2, duration: 0.01, minHours: 5.5, maxHours: 5.5, modelLoadSeconds: 0 };
  const workload = generateWorkload(tasks, '1');
  const { result } = runTasks(market(), workload, greedySpot(), {
    ...TIMES,
    ...DEFAULTS,
    bootMs: 0,
    memoryMiB: Math.max(...workload.stateMiB),
    bandwidthMiBps: 1_000,
    idleTimeoutMs: 5 * MINUTE_MS,
    migration: 'minimum-cost',
    fallsBack: true,
    endMs: TIMES.durationMs,
    withTimeline: false,
  });
  expect(result.completed).toBe(2);
  expectAlike(result, real);
});

it('agrees for a service', async () => {
  const real = await hoursOfAgents('cluster nodes=2 types=m7g.large zones=a');
  const service = { name: 'synkti', balanceZones: true, spare: 0, overprovision: null };
  const options = { ...DEFAULTS, ...TIMES, replicas: 2, load: 0.5, coldStartMs: 0, slowMs: 0, timeoutMs: 0 };
  expectAlike(runService(market(), service, options), real);
});
