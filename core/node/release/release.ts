/**
 * Makes a new version prove itself before it spreads. A version is proven when one node that runs it has passed the
 * agent's and the load balancer's health checks for the trial time without a break. That node writes the version to the
 * release record (release/record.ts). If the version fails, the node writes the reason instead (trial.ts).
 *
 * Until then, the node is on trial. It reports `starting` to its peers, so no node drains for it, whichever release of
 * Synkti the peers run. All other launches use the last version that worked (release/versions.ts). The nodes of a first
 * deployment are not on trial, because there is nothing to protect.
 *
 * While the spec's version is unproven, or its rollout can still fail (rollout-watch.ts), all nodes poll the record.
 * Afterwards only one node does, and it writes the record again if it is lost. Each node also reads it once for each
 * version of the spec.
 */

import type { Outcome } from '../../cloud/calls.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import { withFailedStarts } from '../../release/fallback.ts';
import {
  type BrokenSubnet,
  EMPTY_RECORD,
  isProofOf,
  lastTrial,
  parseReleaseOrNull,
  type ReleaseRecord,
  releaseState,
  releaseText,
} from '../../release/record.ts';
import {
  activeRollout,
  hasFailedAsRestored,
  hasFailedRollout,
  isForNewerSpec,
  lacksRollout,
  needsRollout,
  rolloutState,
} from '../../release/rollout.ts';
import { advanceRollout, withNewVerdicts } from '../../release/rollout-events.ts';
import { addedSubnets } from '../../release/subnets.ts';
import { type JudgedVersion, standingVersion, withAccepted } from '../../release/verdicts.ts';
import { hasWorked, subnetsOf } from '../../release/versions.ts';
import { randomInt } from '../../rng.ts';
import { isCurrent, isDisplaced, storedWorkloads, wantedRevision } from '../../spec/revision.ts';
import { runsOnlyTasks } from '../../spec/spec.ts';
import { after, wallMs } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { noteAwsTime } from '../aws-time.ts';
import { isCallPending, sendCall } from '../calls.ts';
import { isCanary } from '../health/canary-state.ts';
import { findUnconfirmedTarget, pollTargetHealth } from '../health/target-health.ts';
import { workloadHealth } from '../health/workload-health.ts';
import { isPoller, othersInSlot } from '../peers/membership.ts';
import { areReplicasCurrent } from '../replicas/replica-layout.ts';
import { isSizeOutdated } from '../scaling/size-record.ts';
import type { Step } from '../step.ts';
import { awaitsImageVerdict } from './error-verdicts.ts';
import { startsFallback, withReportedStarts } from './failed-starts.ts';
import { pinsOfProof, withReportedPins } from './own-pins.ts';
import { isRollbackDue } from './rollback.ts';
import { recordTimeMs, rolloutToWrite, startEvent, watchRollout } from './rollout-watch.ts';
import { withVacatedSlot } from './room.ts';
import { specReadSpreadMs } from './spec-watch.ts';
import { findOwnProblem, trialToReport } from './trial.ts';
import { trialTimeMs } from './trial-time.ts';

/** Follows this node's trial, and keeps the release record up to date. */
export function reconcileRelease(state: Writable<'release' | 'targets' | 'calls' | 'update'>, step: Step): void {
  const { release, spec } = state;
  const mayPass = !hasFailedRollout(state.revision, spec, release.record);
  // A candidate is a node that could prove the spec's version.
  const isCandidate =
    mayPass && releaseState(spec, release.record).state !== 'proven' && isCurrent(state.revision, spec);
  release.unprovenSinceMs = isCandidate ? (release.unprovenSinceMs ?? step.nowMs) : null;
  const hasPassed = trackHealthChecks(state, isCandidate || release.isOnTrial || isCanary(state), step);
  // Replicas run on a few nodes only, so the proof also waits until each of them has run with this version.
  const hasProof = hasPassed && isCandidate && areReplicasCurrent(state);
  // A node with a proof stays on trial until the proof is stored. Without one, passing is enough.
  updateAdmission(state, mayPass && hasPassed && !hasProof, step);
  watchRollout(state, step);
  if (startsFallback(state) && findOwnProblem(state, state.startedMs, step)?.hasFailed) {
    release.hasFailedToStart = true;
    release.failedStart = { revision: state.revision, atMs: step.wallMs };
  }

  if (state.phase === 'checking' || isCallPending(state, 'release') || step.scheduleIfFuture(release.retryMs)) return;
  const record = recordToWrite(state, hasProof, step);
  // A conditional write needs the ETag from a read.
  if (record !== null && release.stored !== null) writeRecord(state, record, release.stored.etag, step);
  else if (record !== null || takePollTurn(state, step) || release.readAtSpecVersion !== spec.version)
    readRecord(state, step);
}

