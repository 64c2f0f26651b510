import { chance, pick, randomBetween, randomInt } from '../../../core/rng.js';
import type { Rng } from '../../../core/time.js';
import type { Behavior } from './program.js';

/** The plan of one seed. Times in ms of virtual time. */
export interface TaskPlan {
  readonly nodes: number;
  readonly memoryMiB: number;
  readonly maxTasks: number;
  readonly leaseMs: number;
  readonly preset: 'lan' | 'local';
  readonly tasks: readonly PlannedTask[];
  /** Probabilities for each S3 request: its response is lost, it never arrives, or it is throttled. */
  readonly lostReply: number;
  readonly lostCall: number;
  readonly throttle: number;
  /** Probability that a request is delayed for many seconds, and the maximum delay. */
  readonly slow: number;
  readonly slowMs: number;
  /** Probability that a note or its response is lost. */
  readonly lostNote: number;
  /** Upload time of one checkpoint file in ms. */
  readonly uploadMs: number;
  readonly uploadFails: number;
  readonly events: readonly TaskTrouble[];
  readonly stormMs: number;
  /** The first task is an array of this many tasks. Default: it is a single task. */
  readonly arrayTasks?: number;
}

export interface PlannedTask {
  readonly atMs: number;
  readonly id: string;
  readonly memoryMiB: number;
  readonly priority: number;
  readonly retries: number;
  readonly intervalMs: number | null;
  readonly checkpoints: boolean;
  readonly notify: 'signal' | 'none';
  readonly stopTimeoutMs: number;
  readonly behavior: Behavior;
  readonly hasOutput?: boolean;
}

export type TaskTrouble = {
  readonly atMs: number;
} /** An interruption notice, then the termination. A new machine starts later. */ & (
  | { readonly type: 'interrupt'; readonly noticeMs: number; readonly count: number }
  | { readonly type: 'crash' }
  /** The agent restarts on the same machine. */
  | { readonly type: 'restart' }
  | { readonly type: 'pause'; readonly forMs: number }
  /** The node drains voluntarily. */
  | { readonly type: 'leave' }
  /** Some nodes cannot reach the others. */
  | { readonly type: 'partition'; readonly share: number; readonly forMs: number }
  /** One node cannot reach S3. */
  | { readonly type: 'cut-off'; readonly forMs: number }
  | { readonly type: 'cancel' }
);

const STORM_MS = 90_000;

export function taskPlanOf(rng: Rng): TaskPlan {
  const nodes = 2 + randomInt(rng, 4);
  const rough = chance(rng, 0.6);
  const tasks = Array.from({ length: 3 + randomInt(rng, 8) }, (_, i) => taskOf(rng, i));
  const events = Array.from({ length: 1 + randomInt(rng, 7) }, () => troubleOf(rng));
  const plan: TaskPlan = {
    nodes,
    memoryMiB: 4_000,
    maxTasks: 1 + randomInt(rng, 4),
    leaseMs: pick(rng, [3_000, 5_000, 9_000]) ?? 5_000,
    preset: 'local',
    tasks,
    lostReply: rough ? randomBetween(rng, 0, 0.2) : 0,
    lostCall: rough ? randomBetween(rng, 0, 0.1) : 0,
    throttle: chance(rng, 0.3) ? randomBetween(rng, 0, 0.3) : 0,
    slow: rough ? randomBetween(rng, 0, 0.1) : 0,
    slowMs: pick(rng, [3_000, 15_000, 40_000]) ?? 3_000,
    lostNote: chance(rng, 0.5) ? randomBetween(rng, 0, 0.4) : 0,
    uploadMs: pick(rng, [50, 500, 3_000]) ?? 50,
    uploadFails: chance(rng, 0.4) ? randomBetween(rng, 0, 0.3) : 0,
    events: events.sort((a, b) => a.atMs - b.atMs),
    stormMs: STORM_MS,
  };
  return chance(rng, 0.3) ? { ...plan, arrayTasks: 2 + randomInt(rng, 8) } : plan;
}

