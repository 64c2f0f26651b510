/**
 * The checks of every run. Besides the safety of nodes (nodes.ts) and tasks (leases.ts), they are:
 *
 *     Progress     Tasks start, slots serve, and what a user has asked for completes, if EC2 and a version allow it.
 *     No waste     No node stays idle, cordoned, or double. Launches and calls are bounded, and the limits hold.
 *                  A broken cluster costs no more than one that works, and nothing keeps growing.
 *                  On-Demand nodes start only without Spot capacity, and return to Spot.
 *     No harm      Synkti never takes a service below its healthy size, and accepts no defective version.
 *     Redundancy   Nodes spread over zones and pools, and the On-Demand base stays.
 *     No silence   If work waits or a service is degraded for good, `synkti status` names the true cause.
 *
 * Every ten seconds, they list what is not as it should be. A run ends when each entry of that list has a cause in the
 * world (causes.ts) that the status names.
 */

import type { Issue } from '@synkti/client/view';
import type { NodeEffect } from '@synkti/core/node/port';
import type { ReleaseRecord } from '@synkti/core/release/record';
import type { SizeRecord } from '@synkti/core/scaling/size';
import { slotsOf } from '@synkti/core/spec/spec';
import type { WorkerEffect } from '@synkti/core/tasks/worker/port';
import { HOUR_MS, MINUTE_MS } from '@synkti/core/units';
import type { StoredObject } from '@synkti/testing/model-s3';
import { timeText } from '../story/words.ts';
import { readStatus } from '../world/client.ts';
import type { Machine } from '../world/machine.ts';
import type { Node } from '../world/node.ts';
import type { World } from '../world/world.ts';
import { type Bounds, boundsOf, callsPerMinute, launchesPerSlotAndHour } from './bounds.ts';
import { CanaryChecks } from './canaries.ts';
import type { Concern } from './concern.ts';
import { DeadlineChecks } from './deadlines.ts';
import { runs } from './deployments.ts';
import { Disturbances } from './disturbances.ts';
import { EventChecks } from './events.ts';
import { GrowthChecks } from './growth.ts';
import { healingConcerns } from './healing.ts';
import { LaunchChecks } from './launches.ts';
import { LeaseChecks } from './leases.ts';
import { LimitChecks } from './limits.ts';
import { NodeChecks } from './nodes.ts';
import { OnDemandChecks } from './on-demand.ts';
import { OutageChecks } from './outages.ts';
import { PatienceChecks } from './patience.ts';
import { ReconcilerChecks } from './reconciler.ts';
import { checkRequestsOnLaunch } from './requests.ts';
import { checkRetryPause } from './retries.ts';
import { RolloutChecks } from './rollouts.ts';
import { serviceConcerns } from './service-concerns.ts';
import { checkClaims, illnessConcerns } from './status.ts';
import { workingPools } from './supply.ts';
import { SurgeChecks } from './surge.ts';
import { taskConcerns } from './task-concerns.ts';
import { VerdictChecks } from './verdicts.ts';
import { VersionChecks } from './versions.ts';
import { Violation } from './violation.ts';
import { WorkChecks } from './work.ts';
import { ZoneShareChecks } from './zone-share.ts';

const INTERVAL_MS = 10_000;
const STATUS_INTERVAL_MS = 2 * MINUTE_MS;
/** Calls are counted over this time. */
const WINDOW_MS = 10 * MINUTE_MS;
/** Each agent has read the last spec by then, and each task and drain has reached a function. */
const CALM_MS = 150_000;
/** A cluster that keeps changing for this long without tasks to run never comes to rest. */
const RESTLESS_MS = 6 * HOUR_MS;

/** By the rule of the manual: after a short task, the next ones count as long only once they have run for the boot timeout. */
function hasLongTask(machine: Machine): boolean {
  const { longTasks, spec } = machine.controller;
  const [oldest] = longTasks.starts.values();
  if (oldest === undefined) return false;
  return !longTasks.wasLastShort || machine.context().nowMs - oldest.nowMs >= spec.policy.bootTimeoutMs;
}

