/** What a cluster may launch and cost while its nodes fail: see "Limits on the bill" in docs/scaling.md. */

import { TAG } from '@synkti/core/cloud/tags';
import { DAY_MS, MINUTE_MS } from '@synkti/core/units';
import { type Node, names } from '../world/node.ts';
import type { World } from '../world/world.ts';
import type { Concern } from './concern.ts';
import { hasCapacity, isPausedNow, workingPools } from './supply.ts';
import { Violation } from './violation.ts';

/** A caller may follow a limit for this long after a user has lowered it, and may know of an interruption for as long. */
const STALE_MS = 3 * MINUTE_MS;
/** The manual gives the reconciler this long to terminate a failed node. */
const REMOVAL_MS = 25 * MINUTE_MS;
/** A cluster for tasks tries two nodes, or one of each size. One more can be on its way out. */
const SPARE_PROBES = 1;

const vCpusOf = (nodes: readonly Node[]): number => nodes.reduce((sum, { vCpus }) => sum + vCpus, 0);

export class LimitChecks {
  /** The most instances that were pending or running at once. */
  peak = 0;
  readonly #world: World;
  /** The last time at which the cluster had each of its limits so far. */
  readonly #lastMs = { nodes: new Map<number, number>(), vCpus: new Map<number, number>() };
  /** The sums of the samples since a node last became healthy. */
  #day = { startMs: 0, samples: 0, paid: 0, allowed: 0 };

  constructor(world: World) {
    this.#world = world;
  }

  /** Runs after each command, and every ten seconds. */
  observe(): void {
    const { spec, queue } = this.#world;
    this.#lastMs.nodes.set(spec.scaling?.max ?? spec.desired, queue.nowMs);
    this.#lastMs.vCpus.set(spec.scaling?.totalVCpuMax ?? Number.POSITIVE_INFINITY, queue.nowMs);
  }

  onLaunch(node: Node): void {
    const { live } = this.#world;
    this.peak = Math.max(this.peak, live.length);
    if (['deployment', 'operator', 'stranger'].includes(node.launchedBy)) return;
    this.#checkLimit(node);
    this.#checkFailedNodes(node);
  }

