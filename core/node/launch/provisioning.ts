/**
 * Launches nodes: this node's own replacement or standby node, and nodes for the empty slots of its peers.
 *
 * Other controllers ask for a launch with {@link provision}, which creates one `Provisioning` for the slot. Its
 * protocol is in slots/provisioning.ts: claim the slot in S3, launch, and watch the new node boot. This file sends the
 * calls that the protocol asks for, passes the responses back, and drops the provisioning once the slot no longer needs
 * it.
 */

import { isDenied, type NodeView, type TaggedOutcome, tagOutcome } from '../../cloud/calls.ts';
import { type SlotLaunch, slotLabel } from '../../cloud/slot-generation.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import { invariant, mustExist } from '../../invariant.ts';
import type { LogFields } from '../../log.ts';
import { newestSpec, provenSpec, takesVacatedSlot } from '../../release/versions.ts';
import { scaledTasks } from '../../sizes/node-sizes.ts';
import { launchRecordCall } from '../../slots/launch.ts';
import { inSlot, isInterrupted, isLiveNode } from '../../slots/nodes.ts';
import { planAttempt } from '../../slots/plan.ts';
import { dueCall, handleResponse, markSent, withRefusalTime } from '../../slots/provisioning.ts';
import {
  type LaunchPurpose,
  type Provisioning,
  startProvisioning,
  WATCH_INTERVAL_MS,
} from '../../slots/provisioning-state.ts';
import type { ReplacementReason } from '../../slots/replacement-reasons.ts';
import { wantedRevision } from '../../spec/revision.ts';
import { type Spec, slotsOf } from '../../spec/spec.ts';
import { countText } from '../../text/format.ts';
import { after, NEVER } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { abandonCalls, sendAndForget, sendCall } from '../calls.ts';
import type { RollingUpdate } from '../drain/disruption-state.ts';
import { isBroken } from '../health/workload-health.ts';
import { type GossipFields, joinUnknownNodes } from '../peers/gossiping.ts';
import { findReplacement, isSlotOccupied, repairsBesideTrial, unprovenGeneration } from '../peers/membership.ts';
import { trackLaunchDenial } from '../peers/own-tags.ts';
import { noteEndedLaunch } from '../release/failed-starts.ts';
import type { Step } from '../step.ts';
import { hasOtherZoneToTry, isInAvoidedZone, poolFacts } from './zones.ts';

/** A rolling update halts when this many of its replacements have ended while they booted. */
const MAX_LOST_REPLACEMENTS = 3;

/**
 * Starts to fill a slot. If that is already under way, it continues, and becomes required if this request is.
 * @param listed the cluster's nodes, if EC2 has just listed them
 */
export function provision(
  state: Writable<'provisionings'>,
  kind: Provisioning['kind'],
  slotLaunch: SlotLaunch,
  step: Step,
  listed: readonly NodeView[] = [],
): void {
  const { slot } = slotLaunch;
  const current = state.provisionings.get(slot);
  if (current !== undefined && current.stage !== 'over') {
    if (kind === 'required' && current.kind === 'best-effort') state.provisionings.set(slot, { ...current, kind });
    return;
  }
  state.provisionings.set(slot, startProvisioning(kind, slotLaunch, step, listed));
  step.log('info', 'provisioning-started', { slotLabel: slotLabel(slotLaunch), kind });
}

/** Lets the launch in this node's slot continue now, if it backs off because its last node failed. */
export function skipBootPause(state: Writable<'provisionings'>, step: Step): void {
  const own = state.provisionings.get(state.identity.slotLaunch.slot);
  // After a refusal by EC2, the provisioning has an error, and its own backoff applies.
  if (own === undefined || own.isCallOpen || own.failedAttempts === 0 || own.lastError !== null) return;
  if (own.stage !== 'advance' && own.stage !== 'slot-record') return;
  state.provisionings.set(own.slot, { ...own, failedAttempts: 0, dueMs: step.nowMs });
}

/** The fields that sending a provisioning's next call changes. */
type SendFields = 'provisionings' | 'release' | 'counters' | 'calls';

/** Drops the provisionings that are finished, and sends the next call for each of the others. */
export function reconcileProvisioning(state: Writable<SendFields>, step: Step): void {
  for (const [slot, provisioning] of state.provisionings) {
    invariant(provisioning.slot === slot, 'A provisioning is stored under its own slot.');
    if (isFinished(state, provisioning)) state.provisionings.delete(slot);
    else if (mayPrecedeNotice(state, slot, step)) continue;
    else if (isUrgentButHeld(state, provisioning)) {
      sendNextCall(state, { ...provisioning, hold: null, dueMs: step.nowMs }, step);
    } else if (!step.scheduleIfFuture(provisioning.dueMs)) sendNextCall(state, provisioning, step);
  }
}

