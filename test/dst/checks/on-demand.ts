/** Tasks that ask for On-Demand nodes get them, and nothing else does: docs/hardware.md#run-a-job-on-demand-instead-of-on-spot. */
import { MINUTE_MS } from '@synkti/core/units';
import { type Node, names } from '../world/node.ts';
import { behaviorOf } from '../world/program.ts';
import type { Task } from '../world/tasks.ts';
import type { World } from '../world/world.ts';
import { hasCapacity } from './supply.ts';
import { Violation } from './violation.ts';

/** A launch can follow its reason by this long, for example in the reconciler's next run. */
const RECENT_MS = 6 * MINUTE_MS;
/** The manual assumes this time for the start of a node. */
const START_MS = 2 * MINUTE_MS;

/** True if the node was on its way at this time, or had just arrived. */
const isBooting = ({ launchedMs }: Node, atMs: number): boolean =>
  launchedMs < atMs && atMs < launchedMs + 2 * START_MS;

export class OnDemandChecks {
  /** The notes in which nodes have said that a task is late. */
  readonly lateNotes: string[] = [];
  /** The most slots that had an On-Demand node at once, without the nodes that were leaving or whose slots were gone. */
  peak = 0;
  readonly #world: World;
  /** The tasks that have had a reason to ask for an On-Demand node, and the nodes that nothing else explains. */
  readonly #asking = new Set<Task>();
  readonly #launched: Node[] = [];
  /** For each run, the fencing tokens of the executions whose nodes were taken back or have ended. */
  readonly #losses = new Map<string, Set<number>>();
  /** When a task last had a reason to ask for an On-Demand node. */
  #lastReasonMs = Number.NEGATIVE_INFINITY;

  constructor(world: World) {
    this.#world = world;
  }

  get askingTasks(): number {
    return this.#asking.size;
  }

