/** The fallback functions: each one reads the cluster, makes a decision, and executes its actions. */
import type { NodeView } from '../cloud.js';
import type { DrainCause } from '../interruption/causes.js';
import type { Signal } from '../interruption/signals.js';
import { generationOf, inSlot, isHolder, isLiveNode, newerHolder, nextSlotLaunch } from '../slots/nodes.js';
import { slotsOf } from '../spec/spec.js';
import { isObject } from '../text/json.js';
import { after, type WallMs } from '../time.js';
import { type ClusterData, type FallbackDecision, notNeeded } from './action.js';
import { type ActionOptions, carryOut, type Done } from './carry-out.js';
import { emptySlots, nodeInterrupted, nodeReplaced, operatorActions, workloadRestarts } from './cluster-events.js';
import { readTargets } from './cluster-snapshot.js';
import { evaluateInterruption, evaluateTermination } from './decisions.js';
import type { ClusterEvent } from './port.js';
import { orphanActions, planReconciliation, type ReconciliationPlan } from './reconcile.js';
import { call, now, type Script } from './script.js';
import { spotCost, type TerminationMetrics, terminationMetricsIn } from './termination-metrics.js';

export interface FallbackResult {
  readonly report: FallbackDecision;
  readonly done: Done;
  /** The metrics of a completed termination. Each node has them once, unless events are repeated. */
  readonly metrics?: TerminationMetrics | null;
  /** The events to publish after the actions. */
  readonly events?: readonly ClusterEvent[];
}

export function* handleInterruption(
  kind: Signal,
  instanceId: string,
  atMs: WallMs,
  seen: ClusterData,
  options: ActionOptions,
): Script<FallbackResult> {
  const clusterState = { ...seen, wallMs: (yield* now()).wallMs };
  const report = evaluateInterruption(kind, instanceId, clusterState, options.drainDocument !== null);
  const node = kind === 'interruption' ? seen.nodes.find((one) => one.instanceId === instanceId) : undefined;
  const events = node === undefined ? [] : [nodeInterrupted(node, atMs)];
  return { report, done: yield* carryOut(report.actions, seen.spec, options), events };
}

/** @param over whether this is the node's last event, which reports its metrics */
export function* handleTermination(
  instanceId: string,
  atMs: WallMs,
  seen: ClusterData,
  options: ActionOptions,
  over = false,
): Script<FallbackResult> {
  const node = seen.nodes.find((one) => one.instanceId === instanceId);
  const { bucket } = seen.spec;
  let reported: boolean | null = null;
  if (node !== undefined && !isLiveNode(node)) {
    const found = yield* call({ op: 'findReport', bucket, instanceId });
    if (found.ok) reported = found.value;
  }
  const { wallMs } = yield* now();
  const report = evaluateTermination(instanceId, atMs, { ...seen, wallMs, reported });
  const done = yield* carryOut(report.actions, seen.spec, options);
  const empty = emptySlots(done.filled);
  if (!over || node === undefined || isLiveNode(node)) return { report, done, events: empty };
  const written = report.actions.find((action) => action.type === 'report')?.body ?? '';
  const metrics = reported === false ? terminationMetricsIn(written) : yield* readMetrics(instanceId, bucket);
  const replacement = newerHolder(node, seen.nodes);
  const events = replacement === null ? empty : yield* replacementOf(node, replacement, metrics);
  return { report, done, metrics, events };
}

/**
 * Handles the start of a node. If it fills a slot that had no node, the events of the terminated node came too early
 * for its replacement.
 */
export function* handleStart(instanceId: string, { nodes, spec }: ClusterData): Script<FallbackResult> {
  const events: ClusterEvent[] = [];
  for (const lost of nodes.filter(isOver)) {
    const replacement = newerHolder(lost, nodes);
    if (replacement?.instanceId !== instanceId) continue;
    events.push(...(yield* replacementOf(lost, replacement, yield* readMetrics(lost.instanceId, spec.bucket))));
  }
  return { report: notNeeded('started'), done: { carriedOut: 0, failures: [], filled: [] }, events };
}

const isOver = ({ state }: NodeView): boolean => state === 'terminated' || state === 'stopped';

function* readMetrics(instanceId: string, bucket: string): Script<TerminationMetrics | null> {
  const outcome = yield* call({ op: 'readReport', bucket, instanceId });
  return outcome.ok ? terminationMetricsIn(outcome.value ?? '') : null;
}

/** These nodes need no replacement, even if their slot gets a node again later. */
const UNNEEDED: readonly DrainCause[] = ['surplus', 'scale-in'];

function* replacementOf(
  lost: NodeView,
  replacement: NodeView,
  metrics: TerminationMetrics | null,
): Script<readonly ClusterEvent[]> {
  if (UNNEEDED.some((cause) => cause === metrics?.cause)) return [];
  const pools = [lost, replacement].filter(({ lifecycle }) => lifecycle === 'spot');
  const prices = pools.length === 0 ? null : yield* call({ op: 'findSpotPrices', pools });
  return [nodeReplaced(lost, replacement, metrics, prices?.ok ? prices.value : [])];
}