/** Within this time, the node has asked the metadata service for a notice again. */
const NOTICE_DELAY_MS = 3_000;

/**
 * True while it is open whether this node is lost, if that decides on the capacity type of its replacement. A fallback
 * function that learns of an interruption first asks the node to stop, just as a user would.
 */
const mayPrecedeNotice = ({ identity, onDemand, leaving, drain }: ReadonlyState, slot: number, step: Step): boolean =>
  slot === identity.slotLaunch.slot &&
  onDemand.wish === 'loss' &&
  leaving?.cause === 'stop' &&
  drain !== null &&
  step.scheduleIfFuture(after(drain.startedMs, NOTICE_DELAY_MS));

/** True if this node's replacement is being held back, although the node has since received an interruption notice. */
const isUrgentButHeld = (state: ReadonlyState, { slot, hold }: Provisioning): boolean =>
  hold !== null && slot === state.identity.slotLaunch.slot && state.interruption.interruption !== null;

/** True if the slot has a node, or no longer needs this launch. */
function isFinished(state: ReadonlyState, { slot, kind, stage, slotLaunch, hold }: Provisioning): boolean {
  if (stage === 'over' || !slotsOf(state.spec).has(slot)) return true;
  // A best-effort launch prepares for a risk, which may have passed.
  if (kind === 'best-effort' && state.leaving === null && state.interruption.risk === null) return true;
  // In a peer's slot, any node is enough. In its own slot, this node needs a replacement that stays.
  if (slot !== state.identity.slotLaunch.slot) {
    // empty-slots.ts notices the success of a probe with one call for all slots.
    return isSlotOccupied(state, slot) || (hold?.cause === 'probes' && stage === 'slot-record');
  }
  // A drain or a repair gives up a trial. It starts again with the next generation and the version that worked.
  if (slotLaunch.generation <= unprovenGeneration(state)) return true;
  // The reason for the replacement can go away. For example, a rollback makes this node up to date again.
  const isStillNeeded =
    kind === 'best-effort' ||
    // Peers count a node that boots only as long as this launch shows it.
    stage === 'watch' ||
    state.leaving !== null ||
    state.update !== null ||
    state.postponement !== null ||
    state.repair.wantsReplacement ||
    isInAvoidedZone(state);
  return !isStillNeeded || findReplacement(state) !== null;
}

function sendNextCall(state: Writable<SendFields>, unplanned: Provisioning, step: Step): void {
  const { slot } = unplanned;
  const spec = specToLaunch(state, unplanned.slotLaunch);
  const readFacts = () => poolFacts(state, unplanned, spec, step);
  const { id: callerId, slotLaunch } = state.identity;
  const isLost = state.interruption.interruption !== null || state.standby === 'keep';
  const caller = slot === slotLaunch.slot ? { onDemandWish: state.onDemand.wish, isLost } : undefined;
  const current = { ...unplanned, purpose: purposeOf(state, slot, spec, step), callerId, caller };
  const onDemandRequested = isAwaitedUrgently(state, slot, step);
  const provisioning = planAttempt(current, spec, readFacts, step.wallMs, onDemandRequested);
  const call = dueCall(provisioning, spec, step, onDemandRequested);
  // The previous call still waits for its response.
  if (call === null) return;
  if (call.op === 'launch') state.counters.launchesRequested++;
  if (call.op === 'launch' && spec.launch.trial !== undefined && slot === slotLaunch.slot) {
    state.release.trialGeneration = provisioning.slotLaunch.generation;
    state.release.trialRevision = wantedRevision(spec);
  }
  state.provisionings.set(slot, markSent(provisioning, call));
  // A call of an earlier provisioning for this slot may still be pending. Its response must not reach this one.
  const purpose = `slot ${slot}`;
  abandonCalls(state, purpose);
  sendCall(
    state,
    purpose,
    call,
    (node, outcome, later) => applyResponse(node, slot, tagOutcome(call, outcome), later),
    step,
  );
}

/** @param spec the spec with the version to launch */
function purposeOf(state: ReadonlyState, slot: number, spec: Spec, step: Step): LaunchPurpose {
  if (slot !== state.identity.slotLaunch.slot) return 'fill';
  if (state.interruption.interruption !== null) return 'interruption';
  if (state.leaving !== null) return 'drain';
  if (spec.launch.trial !== undefined && isBroken(state, step)) return 'fix';
  return state.repair.isReplacing ? 'repair' : 'replacement';
}

