/** What a turn may replace, when the reconciler may stand in, and what it must clean up: see docs/design/failover.md. */

import type { Orphan } from '@synkti/core/cloud/fallback-calls';
import { TAG } from '@synkti/core/cloud/tags';
import type { TurnRecord } from '@synkti/core/launches/turn';
import type { LaunchRecord } from '@synkti/core/slots/launch';
import { MINUTE_MS } from '@synkti/core/units';
import type { Node } from '../world/node.ts';
import type { World } from '../world/world.ts';
import type { Concern } from './concern.ts';
import { ON_DEMAND_MS, standsInForBase } from './replacement-concerns.ts';
import { isPausedNow } from './supply.ts';
import { Violation } from './violation.ts';

/** A run acts on what it has read at its start, and EC2's listing lags. */
const STALE_MS = 2 * MINUTE_MS;
/** A younger volume can belong to a launch in progress. */
const ORPHAN_AGE_MS = 10 * MINUTE_MS;
const AGENT_GRACE_MS = 5 * MINUTE_MS;
/** The reconciler reads its clock a few calls before it writes. */
const CALLS_MS = 1_000;
/** The terminations of one run arrive within this time. */
const RUN_MS = 60;

export class ReconcilerChecks {
  readonly #world: World;
  /** When the reconciler ended nodes whose slots had no other node that works. */
  #diagnosesMs: number[] = [];
  #attempts = 0;
  /** When each attempt began, apart from those that EC2 has denied. */
  readonly #attemptsMs: number[] = [];
  /** The last time at which an agent was unable to take its turn. */
  #helplessMs = Number.NEGATIVE_INFINITY;

  constructor(world: World) {
    this.#world = world;
  }

  /** Runs after each command, and every ten seconds. */
  observe(): void {
    const { live, setup, queue, cloud } = this.#world;
    // The agents of 0.11.0 take no turns.
    const isHelpless = ({ id, machine, runningMs }: Node): boolean =>
      runningMs !== null &&
      (!machine?.isResponsive ||
        machine.controller.turn === undefined ||
        (cloud.deniedAgents.has(id) && machine.controller.launchDenied !== null));
    if (setup.turns === 'off' || live.some(isHelpless)) this.#helplessMs = queue.nowMs;
  }

  /** The reconciler stands in at its first run after two intervals, which count from an earlier run. */
  get standInMs(): number {
    const { queue, setup } = this.#world;
    const longestMs = 4 * setup.reconcileMs;
    return queue.nowMs - this.#helplessMs < longestMs ? longestMs : 0;
  }

