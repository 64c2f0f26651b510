/**
 * Synkti's own behavior for a service. The pools of each launch, the return to spot, the balance of the zones, and the
 * size come from the functions in core/ that agents and the reconciler call. This file plays EC2 and keeps the slots.
 */

import type { NodeView } from '@synkti/core/cloud/calls';
import type { SlotLaunch } from '@synkti/core/cloud/slot-generation';
import { planVoluntaryReplacement } from '@synkti/core/launches/voluntary';
import { NODE_TIMINGS } from '@synkti/core/node/timings';
import { createScaler, stepScaler } from '@synkti/core/scaling/scaler';
import { resized } from '@synkti/core/scaling/size';
import { placedNodes, RECLAIMED_POOL_MS } from '@synkti/core/slots/pool-facts';
import { choosePools, type PoolFacts, poolsIn } from '@synkti/core/slots/pools';
import { fullZones, placesBeside, withinShare } from '@synkti/core/slots/zone-share';
import { DEFAULT_POLICY } from '@synkti/core/spec/policy';
import { DEFAULT_SCALING, type Spec, slotsOf } from '@synkti/core/spec/spec';
import { hasZoneShare, zoneSpotLimit } from '@synkti/core/spec/zone-share';
import { monoMs, wallMs } from '@synkti/core/time';
import { HOUR_MS } from '@synkti/core/units';
import type { Capacity, SimNode } from '../market/capacity.ts';
import type { Market } from '../market/market.ts';
import { defaultSpec, SPOT_ATTEMPTS, TURN_MS } from '../policies/cluster.ts';
import type { Fleet, FleetCounts } from './fleet.ts';

/** The options of the construct that a row stands for. */
export interface SynktiService {
  readonly name: string;
  readonly balanceZones: boolean;
  readonly maxZoneSpotPercent?: number;
  /** How much `capacity.desired`, or `capacity.min`, exceeds the replicas that the service needs. */
  readonly spare: number;
  /** `capacity.overprovision` of a cluster that scales with its requests. Null: the size is fixed. */
  readonly overprovision: number | null;
}

/** An estimate for a request that EC2 refuses, with its claim and its share of the backoff. */
const REFUSAL_MS = 2_000;

interface SlotNode extends SimNode {
  readonly slotLaunch: SlotLaunch;
  readonly zone: string;
  readonly launchedMs: number;
}

export class SynktiFleet implements Fleet {
  readonly counts: FleetCounts = { interruptions: 0, launches: 0, refused: 0 };
  readonly #market: Market;
  readonly #capacity: Capacity;
  readonly #scaler = createScaler();
  #spec: Spec;
  #nodes: SlotNode[] = [];
  /** The nodes that EC2 has reclaimed a short while ago. */
  #reclaimed: SlotNode[] = [];
  #lastLossMs = Number.NEGATIVE_INFINITY;

  /** @param peakRate the highest load in requests per second, for which the service needs all its replicas */
  constructor(market: Market, capacity: Capacity, service: SynktiService, replicas: number, peakRate: number) {
    this.#market = market;
    this.#capacity = capacity;
    this.#spec = specFor(market, service, replicas, peakRate);
  }

  replicas(): readonly SimNode[] {
    return this.#nodes;
  }

