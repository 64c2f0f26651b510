import type { PlacementStrategy } from '@synkti/core/placement/plan';
import { SimInputError } from '../error.ts';
import { requireOneGap, type Trace } from '../market/trace.ts';
import type { NamedLoad } from '../scaling/run.ts';
import { kvKiBPerToken, type ModelOptions, modelFacts } from '../tasks/model.ts';

interface NumberOption {
  readonly standard: number;
  readonly least: number;
  readonly most: number;
  readonly isWhole: boolean;
  readonly help: string;
  /** The flag, if it is shorter than the name of the option. */
  readonly flag?: string;
  /** The workloads that use it. Absent: all. */
  readonly workloads?: readonly SimulateOptions['workload'][];
}

const real = (standard: number, least: number, most: number, help: string, flag?: string): NumberOption => ({
  standard,
  least,
  most,
  isWhole: false,
  help,
  ...(flag === undefined ? {} : { flag }),
});
const whole: typeof real = (...row) => ({ ...real(...row), isWhole: true });

/** Every number: its default, its limits, and its help text. Other values make a run meaningless or endless. */
export const NUMBERS = {
  seed: whole(1, 0, 2 ** 53 - 1, 'Random seed; the same seed gives the same result'),
  runs: whole(
    30,
    1,
    100_000,
    'Number of runs with different arrivals, prices, and interruptions (job: starts in each trace)',
  ),
  duration: real(72, 0.1, 87_600, 'Simulated hours; tasks arrive in the first 80%'),
  tasks: whole(200, 1, 10_000_000, 'Number of tasks'),
  minHours: real(1, 0.001, 8760, 'Shortest task, in hours'),
  maxHours: real(20, 0.001, 8760, 'Longest task, in hours'),
  onDemandPrice: real(1, 1e-6, 10_000, 'On-demand price, USD per hour'),
  spotPrice: real(0.3, 0, 10_000, 'Mean spot price, USD per hour'),
  preemptionRate: real(0.05, 0, 60, 'Interruptions per instance and hour'),
  volatility: real(0.2, 0, 3, "Standard deviation of the spot price's logarithm"),
  hazardVolatility: real(0.5, 0, 3, "Standard deviation of the interruption rate's logarithm"),
  zones: whole(1, 1, 64, 'Zones in the synthetic market'),
  types: whole(1, 1, 64, 'Instance types per zone'),
  bandwidthGbps: real(10, 0.001, 10_000, 'Network bandwidth of an instance, in Gbit/s', '--bandwidth'),
  gpuMemoryGiB: real(24, 0.1, 100_000, 'GPU memory of an instance, in GiB', '--gpu-memory'),
  models: whole(1, 1, 8, 'Number of different models'),
  pendingSeconds: real(16, 0, 3600, 'Seconds from launch to running', '--pending'),
  bootSeconds: real(30, 0, 86_400, 'Seconds from running to booted', '--boot'),
  modelLoadSeconds: real(180, 0, 86_400, 'Seconds to load a model', '--model-load'),
  idleSeconds: real(300, 0, 864_000, 'Seconds until an instance without a task terminates', '--idle'),
  noticeSeconds: real(120, 0, 3600, 'Seconds of notice before an interruption', '--notice'),
  fullShare: real(0.8, 0, 1, 'Share of an upload that must fit into the notice to save the final state'),
  partialShare: real(0.3, 0, 1, 'The same for the state at the notice. Below this share, a task restarts.'),
  onDemandAfter: whole(2, 0, 1000, 'Interruptions of a task before ondemand-fallback uses on-demand'),
  base: whole(2, 0, 100_000, 'Number of on-demand instances of the policy base'),
  workHours: real(48, 0.1, 8760, 'Job: hours of work', '--work'),
  deadlineHours: real(60, 0.1, 8760, 'Job: hours until the deadline', '--deadline'),
  changeoverHours: real(0.2, 0, 24, 'Job: hours lost by each move to another instance', '--changeover'),
  slices: whole(8, 1, 1000, 'Job: number of slices of the time-sliced policy'),
  replicas: whole(4, 1, 10_000, 'Service: replicas needed'),
  extraReplicas: whole(2, 0, 10_000, 'Service: replicas that spread and the variants of synkti add', '--extra'),
  maxZoneSpotPercent: whole(
    25,
    1,
    100,
    'Service: percent of the replicas that synkti-capped may run on Spot in one zone',
  ),
  replicaRate: real(10, 0.001, 1e6, 'Service: requests per second that a replica can answer'),
  slowSeconds: real(5, 0, 3600, 'Service: seconds until a waiting request counts as slow', '--slow'),
  timeoutSeconds: real(60, 0, 3600, 'Service: seconds until a waiting request is dropped', '--timeout'),
  utilization: real(0.6, 0, 10, 'Service: mean load as a share of the capacity; scaling: target'),
  rate: real(200, 1, 1e6, 'Scaling: mean requests per second of the loads daily and spike'),
  minNodes: whole(2, 1, 10_000, 'Scaling: minimum number of nodes'),
  maxNodes: whole(500, 1, 10_000, 'Scaling: maximum number of nodes'),
  overprovision: whole(0, 0, 10_000, 'Scaling: additional nodes for an hour after an interruption'),
} as const satisfies Readonly<Record<string, NumberOption>>;

