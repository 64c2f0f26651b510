/**
 * This node's part in the rollout of a version with a bake time or alarms (release/rollout.ts). Two nodes, the watchers,
 * read the alarms, judge the server errors (error-verdicts.ts), and keep the bake time. Each node with the version reports its
 * own failures (late-failures.ts). release.ts writes what this file decides, on condition that the record has not changed.
 */

import type { AlarmView, Outcome } from '../../cloud/calls.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import type { Member } from '../../gossip/member.ts';
import { alarmReason, classifyAlarms, failingAlarms, hasSameAlarmLists } from '../../release/alarms.ts';
import { isLimitedToFirstBatch } from '../../release/first-batch.ts';
import { isProofOf, type ReleaseRecord } from '../../release/record.ts';
import {
  activeRollout,
  currentRollout,
  isForNewerSpec,
  isRejectedRevision,
  isRestored,
  type RolloutState,
  rolloutState,
} from '../../release/rollout.ts';
import { advanceRollout, hasRejectedRun, type RolloutEvent, type RolloutStart } from '../../release/rollout-events.ts';
import { MAX_LINE_LENGTH, type Rollout } from '../../release/rollout-format.ts';
import { hasWorked } from '../../release/versions.ts';
import { rendezvousRank } from '../../rng.ts';
import { findNodes, isLiveNode } from '../../slots/nodes.ts';
import { alarmsOf, countsErrors, isWatched } from '../../spec/deployment.ts';
import { isCurrent, isSameVersion, wantedRevision } from '../../spec/revision.ts';
import { type Spec, slotsOf } from '../../spec/spec.ts';
import { after, type WallMs, wallMs } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { awsTimeMs } from '../aws-time.ts';
import { isCallPending, sendCall } from '../calls.ts';
import { isCanary } from '../health/canary-state.ts';
import { workloadHealth } from '../health/workload-health.ts';
import { runsEverywhere } from '../replicas/reported-replicas.ts';
import type { Step } from '../step.ts';
import {
  concludeBake,
  failureText,
  findFirstBatch,
  lastingCountsError,
  type NamedVerdict,
  watchErrors,
} from './error-verdicts.ts';
import { failureEvent, isSharedWithFormerVersion, judgeFailures, trackFailures } from './late-failures.ts';
import { RolloutWatch } from './rollout-state.ts';
import { type Finding, fetchLogTail } from './trial.ts';

/** With a second watcher, a node that cannot reach CloudWatch or S3 delays nothing. */
const WATCHERS = 2;

/** One lost call is no gap, because an alarm keeps its state for longer. */
const GAP_IN_CHECKS = 2.5;
/** A gap begins at the last report, so rarer reports would lengthen the bake time after each gap. */
const REPORT_IN_CHECKS = 2;

/** Makes the calls of a watcher, and follows the health of this node's workloads. */
export function watchRollout(state: Writable<'release' | 'calls' | 'update'>, step: Step): void {
  const { spec, release } = state;
  if (!isWatched(spec) && !hasLeftRollout(spec, release.record) && !hasRejectedRun(release.record?.rollout)) {
    release.watch = null;
    return;
  }
  const rollout = activeRollout(spec, release.record);
  const key =
    rollout === null ? `spec ${spec.version}` : `${rollout.revision} ${rollout.resumedMs ?? rollout.startedMs}`;
  if (release.watch?.key !== key) release.watch = new RolloutWatch(key);
  const { watch } = release;
  const isProven = rollout !== null && isProofOf(spec, release.record?.proven);
  const isRollingBack = rollout !== null && replacesRejectedNodes(state);
  const isJudged = isProven && !isRollingBack && state.phase === 'serving' && isCurrent(state.revision, spec);
  watch.failure = isJudged && !release.isOnTrial && !isCanary(state) ? trackFailures(state, watch, step) : null;
  // A rollback that halts is tried again instead: see rollback.ts.
  if (isProven && state.update?.isHalted && !isRestored(spec, release.record)) handleHalt(state, watch, step);
  if (rollout !== null && !isRollingBack) watch.failed ??= findFailure(state, watch, rollout, step);
  const verdict = rollout !== null && !isRollingBack && watch.isWatcher ? watchErrors(state, rollout, step) : null;
  if (verdict === 'passed') watch.hasBatchPassed = true;
  else if (verdict !== null) watch.failed ??= errorsEvent(state, verdict, step);
  if (state.phase === 'checking' || step.scheduleIfFuture(watch.dueMs)) return;
  watch.dueMs = step.wakeIn(rollout === null ? state.timings.specPollMs : state.timings.recheckMs);
  watch.isWatcher = isWatcher(state);
  if (!watch.isWatcher) return;
  const names = alarmsToRead(state);
  if (names.length > 0) readAlarms(state, watch, names, step);
  else noteObservation(state, watch, awsTimeMs(state, step));
  watch.listedIds = null;
  if (isProven && !hasOutdatedMember(state) && hasSlotWithoutMember(state)) listNodes(state, watch, step);
}