  step(nowMs: number, requestRate: number): void {
    this.#endNodes(nowMs);
    this.#resize(nowMs, requestRate);
    for (const slot of slotsOf(this.#spec)) {
      const inSlot = this.#nodes.filter(({ slotLaunch }) => slotLaunch.slot === slot);
      // A node with a notice launches its own replacement.
      if (inSlot.every(({ noticeAtMs }) => noticeAtMs <= nowMs))
        this.#launch(slot, inSlot.length > 0 ? 'stay' : 'fill', true, nowMs);
    }
    if (nowMs % TURN_MS === 0) this.#reconcile(nowMs);
  }

  #endNodes(nowMs: number): void {
    const slots = slotsOf(this.#spec);
    const servingIn = (slot: number): SlotNode[] =>
      this.#nodes.filter((node) => node.slotLaunch.slot === slot && node.readyMs <= nowMs && node.noticeAtMs > nowMs);
    const hasTakenOver = (next: SlotNode, old: SlotNode): boolean => {
      // This mirrors core/node/drain/probation.ts.
      const isOnProbation = hasZoneShare(this.#spec) && old.lane === -1 && next.lane !== -1;
      const waitMs = NODE_TIMINGS.lan[isOnProbation ? 'probationMs' : 'replacementSettleMs'];
      // A voluntary drain ends after the load balancer has stopped sending requests. The node is paid until then.
      const endMs = next.readyMs + waitMs + DEFAULT_POLICY.keepServingMs;
      return next.slotLaunch.generation > old.slotLaunch.generation && endMs <= nowMs;
    };
    this.#nodes = this.#nodes.filter((node) => {
      const { slot } = node.slotLaunch;
      if (node.interruptedAtMs <= nowMs) {
        this.#capacity.end(node, node.interruptedAtMs, true);
        this.counts.interruptions++;
        this.#reclaimed.push(node);
        this.#lastLossMs = nowMs;
        return false;
      }
      const isUnneeded = slots.has(slot)
        ? servingIn(slot).some((next) => hasTakenOver(next, node))
        : [...slots].every((other) => servingIn(other).length > 0);
      if (!isUnneeded || node.noticeAtMs <= nowMs) return true;
      this.#capacity.end(node, nowMs, false);
      return false;
    });
    this.#reclaimed = this.#reclaimed.filter(({ interruptedAtMs }) => nowMs - interruptedAtMs < RECLAIMED_POOL_MS);
  }

