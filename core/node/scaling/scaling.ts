/**
 * Scales the cluster with its load. Each node reports its load to the node in the lowest slot. That node decides on the
 * size (scaling/scaler.ts) and writes it to the size record, from which the others learn it (size-record.ts). The
 * responders then fill the new slots, and the nodes in removed slots drain after their safety check.
 */

import { liveMembers } from '../../gossip/gossip.ts';
import type { Member, Message } from '../../gossip/member.ts';
import type { ReleaseRecord } from '../../release/record.ts';
import { isRejectedRevision } from '../../release/rollout.ts';
import { poolName } from '../../safety/check.ts';
import { isLargeChange, loadTag, meanLoad } from '../../scaling/measured.ts';
import { fitsNoSize } from '../../scaling/packing.ts';
import { createScaler, type NodeLoad, type Resize, stepScaler } from '../../scaling/scaler.ts';
import { resized, type SizeRecord } from '../../scaling/size.ts';
import { createSizer } from '../../scaling/sizer.ts';
import { isSamePlan, type SlotPlan, withoutPlan } from '../../scaling/slot-plan.ts';
import { catalogOf, scaledTasks } from '../../sizes/node-sizes.ts';
import { balancesZones } from '../../slots/pools.ts';
import { isPaused, type ScalingMetric, type SizeReason, type Spec, slotsOf } from '../../spec/spec.ts';
import { NEVER } from '../../time.ts';
import { HOUR_MS } from '../../units.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { awsTimeMs } from '../aws-time.ts';
import { isCallPending } from '../calls.ts';
import { countRunningTasks, isBroken, workloadHealth } from '../health/workload-health.ts';
import { writeMeasurement, writeOwnTag } from '../peers/own-tags.ts';
import type { WorkloadStatus } from '../port.ts';
import { shouldRunHere } from '../replicas/replicas.ts';
import type { Step } from '../step.ts';
import { hasPeerWithNewerSize, nextSizeRevision, readSizeIfDue, writeSize } from './size-record.ts';
import { planForTasks, updateSmallerSizes } from './sizing.ts';

/** The time between two load reports. A higher value delays the decision. */
const REPORT_INTERVAL_MS = 1_000;
/** In a large cluster, nodes report less often, so that the deciding node receives at most 100 reports per second. */
const REPORT_INTERVAL_MS_PER_NODE = 10;
/** A report expires after this many intervals. */
const REPORT_LIFETIME_INTERVALS = 5;
/** How long the cluster keeps its headroom after it has lost a spot node. */
const RECENT_LOSS_MS = HOUR_MS;

type ScalingSpec = NonNullable<Spec['scaling']>;

/** Remembers when a member that is gone was a spot node that EC2 interrupted or that vanished. */
export function trackSpotLoss({ scaling }: Writable<'scaling'>, { meta }: Member, step: Step): void {
  const isInvoluntary = meta.leaving === null || meta.leaving.cause === 'interruption';
  if (isInvoluntary && meta.lifecycle === 'spot') scaling.lastSpotLossMs = step.nowMs;
}

/** Stores the load reports in a datagram. A report for another spec version may refer to other scaling targets. */
export function handleLoadReports(state: Writable<'scaling'>, messages: readonly Message[], step: Step): void {
  for (const message of messages) {
    if (message.type !== 'load' || message.specVersion !== state.spec.version) continue;
    const { sender, running, values } = message;
    state.scaling.reports.set(sender, { running, values, atMs: step.nowMs });
  }
}

