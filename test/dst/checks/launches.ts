/** What each launch costs, and where it puts its node: docs/concepts.md#when-spot-has-no-capacity and docs/design/zones.md. */

import { TAG } from '@synkti/core/cloud/tags';
import { poolName } from '@synkti/core/safety/check';
import type { PoolSpec } from '@synkti/core/spec/spec';
import { MINUTE_MS } from '@synkti/core/units';
import type { Node } from '../world/node.ts';
import type { World } from '../world/world.ts';
import { listedNodes } from './causes.ts';
import { exceedsQuota, hasCapacity, isAllBase, poolsOfSlot, workingPools } from './supply.ts';
import { promisedSurge } from './surge.ts';
import { hasSoundVersion } from './versions.ts';
import { Violation } from './violation.ts';
import { hasShare } from './zone-share.ts';

/** The attempts of one launch, and what its caller knows of other nodes and of EC2, are no older than this. */
const RECENT_MS = 3 * MINUTE_MS;
/** One agent polls the spec every minute, and tells the others. */
const SPEC_KNOWN_MS = 1.5 * MINUTE_MS;
/** Launches avoid a pool for five minutes after the launch that follows its interruption. */
const RECLAIMED_MS = 5 * MINUTE_MS + RECENT_MS;

const hasDeadlines = ({ tasks }: World): boolean => [...tasks.all.values()].some(({ spec }) => spec.deadline !== null);

export class LaunchChecks {
  /** True once any pool has lacked On-Demand capacity or quota. */
  hasRefusedOnDemand = false;
  /** The same for Spot. */
  hasRefusedSpot = false;
  /** The last time at which a quota had no room for another node. */
  fullQuotaMs = Number.NEGATIVE_INFINITY;
  readonly #world: World;
  /** The last time at which a working Spot node could not have started in each pool. */
  readonly #closedMs = new Map<string, number>();

  /** The last times at which the On-Demand base has filled the whole cluster, and at which it has not. */
  #allBaseMs = Number.NEGATIVE_INFINITY;
  #partlyBaseMs = Number.NEGATIVE_INFINITY;

  constructor(world: World) {
    this.#world = world;
  }

  /** Runs after each command, and every ten seconds. */
  observe(): void {
    const world = this.#world;
    if (isAllBase(world)) this.#allBaseMs = world.queue.nowMs;
    else this.#partlyBaseMs = world.queue.nowMs;
    const open = workingPools(world).filter((pool) => hasCapacity(world, pool, 'spot', world.live));
    for (const pool of world.spec.launch.pools) {
      this.hasRefusedSpot ||= !open.includes(pool);
      this.hasRefusedOnDemand ||= !hasCapacity(world, pool, 'on-demand', world.live);
      if (exceedsQuota(world, pool, 'spot', world.live) || exceedsQuota(world, pool, 'on-demand', world.live))
        this.fullQuotaMs = world.queue.nowMs;
      // A deployment that adds a pool must prove it first.
      const isNew = world.deployments.some(
        ({ launch }) => !launch.pools.some((one) => poolName(one) === poolName(pool)),
      );
      if (isNew || !open.includes(pool)) this.#closedMs.set(poolName(pool), world.queue.nowMs);
    }
  }

