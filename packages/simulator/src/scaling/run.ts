/**
 * Simulates a web service whose number of nodes follows its load, second by second. Nodes share all requests equally, and
 * their response time grows with their utilization (processor sharing). Requests beyond the capacity wait in a queue.
 */

import { seededRng } from '@synkti/core/rng';
import { HOUR_MS } from '@synkti/core/units';
import { dailyLoad, type Load, spikeLoad } from '@synkti/user-files';
import { drawNormal, rounded } from '../draw.ts';
import { decisionOf } from '../error.ts';
import { Capacity, type NodeTimes, type SimNode } from '../market/capacity.ts';
import type { Market } from '../market/market.ts';
import { defaultSpec, nodesToReturn, TURN_MS } from '../policies/cluster.ts';
import type { ScalingLimits, ScalingPolicy, ScalingView } from '../policies/scaling.ts';

export interface ScalingOptions extends ScalingLimits, NodeTimes {
  /** Requests per second that a node can answer. */
  readonly capacity: number;
  /** Drops requests that would wait longer. */
  readonly timeoutMs: number;
}

type ScalingResult = {
  costUsd: number;
  nodeHours: number;
  meanMs: number;
  p99Ms: number;
  droppedPercent: number;
  /** Time in which the mean load of the nodes exceeds the target by more than 10%. */
  overloadedSeconds: number;
  /** How often the size stops growing and shrinks, or the reverse. */
  turns: number;
  interruptions: number;
};

/** Requests in each second. They vary around the load. */
export interface Traffic {
  readonly load: Load;
  readonly requests: readonly number[];
}

export function runScaling(
  market: Market,
  { load, requests }: Traffic,
  policy: ScalingPolicy,
  options: ScalingOptions,
): ScalingResult {
  const { capacity, target, min, max, timeoutMs } = options;
  const within = (nodes: number): number => Math.min(max, Math.max(min, nodes));
  const fleet = new Fleet(market, options);
  const times = new ResponseTimes();
  let desired = within(Math.ceil((load[0] ?? 0) / target));
  const sizes = [desired];
  fleet.update(0, desired, true);
  let [queue, sent, dropped, overloadedSeconds] = [0, 0, 0, 0];
  for (const [second, rate] of load.entries()) {
    const nowMs = 1_000 * second;
    fleet.update(nowMs, desired);
    const { ready } = fleet;
    const asked = requests[second] ?? 0;
    const able = ready * capacity;
    const open = queue + asked;
    const answered = Math.min(open, able);
    const kept = Math.min(open - answered, (able * timeoutMs) / 1_000);
    dropped += open - answered - kept;
    queue = kept;
    sent += asked;
    if (rate > 1.1 * target * ready) overloadedSeconds++;
    // Above this utilization, the formula has no meaning, and the queue determines the time.
    const utilization = able === 0 ? 1 : Math.min(0.98, answered / able);
    if (answered > 0) times.add(1_000 / capacity / (1 - utilization) + (1_000 * queue) / able, answered);
    const requestsPerNode = ready === 0 ? 0 : asked / ready;
    const next = within(sizeOf(policy, { second, requestsPerNode, ready, desired, atRisk: fleet.atRisk(nowMs) }));
    if (next !== desired) sizes.push(next);
    desired = next;
  }
  fleet.close(1_000 * load.length);
  const { costUsd, nodeHours, interruptions } = fleet;
  const droppedPercent = sent === 0 ? 0 : (100 * dropped) / sent;
  const latency = { meanMs: times.mean(), p99Ms: times.percentile(0.99) };
  const counts = { droppedPercent, overloadedSeconds, turns: turnsOf(sizes), interruptions };
  return { costUsd, nodeHours, ...latency, ...counts };
}

const sizeOf = (policy: ScalingPolicy, view: ScalingView): number =>
  decisionOf<number>(
    policy,
    () => policy.resize(view),
    (_, size) => typeof size === 'number' && Number.isInteger(size) && size >= 0,
    () => 'a whole number',
  );

function turnsOf(sizes: readonly number[]): number {
  const signs = sizes.slice(1).map((size, i) => Math.sign(size - (sizes[i] ?? 0)));
  return signs.filter((sign, i) => i > 0 && sign !== signs[i - 1]).length;
}

/** Counts response times in classes that are 1% apart. */
class ResponseTimes {
  readonly #counts: number[] = [];
  #sum = 0;
  #count = 0;

  add(ms: number, count: number): void {
    const place = Math.max(0, Math.ceil(Math.log(ms) / CLASS));
    this.#counts[place] = (this.#counts[place] ?? 0) + count;
    this.#sum += ms * count;
    this.#count += count;
  }

  mean(): number {
    return this.#count === 0 ? 0 : this.#sum / this.#count;
  }

  percentile(share: number): number {
    let below = 0;
    const place = this.#counts.findIndex((count) => {
      below += count ?? 0;
      return below >= share * this.#count;
    });
    return Math.exp(Math.max(0, place) * CLASS);
  }
}

