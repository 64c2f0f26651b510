import { chargedMs, isForgiven } from '@synkti/core/billing';
import type { WorkHost } from '@synkti/core/placement/costs';
import { Lanes, type NodeTimes } from '../market/capacity.ts';
import type { Market, PoolMarket } from '../market/market.ts';
import type { PoolView } from '../policies/task.ts';
import { FitTree } from './fit-tree.ts';
import type { ModelFacts } from './model.ts';
import type { TaskResult, Timeline } from './result.ts';

export type Kind = 'spot' | 'on-demand';

export interface Instance {
  readonly id: number;
  readonly slot: number;
  readonly kind: Kind;
  readonly pool: number;
  /** -1 for on-demand. */
  readonly lane: number;
  readonly launchPriceUsd: number;
  /** Start of billing. The instance can run tasks from `readyMs`. */
  readonly runFromMs: number;
  readonly readyMs: number;
  /** Infinity also means that it is not known yet. */
  interruptedAtMs: number;
  freeMiB: number;
  usedMiB: number;
  warm: number;
  readonly tasks: Set<number>;
  /** After a notice, the instance accepts no tasks. */
  closing: boolean;
  ended: boolean;
  idleSinceMs: number;
  idleUsd: number;
  /** Increases with each use, so that outdated idle timers can be ignored. */
  uses: number;
}

export interface FleetOptions extends NodeTimes {
  readonly memoryMiB: number;
}

export const modelName = (model: number): string => `model-${model}`;

const KINDS: readonly Kind[] = ['spot', 'on-demand'];

export class Fleet {
  readonly instances = new Map<number, Instance>();
  readonly live: Record<Kind, number> = { spot: 0, 'on-demand': 0 };
  readonly #market: Market;
  readonly #models: readonly ModelFacts[];
  readonly #options: FleetOptions;
  readonly #result: TaskResult;
  readonly #timeline: Timeline | null;
  readonly #lanes: Lanes[];
  readonly #perPool: number[];
  /** When each recorded pool loses its last lane. */
  readonly #endsMs: number[];
  /** Room for a task of a model, by capacity type and model. If the model is not loaded, its weights are subtracted. */
  readonly #room: Record<Kind, FitTree[]>;
  readonly #bySlot: (Instance | undefined)[] = [];
  readonly #freeSlots: number[] = [];
  #nextId = 0;

  constructor(
    market: Market,
    models: readonly ModelFacts[],
    options: FleetOptions,
    result: TaskResult,
    timeline: Timeline | null,
  ) {
    this.#market = market;
    this.#models = models;
    this.#options = options;
    this.#result = result;
    this.#timeline = timeline;
    this.#lanes = market.pools.map((pool) => new Lanes(pool));
    this.#perPool = market.pools.map(() => 0);
    this.#endsMs = market.pools.map(() => 0);
    this.#room = { spot: models.map(() => new FitTree()), 'on-demand': models.map(() => new FitTree()) };
  }

