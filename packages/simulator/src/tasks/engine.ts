import { type Evacuation, planEvacuation } from '@synkti/core/placement/evacuate';
import { type PlacementStrategy, planPlacement } from '@synkti/core/placement/plan';
import { HOUR_MS, MIB } from '@synkti/core/units';
import { decisionOf } from '../error.ts';
import type { Market } from '../market/market.ts';
import { defaultSpec, nodesToReturn, TURN_MS } from '../policies/cluster.ts';
import type { TaskChoice, TaskPolicy, TaskView } from '../policies/task.ts';
import { Fleet, type FleetOptions, type Instance, type Kind, modelName } from './fleet.ts';
import { EventHeap, type Timed } from './heap.ts';
import { emptyResult, summarize, type TaskResult, type Timeline } from './result.ts';
import type { Workload } from './workload.ts';

/**
 * Simulates one policy with one market and one workload, event by event. A task arrives, uses an existing or a new instance, and
 * runs. After an interruption notice, it completes, moves with its state, or restarts from its last saved state. The plans for
 * this are those of the nodes.
 */
export interface EngineOptions extends FleetOptions {
  readonly bandwidthMiBps: number;
  /** The share of an upload that must fit into the notice for an attempt at full recovery. */
  readonly fullShare: number;
  /** The same share for partial recovery. Below it, there is no recovery, and the task restarts. */
  readonly partialShare: number;
  /** An instance without a task terminates after this time. */
  readonly idleTimeoutMs: number;
  readonly migration: PlacementStrategy;
  /** True if launches use On-Demand while Spot has no capacity, and those instances return to Spot as in a cluster. */
  readonly fallsBack?: boolean;
  /** End of the simulation. Tasks that are not done then count as unfinished. */
  readonly endMs: number;
  readonly withTimeline: boolean;
}

/** A task that leaves its instance after an interruption notice. */
interface Moving {
  readonly task: number;
  /** When the uploaded state is complete, in ms from now. 0 if nothing is uploaded. */
  readonly savedInMs: number;
}

type Event =
  | { readonly type: 'finish'; readonly task: number; readonly start: number }
  | { readonly type: 'notice' | 'reclaim' | 'drained'; readonly instance: number }
  | { readonly type: 'hand-over'; readonly instance: number; readonly successor: Instance }
  | { readonly type: 'look'; readonly instance: number; readonly launchedMs: number; readonly order: number }
  | { readonly type: 'idle'; readonly instance: number; readonly uses: number }
  | { readonly type: 'retry' | 'turn' };

const RETRY_MS = 300_000;
/** How far ahead the engine asks the market for interruptions, so that the market draws no more than needed. */
const LOOK_MS = 6 * HOUR_MS;
/** Maximum number of target instances for the tasks of one instance. It limits the cost of an interruption in large fleets. */
const MAX_CANDIDATES = 128;
/** After this number of consecutive failures, the engine retries waiting tasks only when the capacity changes. */
const MAX_FAILURES = 64;

export const runTasks = (
  ...settings: ConstructorParameters<typeof TaskSimulation>
): ReturnType<TaskSimulation['run']> => new TaskSimulation(...settings).run();

class TaskSimulation {
  readonly #market: Market;
  readonly #work: Workload;
  readonly #policy: TaskPolicy;
  readonly #options: EngineOptions;
  readonly #result = emptyResult();
  readonly #timeline: Timeline | null;
  readonly #fleet: Fleet;
  readonly #events = new EventHeap<Event>();
  readonly #leftMs: Float64Array;
  readonly #startMs: Float64Array;
  readonly #flowMs: Float64Array;
  readonly #waitingSince: Float64Array;
  readonly #waitedMs: Float64Array;
  readonly #interruptions: Uint16Array;
  readonly #epoch: Uint32Array;
  readonly #instanceOf: Int32Array;
  /** State that was saved outside of an instance. The task downloads it at its next start. */
  readonly #storedMiB: Float64Array;
  #waiting: number[] = [];
  #retryAtMs = Number.POSITIVE_INFINITY;
  #hasTurn = false;
  #nowMs = 0;