/**
 * True while a version that has come back has nodes of the rejected one left to replace. Its bake time may have been cut
 * short, but it is judged only afterwards. A failure would end the rollback for good, and leave those nodes serving.
 */
const replacesRejectedNodes = ({ spec, release: { record }, gossip }: ReadonlyState): boolean =>
  isRestored(spec, record) &&
  liveMembers(gossip).some(({ meta }) => !isSameVersion(meta.revision, wantedRevision(spec)));

/** A sick replacement can halt an update, and nobody would resume it while the deployment waits. */
function handleHalt(state: Writable<'update'>, watch: RolloutWatch, step: Step): void {
  if (watch.onHalt !== 'resume' && isSharedWithFormerVersion(state)) {
    watch.onHalt = 'wait';
  } else if (watch.onHalt !== 'fail') {
    watch.onHalt = 'fail';
    state.update = null;
    step.wakeIn(state.timings.recheckMs);
  }
}

/** Nodes with the spec's version come first, because the others may run a release that knows no rollouts. */
function isWatcher({ gossip, spec, identity }: ReadonlyState): boolean {
  const alive = liveMembers(gossip).filter(({ status }) => status === 'alive');
  const current = alive.filter(({ meta }) => isCurrent(meta.revision, spec));
  const ids = (current.length > 0 ? current : alive).map(({ id }) => id);
  const rank = rendezvousRank('rollout', ids, identity.id, WATCHERS);
  return rank >= 0 && rank < WATCHERS;
}

/** After the rollout, the watchers follow the ignored alarms until they clear, because `synkti status` names them. */
function alarmsToRead({ spec, release }: ReadonlyState): readonly string[] {
  const now = rolloutState(spec, release.record);
  if (now.phase === 'none' || now.phase === 'due' || now.rollout.isFirst) return [];
  const names = spec.deployment?.alarms ?? [];
  return now.phase === 'ended' ? names.filter((name) => now.rollout.firingAlarms?.includes(name)) : names;
}

const isErrorLasting = ({ timings }: ReadonlyState, { alarmError }: RolloutWatch, step: Step): boolean =>
  alarmError !== null && step.nowMs - alarmError.sinceMs >= timings.brokenMs;

function readAlarms(state: Writable<'calls'>, watch: RolloutWatch, names: readonly string[], step: Step): void {
  if (isCallPending(state, 'alarms')) return;
  const atMs = awsTimeMs(state, step);
  const handle = (node: ReadonlyState, outcome: Outcome<'readAlarms'>, later: Step): void => {
    if (outcome.ok) noteObservation(node, watch, atMs);
    const own = names.filter((name) => alarmsOf(node.spec).includes(name));
    watch.alarms = outcome.ok ? { names: own, found: outcome.value, atMs } : null;
    const sinceMs = watch.alarmError?.sinceMs ?? later.nowMs;
    watch.alarmError = outcome.ok ? null : { text: `${outcome.error.code}: ${outcome.error.message}`, sinceMs };
  };
  sendCall(state, 'alarms', { op: 'readAlarms', names }, handle, step);
}

function listNodes(state: Writable<'calls'>, watch: RolloutWatch, step: Step): void {
  if (isCallPending(state, 'rollout nodes')) return;
  const handle = (_: unknown, outcome: Outcome<'findNodes'>): void => {
    watch.listedIds = outcome.ok ? outcome.value.filter(isLiveNode).map(({ instanceId }) => instanceId) : null;
  };
  sendCall(state, 'rollout nodes', findNodes(state.spec), handle, step);
}

/** The record with what this node knows about the rollout, or null if it has nothing to add. */
export function rolloutToWrite(state: Writable<'release'>, record: ReleaseRecord, step: Step): ReleaseRecord | null {
  const { watch } = state.release;
  if (watch === null || isForNewerSpec(state.spec, record)) return null;
  const event = findEvent(state, watch, step);
  return event && advanceRollout(state.spec, record, event, recordTimeMs(state, step));
}

export const recordTimeMs = (state: ReadonlyState, step: Step): WallMs => wallMs(Math.round(awsTimeMs(state, step)));