  /** The cluster makes one attempt in an interval, and the reconciler makes none while the agents work. */
  onTurn(by: string, { attempts }: TurnRecord): void {
    const { queue, setup, checks } = this.#world;
    const before = this.#attempts;
    this.#attempts = attempts;
    if (attempts < before) this.#attemptsMs.pop();
    if (attempts <= before) return;
    const gapMs = queue.nowMs - (this.#attemptsMs.at(-1) ?? Number.NEGATIVE_INFINITY);
    this.#attemptsMs.push(queue.nowMs);
    const intervals = by === 'reconciler' ? 2 : 1;
    if (gapMs < intervals * setup.reconcileMs - CALLS_MS && checks.hasKeptRecords)
      throw new Violation('No waste', `a voluntary replacement starts too soon after the last one (${by})`);
    const workingMs = queue.nowMs - Math.max(this.#helplessMs, checks.disturbances.lastBlindMs);
    if (by === 'reconciler' && workingMs > 2 * setup.reconcileMs)
      throw new Violation('No waste', 'the reconciler stands in while the agents work');
  }

  /** Compares the reason that the record of a launch gives with the world. */
  onLaunch({ instanceId, reason }: LaunchRecord): void {
    const world = this.#world;
    const { spec, live, nodes, cloud, epochMs, setup } = world;
    const next = nodes.get(instanceId);
    const isInTurn = (this.#attemptsMs.at(-1) ?? Number.NEGATIVE_INFINITY) > world.queue.nowMs - STALE_MS;
    if (next?.launchedBy === 'reconciler' && reason !== undefined && !isInTurn && world.checks.hasKeptRecords)
      throw new Violation('No waste', `the reconciler launches ${next.name} for ${reason} without a turn`);
    if (!next?.isPlanned || reason === undefined || reason === 'avoided-zone') return;
    const old = live.find((node) => node.slot === next.slot && node.launchedMs < next.launchedMs);
    if (old === undefined) return;
    const refuse = (isWrong: boolean, text: string): void => {
      if (isWrong) throw new Violation('No waste', `a turn replaces ${old.name} for ${reason} ${text}`);
    };
    const knownMs = next.launchedMs - STALE_MS;
    const isSpecKnown = cloud.parameter !== null && cloud.parameter.changedMs - epochMs < knownMs;
    refuse(isSpecKnown && isPausedNow(world), 'during a pause');
    const neverServes = (node: Node): boolean => node.launchedMs < knownMs && node.record.tags[TAG.state] === undefined;
    refuse(live.some(neverServes), 'while another slot does not serve');
    const ageMs = next.launchedMs - old.launchedMs + MINUTE_MS;
    refuse(reason === 'node-age' && ageMs < (spec.launch.maxNodeAgeMs ?? 0), 'too early');
    const hasImage = old.record.tags[TAG.templateDigest] === next.record.tags[TAG.templateDigest];
    refuse(reason === 'new-ami' && isSpecKnown && hasImage, 'with the same AMI');
    if (reason !== 'return-to-spot') return;
    refuse(ageMs < ON_DEMAND_MS, 'too early');
    refuse(next.record.lifecycle === 'on-demand', 'with an On-Demand node');
    refuse(isSpecKnown && standsInForBase(world, old), 'although only it would outlast the loss of the pool');
    const hasJustFailed = ({ slot, launchedMs, isPlanned, endedMs, record }: Node): boolean =>
      slot === old.slot &&
      isPlanned &&
      launchedMs > old.launchedMs &&
      record.interruption === null &&
      endedMs !== null &&
      endedMs < knownMs &&
      knownMs - endedMs < setup.visibleMs - 2 * STALE_MS;
    refuse([...nodes.values()].some(hasJustFailed), 'soon after a failed try');
  }

  /** A run ends at most a quarter of the cluster for a diagnosis that could be wrong. */
  onTermination(instanceId: string): void {
    const { live, slots, spec, queue, nodes } = this.#world;
    const node = live.find(({ id }) => id === instanceId);
    if (node === undefined || !slots.has(node.slot) || node.record.tags[TAG.slot] !== String(node.slot)) return;
    const { bootTimeoutMs } = spec.policy;
    const hasServed = (other: Node): boolean => other.record.tags[TAG.state] !== undefined && other !== node;
    const hasOtherNode = (other: Node): boolean =>
      other.slot === node.slot && queue.nowMs - (other.endedMs ?? queue.nowMs) < STALE_MS;
    const isLater = (other: Node): boolean =>
      node.firstServedMs === null && other.launchedMs > node.launchedMs + bootTimeoutMs;
    const isCertain = [...nodes.values()].some((other) => hasServed(other) && (hasOtherNode(other) || isLater(other)));
    if (isCertain) return;
    this.#diagnosesMs = [...this.#diagnosesMs.filter((atMs) => queue.nowMs - atMs < RUN_MS), queue.nowMs];
    if (this.#diagnosesMs.length > Math.ceil(Math.max(slots.size, this.#world.size?.change.from ?? 0) / 4))
      throw new Violation('No harm', 'the reconciler terminates more than a quarter of the cluster at once');
  }

  onDeletion(id: string): void {
    const orphan = this.#world.cloud.orphans.get(id);
    if (orphan === undefined) return;
    const isYoung = this.#world.context().wallMs - (orphan.createdMs ?? 0) < ORPHAN_AGE_MS;
    if (isYoung || !this.#unneeded().includes(orphan))
      throw new Violation('No harm', `the reconciler deletes a ${orphan.kind} that may be needed`);
  }

  *concerns(): Iterable<Concern> {
    const { live, setup, spec } = this.#world;
    const runsMs = 2 * setup.reconcileMs;
    for (const { id } of this.#unneeded())
      yield { check: 'No waste', text: `the unused ${id} stays`, boundMs: ORPHAN_AGE_MS + runsMs };
    for (const { name } of this.#replacedStoppedNodes())
      yield { check: 'No waste', text: `the stopped ${name} keeps its volume`, boundMs: runsMs };
    const boundMs = Math.max(spec.policy.bootTimeoutMs, spec.policy.drainMs + AGENT_GRACE_MS) + runsMs;
    // A node that starts soon after a change of the spec may come from an agent that had the former one.
    const changedMs = (this.#world.cloud.parameter?.changedMs ?? 0) - this.#world.epochMs;
    for (const { name, launchedBy, launchedMs } of live) {
      if (launchedBy === 'stranger' && launchedMs > changedMs + AGENT_GRACE_MS)
        yield { check: 'No waste', text: `the stray node ${name} stays`, boundMs };
    }
  }

  #replacedStoppedNodes(): Node[] {
    const { nodes, live, slots, setup, cloud } = this.#world;
    if (setup.functions !== 'all' || cloud.refusesTerminations) return [];
    const isReplaced = ({ slot }: Node): boolean =>
      !slots.has(slot) || live.some((other) => other.slot === slot && other.isStaying && other.machine?.isServing);
    return [...nodes.values()].filter((node) => node.record.state === 'stopped' && isReplaced(node));
  }

  /** The last two snapshots hold the images of this version and of the one before it. */
  #unneeded(): Orphan[] {
    const all = [...this.#world.cloud.orphans.values()];
    const kept = all.filter(({ kind }) => kind === 'snapshot').slice(-2);
    return all.filter((orphan) => !kept.includes(orphan));
  }
}
