/** Interrupts or crashes the node of a task when the task has reached its moment. */
import { join } from 'node:path';
import { targetOf } from '../answers.ts';
import type { Session } from '../report/session.ts';
import { readAgentEvents } from '../tasks/own/agent-events.ts';
import { isEmpty, MIN_WORK_MS } from '../tasks/own/executions.ts';
import { type AgentEvent, executionKey } from '../tasks/own/facts.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import { type EarlyFiles, readEarlyFiles } from './early-files.ts';
import {
  CLOSE_SHARE,
  type Fault,
  isDue,
  type Moment,
  type Running,
  remainingTargets,
  type Target,
  withEarlyFault,
} from './moments.ts';
import { type Course, hasSavedOnce, positionMs, type Reaction } from './trace.ts';
import type { TraceWatch } from './trace-watch.ts';

interface Seen extends Running {
  readonly target: Target;
  readonly instanceId: string;
  readonly fencingToken: number;
  readonly execution: string;
}

/** Lets a player follow the progress of its only task. */
export interface Guide {
  readonly course: Course;
  readonly watch: Pick<TraceWatch, 'trace' | 'onFault'>;
  /** Returns the position for one more fault after the others, or null for none. */
  readonly lateMs: (reaction: Reaction) => number | null;
}

export class FaultPlayer {
  /** It stays empty without a guide. */
  readonly moments: Moment[] = [];
  /** The executions at which a fault was aimed. Others only shared their node. */
  readonly aimedAt = new Set<string>();
  /** What each task with a checkpoint had in its output folder at its first fault. */
  readonly early = new Map<string, EarlyFiles>();
  /** Null: there was no notice. */
  longestNoticeMs: number | null = null;
  readonly #session: Pick<Session, 'cloud' | 'look' | 'player'>;
  readonly #tasks: TaskRun;
  readonly #fault: Fault;
  readonly #guide: Guide | null;
  #targets: readonly Target[];
  /** The target of a notice just after its first save, until that is played. */
  #earlyTarget: Target | null = null;
  readonly #hit: Target[] = [];
  /** When each fault began, by the ID of its node. */
  readonly #faultMs = new Map<string, number>();
  #events: ReadonlyMap<string, readonly AgentEvent[]> = new Map();