  onLaunch(node: Node): void {
    if (node.launchedBy === 'deployment' || node.launchedBy === 'stranger') return;
    this.observe();
    this.#checkPrice(node);
    if (node.record.lifecycle === 'spot' && this.#world.setup.hasWeb) this.#checkPlace(node);
  }

  #checkPrice(node: Node): void {
    const { name, slot, record, launchedBy } = node;
    const world = this.#world;
    const { onDemandBase = 0, onDemandAfter } = world.spec.launch;
    // For a moment after a change of the maximum, a caller can follow either spec.
    const wasLately = (atMs: number): boolean => world.queue.nowMs - atMs <= SPEC_KNOWN_MS;
    const mustBeOnDemand =
      slot < onDemandBase || onDemandAfter === 0 || (isAllBase(world) && !wasLately(this.#partlyBaseMs));
    if (mustBeOnDemand && record.lifecycle === 'spot')
      throw new Violation('Redundancy', `${name} is a Spot node, but its slot must be On-Demand`);
    const isPressed = world.queue.nowMs - world.checks.disturbances.pressedUntilMs < RECENT_MS;
    if (mustBeOnDemand || wasLately(this.#allBaseMs) || isPressed || record.lifecycle === 'spot') return;
    if (world.checks.onDemand.hasReason && (onDemandAfter !== null || hasDeadlines(world))) {
      if (onDemandAfter === null || !this.hasRefusedSpot) world.checks.onDemand.onLaunchForTask(node);
      return;
    }
    if (onDemandAfter === null)
      throw new Violation('No waste', `${name} is On-Demand in a cluster without that fallback`);
    // The next trial of a version goes to a zone in which it has not failed, even if only On-Demand is left there.
    const failed = TAG.trial in record.tags ? listedNodes(world).filter((node) => world.checks.wasHarmed(node)) : [];
    // Without an agent, the Spot attempts of a launch can be those of the reconciler's last run.
    const isAlone = launchedBy === 'reconciler' && world.machines.length === 0;
    // Those of a voluntary replacement can be of the last turn, and the reconciler stands in up to four intervals later.
    const isVoluntary = node.isPlanned && world.live.some((old) => old !== node && old.slot === slot && old.isStaying);
    const gapMs =
      world.setup.reconcileMs * (isVoluntary && launchedBy === 'reconciler' ? 4 : Number(isVoluntary || isAlone));
    // While Spot is plentiful, the default limit of a zone costs no On-Demand node.
    const isLimited = (pool: PoolSpec): boolean =>
      (hasShare(world) || this.hasRefusedSpot) && world.checks.zoneShare.mayPassOver(pool, slot);
    const [pool] = poolsOfSlot(world, slot, this.#openPools(RECENT_MS + gapMs)).filter(
      (one) =>
        one.instanceType === record.instanceType &&
        !isLimited(one) &&
        !failed.some((node) => node.record.zone === one.zone),
    );
    if (pool !== undefined)
      throw new Violation('No waste', `${name} is On-Demand although Spot has capacity (${poolName(pool)})`);
  }

  #checkPlace(node: Node): void {
    const world = this.#world;
    const { spec, slots, queue } = world;
    const pools = this.#openPools();
    // The second trial of a version goes to another zone than the first.
    if (pools.length < spec.launch.pools.length || TAG.trial in node.record.tags) return;
    const earlier = [...world.nodes.values()].filter((other) => other !== node);
    const isReclaimed = ({ record, endedMs }: Node): boolean =>
      (record.interruption !== null || record.rebalanceNoticeMs !== null) &&
      queue.nowMs - (endedMs ?? queue.nowMs) < RECLAIMED_MS;
    const reclaimed = earlier.filter(isReclaimed).map(({ record }) => poolName(record));
    const calm = poolsOfSlot(world, node.slot, pools).filter(
      (pool) => !reclaimed.includes(poolName(pool)) && !world.checks.zoneShare.mayPassOver(pool, node.slot),
    );
    const last = earlier.findLast(({ slot, firstServedMs }) => slot === node.slot && firstServedMs !== null);
    const isInLastPool = last !== undefined && poolName(last.record) === poolName(node.record);
    // An agent looks for a notice once a second, so a signal to stop can start the launch before it knows of one.
    const isUnaware = queue.nowMs - (last?.machine?.stopRequestedMs ?? Number.NEGATIVE_INFINITY) < 1_000;
    if (isInLastPool && last.cause === 'interruption' && !isUnaware && node.launchedBy === last.id && calm.length > 0)
      throw new Violation('Redundancy', `${node.name} starts in the pool that EC2 is reclaiming`);

    // Callers that launch at the same time cannot see each other's nodes.
    const others = earlier.filter(
      ({ slot, endedMs }) => slot !== node.slot && (endedMs ?? queue.nowMs) > queue.nowMs - RECENT_MS,
    );
    const isSteady = (other: Node): boolean =>
      other.endedMs === null && other.isStaying && !isReclaimed(other) && queue.nowMs - other.launchedMs > RECENT_MS;
    const isOnlyChange =
      others.every(isSteady) &&
      [...slots].every((slot) => slot === node.slot || others.some((other) => other.slot === slot));
    if (spec.launch.balanceZones === false || !isOnlyChange || others.length !== slots.size - 1) return;
    const { zone } = node.record;
    const inZone = (name: string): number => others.filter(({ record }) => record.zone === name).length;
    // A node that launches its own replacement keeps its zone. The reconciler restores the balance later.
    const staysInZone = earlier.some(
      ({ id, slot, record }) => id === node.launchedBy && slot === node.slot && record.zone === zone,
    );
    // The other nodes of a batch leave a removed zone in the same moment, and can fill the emptier zones.
    const displaced = others.filter(({ record }) => !pools.some((pool) => pool.zone === record.zone));
    const moving = Math.min(displaced.length, promisedSurge(world) - 1);
    if (!staysInZone && calm.some((pool) => inZone(pool.zone) + moving < inZone(zone)))
      throw new Violation('Redundancy', `${node.name} does not start in the emptiest zone`);
    const inPool = (pool: Pick<PoolSpec, 'zone' | 'instanceType'>): number =>
      others.filter(({ record }) => record.lifecycle === 'spot' && poolName(record) === poolName(pool)).length;
    const rivals = calm.filter((pool) => pool.zone === zone && poolName(pool) !== poolName(node.record));
    if (!isInLastPool && rivals.length > 0 && rivals.every((pool) => inPool(pool) < inPool(node.record)))
      throw new Violation('Redundancy', `${node.name} joins the fullest pool of its zone`);
  }

  /** The pools that Synkti has no reason to pass over, apart from the zones' shares. */
  #openPools(openForMs = RECENT_MS): PoolSpec[] {
    const world = this.#world;
    const { nowMs } = world.queue;
    if (nowMs - world.checks.disturbances.lastBlindMs < RECENT_MS) return [];
    // A version that works nowhere says nothing about a zone.
    const failed = listedNodes(world).filter((node) => node.lastIllMs !== null && hasSoundVersion(node, world));
    return world.spec.launch.pools.filter(
      (pool) =>
        nowMs - (this.#closedMs.get(poolName(pool)) ?? Number.NEGATIVE_INFINITY) > openForMs &&
        !failed.some(({ record }) => record.zone === pool.zone),
    );
  }
}