  constructor(market: Market, workload: Workload, policy: TaskPolicy, options: EngineOptions) {
    const n = workload.arrivalMs.length;
    this.#market = market;
    this.#work = workload;
    this.#policy = policy;
    this.#options = options;
    this.#timeline = options.withTimeline ? { instances: [], tasks: [] } : null;
    this.#fleet = new Fleet(market, workload.models, options, this.#result, this.#timeline);
    this.#leftMs = Float64Array.from(workload.lengthMs);
    this.#startMs = new Float64Array(n);
    this.#flowMs = new Float64Array(n).fill(-1);
    this.#waitingSince = new Float64Array(n).fill(-1);
    this.#waitedMs = new Float64Array(n);
    this.#interruptions = new Uint16Array(n);
    this.#epoch = new Uint32Array(n);
    this.#instanceOf = new Int32Array(n).fill(-1);
    this.#storedMiB = new Float64Array(n);
  }

  run(): { readonly result: TaskResult; readonly timeline: Timeline | null } {
    for (let next = 0; ;) {
      const arrivalMs = this.#work.arrivalMs[next] ?? Number.POSITIVE_INFINITY;
      const eventMs = this.#events.peekMs();
      const atMs = Math.min(arrivalMs, eventMs);
      if (atMs > this.#options.endMs) break;
      this.#nowMs = atMs;
      if (arrivalMs <= eventMs) this.#place(next++);
      else this.#handle((this.#events.pop() as Timed<Event>).event);
    }
    for (const instance of [...this.#fleet.instances.values()]) this.#fleet.end(instance, this.#options.endMs, false);
    summarize(this.#result, this.#work.lengthMs, this.#flowMs, this.#waitedMs);
    return { result: this.#result, timeline: this.#timeline };
  }

  #handle(event: Event): void {
    const instance = 'instance' in event ? this.#fleet.instances.get(event.instance) : undefined;
    switch (event.type) {
      case 'finish':
        if (this.#epoch[event.task] === event.start) this.#finish(event.task);
        return;
      case 'notice':
        this.#notice(instance);
        return;
      case 'reclaim':
        this.#reclaim(instance);
        return;
      case 'look':
        this.#lookAhead(instance, event.launchedMs, event.order);
        return;
      case 'idle':
        if (instance === undefined || instance.closing || instance.uses !== event.uses) return;
        this.#fleet.end(instance, this.#nowMs, false);
        this.#retry();
        return;
      case 'turn':
        this.#turn();
        return;
      case 'hand-over':
        this.#handOver(instance, event.successor);
        return;
      case 'drained':
        if (instance !== undefined) this.#fleet.end(instance, this.#nowMs, false);
        return;
      case 'retry':
        this.#retryAtMs = Number.POSITIVE_INFINITY;
        this.#retry();
    }
  }

  /** Places a task on an instance or in the queue. Returns true if it found an instance. */
  #place(task: number, earliestMs = this.#nowMs): boolean {
    const choice = this.#choose(task);
    const instance = choice.kind === 'wait' ? null : this.#instanceFor(task, choice);
    if (instance === null) {
      this.#enqueue(task);
      return false;
    }
    this.#start(task, instance, Math.max(earliestMs, instance.readyMs), true);
    return true;
  }

  #choose(task: number): TaskChoice {
    const since = this.#waitingSince[task] as number;
    const view: TaskView = {
      nowMs: this.#nowMs,
      interruptions: this.#interruptions[task] as number,
      leftMs: this.#leftMs[task] as number,
      waitedMs: (this.#waitedMs[task] as number) + (since === -1 ? 0 : this.#nowMs - since),
      onDemandUsdPerHour: this.#market.pools[0]?.onDemandUsdPerHour ?? 0,
      spotInstances: this.#fleet.live.spot,
      onDemandInstances: this.#fleet.live['on-demand'],
      pools: this.#fleet.poolViews(this.#nowMs),
    };
    const isPool = (pool: unknown): boolean => pool === undefined || view.pools[pool as number] !== undefined;
    return decisionOf<TaskChoice>(
      this.#policy,
      () => this.#policy.choose(view),
      ({ kind, pool }) => kind === 'on-demand' || kind === 'wait' || (kind === 'spot' && isPool(pool)),
      () => `{kind: 'spot', pool?: 0..${view.pools.length - 1}}, {kind: 'on-demand'} or {kind: 'wait'}`,
    );
  }

  #instanceFor(task: number, choice: TaskChoice): Instance | null {
    const model = this.#work.model[task] as number;
    const memoryMiB = this.#work.stateMiB[task] as number;
    const onDemand = choice.kind === 'on-demand';
    const shared = this.#fleet.find(memoryMiB, model, onDemand);
    if (shared !== null) return shared;
    const pool = onDemand ? 0 : this.#spotPool(choice);
    if (pool !== -1 || !this.#options.fallsBack) return this.#launch(onDemand ? 'on-demand' : 'spot', pool, model);
    this.#planTurn();
    return this.#launch('on-demand', 0, model);
  }

  /** @param pool -1 if none has capacity */
  #launch(kind: Kind, pool: number, model: number): Instance | null {
    const launched = pool === -1 ? null : this.#fleet.launch(kind, pool, model, this.#nowMs);
    this.#lookAhead(launched, this.#nowMs, this.#events.reserve(2));
    return launched;
  }

  #planTurn(): void {
    if (!this.#hasTurn) this.#events.push(this.#nowMs + TURN_MS, { type: 'turn' });
    this.#hasTurn = true;
  }

  /** Launches the successors of the On-Demand instances that may return to Spot. */
  #turn(): void {
    this.#hasTurn = false;
    if (this.#fleet.live['on-demand'] === 0) return;
    this.#planTurn();
    const pool = this.#spotPool({ kind: 'spot' });
    const nodes = pool === -1 ? [] : [...this.#fleet.instances.values()];
    if (nodes.length === 0 || nodes.some(({ closing }) => closing)) return;
    for (const old of nodesToReturn(defaultSpec(this.#market, 'tasks', 0), nodes, this.#nowMs)) {
      const successor = this.#launch('spot', pool, this.#work.model[[...old.tasks][0] ?? 0] as number);
      if (successor === null) return;
      this.#events.push(successor.readyMs, { type: 'hand-over', instance: old.id, successor });
      this.#events.push(successor.readyMs + this.#options.idleTimeoutMs, {
        type: 'idle',
        instance: successor.id,
        uses: 0,
      });
    }
  }

  /** A planned move has no deadline, so each task saves all of its work. */
  #handOver(old: Instance | undefined, successor: Instance): void {
    if (old === undefined || old.closing || successor.closing) return;
    this.#fleet.close(old);
    const save = (task: number): Moving =>
      this.#save(task, { kind: 'full', startMs: 0 }, old, Number.POSITIVE_INFINITY);
    const moving = [...old.tasks].map(save);
    const savedInMs = Math.max(0, ...moving.map((one) => one.savedInMs));
    this.#events.push(this.#nowMs + savedInMs, { type: 'drained', instance: old.id });
    this.#migrate(moving, old);
  }

  /** Plans the end of an instance, or the next check for it. At equal times, its end has the order of its launch. */
  #lookAhead(instance: Instance | null | undefined, launchedMs: number, order: number): void {
    if (instance === undefined || instance === null) return;
    const againMs = this.#nowMs + LOOK_MS;
    // Add 2 ms, because rounding could otherwise put a notice before this check.
    if (!this.#fleet.foresee(instance, launchedMs, againMs + this.#options.noticeMs + 2)) {
      this.#events.push(againMs, { type: 'look', instance: instance.id, launchedMs, order });
      return;
    }
    const reclaimMs = instance.interruptedAtMs;
    if (!Number.isFinite(reclaimMs)) return;
    const noticeMs = Math.max(this.#nowMs, reclaimMs - this.#options.noticeMs);
    this.#events.push(noticeMs, { type: 'notice', instance: instance.id }, order);
    this.#events.push(reclaimMs, { type: 'reclaim', instance: instance.id }, order + 1);
  }

  #spotPool(choice: TaskChoice): number {
    const views = this.#fleet.poolViews(this.#nowMs);
    if (choice.kind === 'spot' && choice.pool !== undefined) return views[choice.pool]?.available ? choice.pool : -1;
    let best = -1;
    views.forEach((view, i) => {
      if (!view.available) return;
      if (best === -1 || view.spotUsdPerHour < (views[best]?.spotUsdPerHour ?? 0)) best = i;
    });
    return best;
  }

  #enqueue(task: number): void {
    if (this.#waitingSince[task] === -1) {
      this.#waitingSince[task] = this.#nowMs;
      this.#waiting.push(task);
    }
    let atMs = this.#nowMs + RETRY_MS;
    for (const pool of this.#market.pools) atMs = Math.min(atMs, pool.nextRise(this.#nowMs));
    if (atMs >= this.#retryAtMs) return;
    this.#retryAtMs = atMs;
    this.#events.push(atMs, { type: 'retry' });
  }

  #retry(): void {
    if (this.#waiting.length === 0) return;
    const queue = this.#waiting;
    const left: number[] = [];
    let failures = 0;
    let i = 0;
    for (; i < queue.length && failures < MAX_FAILURES; i++) {
      const task = queue[i] as number;
      if (this.#place(task)) continue;
      left.push(task);
      failures++;
    }
    this.#waiting = i === queue.length ? left : [...left, ...queue.slice(i)];
  }

  /** `readyMs`: the place and the state are available. Loading the model or downloading saved state takes more time. */
  #start(task: number, instance: Instance, readyMs: number, fetch: boolean): void {
    const since = this.#waitingSince[task] as number;
    if (since !== -1) {
      this.#waitedMs[task] = (this.#waitedMs[task] as number) + this.#nowMs - since;
      this.#waitingSince[task] = -1;
    }
    const memoryMiB = this.#work.stateMiB[task] as number;
    const loadMs = this.#fleet.occupy(instance, task, memoryMiB, this.#work.model[task] as number, this.#nowMs);
    const fetchMs = fetch ? this.#transferMs(this.#storedMiB[task] as number) : 0;
    this.#storedMiB[task] = 0;
    const startMs = readyMs + Math.max(loadMs, fetchMs);
    this.#startMs[task] = startMs;
    this.#instanceOf[task] = instance.id;
    const start = (this.#epoch[task] as number) + 1;
    this.#epoch[task] = start;
    this.#events.push(startMs + (this.#leftMs[task] as number), { type: 'finish', task, start });
  }

  #finish(task: number): void {
    const instance = this.#fleet.instances.get(this.#instanceOf[task] as number);
    if (instance === undefined) return;
    this.#leave(task, instance, 'done');
    this.#result.completed++;
    this.#result.perTaskUsd += (instance.launchPriceUsd * (this.#nowMs - (this.#startMs[task] as number))) / HOUR_MS;
    this.#flowMs[task] = this.#nowMs - (this.#work.arrivalMs[task] as number);
    this.#result.makespanHours = this.#nowMs / HOUR_MS;
    if (instance.tasks.size === 0 && !instance.closing) {
      const event: Event = { type: 'idle', instance: instance.id, uses: instance.uses };
      this.#events.push(this.#nowMs + this.#options.idleTimeoutMs, event);
    }
    this.#retry();
  }

  #leave(task: number, instance: Instance, end: 'done' | 'interrupted', untilMs = this.#nowMs): void {
    this.#fleet.vacate(instance, task, this.#work.stateMiB[task] as number, this.#nowMs);
    this.#epoch[task] = (this.#epoch[task] as number) + 1;
    this.#instanceOf[task] = -1;
    const fromMs = this.#startMs[task] as number;
    if (untilMs > fromMs) this.#timeline?.tasks.push({ task, instance: instance.id, fromMs, toMs: untilMs, end });
  }

  #notice(instance: Instance | undefined): void {
    if (instance === undefined || instance.ended) return;
    this.#result.interruptions++;
    this.#fleet.close(instance);
    const windowMs = instance.interruptedAtMs - this.#nowMs;
    const ids = [...instance.tasks];
    const plan = planEvacuation(
      ids.map((id) => {
        const ranMs = Math.max(0, this.#nowMs - (this.#startMs[id] as number));
        const bytes = (this.#work.stateMiB[id] as number) * MIB;
        return {
          task: String(id),
          bytes,
          changedBytes: bytes,
          sinceSavedMs: ranMs,
          doneMs: (this.#work.lengthMs[id] as number) - (this.#leftMs[id] as number) + ranMs,
          leftMs: (this.#startMs[id] as number) + (this.#leftMs[id] as number) - this.#nowMs,
          // The state of a task is consistent at any time.
          committed: true,
        };
      }),
      {
        leftMs: windowMs,
        bytesPerSecond: this.#options.bandwidthMiBps * MIB,
        fullShare: this.#options.fullShare,
        partialShare: this.#options.partialShare,
        // Simulated tasks stop immediately.
        stopTimeoutMs: 0,
      },
    );
    const moving: Moving[] = [];
    plan.forEach((evacuation, i) => {
      if (evacuation.kind === 'finish') this.#result.finishedInNotice++;
      else moving.push(this.#save(ids[i] as number, evacuation, instance, windowMs));
    });
    this.#migrate(moving, instance);
  }

  /** Records the saved progress of a task, and removes the task from its instance. An incomplete upload saves nothing. */
  #save(
    task: number,
    { kind, startMs }: Pick<Evacuation, 'kind' | 'startMs'>,
    instance: Instance,
    windowMs: number,
  ): Moving {
    const savedInMs = startMs + this.#transferMs(this.#work.stateMiB[task] as number);
    const complete = kind !== 'restart' && savedInMs <= windowMs;
    // A final state contains the work until the task stops, and a marked state contains the work until now.
    const pauseMs = this.#nowMs + (kind === 'full' ? startMs : 0);
    const length = this.#work.lengthMs[task] as number;
    const before = length - (this.#leftMs[task] as number);
    const doneMs = before + Math.max(0, pauseMs - (this.#startMs[task] as number));
    const savedMs = complete ? doneMs : before;
    this.#leave(task, instance, 'interrupted', pauseMs);
    this.#leftMs[task] = length - savedMs;
    this.#storedMiB[task] = savedMs > 0 ? (this.#work.stateMiB[task] as number) : 0;
    this.#interruptions[task] = Math.min(65_535, (this.#interruptions[task] as number) + 1);
    this.#result.displaced++;
    this.#result.lostHours += (doneMs - savedMs) / HOUR_MS;
    if (!complete) this.#result.restarts++;
    else if (kind === 'full') this.#result.fullCheckpoints++;
    else this.#result.partialCheckpoints++;
    return { task, savedInMs: complete ? savedInMs : 0 };
  }

  #migrate(moving: readonly Moving[], from: Instance): void {
    const choices = moving.map(({ task }) => this.#choose(task).kind);
    for (const kind of ['on-demand', 'spot'] as const) {
      const group = moving.filter((_, i) => choices[i] === kind);
      if (group.length > 0) this.#migrateTo(group, from, kind === 'on-demand');
    }
    moving.forEach(({ task }, i) => {
      if (choices[i] === 'wait') this.#place(task);
    });
  }

  #migrateTo(group: readonly Moving[], from: Instance, onDemandOnly: boolean): void {
    const tasks = group.map(({ task }) => ({
      task: String(task),
      memoryMiB: this.#work.stateMiB[task] as number,
      gpuMemoryMiB: 0,
      stateMiB: this.#storedMiB[task] as number,
      data: [modelName(this.#work.model[task] as number)],
    }));
    const least = Math.min(...tasks.map((task) => task.memoryMiB));
    const model = this.#work.model[group[0]?.task ?? 0] as number;
    const candidates = this.#fleet.candidates(least, model, onDemandOnly, MAX_CANDIDATES);
    const hosts = candidates.map((one) => this.#fleet.hostOf(one, this.#options.bandwidthMiBps, this.#nowMs));
    const plan = planPlacement(tasks, hosts, this.#options.migration);
    const hostOf = new Map(plan.placements.map(({ task, host }) => [task, host]));
    for (const { task, savedInMs } of group) {
      const instance = this.#fleet.instances.get(Number(hostOf.get(String(task)) ?? -1));
      const arrivedMs = this.#nowMs + savedInMs;
      // The plan ignores the weights of models, because nodes store them on disk.
      const memoryMiB = this.#work.stateMiB[task] as number;
      if (instance === undefined || !this.#fleet.hasRoom(instance, memoryMiB, this.#work.model[task] as number)) {
        this.#place(task, arrivedMs);
      } else {
        // Transfer directly if the new node is up before the old one terminates. Otherwise, use the store.
        const direct = instance.readyMs <= from.interruptedAtMs;
        if (direct) this.#result.migratedDirectly++;
        this.#start(task, instance, Math.max(arrivedMs, instance.readyMs), !direct);
      }
      if (this.#instanceOf[task] !== -1) {
        this.#result.outageHours += ((this.#startMs[task] as number) - this.#nowMs) / HOUR_MS;
      }
    }
  }

  #reclaim(instance: Instance | undefined): void {
    if (instance === undefined || instance.ended) return;
    // The remaining tasks end in this millisecond.
    for (const task of [...instance.tasks]) this.#finish(task);
    this.#fleet.end(instance, this.#nowMs, true);
    this.#retry();
  }

  #transferMs(mib: number): number {
    return Math.ceil((mib / this.#options.bandwidthMiBps) * 1000);
  }
}