export class Checks {
  readonly nodes: NodeChecks;
  readonly leases: LeaseChecks;
  readonly outages: OutageChecks;
  readonly launches: LaunchChecks;
  readonly onDemand: OnDemandChecks;
  readonly deadlines: DeadlineChecks;
  readonly work: WorkChecks;
  readonly limits: LimitChecks;
  readonly surge: SurgeChecks;
  readonly canaries: CanaryChecks;
  readonly versions: VersionChecks;
  readonly verdicts: VerdictChecks;
  readonly rollouts: RolloutChecks;
  readonly reconciler: ReconcilerChecks;
  readonly patience: PatienceChecks;
  readonly events: EventChecks;
  readonly zoneShare: ZoneShareChecks;
  readonly disturbances: Disturbances;
  /** False after any fault but a lost node, message, or call, or a brief shortage. Recovery from those has tighter bounds. */
  hasOnlyLosses = true;
  /** False after someone has deleted the records, so that a writer may not know the last size. */
  hasKeptRecords = true;
  /** The number of commands so far. Each can cost every slot a node. */
  commands = 0;
  /** The highest `max` that the spec has had. A lower one applies only after the drains. */
  largestMax = 0;
  readonly #world: World;
  readonly #bounds: Bounds;
  readonly #growth: GrowthChecks;
  /** When each concern began, or was last explained. */
  #sinceMs = new Map<string, number>();
  #lastTroubleMs = 0;
  #lastStartMs = 0;
  #starts = 0;
  #statusMs = 0;
  #issues: readonly Issue[] = [];
  #nextMs = INTERVAL_MS;
  #window = { startMs: 0, calls: 0, allowed: 0, starts: 0 };

  constructor(world: World) {
    this.#world = world;
    this.#bounds = boundsOf(world.setup);
    this.nodes = new NodeChecks(world);
    this.leases = new LeaseChecks(world);
    this.outages = new OutageChecks(world);
    this.versions = new VersionChecks(world);
    this.verdicts = new VerdictChecks(world);
    this.rollouts = new RolloutChecks(world);
    this.disturbances = new Disturbances(world.queue);
    this.launches = new LaunchChecks(world);
    this.onDemand = new OnDemandChecks(world);
    this.deadlines = new DeadlineChecks(world);
    this.work = new WorkChecks(world);
    this.limits = new LimitChecks(world);
    this.#growth = new GrowthChecks(world);
    this.canaries = new CanaryChecks(world);
    this.reconciler = new ReconcilerChecks(world);
    this.patience = new PatienceChecks(world);
    this.events = new EventChecks(world);
    this.surge = new SurgeChecks(world);
    this.zoneShare = new ZoneShareChecks(world);
  }

  /** A fault or a command has begun or ended. */
  onChange(hit?: readonly Node[]): void {
    this.disturbances.onChange(hit);
    this.surge.observe();
    this.reconciler.observe();
    this.launches.observe();
    this.limits.observe();
    this.zoneShare.observe();
  }

  onEffect(machine: Machine, effect: NodeEffect): void {
    this.nodes.onEffect(machine, effect);
    if (effect.type !== 'log') return;
    this.patience.onLog(machine, effect.code);
    if (effect.code !== 'leaving') return;
    this.canaries.onLeaving(machine.node);
    this.work.onLeaving(machine.node);
    this.zoneShare.onLeaving(machine.node);
  }

  onWorkerEffect({ node }: Machine, effect: WorkerEffect): void {
    if (effect.type === 'log' && effect.code === 'task-time-limit') this.work.onTimeLimit(String(effect.fields.task));
    if (effect.type !== 'run-task') return;
    this.deadlines.onStart(node, effect.spec.id);
    this.work.onStart(effect.spec.id);
    this.zoneShare.onTaskStart(node, effect.spec.id);
  }

  /** True if the last deployment returns to a version that had served, and a node has been launched for that. */
  get hasRollbackBegun(): boolean {
    const { stack, nodes, spec } = this.#world;
    const [before, last] = [stack.history.at(-2), stack.history.at(-1)];
    if (before === undefined || last === undefined || !(last.isRollback || this.rollouts.isRollingBack)) return false;
    const own = [...nodes.values()].filter((node) => runs(node, spec));
    const hadWorked = own.some(
      ({ firstServedMs }) => (firstServedMs ?? Number.POSITIVE_INFINITY) < before.startedMs - 2 * MINUTE_MS,
    );
    return this.hasKeptRecords && hadWorked && own.some(({ launchedMs }) => launchedMs > last.startedMs);
  }

