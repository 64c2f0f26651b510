/** What no node may ever do. These checks run before each effect, and once per second. */
import { planDrain } from '@synkti/core/drain/plan';
import { GOSSIP_PRESETS } from '@synkti/core/gossip/config';
import type { NodeEffect } from '@synkti/core/node/port';
import { NODE_TIMINGS } from '@synkti/core/node/timings';
import { isPaused, slotsOf } from '@synkti/core/spec/spec';
import { MAX_STOP_MS } from '@synkti/core/tasks/worker/drain/stop-times';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { COARSE_MS, type Machine } from '../world/machine.ts';
import { type Node, names } from '../world/node.ts';
import { MEMORY_MIB, targetGroupArn, WORKER_STOP_MS } from '../world/setup.ts';
import type { Task } from '../world/tasks.ts';
import type { World } from '../world/world.ts';
import { immovableTasks } from './causes.ts';
import { isPausedNow } from './supply.ts';
import { promisedSurge } from './surge.ts';
import { Violation } from './violation.ts';

/**
 * How long two nodes may hold one slot by mistake. An update can miss a member, which then gets it in its next full
 * exchange, and lets the newer node settle. Both timers can be coarse. Nodes that do not know each other must also wait
 * until EC2 shows them.
 */
const SURPLUS_WINDOW_MS = GOSSIP_PRESETS.lan.exchangeIntervalMs + NODE_TIMINGS.lan.replacementSettleMs + 2 * COARSE_MS;
/** How long after the end or the illness of a node its peers may still believe that it serves. */
const STALE_VIEW_MS = 90_000;
/** How long after a change of the slots a node may still follow the earlier ones. */
const STALE_SIZE_MS = NODE_TIMINGS.lan.specPollMs + STALE_VIEW_MS;
const CANARY_TEST_MS = 3 * NODE_TIMINGS.lan.provingMs;
/** The causes of a drain that do not depend on another node of the slot. */
const OUTSIDE_CAUSES = ['interruption', 'stop', 'scale-in'];

const unsafe = (problem: string): Violation => new Violation('Safety', problem);

/**
 * True if the node serves, and its agent claims the slot for it alone. This finds two such claims within a minute. The
 * agent's state excuses nothing, because `extraNodes` of service-concerns.ts bounds every second node by the world.
 */
function holdsSlot(machine: Machine | null): boolean {
  if (!machine?.isWorking || !machine.isResponsive || machine.isLeaving) return false;
  // The service of a node still works when its task worker has lost S3, but no node makes way for such a one.
  if (machine.bridge?.health === 'unhealthy') return false;
  const { release, standby, targets, blockedDisruption, replicas, meta, taskWait, spec } = machine.controller;
  // A node on trial runs beside the older node until its version has proved itself. So does a standby node, on purpose.
  if (release?.isOnTrial || standby !== 'none') return false;
  // A node serves until its replacement is a target, which takes long if AWS loses the calls.
  if (targets.some(({ state }) => state !== 'registered')) return false;
  // A node stays during an on-demand request, and for its tasks. The bound of a handover applies to the latter.
  if (blockedDisruption?.cause === 'on-demand-request' || taskWait != null) return false;
  // A node waits up to the boot timeout for another one to take its replicas, and until a singleton has proved its version.
  const hasSingleton = replicas.singletons?.size > 0;
  if (blockedDisruption?.cause === 'service') {
    const mayWait = machine.context().nowMs - blockedDisruption.sinceMs <= spec.policy.bootTimeoutMs;
    if (hasSingleton || (mayWait && machine.workloads.some((one) => 'replicas' in one))) return false;
  }
  return !(hasSingleton && meta.workload === 'starting');
}

/** A slot of a larger size is there for its tasks, so the service does not need it. */
const isForTasks = ({ sizes }: World, slot: number): boolean => sizes.at(-1)?.sizes?.[slot] !== undefined;

/** A newer node replaces an older one. An older node takes its slot back only if it is still there. */
const mayReplace = ({ slotLaunch, endedMs }: Node, node: Node): boolean =>
  slotLaunch.generation > node.slotLaunch.generation || endedMs === null;

/** A node acts on the last refusal of its launch, and pauses between its attempts. */
const QUOTA_SEEN_MS = 3 * 60_000;

export class NodeChecks {
  readonly #world: World;
  /** When each slot began to have more than one holder. */
  readonly #doubledSince = new Map<number, number>();
  /** The last second in which each slot was not one of the cluster. */
  readonly #absentMs = new Map<number, number>();
  #lastSlots: readonly number[] | null = null;
  readonly #leftWithoutDeadline = new Set<Node>();