function findEvent(state: Writable<'release'>, watch: RolloutWatch, step: Step): RolloutEvent | null {
  const { spec } = state;
  const { record } = state.release;
  const now = rolloutState(spec, record);
  const isRunning = now.phase === 'replacing' || now.phase === 'baking';
  // A failure comes last, so that the record has the reports that explain it.
  const news =
    isRunning &&
    ((watch.isWatcher && findAlarmChange(state, watch, now.rollout, step)) ||
      (watch.failure && failureEvent(now.rollout, watch.failure)) ||
      watch.failed);
  if (news) return news;
  if (spec.desired === 0 && isRunning) return { type: 'dropped' };
  if (isRunning && isFirstToServe(state, now.rollout)) return { type: 'served' };
  const batch = now.phase === 'replacing' ? findFirstBatch(state, watch, now.rollout, step) : null;
  if (batch !== null || !watch.isWatcher) return batch;
  const counted = isRunning ? findCountsChange(state, watch, now.rollout, step) : null;
  if (counted !== null) return counted;
  if (hasRejectedRun(record?.rollout) && areRejectedNodesGone(state, step)) return { type: 'rejected-nodes-gone' };
  switch (now.phase) {
    case 'none':
      return hasLeftRollout(spec, record) ? { type: 'left' } : null;
    case 'due':
      return awaitsPeers(state, step) ? null : startEvent(state, step);
    case 'replacing':
    case 'baking':
      return isProofOf(spec, record?.proven) ? findProgress(state, watch, now, step) : null;
    case 'ended':
      return findClearedAlarm(watch, now.rollout);
  }
}

const isFirstToServe = (state: ReadonlyState, { servedMs }: Rollout): boolean =>
  servedMs === undefined &&
  countsErrors(state.spec) &&
  state.phase === 'serving' &&
  isCurrent(state.revision, state.spec) &&
  workloadHealth(state) === 'healthy';

/** True if the record has yet to say that the spec has left the version of the last rollout. */
const hasLeftRollout = (spec: Spec, record: ReleaseRecord | null): boolean =>
  record?.rollout !== undefined && !record.rollout.isPast && currentRollout(spec, record) === null;

/** The last nodes of a cluster report this in advance, because nobody could afterwards. */
function areRejectedNodesGone(state: ReadonlyState, step: Step): boolean {
  const { spec, release, gossip } = state;
  const isWanted = ({ meta: { revision } }: Member): boolean =>
    !isRejectedRevision(revision, spec, release.record) &&
    (isCurrent(revision, spec) || hasWorked(revision, spec, release.record));
  return spec.desired === 0 || (liveMembers(gossip).every(isWanted) && !awaitsPeers(state, step));
}

/** A new agent that has met no peer yet would take the cluster for down, and its rollout would ignore the alarms. */
const awaitsPeers = ({ release, gossip, startedMs, timings }: ReadonlyState, step: Step): boolean =>
  release.expectsPeers && liveMembers(gossip).length === 1 && step.scheduleIfFuture(after(startedMs, timings.brokenMs));

export function startEvent(state: ReadonlyState, step: Step): RolloutStart {
  const { gossip, spec, phaseTag, unhealthySinceMs } = state;
  const healthy = liveMembers(gossip).filter(({ meta }) => meta.workload === 'healthy');
  // Agents read a spec up to a minute late, and an outage since then can be the work of the deployment.
  const lastHealthyMs = awsTimeMs(state, step) - (step.nowMs - (unhealthySinceMs ?? step.nowMs));
  const hasServedSince = phaseTag.hasServed && spec.changedMs !== undefined && lastHealthyMs > spec.changedMs;
  return {
    type: 'started',
    servesOtherVersion: healthy.some(({ meta }) => !isCurrent(meta.revision, spec)),
    isInOutage: healthy.length === 0 && !hasServedSince,
  };
}

const WITHOUT_NODE = { hasFailed: true, workload: null, check: null, instanceId: null } as const;

/** Returns null while the host reads the log of the workload. */
function failedEvent(
  state: Writable<'release'>,
  finding: Finding,
  alarms: readonly AlarmView[],
  step: Step,
): (RolloutEvent & { readonly type: 'failed' }) | null {
  const log = finding.workload === null ? [] : fetchLogTail(state, finding.workload, step);
  const reason = finding.reason.slice(0, MAX_LINE_LENGTH);
  const facts = {
    revision: wantedRevision(state.spec),
    specVersion: state.spec.version,
    atMs: recordTimeMs(state, step),
  };
  return log && { type: 'failed', trial: { ...facts, ...finding, reason, log }, alarms };
}

