/**
 * Judges the deployments of a cluster with a bake time or alarms by what has happened in the world:
 *
 * - One that succeeds without a reservation has served on all nodes for the bake time, without an alarm or a late death.
 * - A rollout fails only by an alarm that began to fire after its start, or by workloads that fail on its nodes.
 * - Neither a first deployment nor a rollback is judged by an alarm.
 * - A deployment does not keep waiting while an alarm fires, while its nodes are dead, or after its bake time.
 */

import { TAG } from '../../../core/cloud/tags.js';
import { NOT_BAKED } from '../../../core/fallback/rollout-wait.js';
import type { StackResponse } from '../../../core/fallback/stack.js';
import { NODE_TIMINGS } from '../../../core/node/timings.js';
import type { ReleaseRecord } from '../../../core/release/record.js';
import type { Rollout } from '../../../core/release/rollout-format.js';
import { withoutImage, workloadsDigest } from '../../../core/spec/revision.js';
import type { Spec } from '../../../core/spec/spec.js';
import { MINUTE_MS } from '../../../core/units.js';
import { timeText } from '../story/words.js';
import type { Firing } from '../world/alarms.js';
import type { Node } from '../world/node.js';
import { FLAW_MS, flawIn } from '../world/services.js';
import type { Deployment } from '../world/stack.js';
import type { World } from '../world/world.js';
import type { Concern } from './concern.js';
import { Violation } from './violation.js';

/** An agent reads the alarms and writes its verdict, and the deployment reads that. */
const REACTION_MS = MINUTE_MS;

/** A new machine image alone replaces only one node. */
const versionOf = ({ launch, workloads }: Spec): string =>
  `${withoutImage(launch.templateDigest)} ${workloadsDigest({ workloads })}`;

const runs = ({ record, machine }: Node, spec: Spec): boolean =>
  machine !== null &&
  `${withoutImage(record.tags[TAG.templateDigest])} ${workloadsDigest(machine)}` === versionOf(spec);

const hasFlaw = ({ workloads }: Spec, ...flaws: readonly string[]): boolean =>
  workloads.some((workload) => flaws.includes(flawIn(workload) ?? ''));

export class RolloutChecks {
  /** The versions whose rollouts have failed for a true reason. */
  readonly #failed = new Set<string>();
  /** The deployments that began while no node had served with a version that the agents had accepted. */
  readonly #first = new Set<Deployment>();
  readonly #world: World;
  #lastFailureMs: number | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  /** True if the spec's version has failed a rollout for a true reason. */
  get hasFailed(): boolean {
    return this.#failed.has(versionOf(this.#world.spec));
  }

