/**
 * The main script of each fallback function. A script takes a snapshot of the cluster, reads whatever else it needs,
 * makes a decision (decisions.ts, reconcile.ts), and executes the actions (carry-out.ts). It returns what happened, and
 * its handler in lambda/ logs that and publishes the events.
 */

import type { NodeView } from '../cloud/calls.ts';
import type { ClusterEvent } from '../cloud/fallback-calls.ts';
import { call, now, type Script } from '../cloud/script.ts';
import type { DrainCause } from '../interruption/causes.ts';
import type { Signal } from '../interruption/signals.ts';
import type { FillAction } from '../launches/fill.ts';
import { readReleaseRecord } from '../launches/versions.ts';
import type { ReleaseRecord } from '../release/record.ts';
import { launchRecordKey } from '../slots/launch.ts';
import { generationOf, inSlot, isHolder, isLiveNode, newerHolder, nextSlotLaunch } from '../slots/nodes.ts';
import { type ReplacementReason, replacementReasonIn } from '../slots/replacement-reasons.ts';
import { slotsOf } from '../spec/spec.ts';
import { isObject, jsonIn } from '../text/json.ts';
import { after, type WallMs } from '../time.ts';
import { MINUTE_MS, SECOND_MS } from '../units.ts';
import { type ClusterSnapshot, type FallbackDecision, notNeeded } from './action.ts';
import { type ActionOptions, type ActionResults, carryOut } from './carry-out.ts';
import {
  emptySlots,
  nodeInterrupted,
  nodeReplaced,
  nodesNotTerminated,
  operatorActions,
  rollbackDelayed,
  workloadRestarts,
} from './cluster-events.ts';
import { readTargets } from './cluster-snapshot.ts';
import { evaluateInterruption, evaluateTermination } from './decisions.ts';
import { findRefusedRollbacks } from './delayed-rollback.ts';
import { withUrgentSlots } from './first-slots.ts';
import { hasBucketRecovered } from './paused-slots.ts';
import { orphanActions, planReconciliation, type ReconciliationPlan } from './reconcile.ts';
import { refillRefused } from './refill.ts';
import { leaveToAgents, type StandIn } from './stand-in.ts';
import { isUnattended } from './start.ts';
import { parseTerminationMetrics, spotCost, type TerminationMetrics } from './termination-metrics.ts';

export interface FallbackResult {
  readonly decision: FallbackDecision;
  readonly results: ActionResults;
  /** The metrics of a lost node. Only its final event has them, so they count once unless AWS repeats that event. */
  readonly metrics?: TerminationMetrics | null;
  /** The events that the handler should publish. */
  readonly events?: readonly ClusterEvent[];
}

/** Handles an interruption notice, a rebalance recommendation, or scheduled maintenance for one instance. */
export function* handleInterruption(
  signal: Signal,
  instanceId: string,
  atMs: WallMs,
  snapshot: ClusterSnapshot,
  options: ActionOptions,
): Script<FallbackResult> {
  const { wallMs } = yield* now();
  const decision = evaluateInterruption(
    signal,
    instanceId,
    { ...snapshot, wallMs },
    options.drainDocument !== null,
    atMs,
  );
  const node = snapshot.nodes.find((candidate) => candidate.instanceId === instanceId);
  const events = signal === 'interruption' && node !== undefined ? [nodeInterrupted(node, atMs)] : [];
  const warned = new Set([
    ...(snapshot.interrupted ?? []),
    ...(signal === 'interruption' || signal === 'rebalance' ? [instanceId] : []),
  ]);
  const results = yield* carryOut(decision.actions, snapshot.spec, { ...options, nodes: snapshot.nodes, warned });
  return { decision, results, events };
}

/**
 * Handles an instance that is stopping or terminating, or has finished doing so.
 * @param isFinal whether it has finished. Only then does the result have the node's metrics and its replacement event.
 */
export function* handleTermination(
  instanceId: string,
  atMs: WallMs,
  snapshot: ClusterSnapshot,
  options: ActionOptions,
  isFinal = false,
): Script<FallbackResult> {
  const { spec, nodes } = snapshot;
  const lost = nodes.find((node) => node.instanceId === instanceId);
  const isLost = lost !== undefined && !isLiveNode(lost);
  const lookup = isLost ? yield* call({ op: 'findReport', bucket: spec.bucket, instanceId }) : null;
  const reported = lookup?.ok ? lookup.value : null;
  const { wallMs } = yield* now();
  const decision = evaluateTermination(instanceId, atMs, { ...snapshot, wallMs, reported });
  const results = yield* carryOut(decision.actions, spec, { ...options, nodes });
  const emptySlotEvents = emptySlots(results.filled);
  if (!isFinal || !isLost) return { decision, results, events: emptySlotEvents };

  // If the bucket had no report, the only one is the report that this function has just built.
  const ownReport = decision.actions.find((action) => action.type === 'report')?.body ?? '';
  const metrics = reported === false ? parseTerminationMetrics(ownReport) : yield* readMetrics(instanceId, spec.bucket);
  const replacement = newerHolder(lost, nodes);
  const events =
    replacement === null ? emptySlotEvents : yield* replacementEvents(lost, replacement, metrics, spec.bucket);
  return { decision, results, metrics, events };
}