  #checkLimit(node: Node): void {
    const { live, nodes, queue, slots, checks } = this.#world;
    const counted = live.filter(({ record }) => record.interruption === null);
    const isReclaimed = ({ slot, record, endedMs }: Node): boolean =>
      slot === node.slot && record.interruption !== null && queue.nowMs - (endedMs ?? queue.nowMs) < STALE_MS;
    // Nobody can tell the slot of a node whose tag a stranger has overwritten.
    const isBeside = (other: Node): boolean => other !== node && other.record.tags[TAG.slot] === String(node.slot);
    if (!counted.some(isBeside) || [...nodes.values()].some(isReclaimed)) return;
    const isFix = TAG.trial in node.record.tags && nodes.get(node.launchedBy)?.lastIllMs != null;
    // One repair at a time may exceed the limit.
    const isInRepair = (other: Node): boolean =>
      other.isIll &&
      other.hasBeenWell &&
      counted.some((next) => next.launchedBy === other.id && next.slot === other.slot);
    const launcher = nodes.get(node.launchedBy);
    const isRepair = launcher?.slot === node.slot && launcher.lastIllMs !== null;
    if (isRepair && !counted.some((other) => other.slot !== node.slot && slots.has(other.slot) && isInRepair(other)))
      return;
    const all = isFix ? counted.filter(({ slot }) => slots.has(slot)) : counted;
    this.observe();
    const knownMs = (queue.nowMs - checks.disturbances.lastBlindMs < STALE_MS ? 0 : queue.nowMs) - STALE_MS;
    const highest = (limits: ReadonlyMap<number, number>): number =>
      Math.max(...[...limits].flatMap(([limit, lastMs]) => (lastMs >= knownMs ? limit : [])));
    if (all.length > 2 * highest(this.#lastMs.nodes))
      throw new Violation('No waste', `a launch exceeds twice the most nodes (${names(all)})`);
    if (vCpusOf(all) > 2 * highest(this.#lastMs.vCpus))
      throw new Violation('No waste', `a launch exceeds twice the most vCPUs (${vCpusOf(all)} on ${names(all)})`);
  }

  /** Only a peer that has waited in vain for the first node of a series to join replaces it while it still runs. */
  #checkFailedNodes(node: Node): void {
    const { live, spec, queue, cloud } = this.#world;
    const isFailed = (other: Node): boolean => {
      const lateMs = queue.nowMs - other.launchedMs - spec.policy.bootTimeoutMs;
      const isUnserved = other.firstServedMs === null && other.record.tags[TAG.state] === undefined;
      return (
        other.slot === node.slot && isUnserved && other.id !== node.launchedBy && lateMs > 0 && lateMs < REMOVAL_MS
      );
    };
    const failed = live.filter(
      (other) => isFailed(other) && other.record.interruption === null && !other.hasDownloaded,
    );
    const isPatient = node.isPlanned && !cloud.refusesTerminations;
    const isTerminated = ({ record }: Node): boolean => record.state !== 'pending' && record.state !== 'running';
    if (failed.filter((other) => !isTerminated(other)).length > (isPatient ? 0 : 1))
      throw new Violation('No waste', `a node starts beside a failed one (${node.name} beside ${names(failed)})`);
  }

  /** Runs every ten seconds, and judges each day on which no node has become healthy. */
  sampleCost(): void {
    const { live, slots, queue, setup, cloud, size } = this.#world;
    const hasNewNode = live.some(({ firstServedMs }) => (firstServedMs ?? -1) > this.#day.startMs);
    if (hasNewNode || cloud.refusesTerminations) this.#day = { startMs: queue.nowMs, samples: 0, paid: 0, allowed: 0 };
    const day = this.#day;
    const sizes = new Set([...slots].map((slot) => JSON.stringify(size?.sizes?.[slot]))).size;
    const working = live.filter(({ machine }) => machine?.isWorking).length;
    // While S3 is down, nobody can tell that the nodes of a cluster for tasks are not needed.
    const isService = setup.hasWeb || cloud.outages.size > 0;
    day.samples++;
    day.paid += live.length;
    day.allowed += isService ? slots.size + Math.max(1, slots.size / 4) : working + Math.max(2, sizes) + SPARE_PROBES;
    if (queue.nowMs - day.startMs < DAY_MS) return;
    const mean = (sum: number): string => (sum / day.samples).toFixed(1);
    if (day.paid > day.allowed)
      throw new Violation(
        'No waste',
        `a broken cluster pays for too many nodes (${mean(day.paid)} instead of ${mean(day.allowed)})`,
      );
    this.#day = { startMs: queue.nowMs, samples: 0, paid: 0, allowed: 0 };
  }

  /** The limit on launches does not hold up the repair of the only sick node. */
  *#blockedRepair(): Iterable<Concern> {
    const world = this.#world;
    const { live, spec, slots } = world;
    const [sick, ...others] = live.filter(({ isIll }) => isIll);
    if (sick?.machine?.illness !== 'lasting' || others.length > 0 || !sick.hasBeenWell || !sick.isStaying) return;
    const isAtLimit = live.length >= 2 * (spec.scaling?.max ?? spec.desired);
    const isAlone = slots.has(sick.slot) && live.filter(({ slot }) => slot === sick.slot).length === 1;
    const open = workingPools(world).filter((pool) => hasCapacity(world, pool, sick.record.lifecycle, live));
    if (!isAtLimit || !isAlone || !spec.policy.repair || isPausedNow(world) || open.length < spec.launch.pools.length)
      return;
    // A restart comes first, and gets the boot timeout.
    const boundMs = spec.policy.bootTimeoutMs + 6 * MINUTE_MS;
    yield { check: 'Progress', text: 'the limit on launches blocks a repair', progress: world.nodes.size, boundMs };
  }

  /** The operator hears about nodes that cannot be removed. */
  *concerns(): Iterable<Concern> {
    yield* this.#blockedRepair();
    const { cloud, functions, setup } = this.#world;
    if (cloud.refusedTerminations.size === 0 || functions.published.some((id) => id.includes('termination-refused')))
      return;
    yield { check: 'No silence', text: 'no event says that EC2 refuses a termination', boundMs: 2 * setup.reconcileMs };
  }
}