/** Once per interval, reports this node's load or, on the deciding node, decides on the size. */
export function reconcileScaling(state: Writable<'scaling' | 'calls'>, step: Step): void {
  const { scaling, spec, identity } = state;
  if (spec.scaling === undefined) return;
  readSizeIfDue(state, step);
  // A new node claims its first tasks right after it has read its size.
  if (scaling.smallerSizesFor !== spec) updateSmallerSizes(state);
  if (state.phase !== 'serving' || step.scheduleIfFuture(scaling.reportDueMs)) return;
  const live = liveMembers(state.gossip);
  const intervalMs = Math.max(REPORT_INTERVAL_MS, REPORT_INTERVAL_MS_PER_NODE * live.length);
  scaling.reportDueMs = step.wakeIn(intervalMs);
  const decider = deciderAmong(live, spec);
  const values = spec.scaling.targets.map(({ metric }) => measureLoad(state, metric, step));
  const load = { running: countRunningTasks(state), values };
  scaling.isDecider = decider === null ? decidesWhileStarting(state, live, step) : decider.id === identity.id;
  updateSmallerSizes(state);
  if (scaling.isDecider) {
    scaling.reports.set(identity.id, { ...load, atMs: step.nowMs });
    for (const [id, { atMs }] of scaling.reports) {
      if (step.nowMs - atMs > REPORT_LIFETIME_INTERVALS * intervalMs) scaling.reports.delete(id);
    }
    scaling.lastDecision = { atMs: step.nowMs, revision: scaling.record?.revision ?? 0 };
    decideSize(state, spec.scaling, live, step);
    return;
  }
  resignAsDecider(state, step);
  // A node on trial tells its peers that it is starting, but it has its share of the requests.
  if (decider === null || workloadHealth(state) === 'starting') return;
  const report = { type: 'load', sender: identity.id, specVersion: spec.version, ...load } as const;
  step.emit({ type: 'datagram', to: decider.address, messages: [report] });
}

/** Clears what only the deciding node keeps, in case this node had that role before. */
function resignAsDecider(state: Writable<'scaling' | 'calls'>, step: Step): void {
  const { scaling } = state;
  scaling.reports.clear();
  // A lower slot that keeps losing its node takes the role again and again, so that no cooldown would ever end.
  const { atMs, revision } = scaling.lastDecision;
  const isBrief = step.nowMs - atMs < state.timings.queueKnownMs && revision === scaling.record?.revision;
  const keepsCooldown = isBrief && scaledTasks(state.spec) !== null;
  if (!keepsCooldown) scaling.scaler = createScaler();
  scaling.sizer = { ...createSizer(), ...(keepsCooldown && { unneededSince: scaling.sizer.unneededSince }) };
  scaling.emptySlots.clear();
  scaling.meanLoads = [];
  writeOwnTag(state, 'load', '', step);
}

function decideSize(
  state: Writable<'scaling' | 'calls'>,
  scalingSpec: ScalingSpec,
  live: readonly Member[],
  step: Step,
): void {
  const { spec, scaling } = state;
  // Without the record, this node would start again from the initial size in the spec.
  if (scaling.syncedMs === null || (scaling.etag === null && hasPeerWithNewerSize(state))) return;
  const hasRecentLoss = scaling.lastSpotLossMs !== null && step.nowMs - scaling.lastSpotLossMs < RECENT_LOSS_MS;
  const view = {
    scaling: scalingSpec,
    desired: spec.desired,
    loads: runnableLoads(state, scalingSpec),
    unreported: countUnreportedSlots(state, live),
    headroom: hasRecentLoss ? Math.min(scalingSpec.overprovision, largestPool(live)) : 0,
  };
  scaling.meanLoads = meanLoad(scaling.meanLoads, view);
  writeLoadTag(state, scalingSpec, step);
  const resize = stepScaler(scaling.scaler, view, { nowMs: step.nowMs, wallMs: awsTimeMs(state, step) });
  const decision = decideSlots(state, resize, live, step);
  if (decision === null || isCallPending(state, 'size') || scaling.readDueMs !== NEVER) return;
  const { plan, reason } = decision;
  // Even an unchanged size is recorded, so that it survives a deployment that changes `desired` or the limits.
  if (scaling.record !== null && isSamePlan(plan, scaling.record)) return;
  if (plan.desired === 0 && spec.desired > 0 && !mayScaleToZero(state)) return;
  const from = scaling.record?.desired ?? spec.desired;
  const change = { ...reason, from, atMs: step.wallMs, by: state.identity.id };
  const isResized = scaling.record === null || plan.desired !== from;
  const record: SizeRecord = {
    ...withoutPlan(scaling.record),
    revision: nextSizeRevision(state),
    ...plan,
    specVersion: spec.version,
    change: isResized ? change : (scaling.record?.change ?? change),
  };
  writeSize(state, record, step);
}

/** Nodes report the length of the queue, but the tasks that no node can run are no load. */
function runnableLoads({ spec, scaling }: ReadonlyState, { targets }: ScalingSpec): NodeLoad[] {
  const { withoutCriu = 0, waiting = [] } = scaling.usage.openTasks?.demand ?? {};
  const unrunnable = withoutCriu + waiting.filter(fitsNoSize(catalogOf(spec))).length;
  return [...scaling.reports.values()].map(({ values }) =>
    values.map((value, i) =>
      value !== null && targets[i]?.metric === 'tasks' ? Math.max(0, value - unrunnable) : value,
    ),
  );
}