  #resize(nowMs: number, requestRate: number): void {
    const { scaling, desired } = this.#spec;
    if (scaling === undefined) return;
    const staying = this.#nodes.filter(({ noticeAtMs }) => noticeAtMs > nowMs);
    const ready = staying.filter(({ readyMs }) => readyMs <= nowMs).length;
    const inPool = (pool: number): number => staying.filter((node) => node.lane !== -1 && node.pool === pool).length;
    const largestPool = Math.max(...this.#market.pools.map((_, pool) => inPool(pool)));
    // This mirrors core/node/scaling/scaling.ts, which keeps headroom only for a while after the loss of a spot node.
    const headroom = nowMs - this.#lastLossMs < HOUR_MS ? Math.min(scaling.overprovision, largestPool) : 0;
    const loads = Array.from({ length: ready }, () => [requestRate / ready]);
    const view = { scaling, desired, loads, unreported: Math.max(0, desired - ready), headroom };
    const resize = stepScaler(this.#scaler, view, { nowMs: monoMs(nowMs), wallMs: wallMs(nowMs) });
    if (resize === null) return;
    // As in a real cluster, a scale-in takes from the fullest zone, and prefers on-demand nodes.
    const inZone = ({ zone }: SlotNode): number => staying.filter((node) => node.zone === zone).length;
    const removable = [...staying].sort((a, b) => inZone(b) - inZone(a) || a.lane - b.lane);
    const slots = removable.map(({ slotLaunch }) => slotLaunch.slot);
    this.#spec = { ...this.#spec, ...resized(this.#spec, resize.desired, [...slots, ...slotsOf(this.#spec)]) };
  }

  #reconcile(nowMs: number): void {
    if (this.#nodes.some(({ readyMs, noticeAtMs }) => readyMs > nowMs || noticeAtMs <= nowMs)) return;
    const nodes = this.#views(nowMs);
    const cluster = { spec: this.#spec, nodes, wallMs: wallMs(nowMs), specChangedMs: wallMs(0), release: null };
    for (const { slotLaunch, kind } of planVoluntaryReplacement(cluster, true).actions)
      this.#launch(slotLaunch.slot, kind === 'move' ? 'move' : 'fill', kind === 'spread', nowMs);
  }

  /** EC2 takes the cheapest pool of a request that has capacity. On-demand capacity is always available. */
  #launch(slot: number, purpose: PoolFacts['purpose'], isRequired: boolean, nowMs: number): void {
    const views = this.#views(nowMs);
    const facts = { nodes: placedNodes(views, wallMs(nowMs)), failedZones: [], purpose };
    const generations = views.map(({ slotLaunch }) => (slotLaunch?.slot === slot ? slotLaunch.generation : 0));
    const slotLaunch = { slot, generation: Math.max(0, ...generations) + 1, attempt: 0 };
    const { pools } = this.#spec.launch;
    const add = (node: SimNode, zone: string, delayMs: number): void => {
      this.#nodes.push({ ...node, readyMs: node.readyMs + delayMs, slotLaunch, zone, launchedMs: nowMs });
      this.counts.launches++;
    };
    const all = choosePools(this.#spec, { slot, capacityType: 'spot', isLastResort: false }, facts);
    const full = fullZones(placesBeside(slot, this.#spec, facts.nodes), zoneSpotLimit(this.#spec));
    const choices = withinShare(all, full);
    for (const [refusals, choice] of choices.entries()) {
      const price = (pool: number): number => this.#market.pools[pool]?.priceAt(nowMs) ?? 0;
      const asked = poolsIn(choice, pools).map((pool) => pools.indexOf(pool));
      for (const pool of asked.sort((a, b) => price(a) - price(b))) {
        const node = this.#capacity.launchSpot(pool, nowMs);
        if (node === null) continue;
        add(node, pools[pool]?.zone ?? '', refusals * REFUSAL_MS);
        return;
      }
      this.counts.refused++;
    }
    if (!isRequired) return;
    const [first] = choosePools(this.#spec, { slot, capacityType: 'on-demand', isLastResort: true }, facts);
    const isHurried = choices.length === 0 || (purpose === 'stay' && full.length > 0);
    const refusals = choices.length + (isHurried ? 0 : SPOT_ATTEMPTS - 1);
    add(this.#capacity.launchOnDemand(nowMs), first?.zones[0] ?? '', refusals * REFUSAL_MS);
  }

  /** The nodes as EC2 would list them. */
  #views(nowMs: number): NodeView[] {
    return [...this.#reclaimed, ...this.#nodes].map((node) => ({
      instanceId: `${node.slotLaunch.slot}.${node.slotLaunch.generation}`,
      slotLaunch: node.slotLaunch,
      state: node.interruptedAtMs <= nowMs ? 'terminated' : 'running',
      endReason: node.interruptedAtMs <= nowMs ? 'Server.SpotInstanceTermination' : null,
      phase: node.noticeAtMs <= nowMs ? 'draining' : node.readyMs <= nowMs ? 'serving' : null,
      statusOk: true,
      privateIp: null,
      zone: node.zone,
      instanceType: this.#spec.launch.pools[node.pool]?.instanceType ?? '',
      lifecycle: node.lane === -1 ? 'on-demand' : 'spot',
      launchTimeMs: node.launchedMs,
    }));
  }
}

function specFor(market: Market, service: SynktiService, replicas: number, peakRate: number): Spec {
  const { balanceZones, maxZoneSpotPercent, spare, overprovision } = service;
  const desired = replicas + spare;
  const targets = [{ metric: 'requests', perNode: Math.max(peakRate, 1e-9) / replicas }] as const;
  const limits = { min: desired, max: desired + (overprovision ?? 0), schedule: [], ...DEFAULT_SCALING };
  const spec = defaultSpec(market, 'service', desired);
  return {
    ...spec,
    ...(overprovision === null ? {} : { scaling: { ...limits, targets, overprovision } }),
    launch: { ...spec.launch, balanceZones, ...(maxZoneSpotPercent !== undefined && { maxZoneSpotPercent }) },
  };
}
