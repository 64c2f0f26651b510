/**
 * Judges the deployments of a cluster with a bake time or alarms by what has happened in the world:
 *
 * - One that succeeds without a reservation has served on all nodes for the bake time, without an alarm or a late death.
 * - A rollout fails only by server errors (server-errors.ts), by an alarm that counts, or by workloads that fail on its nodes and not on the others.
 * - A version that is deployed again is judged like a new one.
 * - A failure that a node has seen fails the deployment, and an alarm of a rejected version must have cleared.
 * - Neither a first deployment nor a rollback is judged by an alarm.
 * - A deployment does not keep waiting while an alarm fires, while its nodes are dead, or after its bake time.
 */

import { NOT_BAKED } from '@synkti/core/fallback/rollout-wait';
import type { StackResponse } from '@synkti/core/fallback/stack';
import { NODE_TIMINGS } from '@synkti/core/node/timings';
import type { ReleaseRecord } from '@synkti/core/release/record';
import type { Rollout } from '@synkti/core/release/rollout-format';
import { alarmsOf } from '@synkti/core/spec/deployment';
import type { Spec } from '@synkti/core/spec/spec';
import { MINUTE_MS } from '@synkti/core/units';
import { timeText } from '../story/words.ts';
import type { Firing } from '../world/alarms.ts';
import type { Node } from '../world/node.ts';
import { FLAW_MS, flawIn } from '../world/services.ts';
import type { Deployment } from '../world/stack.ts';
import type { World } from '../world/world.ts';
import { causeIf } from './causes.ts';
import type { Concern } from './concern.ts';
import { DeploymentFacts, runs, versionOf } from './deployments.ts';
import { ErrorChecks } from './server-errors.ts';
import { Violation } from './violation.ts';

/** An agent reads the alarms and writes its verdict, and the deployment reads that. */
const REACTION_MS = MINUTE_MS;
/** After a start in an outage, the manual ignores the alarms of this time. */
const OUTAGE_ALARM_MS = 10 * MINUTE_MS;

const hasFlaw = ({ workloads }: Spec, ...flaws: readonly string[]): boolean =>
  workloads.some((workload) => flaws.includes(flawIn(workload) ?? ''));

export class RolloutChecks {
  readonly errors: ErrorChecks;
  /** The versions whose rollouts have failed for a true reason. */
  readonly #failed = new Set<string>();
  /** The deployments that began while no node had served with a version that the agents had accepted. */
  readonly #first = new Set<Deployment>();
  /** The alarms that have failed a rollout, and those that were firing beside them. */
  readonly #fatal = new Map<Firing, 'named' | 'beside'>();
  readonly #failedDeployments = new Set<Deployment>();
  readonly #facts = new Map<Deployment, DeploymentFacts>();
  readonly #world: World;
  #lastFailureMs: number | undefined;

  constructor(world: World) {
    this.#world = world;
    this.errors = new ErrorChecks(world);
  }

  /** True if the spec's version has failed a rollout for a true reason. */
  get hasFailed(): boolean {
    return this.#failed.has(versionOf(this.#world.spec));
  }

