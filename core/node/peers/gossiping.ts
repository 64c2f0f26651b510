/**
 * Connects the node with the gossip protocol (core/gossip). It passes events to the protocol, tells the other parts of
 * the node about changed members, and publishes this node's own record.
 */

import type { NodeView } from '../../cloud/calls.ts';
import { type SlotLaunch, slotLabel } from '../../cloud/slot-generation.ts';
import { isName } from '../../gossip/bytes.ts';
import { type GossipEvent, member, stepGossip } from '../../gossip/gossip.ts';
import { type Address, CACHED_DATA_LENGTH, MAX_CACHED_DATA, MAX_PROVISIONING, type Meta } from '../../gossip/member.ts';
import { after } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { trackImmovableTasks } from '../drain/long-tasks.ts';
import { trackPeakFreeMemory } from '../drain/safety.ts';
import { publishedTurn } from '../health/canary-state.ts';
import { reportedHealth } from '../health/workload-health.ts';
import type { Publication } from '../port.ts';
import { handleSpecVersion, publishedSpecVersion } from '../release/spec-watch.ts';
import { ownReplicaReport } from '../replicas/reported-replicas.ts';
import { trackSpotLoss } from '../scaling/scaling.ts';
import { handleSizeRevision } from '../scaling/size-record.ts';
import type { Resources } from '../state.ts';
import type { Step } from '../step.ts';

/** Free memory is published in multiples of this size, so that small changes cause no updates. */
const MEMORY_GRANULARITY_MIB = 64;
/**
 * The minimum time between two updates of free memory or cached data, which change with every task, while each update
 * travels to all members. New tasks, on-demand requests, and the lack of S3 are published at once, because peers act on
 * them.
 */
const RESOURCES_INTERVAL_MS = 2_000;

/** The fields that a gossip event can change: the protocol's own state, and what the node derives from the members. */
export type GossipFields =
  'gossip' | 'membersChanged' | 'replicas' | 'peakFreeMemory' | 'newestSpec' | 'specDueMs' | 'scaling';

/** The fields that publishing this node's record changes. */
export type PublishFields = 'meta' | 'resources' | GossipFields;

/** Passes an event to the gossip protocol. Its network effects go to the host, and member changes are applied here. */
export function gossip(state: Writable<GossipFields>, event: GossipEvent, step: Step): void {
  for (const effect of stepGossip(state.gossip, event, step)) {
    if (effect.type !== 'member') {
      step.emit(effect);
      continue;
    }
    state.membersChanged = true;
    state.replicas.isLayoutStale = true;
    const { member, change } = effect;
    const isGone = change === 'died' || change === 'left';
    trackPeakFreeMemory(state, member, isGone);
    handleSpecVersion(state, member.meta.specVersion, step);
    if (isGone) trackSpotLoss(state, member, step);
    handleSizeRevision(state, member.meta.sizeRevision, step);
    if (change === 'updated') continue;
    const level = change === 'died' || change === 'suspected' ? 'warn' : 'info';
    step.log(level, `member-${change}`, { member: member.id, slotLabel: slotLabel(member.meta.slotLaunch) });
  }
}

/** The gossip addresses of instances that EC2 lists. */
export function seedAddresses(nodes: readonly NodeView[], port: number): Address[] {
  return nodes.flatMap(({ privateIp }) => (privateIp === null ? [] : [{ host: privateIp, port }]));
}

/**
 * Contacts running instances that EC2 lists but gossip does not know. Such an instance is a new node that found no
 * peers, or belongs to the other half of the cluster after a long partition.
 */
export function joinUnknownNodes(state: Writable<GossipFields>, nodes: readonly NodeView[], step: Step): void {
  const unknown = nodes.filter(
    (node) => node.state === 'running' && member(state.gossip, node.instanceId) === undefined,
  );
  const seeds = seedAddresses(unknown, state.spec.gossip.port);
  if (seeds.length > 0) gossip(state, { type: 'join', seeds }, step);
}

/**
 * Records what the host reports about this node's tasks and resources. {@link publishMeta} passes it on to the peers.
 */
export function handlePublication(
  state: Writable<
    | 'resources'
    | 'newestTaskAt'
    | 'onDemand'
    | 'tasks'
    | 'immovableTasks'
    | 'unpreparedTasks'
    | 'indexOutage'
    | 'longTasks'
  >,
  report: Publication,
  step: Step,
): void {
  const before = state.resources.current;
  const current: Resources = {
    lacksS3: report.lacksS3 === true,
    freeMemoryMiB: roundMemory(report.freeMemoryMiB),
    freeGpuMemoryMiB: roundMemory(report.freeGpuMemoryMiB),
    cachedData: [...new Set(report.cachedData)]
      .filter((digest) => isName(digest, CACHED_DATA_LENGTH))
      // The last place is for the field `rules`.
      .slice(0, MAX_CACHED_DATA - 1),
  };
  const hasNewerTask = Number.isSafeInteger(report.work) && report.work > state.newestTaskAt;
  const isUrgent =
    hasNewerTask ||
    Math.sign(report.urgentTasks ?? -1) !== Math.sign(state.onDemand.urgentTasks ?? -1) ||
    current.lacksS3 !== (before.lacksS3 === true);
  if (hasNewerTask) state.newestTaskAt = report.work;
  state.onDemand = { wish: report.onDemandWish ?? null, urgentTasks: report.urgentTasks };
  state.tasks = report.tasks ?? null;
  state.immovableTasks = report.immovableTasks ?? 0;
  state.unpreparedTasks = report.unpreparedTasks ?? 0;
  state.indexOutage = report.indexOutage ?? null;
  trackImmovableTasks(state, report.immovableKeys ?? [], step);
  const nextPublishMs = isUrgent ? step.nowMs : state.resources.nextPublishMs;
  state.resources = { ...state.resources, current, nextPublishMs };
}