type Numbers = { readonly [Key in keyof typeof NUMBERS]: number };

/** The numbers that a workload uses, apart from those that all use. */
const USED: Readonly<Record<SimulateOptions['workload'], string>> = {
  tasks: `duration tasks minHours maxHours bandwidthGbps gpuMemoryGiB models modelLoadSeconds idleSeconds fullShare partialShare
    onDemandAfter base`,
  job: 'workHours deadlineHours changeoverHours slices',
  service: `duration modelLoadSeconds base replicas extraReplicas maxZoneSpotPercent replicaRate slowSeconds timeoutSeconds
    utilization`,
  scaling: 'replicaRate timeoutSeconds utilization rate minNodes maxNodes overprovision',
};

export const NUMBER_OPTIONS = Object.entries(NUMBERS).map(([key, option]) => {
  const workloads = Object.entries(USED).flatMap(([name, keys]) => (keys.split(/\s+/).includes(key) ? name : []));
  return [key, { ...option, ...(workloads.length > 0 && { workloads }) }];
}) as [keyof Numbers, NumberOption][];

/** Options of a simulation. All fields have defaults: {@link DEFAULTS}. */
export interface SimulateOptions extends Numbers {
  /**
   * `tasks`: a stream of tasks. `job`: one long job with a deadline. `service`: replicas that answer requests.
   * `scaling`: a service whose number of nodes follows its load.
   */
  readonly workload: 'tasks' | 'job' | 'service' | 'scaling';
  /** Names of policies. For tasks, also with a suffix as in `greedy-naive`. */
  readonly policies: readonly string[];
  /** File with the user's own policy, in addition to the named ones. Null: none. */
  readonly policyFile: string | null;
  /** Policy for comparison. Null: `ondemand` if it is in the list, otherwise the first. */
  readonly baseline: string | null;
  readonly market: 'ou' | 'constant';
  /** Recorded markets instead of a synthetic one. */
  readonly traces: readonly Trace[];
  readonly traceCapacity: 'scaled' | 'recorded';
  readonly billing: 'lifetime' | 'per-task';
  readonly model: ModelOptions | null;
  /** Job: one node moves between all traces. Otherwise, each trace is simulated separately. */
  readonly allZones: boolean;
  /** Scaling: the load, its mean in requests per second (for a load without its own numbers), and the limits. */
  readonly load: 'daily' | 'spike' | NamedLoad;
  /** Keeps the events of the first run for charts. */
  readonly withTimeline: boolean;
}

export const DEFAULTS: SimulateOptions = {
  ...(Object.fromEntries(Object.entries(NUMBERS).map(([key, { standard }]) => [key, standard])) as Numbers),
  workload: 'tasks',
  policies: [],
  policyFile: null,
  baseline: null,
  market: 'ou',
  traces: [],
  traceCapacity: 'scaled',
  billing: 'lifetime',
  model: null,
  allZones: false,
  load: 'daily',
  withTimeline: false,
};

export const DEFAULT_POLICIES: Readonly<Record<SimulateOptions['workload'], readonly string[]>> = {
  tasks: [
    'ondemand',
    'greedy-naive',
    'greedy-least',
    'greedy-optimal',
    'ondemand-fallback-naive',
    'ondemand-fallback-optimal',
    'base-naive',
    'base-optimal',
    'synkti',
  ],
  job: [
    'ondemand',
    'greedy',
    'greedy-return',
    'time-sliced',
    'uniform-progress',
    'uniform-progress-stay',
    'adaptive',
    'synkti',
    'omniscient',
  ],
  service: ['ondemand', 'single', 'even', 'base', 'spread', 'synkti'],
  scaling: ['auto-scaling', 'synkti', 'fixed'],
};

