/** No zone holds more Spot nodes than `capacity.maxZoneSpotPercent` or its default allows: see docs/design/zones.md. */

import { TAG } from '@synkti/core/cloud/tags';
import { NODE_TIMINGS } from '@synkti/core/node/timings';
import type { PoolSpec } from '@synkti/core/spec/spec';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { type Node, names } from '../world/node.ts';
import type { Setup } from '../world/setup.ts';
import type { World } from '../world/world.ts';
import { hasImmovableTask, listedNodes } from './causes.ts';
import type { Concern } from './concern.ts';
import { runs } from './deployments.ts';
import { hasCapacity, poolsOfSlot } from './supply.ts';
import { Violation } from './violation.ts';

/** A launch can follow from a size, a spec, or a refusal that is this old. */
const STALE_MS = 3 * MINUTE_MS;

/** Launches avoid a pool for this long after the launch that follows its interruption. */
const RECLAIMED_MS = 5 * MINUTE_MS;

/** The time that the manual promises. A rehearsal shortens it. */
export const probationMs = ({ preset }: Setup): number => (preset === 'lan' ? 15 * MINUTE_MS : 15 * SECOND_MS);

export const hasShare = ({ spec: { launch } }: World): boolean =>
  (launch.maxZoneSpotPercent ?? 100) < 100 && (launch.onDemandAfter ?? 0) > 0;

const hasDefault = ({ spec: { launch, workloads }, slots }: World): boolean =>
  launch.maxZoneSpotPercent === undefined &&
  (launch.onDemandAfter ?? 0) > 0 &&
  !launch.onDemandBase &&
  launch.balanceZones !== false &&
  slots.size > 1 &&
  new Set(launch.pools.map(({ zone }) => zone)).size > 1 &&
  workloads.some(({ port }) => port !== null);

/** The default does not apply while Synkti has reason to think that only one zone works. */
function mayBeSuspended(world: World): boolean {
  if (hasShare(world)) return false;
  const { deployments, spec, checks } = world;
  const harmed = listedNodes(world).filter(
    (node) =>
      (checks.wasHarmed(node) && node.record.interruption === null) ||
      node.lastIllMs !== null ||
      (TAG.trial in node.record.tags && node.endedMs !== null),
  );
  const isSound = (zone: string): boolean =>
    !checks.surge.wasJustAvoided(zone) &&
    !harmed.some(({ record }) => record.zone === zone) &&
    deployments.every(({ launch }) => launch.pools.some((pool) => pool.zone === zone));
  return new Set(spec.launch.pools.map(({ zone }) => zone).filter(isSound)).size < 2;
}

/** The number of slots that may have a Spot node in one zone. */
export function spotLimit(world: World): number {
  const { slots, spec } = world;
  if (hasShare(world)) return Math.max(1, Math.floor((slots.size * (spec.launch.maxZoneSpotPercent ?? 0)) / 100));
  return hasDefault(world) ? slots.size - 1 : Number.POSITIVE_INFINITY;
}

const countSlots = (nodes: readonly Node[]): number => new Set(nodes.map(({ slot }) => slot)).size;

export const spotNodesIn = ({ live, slots }: World, zone: string): Node[] =>
  live.filter(
    ({ record, slot, isStaying }) =>
      record.zone === zone && record.lifecycle === 'spot' && isStaying && slots.has(slot),
  );

export const hasPlace = (world: World, { zone }: Pick<PoolSpec, 'zone'>): boolean =>
  countSlots(spotNodesIn(world, zone)) < spotLimit(world);

export const isBeyondShare = (world: World, node: Node): boolean => {
  const inZone = spotNodesIn(world, node.record.zone);
  return inZone.includes(node) && countSlots(inZone) > spotLimit(world) && !mayBeSuspended(world);
};