/** Rounds down, so that a node never publishes more memory than it has. */
const roundMemory = (sizeMiB: number): number =>
  Number.isFinite(sizeMiB) ? Math.max(0, Math.floor(sizeMiB / MEMORY_GRANULARITY_MIB) * MEMORY_GRANULARITY_MIB) : 0;

/** Publishes this node's gossip record if it has changed. */
export function publishMeta(state: Writable<PublishFields>, step: Step): void {
  const { published, current, nextPublishMs } = state.resources;
  if (!isSameResources(published, current) && !step.scheduleIfFuture(nextPublishMs)) {
    state.resources = { published: current, current, nextPublishMs: after(step.nowMs, RESOURCES_INTERVAL_MS) };
  }
  const meta = buildMeta(state);
  if (isSameMeta(meta, state.meta)) return;
  state.meta = meta;
  state.membersChanged = true;
  state.replicas.isLayoutStale = true;
  gossip(state, { type: 'meta', meta }, step);
}

/** Builds this node's gossip record. It must not read `meta` or `gossip`, because `createNode` sets them afterwards. */
export function buildMeta(state: ReadonlyState): Meta {
  // This runs in every step, and spreading objects would take several times as long.
  const { identity, provisionings } = state;
  const { published } = state.resources;
  const replicas = ownReplicaReport(state);
  const provisioning: SlotLaunch[] = [];
  for (const { stage, slotLaunch } of provisionings.values()) {
    if (stage !== 'over' && provisioning.length < MAX_PROVISIONING) provisioning.push(slotLaunch);
  }
  return {
    slotLaunch: identity.slotLaunch,
    zone: identity.zone,
    instanceType: identity.instanceType,
    lifecycle: identity.lifecycle,
    freeMemoryMiB: published.freeMemoryMiB,
    freeGpuMemoryMiB: published.freeGpuMemoryMiB,
    cachedData: published.cachedData,
    turn: publishedTurn(state.repair),
    batchLimit: state.batch.limit?.size,
    diskGiB: identity.diskGiB,
    s3: describeS3Lack(state, published),
    newestTaskAt: state.newestTaskAt,
    urgentTasks: state.onDemand.urgentTasks,
    workload: reportedHealth(state),
    runningReplicas: replicas.runningReplicas,
    healthyReplicas: replicas.healthyReplicas,
    replicaMemoryMiB: replicas.replicaMemoryMiB,
    replicaGpuMemoryMiB: replicas.replicaGpuMemoryMiB,
    specVersion: publishedSpecVersion(state),
    sizeRevision: state.scaling.record?.revision ?? 0,
    revision: state.revision,
    standby: state.standby,
    provisioning,
    leaving: state.leaving,
  };
}

/** A task worker is `starting` until it has listed the queue. It may not even run yet, so the node speaks for it. */
function describeS3Lack({ spec, workloads }: ReadonlyState, { lacksS3 }: Resources): Meta['s3'] {
  if (lacksS3 === true) return 'lost';
  for (const { kind, name } of spec.workloads) {
    if (kind === 'tasks' && workloads.get(name)?.status.health === 'starting') return 'untried';
  }
  return undefined;
}

/** Compares two records of the same node, and skips the fields that never change. */
function isSameMeta(a: Meta, b: Meta): boolean {
  return (
    a.workload === b.workload &&
    a.runningReplicas === b.runningReplicas &&
    a.healthyReplicas === b.healthyReplicas &&
    a.replicaMemoryMiB === b.replicaMemoryMiB &&
    a.replicaGpuMemoryMiB === b.replicaGpuMemoryMiB &&
    a.specVersion === b.specVersion &&
    a.revision === b.revision &&
    a.sizeRevision === b.sizeRevision &&
    a.standby === b.standby &&
    a.turn?.phase === b.turn?.phase &&
    a.turn?.failures === b.turn?.failures &&
    a.batchLimit === b.batchLimit &&
    a.s3 === b.s3 &&
    a.leaving === b.leaving &&
    a.newestTaskAt === b.newestTaskAt &&
    a.urgentTasks === b.urgentTasks &&
    isSameResources(a, b) &&
    a.provisioning.length === b.provisioning.length &&
    a.provisioning.every((slotLaunch, i) => slotLaunch === b.provisioning[i])
  );
}

const isSameResources = (a: Resources, b: Resources): boolean =>
  (a.lacksS3 === true) === (b.lacksS3 === true) &&
  a.freeMemoryMiB === b.freeMemoryMiB &&
  a.freeGpuMemoryMiB === b.freeGpuMemoryMiB &&
  a.cachedData.length === b.cachedData.length &&
  a.cachedData.every((digest, i) => digest === b.cachedData[i]);