  constructor(
    session: Pick<Session, 'cloud' | 'look' | 'player'>,
    tasks: TaskRun,
    fault: Fault,
    targets: readonly Target[],
    guide: Guide | null = null,
  ) {
    this.#guide = guide;
    this.#session = session;
    this.#tasks = tasks;
    this.#fault = fault;
    this.#targets = targets;
    // A notice costs less time than a crash, and does not have to wait for an upload.
    const [target] = targets;
    if (fault !== 'notice' || guide === null || target === undefined || tasks.ownSpecs[0]?.checkpoint == null) return;
    this.#earlyTarget = withEarlyFault(target, guide.course.savesMs);
    if (this.#earlyTarget !== null) this.#targets = this.#earlyTarget.momentsMs.length > 0 ? [this.#earlyTarget] : [];
  }

  /** Plays at most one fault. */
  poll(): void {
    const isEarly = this.#earlyTarget !== null;
    const isLate = !isEarly && this.#targets.length === 0;
    const seen = isEarly ? this.#dueEarly() : isLate ? this.#dueLate() : this.#running(this.#targets);
    const isExtra = isEarly || isLate;
    const view = this.#session.look();
    for (const {
      instanceId,
      fencingToken,
      target: { noticeMs },
    } of seen.filter((one) => isExtra || isDue(one.target, one))) {
      const slot = view?.nodes.find(({ node }) => node.instanceId === instanceId)?.node.slotLaunch?.slot;
      // An action names a slot, which can have a second node for a moment. The fault waits, or it would hit that node.
      if (slot === undefined || targetOf(view, slot)?.node.instanceId !== instanceId) continue;
      const hit = seen.filter(
        (one) => one.instanceId === instanceId && (isExtra || isDue(one.target, one, CLOSE_SHARE)),
      );
      const targets = hit.map(({ target }) => target);
      this.#earlyTarget = null;
      if (!isEarly) this.#targets = remainingTargets(this.#targets, targets, this.#hit);
      this.#hit.push(...targets);
      for (const { execution } of hit) this.aimedAt.add(execution);
      if (this.#guide !== null) {
        const { course, watch } = this.#guide;
        this.moments.push({ fencingToken, share: positionMs(course, watch.trace) / course.endMs, isLate, isEarly });
        watch.onFault();
      }
      // The program has written too little to show which files it loses.
      if (!isEarly || this.#targets.length === 0) this.#readOutputs(instanceId);
      this.#faultMs.set(instanceId, Date.now());
      if (this.#fault === 'notice') this.longestNoticeMs = Math.max(this.longestNoticeMs ?? 0, noticeMs);
      const slots = [slot];
      this.#session.player.play(
        this.#fault === 'crash' ? { type: 'kill', slots } : { type: 'interrupt', slots, announced: true, noticeMs },
      );
      return;
    }
  }

  #readOutputs(instanceId: string): void {
    for (const { key, checkpoint, output } of this.#tasks.ownSpecs) {
      const lease = this.#tasks.stored(key)?.lease;
      if (checkpoint === null || output === null || lease?.holder !== instanceId || this.early.has(key)) continue;
      // agent/tasks/execution/execution-folders.ts defines this path.
      const root = join(this.#session.cloud.runDir, instanceId, 'state/tasks', executionKey(key, lease.fencingToken));
      this.early.set(key, readEarlyFiles(join(root, 'work', output)));
    }
  }

  /** Returns the task if it has saved. A watch that has missed that must not hold up the other faults. */
  #dueEarly(): Seen[] {
    const [guide, target] = [this.#guide, this.#earlyTarget];
    if (guide === null || target === null) return [];
    const { course, watch } = guide;
    const isMissed = positionMs(course, watch.trace) > (course.savesMs[1] ?? 0) + MIN_WORK_MS;
    return hasSavedOnce(course, watch.trace) || isMissed ? this.#running([target]) : [];
  }

  /** Returns the task if it has reached its late moment. A task that has saved nothing would only start over once more. */
  #dueLate(): Seen[] {
    const [guide, target, last] = [this.#guide, this.#hit[0], this.moments.at(-1)];
    if (guide === null || target === undefined || last === undefined || last.isLate) return [];
    const hasCheckpoint = this.#tasks.stored(target.key)?.checkpoints.every(isEmpty) === false;
    // The earlier fault may have come before the first save.
    const savesLater = this.#fault === 'notice' && last.share * guide.course.endMs < (guide.course.savesMs[0] ?? 0);
    if (!hasCheckpoint && !savesLater) return [];
    const seen = this.#running([target]);
    const lateMs = guide.lateMs(this.#reactionOf(target));
    const { trace } = guide.watch;
    if (lateMs === null || lateMs <= last.share * guide.course.endMs || trace.length <= this.moments.length) return [];
    return positionMs(guide.course, trace) >= lateMs ? seen : [];
  }

  #reactionOf({ key }: Target): Reaction {
    const stopped = this.#events.get(key)?.findLast(({ code }) => code === 'task-stopped');
    if (stopped === undefined) return { finishesStep: false, delayMs: 0 };
    const signaledMs = stopped.atMs - Number(stopped.fields.saveMs);
    const delayMs = signaledMs - (this.#faultMs.get(stopped.instanceId) ?? signaledMs);
    return { finishesStep: stopped.fields.notified === true, delayMs };
  }

  #running(targets: readonly Target[]): Seen[] {
    const nowMs = Date.now();
    let hasRead = false;
    return targets.flatMap((target): Seen[] => {
      const { lease, checkpoints } = this.#tasks.stored(target.key) ?? {};
      // The lease of a crashed node stays held until it expires. Its task would seem to run, and use up a moment.
      if (lease?.holder == null || this.#faultMs.has(lease.holder)) return [];
      const { holder: instanceId, fencingToken } = lease;
      const events = () => this.#events.get(target.key) ?? [];
      const starts = () => events().filter(({ code }) => code === 'task-started');
      const current = () => starts().find((start) => start.fencingToken === fencingToken);
      // A lease begins before the setup, so only the log of the agent shows when the program has started.
      if (current() === undefined && !hasRead) {
        this.#events = readAgentEvents(this.#session.cloud);
        hasRead = true;
      }
      const started = current();
      if (started === undefined) return [];
      const currentMs = nowMs - started.atMs;
      // A program works on after a notice, until its node stops it.
      const endOf = (start: AgentEvent): number =>
        events().find(({ code, fencingToken }) => code === 'task-stopped' && fencingToken === start.fencingToken)
          ?.atMs ??
        this.#faultMs.get(start.instanceId) ??
        start.atMs;
      const totalMs = starts().reduce((sum, start) => sum + Math.max(0, endOf(start) - start.atMs), currentMs);
      const hasSaved = checkpoints?.some((one) => one.fencingToken === fencingToken && !isEmpty(one)) === true;
      const execution = executionKey(target.key, fencingToken);
      return [{ target, instanceId, fencingToken, execution, totalMs, currentMs, hasSaved }];
    });
  }
}