const CLASS = Math.log(1.01);

/**
 * Nodes on spot capacity, equally spread over the pools. A node stops serving at its interruption notice. If no pool has
 * capacity, the fleet uses on-demand nodes, which return to spot as in a cluster.
 */
export class Fleet extends Capacity {
  #nodes: SimNode[] = [];
  #interrupted: SimNode[] = [];
  /** The spot nodes that boot to replace an on-demand node. */
  readonly #successors = new Map<SimNode, SimNode>();
  #nextMs = 0;
  #noticedAtMs = Number.NEGATIVE_INFINITY;
  #largestPool = 0;
  ready = 0;
  interruptions = 0;

  /** The spot nodes in the largest pool if there was an interruption in the last hour. Otherwise 0. */
  atRisk(nowMs: number): number {
    return nowMs - this.#noticedAtMs < HOUR_MS ? this.#largestPool : 0;
  }

  /** Replaces interrupted nodes, and changes the number of nodes. `isReady` starts nodes without a boot. */
  update(nowMs: number, desired: number, isReady = false): void {
    if (this.#successors.size > 0 || nowMs % TURN_MS === 0) this.#returnToSpot(nowMs);
    if (nowMs < this.#nextMs && desired === this.#nodes.length) return;
    const ended = this.#interrupted.filter(({ interruptedAtMs }) => interruptedAtMs <= nowMs);
    for (const node of ended) this.end(node, node.interruptedAtMs, true);
    const noticed = this.#nodes.filter(({ noticeAtMs }) => noticeAtMs <= nowMs);
    if (noticed.length > 0) this.#noticedAtMs = nowMs;
    this.interruptions += noticed.length;
    this.#interrupted = [...this.#interrupted.filter((node) => !ended.includes(node)), ...noticed];
    this.#nodes = this.#nodes.filter((node) => !noticed.includes(node));
    while (this.#nodes.length < desired)
      this.#nodes.push(this.#launch(nowMs, isReady) ?? this.launchOnDemand(nowMs, isReady));
    // The newest nodes leave first, because they may not serve yet.
    while (this.#nodes.length > desired) this.end(this.#nodes.pop() as SimNode, nowMs, false);
    this.ready = this.#nodes.filter(({ readyMs }) => readyMs <= nowMs).length;
    this.#largestPool = Math.max(...this.#counts());
    const times = this.#nodes.map(({ readyMs, noticeAtMs }) => (readyMs > nowMs ? readyMs : noticeAtMs));
    this.#nextMs = Math.min(...times, ...this.#interrupted.map(({ interruptedAtMs }) => interruptedAtMs));
  }

  close(nowMs: number): void {
    for (const node of [...this.#nodes, ...this.#interrupted, ...this.#successors.values()])
      this.end(node, nowMs, false);
  }

  #returnToSpot(nowMs: number): void {
    const mayStart = this.#successors.size === 0 && this.#nodes.some(({ lane }) => lane === -1);
    for (const old of mayStart ? nodesToReturn(defaultSpec(this, 'service', 0), this.#nodes, nowMs) : []) {
      const next = this.#launch(nowMs, false);
      if (next !== null) this.#successors.set(old, next);
    }
    for (const [old, next] of this.#successors) {
      const isLost = next.noticeAtMs <= nowMs;
      if (!isLost && next.readyMs > nowMs) continue;
      this.#successors.delete(old);
      const index = isLost ? -1 : this.#nodes.indexOf(old);
      if (index !== -1) this.#nodes[index] = next;
      this.end(index === -1 ? next : old, nowMs, isLost);
      this.#nextMs = nowMs;
    }
  }

  #counts(): number[] {
    const counts = this.pools.map(() => 0);
    for (const { pool, lane } of this.#nodes) if (lane !== -1) counts[pool] = (counts[pool] ?? 0) + 1;
    return counts;
  }

  /** Null: no pool has capacity. */
  #launch(nowMs: number, isReady: boolean): SimNode | null {
    const counts = this.#counts();
    const order = counts.map((_, pool) => pool).sort((a, b) => (counts[a] ?? 0) - (counts[b] ?? 0) || a - b);
    for (const pool of order) {
      const node = this.launchSpot(pool, nowMs, isReady);
      if (node !== null) return node;
    }
    return null;
  }
}

/** A load of the user, in requests per second for each second. */
export interface NamedLoad {
  readonly name: string;
  readonly rates: Load;
}

/** Requests arrive at random times, so their number in a second varies (Poisson distribution). */
export function trafficOf(load: 'daily' | 'spike' | NamedLoad, rate: number, seed: string): Traffic {
  const rates = load === 'daily' ? dailyLoad(rate, seed) : load === 'spike' ? spikeLoad(rate) : load.rates;
  const rng = seededRng(`${seed}:requests`);
  const requests = rates.map((mean) => Math.max(0, Math.round(mean + Math.sqrt(mean) * drawNormal(rng))));
  return { load: rates.map(rounded), requests };
}
