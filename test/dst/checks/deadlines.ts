/** A deadline is met, unless one of the conditions of "Finish a job by a deadline" in docs/hardware.md applies. */
import { MINUTE_MS } from '@synkti/core/units';
import type { Node } from '../world/node.ts';
import { behaviorOf, neverSaves } from '../world/program.ts';
import type { Task } from '../world/tasks.ts';
import type { World } from '../world/world.ts';
import { causeIf } from './causes.ts';
import type { Concern } from './concern.ts';
import { hasCapacity, workingPools } from './supply.ts';
import { fits } from './task-concerns.ts';
import { Violation } from './violation.ts';

/** The manual assumes this time for the start of a node. */
const START_MS = 2 * MINUTE_MS;
/** A node reads the queue and the new tasks in it, and tells its peers. */
const DISCOVERY_MS = 3 * MINUTE_MS;

/** The time that the task could still wait, if it has kept all the work that its programs have done. */
const spareMs = ({ spec }: Task, workedMs: number, world: World): number =>
  (spec.deadline?.atMs ?? Number.POSITIVE_INFINITY) - world.context().wallMs - ((spec.expectedMs ?? 0) - workedMs);

export class DeadlineChecks {
  readonly #world: World;
  /** For each task, the first condition of the manual that has applied to it. */
  readonly #excuses = new Map<Task, string>();
  /** Since when each task has been waiting for its first start with less than half of its spare time. */
  readonly #atRiskMs = new Map<Task, number>();

  constructor(world: World) {
    this.#world = world;
  }

  excuseOf(task: Task): string | undefined {
    return this.#excuses.get(task);
  }

  /** Runs every ten seconds. */
  check(): void {
    const world = this.#world;
    for (const task of world.tasks.open) {
      const { deadline, expectedMs, submittedMs } = task.spec;
      if (deadline === null) continue;
      const excuse = this.#excuses.get(task) ?? this.#findExcuse(task);
      if (excuse !== undefined) this.#excuses.set(task, excuse);
      else if (world.context().wallMs > deadline.atMs)
        throw new Violation('Progress', `a deadline is missed (${task.id})`);
      const isAtRisk = spareMs(task, 0, world) < (deadline.atMs - submittedMs - (expectedMs ?? 0)) / 2;
      if (!isAtRisk || task.lease !== null || !this.#isReady(task)) this.#atRiskMs.delete(task);
      else if (!this.#atRiskMs.has(task)) this.#atRiskMs.set(task, world.queue.nowMs);
    }
  }

  #isReady({ spec }: Task): boolean {
    return spec.after === undefined && spec.maxRunning === undefined;
  }

  #findExcuse(task: Task): string | undefined {
    const world = this.#world;
    const { setup, spec, checks, live } = world;
    const { deadline, expectedMs, submittedMs, checkpoint } = task.spec;
    const behavior = behaviorOf(task.spec);
    const saves = checkpoint?.intervalMs != null && behavior.markerMs > 0 && !neverSaves(behavior);
    const neededMs = 2 * (START_MS + setup.prepareMs) + setup.reconcileMs + (checkpoint?.intervalMs ?? 0);
    const nodes = task.starts.map(({ node }) => node);
    const holder = nodes.at(-1);
    const isRunning = holder?.isStaying === true && holder.endedMs === null && holder.id === task.lease?.holder;
    const conditions: Readonly<Record<string, () => boolean>> = {
      'the estimate is too low, or the task fails': () =>
        (expectedMs ?? 0) < behavior.workMs || behavior.exit > 0 || behavior.deadly || task.spec.run > 1,
      'the task has too little spare time': () => (deadline?.atMs ?? 0) - submittedMs - (expectedMs ?? 0) < neededMs,
      'the task waits for other tasks': () => !this.#isReady(task),
      'the task is interrupted without a recent checkpoint': () =>
        (!saves || behavior.reaction !== undefined) && nodes.some((node) => !node.isStaying || node.endedMs !== null),
      'its On-Demand node fails or drains too': () =>
        holder?.record.lifecycle === 'on-demand' && (!holder.isStaying || holder.failedMs !== null),
      'On-Demand capacity is not available': () =>
        !isRunning && spec.launch.pools.some((pool) => !hasCapacity(world, pool, 'on-demand', live)),
      'the last node is lost without the fallback, and no time is left for two runs of the reconciler': () =>
        spec.launch.onDemandAfter === null &&
        live.length === 0 &&
        [...world.nodes.values()].some(({ endedMs }) => world.queue.nowMs - (endedMs ?? 0) < MINUTE_MS) &&
        spareMs(task, task.lease?.checkpoint?.doneMs ?? 0, world) < START_MS + 2 * setup.reconcileMs,
      'an outage or a partition holds it up': () => checks.disturbances.lastBlindMs >= task.submittedMs - START_MS,
      'a node needs more than two minutes to start the task': () =>
        !isRunning &&
        (workingPools(world).length < spec.launch.pools.length ||
          live.some(
            (node) => node.isIll && (node.failedMs === null || world.queue.nowMs - node.failedMs > MINUTE_MS),
          ) ||
          setup.prepareMs > START_MS / 2),
      'no node can run the task': () =>
        !(setup.scale === 'tasks' ? spec.launch.pools : live.map(({ record }) => record)).some(({ instanceType }) =>
          fits(task.spec, instanceType, world),
        ) &&
        (setup.scale === 'tasks' || live.length > 0),
      'the cluster is full, and may not grow': () => this.#isFull(task),
    };
    return Object.keys(conditions).find((name) => conditions[name]?.());
  }

