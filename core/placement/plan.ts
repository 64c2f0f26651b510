/**
 * Places displaced work: tasks of a draining node, and replicas or models of a workload. Every node that plans for the
 * same view gets the same result, because both lists are sorted by ID and IDs break ties.
 *
 * The plan places as many tasks as possible at the lowest cost. With several tasks per host, this is the generalized
 * assignment problem, which is NP-hard. A minimum-cost flow (flow.ts) and then local search (improve.ts) come close to
 * the optimum. They reach it if each host runs one task and all tasks have a host. That case is the assignment problem,
 * which the Kuhn-Munkres (Hungarian) algorithm solves. This code does not run that algorithm, but finds the same total
 * cost there. core/test/placement/plan.test.ts compares the result with an assignment solver and an exhaustive search.
 */
import { hash32 } from '../rng.ts';
import { compareText } from '../text/format.ts';
import type { DisplacedWork, WorkHost } from './costs.ts';
import { CROWD_MS, coldData, costsOf, LOAD_MS, loadOf, startsInMs } from './costs.ts';
import { flowIn } from './flow.ts';
import { improve } from './improve.ts';
import { Layout, largestFirst, type Problem, placeInOrder, type Rank } from './layout.ts';

export type { DisplacedWork, WorkHost } from './costs.ts';

/**
 * - minimum-cost: the lowest total of transfer, missing data, load, and crowding
 * - warm-least-loaded: the least loaded host that has the data, or else the least loaded host
 * - least-loaded: the least loaded host
 * - earliest: the host where the task runs first, without regard to other tasks
 * - random: any host with room, by a hash of the IDs
 *
 * The load of a host includes the tasks of this plan.
 */
export type PlacementStrategy = 'minimum-cost' | 'warm-least-loaded' | 'least-loaded' | 'earliest' | 'random';

export interface Placement {
  readonly task: string;
  /** Null: no host has room, so the task returns to the queue. */
  readonly host: string | null;
}

interface PlacementPlan {
  /** One placement per task, ordered by ID. */
  readonly placements: readonly Placement[];
  readonly placed: number;
  /** The total cost in ms of delay. */
  readonly cost: number;
}

export function planPlacement(
  displaced: readonly DisplacedWork[],
  peers: readonly WorkHost[],
  strategy: PlacementStrategy = 'minimum-cost',
): PlacementPlan {
  const tasks = [...displaced].sort((a, b) => compareText(a.task, b.task));
  const hosts = [...peers].sort((a, b) => compareText(a.id, b.id));
  const problem = problemOf(tasks, hosts);
  let layout = new Layout(problem);
  if (strategy === 'minimum-cost') layout = leastCost(problem);
  else placeInOrder(layout, rankOf(strategy, tasks, hosts, layout));
  const placements = tasks.map(({ task }, i) => ({ task, host: hosts[layout.hostOf[i] as number]?.id ?? null }));
  return { placements, placed: layout.placed, cost: layout.cost };
}

/**
 * Up to this product of tasks and hosts, several initial orders are computed completely. The second value is their
 * number.
 */
const SMALL = 2_000;
const BEGINNINGS = 6;

/**
 * If all tasks fit, the order from large to small uses the room best. Otherwise, the order from small to large places
 * more tasks.
 */
function leastCost(problem: Problem): Layout {
  const small = problem.tasks * problem.hosts <= SMALL;
  const begun = (order: (layout: Layout) => readonly number[]): Layout => {
    const layout = new Layout(problem);
    flowIn(layout, order(layout));
    if (small) improve(layout);
    return layout;
  };
  let best = begun(largestFirst);
  if (small || best.placed < problem.tasks)
    best = better(
      best,
      begun((layout) => largestFirst(layout).reverse()),
    );
  for (let n = 2; small && n < BEGINNINGS; n++) {
    const rank = (i: number): number => hash32(`${n} ${i}`);
    best = better(
      best,
      begun((layout) => largestFirst(layout).sort((a, b) => rank(a) - rank(b) || a - b)),
    );
  }
  if (!small) improve(best);
  return best;
}

function better(a: Layout, b: Layout): Layout {
  return b.placed > a.placed || (b.placed === a.placed && b.cost < a.cost) ? b : a;
}

/**
 * Returns the rank of a host, most important criterion first. Ties go to the host with more room, and then to the lower
 * ID.
 */
function rankOf(
  strategy: Exclude<PlacementStrategy, 'minimum-cost'>,
  tasks: readonly DisplacedWork[],
  hosts: readonly WorkHost[],
  layout: Layout,
): Rank {
  const load = (j: number): number => loadOf(hosts[j] as WorkHost) * LOAD_MS + (layout.count[j] as number) * CROWD_MS;
  switch (strategy) {
    case 'warm-least-loaded':
      return (i, j) => [coldData(tasks[i] as DisplacedWork, hosts[j] as WorkHost), load(j)];
    case 'least-loaded':
      return (_, j) => [load(j), 0];
    case 'earliest':
      return (i, j) => [startsInMs(tasks[i] as DisplacedWork, hosts[j] as WorkHost), load(j)];
    case 'random':
      return (i, j) => [hash32(`0 ${tasks[i]?.task} ${hosts[j]?.id}`), 0];
  }
}

function problemOf(tasks: readonly DisplacedWork[], hosts: readonly WorkHost[]): Problem {
  return {
    tasks: tasks.length,
    hosts: hosts.length,
    cost: costsOf(tasks, hosts),
    memory: Float64Array.from(tasks, (task) => task.memoryMiB),
    gpu: Float64Array.from(tasks, (task) => task.gpuMemoryMiB),
    freeMemory: Float64Array.from(hosts, (host) => host.freeMemoryMiB),
    freeGpu: Float64Array.from(hosts, (host) => host.freeGpuMemoryMiB),
    slots: Float64Array.from(hosts, (host) => host.slots ?? Number.POSITIVE_INFINITY),
    crowdMs: CROWD_MS,
  };
}
