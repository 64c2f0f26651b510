import { fits } from '../hardware/resources.ts';
import { planPlacement } from '../placement/plan.ts';
import type { PolicySpec } from '../spec/spec.ts';

/**
 * The safety check simulates a voluntary disruption on the known state of the cluster. The disruption is safe if all of
 * these are true:
 *
 * - Every requested slot still has a healthy node.
 * - Every displaced task gets a new place, immediately or after a running task has finished.
 * - If any pool lost all of its spot nodes, half of the slots would still have a node. With the policy `evacuate`,
 *   there would also be a node that can hold each task. Otherwise, tasks wait until the lost slots have nodes again.
 *
 * A cluster may be too small for that, or may have had a problem before. So the check only requires that the disruption
 * makes nothing worse. After the loss of a pool, as many slots may be missing as the spec itself allows.
 *
 * The idea comes from Dijkstra's Banker's algorithm, which pretends to grant a request and then examines the resulting
 * state. The test is a different one: nobody declares a maximum need, and the danger is lost capacity, not a deadlock.
 */

export type VoluntaryDisruption =
  /**
   * A replacement launches, and the node drains when the replacement is healthy: a rolling update or an early
   * replacement.
   */
  | { readonly type: 'replace'; readonly node: string }
  /** The node drains without a replacement. */
  | { readonly type: 'scale-in'; readonly node: string }
  /** An on-demand node drains after its replacement on spot is healthy. */
  | { readonly type: 'return'; readonly node: string };

export type SafetyResult =
  { readonly safe: true } | { readonly safe: false; readonly cause: UnsafeCause; readonly reason: string };

/**
 * - unknown: there is no such node
 * - service: too few slots would have a healthy node
 * - task: a task would have no node
 * - service-loss, task-loss: the same after the loss of a pool
 * - room: the node has no room for a task
 */
export type UnsafeCause = 'unknown' | 'service' | 'task' | 'service-loss' | 'task-loss' | 'room';

const unsafe = (cause: UnsafeCause, reason: string): SafetyResult => ({ safe: false, cause, reason });

/** Share of the slots that must still have a node after the loss of a pool. At least one slot must. */
const SURVIVE_SHARE = 0.5;

export function checkSafety(disruption: VoluntaryDisruption, view: SafetyView): SafetyResult {
  const node = view.nodes.find(({ id }) => id === disruption.node);
  if (node === undefined) return unsafe('unknown', `The cluster has no node ${disruption.node}.`);
  let first: SafetyResult | null = null;
  for (const replacement of replacementsOf(disruption, node, view)) {
    const safetyResult = checkSafetyWith(disruption, node, replacement, view);
    if (safetyResult.safe) return safetyResult;
    first ??= safetyResult;
  }
  return first as SafetyResult;
}

/**
 * The possible replacements. EC2 selects the pool, so the disruption is safe if it is safe with one of them. A
 * replacement has as much memory as the old node.
 */
function replacementsOf(
  disruption: VoluntaryDisruption,
  node: SafeNode,
  view: SafetyView,
): readonly (SafeNode | null)[] {
  if (disruption.type === 'scale-in') return [null];
  const lifecycle = disruption.type === 'return' ? 'spot' : node.lifecycle;
  const pools = [...new Set([node.pool, ...view.pools])];
  return pools.map((pool) => ({
    ...node,
    id: `replacement of ${node.id}`,
    pool,
    lifecycle,
    serves: true,
    leaving: false,
    freeMemoryMiB: node.memoryMiB,
    freeGpuMemoryMiB: node.gpuMemoryMiB,
  }));
}

