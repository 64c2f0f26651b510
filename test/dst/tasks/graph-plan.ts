/** Random pipelines for the fault schedules of tasks: graphs of tasks and arrays, some of them throttled. */
import { chance, forkRng, pick, randomInt, seededRng } from '../../../core/rng.js';
import { realPlanOf, type TaskPlan, taskPlanOf } from './plan.js';

export interface GraphTask {
  readonly id: string;
  /** Tasks with equal times form one submission. */
  readonly atMs: number;
  readonly after: readonly string[];
  /** The number of members of an array. */
  readonly count?: number;
  readonly maxRunning?: number;
  readonly workMs: number;
  /** The first run fails. The user then retries it, and the next run succeeds. */
  readonly fails?: boolean;
  readonly memoryMiB?: number;
}

export interface GraphPlan {
  /** The nodes and their faults. Its own tasks take no part in the graph. */
  readonly world: TaskPlan;
  readonly tasks: readonly GraphTask[];
  /** When the user cancels a random task, which may be blocked. */
  readonly cancelsMs: readonly number[];
  /** The probability that a client is turned off after it has written its tasks. */
  readonly clientDies: number;
  /** The interval of the reconciler, or null if it never runs. */
  readonly sweepMs: number | null;
  /** The time between two looks of the user at the failed tasks, or null if the user never retries. */
  readonly retryMs: number | null;
}

export function graphPlanOf(seed: number): GraphPlan {
  const rng = forkRng(seededRng(`graphs ${seed}`), 'plan');
  const isReal = seed % 4 === 2;
  const scale = isReal ? 6 : 1;
  const { arrayTasks: _, ...world } = (isReal ? realPlanOf : taskPlanOf)(rng);
  const tasks: GraphTask[] = [];
  let atMs = 0;
  for (let i = 0, total = 3 + randomInt(rng, 8); i < total; i++) {
    if (chance(rng, 0.5)) atMs += randomInt(rng, 8_000 * scale);
    const nameOf = ({ id, count }: GraphTask): string =>
      count !== undefined && chance(rng, 0.3) ? `${id}-${randomInt(rng, count)}` : id;
    const isArray = chance(rng, 0.4);
    tasks.push({
      id: `g${i}`,
      atMs,
      after: tasks.filter(() => chance(rng, 0.3)).map(nameOf),
      ...(isArray && { count: 2 + randomInt(rng, 7) }),
      ...(isArray && chance(rng, 0.7) && { maxRunning: 1 + randomInt(rng, 3) }),
      workMs: (pick(rng, [100, 100, 2_000, 8_000]) ?? 100) * scale,
      fails: chance(rng, 0.2),
    });
  }
  return {
    world: { ...world, tasks: [], events: world.events.filter(({ type }) => type !== 'cancel') },
    tasks,
    cancelsMs: Array.from({ length: randomInt(rng, 4) }, () => randomInt(rng, 60_000 * scale)),
    clientDies: 0.3,
    sweepMs: isReal ? 300_000 : 45_000,
    retryMs: 7_000 * scale,
  };
}