  /** True if the last deployment has brought back a version that was accepted, in place of one that was accepted too. */
  get isRollingBack(): boolean {
    const { stack, checks } = this.#world;
    const [before, last] = [stack.history.at(-2), stack.history.at(-1)];
    if (before === undefined || last === undefined || !checks.hasKeptRecords) return false;
    const { kind } = this.#factsOf(last);
    if (kind === 'resumed')
      return checks.verdicts.isReturn(last.spec) && checks.verdicts.stateOf(before.spec) !== 'untried';
    return kind === 'rollback' || (kind === 'accepted' && this.#failed.has(versionOf(before.spec)));
  }

  onDeployment(deployment: Deployment): void {
    this.#facts.set(deployment, new DeploymentFacts(this.#world, deployment, [...this.#facts.values()]));
  }

  everySecond(): void {
    const last = this.#world.stack.history.at(-1);
    if (last !== undefined) this.#factsOf(last).observe();
  }

  onRecord(record: ReleaseRecord | null): void {
    const rollout = record?.rollout;
    if (rollout?.result !== 'failed' || rollout.endedMs === this.#lastFailureMs) return;
    this.#lastFailureMs = rollout.endedMs;
    this.#checkFailure(rollout);
  }

  #checkFailure({ alarm, failures, reason }: Rollout): void {
    const { stack, alarms } = this.#world;
    // An agent may not have read the newest spec yet.
    const recent = stack.history.filter((_, i) => (stack.history[i + 1]?.startedMs ?? this.#nowMs) >= this.#knownMs);
    const justified = recent.filter((one) =>
      alarm === undefined ? this.#isAtFault(one, failures.at(-1)?.workload) : this.#mayFailBy(one, alarm),
    );
    if (justified.length === 0) throw new Violation('Progress', `a rollout fails without a true reason (${reason})`);
    if (recent.length === 1 && stack.current !== null) this.#failedDeployments.add(stack.current);
    for (const { spec } of justified) this.#failed.add(versionOf(spec));
    for (const firing of alarms.firings.filter(({ untilMs }) => alarm !== undefined && untilMs === null))
      this.#fatal.set(firing, firing.name === alarm ? 'named' : (this.#fatal.get(firing) ?? 'beside'));
  }

  /** True if the version has a flaw, or if faults have singled out its nodes, so that nobody could tell them from one. */
  #isAtFault(deployment: Deployment, workload: string | undefined): boolean {
    const { nodes, live, checks, stack } = this.#world;
    const { spec } = deployment;
    if (hasFlaw(spec, 'dies', 'crashes')) return true;
    const { sinceMs } = this.#factsOf(deployment);
    const ill = stack.history.flatMap((one) => (one.startedMs >= sinceMs ? [...this.#factsOf(one).suspects] : []));
    const wasBlind = checks.disturbances.lastBlindMs >= sinceMs;
    const isSuspect = (node: Node): boolean =>
      ill.includes(node) || (wasBlind ? checks.wasHarmed(node) : node.wasHit && !node.hasBeenWell);
    const suspects = [...nodes.values()].filter((node) => this.#mayRun(node, spec) && isSuspect(node));
    if (this.#isAlone(workload)) return suspects.length > 0;
    const zones = new Set(suspects.map(({ record }) => record.zone));
    const worksElsewhere = live.some(
      (node) => runs(node, spec) && node.hasBeenWell && node.isStaying && !node.wasHit && !zones.has(node.record.zone),
    );
    const isZoneAtFault =
      workload === 'web' && zones.size === 1 && worksElsewhere && suspects.every((one) => one.hasBeenWell);
    return suspects.length > 1 && !isZoneAtFault;
  }

  #mayFailBy(deployment: Deployment, alarm: string): boolean {
    const { stack, alarms } = this.#world;
    if (stack.history[0] === deployment || this.#restoresBakedVersion(deployment)) return false;
    const { sinceMs, isInOutage, kind } = this.#factsOf(deployment);
    if (kind === 'rollback' && this.#world.checks.hasKeptRecords) return false;
    if (deployment.spec.deployment?.errorAlarms?.includes(alarm)) return this.errors.mayFail(deployment, sinceMs);
    const hasBaked = this.#nowMs - sinceMs >= (deployment.spec.deployment?.bakeTimeMs ?? 0);
    const counts = (firing: Firing): boolean =>
      firing.fromMs > sinceMs + (isInOutage ? OUTAGE_ALARM_MS : 0) ||
      ((this.#fatal.has(firing) || this.#mayBeOfRejected(firing)) && hasBaked && !isInOutage);
    return alarms.firings.some((firing) => firing.name === alarm && counts(firing));
  }

  /** True if the alarm began between the deployment of a version that did not stand, and the end of its nodes. */
  #mayBeOfRejected({ fromMs }: Firing): boolean {
    const { stack, nodes, checks } = this.#world;
    return stack.history.some(({ spec, startedMs }, index) => {
      const own = [...nodes.values()].filter((node) => runs(node, spec));
      const hasStood =
        checks.verdicts.stateOf(spec) === 'good' && !own.some((one) => checks.verdicts.maySeemRejected(one));
      const leftMs = stack.history[index + 1]?.startedMs;
      const goneMs = Math.max(
        leftMs ?? 0,
        checks.disturbances.lastBlindMs,
        ...own.map(({ endedMs }) => endedMs ?? fromMs),
      );
      return leftMs !== undefined && !hasStood && startedMs < fromMs && fromMs < goneMs + 2 * REACTION_MS;
    });
  }

  #isOfRejected({ fromMs }: Firing): boolean {
    return [...this.#world.checks.verdicts.rejectedNodes].some(
      ({ firstServedMs, lastServedMs }) => (firstServedMs ?? fromMs) < fromMs && fromMs < (lastServedMs ?? 0),
    );
  }

  /** The status names an alarm that has fired throughout a deployment that has succeeded. */
  *#ignoredAlarms(): Iterable<Concern> {
    const { stack, alarms, live, spec } = this.#world;
    const last = stack.history.at(-1);
    if (!last?.response?.reason.includes('has served on all nodes') || live.length === 0) return;
    if (!this.#isNew(last) || !this.#isJudgedByAlarms(last)) return;
    for (const { name, fromMs, untilMs } of alarms.firings) {
      if (untilMs !== null || fromMs > last.startedMs || !alarmsOf(spec).includes(name)) continue;
      const text = `the ignored alarm ${name} fires`;
      const causes = causeIf(true, text, (issue) => issue.kind === 'ignored-alarm' && issue.text.includes(name));
      yield { check: 'No silence', text, boundMs: 2 * REACTION_MS, causes };
    }
  }

  onResponse(deployment: Deployment, { status, reason }: StackResponse): void {
    const { spec } = deployment;
    const { checks, alarms, nodes } = this.#world;
    if (reason.includes('removed slots') && this.#world.live.every(({ slot }) => this.#world.slots.has(slot)))
      throw new Violation('No silence', 'a deployment blames removed slots, although none has a node');
    if (status === 'FAILED' || !checks.hasKeptRecords) return;
    const { live } = this.#world;
    const isReturn =
      ['rollback', 'accepted'].includes(this.#factsOf(deployment).kind) && !checks.verdicts.isPatch(spec);
    const hasOnlyOthers = live.length > 0 && live.every((node) => node.machine?.isServing && !runs(node, spec));
    const hasRun = [...nodes.values()].some(
      (node) => runs(node, spec) && (node.lastServedMs ?? 0) > deployment.startedMs,
    );
    if (isReturn && hasOnlyOthers && !hasRun && this.#world.slots.size > 0)
      throw new Violation('No silence', 'a rollback succeeds although no node has run its version');
    if (this.#failedDeployments.has(deployment) && checks.disturbances.lastBlindMs < this.#nowMs - REACTION_MS)
      throw new Violation('No harm', 'a deployment succeeds although its rollout has failed');
    const { proven } = checks.versions;
    const isUntried =
      proven !== null &&
      !checks.verdicts.isPatch(spec) &&
      checks.verdicts.stateOf(spec) === 'untried' &&
      this.#world.verdict === 'pending';
    if (
      isUntried &&
      this.#world.releaseRecord?.proven != null &&
      this.#world.slots.size > 0 &&
      !reason.includes('no nodes')
    )
      throw new Violation('No harm', 'a deployment succeeds although no node has passed its trial');
    // By default, a version that replaces none does not bake.
    const isFirst = this.#world.stack.history[0] === deployment || this.#first.has(deployment);
    if (isFirst && spec.deployment?.isBakeTimeDefault) return;
    if (reason.includes(NOT_BAKED) || !['new', 'resumed'].includes(this.#factsOf(deployment).kind)) return;
    const bakeTimeMs = spec.deployment?.bakeTimeMs ?? 0;
    const others = [...this.#world.nodes.values()].filter((node) => node.machine !== null && !runs(node, spec));
    const servedMs = this.#nowMs - Math.max(deployment.startedMs, ...others.map((node) => node.lastServedMs ?? 0));
    const fail = (text: string): never => {
      throw new Violation('No harm', `a deployment succeeds ${text}`);
    };
    // A node can serve for a moment after its peers have seen it leave, and their clocks differ.
    if (servedMs < bakeTimeMs - REACTION_MS / 2) fail(`after ${timeText(servedMs)} on all nodes`);
    if (!isFirst && this.#isNew(deployment)) this.errors.onBaked(deployment, this.#nowMs - servedMs);
    const missed = this.#countingAlarms(deployment).find(({ fromMs }) => fromMs < this.#nowMs - REACTION_MS);
    if (missed?.untilMs === null) fail(`although an alarm fires (${missed.name})`);
    // A response can get lost, and so can the node that has got it.
    const hasWitness = [...nodes.values()].every(
      ({ wasHit, endedMs }) => !wasHit || (endedMs ?? this.#nowMs) < deployment.startedMs,
    );
    if (missed !== undefined && missed.reads > 4 && hasWitness)
      fail(`although a node has seen an alarm (${missed.name})`);
    const lasting = alarms.firings.find(
      (one) =>
        one.untilMs === null &&
        alarmsOf(spec).includes(one.name) &&
        (this.#fatal.get(one) === 'named' || (one.fromMs < deployment.startedMs && this.#isOfRejected(one))),
    );
    if (
      lasting !== undefined &&
      this.#isNew(deployment) &&
      this.#isJudgedByAlarms(deployment) &&
      !this.#factsOf(deployment).mayBeInOutage
    )
      fail(`although the alarm of a rejected version still fires (${lasting.name})`);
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
    yield* this.#ignoredAlarms();
    if (current === null) return;
    const { proven } = world.checks.versions;
    // The only accepted version can fail its bake time before the agents have read the next spec.
    const hasNoVersion =
      proven === null || (this.#failed.has(versionOf(proven)) && world.releaseRecord?.proven == null);
    if (hasNoVersion && world.queue.nowMs - current.startedMs <= REACTION_MS) this.#first.add(current);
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
      const boundMs = (spec.deployment?.bakeTimeMs ?? 0) + (spec.policy.trialMs ?? 0) + specPollMs + 4 * REACTION_MS;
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

  #isNew(deployment: Deployment): boolean {
    return this.#factsOf(deployment).kind === 'new' && this.#world.checks.hasKeptRecords;
  }

  #factsOf(deployment: Deployment): DeploymentFacts {
    return this.#facts.get(deployment) as DeploymentFacts;
  }

  #isJudgedByAlarms(deployment: Deployment): boolean {
    const { stack, setup } = this.#world;
    // A cluster for tasks forgets its version whenever it has no nodes.
    return (
      stack.history[0] !== deployment && !this.#first.has(deployment) && (setup.scale === 'never' || setup.min > 0)
    );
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
    const { alarms, spec } = this.#world;
    if (!this.#isNew(deployment) || !this.#isJudgedByAlarms(deployment)) return [];
    // The spec can change again before an agent has read it, and that change then counts as the start.
    const startMs = Math.max(deployment.startedMs, (this.#world.cloud.parameter?.changedMs ?? 0) - this.#world.epochMs);
    const quietMs = startMs + (this.#factsOf(deployment).mayBeInOutage ? OUTAGE_ALARM_MS : 0);
    const wasQuiet = (name: string): boolean =>
      !alarms.firings.some(
        (one) => one.name === name && one.fromMs <= quietMs && (one.untilMs ?? startMs) >= deployment.startedMs,
      );
    return alarms.firings.filter(
      ({ name, fromMs }) => fromMs > startMs && wasQuiet(name) && alarmsOf(spec).includes(name),
    );
  }
}