export class ZoneShareChecks {
  readonly #world: World;
  /** The last time at which each limit applied, and at which each slot was not part of the cluster. */
  readonly #limitMs = new Map<number, number>();
  readonly #removedMs = new Map<number, number>();
  /** The last time at which an On-Demand launch could have been refused in each slot. */
  readonly #refusedMs = new Map<number, number>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Runs after each command, and every ten seconds. */
  observe(): void {
    const world = this.#world;
    const { queue, live, slots, spec, cloud, releaseRecord } = world;
    this.#limitMs.set(spotLimit(world), queue.nowMs);
    if (spotLimit(world) === Number.POSITIVE_INFINITY) return;
    for (const { slot } of live) if (!slots.has(slot)) this.#removedMs.set(slot, queue.nowMs);
    const pools = spec.launch.pools.filter(({ zone }) => !releaseRecord?.avoidedZones?.includes(zone));
    for (const slot of slots) {
      const isOffered = poolsOfSlot(world, slot, pools).some((pool) => hasCapacity(world, pool, 'on-demand', live));
      if (!isOffered || cloud.missingImages.size > 0) this.#refusedMs.set(slot, queue.nowMs);
    }
  }

  #recentLimits(): number[] {
    const { nowMs } = this.#world.queue;
    return [...this.#limitMs].flatMap(([limit, lastMs]) => (nowMs - lastMs < STALE_MS ? limit : []));
  }