function errorsEvent(state: Writable<'release'>, verdict: NamedVerdict, step: Step): RolloutEvent | null {
  const event = failedEvent(state, { ...WITHOUT_NODE, reason: failureText(verdict) }, [], step);
  return event && { ...event, metrics: verdict.name };
}

/** Finds news about the first batch, or about whether the counts of server errors can be read. */
function findCountsChange(
  state: ReadonlyState,
  watch: RolloutWatch,
  rollout: Rollout,
  step: Step,
): RolloutEvent | null {
  const { spec, release, timings } = state;
  const nowMs = awsTimeMs(state, step);
  if (watch.hasBatchPassed && isLimitedToFirstBatch(spec, release.record, nowMs)) return { type: 'first-batch-passed' };
  // The watchers can disagree, so each reports only just after one of its calls.
  const error = lastingCountsError(state, step);
  if (error !== null && rollout.countsError === undefined && release.errorsDueMs - step.nowMs > timings.recheckMs / 2)
    return { type: 'counts-read', error: error.slice(0, MAX_LINE_LENGTH) };
  const isNew = release.errorsFailure === null && nowMs - (release.errors?.atMs ?? 0) < timings.proofPollMs;
  return isNew && rollout.countsError !== undefined ? { type: 'counts-read', error: null } : null;
}

function findFailure(
  state: Writable<'release'>,
  watch: RolloutWatch,
  rollout: Rollout,
  step: Step,
): RolloutEvent | null {
  const byAlarm = findFailingAlarm(state, watch, rollout, false, step);
  if (byAlarm !== null) return byAlarm;
  const finding = explainFailure(state, watch, rollout);
  return finding && failedEvent(state, finding, [], step);
}

/** Before the proof, trial.ts judges the version. */
function explainFailure(state: ReadonlyState, watch: RolloutWatch, rollout: Rollout): Finding | null {
  if (!isProofOf(state.spec, state.release.record?.proven)) return null;
  return (watch.failure && judgeFailures(state, rollout, watch.failure)) ?? explainSecondHalt(state, watch);
}

/** Replacements that do not boot cannot report that, so the outdated node that launched them does. */
function explainSecondHalt({ update, identity }: ReadonlyState, watch: RolloutWatch): Finding | null {
  if (update?.isHalted !== true || watch.onHalt !== 'fail') return null;
  const reason = `Several nodes with this version did not become healthy in place of ${identity.id}.`;
  return { ...WITHOUT_NODE, reason, instanceId: update.replacementId };
}

/** Finds news about the alarms that do not count, or about why none can be read. */
function findAlarmChange(state: ReadonlyState, watch: RolloutWatch, rollout: Rollout, step: Step): RolloutEvent | null {
  const { alarms, alarmError } = watch;
  if (alarms === null) {
    if (alarmError === null || !isErrorLasting(state, watch, step) || rollout.alarmError !== undefined) return null;
    return { type: 'alarms-unreadable', error: alarmError.text.slice(0, MAX_LINE_LENGTH) };
  }
  const lists = classifyAlarms(alarms.names, alarms.found, rollout);
  // The watchers read at different times, so only a new response may overrule what the other one has written.
  const isNew = awsTimeMs(state, step) - alarms.atMs < state.timings.proofPollMs;
  const isKnown = hasSameAlarmLists(rollout, lists) && rollout.alarmError === undefined;
  const addsIgnored = lists.ignoredAlarms.some((name) => !rollout.ignoredAlarms.includes(name));
  return addsIgnored || (isNew && !isKnown) ? { type: 'alarms-read', lists } : null;
}

function findFailingAlarm(
  state: Writable<'release'>,
  watch: RolloutWatch,
  rollout: Rollout,
  isBakeOver: boolean,
  step: Step,
): RolloutEvent | null {
  // The spec may have lost an alarm since the last call.
  const alarms = failingAlarms(watch.alarms?.found ?? [], rollout, isBakeOver).filter(
    ({ name }) => alarmsToRead(state).includes(name) && alarmsOf(state.spec).includes(name),
  );
  const [first] = alarms;
  return first ? failedEvent(state, { ...WITHOUT_NODE, reason: alarmReason(first, rollout) }, alarms, step) : null;
}

function findClearedAlarm({ alarms }: RolloutWatch, { firingAlarms: known = [] }: Rollout): RolloutEvent | null {
  const firingAlarms = known.filter((name) => alarms?.found.some((one) => one.name === name && one.isFiring) ?? true);
  return firingAlarms.length < known.length ? { type: 'alarms-read', lists: { firingAlarms } } : null;
}