  constructor(world: World) {
    this.#world = world;
  }

  everySecond(): void {
    const { live, queue, spec, setup } = this.#world;
    this.#noteSlots();
    // The `TimeoutStopSec` of the agent's systemd unit.
    const stopTimeoutMs = spec.policy.drainMs + MINUTE_MS + (setup.maxTasks > 0 ? MAX_STOP_MS : 0);
    let hasSharedSlot = false;
    for (const node of live) {
      const { machine, slot } = node;
      hasSharedSlot ||= live.some((other) => other !== node && other.slot === slot);
      if (machine?.isResponsive && queue.nowMs - (machine.stopRequestedMs ?? queue.nowMs) > stopTimeoutMs) {
        throw unsafe(`systemd kills the agent of ${node.name}, which stays in phase ${machine.controller.phase}`);
      }
    }
    if (hasSharedSlot) this.#checkHolders();
    else this.#doubledSince.clear();
  }

  onEffect(machine: Machine, effect: NodeEffect): void {
    const { node } = machine;
    if (effect.type === 'log' && effect.code === 'leaving' && effect.fields.deadlineMs === null)
      this.#leftWithoutDeadline.add(node);
    if (effect.type === 'restart-workload' && !this.#world.spec.policy.repair)
      throw new Violation('No harm', `${node.name} restarts its workload although repairs are off`);
    if (effect.type === 'start-workload') this.#onStart(machine, effect.name);
    else if (effect.type === 'stop-workload') {
      if (effect.name === 'worker') this.#onWorkerStop(machine, effect.timeoutMs);
      const { cloud } = this.#world;
      // During an outage, no call can deregister the target.
      if (cloud.targetsIn(targetGroupArn(effect.name)).has(node.id) && !cloud.outages.has('elb')) {
        throw unsafe(`${node.name} stops its workload while its target is registered`);
      }
    } else if (effect.type === 'call' && effect.call.op === 'terminate') {
      if (effect.call.instanceId !== node.id) throw unsafe(`${node.name} terminates another node`);
      if (machine.controller.interruption.interruption !== null) {
        throw unsafe(`${node.name} terminates itself after an interruption notice`);
      }
    } else if (effect.type === 'log' && effect.code === 'leaving') this.#onLeaving(node, String(effect.fields.cause));
  }

  onTermination(instanceId: string, by: string): void {
    const node = this.#world.nodes.get(instanceId);
    const isAlone = this.#world.live.every((other) => other === node || other.slot !== node?.slot);
    if (node !== undefined && node.downloadMs > 0 && node.failedMs === null && isAlone)
      throw new Violation('No harm', `the ${by} terminates ${node.name} although its download makes progress`);
    if (node?.isStaying && by !== instanceId) this.#checkHarm(node, `the ${by} terminates`);
  }

  #checkHolders(): void {
    const { live, network, queue, setup, cloud, machines } = this.#world;
    // Nodes that reach neither each other nor AWS cannot resolve this. The window starts when they do again.
    const isParted = network.partitioned || machines.some(({ skewMs }) => Math.abs(skewMs) > MINUTE_MS);
    const holders = isParted || cloud.outages.size > 0 ? [] : live.filter(({ machine }) => holdsSlot(machine));
    for (const slot of new Set([...this.#doubledSince.keys(), ...holders.map((node) => node.slot)])) {
      const inSlot = holders.filter((node) => node.slot === slot);
      // A node that has recovered shares its slot with its canary, until it has released that or the test is over. After
      // a partition, a sick node can also have two canaries.
      const wasIll = ({ lastIllMs }: Node): boolean => lastIllMs !== null && queue.nowMs - lastIllMs < CANARY_TEST_MS;
      if ([...this.#world.nodes.values()].some((node) => node.slot === slot && wasIll(node))) inSlot.length = 0;
      if (this.#world.checks.zoneShare.isInProbation(inSlot)) inSlot.length = 0;
      const sinceMs = this.#doubledSince.get(slot) ?? queue.nowMs;
      if (inSlot.length < 2) this.#doubledSince.delete(slot);
      else if (queue.nowMs - sinceMs <= SURPLUS_WINDOW_MS + setup.describeLagMs) this.#doubledSince.set(slot, sinceMs);
      else throw unsafe(`slot ${slot} is held by ${names(inSlot)}`);
    }
  }

  #onStart(machine: Machine, name: string): void {
    const { machines, setup, checks } = this.#world;
    // The manual says that a singleton can run twice after someone has deleted its lock.
    const isLocked = name === 'solo' && checks.hasKeptRecords;
    const other = isLocked ? machines.find(({ services }) => services.runs('solo')) : undefined;
    if (other !== undefined) throw unsafe(`${machine.node.name} starts the singleton while ${other.node.name} runs it`);
    const replicas = ['alpha', 'beta'].filter((one) => one === name || machine.services.runs(one));
    if (replicas.length * Math.max(setup.replicaMiB, setup.replicaGpuMiB ?? 0) > MEMORY_MIB)
      throw unsafe(`${machine.node.name} has no memory for ${name}`);
  }

  #onWorkerStop(machine: Machine, timeoutMs: number): void {
    const { node } = machine;
    const { drain, leaving, spec } = machine.controller;
    if (drain === null || leaving === null) throw unsafe(`${node.name} stops its worker without a drain`);
    const { deadlineMs } = drain.drainSteps;
    if (deadlineMs === null && timeoutMs !== WORKER_STOP_MS)
      throw unsafe(`the worker has only ${timeoutMs} ms to stop`);
    if (!slotsOf(spec).has(node.slot) || leaving.cause === 'surplus' || leaving.cause === 'superseded') return;
    // In a launch loop, the next node comes only after this one has ended, so there is none to wait for.
    if (leaving.cause === 'stop' && node.lastServedMs === null && machine.controller.failedStartsBefore > 0) return;
    // The same holds for a node that makes room in a full quota.
    if (leaving.cause === 'update' && this.#mayMakeRoom(node)) return;
    const reserveMs = 120_000 - planDrain(120_000, spec.policy, 0).stoppedBy;
    const { wallMs, nowMs } = machine.context();
    // A notice during a drain does not extend the time that the drain had.
    const isLate =
      (this.#leftWithoutDeadline.has(node) && nowMs - drain.startedMs >= spec.policy.drainMs) ||
      (deadlineMs !== null && deadlineMs - wallMs <= WORKER_STOP_MS + reserveMs);
    // Gossip can be out of date, so it is enough that the worker of a replacement has been healthy.
    const isReplaced = this.#othersInSlot(node).some(
      (other) => other.machine?.services.served.has('worker') && mayReplace(other, node),
    );
    if (!isLate && !isReplaced) throw unsafe(`${node.name} stops its worker before its replacement is ready`);
  }

  /** A node may drain only for a cause that is true. */
  #onLeaving(node: Node, cause: string): void {
    const { nowMs } = this.#world.queue;
    // A size record that is deleted before a node has read it leaves that node only the size of the spec.
    const isSizeLost = !this.#world.checks.hasKeptRecords && node.machine?.controller.scaling.record === null;
    if (cause === 'scale-in' && !this.#wasRemoved(node.slot) && !isSizeLost) {
      throw unsafe(`${node.name} leaves a slot that the cluster requires`);
    }
    if (cause === 'scale-in' && !isSizeLost) this.#checkHarm(node, 'a scale-in drains');
    if (cause === 'scale-in') this.#world.checks.verdicts.onScaleIn(node);
    const isHeld = this.#othersInSlot(node).some(({ endedMs }) => nowMs - (endedMs ?? nowMs) < STALE_VIEW_MS);
    if ((cause === 'surplus' || cause === 'superseded') && !isHeld) {
      throw unsafe(`${node.name} leaves its slot as ${cause}, but no other node holds it`);
    }
    if (cause === 'scale-in' || cause === 'superseded') this.#checkWait(node, cause);
    if (!OUTSIDE_CAUSES.includes(cause)) this.#checkHarm(node, `the cause ${cause} drains`);
  }

  /** A voluntary drain waits for tasks that would start over, and a scale-in for the end of a pause. */
  #checkWait(node: Node, cause: string): void {
    const { spec, slots, tasks, queue } = this.#world;
    // A node can obey only a pause that it has read, and goes by its own clock.
    const { policy, desired } = node.machine?.controller.spec ?? spec;
    const knowsPause = desired > 0 && isPaused(policy, (node.machine ?? this.#world).context().wallMs);
    if (cause === 'scale-in' && slots.size > 0 && knowsPause && isPausedNow(this.#world))
      throw new Violation('No harm', `${node.name} leaves in a scale-in during a pause`);
    const startedMs = (id: string): number => tasks.all.get(id)?.starts.at(-1)?.atMs ?? queue.nowMs;
    // A node learns of a new task from its worker, which takes a moment.
    const lost = immovableTasks(node).find(({ id }) => queue.nowMs - startedMs(id) > STALE_VIEW_MS);
    // The wait for a replacement cannot have begun before the launch of one.
    const next = this.#othersInSlot(node).find(({ launchedMs }) => launchedMs > node.launchedMs);
    const hasKeptSlot = slots.has(node.slot) && (this.#absentMs.get(node.slot) ?? 0) <= node.launchedMs + SECOND_MS;
    const earliestMs = (hasKeptSlot ? next?.launchedMs : undefined) ?? node.launchedMs;
    if (lost !== undefined && queue.nowMs - earliestMs < spec.policy.taskWaitMs)
      throw new Violation('No harm', `${node.name} drains as ${cause}, and does not wait for task ${lost.id}`);
  }

  /** Synkti ends a node that serves only if the service keeps its size without it. */
  #checkHarm(node: Node, action: string): void {
    const { slots, queue, nodes, setup, spec, checks } = this.#world;
    const { machine } = node;
    if (!machine?.isServing || !machine.isResponsive || node.record.interruption !== null) return;
    // The time of the last service is updated only once per second.
    const seemsToServe = ({ machine, lastServedMs }: Node): boolean =>
      machine?.isServing === true || (lastServedMs !== null && queue.nowMs - lastServedMs < STALE_VIEW_MS);
    if (this.#othersInSlot(node).some(seemsToServe)) return;
    const serves = (slot: number): boolean => [...nodes.values()].some((one) => one.slot === slot && seemsToServe(one));
    if (action.includes('update') && [...slots].every(serves) && this.#mayMakeRoom(node)) return;
    // Other slots can serve in place of a node with a rejected version.
    const isRejected = checks.verdicts.maySeemRejected(node) && action.includes('update');
    if (!this.#wasRemoved(node.slot) && !isRejected)
      throw new Violation('No harm', `${action} the healthy ${node.name}, and no other node of its slot is healthy`);
    const required = [...slots].filter((slot) => !this.#wasRemoved(slot) && !isForTasks(this.#world, slot)).length;
    const left = new Set(
      [...nodes.values()].filter((one) => one !== node && seemsToServe(one)).map(({ slot }) => slot),
    );
    const surge = Math.ceil((slots.size * (spec.deployment?.maxSurgePercent ?? 0)) / 100);
    const spared = isRejected ? Math.max(0, Math.min(surge - promisedSurge(this.#world), slots.size / 4)) : 0;
    if (setup.hasWeb && left.size < required - spared)
      throw new Violation(
        'No harm',
        `${action} the healthy ${node.name}, which leaves ${left.size} of ${required} nodes`,
      );
  }

  /** True if a quota has lately had no room for another node, and the manual lets this one leave before its replacement. */
  #mayMakeRoom(node: Node): boolean {
    const { checks, deployments, live, traffic, queue, tasks } = this.#world;
    if (queue.nowMs - checks.launches.fullQuotaMs > QUOTA_SEEN_MS) return false;
    const isBusy = ({ starts }: Task): boolean => {
      const last = starts.at(-1);
      return last?.node === node && queue.nowMs - last.atMs > STALE_VIEW_MS;
    };
    if ([...tasks.open].some((task) => isBusy(task) && task.lease?.state === 'held')) return false;
    const hasPeer = live.some((one) => one.slot !== node.slot && queue.nowMs - (one.lastServedMs ?? 0) < STALE_VIEW_MS);
    return (
      (node.lastIllMs !== null && !node.machine?.isServing) ||
      deployments.slice(-2).some(({ deployment }) => deployment?.replacesInPlace) ||
      (hasPeer && checks.verdicts.maySeemRejected(node)) ||
      traffic.hasFailedMost(node)
    );
  }

  /** A node that has not read a higher minimum yet follows the size record alone. */
  #requiredSlots(): number[] {
    const { slots, sizes } = this.#world;
    const size = sizes.at(-1);
    return [...slots].filter((slot) => size === undefined || slotsOf(size).has(slot));
  }

  #noteSlots(): void {
    const slots = this.#requiredSlots();
    for (const slot of slots)
      if (this.#lastSlots?.includes(slot) === false) this.#absentMs.set(slot, this.#world.queue.nowMs);
    this.#lastSlots = slots;
  }

  /** True if the slot is gone, or was so lately that a node may not know better. */
  #wasRemoved(slot: number): boolean {
    const { queue, checks } = this.#world;
    this.#noteSlots();
    if (!this.#lastSlots?.includes(slot)) return true;
    const absentMs = this.#absentMs.get(slot);
    return absentMs !== undefined && queue.nowMs - Math.max(absentMs, checks.disturbances.lastBlindMs) < STALE_SIZE_MS;
  }

  #othersInSlot(node: Node): Node[] {
    return [...this.#world.nodes.values()].filter((other) => other !== node && other.slot === node.slot);
  }
}