  /**
   * Each task gets one node at a time. It can leave that to other tasks, which are never stopped: if it starts on another
   * node first, if an update moves it, or if it is retried.
   */
  get mostForTasks(): number {
    const onSpot = ({ starts }: Task): number => starts.filter(({ node }) => node.record.lifecycle === 'spot').length;
    const lateStarts = (task: Task): number =>
      task.starts.filter(({ atMs, node }) => this.#launched.some((one) => one !== node && isBooting(one, atMs))).length;
    // The successor that an update has launched for the task can be full when the task moves.
    const isTaken = (successor: Node, task: Task): boolean =>
      [...this.#world.tasks.all.values()].some(
        (one) => one !== task && one.starts.some(({ node }) => node === successor),
      );
    const leavesOnDemand = (node: Node, task: Task): boolean =>
      node.record.lifecycle === 'on-demand' ||
      this.#launched.some((one) => one.slot === node.slot && isTaken(one, task));
    const moves = (task: Task): number =>
      task.starts.filter(({ node }) => node.cause === 'superseded' && leavesOnDemand(node, task)).length;
    const allowed = (task: Task): number => task.spec.run + Math.min(onSpot(task), lateStarts(task)) + moves(task);
    return [...this.#asking].reduce((sum, task) => sum + allowed(task), 0);
  }

  #slotsOf(nodes: readonly Node[]): number {
    const { slots, queue } = this.#world;
    const stays = (node: Node): boolean =>
      node.endedMs === null && node.lastStayedMs > queue.nowMs - 2_000 && node.isStaying && slots.has(node.slot);
    return new Set(nodes.filter(stays).map(({ slot }) => slot)).size;
  }

  onLaunchForTask(node: Node): void {
    const { checks, queue } = this.#world;
    this.#launched.push(node);
    // Nodes that do not work, or that do not hear of each other, cannot count each other.
    const working = this.#launched.filter((one) => one.lastIllMs === null && !one.wasHit);
    if (queue.nowMs - checks.disturbances.lastBlindMs < RECENT_MS || this.#slotsOf(working) <= this.mostForTasks)
      return;
    const live = names(working.filter(({ endedMs }) => endedMs === null));
    throw new Violation('No waste', `tasks get more than one On-Demand node each (${live} for ${this.askingTasks})`);
  }

  everySecond(): void {
    const onDemand = this.#world.live.filter(({ record }) => record.lifecycle === 'on-demand');
    if (onDemand.length > this.peak) this.peak = Math.max(this.peak, this.#slotsOf(onDemand));
    for (const task of this.#world.tasks.open) {
      if (task.spec.onDemandAfter === undefined && task.spec.deadline === null) continue;
      this.#noteLoss(task);
      if ((task.lease?.lostNodes ?? 0) > this.#possibleLosses(task))
        throw new Violation(
          'No waste',
          `a node counts as lost, although it had no notice and has not failed (${task.id})`,
        );
      if (!this.#mayAsk(task)) continue;
      this.#lastReasonMs = this.#world.queue.nowMs;
      this.#asking.add(task);
    }
  }

  #noteLoss({ id, spec, lease }: Task): void {
    const holder = this.#world.nodes.get(lease?.holder ?? '');
    if (lease === null || holder === undefined) return;
    const { machine } = holder;
    const runs = machine?.bridge?.worker.programs.running().some((program) => program.spec.id === id) === true;
    if (holder.endedMs === null && !(runs && machine?.controller.interruption.interruption)) return;
    const run = `${id}.${spec.run}`;
    this.#losses.set(run, (this.#losses.get(run) ?? new Set<number>()).add(lease.fencingToken));
  }

  /** True if the world has certainly taken enough nodes from the task. An execution that failed by itself does not count. */
  isRequired({ id, spec, lease }: Task): boolean {
    const hasFailed = (token: number): boolean =>
      lease?.attempts.find(({ fencingToken }) => fencingToken === token)?.end === 'failed';
    const losses = [...(this.#losses.get(`${id}.${spec.run}`) ?? [])].filter((token) => !hasFailed(token));
    return losses.length >= (spec.onDemandAfter ?? Number.POSITIVE_INFINITY);
  }

  /** True if the task may require On-Demand by now. */
  mayBeRequired(task: Task): boolean {
    return this.#possibleLosses(task) >= (task.spec.onDemandAfter ?? Number.POSITIVE_INFINITY);
  }

  /** A task has lost at most the nodes to which a fault has happened. An outage of S3 is none, if the node outlasts it. */
  #possibleLosses({ lease }: Task): number {
    const { nodes, checks } = this.#world;
    const mayBeLost = (node: Node): boolean =>
      node.wasHit ||
      node.record.interruption !== null ||
      node.failedMs !== null ||
      checks.outages.troubleMs >= node.launchedMs ||
      (checks.wasHarmed(node) && (node.endedMs !== null || !node.isStaying));
    return (lease?.attempts ?? []).flatMap(({ instanceId }) => nodes.get(instanceId) ?? []).filter(mayBeLost).length;
  }

  #mayAsk(task: Task): boolean {
    const world = this.#world;
    const { deadline, expectedMs, checkpoint } = task.spec;
    if (deadline === null || expectedMs === null) return this.mayBeRequired(task);
    const isSpotOnly = world.spec.launch.onDemandAfter === null;
    const lacksSpot = world.spec.launch.pools.some((pool) => !hasCapacity(world, pool, 'spot', world.live));
    const isOnDemand = world.nodes.get(task.lease?.holder ?? '')?.record.lifecycle === 'on-demand';
    const spareMs = deadline.atMs - world.context().wallMs - (expectedMs - (task.lease?.checkpoint?.doneMs ?? 0));
    // Two starts with their preparation, the unsaved work, and without the fallback the reconciler's next run.
    const neededMs =
      2 * (START_MS + Math.max(2 * MINUTE_MS, world.setup.prepareMs + MINUTE_MS)) +
      (checkpoint?.intervalMs ?? 0) +
      (isSpotOnly ? RECENT_MS : 0);
    return this.mayBeRequired(task) || isOnDemand || spareMs < neededMs || (isSpotOnly && lacksSpot);
  }

  /** True if some task can be why a node is launched On-Demand now. */
  get hasReason(): boolean {
    this.everySecond();
    return this.#world.queue.nowMs - this.#lastReasonMs < RECENT_MS;
  }

  /** True if the node runs a task for which it may stay On-Demand. */
  isKeptForTask({ id }: Node): boolean {
    const needsIt = (task: Task): boolean => task.spec.deadline !== null || this.mayBeRequired(task);
    return [...this.#world.tasks.open].some((task) => task.lease?.holder === id && needsIt(task));
  }

  onStart(node: Node, id: string): void {
    const task = this.#world.tasks.all.get(id);
    if (task !== undefined && node.record.lifecycle === 'spot' && this.isRequired(task)) {
      throw new Violation('Safety', `${id} starts on the Spot node ${node.name}, although it requires On-Demand`);
    }
  }
}

/** True if the task has a deadline, has been estimated correctly, and was not done in time. */
export function isLate({ spec, doneMs }: Task, { epochMs }: World): boolean {
  const { deadline, expectedMs } = spec;
  if (deadline === null || (expectedMs ?? 0) < behaviorOf(spec).workMs) return false;
  return doneMs === null || epochMs + doneMs > deadline.atMs;
}