/** Starts, resets, or ends the bake time. */
function findProgress(
  state: Writable<'release'>,
  watch: RolloutWatch,
  now: RolloutState & { readonly phase: 'replacing' | 'baking' },
  step: Step,
): RolloutEvent | null {
  const { rollout } = now;
  if (hasOutdatedMember(state)) return now.phase === 'baking' ? { type: 'outdated-node-found' } : null;
  if (now.phase === 'replacing') return servesEverywhere(state, watch, rollout) ? { type: 'serves-everywhere' } : null;
  const observation = observationEvent(state, watch, rollout);
  if (observation !== null) return observation;
  // An alarm can fire in the last second, and one that cannot be read may be firing.
  const checkedMs = watch.observed?.untilMs ?? 0;
  if (checkedMs < now.endsMs || !servesEverywhere(state, watch, rollout)) return null;
  // The report of that failure only waits for its log.
  if (explainFailure(state, watch, rollout) !== null) return null;
  watch.failed = findFailingAlarm(state, watch, rollout, true, step);
  const result = watch.failed === null ? concludeBake(state, rollout, now.endsMs, step) : null;
  if (result !== null && 'failed' in result) watch.failed = errorsEvent(state, result.failed, step);
  return watch.failed ?? (result && { type: 'baked', ...result });
}

/**
 * Keeps the bake time of a rollout. Only time counts in which a watcher saw the version serve and could read the alarms.
 * The record says how far that is known, so a gap also shows after all nodes were lost.
 */
function noteObservation({ gossip, timings }: ReadonlyState, watch: RolloutWatch, atMs: WallMs): void {
  if (!liveMembers(gossip).some(({ meta }) => meta.workload === 'healthy')) return;
  const untilMs = wallMs(Math.round(atMs));
  const last = watch.observed;
  const continues = last !== null && untilMs - last.untilMs <= GAP_IN_CHECKS * timings.recheckMs;
  watch.observed = { fromMs: continues ? last.fromMs : untilMs, untilMs };
}

/** Returns this watcher's report, if it has found a gap or the last report is old. */
function observationEvent(
  { timings }: ReadonlyState,
  { observed }: RolloutWatch,
  rollout: Rollout,
): RolloutEvent | null {
  if (observed === null) return null;
  const knownMs = rollout.observedMs ?? rollout.bakingSinceMs ?? observed.fromMs;
  const gapMs = Math.max(0, observed.fromMs - knownMs);
  const isDue = gapMs > 0 || observed.untilMs - knownMs >= REPORT_IN_CHECKS * timings.recheckMs;
  return isDue ? { type: 'observed', untilMs: observed.untilMs, gapMs } : null;
}

/** A node that drains counts too, because it can run its workloads for as long as its tasks take. */
const hasOutdatedMember = ({ gossip, spec }: ReadonlyState): boolean =>
  liveMembers(gossip).some(({ meta }) => !isCurrent(meta.revision, spec));

function hasSlotWithoutMember({ gossip, spec }: ReadonlyState): boolean {
  const occupied = new Set(liveMembers(gossip).map(({ meta }) => meta.slotLaunch.slot));
  return [...slotsOf(spec)].some((slot) => !occupied.has(slot));
}

/**
 * True if each slot has a healthy node. Neither a shortage nor a single sick node may hold up a deployment, so a slot
 * can also be empty, or have a node that is known to fail while the same workload serves elsewhere. EC2 must confirm an
 * empty slot, because its node may be booting, or may be outdated and cut off by a partition.
 */
function servesEverywhere(state: ReadonlyState, { listedIds }: RolloutWatch, { failures }: Rollout): boolean {
  const { spec, gossip } = state;
  const members = liveMembers(gossip);
  const isHealthy = ({ meta }: Member): boolean => meta.workload === 'healthy';
  const isExcused = ({ id }: Member): boolean =>
    failures.some((one) => one.instanceId === id && one.keepsFailing && runsEverywhere(spec, one.workload));
  const slotOf = ({ meta }: Member): number => meta.slotLaunch.slot;
  const settled = new Set(members.filter((member) => isHealthy(member) || isExcused(member)).map(slotOf));
  const slots = slotsOf(spec);
  if (!members.some(isHealthy) || members.some((one) => slots.has(slotOf(one)) && !settled.has(slotOf(one))))
    return false;
  return !hasSlotWithoutMember(state) || (listedIds?.every((id) => members.some((one) => one.id === id)) ?? false);
}