  onRecord(record: ReleaseRecord | null): void {
    const rollout = record?.rollout;
    if (rollout?.result !== 'failed' || rollout.endedMs === this.#lastFailureMs) return;
    this.#lastFailureMs = rollout.endedMs;
    this.#checkFailure(rollout);
  }

  #checkFailure({ alarm, failures, reason }: Rollout): void {
    const { stack, alarms, nodes, checks } = this.#world;
    // An agent may not have read the newest spec yet.
    const recent = stack.history.filter((_, i) => (stack.history[i + 1]?.startedMs ?? this.#nowMs) >= this.#knownMs);
    const isJustified = (deployment: Deployment): boolean => {
      const { spec } = deployment;
      if (alarm === undefined) {
        const harmed = [...nodes.values()].filter((node) => checks.wasHarmed(node) && this.#mayRun(node, spec));
        return hasFlaw(spec, 'dies', 'crashes') || harmed.length >= (this.#isAlone(failures.at(-1)?.workload) ? 1 : 2);
      }
      const startedMs = this.#startOf(deployment);
      const hasFired = alarms.firings.some(({ name, fromMs }) => name === alarm && fromMs > startedMs);
      return hasFired && stack.history.indexOf(deployment) > 0 && !this.#restoresBakedVersion(deployment);
    };
    const justified = recent.filter(isJustified);
    if (justified.length === 0) throw new Violation('Progress', `a rollout fails without a true reason (${reason})`);
    for (const { spec } of justified) this.#failed.add(versionOf(spec));
  }

  onResponse(deployment: Deployment, { status, reason }: StackResponse): void {
    const { spec } = deployment;
    if (status === 'FAILED' || reason.includes(NOT_BAKED) || !this.#isNew(deployment)) return;
    const bakeTimeMs = spec.deployment?.bakeTimeMs ?? 0;
    const others = [...this.#world.nodes.values()].filter((node) => node.machine !== null && !runs(node, spec));
    const servedMs = this.#nowMs - Math.max(deployment.startedMs, ...others.map((node) => node.lastServedMs ?? 0));
    const fail = (text: string): never => {
      throw new Violation('No harm', `a deployment succeeds ${text}`);
    };
    // A node can serve for a moment after its peers have seen it leave, and their clocks differ.
    if (servedMs < bakeTimeMs - REACTION_MS / 2) fail(`after ${timeText(servedMs)} on all nodes`);
    const missed = this.#countingAlarms(deployment).find(({ fromMs }) => fromMs < this.#nowMs - REACTION_MS);
    if (missed?.untilMs === null) fail(`although an alarm fires (${missed.name})`);
    const isOld = (node: Node): boolean => this.#nowMs - (node.firstServedMs ?? this.#nowMs) > FLAW_MS + REACTION_MS;
    const old = this.#world.live.filter((node) => runs(node, spec) && isOld(node));
    if (
      hasFlaw(spec, 'dies') &&
      old.length >= Math.min(3, this.#world.live.length) &&
      old.length > 0 &&
      this.#world.servingSlots === 0
    )
      fail('although its nodes have died');
    // Repairs can keep most slots serving, while one node after the other dies.
    const hasDied = (node: Node): boolean =>
      runs(node, spec) && (node.lastIllMs ?? 0) - (node.firstServedMs ?? this.#nowMs) > FLAW_MS + 1.5 * REACTION_MS;
    const dead = [...this.#world.nodes.values()].filter(hasDied);
    const isWidespread =
      dead.length > Math.max(2, spec.desired) && new Set(dead.map(({ record }) => record.zone)).size > 1;
    if (hasFlaw(spec, 'dies') && isWidespread) fail('although its nodes keep dying');
  }

  *concerns(): Iterable<Concern> {
    const world = this.#world;
    const { current } = world.stack;
    if (current === null) return;
    if (world.checks.versions.proven === null && world.queue.nowMs - current.startedMs <= REACTION_MS)
      this.#first.add(current);
    if (world.slots.size === 0) this.#first.add(current);
    const { spec } = current;
    const { specPollMs, brokenMs } = NODE_TIMINGS[world.setup.preset];
    const agents = world.machines.filter(({ isResponsive }) => isResponsive);
    // Its stages end the wait, so the story must go on until then.
    yield { check: 'Progress', text: 'the deployment waits', progress: world.queue.nowMs, boundMs: MINUTE_MS };
    if (agents.length === 0 || !this.#isNew(current) || world.cloud.outages.has('cloudwatch')) return;
    const firing = this.#countingAlarms(current).find(({ untilMs }) => untilMs === null);
    if (firing !== undefined) {
      const text = `the alarm ${firing.name} does not fail the deployment`;
      yield { check: 'No harm', text, progress: agents.length, boundMs: specPollMs + 2 * REACTION_MS };
    }
    const updated = world.live.filter((node) => runs(node, spec));
    if (updated.length < world.live.length) return;
    if (hasFlaw(spec, 'dies') && updated.length > 1 && updated.every(({ isIll }) => isIll)) {
      const text = 'a version that has died does not fail the deployment';
      yield {
        check: 'No harm',
        text,
        progress: updated.length,
        boundMs: world.spec.policy.bootTimeoutMs + 3 * brokenMs,
      };
    }
    const isCalm = updated.every(({ isIll, isStaying, record }) => !isIll && isStaying && this.#isInSpec(record));
    if (isCalm && world.servingSlots === world.slots.size && !hasFlaw(spec, 'crashes')) {
      const boundMs = (spec.deployment?.bakeTimeMs ?? 0) + specPollMs + 4 * REACTION_MS;
      yield { check: 'Progress', text: 'the bake time does not end', progress: world.nodes.size, boundMs };
    }
  }

  get #nowMs(): number {
    return this.#world.queue.nowMs;
  }

  /** All agents know the specs that were written before this time. */
  get #knownMs(): number {
    const { lastBlindMs } = this.#world.checks.disturbances;
    return lastBlindMs > this.#nowMs - 3 * REACTION_MS ? 0 : this.#nowMs - 2 * REACTION_MS;
  }

  #isInSpec({ zone, instanceType }: Node['record']): boolean {
    return this.#world.spec.launch.pools.some((pool) => pool.zone === zone && pool.instanceType === instanceType);
  }

  #mayRun(node: Node, spec: Spec): boolean {
    return node.machine === null || runs(node, spec);
  }

  #isAlone(name: string | undefined): boolean {
    const { spec, slots } = this.#world;
    const workload = spec.workloads.find((one) => one.name === name);
    return slots.size <= 1 || (workload?.kind !== 'tasks' && workload?.replicas === 1);
  }

  /** True if the deployment brings other workloads or another template than all before it. */
  #isNew(deployment: Deployment): boolean {
    return this.#startOf(deployment) === deployment.startedMs && this.#world.checks.hasKeptRecords;
  }

  #startOf(deployment: Deployment): number {
    const first = this.#world.stack.history.find(({ spec }) => versionOf(spec) === versionOf(deployment.spec));
    return first?.startedMs ?? deployment.startedMs;
  }

  #restoresBakedVersion(deployment: Deployment): boolean {
    const { history } = this.#world.stack;
    const response = history[history.indexOf(deployment) - 2]?.response;
    return (
      deployment.isRollback &&
      response?.status === 'SUCCESS' &&
      !response.reason.includes(NOT_BAKED) &&
      this.#world.checks.hasKeptRecords
    );
  }

  /** The times in which an alarm has fired that was quiet at the start of the deployment. */
  #countingAlarms(deployment: Deployment): Firing[] {
    const { alarms, stack, spec, setup } = this.#world;
    // A cluster for tasks forgets its version whenever it has no nodes.
    if (stack.history[0] === deployment || this.#first.has(deployment) || (setup.scale !== 'never' && setup.min === 0))
      return [];
    // The spec can change again before an agent has read it, and that change then counts as the start.
    const startMs = Math.max(deployment.startedMs, (this.#world.cloud.parameter?.changedMs ?? 0) - this.#world.epochMs);
    const wasQuiet = (name: string): boolean =>
      !alarms.firings.some(
        (one) => one.name === name && one.fromMs <= startMs && (one.untilMs ?? startMs) >= deployment.startedMs,
      );
    return alarms.firings.filter(
      ({ name, fromMs }) => fromMs > startMs && wasQuiet(name) && spec.deployment?.alarms?.includes(name),
    );
  }
}
