/**
 * A service of four replicas on recorded Spot capacity: SpotHedge, Synkti's defaults, and several values of
 * `capacity.maxZoneSpotPercent`. Each argument is a set of traces, one for each zone: a folder, or a folder and the start of
 * the file names, such as `aws-02-15-2023/us-east-1`. The word `plentiful` stands for the simulator's market with three zones.
 *
 * With `--agents`, the real agents and functions play the first hours of each set in the deterministic simulation
 * (test/dst), and the simulator plays the same hours. There, `--shares default` leaves out the option.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { HOUR_MS, SECOND_MS } from '@synkti/core/units';
import type { ServicePolicy } from '@synkti/simulator';
import { DEFAULTS, parseTrace, simulate, type Trace } from '@synkti/simulator';
import { runService } from '@synkti/simulator/model';
import { recordedMarket, STEP_MS } from '@synkti/simulator/test/internals';
import { play } from '../dst/story/play.ts';
import { faultsOf } from '../dst/story/traces.ts';
import { timeText } from '../dst/story/words.ts';
import { priceOf } from '../dst/world/setup.ts';
import type { World } from '../dst/world/world.ts';

const { values, positionals: sets } = parseArgs({
  allowPositionals: true,
  options: {
    runs: { type: 'string', default: '20' },
    hours: { type: 'string', default: '300' },
    shares: { type: 'string', default: '25,50,75,100' },
    agents: { type: 'boolean', default: false },
    'from-hour': { type: 'string', default: '0' },
  },
});
const [runs, hours, shares] = [Number(values.runs), Number(values.hours), values.shares.split(',').map(Number)];
const say = (text: string): boolean => process.stdout.write(`${text}\n`);

function row(name: string, saved: number, ready = 0, dropped = 0, more = ''): void {
  say(
    `  ${name.padEnd(22)} saved ${saved.toFixed(1)}%, all ready ${ready.toFixed(1)}%, dropped ${dropped.toFixed(3)}%${more}`,
  );
}

function tracesOf(set: string): Trace[] {
  const [folder, start] = existsSync(set) ? [set, ''] : [dirname(set), basename(set)];
  const files = readdirSync(folder).filter((file) => file.startsWith(start) && file.endsWith('.json'));
  return files.sort().map((file) => parseTrace(basename(file, '.json'), readFileSync(join(folder, file), 'utf8')));
}

async function compare(set: string): Promise<void> {
  const market = set === 'plentiful' ? { zones: 3 } : { traces: tracesOf(set) };
  for (const [index, maxZoneSpotPercent] of shares.entries()) {
    const others = index === 0 ? ['spread', 'synkti'] : [];
    const policies = ['ondemand', ...others, 'synkti-capped'];
    const report = await simulate({
      workload: 'service',
      ...market,
      runs,
      duration: hours,
      policies,
      maxZoneSpotPercent,
    });
    for (const { policy, savedPercent, metrics } of report.policies.slice(1)) {
      const name = policy === 'synkti-capped' ? `${policy} ${maxZoneSpotPercent}%` : policy;
      row(name, savedPercent.mean, metrics.availabilityPercent?.mean, metrics.droppedPercent?.mean);
    }
  }
}

const SERVICE = {
  ...DEFAULTS,
  durationMs: hours * HOUR_MS,
  load: DEFAULTS.utilization,
  pendingMs: DEFAULTS.pendingSeconds * SECOND_MS,
  coldStartMs: (DEFAULTS.bootSeconds + DEFAULTS.modelLoadSeconds) * SECOND_MS,
  noticeMs: DEFAULTS.noticeSeconds * SECOND_MS,
  slowMs: DEFAULTS.slowSeconds * SECOND_MS,
  timeoutMs: DEFAULTS.timeoutSeconds * SECOND_MS,
};

async function playWithAgents(set: string, percent: number): Promise<void> {
  const isDefault = Number.isNaN(percent);
  const traces = tracesOf(set);
  if (traces.some(({ nodes }) => nodes > 1)) throw new Error('--agents needs traces of a single node.');
  const startTick = Math.floor((Number(values['from-hour']) * HOUR_MS) / (traces[0]?.gapMs ?? 1));
  const zones = [...'abcdef'].slice(0, traces.length);
  const lines = [
    `cluster defaults=off nodes=${SERVICE.replicas} types=m7g.large zones=${zones}${isDefault ? '' : ` zone-share=${percent}`}`,
    `aws boot=${timeText(SERVICE.pendingMs + SERVICE.coldStartMs)}`,
    ...traces.flatMap((trace, index) => faultsOf(trace, zones[index] ?? '', startTick, SERVICE)),
    `${hours}h stop`,
  ];
  const ready: number[] = [];
  const prepare = (world: World): void =>
    world.queue.every(STEP_MS, () => {
      ready.push(world.live.filter(({ machine, record }) => machine?.isServing && record.interruption === null).length);
    });
  const world = await play({ title: set, lines }, { prepare });
  const market = recordedMarket({ ...DEFAULTS, traces, startTick });
  const [share, label] = isDefault ? [{}, 'default'] : [{ maxZoneSpotPercent: percent }, `${percent}%`];
  const service = { name: 'synkti', balanceZones: true, spare: 0, overprovision: null, ...share };
  const simulated = runService(market, service, SERVICE);
  // Replicas that start at once turn the counts into dropped requests, with the simulator's model of the load.
  const replay: ServicePolicy = {
    name: 'replay',
    plan: ({ nowMs, zones: all }) => {
      const isWarm = nowMs >= 2 * (SERVICE.pendingMs + SERVICE.coldStartMs);
      return { spot: all.map(() => 0), onDemand: isWarm ? (ready[nowMs / STEP_MS - 1] ?? 0) : SERVICE.replicas };
    },
  };
  const real = runService(market, replay, { ...SERVICE, pendingMs: 0, coldStartMs: 0 });
  let costUsd = 0;
  for (const node of world.nodes.values()) {
    const { instanceType, lifecycle } = node.record;
    // The world has the whole start before an instance runs, but EC2 bills the boot.
    const bootHours = node.costUntil(SERVICE.durationMs) > 0 ? SERVICE.coldStartMs / HOUR_MS : 0;
    const billedHours = node.costUntil(SERVICE.durationMs) / priceOf(instanceType, lifecycle) + bootHours;
    costUsd += billedHours * (lifecycle === 'spot' ? DEFAULTS.spotPrice : DEFAULTS.onDemandPrice);
  }
  const saved = (usd: number): number => 100 - (100 * usd) / (SERVICE.replicas * hours * DEFAULTS.onDemandPrice);
  const { availabilityPercent, droppedPercent, launches } = simulated;
  row(`simulator ${label}`, saved(simulated.costUsd), availabilityPercent, droppedPercent, `, ${launches} launches`);
  row(
    `agents ${label}`,
    saved(costUsd),
    real.availabilityPercent,
    real.droppedPercent,
    `, ${world.nodes.size} launches`,
  );
}

// The project contains no recorded traces.
for (const set of sets.length === 0 ? ['plentiful'] : sets) {
  say(set);
  if (values.agents) for (const share of shares) await playWithAgents(set, share);
  else await compare(set);
}