interface Reconciliation extends ReconciliationPlan {
  readonly done: Done;
  readonly events: readonly ClusterEvent[];
}

/**
 * The age from which the status checks of a node are read. They take minutes after a launch, and one node that EC2 does
 * not know yet would fail the call for all nodes. A higher value delays the replacement of new impaired nodes.
 */
const CHECKED_FROM_MS = 180_000;

/** The part of the time for orphans. Without capacity, launches take all of the time that they get. */
const CLEAN_UP_MS = 25_000;

/** Fills slots first, and then deletes orphans, because accounts with many volumes need many calls. */
export function* reconcile(seen: ClusterData, options: ActionOptions): Script<Reconciliation> {
  const { spec, nodes } = seen;
  const start = yield* now();
  const instanceIds = nodes
    .filter(({ state, launchTimeMs }) => state === 'running' && start.wallMs - launchTimeMs >= CHECKED_FROM_MS)
    .map(({ instanceId }) => instanceId);
  // If a read fails, the next run handles the missing data.
  const failing = instanceIds.length === 0 ? null : yield* call({ op: 'findImpaired', instanceIds });
  const impaired = failing?.ok ? failing.value : [];
  const targets = yield* readTargets(spec);
  const { wallMs } = yield* now();
  const { actions, counts, blocked } = planReconciliation({ ...seen, wallMs, impaired, targets });
  const untilMs = after(options.untilMs, -CLEAN_UP_MS);
  const repaired = yield* carryOut(actions, spec, { ...options, untilMs });
  const { cluster, clusterUid } = spec;
  const left = yield* call({ op: 'findOrphans', cluster, clusterUid });
  const orphans = left.ok ? orphanActions(left.value, { ...seen, wallMs: (yield* now()).wallMs }) : [];
  const cleaned = yield* carryOut(orphans, spec, options);
  const failures = [...repaired.failures, ...cleaned.failures];
  if (failing?.ok === false) failures.push({ op: 'findImpaired', error: failing.error });
  const done = { ...repaired, carriedOut: repaired.carriedOut + cleaned.carriedOut, failures };
  const events = [
    ...emptySlots(done.filled),
    ...operatorActions(nodes, done.filled, wallMs),
    ...workloadRestarts(nodes),
  ];
  return { actions: [...actions, ...orphans], counts, blocked, done, events };
}

/** Returns the current cost of the running spot nodes in USD per hour. Null: EC2 did not report the prices. */
export function* readCost(nodes: readonly NodeView[]): Script<number | null> {
  const spot = nodes.filter((node) => isLiveNode(node) && node.lifecycle === 'spot');
  const pools = new Map(spot.map(({ instanceType, zone }) => [`${instanceType} ${zone}`, { instanceType, zone }]));
  if (pools.size === 0) return 0;
  const outcome = yield* call({ op: 'findSpotPrices', pools: [...pools.values()] });
  return outcome.ok ? spotCost(spot, outcome.value) : null;
}

/** Returns the slot of a request; null if the event is something else. */
export const requestedSlot = (event: unknown): number | null =>
  isObject(event) && Number.isInteger(event.slot) ? Number(event.slot) : null;

/**
 * Fills a slot for a node that EC2 denied the launch. The request contains only the number of the slot, and every process
 * with the role of a node can send it. So this function decides itself whether the slot needs a node.
 */
export function* fillRequestedSlot(slot: number, seen: ClusterData, options: ActionOptions): Script<FallbackResult> {
  const { spec, nodes } = seen;
  let report: FallbackDecision = notNeeded('no-slot');
  if (slotsOf(spec).has(slot)) {
    const generations = inSlot(slot, nodes).filter(isHolder).map(generationOf);
    const isHeld = generations.length > 0;
    // EC2 shows the tags of a draining node late. But the node wrote its launch attempt to the slot record.
    const read = isHeld ? yield* call({ op: 'readSlotRecord', bucket: spec.bucket, slot }) : null;
    const record = read?.ok ? read.value : null;
    const isRequested = record !== null && record.launched === undefined;
    const isNewer = isRequested && generations.every((generation) => generation < record.slotLaunch.generation);
    const kind = isHeld ? 'best-effort' : 'required';
    const trial = isNewer && record.isTrial === true ? ({ isTrial: true } as const) : {};
    report =
      isHeld && !isNewer
        ? notNeeded('slot-filled')
        : {
            needed: true,
            why: 'launch-denied',
            actions: [{ type: 'fill', slotLaunch: nextSlotLaunch(slot, nodes), kind, ...trial }],
          };
  }
  return { report, done: yield* carryOut(report.actions, spec, options) };
}