/** Returns the slots that the cluster should have, or null if they stay as they are. */
function decideSlots(
  state: Writable<'scaling' | 'calls'>,
  resize: Resize | null,
  live: readonly Member[],
  step: Step,
): { readonly plan: SlotPlan; readonly reason: SizeReason } | null {
  const { spec, scaling } = state;
  const { desired, ...reason }: Resize = resize ?? { desired: spec.desired, cause: 'limits', load: null, headroom: 0 };
  const isSettled = resize === null && scaling.record?.desired === spec.desired;
  if (isSettled && scaledTasks(spec) === null) return null;
  const busyNodes = [...scaling.reports].flatMap(([id, { running }]) => (running > 0 ? id : []));
  const removable = removableSlots(spec, live, new Set(busyNodes), state.release.record);
  const plan = planForTasks(state, desired, { live, removable }, step);
  if (plan !== null) {
    const load = scaling.usage.openTasks?.count ?? null;
    return {
      plan,
      reason: plan.desired === desired && resize !== null ? reason : { cause: 'tasks', load, headroom: 0 },
    };
  }
  const isHeld = desired < spec.desired && isPaused(spec.policy, step.wallMs);
  return isSettled || isHeld || dependsOnDemand(state, desired, step)
    ? null
    : { plan: resized(spec, desired, removable), reason };
}

/** True if the number of tasks alone, without their needs, must not decide on this number of slots. */
function dependsOnDemand({ spec, scaling, timings }: ReadonlyState, desired: number, { nowMs }: Step): boolean {
  if (scaledTasks(spec) === null) return false;
  if (spec.slotSizes !== undefined || spec.scaling?.totalVCpuMax !== undefined) return true;
  if (desired < spec.desired) return scaling.usage.openTasks?.count !== 0;
  // The first survey is about to end. If it does not, nodes of any size are better than none.
  return desired > spec.desired && nowMs - (scaling.scaler.sinceMs ?? nowMs) < timings.queueKnownMs;
}

function countUnreportedSlots({ spec, scaling }: ReadonlyState, live: readonly Member[]): number {
  const slots = slotsOf(spec);
  const reported = new Set<number>();
  for (const { id, meta } of live) {
    if (scaling.reports.has(id) && slots.has(meta.slotLaunch.slot)) reported.add(meta.slotLaunch.slot);
  }
  return slots.size - reported.size;
}

function writeLoadTag(state: Writable<'calls'>, { targets }: ScalingSpec, step: Step): void {
  const { written } = state.ownTags.load;
  const { meanLoads } = state.scaling;
  const value = loadTag(written, meanLoads, targets);
  writeMeasurement(state, 'load', value, isLargeChange(written, meanLoads, targets), step);
}

/**
 * A task can arrive while the last nodes leave, and a fallback function then writes the size record. This node must
 * therefore have read the queue after the record: either it finds the task, or its conditional write fails.
 */
function mayScaleToZero({ spec, scaling }: ReadonlyState): boolean {
  const hasQueue = spec.scaling?.targets.some(({ metric }) => metric === 'tasks') ?? false;
  return !hasQueue || (scaling.usage.openTasks?.seenMs ?? 0) > (scaling.syncedMs ?? NEVER);
}

/** This node's value of a metric, or null if the host has not reported it. */
function measureLoad(state: ReadonlyState, metric: ScalingMetric, { nowMs }: Step): number | null {
  const { cpuPercent, gpuPercent, openTasks, messages } = state.scaling.usage;
  switch (metric) {
    case 'requests':
      return sumOverServers(state, ({ requestsPerSecond }) => requestsPerSecond ?? null);
    case 'concurrency':
      return sumOverServers(state, ({ inFlight }) => inFlight);
    case 'cpu':
      return cpuPercent;
    case 'gpu':
      return gpuPercent;
    case 'sqs':
      return messages ?? null;
    case 'tasks':
      return openTasks !== null && nowMs - openTasks.seenMs <= state.timings.queueKnownMs ? openTasks.count : null;
  }
}