/**
 * Handles an instance that has started running. If the node that it replaces was gone before it was launched,
 * {@link handleTermination} could not name the replacement, so the `NodeReplaced` event is built here.
 */
export function* handleStart(instanceId: string, { nodes, spec }: ClusterSnapshot): Script<FallbackResult> {
  const events: ClusterEvent[] = [];
  for (const lost of nodes.filter(({ state }) => state === 'terminated' || state === 'stopped')) {
    const replacement = newerHolder(lost, nodes);
    if (replacement?.instanceId !== instanceId) continue;
    const metrics = yield* readMetrics(lost.instanceId, spec.bucket);
    events.push(...(yield* replacementEvents(lost, replacement, metrics, spec.bucket)));
  }
  return { decision: notNeeded('started'), results: { successes: 0, failures: [], filled: [] }, events };
}

function* readMetrics(instanceId: string, bucket: string): Script<TerminationMetrics | null> {
  const report = yield* call({ op: 'readReport', bucket, instanceId });
  return report.ok ? parseTerminationMetrics(report.value ?? '') : null;
}

/** A node that left for one of these causes was no longer needed, so a later node in its slot does not replace it. */
const CAUSES_WITHOUT_REPLACEMENT: readonly DrainCause[] = ['surplus', 'scale-in'];

/** Returns the `NodeReplaced` event, or nothing if the lost node needed no replacement. */
function* replacementEvents(
  lost: NodeView,
  replacement: NodeView,
  metrics: TerminationMetrics | null,
  bucket: string,
): Script<readonly ClusterEvent[]> {
  if (CAUSES_WITHOUT_REPLACEMENT.some((cause) => cause === metrics?.cause)) return [];
  const pools = [lost, replacement].filter(({ lifecycle }) => lifecycle === 'spot');
  const prices = pools.length === 0 ? null : yield* call({ op: 'findSpotPrices', pools });
  const reason = metrics?.cause === 'superseded' ? yield* readReplacementReason(replacement, bucket) : null;
  return [nodeReplaced(lost, replacement, metrics, prices?.ok ? prices.value : [], reason)];
}

/** A launch record has about 200 bytes. */
const MAX_LAUNCH_RECORD_BYTES = 4_096;

function* readReplacementReason({ slotLaunch }: NodeView, bucket: string): Script<ReplacementReason | null> {
  if (slotLaunch === null) return null;
  const key = launchRecordKey(slotLaunch);
  const stored = yield* call({ op: 'readObject', bucket, key, maxBytes: MAX_LAUNCH_RECORD_BYTES });
  const record = jsonIn((stored.ok && stored.value) || '');
  return isObject(record) ? replacementReasonIn(record.reason) : null;
}

export interface ReconciliationResult extends ReconciliationPlan, Pick<StandIn, 'standsInFor'> {
  readonly results: ActionResults;
  readonly events: readonly ClusterEvent[];
  /** The release record. It is null if there is none, and undefined if it could not be read. */
  readonly release: ReleaseRecord | null | undefined;
}

/**
 * How old a node must be before its status checks are read. The checks take minutes after a launch, and a single node
 * that EC2 does not know yet would fail the call for all nodes. A higher value delays replacing a new impaired node.
 */
const STATUS_CHECK_MIN_AGE_MS = 3 * MINUTE_MS;

/** The time reserved for deleting orphans. When EC2 has no capacity, launches use all the time that they are given. */
const CLEANUP_RESERVE_MS = 25 * SECOND_MS;

/**
 * One run of the reconciler. It repairs the slots first and deletes orphans afterwards, because finding them takes many
 * calls in an account with many volumes. If a read fails, the run goes on without that data, and the next run catches
 * up.
 */
