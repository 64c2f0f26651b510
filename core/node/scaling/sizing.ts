import { liveMembers } from '../../gossip/gossip.ts';
import type { Member } from '../../gossip/member.ts';
import { PAYBACK_MS, type TaskDemand } from '../../scaling/demand.ts';
import type { LiveNode } from '../../scaling/layout.ts';
import { fitInOne, smallerThanNode } from '../../scaling/oversized.ts';
import { stepSizer } from '../../scaling/sizer.ts';
import { sizerTerms } from '../../scaling/sizer-terms.ts';
import type { SlotPlan } from '../../scaling/slot-plan.ts';
import { type Catalog, catalogOf, scaledTasks, uniformCatalog } from '../../sizes/node-sizes.ts';
import { launchedForTask } from '../../slots/task-launch.ts';
import { type KeptNode, runsOnlyTasks } from '../../spec/spec.ts';
import { unservedLifeMs } from '../../tasks/queue/nodes/unserved.ts';
import { criuFailureOf } from '../../tasks/suspend/failure.ts';
import type { WorkerRole } from '../../tasks/worker/port.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { awsTimeMs } from '../aws-time.ts';
import { runsEverywhere } from '../replicas/reported-replicas.ts';
import { LONG_AGO, type Step } from '../step.ts';
import { watchEmptySlots } from './empty-slots.ts';

/** Every node reads the size record, so it names only this many. */
const MAX_KEPT_NODES = 10;

/** Returns what this node's task worker must know about the sizing of the cluster. */
export const workerRole = (state: ReadonlyState): WorkerRole => roleOf(state, hasServiceStarted(state));

/** A service without a check of its own counts as healthy from its start, so only the load balancer can tell. */
function hasServiceStarted({ phaseTag, repair, targets, workloads, spec }: ReadonlyState): boolean {
  const isUnconfirmed = ({ workload, wasHealthy, health }: ReadonlyState['targets'][number]): boolean =>
    !wasHealthy &&
    health?.state !== 'unknown' &&
    workloads.get(workload)?.hasHealthCheck === false &&
    runsEverywhere(spec, workload);
  return (phaseTag.hasServed || repair?.hasServedBefore) && !targets.some(isUnconfirmed);
}

const roleOf = ({ spec, scaling, gossip, identity }: ReadonlyState, hasServed: boolean): WorkerRole => ({
  surveysDemand: scaling.isDecider && scaledTasks(spec) !== null,
  hasMixedSizes: catalogOf(spec)?.isMixed ?? false,
  closedSlots: scaling.isDecider ? (spec.closedSlots?.length ?? 0) : 0,
  smallerSizes: spec.scaling === undefined ? undefined : scaling.smallerSizes,
  lacksSpot: spec.launch.onDemandAfter === null && waitsForSpot(liveMembers(gossip)),
  launchedFor: launchedForTask(spec, identity),
  catalog: identity.lifecycle === 'on-demand' ? (catalogOf(spec) ?? undefined) : undefined,
  unservedLifeMs: runsOnlyTasks(spec) || hasServed ? undefined : unservedLifeMs(spec.policy),
});

/** True if EC2 refuses launches. Only a cluster without the fallback to On-Demand has to wait then. */
const waitsForSpot = (live: readonly Member[]): boolean =>
  live.some(({ meta }) => meta.provisioning.some(({ attempt }) => attempt > 0));

/** Finds the sizes for which this node is oversized. */
export function updateSmallerSizes({ spec, scaling, identity }: Writable<'scaling'>): void {
  const catalog = catalogOf(spec);
  const { slot } = identity.slotLaunch;
  scaling.smallerSizesFor = spec;
  if (catalog?.isMixed !== true || spec.waivedSlots?.includes(slot)) {
    scaling.smallerSizes = undefined;
    return;
  }
  const sizes = smallerThanNode(catalog, spec, slot, identity);
  // The worker is told only about a new list.
  if (JSON.stringify(sizes) !== JSON.stringify(scaling.smallerSizes)) scaling.smallerSizes = sizes;
}

/**
 * Returns the slots that the tasks need, or null if this node does not know their needs.
 * @param scalerSlots the number of slots that the scaler asks for
 */