/** Returns true if the node is proving its version, and has passed all health checks for the trial time. */
function trackHealthChecks(state: Writable<'release' | 'targets' | 'calls'>, isProving: boolean, step: Step): boolean {
  const { release } = state;
  const isServing = state.phase === 'serving';
  if (isServing) pollTargetHealth(state, isProving, step);
  if (!isServing || !isProving || workloadHealth(state) !== 'healthy' || findUnconfirmedTarget(state) !== undefined) {
    release.passingSinceMs = null;
    return false;
  }
  release.passingSinceMs ??= step.nowMs;
  if (step.scheduleIfFuture(after(release.passingSinceMs, trialTimeMs(state))) || hasRecentExits(state)) return false;
  return !awaitsImageVerdict(state, release.passingSinceMs, step);
}

/**
 * A program that keeps exiting can look healthy between its exits, and must not prove its version. The host resets the
 * count once the program has run steadily.
 */
const hasRecentExits = ({ workloads }: ReadonlyState): boolean =>
  [...workloads.values()].some(({ status }) => (status.exits ?? 0) > 0);

/**
 * Decides whether the node is on trial. It is if there is another version to protect, and its own is not trusted yet.
 * @param hasPassedWithoutProof the node has been healthy for long enough, but cannot record that as a proof
 */
function updateAdmission(state: Writable<'release'>, hasPassedWithoutProof: boolean, step: Step): void {
  const { release, spec, revision, identity } = state;
  if (release.isAdmitted && !hasMissedTrial(state)) return;
  // After a rollback, the node that tried other instance types or subnets has a version that worked only elsewhere.
  const hasTriedPool = identity.trial != null && isDisplaced(revision);
  const isTrusted = hasPassedWithoutProof || (!hasTriedPool && hasWorked(revision, spec, release.record));
  const isOnTrial =
    !isTrusted &&
    (release.isOnTrial || release.record?.proven != null || identity.trial != null || hasOutdatedPeers(state));
  if (isOnTrial !== release.isOnTrial) step.log('info', isOnTrial ? 'trial-started' : 'trial-passed', { revision });
  release.isOnTrial = isOnTrial;
  release.isAdmitted = isTrusted || (!isOnTrial && workloadHealth(state) === 'healthy');
}

/** A partition can hide the slot's older node at first. It must not drain for one that never passed the load balancer. */
const hasMissedTrial = (state: ReadonlyState): boolean =>
  state.targets.some(({ wasHealthy, health }) => !wasHealthy && health?.state === 'unhealthy') &&
  isCurrent(state.revision, state.spec) &&
  othersInSlot(state).some(({ meta }) => meta.leaving === null && !isCurrent(meta.revision, state.spec));

/** True if this node runs the spec's version, and a live peer does not. */
const hasOutdatedPeers = ({ revision, spec, gossip }: ReadonlyState): boolean =>
  isCurrent(revision, spec) && liveMembers(gossip).some(({ meta }) => !isCurrent(meta.revision, spec));

/** The record that this node should write now, or null if it has nothing to add. */
function recordToWrite(state: Writable<'release' | 'calls'>, hasProof: boolean, step: Step): ReleaseRecord | null {
  const { record, stored } = state.release;
  const known = record ?? EMPTY_RECORD;
  const judged = withNewVerdicts(state.spec, known, recordTimeMs(state, step));
  if (judged !== null && (hasProof || state.release.watch?.isWatcher || isPoller(state))) return judged;
  if (state.spec.desired === 0) return recordAtZero(state, known, step);
  if (hasProof) return withProof(state, known, step);
  // These changes are independent. Each gets a write of its own.
  return (
    withBrokenSubnets(state, known, false) ??
    withAwakeVersion(state, known) ??
    withReportedStarts(state, known, step) ??
    withTrial(state, known, step) ??
    withVacatedSlot(state, known, step) ??
    rolloutToWrite(state, known, step) ??
    withReportedPins(state, known) ??
    (stored?.isLost === true ? record : null)
  );
}

