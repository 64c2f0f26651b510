/** Compares what becomes of a task's work with the time for which its programs have really run. */
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import type { Node } from '../world/node.ts';
import { behaviorOf } from '../world/program.ts';
import type { Task } from '../world/tasks.ts';
import type { World } from '../world/world.ts';
import { Violation } from './violation.ts';

/** The samples are a second apart, and S3's clock has whole seconds. */
const TOLERANCE_MS = 5 * SECOND_MS;
/** Two nodes of a slot fail before one is kept for its tasks, and a task can visit a few slots. */
const MOST_FUTILE_STARTS = 6;
/** The manual's limit for the wait of a planned move. */
const PREPARATION_WAIT_MS = 10 * MINUTE_MS;

export class WorkChecks {
  /** The runs that a node has stopped for their time limit. */
  readonly reachedLimit = new Set<string>();
  readonly #world: World;
  /** For each run with a time limit, how long its programs have run. A setup does not count. */
  readonly #ranMs = new Map<string, number>();

  constructor(world: World) {
    this.#world = world;
  }

  everySecond(): void {
    const { machines, tasks, setup, checks } = this.#world;
    if (setup.maxTasks === 0) return;
    for (const machine of machines) {
      for (const { spec } of machine.bridge?.worker.programs.running() ?? []) {
        if (spec.timeLimitMs === undefined) continue;
        const ranMs = (this.#ranMs.get(`${spec.id}.${spec.run}`) ?? 0) + SECOND_MS;
        this.#ranMs.set(`${spec.id}.${spec.run}`, ranMs);
        // Nobody records the work after the last renewal of a lease.
        const unrecordedMs = (tasks.all.get(spec.id)?.starts.length ?? 1) * (2 * setup.leaseMs + spec.stopTimeoutMs);
        if (ranMs > spec.timeLimitMs + unrecordedMs && checks.disturbances.lastBlindMs < 0)
          throw new Violation('No waste', `a task outlasts its time limit (${spec.id})`);
      }
    }
  }

  /** A node stops a task for its time limit. */
  onTimeLimit(key: string): void {
    const task = this.#world.tasks.all.get(key.replace(/\.\d+$/, ''));
    const ranMs = this.#ranMs.get(key) ?? 0;
    this.reachedLimit.add(key);
    if (task !== undefined && ranMs + task.starts.length * TOLERANCE_MS < (task.spec.timeLimitMs ?? 0))
      throw new Violation(
        'No harm',
        `a time limit ends a task early (${task.id} after ${ranMs / SECOND_MS} s of work)`,
      );
  }

  onStart(id: string): void {
    const task = this.#world.tasks.all.get(id);
    if (task === undefined || !this.#world.setup.hasWeb || task.spec.checkpoint !== null) return;
    const isFutile = (node: Node): boolean => node.firstServedMs === null && node.endedMs !== null && !node.wasHit;
    const futile = new Set(task.starts.map(({ node }) => node).filter(isFutile));
    if (futile.size > MOST_FUTILE_STARTS)
      throw new Violation('Progress', `a task keeps starting over on nodes whose service never starts (${id})`);
  }

  /** A healthy node makes way for an update only when its successor has the inputs of the tasks that will move there. */
  onLeaving(node: Node): void {
    const { setup, live, tasks, queue, checks, spec, stack } = this.#world;
    const next = live.find((other) => other.slot === node.slot && other.launchedMs > node.launchedMs);
    if (node.cause !== 'superseded' || next?.firstServedMs == null || setup.preparations !== 'work') return;
    if (next.launchedMs < setup.indexDownMs) return;
    const limitMs = Math.min(PREPARATION_WAIT_MS, spec.policy.taskWaitMs);
    const isCalm = [node, next].every((one) => !checks.wasHarmed(one) && one.record.interruption === null);
    const isFirstUpdate = stack.history.length === 2 && next.launchedBy === node.id;
    const hasRoom =
      next.record.instanceType.split('.')[1] === node.record.instanceType.split('.')[1] && !next.hasRunTask;
    if (!isCalm || !isFirstUpdate || !hasRoom || queue.nowMs - next.firstServedMs >= limitMs) return;
    const isUnprepared = ({ spec: task, runs }: Task): boolean => {
      const run = runs.at(-1);
      const isRunning = run?.nodeId === node.id && run.toMs === null && run.fromMs < next.launchedMs;
      const isPlain = task.suspend !== true && task.onDemandAfter === undefined && !task.work.gpus && !task.diskGiB;
      const moves = task.checkpoint !== null && behaviorOf(task).graceful;
      return isRunning && isPlain && moves && task.data.some((folder) => !next.cachedFolders.has(folder));
    };
    const unprepared = [...tasks.open].find(isUnprepared);
    if (unprepared !== undefined)
      throw new Violation('No waste', `an update does not wait for its preparation (${unprepared.id} on ${node.name})`);
  }
}