export function* reconcile(snapshot: ClusterSnapshot, options: ActionOptions): Script<ReconciliationResult> {
  const { spec, nodes } = snapshot;
  const start = yield* now();
  const instanceIds = nodes
    .filter(({ state, launchTimeMs }) => state === 'running' && start.wallMs - launchTimeMs >= STATUS_CHECK_MIN_AGE_MS)
    .map(({ instanceId }) => instanceId);
  const statusChecks = instanceIds.length === 0 ? null : yield* call({ op: 'findImpaired', instanceIds });
  const impaired = statusChecks?.ok ? statusChecks.value : [];
  const targets = yield* readTargets(spec);

  const { wallMs } = yield* now();
  const release = yield* readReleaseRecord(spec);
  const isBucketBack = yield* hasBucketRecovered({ ...snapshot, wallMs });
  const allowed = planReconciliation({ ...snapshot, wallMs, impaired, targets, release, isBucketBack });
  const { actions, standsInFor, refusals } = yield* leaveToAgents(allowed.actions, spec);
  const plan = { ...allowed, actions };
  const repairUntilMs = after(options.untilMs, -CLEANUP_RESERVE_MS);
  const repairOptions = {
    ...options,
    nodes,
    untilMs: repairUntilMs,
    stopsAtRefusedSize: isUnattended(spec, nodes, wallMs),
  };
  const repairs = yield* carryOut(plan.actions, yield* withUrgentSlots(spec, nodes, plan.actions), repairOptions);
  const filled = [...(yield* refillRefused(repairs.filled, spec, repairOptions)), ...refusals];

  const orphans = yield* call({ op: 'findOrphans', cluster: spec.cluster, clusterUid: spec.clusterUid });
  const deletions = orphans.ok ? orphanActions(orphans.value, { ...snapshot, wallMs: (yield* now()).wallMs }) : [];
  const cleanup = yield* carryOut(deletions, spec, options);

  const refused = yield* findRefusedRollbacks(snapshot, release ?? null, (yield* now()).wallMs);
  const failures = [...repairs.failures, ...cleanup.failures];
  if (statusChecks?.ok === false) failures.push({ op: 'findImpaired', error: statusChecks.error });
  if (!orphans.ok) failures.push({ op: 'findOrphans', error: orphans.error });
  return {
    ...plan,
    standsInFor,
    release,
    counts: { ...plan.counts, stoppedUpdates: Math.max(plan.counts.stoppedUpdates, refused.length) },
    actions: [...plan.actions, ...deletions],
    results: { successes: repairs.successes + cleanup.successes, failures, filled },
    events: [
      ...emptySlots(filled),
      ...operatorActions(spec, nodes, filled, wallMs),
      ...rollbackDelayed(refused, wallMs),
      ...nodesNotTerminated(failures, nodes, wallMs),
      ...workloadRestarts(nodes),
    ],
  };
}

/** Returns the current cost of the live spot nodes in USD per hour, or null if a price is unavailable. */
export function* readCost(nodes: readonly NodeView[]): Script<number | null> {
  const spotNodes = nodes.filter((node) => isLiveNode(node) && node.lifecycle === 'spot');
  const pools = new Map(spotNodes.map(({ instanceType, zone }) => [`${instanceType} ${zone}`, { instanceType, zone }]));
  if (pools.size === 0) return 0;
  const prices = yield* call({ op: 'findSpotPrices', pools: [...pools.values()] });
  return prices.ok ? spotCost(spotNodes, prices.value) : null;
}

/** Returns the slot that a node asks the function to fill, or null if the Lambda event is not such a request. */
export const requestedSlot = (event: unknown): number | null =>
  isObject(event) && Number.isInteger(event.slot) ? Number(event.slot) : null;

/**
 * Fills a slot on behalf of a node whose own launch EC2 denied. Any process with the node role can send such a request,
 * so it contains only the slot number, and the function decides for itself whether the slot needs a node.
 */
export function* fillRequestedSlot(
  slot: number,
  snapshot: ClusterSnapshot,
  options: ActionOptions,
): Script<FallbackResult> {
  const decision = yield* evaluateSlotRequest(slot, snapshot);
  const { spec, nodes } = snapshot;
  // Apart from a trial, a node mostly asks for its own replacement after a warning, which its tags may not show yet.
  const isTrial = decision.actions.some((action) => action.type === 'fill' && action.isTrial === true);
  const holders = isTrial ? [] : inSlot(slot, nodes).filter(isHolder);
  const warned = new Set(holders.map(({ instanceId }) => instanceId));
  return { decision, results: yield* carryOut(decision.actions, spec, { ...options, nodes, warned }) };
}

function* evaluateSlotRequest(slot: number, { spec, nodes }: ClusterSnapshot): Script<FallbackDecision> {
  if (!slotsOf(spec).has(slot)) return notNeeded('no-slot');
  const launch = (fill: Pick<FillAction, 'kind' | 'isTrial'>): FallbackDecision => ({
    needed: true,
    reason: 'launch-denied',
    actions: [{ type: 'fill', slotLaunch: nextSlotLaunch(slot, nodes), ...fill }],
  });
  const holders = inSlot(slot, nodes).filter(isHolder);
  if (holders.length === 0) return launch({ kind: 'required' });

  // The slot looks occupied, but its node may be draining: EC2 shows new tags late. A node that wants a replacement has
  // written its launch attempt to the slot record, so look for an unfinished attempt for a newer generation.
  const stored = yield* call({ op: 'readSlotRecord', bucket: spec.bucket, slot });
  const record = stored.ok ? stored.value : null;
  const isReplacementPending =
    record !== null &&
    record.launched === undefined &&
    holders.every((holder) => generationOf(holder) < record.slotLaunch.generation);
  if (!isReplacementPending) return notNeeded('slot-filled');
  return launch(record.isTrial === true ? { kind: 'best-effort', isTrial: true } : { kind: 'best-effort' });
}