export function planForTasks(
  state: Writable<'scaling' | 'calls'>,
  scalerSlots: number,
  { live, removable }: { readonly live: readonly Member[]; readonly removable: readonly number[] },
  step: Step,
): SlotPlan | null {
  const { spec, scaling, timings } = state;
  const { demand: surveyed, seenMs = LONG_AGO } = scaling.usage.openTasks ?? {};
  if (spec.scaling === undefined || surveyed === undefined || step.nowMs - seenMs > timings.queueKnownMs) return null;
  const demand = catalogOf(spec)?.isMixed ? withoutEndedTasks(surveyed, state) : surveyed;
  const uniform = demand.nodeCapacity === undefined ? null : uniformCatalog(demand.nodeCapacity);
  const wallMs = awsTimeMs(state, step);
  const terms = sizerTerms(spec, state.release.record, demand.waiting, wallMs, uniform);
  if (terms === null) return null;
  const oldest = new Map<number, number>();
  for (const { meta } of live) {
    const { slot, generation } = meta.slotLaunch;
    if (meta.leaving === null) oldest.set(slot, Math.min(generation, oldest.get(slot) ?? generation));
  }
  const nodes = live.map(({ id, meta }) => ({
    id,
    slot: meta.slotLaunch.slot,
    instanceType: meta.instanceType,
    diskGiB: meta.diskGiB ?? 0,
    lifecycle: meta.lifecycle,
    isLeaving: meta.leaving !== null,
    isDown: meta.workload !== 'healthy',
    isReplacement: meta.slotLaunch.generation > (oldest.get(meta.slotLaunch.slot) ?? meta.slotLaunch.generation),
  }));
  const emptySlots = terms.catalog.byType.size === 0 ? {} : { emptySlots: watchEmptySlots(state, live, step) };
  const view = { ...terms, ...emptySlots, spec, nodes, demand, demandSeenMs: seenMs, scalerSlots, removable };
  const sized = stepSizer(scaling.sizer, view, step.nowMs);
  const keptNodes = findKeptNodes(state, view, sized.closedSlots ?? [], step);
  const plan = { ...sized, ...(keptNodes.length > 0 && { keptNodes }) };
  if (demand.withoutCriu === undefined) return plan;
  return { ...plan, criuFailure: criuFailureOf(spec, state.revision, step.wallMs) };
}

/** The queue lists a task for up to a minute after its end, but a node reports at once that it is idle. */
const withoutEndedTasks = (demand: TaskDemand, { scaling }: ReadonlyState): TaskDemand => ({
  ...demand,
  running: demand.running.filter(({ node }) => scaling.reports.get(node)?.running !== 0),
});

/**
 * Finds the nodes that stay only for tasks that cannot move, so that `synkti status` can name such a task.
 *
 * A node counts if its slot is closed, or if it has been oversized for longer than a short task takes.
 */
function findKeptNodes(
  { spec, scaling }: Writable<'scaling'>,
  {
    catalog,
    nodes,
    demand,
  }: { readonly catalog: Catalog; readonly nodes: readonly LiveNode[]; readonly demand: TaskDemand },
  closedSlots: readonly number[],
  { nowMs }: Step,
): KeptNode[] {
  const tasksByNode = new Map(nodes.map(({ id }): [string, TaskDemand['running'][number][]] => [id, []]));
  for (const task of demand.running) tasksByNode.get(task.node)?.push(task);
  const before = scaling.oversizedSince;
  scaling.oversizedSince = new Map();
  const kept: KeptNode[] = [];
  for (const { id: node, slot, isLeaving, ...launched } of nodes) {
    const tasks = tasksByNode.get(node) ?? [];
    const task = tasks.find(({ isMovable }) => !isMovable)?.id;
    if (task === undefined || isLeaving) continue;
    const needs = tasks.map(({ need }) => need);
    const isOversized = catalog.isMixed && fitInOne(smallerThanNode(catalog, spec, slot, launched), needs);
    const sinceMs = (isOversized ? before.get(node) : undefined) ?? nowMs;
    if (isOversized) scaling.oversizedSince.set(node, sinceMs);
    if (closedSlots.includes(slot) || nowMs - sinceMs >= PAYBACK_MS) kept.push({ node, task });
  }
  return kept.sort((a, b) => (a.node < b.node ? -1 : 1)).slice(0, MAX_KEPT_NODES);
}