function recordAtZero(state: Writable<'release'>, known: ReleaseRecord, step: Step): ReleaseRecord | null {
  const { spec } = state;
  const { proven } = known;
  // A new node has the initial size of the spec until it has read the size record. If that size is zero, the node would
  // wrongly record that the cluster has scaled to zero.
  if (isSizeOutdated(state)) return null;
  const ended = rolloutToWrite(state, known, step);
  if (ended !== null) return ended;
  // The next start repeats a trial, but not a rollout that has failed.
  const trial = hasFailedRollout(wantedRevision(spec), spec, known) ? known.trial : null;
  // Tasks can wait for a fix, so their cluster always starts from zero with the newest version.
  if (runsOnlyTasks(spec)) return withoutVersions(known, trial);
  return proven === null || proven.isDormant ? null : { ...known, proven: { ...proven, isDormant: true }, trial };
}

/** Forgets the proven version, because the cluster must not return to it later. */
const withoutVersions = (known: ReleaseRecord, trial: ReleaseRecord['trial'] = null): ReleaseRecord | null =>
  known.proven === null
    ? null
    : { ...known, ...EMPTY_RECORD, earlier: undefined, trial, forgotten: known.proven.revision };

function withProof(state: ReadonlyState, known: ReleaseRecord, step: Step): ReleaseRecord {
  const { spec } = state;
  const noted = withBrokenSubnets(state, known, true) ?? known;
  // A proof without its rollout would end the deployment.
  const startsRollout = lacksRollout(spec, known) && !isForNewerSpec(spec, known);
  const started = startsRollout ? advanceRollout(spec, noted, startEvent(state, step), step.wallMs) : noted;
  return { ...withAccepted(spec, started, { ...describeOwnVersion(state, step), ...pinsOfProof(state) }), trial: null };
}

function withBrokenSubnets(state: ReadonlyState, known: ReleaseRecord, hasProof: boolean): ReleaseRecord | null {
  const brokenSubnets = changedBrokenSubnets(state, hasProof);
  return brokenSubnets && { ...known, brokenSubnets };
}

function withAwakeVersion(state: ReadonlyState, known: ReleaseRecord): ReleaseRecord | null {
  const isServing = state.phase === 'serving' && state.meta.workload === 'healthy' && !isSizeOutdated(state);
  return known.proven?.isDormant && isServing ? { ...known, proven: { ...known.proven, isDormant: false } } : null;
}

function withTrial(state: Writable<'release'>, known: ReleaseRecord, step: Step): ReleaseRecord | null {
  if (state.phase !== 'serving') return null;
  if (isRollbackDue(state, step) && releaseState(state.spec, known).state === 'failed') {
    // Lost nodes must not get the version during its next trial.
    const noted = withFailedStarts(known, (one) => (isProofOf(state.spec, one) ? step.wallMs : one.failedStartMs));
    return { ...(noted ?? known), trial: null };
  }
  const trial = trialToReport(state, step);
  return trial && { ...known, trial };
}

function describeOwnVersion({ revision, spec, identity, release }: ReadonlyState, step: Step): JudgedVersion {
  const { templateId, templateVersion, templateDigest = null, rootVolume, pools } = spec.launch;
  const { instanceType, subnetId } = identity;
  // A node with an earlier machine image can stand for the spec's template: see release/drift.ts.
  const hasTemplate = (identity.templateDigest ?? null) === templateDigest;
  const isRollback = standingVersion(spec, release.record) !== undefined || hasFailedAsRestored(spec, release.record);
  return {
    revision,
    templateId,
    // The identity has version 0 if the instance's launch tag is missing.
    templateVersion: (hasTemplate && identity.templateVersion) || templateVersion,
    templateDigest,
    ...(rootVolume && { rootVolume }),
    instanceTypes: [...new Set(pools.map((pool) => pool.instanceType))],
    subnets: subnetsOf(pools),
    ...(subnetId == null ? {} : { pool: { instanceType, subnetId } }),
    workloads: storedWorkloads(spec),
    ...(isRollback && { isRollback }),
    verdict: spec.deployment?.bakeTimeMs && needsRollout(spec, release.record) ? 'baking' : 'good',
    deployedMs: activeRollout(spec, release.record)?.startedMs ?? wallMs(spec.changedMs ?? step.wallMs),
    instanceId: identity.id,
    atMs: step.wallMs,
  };
}

/** If the polling interval has passed, starts the next one, and returns whether this node should read the record. */
function takePollTurn(state: Writable<'release'>, step: Step): boolean {
  const { release, timings, spec } = state;
  const verdict = releaseState(spec, release.record).state;
  const { phase } = rolloutState(spec, release.record);
  const isOpen = verdict === 'pending' || (phase !== 'none' && phase !== 'ended');
  const intervalMs = isOpen ? timings.recheckMs : timings.specPollMs;
  if (step.scheduleIfFuture(after(release.lastPollMs, intervalMs))) return false;
  release.lastPollMs = step.nowMs;
  step.wakeIn(intervalMs);
  return isOpen || verdict === 'failed' || isPoller(state);
}