/** Adds up a value over the workloads that have a port and should run here. Returns null if one value is unknown. */
function sumOverServers(state: ReadonlyState, read: (status: WorkloadStatus) => number | null): number | null {
  let sum = 0;
  for (const [name, { status }] of state.workloads) {
    const hasPort = state.spec.workloads.some((workload) => workload.name === name && workload.port !== null);
    if (!hasPort || !shouldRunHere(state, name)) continue;
    const value = read(status);
    if (value === null) return null;
    sum += value;
  }
  return sum;
}

/**
 * The node that decides on the size. It is the one in the lowest slot, so the role stays where it is while the cluster
 * grows or shrinks, and any other node can take over.
 */
export function deciderAmong(live: readonly Member[], spec: Spec): Member | null {
  // An unhealthy node may decide, because overload can be the cause, and the cluster must then grow. But only a task
  // worker that runs can survey the tasks, so a cluster that scales with them prefers a healthy node.
  const prefersHealthy = scaledTasks(spec) !== null;
  const rank = ({ meta }: Member): number => Number(prefersHealthy && meta.workload !== 'healthy');
  let decider: Member | null = null;
  for (const member of live) {
    const { workload, leaving } = member.meta;
    if (member.status !== 'alive' || leaving !== null || workload === 'starting') continue;
    if (decider === null || (rank(member) - rank(decider) || bySlotThenId(member, decider)) < 0) decider = member;
  }
  return decider;
}

/** A replica that never finishes its start can keep all nodes `starting`, although they serve. The first one then decides. */
function decidesWhileStarting(state: ReadonlyState, live: readonly Member[], step: Step): boolean {
  if (!state.phaseTag.hasServed || !isBroken(state, step)) return false;
  const [first] = live.filter(({ status, meta }) => status === 'alive' && meta.leaving === null).sort(bySlotThenId);
  return first?.id === state.identity.id;
}

const bySlotThenId = (a: Member, b: Member): number =>
  a.meta.slotLaunch.slot - b.meta.slotLaunch.slot || (a.id < b.id ? -1 : 1);

/**
 * The slots in the order in which a scale-in removes them: empty slots, then idle nodes, then busy nodes. Among idle or
 * busy nodes, those with a rejected version come first, then those of the fullest zone, and then those that are at risk
 * or on-demand. The slots that always use on-demand capacity come last.
 *
 * @param busyNodes the instance IDs of the nodes that run tasks
 */
export function removableSlots(
  spec: Spec,
  live: readonly Member[],
  busyNodes: ReadonlySet<string>,
  record: ReleaseRecord | null = null,
): number[] {
  const holders = new Map<number, Member>();
  for (const member of live) if (member.meta.leaving === null) holders.set(member.meta.slotLaunch.slot, member);
  const isBalanced = balancesZones(spec);
  const candidates = [...slotsOf(spec)].map((slot) => {
    const holder = holders.get(slot);
    const baseCost = slot < (spec.launch.onDemandBase ?? 0) ? 3 : 0;
    const discount = holder !== undefined && isRejectedRevision(holder.meta.revision, spec, record) ? 0.5 : 0;
    const cost = baseCost + (holder === undefined ? 0 : busyNodes.has(holder.id) ? 2 : 1) - discount;
    const isPreferred = holder?.meta.standby === 'keep' || holder?.meta.lifecycle === 'on-demand';
    return { slot, cost, zone: holder?.meta.zone, order: isPreferred ? 0 : 1, zoneSize: 0 };
  });
  candidates.sort((a, b) => a.cost - b.cost || a.order - b.order || b.slot - a.slot);
  // Finds how many nodes each zone still has when its turn comes.
  const sizes = new Map<string | undefined, number>();
  for (const candidate of isBalanced ? [...candidates].reverse() : []) {
    candidate.zoneSize = (sizes.get(candidate.zone) ?? 0) + 1;
    sizes.set(candidate.zone, candidate.zoneSize);
  }
  return candidates.sort((a, b) => a.cost - b.cost || b.zoneSize - a.zoneSize).map(({ slot }) => slot);
}

/** The number of spot nodes in the largest capacity pool. EC2 can reclaim all of them at once. */
export function largestPool(live: readonly Member[]): number {
  const counts = new Map<string, number>();
  for (const { meta } of live) {
    if (meta.lifecycle !== 'spot' || meta.leaving !== null) continue;
    const pool = poolName(meta);
    counts.set(pool, (counts.get(pool) ?? 0) + 1);
  }
  return Math.max(0, ...counts.values());
}