/** Only a rolling update launches a version that has not proved itself. All other launches use the last that worked. */
function specToLaunch(state: ReadonlyState, launch: SlotLaunch): Spec {
  const { spec, release, update, leaving, identity } = state;
  const isTried =
    launch.slot === identity.slotLaunch.slot
      ? leaving === null && update?.isHalted === false && !repairsBesideTrial(state)
      : takesVacatedSlot(spec, release.record, launch);
  return isTried ? newestSpec(spec, release.record) : provenSpec(spec, release.record);
}

/** A task still counts as waiting for up to this long after its node has started. */
const RECOUNT_MS = 90_000;

/** A listing can be old, so a node counts as booting only for a while. */
const isNewOnDemandNode = (node: NodeView, wallMs: number): boolean =>
  node.lifecycle === 'on-demand' &&
  isLiveNode(node) &&
  node.phase == null &&
  wallMs - node.launchTimeMs < 2 * RECOUNT_MS;

/** Without a sizer that names the slots (`urgentSlots`), each urgent waiting task gets one of the lowest empty slots. */
function isAwaitedUrgently(state: ReadonlyState, slot: number, { wallMs }: Step): boolean {
  if (scaledTasks(state.spec) !== null) return false;
  const live = liveMembers(state.gossip);
  const urgentTasks = Math.max(0, ...live.map(({ meta }) => meta.urgentTasks ?? 0));
  if (urgentTasks === 0 || isSlotOccupied(state, slot)) return false;
  // An incarnation number begins at the time at which the agent started.
  const served = live.filter(
    ({ meta, incarnation }) => meta.lifecycle === 'on-demand' && wallMs - incarnation < RECOUNT_MS,
  );
  // The successor of a task's last node can be On-Demand too, in any slot.
  const launches = [...state.provisionings.values()];
  const bootsOnDemand = (other: number): boolean =>
    state.provisionings.get(other)?.launched?.isOnDemand === true ||
    launches.some(({ listed }) => inSlot(other, listed).some((node) => isNewOnDemandNode(node, wallMs)));
  const ahead = [...slotsOf(state.spec)].filter(
    (other) => other !== slot && !isSlotOccupied(state, other) && (other < slot || bootsOnDemand(other)),
  );
  return served.length + ahead.length < urgentTasks;
}

/** Passes a response to the slot's provisioning, and reacts to what that changed. */
function applyResponse(
  state: Writable<'provisionings' | 'update' | 'release' | 'launchDenied' | 'counters' | 'calls' | GossipFields>,
  slot: number,
  response: TaggedOutcome,
  step: Step,
): void {
  const previous = state.provisionings.get(slot);
  // The provisioning was dropped or replaced while the call was pending.
  if (previous === undefined || !previous.isCallOpen) return;
  const watchedNodes =
    previous.stage === 'watch' && response.op === 'findNodes' && response.outcome.ok ? response.outcome.value : [];
  joinUnknownNodes(state, watchedNodes, step);
  const next = withRefusalTime(previous, handleResponse(previous, response, state.spec, step), step);
  const isOwnSlot = slot === state.identity.slotLaunch.slot;
  // The protocol gives up on a node that has booted but that gossip does not reach. If that node is this node's
  // replacement, keep watching it. Otherwise this node would start another provisioning in the next step.
  const keepsWatching =
    isOwnSlot && previous.kind === 'required' && previous.stage === 'watch' && next.stage === 'over';
  state.provisionings.set(
    slot,
    keepsWatching ? { ...previous, isCallOpen: false, dueMs: after(step.nowMs, WATCH_INTERVAL_MS) } : next,
  );
  if (needsFallbackLaunch(previous, next)) sendAndForget(state, { op: 'requestNode', slot }, step);
  reportEvent(state, previous, next, step);
  const watched = watchedNodes.find(({ instanceId }) => instanceId === previous.launched?.instanceId);
  if (next.event === 'ended' && watched !== undefined) noteEndedLaunch(state, watched, step);
  if (next.event === 'ended' && isOwnSlot && state.leaving === null)
    countLostReplacement(state, previous, watchedNodes, step);
}

/**
 * True if EC2 denied the last launch, and this node has finished releasing its claim. The node then asks a fallback
 * function to launch the node. It also retries its own launch after a pause.
 */