  onTaskObject(by: string, key: string, before: StoredObject | null, after: StoredObject | null): void {
    this.leases.onChange(by, key, before, after);
    checkRetryPause(this.#world, before, after);
  }

  onRecord(record: ReleaseRecord | null): void {
    this.rollouts.onRecord(record);
    this.patience.onRecord(record);
    this.verdicts.onRecord(record);
    this.events.onRecord();
  }

  everySecond(): void {
    this.verdicts.everySecond();
    this.patience.everySecond();
    this.nodes.everySecond();
    this.outages.everySecond();
    this.onDemand.everySecond();
    this.work.everySecond();
    this.rollouts.everySecond();
    this.events.everySecond();
  }

  /** True if a fault can explain why this node has not done its job. */
  wasHarmed({ lastIllMs, wasHit, launchedMs }: Node): boolean {
    return lastIllMs !== null || wasHit || this.disturbances.lastBlindMs >= launchedMs;
  }

  async runUntil(untilMs: number): Promise<void> {
    const { queue } = this.#world;
    for (; this.#nextMs <= untilMs; this.#nextMs += INTERVAL_MS) {
      await queue.runUntil(this.#nextMs);
      this.#world.summarize();
      this.#checkCalls();
      this.limits.sampleCost();
      this.#growth.sample();
      await this.#checkConcerns();
    }
    await queue.runUntil(untilMs);
  }

  /** Runs until nothing is left to do, and makes the last checks. */
  async settle(): Promise<void> {
    const world = this.#world;
    const { queue, functions, tasks } = world;
    const isSettled = (): boolean =>
      queue.nowMs >= world.calmFromMs + CALM_MS &&
      queue.nowMs >= this.#lastTroubleMs + 3 * INTERVAL_MS &&
      functions.running + tasks.pendingCommands === 0;
    do {
      await this.runUntil(this.#nextMs);
      if (tasks.open.size === 0 && queue.nowMs > Math.max(world.calmFromMs, this.#lastStartMs) + RESTLESS_MS) {
        throw new Violation('No waste', `the cluster never comes to rest (${[...this.#sinceMs.keys()].join('; ')})`);
      }
      if (queue.nowMs > world.calmFromMs + 8 * RESTLESS_MS) throw new Violation('Progress', 'the tasks never end');
    } while (!isSettled());
    this.leases.checkJournals();
    this.#checkOscillation();
  }

  onLaunch(launched: Node): void {
    const { slot, launchedMs, isPlanned } = launched;
    checkRequestsOnLaunch(launched, this.#world);
    this.zoneShare.onLaunch(launched);
    this.launches.onLaunch(launched);
    this.limits.onLaunch(launched);
    this.deadlines.onLaunch(launched);
    this.surge.onLaunch(launched);
    this.canaries.onLaunch(launched);
    const { nodes, setup, machines } = this.#world;
    for (const machine of machines.filter(({ node }) => node.slot === slot)) {
      const isOptional = isPlanned || machine.node.record.rebalanceNoticeMs !== null;
      machine.node.seemedFree = isOptional && !hasLongTask(machine);
    }
    const isFutile = (node: Node): boolean => node.launchedMs > launchedMs - HOUR_MS && !node.hasRunTask;
    const count = [...nodes.values()].filter((node) => node.slot === slot && isFutile(node)).length;
    if (count > launchesPerSlotAndHour(setup) + this.commands) {
      throw new Violation('No waste', `slot ${slot} has launched ${count} nodes within an hour`);
    }
  }

  /** No write of the size record may be lost, and no record may exceed the limit of vCPUs. */
  onSize(size: SizeRecord): void {
    const { sizes, setup, slots } = this.#world;
    const before = sizes.at(-1);
    // A record that an agent restores, or that only changes the sizes of slots, repeats the last change.
    const isRepeated = size.desired === before?.desired && size.change.atMs === before.change.atMs;
    // The limits of the spec apply to the size in the record.
    const continues = isRepeated || [before?.desired, slots.size].includes(size.change.from);
    if (before !== undefined && this.hasKeptRecords && (size.revision <= before.revision || !continues)) {
      throw new Violation('Safety', `size ${size.revision} does not continue from size ${before.revision}`);
    }
    const vCpus = [...slotsOf(size)].reduce((sum, slot) => sum + (size.sizes?.[slot]?.vCpus ?? 2), 0);
    if (vCpus > (setup.totalVCpuMax ?? vCpus)) throw new Violation('No waste', `the slots have ${vCpus} vCPUs`);
  }

  #checkOscillation(): void {
    const { sizes, setup, epochMs, calmFromMs } = this.#world;
    if (setup.scale !== 'load' || setup.schedule.length > 0 || !this.hasOnlyLosses) return;
    const late = sizes.filter(({ change }) => change.atMs - epochMs > calmFromMs);
    const directions = late.map(({ desired, change }) => Math.sign(desired - change.from));
    if (directions.filter((direction, i) => direction * (directions[i + 1] ?? 0) < 0).length > 1) {
      throw new Violation('No waste', `the size oscillates (${late.map(({ desired }) => desired).join(', ')})`);
    }
  }

  #checkCalls(): void {
    const { cloud, s3, queue, live, slots, setup, tasks, functions } = this.#world;
    const running = live.reduce((sum, { machine }) => sum + (machine?.bridge?.worker.state.tasks.size ?? 0), 0);
    const window = this.#window;
    window.allowed += ((1 + live.length + slots.size + running) * callsPerMinute(setup) * INTERVAL_MS) / MINUTE_MS;
    // Each such run tries to launch for up to a minute, like a node.
    window.allowed += (functions.startsFromZero - window.starts) * callsPerMinute(setup);
    window.starts = functions.startsFromZero;
    if (queue.nowMs - window.startMs < WINDOW_MS) return;
    const calls = [...cloud.calls.values(), ...s3.requests.values()].reduce((sum, count) => sum + count, 0);
    // A survey reads each waiting task, and each task needs some requests from its claim to its record.
    if (calls - window.calls > window.allowed + 20 * tasks.all.size) {
      const counts = JSON.stringify(Object.fromEntries([...cloud.calls, ...s3.requests]));
      throw new Violation('No waste', `${calls - window.calls} calls within ten minutes (so far: ${counts})`);
    }
    this.#window = { ...window, startMs: queue.nowMs, calls, allowed: 0 };
  }

  async #checkConcerns(): Promise<void> {
    const world = this.#world;
    const { nowMs } = world.queue;
    this.versions.check();
    this.deadlines.check();
    this.surge.observe();
    this.reconciler.observe();
    this.launches.observe();
    this.limits.observe();
    this.zoneShare.observe();
    this.largestMax = Math.max(this.largestMax, world.spec.scaling?.max ?? 0);
    if (this.leases.starts > this.#starts) [this.#starts, this.#lastStartMs] = [this.leases.starts, nowMs];
    const situation = {
      world,
      bounds: this.#bounds,
      pools: workingPools(world),
      hasOnlyLosses: this.hasOnlyLosses,
    };
    const concerns = [
      ...serviceConcerns(situation),
      ...taskConcerns(situation),
      ...healingConcerns(situation),
      ...illnessConcerns(situation),
      ...this.canaries.concerns(situation),
      ...this.rollouts.concerns(),
      ...this.verdicts.concerns(),
      ...this.reconciler.concerns(),
      ...this.limits.concerns(),
      ...this.zoneShare.concerns(),
      ...this.deadlines.concerns(),
      ...this.events.concerns(),
    ];
    const keyOf = ({ check, text, progress }: Concern): string => `${check}: ${text} ${progress ?? ''}`;
    const sinceMs = new Map(concerns.map((one) => [keyOf(one), this.#sinceMs.get(keyOf(one)) ?? nowMs]));
    this.#sinceMs = sinceMs;
    const { lastMs } = this.disturbances;
    const ageOf = (concern: Concern): number => nowMs - Math.max(sinceMs.get(keyOf(concern)) ?? 0, lastMs);
    const isStale = nowMs - this.#statusMs >= STATUS_INTERVAL_MS;
    const needsStatus = (one: Concern): boolean =>
      (one.causes?.length ?? 0) > 0 && ageOf(one) > (isStale ? MINUTE_MS : one.boundMs);
    if (world.cloud.parameter !== null && (concerns.some(needsStatus) || nowMs - this.#statusMs >= WINDOW_MS / 2)) {
      this.#issues = (await readStatus(world)).issues;
      this.#statusMs = nowMs;
      checkClaims(world, this.#issues);
    }
    for (const concern of concerns) {
      const key = keyOf(concern);
      // An explanation counts only if it was read during this concern, and after the last command.
      const isKnown = this.#statusMs >= nowMs - ageOf(concern);
      if (isKnown && concern.causes?.some(({ isNamedBy }) => this.#issues.some(isNamedBy))) {
        sinceMs.set(key, this.#statusMs);
        continue;
      }
      this.#lastTroubleMs = nowMs;
      if (ageOf(concern) <= concern.boundMs) continue;
      const { issues } = await readStatus(world);
      const status = issues.map(({ kind, text }) => `${kind}: ${text}`).join(' ') || 'No issues found.';
      const causes = [...new Set(concern.causes?.map(({ text }) => `the status does not say that ${text}`))];
      const facts = [`for over ${timeText(concern.boundMs)}`, concern.detail ?? [], causes, `status: ${status}`].flat();
      throw new Violation(concern.check, `${concern.text} (${facts.join('; ')})`);
    }
  }
}