/** A plan with the times of real nodes, and with programs that are slow, ignore signals, or fail while they save. */
export function realPlanOf(rng: Rng): TaskPlan {
  const plan = taskPlanOf(rng);
  const slower = 6;
  const tasks = plan.tasks.map((task) => ({
    ...task,
    intervalMs: task.intervalMs === null ? null : task.intervalMs * 20,
    stopTimeoutMs: pick(rng, [30_000, 30_000, 5_000, 600_000]) ?? 30_000,
    hasOutput: chance(rng, 0.5),
    behavior: {
      ...task.behavior,
      workMs: task.behavior.workMs * 10,
      markerMs: task.behavior.markerMs * 20,
      reaction: {
        savesOn: pick(rng, ['notification', 'termination', 'nothing'] as const) ?? 'nothing',
        ignores: chance(rng, 0.4),
        saveMs: pick(rng, [100, 20_000, 40_000, 200_000]) ?? 100,
        afterwards: pick(rng, ['continues', 'exits', 'fails', 'dies'] as const) ?? 'exits',
      },
    },
  }));
  const events = plan.events.map((event) => ({
    ...event,
    atMs: event.atMs * slower,
    ...(event.type === 'interrupt' ? { noticeMs: 120_000 } : {}),
    ...('forMs' in event ? { forMs: event.forMs * slower } : {}),
  }));
  return { ...plan, preset: 'lan', leaseMs: 60_000, tasks, events, stormMs: STORM_MS * slower };
}

function taskOf(rng: Rng, i: number): PlannedTask {
  const checkpoints = chance(rng, 0.7);
  return {
    atMs: chance(rng, 0.6) ? 0 : randomInt(rng, 40_000),
    id: `t-${i}`,
    memoryMiB: pick(rng, [500, 1_000, 2_000, 4_000]) ?? 500,
    priority: randomInt(rng, 10),
    retries: randomInt(rng, 3),
    intervalMs: chance(rng, 0.7) ? (pick(rng, [1_000, 3_000, 8_000]) ?? 3_000) : null,
    checkpoints,
    notify: chance(rng, 0.5) ? 'signal' : 'none',
    stopTimeoutMs: pick(rng, [0, 1_000, 10_000]) ?? 1_000,
    behavior: {
      workMs: pick(rng, [100, 2_000, 15_000, 40_000]) ?? 2_000,
      markerMs: chance(rng, 0.5) ? (pick(rng, [300, 2_000]) ?? 300) : 0,
      exit: chance(rng, 0.1) ? 1 + randomInt(rng, 4) : 0,
      deadly: chance(rng, 0.01),
      graceful: chance(rng, 0.6),
    },
  };
}

function troubleOf(rng: Rng): TaskTrouble {
  const atMs = Math.round(randomBetween(rng, 3_000, STORM_MS - 10_000));
  const kind = randomInt(rng, 100);
  if (kind < 35) {
    const noticeMs = pick(rng, [120_000, 30_000, 10_000, 3_000, 0]) ?? 30_000;
    return { atMs, type: 'interrupt', noticeMs, count: chance(rng, 0.3) ? 2 : 1 };
  }
  if (kind < 48) return { atMs, type: 'crash' };
  if (kind < 56) return { atMs, type: 'restart' };
  if (kind < 74) return { atMs, type: 'pause', forMs: 500 + randomInt(rng, 40_000) };
  if (kind < 80) return { atMs, type: 'leave' };
  if (kind < 88) return { atMs, type: 'partition', share: rng.next(), forMs: 2_000 + randomInt(rng, 40_000) };
  if (kind < 95) return { atMs, type: 'cut-off', forMs: 2_000 + randomInt(rng, 30_000) };
  return { atMs, type: 'cancel' };
}