function needsFallbackLaunch(previous: Provisioning, next: Provisioning): boolean {
  const hasEndedAttempt = (previous.stage === 'launch' || previous.stage === 'release') && next.stage !== 'release';
  return hasEndedAttempt && next.hold === null && next.lastError !== null && isDenied(next.lastError);
}

/** Logs, counts, and records the event that a response caused, if it caused one. */
function reportEvent(
  state: Writable<'launchDenied' | 'counters' | 'calls'>,
  previous: Provisioning,
  { event, launched, lastError, slotLaunch, hold }: Provisioning,
  step: Step,
): void {
  if (event === null) return;
  const hasLaunched = event === 'launched';
  if (hasLaunched) state.counters.replacementsLaunched++;
  // In any other stage, the provisioning has only found a node that some caller launched.
  if (previous.stage === 'launch') {
    trackLaunchDenial(state, hasLaunched ? null : lastError, step);
    if (hasLaunched && launched !== null) writeLaunchRecord(state, slotLaunch, launched.instanceId, step);
  }
  step.log(hasLaunched || event === 'widened' || event === 'held' ? 'info' : 'warn', `provisioning-${event}`, {
    slotLabel: slotLabel(previous.slotLaunch),
    attempt: previous.slotLaunch.attempt,
    instance: launched?.instanceId ?? null,
    error: lastError?.code ?? null,
    message: lastError?.message ?? null,
    ...(event === 'held' && { waitsFor: hold?.cause ?? null }),
  });
}

function writeLaunchRecord(state: Writable<'calls'>, slotLaunch: SlotLaunch, instanceId: string, step: Step): void {
  const { id } = state.identity;
  const by = slotLaunch.slot === state.identity.slotLaunch.slot ? 'agent' : 'peer';
  const reason = by === 'agent' ? ownReplacementReason(state) : undefined;
  const record = { format: 1, slotLaunch, instanceId, by, launchedBy: id, reason, atMs: step.wallMs } as const;
  sendAndForget(state, launchRecordCall(state.spec.bucket, record), step);
}

/** A drain and a repair need no reason here, because the node's report has them as its cause. */
function ownReplacementReason(state: ReadonlyState): ReplacementReason | undefined {
  if (state.leaving !== null || state.repair.isReplacing) return undefined;
  if (state.update?.isHalted === false) return 'update';
  return isInAvoidedZone(state) ? 'avoided-zone' : state.interruption.risk?.cause;
}

/** Halts a rolling update whose replacements do not boot. */
function countLostReplacement(
  state: Writable<'update' | 'provisionings'>,
  { launched }: Provisioning,
  nodes: readonly NodeView[],
  step: Step,
): void {
  // The replacement may have had another purpose, such as a repair.
  if (state.update === null || state.update.isHalted) return;
  // A node from before this update, such as a standby node, says nothing about the new version.
  if (launched !== null && launched.atMs < state.update.startedMs) return;
  const node = nodes.find(({ instanceId }) => instanceId === launched?.instanceId);
  // Neither does a spot interruption.
  if (node !== undefined && isInterrupted(node)) return;
  const isOverdue = launched !== null && step.nowMs - launched.atMs > state.spec.policy.bootTimeoutMs;
  const lostReplacements = state.update.lostReplacements + 1;
  const failedZone = hasOtherZoneToTry(state) ? node?.zone : undefined;
  if ((isOverdue && failedZone === undefined) || lostReplacements >= MAX_LOST_REPLACEMENTS) {
    haltUpdate(state, { lost: lostReplacements }, step);
  } else {
    state.update = { ...state.update, lostReplacements, ...(failedZone && { failedZone }) };
  }
}

/** Halts this node's rolling update until the spec changes, another node proves the version, or a rollback is due again. */
export function haltUpdate(state: Writable<'update' | 'provisionings'>, logFields: LogFields, step: Step): void {
  if (!mustExist(state.update, 'Only an update that has started is halted.')) return;
  const lastHalt = {
    count: (state.update.lastHalt?.count ?? 0) + 1,
    atMs: step.nowMs,
    reason: haltReason(state.update),
  };
  state.update = { ...state.update, lastHalt, isHalted: true, specVersion: state.spec.version, deadlineMs: NEVER };
  state.provisionings.delete(state.identity.slotLaunch.slot);
  step.log('error', 'update-halted', { to: state.update.targetRevision, ...logFields });
}

function haltReason({ replacementId, lostReplacements }: RollingUpdate): string {
  if (replacementId === null) return `${countText(lostReplacements, 'replacement')} ended.`;
  return `Its replacement ${replacementId} did not become healthy.`;
}