  /** True if the caller of a launch for this slot can have found the pool's zone full, or, with the option, the pool just reclaimed. */
  mayPassOver({ zone, instanceType }: PoolSpec, ownSlot: number): boolean {
    const { nodes, live, slots, queue, spec } = this.#world;
    const limit = Math.min(...this.#recentLimits());
    if (limit === Number.POSITIVE_INFINITY) return false;
    const spot = [...nodes.values()].filter(({ record }) => record.zone === zone && record.lifecycle === 'spot');
    const goneMs = ({ endedMs }: Node): number => queue.nowMs - (endedMs ?? queue.nowMs);
    const isReclaimed = (node: Node): boolean =>
      node.record.instanceType === instanceType &&
      (node.record.interruption !== null || node.record.rebalanceNoticeMs !== null) &&
      goneMs(node) < RECLAIMED_MS + STALE_MS;
    // A node that ends in its boot keeps its place until its launch has timed out.
    const hasPlace = (node: Node): boolean =>
      node.slot !== ownSlot && goneMs(node) < STALE_MS + (node.firstServedMs === null ? spec.policy.bootTimeoutMs : 0);
    // A launch that is under way in another slot takes a place before EC2 has answered it.
    const isSettled = (slot: number): boolean =>
      live.some(
        (node) => node.slot === slot && node.isStaying && !node.wasUnwanted && node.record.rebalanceNoticeMs === null,
      );
    const takers = [
      ...spot.filter(hasPlace).map(({ slot }) => slot),
      ...[...slots].filter((slot) => slot !== ownSlot && !isSettled(slot)),
    ];
    return (hasShare(this.#world) && spot.some(isReclaimed)) || new Set(takers).size >= limit;
  }

  onLaunch(node: Node): void {
    const world = this.#world;
    const { queue, checks } = world;
    this.observe();
    if (mayBeSuspended(world) || node.record.lifecycle !== 'spot' || node.launchedBy === 'stranger') return;
    if (node.launchedBy === 'deployment' || !checks.hasKeptRecords) return;
    const isRecent = (atMs = Number.NEGATIVE_INFINITY): boolean => queue.nowMs - atMs < STALE_MS;
    // Callers that cannot reach S3 or each other cannot count.
    if (isRecent(checks.disturbances.lastBlindMs) || isRecent(this.#refusedMs.get(node.slot))) return;
    const others = spotNodesIn(world, node.record.zone).filter(
      ({ slot }) => slot !== node.slot && !isRecent(this.#removedMs.get(slot)),
    );
    if (countSlots(others) >= Math.max(...this.#recentLimits()))
      throw new Violation('Redundancy', `a launch exceeds the zone's share (${node.name} beside ${names(others)})`);
  }

  /** True while an On-Demand node may share its slot with its Spot successor. A fault can make the probation start again. */
  isInProbation([old, next, ...others]: readonly Node[]): boolean {
    const world = this.#world;
    if (
      !hasShare(world) ||
      others.length > 0 ||
      old?.record.lifecycle !== 'on-demand' ||
      next?.record.lifecycle !== 'spot'
    )
      return false;
    const { nowMs } = world.queue;
    const faultMs = [old, next].some((node) => world.checks.wasHarmed(node)) ? world.checks.disturbances.lastMs : 0;
    return nowMs - Math.max(next.firstServedMs ?? nowMs, faultMs) < probationMs(world.setup);
  }

  /** The working Spot node that has followed this On-Demand node in a cluster with probations. */
  #successorOf(old: Node): Node | undefined {
    const world = this.#world;
    if (!hasShare(world) || old.record.lifecycle !== 'on-demand' || !old.isStaying) return undefined;
    const next = world.live.find(({ slot, launchedMs }) => slot === old.slot && launchedMs > old.launchedMs);
    const works = next?.machine?.isServing && next.isStaying && !world.checks.wasHarmed(next);
    return works && next.record.lifecycle === 'spot' && runs(next, world.spec) && runs(old, world.spec)
      ? next
      : undefined;
  }

  /** During a probation, only the successor takes new tasks. */
  onTaskStart(old: Node, id: string): void {
    const { tasks, checks, verdict } = this.#world;
    const [task, servedMs] = [tasks.all.get(id), this.#successorOf(old)?.firstServedMs ?? null];
    if (task === undefined || servedMs === null || checks.wasHarmed(old) || old.wasUnwanted || verdict !== 'proven')
      return;
    if (task.starts.length === 0 && task.submittedMs > servedMs + MINUTE_MS)
      throw new Violation('No harm', `an On-Demand node takes a task during a probation (${id} on ${old.name})`);
  }

  /** True if this node's successor has passed its probation some time ago. */
  isProbationOver(old: Node): boolean {
    const { queue, setup, checks } = this.#world;
    const next = this.#successorOf(old);
    if (next?.firstServedMs == null || next.record.rebalanceNoticeMs !== null || checks.wasHarmed(old)) return false;
    return queue.nowMs - next.firstServedMs > probationMs(setup) + STALE_MS;
  }

  /** A sick node waits for no probation. */
  *concerns(): Iterable<Concern> {
    const world = this.#world;
    // A node also waits until another one runs its replicas.
    const hasReplicas = world.setup.singleton !== null || world.setup.replicas.length > 0;
    // If several nodes are sick, their successors are canaries, and have a test.
    const testMs =
      world.live.filter(({ isIll }) => isIll).length > 1 ? 3 * NODE_TIMINGS[world.setup.preset].provingMs : 0;
    const boundMs = STALE_MS + testMs;
    for (const old of world.live) {
      if (!old.isIll || !old.machine?.isSick || !old.machine.isResponsive || world.setup.health === 'none') continue;
      if (this.#successorOf(old) !== undefined && !hasImmovableTask(world, old) && !hasReplicas)
        yield { check: 'No waste', text: `the sick ${old.name} waits for a probation`, boundMs };
    }
  }

  /** A working On-Demand node outlasts the probation of its Spot successor, unless a user or EC2 wants it gone. */
  onLeaving(old: Node): void {
    const world = this.#world;
    const { live, queue, checks, setup, stack } = world;
    if (!hasShare(world) || old.record.lifecycle !== 'on-demand' || old.cause !== 'superseded') return;
    const isUpdating = stack.history.length > 1 || world.options.releases !== undefined;
    if (old.wasUnwanted || checks.wasHarmed(old) || (isUpdating && world.verdict !== 'proven')) return;
    const successors = live.filter(({ slot, launchedMs }) => slot === old.slot && launchedMs > old.launchedMs);
    const isProven = ({ record, launchedMs }: Node): boolean =>
      record.lifecycle === 'on-demand' || queue.nowMs - launchedMs >= probationMs(setup);
    if (successors.length > 0 && !successors.some(isProven))
      throw new Violation('Redundancy', `an On-Demand node leaves before the probation ends (${old.name})`);
  }
}