export const MIGRATIONS: Readonly<Record<string, PlacementStrategy>> = {
  naive: 'random',
  least: 'least-loaded',
  optimal: 'minimum-cost',
};

/** Adds defaults and validates all options. @throws SimInputError */
export function resolveOptions(given: Partial<SimulateOptions>): SimulateOptions {
  const known = Object.entries(given).filter(([, value]) => value !== undefined);
  const options: SimulateOptions = { ...DEFAULTS, ...Object.fromEntries(known) };
  for (const [key, { least, most, isWhole }] of NUMBER_OPTIONS) {
    const value: unknown = options[key];
    const fits = typeof value === 'number' && value >= least && value <= most && (!isWhole || Number.isInteger(value));
    if (!fits) {
      throw new SimInputError(
        `${flagOf(key)} must be a ${isWhole ? 'whole ' : ''}number from ${least} to ${most}, got ${String(value)}`,
      );
    }
  }
  checkTogether(options);
  return options.policies.length > 0 ? options : { ...options, policies: DEFAULT_POLICIES[options.workload] };
}

/** Returns the name of the flag. */
export const flagOf = (key: keyof Numbers): string =>
  (NUMBERS[key] as NumberOption).flag ?? `--${key.replace(/[A-Z]/g, (c) => `-${c.toLowerCase()}`)}`;

function checkTogether(o: SimulateOptions): void {
  if (o.minHours > o.maxHours) throw new SimInputError(`--min-hours ${o.minHours} exceeds --max-hours ${o.maxHours}`);
  if (o.partialShare > o.fullShare) {
    throw new SimInputError(`--partial-share ${o.partialShare} exceeds --full-share ${o.fullShare}`);
  }
  if (o.spotPrice > o.onDemandPrice) {
    throw new SimInputError(
      `--spot-price ${o.spotPrice} exceeds --on-demand-price ${o.onDemandPrice}, but AWS never charges more for spot`,
    );
  }
  if (o.allZones && o.workload !== 'job') {
    throw new SimInputError(`--all-zones needs --workload job, not ${o.workload}`);
  }
  if (o.workload === 'scaling') checkScaling(o);
  if (o.workload === 'job') checkJob(o);
  if (o.workload === 'tasks') checkMemory(o);
  if (o.workload !== 'job' || o.allZones) requireOneGap(o.traces);
}

function checkScaling(o: SimulateOptions): void {
  if (o.minNodes > o.maxNodes) {
    throw new SimInputError(`--min-nodes ${o.minNodes} exceeds --max-nodes ${o.maxNodes}`);
  }
  if (o.utilization < 0.01 || o.utilization > 1) {
    throw new SimInputError(`--utilization must be from 0.01 to 1 for --workload scaling, got ${o.utilization}`);
  }
  if (typeof o.load === 'string' && !['daily', 'spike'].includes(o.load)) {
    throw new SimInputError(`--load must be daily, spike, or a file, got ${String(o.load)}`);
  }
}

function checkJob(o: SimulateOptions): void {
  if (o.workHours + 2 * o.changeoverHours > o.deadlineHours) {
    throw new SimInputError(
      `--deadline ${o.deadlineHours} is too short for --work ${o.workHours} and two changeovers of ` +
        `${o.changeoverHours} h. Use a later deadline`,
    );
  }
  if (o.traces.length === 0)
    throw new SimInputError('a job with a deadline needs recorded capacity. Add --trace FILE...');
  for (const trace of o.traces) {
    const hours = (trace.data.length * trace.gapMs) / 3_600_000;
    if (hours < o.deadlineHours) {
      throw new SimInputError(
        `trace ${trace.name} lasts ${hours.toFixed(1)} h, shorter than --deadline ${o.deadlineHours}`,
      );
    }
  }
}

function checkMemory(o: SimulateOptions): void {
  const need = modelFacts(o).weightsMiB + largestStateMiB(o);
  if (need <= o.gpuMemoryGiB * 1024) return;
  throw new SimInputError(
    `a task needs up to ${(need / 1024).toFixed(1)} GiB for weights and state, more than --gpu-memory ` +
      `${o.gpuMemoryGiB}. Use more memory or a smaller model`,
  );
}

function largestStateMiB(o: SimulateOptions): number {
  if (o.model === null) return Math.min(8000, o.maxHours * 200);
  return (o.model.contextTokens * kvKiBPerToken(o.model.billions)) / 1024;
}