function checkSafetyWith(
  disruption: VoluntaryDisruption,
  node: SafeNode,
  replacement: SafeNode | null,
  view: SafetyView,
): SafetyResult {
  const rest = view.nodes.filter(({ id }) => id !== node.id);
  const after: SafetyView = { ...view, nodes: replacement === null ? rest : [...rest, replacement] };
  const without = disruption.type === 'return' ? `If a spot node replaced ${node.id}` : `Without ${node.id}`;

  const served = servedBy(staying(after));
  if (missing(served, view.desired) > missing(servedBy(staying(view)), view.desired)) {
    return unsafe('service', `${without}, only ${served} of ${view.desired} slots would have a healthy node.`);
  }

  const remaining = staying(after);
  // A running task frees all of its memory when it ends. So a displaced task gets a place sooner or later, unless it
  // fits on no node, even an idle one.
  const lost = view.tasks.find((task) => task.node === node.id && !remaining.some((one) => fits(task, one)));
  if (lost !== undefined) return unsafe('task', `${without}, no other node would have room for task ${nameOf(lost)}.`);

  // The check allows losses that follow from the spec. A scale-in may lower the limits, because the owner requested it.
  const allowed = disruption.type === 'scale-in' ? Number.POSITIVE_INFINITY : missingFromSpec(view);
  const before = possibleLossesOf(view);
  const losses = possibleLossesOf(after);
  for (const loss of losses) {
    const worst = Math.max(allowed, ...before.map((one) => one.missing));
    if (loss.missing > worst) {
      const left = `only ${loss.served} of ${neededAfterLoss(view.desired)} required slots with a healthy node`;
      return unsafe('service-loss', `${without}, the loss of all spot nodes of ${loss.pool} would leave ${left}.`);
    }
    const known = new Set(before.flatMap((one) => one.stuck.map(({ task }) => task)));
    const displaced = loss.stuck.find(({ task }) => !known.has(task));
    if (displaced !== undefined) {
      const result = `the loss of all spot nodes of ${loss.pool} would leave no node with room for task ${nameOf(displaced)}`;
      return unsafe('task-loss', `${without}, ${result}.`);
    }
  }
  return { safe: true };
}

export interface Loss {
  readonly pool: string;
  readonly served: number;
  readonly missing: number;
  /**
   * Tasks that would not fit on any remaining node, even an idle one; empty if the policy does not require this check.
   */
  readonly stuck: readonly SafeTask[];
}

/** The result of losing each pool. EC2 does not reclaim on-demand nodes. */
export function possibleLossesOf(view: SafetyView): readonly Loss[] {
  const nodes = staying(view);
  const lossOf = (pool: string): Loss => {
    const remaining = nodes.filter((node) => !isSpot(node) || node.pool !== pool);
    const served = servedBy(remaining);
    const isStuck = (task: SafeTask): boolean => !remaining.some((node) => fits(task, node));
    return {
      pool,
      served,
      missing: missing(served, neededAfterLoss(view.desired)),
      stuck: view.admission === 'finish' ? [] : view.tasks.filter(isStuck),
    };
  };
  return spotPools(view).sort().map(lossOf);
}

/** The number of missing slots after the loss of a pool if the nodes are spread evenly over the pools. */
function missingFromSpec({ desired, onDemandBase, pools }: SafetyView): number {
  const spot = Math.max(0, desired - onDemandBase);
  const inOne = Math.ceil(spot / Math.max(1, pools.length));
  return missing(desired - inOne, neededAfterLoss(desired));
}

/** The number of slots with a healthy node. */
const servedBy = (nodes: readonly SafeNode[]): number =>
  new Set(nodes.filter(({ serves }) => serves).map(({ slot }) => slot)).size;

export const neededAfterLoss = (desired: number): number =>
  desired === 0 ? 0 : Math.max(1, Math.ceil(desired * SURVIVE_SHARE));

const missing = (served: number, needed: number): number => Math.max(0, needed - served);

function spotPools(view: SafetyView): string[] {
  const spot = staying(view).filter(isSpot);
  return [...new Set(spot.map(({ pool }) => pool))];
}

const isSpot = (node: SafeNode): boolean => node.lifecycle === 'spot';

function nameOf({ task, memoryMiB, gpuMemoryMiB }: SafeTask): string {
  const gpu = gpuMemoryMiB > 0 ? ` and ${gpuMemoryMiB} MiB of GPU memory` : '';
  return `${task} (${memoryMiB} MiB${gpu})`;
}

export interface Admission {
  readonly task: SafeTask;
  /** The node that would run the task. */
  readonly node: string;
}

/**
 * Checks whether a task may start. A running task has all the memory it needs, so it can finish or restart on another
 * node.
 *
 * - `finish`: the node must have enough free memory now.
 * - `evacuate`: in addition, the other nodes must have room for the tasks of any lost pool, all at the same time. This
 *   counts only known tasks on spot nodes that would fit into an otherwise idle cluster. A task is not blocked by a
 *   problem that existed before.
 */
