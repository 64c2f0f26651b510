import { PlanCache } from '@synkti/core/deadline/adaptive';
import { seededRng } from '@synkti/core/rng';
import { HOUR_MS } from '@synkti/core/units';
import { omniscient } from '../deadline/omniscient.ts';
import { cutWindow, type DeadlineJob, type DeadlineSegment, runJob, windowTicks } from '../deadline/run.ts';
import { END_OF_TIME_MS, type Market } from '../market/market.ts';
import { recordedMarket } from '../market/recorded.ts';
import { syntheticMarket } from '../market/synthetic.ts';
import type { Trace } from '../market/trace.ts';
import { runScaling, trafficOf } from '../scaling/run.ts';
import { runService } from '../service/run.ts';
import { runTasks } from '../tasks/engine.ts';
import type { Timeline } from '../tasks/result.ts';
import { generateWorkload } from '../tasks/workload.ts';
import type { SimulateOptions } from './options.ts';
import { type CustomPolicy, deadlinePolicy, scalingPolicy, servicePolicy, taskPolicy } from './policies.ts';

/** One run: all policies use the same market. The result depends only on the options and the index. */
export interface UnitResult {
  readonly index: number;
  /** Results by policy, in the order of the options. */
  readonly metrics: readonly Readonly<Record<string, number>>[];
  readonly picture: Picture | null;
}

/** Events of one run, for the report. */
export interface Picture {
  readonly prices: readonly PoolPicture[];
  readonly timelines: readonly { readonly policy: string; readonly timeline: Timeline }[];
  readonly jobs: readonly { readonly policy: string; readonly segments: readonly DeadlineSegment[] }[];
  /** Job: capacity of the first trace, per tick. */
  readonly capacity: { readonly tickMs: number; readonly zones: readonly (readonly number[])[] } | null;
}

interface PoolPicture {
  readonly pool: string;
  readonly stepMs: number;
  readonly usdPerHour: readonly number[];
  /** Interruptions per hour. Null for recorded markets. */
  readonly hazard: readonly (number | null)[];
}

const MIB_PER_GBIT = 1e9 / 8 / 2 ** 20;

/** Groups the runs of a job: one group per trace, or one for all zones. */
export function jobGroups(o: SimulateOptions): readonly (readonly Trace[])[] {
  return o.allZones ? [o.traces] : o.traces.map((trace) => [trace]);
}

export const groupName = (group: readonly Trace[]): string =>
  group.length === 1 ? (group[0]?.name ?? '') : `${group.length} zones`;

export function unitCount(o: SimulateOptions): number {
  return o.workload === 'job' ? jobGroups(o).length * o.runs : o.runs;
}

interface Simulated {
  readonly metrics: UnitResult['metrics'];
  /** Only for the first run, because it can read prices that no policy needed. */
  readonly picture: () => Partial<Picture>;
}

export class UnitRunner {
  readonly #options: SimulateOptions;
  readonly #custom: CustomPolicy | null;
  readonly #plans = new PlanCache();

  constructor(options: SimulateOptions, custom: CustomPolicy | null) {
    this.#options = options;
    this.#custom = custom;
  }

  run(index: number): UnitResult {
    const drawn = this.#options.withTimeline && index === 0;
    const { workload } = this.#options;
    const { metrics, picture } =
      workload === 'tasks'
        ? this.#tasks(index, drawn)
        : workload === 'job'
          ? this.#job(index, drawn)
          : workload === 'service'
            ? this.#service(index)
            : this.#scaling(index);
    const nothing: Picture = { prices: [], timelines: [], jobs: [], capacity: null };
    return { index, metrics, picture: drawn ? { ...nothing, ...picture() } : null };
  }

