/** Healthy nodes are replaced no faster than "Replace several nodes at once" in docs/updates.md allows. */
import { isSameVersion, wantedRevision } from '@synkti/core/spec/revision';
import { MINUTE_MS } from '@synkti/core/units';
import { type Node, names } from '../world/node.ts';
import type { World } from '../world/world.ts';
import { hasCapacity } from './supply.ts';
import { Violation } from './violation.ts';

/** A launch can follow from a size, a spec, or a view of the other nodes that is this old. */
const STALE_MS = 3 * MINUTE_MS;

/** An agent polls once a minute, so it can leave a zone for this long after the operator has allowed it again. */
const UNREAD_MS = 1.5 * MINUTE_MS;

interface Exchange {
  /** The update to one revision, or the turns. Each has the whole surge. */
  readonly driver: string;
  readonly old: Node;
  readonly next: Node;
  /** The largest batch that its caller may have known of. */
  readonly allowed: number;
}

/** The promise of the manual, for the size that the cluster has now. */
export function promisedSurge({ spec, slots, live, setup }: World): number {
  const share = Math.ceil((slots.size * (spec.deployment?.maxSurgePercent ?? 0)) / 100);
  const freeNodes = (spec.scaling?.max ?? Number.POSITIVE_INFINITY) - slots.size;
  const vCpus = [...slots].map((slot) => live.findLast((node) => node.slot === slot)?.vCpus ?? 0);
  const freeVCpus = (setup.totalVCpuMax ?? Number.POSITIVE_INFINITY) - vCpus.reduce((sum, count) => sum + count, 0);
  const smallest = Math.min(...vCpus.filter((count) => count > 0), Number.MAX_SAFE_INTEGER);
  return Math.max(1, Math.min(share, freeNodes, Math.floor(freeVCpus / smallest)));
}

export class SurgeChecks {
  /** The most slots that had an additional node for one update, or for the turns. */
  peak = 0;
  readonly #world: World;
  #exchanges: Exchange[] = [];
  #recent: { readonly atMs: number; readonly surge: number }[] = [];
  /** The last time at which a pool had no Spot node to give, however few nodes ran. */
  #shortageMs = Number.NEGATIVE_INFINITY;
  /** The last time at which each zone was avoided. */
  readonly #avoidedMs = new Map<string, number>();
  readonly #proven = new Set<string>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Runs after each command, and every ten seconds. */
  observe(): void {
    const { queue, releaseRecord } = this.#world;
    const recent = this.#recent.filter(({ atMs }) => queue.nowMs - atMs < STALE_MS);
    this.#recent = [...recent, { atMs: queue.nowMs, surge: promisedSurge(this.#world) }];
    if (!this.#world.spec.launch.pools.every((pool) => hasCapacity(this.#world, pool, 'spot', [])))
      this.#shortageMs = queue.nowMs;
    for (const zone of releaseRecord?.avoidedZones ?? []) this.#avoidedMs.set(zone, queue.nowMs);
    // A proof can arrive after the next deployment, which some nodes have yet to read.
    if (releaseRecord?.proven != null) this.#proven.add(releaseRecord.proven.revision);
  }

  wasJustAvoided(zone: string): boolean {
    return this.#world.queue.nowMs - (this.#avoidedMs.get(zone) ?? Number.NEGATIVE_INFINITY) < UNREAD_MS;
  }

  onLaunch(next: Node): void {
    const { live, queue, checks } = this.#world;
    const old = live.find((node) => node.slot === next.slot && node !== next && node.isStaying);
    // A repair, a standby node, and the way out of an avoided zone do not wait for a place in a batch.
    if (!old?.machine?.isServing || old.wasHit || old.lastIllMs !== null) return;
    if (this.wasJustAvoided(old.record.zone) || !old.hasBeenWell) return;
    // A node that is on trial itself counts as down, so it goes first.
    if (old.machine.controller.release?.isOnTrial) return;
    // A user has asked for this node's replacement, which was only postponed.
    const isAsked = ({ slot, launchedBy, launchedMs }: Node): boolean =>
      slot === old.slot && launchedBy === 'operator' && launchedMs > old.launchedMs;
    if ([...this.#world.nodes.values()].some(isAsked)) return;
    if (next.launchedBy !== old.id && !next.isPlanned) return;
    // Nodes that do not hear of each other cannot count each other.
    if (queue.nowMs - checks.disturbances.lastBlindMs < STALE_MS || !checks.hasKeptRecords) return;
    this.observe();
    const isUpdate = next.launchedBy === old.id;
    const driver = isUpdate ? wantedRevision(old.machine.controller.spec) : 'turns';
    const hasWorked = [...this.#proven].some((revision) => isSameVersion(revision, driver));
    const maySurge = isUpdate ? hasWorked : old.record.lifecycle === 'on-demand';
    const allowed = maySurge ? Math.max(...this.#recent.map(({ surge }) => surge)) : 1;
    // An old node counts until its drain has ended, which is a moment before EC2 ends it.
    const isOpen = (one: Exchange): boolean =>
      one.old.machine?.isRunning === true &&
      !one.old.machine.controller.hasLeftGossip &&
      !one.old.wasHit &&
      one.next.endedMs === null &&
      one.next.isStaying &&
      this.#world.slots.has(one.old.slot);
    this.#exchanges = [
      ...this.#exchanges.filter((one) => isOpen(one) && one.old !== old),
      { driver, old, next, allowed },
    ];
    const batch = this.#exchanges.filter((one) => one.driver === driver);
    const limit = Math.max(...batch.map((one) => one.allowed));
    this.peak = Math.max(this.peak, batch.length);
    if (batch.length > limit) {
      const replaced = names(batch.map((one) => one.old));
      throw new Violation('No waste', `a batch exceeds the surge (${replaced} are replaced at once, not ${limit})`);
    }
    const leavesSpot = isUpdate && old.record.lifecycle === 'spot' && next.record.lifecycle === 'on-demand';
    const hasOtherCause = queue.nowMs - Math.max(this.#shortageMs, checks.disturbances.pressedUntilMs) < STALE_MS;
    const hasPlace = this.#world.spec.launch.pools.some((pool) => !checks.zoneShare.mayPassOver(pool, next.slot));
    if (leavesSpot && batch.length > 1 && hasPlace && !hasOtherCause && !checks.onDemand.hasReason)
      throw new Violation('No waste', `a batch falls back to On-Demand for the Spot quota (${next.name})`);
  }
}
