/** Draws a fault schedule for a cluster with several sizes: its limits, its tasks, and what goes wrong. */
import { chance, pick, randomBetween, randomInt } from '../../../core/rng.js';
import { estimatedPrice, type InstanceSize, instanceSize } from '../../../core/scaling/instance-sizes.js';
import { parseTaskSpec } from '../../../core/tasks/queue/parse.js';
import type { TaskSpec } from '../../../core/tasks/queue/task.js';
import type { Rng } from '../../../core/time.js';
import { MINUTE_MS } from '../../../core/units.js';
import { commandOf } from '../tasks/program.js';

const priceOf = (type: string): number => estimatedPrice(instanceSize(type) as InstanceSize);

export const TYPES = ['c7g', 'm7g', 'r7g'].flatMap((family) =>
  ['large', 'xlarge', '2xlarge', '4xlarge', '8xlarge'].map((size) => `${family}.${size}`),
);
export const TYPES_BY_SIZE = TYPES.toSorted((a, b) => priceOf(a) - priceOf(b));
export const IDLE_TIMEOUT_MS = MINUTE_MS;
/** Tasks arrive and faults happen until this time. */
export const STORM_MS = 8 * MINUTE_MS;

export interface SizedTask {
  readonly atMs: number;
  readonly cpus: number;
  readonly memoryGiB: number;
  readonly workMs: number;
  readonly hasCheckpoints: boolean;
  readonly priority?: number;
}

export interface SizedPlan {
  readonly min: number;
  readonly max: number;
  readonly totalVCpuMax?: number;
  readonly maxTasks: number;
  /** If false, EC2 often chooses a larger type of a request than the cheapest one. */
  readonly hasPricesBySize: boolean;
  readonly tasks: readonly SizedTask[];
  /** The probability of each kind of fault in a call to AWS. */
  readonly faultRate: number;
  readonly events: readonly { readonly atMs: number; readonly type: 'interrupt' | 'fail' | 'no-capacity' }[];
}

export function drawSizedPlan(rng: Rng): SizedPlan {
  const drawTask = (): SizedTask => ({
    atMs: chance(rng, 0.4) ? 1_000 : Math.round(randomBetween(rng, 1_000, STORM_MS)),
    cpus: chance(rng, 0.5) ? 1 : 2 ** randomInt(rng, 6),
    memoryGiB: chance(rng, 0.5) ? 1 : 2 ** randomInt(rng, 8),
    workMs: pick(rng, [10_000, 60_000, 240_000]) ?? 0,
    hasCheckpoints: chance(rng, 0.6),
  });
  const totalVCpuMax = pick(rng, [undefined, 34, 48, 96]);
  return {
    min: chance(rng, 0.25) ? 1 : 0,
    max: pick(rng, [1, 3, 10, 10]) ?? 10,
    ...(totalVCpuMax !== undefined && { totalVCpuMax }),
    maxTasks: pick(rng, [4, 32]) ?? 4,
    tasks: Array.from({ length: 3 + randomInt(rng, 16) }, drawTask),
    faultRate: chance(rng, 0.5) ? randomBetween(rng, 0, 0.05) : 0,
    events: Array.from({ length: randomInt(rng, 4) }, () => ({
      atMs: Math.round(randomBetween(rng, 30_000, STORM_MS)),
      type: pick(rng, ['interrupt', 'interrupt', 'fail', 'no-capacity'] as const) ?? 'fail',
    })),
    hasPricesBySize: chance(rng, 0.5),
  };
}

export function specOfTask(task: SizedTask, id: string, submittedMs: number): TaskSpec {
  const behavior = { workMs: task.workMs, markerMs: 0, exit: 0, deadly: false, graceful: task.hasCheckpoints };
  const parsed = parseTaskSpec(
    JSON.stringify({
      format: 2,
      requires: ['cpus'],
      id,
      run: 1,
      submittedMs,
      work: { kind: 'process', command: commandOf(behavior) },
      environment: {},
      cpus: task.cpus,
      memoryMiB: task.memoryGiB * 1024,
      gpuMemoryMiB: 0,
      checkpoint: task.hasCheckpoints ? { folder: 'state', intervalMs: MINUTE_MS, notify: { by: 'none' } } : null,
      retries: 0,
      priority: task.priority ?? 5,
      data: [],
      stopTimeoutMs: 5_000,
    }),
  );
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}