  get #times() {
    const { pendingSeconds, bootSeconds, noticeSeconds, timeoutSeconds } = this.#options;
    return {
      pendingMs: pendingSeconds * 1000,
      bootMs: bootSeconds * 1000,
      noticeMs: noticeSeconds * 1000,
      timeoutMs: timeoutSeconds * 1000,
    };
  }

  #market(index: number): Market {
    const o = this.#options;
    const seed = `${o.seed}:${index}`;
    const first = o.traces[0];
    if (first !== undefined) {
      const startTick = Math.floor(seededRng(`${seed}:start`).next() * first.data.length);
      return recordedMarket({ ...o, startTick });
    }
    return syntheticMarket({ ...o, seed });
  }

  #tasks(index: number, drawn: boolean): Simulated {
    const o = this.#options;
    const market = this.#market(index);
    const workload = generateWorkload(o, `${o.seed}:${index}`);
    const timelines: { policy: string; timeline: Timeline }[] = [];
    const metrics = o.policies.map((name) => {
      const { policy, ...rules } = taskPolicy(name, o, this.#custom);
      const { result, timeline } = runTasks(market, workload, policy, {
        ...this.#times,
        memoryMiB: o.gpuMemoryGiB * 1024,
        bandwidthMiBps: o.bandwidthGbps * MIB_PER_GBIT,
        fullShare: o.fullShare,
        partialShare: o.partialShare,
        idleTimeoutMs: o.idleSeconds * 1000,
        ...rules,
        endMs: Math.min(END_OF_TIME_MS, (o.duration + o.maxHours) * 10 * HOUR_MS),
        withTimeline: drawn,
      });
      if (timeline !== null) timelines.push({ policy: name, timeline });
      if (o.billing === 'lifetime') return result;
      return { ...result, costUsd: result.perTaskUsd, lifetimeUsd: result.costUsd };
    });
    return { metrics, picture: () => ({ prices: pricePictures(market, o.duration), timelines }) };
  }

  #job(index: number, drawn: boolean): Simulated {
    const o = this.#options;
    const group = jobGroups(o)[Math.floor(index / o.runs)] ?? [];
    const job: DeadlineJob = {
      workMs: Math.round(o.workHours * HOUR_MS),
      deadlineMs: Math.round(o.deadlineHours * HOUR_MS),
      changeoverMs: Math.round(o.changeoverHours * HOUR_MS),
      priceRatio: o.onDemandPrice / Math.max(o.spotPrice, 1e-9),
    };
    const ticks = windowTicks(job, group[0]?.gapMs ?? 1);
    const room = Math.min(...group.map((trace) => trace.data.length)) - ticks;
    const start = startTick(o, group, index % o.runs, room);
    const window = cutWindow(group, start, ticks);
    const jobs: { policy: string; segments: DeadlineSegment[] }[] = [];
    const metrics = o.policies.map((name) => {
      const policy = deadlinePolicy(name, o, this.#custom, this.#plans);
      const boundOf = ({ cost, missed }: ReturnType<typeof omniscient>) => ({
        costUsd: cost * o.spotPrice,
        missed: missed ? 1 : 0,
      });
      if (policy === null) return boundOf(omniscient(job, window));
      const segments: DeadlineSegment[] = [];
      const result = runJob(job, window, policy, drawn ? segments : undefined);
      if (drawn) jobs.push({ policy: name, segments });
      return {
        ...boundOf(result),
        spotHours: result.spotMs / HOUR_MS,
        onDemandHours: result.onDemandMs / HOUR_MS,
        changeovers: result.changeovers,
        interruptions: result.interruptions,
        finishedHours: result.finishedMs / HOUR_MS,
      };
    });
    const capacity = { tickMs: window.tickMs, zones: window.zones.map((zone) => Array.from(zone)) };
    return { metrics, picture: () => ({ jobs, capacity }) };
  }

  #service(index: number): Simulated {
    const o = this.#options;
    const market = this.#market(index);
    const metrics = o.policies.map((name) =>
      runService(market, servicePolicy(name, o, this.#custom), {
        durationMs: o.duration * HOUR_MS,
        replicas: o.replicas,
        replicaRate: o.replicaRate,
        load: o.utilization,
        ...this.#times,
        coldStartMs: (o.bootSeconds + o.modelLoadSeconds) * 1000,
        slowMs: o.slowSeconds * 1000,
      }),
    );
    return { metrics, picture: () => ({ prices: pricePictures(market, o.duration) }) };
  }

  #scaling(index: number): Simulated {
    const o = this.#options;
    const market = this.#market(index);
    const traffic = trafficOf(o.load, o.rate, `${o.seed}:${index}`);
    const peak = traffic.load.reduce((a, b) => Math.max(a, b), 0);
    const metrics = o.policies.map((name) => {
      const { policy, limits } = scalingPolicy(name, o, this.#custom, peak);
      return runScaling(market, traffic, policy, { ...limits, ...this.#times, capacity: o.replicaRate });
    });
    return { metrics, picture: () => ({ prices: pricePictures(market, traffic.load.length / 3600) }) };
  }
}

/**
 * Divides a trace into one part per run, and selects a random start in each part (stratified sampling). With independent
 * starts, the mean of a few runs would depend more on chance.
 */
function startTick(o: SimulateOptions, group: readonly Trace[], run: number, room: number): number {
  const within = seededRng(`${o.seed}:${groupName(group)}:${run}`).next();
  return Math.min(room, Math.floor(((run + within) / o.runs) * (room + 1)));
}

/** One point per hour, or fewer in long runs. */
function pricePictures(market: Market, hours: number): PoolPicture[] {
  const points = Math.min(500, Math.max(2, Math.ceil(hours * 2)));
  const stepMs = (hours * HOUR_MS) / points;
  const times = Array.from({ length: points }, (_, i) => i * stepMs);
  return market.pools.map((pool) => ({
    pool: pool.name,
    stepMs,
    usdPerHour: times.map((ms) => pool.priceAt(ms)),
    hazard: times.map((ms) => pool.hazardAt(ms) ?? (pool.isUp(0, ms) ? 0 : 1)),
  }));
}