function readRecord(state: Writable<'calls'>, step: Step): void {
  const { bucket, version } = state.spec;
  const call = { op: 'readRelease', bucket } as const;
  sendCall(state, 'release', call, (node, outcome, later) => handleRead(node, version, outcome, later), step);
}

function handleRead(
  state: Writable<'release' | 'update' | 'replicas' | 'awsClock'>,
  specVersion: number,
  outcome: Outcome<'readRelease'>,
  step: Step,
): void {
  const { release } = state;
  if (!outcome.ok) {
    release.retryMs = step.wakeIn(state.timings.proofPollMs);
    return;
  }
  noteAwsTime(state, outcome.value, step);
  release.readAtSpecVersion = specVersion;
  const record = parseReleaseOrNull(outcome.value);
  release.stored = { etag: outcome.value?.etag ?? null, isLost: record === null };
  if (record !== null) adoptRecord(state, record, step);
  else if (release.record !== null) step.log('warn', 'release-record-lost', {});
}

function writeRecord(state: Writable<'calls'>, record: ReleaseRecord, etag: string | null, step: Step): void {
  const call = { op: 'writeRelease', bucket: state.spec.bucket, body: releaseText(record), etag } as const;
  sendCall(state, 'release', call, (node, outcome, later) => handleWrite(node, record, outcome, later), step);
}

function handleWrite(
  state: Writable<'release' | 'update' | 'replicas'>,
  record: ReleaseRecord,
  outcome: Outcome<'writeRelease'>,
  step: Step,
): void {
  const { release } = state;
  // After a conflict or a lost response, the node reads the record before it decides again.
  release.stored = outcome.ok ? { etag: outcome.value.etag, isLost: false } : null;
  if (outcome.ok) adoptRecord(state, record, step);
  else if (outcome.error.kind !== 'conflict') release.retryMs = step.wakeIn(state.timings.proofPollMs);
  // If a version fails on all nodes at once, all of them report that. Without a random delay, they would collide again.
  else if (release.watch?.failure)
    release.retryMs = step.wakeIn(randomInt(step.rng, specReadSpreadMs(state.spec.desired) + 1));
}

function adoptRecord(state: Writable<'release' | 'update' | 'replicas'>, record: ReleaseRecord, step: Step): void {
  const previous = releaseState(state.spec, state.release.record);
  const current = releaseState(state.spec, record);
  state.release.record = record;
  state.replicas.isLayoutStale = true;
  if (current.state === previous.state) return;
  if (current.state === 'failed') {
    const { revision, reason, check, instanceId } = current.trial;
    step.log('error', 'version-failed', { revision, reason, check, instance: instanceId });
    return;
  }
  if (current.state === 'proven') {
    step.log('info', 'version-proven', { revision: current.version.revision, instance: current.version.instanceId });
  }
  // Another node has shown that the version works after all, or a rollback gets its next trial.
  if (state.update?.isHalted && (current.state === 'proven' || previous.state === 'failed')) state.update = null;
}

/**
 * Returns the release record's list of broken subnets (release/subnets.ts) after this node's changes, or null if it has
 * none. A failure counts against a subnet only once the same version works elsewhere.
 *
 * @param hasProof whether this node is about to record the proof of the spec's version
 */
function changedBrokenSubnets(state: ReadonlyState, hasProof: boolean): readonly BrokenSubnet[] | null {
  const { spec, identity, update, meta } = state;
  const { record } = state.release;
  const known = record?.brokenSubnets ?? [];
  const zone = hasProof ? lastTrial(spec, record)?.firstFailure?.zone : update?.failedZone;
  if (zone === undefined || zone === identity.zone) {
    const others = known.filter(({ subnetId }) => subnetId !== identity.subnetId);
    return meta.workload === 'healthy' && others.length < known.length ? others : null;
  }
  const added = addedSubnets(spec, record).find((subnet) => subnet.zone === zone);
  const isProven = hasProof || releaseState(spec, record).state === 'proven';
  const works = liveMembers(state.gossip).some((one) => one.meta.zone === zone && one.meta.workload === 'healthy');
  if (added === undefined || !isProven || works || known.some(({ subnetId }) => subnetId === added.subnetId))
    return null;
  const inSpec = known.filter(({ subnetId }) => spec.launch.pools.some((pool) => pool.subnetId === subnetId));
  return [...inSpec, { subnetId: added.subnetId, specVersion: spec.version }];
}