  /** True if the task waits with little time left, while other tasks use every node that the cluster may have. */
  #isFull(task: Task): boolean {
    const world = this.#world;
    const { setup, spec, slots, live } = world;
    const isRunning = live.some((node) => node.id === task.lease?.holder && node.isStaying);
    const spare = spareMs(task, task.lease?.checkpoint?.doneMs ?? 0, world);
    if (isRunning || spare > 2 * (START_MS + setup.prepareMs)) return false;
    const busy = live.filter(({ machine }) => (machine?.bridge?.worker.state.tasks.size ?? 0) > 0);
    const most = setup.scale === 'tasks' ? (spec.scaling?.max ?? 0) : slots.size;
    return busy.length >= most || (busy.length > 0 && setup.totalVCpuMax !== undefined);
  }

  /**
   * No task starts for the first time on a node that could take one of the same priority whose deadline is at risk. A deadline
   * does not beat a higher priority.
   */
  onStart(node: Node, id: string): void {
    const world = this.#world;
    const task = world.tasks.all.get(id);
    if (task === undefined || task.starts.length > 0) return;
    const knownMs = world.queue.nowMs - DISCOVERY_MS;
    if (world.checks.disturbances.lastBlindMs > knownMs || world.live.some(({ isIll }) => isIll)) return;
    const couldStart = (waiting: Task): boolean => {
      const { spec } = waiting;
      const needsNoMore = (spec.cpus ?? 0) <= (task.spec.cpus ?? 0) && spec.memoryMiB <= task.spec.memoryMiB;
      const isPlain = spec.gpuMemoryMiB === 0 && !spec.work.gpus && spec.onDemandAfter === undefined && !spec.diskGiB;
      const isWaiting = waiting.lease === null && world.tasks.open.has(waiting);
      return isWaiting && needsNoMore && isPlain && fits(spec, node.record.instanceType, world, node.diskGiB);
    };
    if (task.spec.deadline === null) {
      for (const [waiting, sinceMs] of this.#atRiskMs)
        if (sinceMs < knownMs && waiting.spec.priority >= task.spec.priority && couldStart(waiting))
          throw new Violation(
            'Progress',
            `a task overtakes one whose deadline is at risk (${id} before ${waiting.id})`,
          );
      return;
    }
    // A new On-Demand node may be there for the deadline. Among several nodes, a task can wait in the line of another one.
    if (node.record.lifecycle !== 'spot' || world.live.length > 1) return;
    const isHigher = (other: Task): boolean =>
      other.spec.priority > task.spec.priority && other.submittedMs < knownMs && this.#isReady(other);
    const higher = [...world.tasks.open].find(
      (other) => isHigher(other) && other.spec.suspend !== true && couldStart(other),
    );
    if (higher !== undefined)
      throw new Violation('Progress', `a deadline overtakes a higher priority (${id} before ${higher.id})`);
  }

  /** A task with less spare time than two starts and a checkpoint interval gets On-Demand in place of an interrupted node. */
  onLaunch(next: Node): void {
    const world = this.#world;
    const { checks, queue } = world;
    if (next.record.lifecycle !== 'spot' || checks.launches.hasRefusedOnDemand || checks.disturbances.lastBlindMs >= 0)
      return;
    for (const task of world.tasks.open) {
      const { atMs = 0, node } = task.starts.at(-1) ?? {};
      if (task.spec.deadline === null || node?.id !== next.launchedBy || node.slot !== next.slot) continue;
      const isLost = node.record.interruption !== null && task.lease?.holder === node.id;
      const doneMs = (task.lease?.checkpoint?.doneMs ?? 0) + MINUTE_MS;
      const isShort = spareMs(task, doneMs, world) < 2 * START_MS + (task.spec.checkpoint?.intervalMs ?? 0);
      const isKnown = queue.nowMs - atMs > 10_000 && doneMs < (task.spec.expectedMs ?? 0);
      if (isLost && isShort && isKnown && node.cause === 'interruption' && next.slotLaunch.attempt === 0)
        throw new Violation(
          'Progress',
          `a task that is short of time gets another Spot node (${task.id} on ${next.name})`,
        );
    }
  }

  /** The status names the tasks that will be late. */
  *concerns(): Iterable<Concern> {
    const world = this.#world;
    const late = [...world.tasks.open].find(
      (task) => task.spec.after === undefined && this.#isReady(task) && this.#isCertainlyLate(task),
    );
    if (late === undefined) return;
    const text = 'a task will be late';
    const causes = causeIf(true, text, ({ kind }) => kind === 'late-task');
    yield { check: 'No silence', text, detail: late.id, boundMs: DISCOVERY_MS, causes };
  }

  #isCertainlyLate(task: Task): boolean {
    if (task.spec.deadline === null) return false;
    const sinceMs = task.starts[0]?.atMs ?? this.#world.queue.nowMs;
    return (
      spareMs(task, Math.min(this.#world.queue.nowMs - sinceMs, task.spec.expectedMs ?? 0), this.#world) < -MINUTE_MS
    );
  }
}