  poolViews(nowMs: number): PoolView[] {
    return this.#market.pools.map((pool, i) => ({
      name: pool.name,
      zone: pool.zone,
      spotUsdPerHour: pool.priceAt(nowMs),
      available: (this.#lanes[i] as Lanes).isAvailable(nowMs) && !this.#isEnding(pool, i, nowMs),
      instances: this.#perPool[i] as number,
    }));
  }

  /**
   * A recorded pool loses all of its capacity within the notice. Without this check, tasks would move to new instances
   * there, which get their notice immediately, without an end.
   */
  #isEnding(pool: PoolMarket, i: number, nowMs: number): boolean {
    if (pool.hazardAt(nowMs) !== null) return false;
    // Lane 0 is the last one that the pool loses.
    if (nowMs >= (this.#endsMs[i] as number)) this.#endsMs[i] = pool.lane(0).interruptionAfter(nowMs);
    const endsMs = this.#endsMs[i] as number;
    return endsMs - nowMs <= this.#options.noticeMs && !pool.isUp(0, endsMs);
  }

  /** Returns the first instance with room, in slot order. It uses on-demand instances only on request. */
  find(memoryMiB: number, model: number, onDemandOnly: boolean): Instance | null {
    return this.candidates(memoryMiB, model, onDemandOnly, 1)[0] ?? null;
  }

  /** Returns up to `most` instances with room, in slot order. */
  candidates(memoryMiB: number, model: number, onDemandOnly: boolean, most: number): Instance[] {
    const found: Instance[] = [];
    for (const kind of onDemandOnly ? (['on-demand'] as const) : KINDS) {
      const tree = this.#room[kind][model] as FitTree;
      for (let i = 0, slot = -1; i < most; i++) {
        slot = tree.first(memoryMiB, slot + 1);
        if (slot === -1) break;
        found.push(this.#bySlot[slot] as Instance);
      }
    }
    return found.sort((a, b) => a.slot - b.slot).slice(0, most);
  }

  /** Describes an instance for the plan of the nodes. */
  hostOf(instance: Instance, bandwidthMiBps: number, nowMs: number): WorkHost {
    return {
      id: String(instance.id),
      freeMemoryMiB: instance.freeMiB,
      freeGpuMemoryMiB: 0,
      cachedData: this.#models.flatMap((_, m) => ((instance.warm & (1 << m)) === 0 ? [] : [modelName(m)])),
      load: instance.usedMiB / Math.max(1, instance.usedMiB + instance.freeMiB),
      bandwidthMiBps,
      readyInMs: Math.max(0, instance.readyMs - nowMs),
    };
  }

  /** True if the instance can run the task, including the weights of its model. */
  hasRoom(instance: Instance, memoryMiB: number, model: number): boolean {
    const weightsMiB = (instance.warm & (1 << model)) === 0 ? (this.#models[model]?.weightsMiB ?? 0) : 0;
    return memoryMiB + weightsMiB <= instance.freeMiB;
  }

  /** Null: the pool has no spot capacity. */
  launch(kind: Kind, pool: number, model: number, nowMs: number): Instance | null {
    const market = this.#market.pools[pool] as PoolMarket;
    const lane = kind === 'spot' ? (this.#lanes[pool] as Lanes).claim(nowMs) : -1;
    if (kind === 'spot' && lane === -1) return null;
    const facts = this.#models[model] as ModelFacts;
    const runFromMs = nowMs + this.#options.pendingMs;
    const slot = this.#freeSlots.pop() ?? this.#bySlot.length;
    const instance: Instance = {
      id: this.#nextId++,
      slot,
      kind,
      pool,
      lane,
      launchPriceUsd: kind === 'spot' ? market.priceAt(nowMs) : market.onDemandUsdPerHour,
      runFromMs,
      readyMs: runFromMs + this.#options.bootMs + facts.loadMs,
      interruptedAtMs: Number.POSITIVE_INFINITY,
      freeMiB: this.#options.memoryMiB - facts.weightsMiB,
      usedMiB: facts.weightsMiB,
      warm: 1 << model,
      tasks: new Set(),
      closing: false,
      ended: false,
      idleSinceMs: -1,
      idleUsd: 0,
      uses: 0,
    };
    this.#bySlot[slot] = instance;
    this.instances.set(instance.id, instance);
    this.live[kind]++;
    this.#perPool[pool] = (this.#perPool[pool] as number) + 1;
    this.#result.instances++;
    if (kind === 'on-demand') this.#result.onDemandInstances++;
    this.#index(instance);
    return instance;
  }

  /** True if the time of the interruption is known. False: the instance is not interrupted before `untilMs`. */
  foresee(instance: Instance, launchedMs: number, untilMs: number): boolean {
    if (instance.lane === -1) return true;
    const interruption = (this.#lanes[instance.pool] as Lanes).fateOf(instance.lane);
    if (interruption.isSafeUntil?.(launchedMs, untilMs) === true) return false;
    instance.interruptedAtMs = interruption.interruptionAfter(launchedMs);
    return true;
  }

  /** Returns the time to load the task's model, in ms. */
  occupy(instance: Instance, task: number, memoryMiB: number, model: number, nowMs: number): number {
    let loadMs = 0;
    if ((instance.warm & (1 << model)) === 0) {
      const facts = this.#models[model] as ModelFacts;
      instance.warm |= 1 << model;
      instance.freeMiB -= facts.weightsMiB;
      instance.usedMiB += facts.weightsMiB;
      loadMs = facts.loadMs;
    }
    if (instance.tasks.size === 0) this.#endIdle(instance, nowMs);
    instance.tasks.add(task);
    instance.freeMiB -= memoryMiB;
    instance.usedMiB += memoryMiB;
    instance.uses++;
    this.#index(instance);
    return loadMs;
  }

  vacate(instance: Instance, task: number, memoryMiB: number, nowMs: number): void {
    instance.tasks.delete(task);
    instance.freeMiB += memoryMiB;
    instance.usedMiB -= memoryMiB;
    instance.uses++;
    if (instance.tasks.size === 0) instance.idleSinceMs = Math.max(nowMs, instance.readyMs);
    this.#index(instance);
  }

  close(instance: Instance): void {
    instance.closing = true;
    this.#index(instance);
  }

  end(instance: Instance, nowMs: number, interrupted: boolean): void {
    if (instance.ended) return;
    this.#endIdle(instance, nowMs);
    instance.ended = true;
    this.#index(instance);
    this.#bySlot[instance.slot] = undefined;
    this.#freeSlots.push(instance.slot);
    this.instances.delete(instance.id);
    this.live[instance.kind]--;
    this.#perPool[instance.pool] = (this.#perPool[instance.pool] as number) - 1;
    if (instance.lane !== -1) (this.#lanes[instance.pool] as Lanes).release(instance.lane);
    this.#bill(instance, nowMs, interrupted);
    this.#timeline?.instances.push({
      id: instance.id,
      kind: instance.kind,
      pool: (this.#market.pools[instance.pool] as PoolMarket).name,
      fromMs: instance.runFromMs,
      readyMs: Math.min(instance.readyMs, nowMs),
      toMs: nowMs,
      interrupted,
    });
  }

  #bill(instance: Instance, nowMs: number, interrupted: boolean): void {
    const runningMs = nowMs - instance.runFromMs;
    const life = { runningMs, spot: instance.kind === 'spot', interruptedByAws: interrupted };
    if (isForgiven(life)) {
      this.#result.forgivenUsd += this.#spend(instance, instance.runFromMs, Math.max(nowMs, instance.runFromMs));
      return;
    }
    const endMs = instance.runFromMs + chargedMs(life);
    const cost = this.#spend(instance, instance.runFromMs, endMs);
    const boot = this.#spend(instance, instance.runFromMs, Math.min(endMs, instance.readyMs));
    const idle = Math.min(instance.idleUsd, cost - boot);
    this.#result.costUsd += cost;
    if (instance.kind === 'spot') this.#result.spotUsd += cost;
    else this.#result.onDemandUsd += cost;
    this.#result.bootUsd += boot;
    this.#result.idleUsd += idle;
    this.#result.busyUsd += cost - boot - idle;
  }

  #spend(instance: Instance, fromMs: number, toMs: number): number {
    const pool = this.#market.pools[instance.pool] as PoolMarket;
    if (instance.kind === 'spot') return pool.spend(fromMs, toMs);
    return ((toMs - fromMs) / 3_600_000) * pool.onDemandUsdPerHour;
  }

  #endIdle(instance: Instance, nowMs: number): void {
    if (instance.idleSinceMs !== -1 && nowMs > instance.idleSinceMs) {
      instance.idleUsd += this.#spend(instance, instance.idleSinceMs, nowMs);
    }
    instance.idleSinceMs = -1;
  }

  #index(instance: Instance): void {
    const open = !instance.closing && !instance.ended;
    this.#models.forEach((facts, m) => {
      const weights = (instance.warm & (1 << m)) === 0 ? facts.weightsMiB : 0;
      this.#room[instance.kind][m]?.set(instance.slot, open ? instance.freeMiB - weights : -1);
    });
  }
}