export function admit(
  { task, node: id }: Admission,
  view: SafetyView,
  policy: PolicySpec['admission'] = view.admission,
): SafetyResult {
  const node = staying(view).find((one) => one.id === id);
  if (node === undefined) {
    return unsafe('unknown', `Node ${id} is missing or draining, so no task can start on it.`);
  }
  if (!fits(task, { memoryMiB: node.freeMemoryMiB, gpuMemoryMiB: node.freeGpuMemoryMiB })) {
    const free = `${node.freeMemoryMiB} MiB of memory and ${node.freeGpuMemoryMiB} MiB of GPU memory`;
    const needs = `Task ${task.task} needs ${task.memoryMiB} and ${task.gpuMemoryMiB} MiB, but node ${id} has only ${free} free.`;
    return unsafe('room', needs);
  }
  if (policy === 'evacuate') {
    const after = started(task, node, view);
    for (const pool of spotPools(view)) {
      if (unsaved(after, pool) <= unsaved(view, pool)) continue;
      const reason =
        `With task ${task.task} on ${id}, the other nodes would not have enough memory for all tasks on the spot nodes ` +
        `of ${pool}.`;
      return unsafe('task-loss', reason);
    }
  }
  return { safe: true };
}

function started(task: SafeTask, node: SafeNode, view: SafetyView): SafetyView {
  const fuller: SafeNode = {
    ...node,
    freeMemoryMiB: node.freeMemoryMiB - task.memoryMiB,
    freeGpuMemoryMiB: node.freeGpuMemoryMiB - task.gpuMemoryMiB,
  };
  return {
    ...view,
    nodes: view.nodes.map((one) => (one.id === node.id ? fuller : one)),
    tasks: [...view.tasks.filter((one) => one.task !== task.task), { ...task, node: node.id }],
  };
}

/**
 * The number of tasks of a lost pool that the other nodes could not take over immediately. Ignores tasks that fit on no
 * other node.
 */
function unsaved(view: SafetyView, pool: string): number {
  const nodes = staying(view);
  const lost = new Set(nodes.filter((node) => isSpot(node) && node.pool === pool).map(({ id }) => id));
  const others = nodes.filter(({ id }) => !lost.has(id));
  const savable = view.tasks.filter(
    (task) => task.node !== null && lost.has(task.node) && others.some((node) => fits(task, node)),
  );
  return savable.length - planPlacement(savable, others).placed;
}

/** The input of the safety check: nodes, their pools and memory, and their tasks. */
export interface SafetyView {
  /** All live nodes, including draining ones. */
  readonly nodes: readonly SafeNode[];
  /** Number of slots. */
  readonly desired: number;
  /** The spec requires on-demand capacity for slots below this number. */
  readonly onDemandBase: number;
  /**
   * Pools for a replacement, named by {@link poolName}. If the list is empty, the replacement uses the node's own pool.
   */
  readonly pools: readonly string[];
  /** The policy of the spec. With `evacuate`, tasks must survive the loss of a pool. */
  readonly admission: PolicySpec['admission'];
  /** Known tasks, including waiting ones. */
  readonly tasks: readonly SafeTask[];
}

export interface SafeNode {
  readonly id: string;
  readonly slot: number;
  readonly pool: string;
  readonly lifecycle: 'spot' | 'on-demand';
  /** Its workloads are healthy. */
  readonly serves: boolean;
  /** It drains, so the check does not use it or its memory. */
  readonly leaving: boolean;
  readonly freeMemoryMiB: number;
  readonly freeGpuMemoryMiB: number;
  /** Memory for tasks on an idle node. At least the free memory plus the memory of known tasks. */
  readonly memoryMiB: number;
  readonly gpuMemoryMiB: number;
}

export interface SafeTask {
  readonly task: string;
  /** Null: the task waits. */
  readonly node: string | null;
  readonly memoryMiB: number;
  readonly gpuMemoryMiB: number;
}

/** The name of a capacity pool. EC2 can reclaim all spot nodes of a pool at the same time. */
export const poolName = (pool: { readonly instanceType: string; readonly zone: string }): string =>
  `${pool.instanceType} in ${pool.zone}`;

export const staying = (view: SafetyView): readonly SafeNode[] => view.nodes.filter((node) => !node.leaving);
