/**
 * Writes tags on the node's own instance, for readers that cannot reach its agent: the reconciler and the command line.
 * EC2 rate-limits these calls per account, so the node writes rarely.
 */

import { type CloudError, isDenied, type Outcome } from '../../cloud/calls.ts';
import {
  aliveMembersTag,
  drainTag,
  FAILED_PULL,
  FAILED_WORKER,
  failedCheckTag,
  MAX_TAG_LENGTH,
  TAG,
} from '../../cloud/tags.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import { parseAnswers } from '../../relay/recent.ts';
import { hasFailedRollout } from '../../release/rollout.ts';
import { digestOf } from '../../spec/revision.ts';
import { runsTasks } from '../../spec/spec.ts';
import { after } from '../../time.ts';
import { HOUR_MS, MINUTE_MS } from '../../units.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { isCallPending, sendAndForget, sendCall } from '../calls.ts';
import { isInLaunchLoop, longTasksTag } from '../drain/long-tasks.ts';
import { isCanary } from '../health/canary-state.ts';
import { workloadHealth } from '../health/workload-health.ts';
import { LONG_AGO, type Step } from '../step.ts';
import type { OwnTag } from './tag-state.ts';

/** A denied write fails until the permissions change, so earlier retries would only use up the rate limit. */
const DENIED_RETRY_MS = HOUR_MS;
/** The phase matters more than the other tags, so a failed write is retried soon. */
const PHASE_RETRY_MS = 2_000;
/** A blocked disruption is reported only after this time, so that a brief block costs no writes of the tag. */
const REPORT_BLOCK_AFTER_MS = 30_000;
/** A denied launch stays in its tag for this long, so that three runs of the reconciler see it. */
const LAUNCH_DENIED_RETENTION_MS = 15 * MINUTE_MS;
/** This many exits in a row are a crash loop. A workload that exits at once reaches it after 16 s of restart delays. */
export const CRASH_LOOP_EXITS = 5;
/**
 * The time between two writes of a measurement, as multiples of `tagIntervalMs`. Measurements change all the time, and
 * AWS Config charges for each change of an instance's tags.
 */
const MEASUREMENT_INTERVALS = { important: 5, routine: 15 } as const;
const MEASUREMENTS: ReadonlySet<OwnTag> = new Set(['load', 'answers']);

/** Brings the tags up to date, except `load` and `repair`, which their own controllers write. */
export function reconcileOwnTags(
  state: Writable<'phaseTag' | 'release' | 'partition' | 'launchDenied' | 'calls'>,
  step: Step,
): void {
  writeBlockedDisruption(state, step);
  writeOwnTag(state, 'aliveMembers', detectPartition(state, step), step);
  expireLaunchDenial(state, step);
  writeOwnTag(state, 'launchDenied', state.launchDenied?.code ?? '', step);
  writeOwnTag(state, 'crashLoop', crashLoopingWorkloads(state), step);
  writeOwnTag(state, 'longTasks', longTasksTag(state, step), step);
  const answers = relayFigures(state);
  if (answers !== state.ownTags.answers.written) {
    writeMeasurement(state, 'answers', answers, hasRelayNews(state.ownTags.answers.written, answers), step);
  }
  // A node that ends keeps this tag, which tells later launches that it failed in its zone.
  if (state.leaving === null) writeOwnTag(state, 'failedCheck', describeFailure(state, step), step);
  reportRejectedVersion(state, step);
  writePhase(state, step);
}

/**
 * A node whose version has failed its rollout stays on trial, and writes no phase. Its version without a failing check
 * shows that it works, so that it does not count against its zone: see slots/pool-facts.ts.
 */
function reportRejectedVersion(state: Writable<'release' | 'calls'>, step: Step): void {
  const { release, revision, spec, phaseTag, identity } = state;
  if (release.hasReportedVersion || !release.isOnTrial || phaseTag.wanted !== null) return;
  if (workloadHealth(state) !== 'healthy' || !hasFailedRollout(revision, spec, release.record)) return;
  release.hasReportedVersion = true;
  sendAndForget(state, { op: 'tagNode', instanceId: identity.id, tags: { [TAG.workloads]: digestOf(revision) } }, step);
}

function writeBlockedDisruption(state: Writable<'calls'>, step: Step): void {
  const { blockedDisruption: blocked, phaseTag } = state;
  if (blocked !== null && !step.scheduleIfFuture(after(blocked.sinceMs, REPORT_BLOCK_AFTER_MS))) {
    writeOwnTag(state, 'blockedDisruption', `${blocked.type}: ${blocked.reason}`.slice(0, MAX_TAG_LENGTH), step);
    return;
  }
  // The reconciler spares a node that postpones its drain or is draining, so one of the two tags must always say so.
  const isDrainUnreported = phaseTag.wanted === 'draining' && phaseTag.written !== 'draining';
  if (!isDrainUnreported) writeOwnTag(state, 'blockedDisruption', '', step);
}

/** Like {@link writeOwnTag}, but waits longer if the change is not important. */
export function writeMeasurement(
  state: Writable<'calls'>,
  tag: OwnTag,
  value: string,
  isImportant: boolean,
  step: Step,
): void {
  const { written, dueMs, lastWriteFailed } = state.ownTags[tag];
  if (value === written) return;
  // `dueMs` already includes the interval for important changes.
  const extraDelayMs = (MEASUREMENT_INTERVALS.routine - MEASUREMENT_INTERVALS.important) * state.timings.tagIntervalMs;
  const isRoutine = !isImportant && !lastWriteFailed && value !== '' && written !== '';
  if (isRoutine && step.scheduleIfFuture(after(dueMs, extraDelayMs))) return;
  writeOwnTag(state, tag, value, step);
}

/** Writes a tag if its value has changed and a write is due. Nothing is queued, so callers must call this again. */
export function writeOwnTag(state: Writable<'calls'>, tag: OwnTag, value: string, step: Step): void {
  const { written, dueMs, lastWriteFailed } = state.ownTags[tag];
  if (value === written) return;
  // Wait for the first write of the phase, which clears these tags, because two calls could arrive in the wrong order.
  // The exception is a node that has never been healthy. It writes no phase, but must still report its failing check.
  // If it served under an earlier agent process, it must also report its repair and what delays that. In a launch loop,
  // it reports its tasks.
  const reportsProblem =
    tag === 'failedCheck' ||
    ((tag === 'repair' || tag === 'blockedDisruption') && state.repair.hasServedBefore) ||
    (tag === 'longTasks' && isInLaunchLoop(state));
  const isExempt = reportsProblem && state.phaseTag.wanted === null;
  if (state.phaseTag.written === null && !isExempt) return;
  if ((value !== '' || lastWriteFailed) && step.scheduleIfFuture(dueMs)) return;
  const purpose = `tag ${tag}`;
  if (isCallPending(state, purpose)) return;
  // Without its version, the failure of a node that never writes a phase would count against its zone.
  const version = isExempt && tag === 'failedCheck' && { [TAG.workloads]: digestOf(state.revision) };
  const call = { op: 'tagNode', instanceId: state.identity.id, tags: { [TAG[tag]]: value, ...version } } as const;
  sendCall(state, purpose, call, (node, outcome, later) => handleTagWrite(node, tag, value, outcome, later), step);
}

function handleTagWrite(state: Writable<'ownTags'>, tag: OwnTag, value: string, outcome: Outcome, step: Step): void {
  const isTagDenied = !outcome.ok && outcome.error.kind === 'configuration';
  const intervals = outcome.ok && MEASUREMENTS.has(tag) ? MEASUREMENT_INTERVALS.important : 1;
  state.ownTags[tag] = {
    written: outcome.ok ? value : state.ownTags[tag].written,
    dueMs: after(step.nowMs, isTagDenied ? DENIED_RETRY_MS : intervals * state.timings.tagIntervalMs),
    lastWriteFailed: !outcome.ok,
  };
}

/** Writes the node's phase to the tag `synkti:state`. A node counts as serving only once it is healthy. */
function writePhase(state: Writable<'phaseTag' | 'calls'>, step: Step): void {
  // The reconciler ends a node that has not served by the boot timeout, which can fall into the test of a canary.
  const isHealthy = isCanary(state) ? state.release.passingSinceMs !== null : state.meta.workload === 'healthy';
  const isServing = state.phase === 'serving' && isHealthy;
  if (isServing && state.phaseTag.wanted !== 'serving')
    state.phaseTag = { ...state.phaseTag, wanted: 'serving', hasServed: true };
  // One denied tag fails the whole call. The retry then leaves the others out, because the phase matters most.
  const { wanted, written, dueMs, omitsOtherTags } = state.phaseTag;
  if (wanted === null || wanted === written || step.scheduleIfFuture(dueMs) || isCallPending(state, 'tag')) return;
  const tags: Record<string, string> = { [TAG.state]: wanted };
  if (written === null && !omitsOtherTags) {
    // An earlier agent process on this instance may have left tags that are out of date.
    // An instance has room for only 50 tags, and no node needs both `answers` and `longTasks`.
    const unused = runsTasks(state.spec) ? 'answers' : 'longTasks';
    for (const [tag, { written: value }] of Object.entries(state.ownTags)) {
      if (value === '' && tag !== unused) tags[TAG[tag as OwnTag]] = '';
    }
    tags[TAG.workloads] = digestOf(state.revision);
  }
  const { leaving, spec, interruption, phaseTag } = state;
  const isNewDrain = leaving !== null && (written === null || written === 'serving');
  if (isNewDrain && !omitsOtherTags) {
    const wasWarned =
      leaving.cause === 'superseded' && spec.policy.rebalance === 'replace' && interruption.risk?.cause === 'rebalance';
    // A node that served before its agent restarted has shown that its zone works.
    const hasServed = phaseTag.hasServed || state.repair.hasServedBefore;
    tags[TAG.drain] = drainTag({ ...leaving, hasServed, wasWarned });
  }
  const onResponse = (node: Writable<'phaseTag'>, outcome: Outcome, { nowMs }: Step): void => {
    const { phaseTag } = node;
    node.phaseTag = outcome.ok
      ? { ...phaseTag, written: wanted }
      : { ...phaseTag, dueMs: after(nowMs, PHASE_RETRY_MS), omitsOtherTags: outcome.error.kind === 'configuration' };
  };
  sendCall(state, 'tag', { op: 'tagNode', instanceId: state.identity.id, tags }, onResponse, step);
}

/**
 * Detects a network partition, and returns the value for the tag `aliveMembers`. Only the node knows how many peers it
 * reaches, and only EC2 knows how many exist. If the node reaches at most half of the slots for a while, it therefore
 * reports the number of live members that are not draining, including itself, and the reconciler compares the two.
 */
function detectPartition(state: Writable<'partition'>, step: Step): string {
  const { spec, timings, partition } = state;
  const reachable = liveMembers(state.gossip).filter(({ meta }) => meta.leaving === null).length;
  const isIsolated = spec.desired > 1 && 2 * reachable <= spec.desired;
  const isolatedSinceMs = isIsolated ? (partition.isolatedSinceMs ?? step.nowMs) : null;
  const detected =
    isolatedSinceMs !== null && !step.scheduleIfFuture(after(isolatedSinceMs, timings.partitionSettleMs));
  if (detected !== partition.detected) {
    const fields = { aliveMembers: isIsolated ? reachable : null, slots: spec.desired };
    step.log(detected ? 'warn' : 'info', detected ? 'partition-detected' : 'partition-ended', fields);
  }
  state.partition = { isolatedSinceMs, detected };
  if (!detected) return '';
  // The report expires after two to three periods. Its expiry time, and thus the tag, changes once per period.
  const periodMs = 2 * timings.partitionRecheckMs;
  return aliveMembersTag(reachable, after(step.wallMs, 3 * periodMs - (step.wallMs % periodMs)));
}

/**
 * The names of the workloads in a crash loop, so that `synkti status` shows them and the reconciler raises an alarm.
 * The agent keeps restarting them, with increasing delays.
 */
function crashLoopingWorkloads({ workloads }: ReadonlyState): string {
  let names = '';
  for (const [name, { status }] of workloads) if ((status.exits ?? 0) >= CRASH_LOOP_EXITS) names += ` ${name}`;
  // Drops the leading space, and stays well below EC2's limit.
  return names.slice(1, 200);
}

/** Readers take this tag as a failure of the node, so it names a full disk or a failed canary only while a workload fails. */
function describeFailure(state: ReadonlyState, step: Step): string {
  const check = firstFailedCheck(state, step);
  const { fullDisk } = state;
  const hasCanaryFailed = state.repair.shared.pauseEndMs !== LONG_AGO;
  if (check === '' && ((fullDisk === null && !hasCanaryFailed) || workloadHealth(state) !== 'unhealthy')) return '';
  return failedCheckTag({ check, fullDisk, hasCanaryFailed });
}

/** A node registers with the load balancer only when it is healthy, so only its agent knows why it is not. */
function firstFailedCheck({ workloads, timings }: ReadonlyState, step: Step): string {
  let worker = '';
  for (const { status, isRestartable, unhealthySinceMs } of workloads.values()) {
    // A container that has no image is never checked.
    const lacksImage = status.health !== 'healthy' && status.lastExit?.includes(FAILED_PULL) === true;
    const reason = lacksImage ? status.lastExit : status.failedCheck;
    if (reason) return reason;
    // The task worker has no health check. It retries by itself, so a short failure is not worth a tag.
    const isWorkerDown = !isRestartable && status.health === 'unhealthy' && unhealthySinceMs !== null;
    if (isWorkerDown && !step.scheduleIfFuture(after(unhealthySinceMs, timings.brokenMs))) worker = FAILED_WORKER;
  }
  return worker;
}

/** An answer relay's recent figures. Only its agent knows them, and the reconciler turns them into metrics. */
function relayFigures({ workloads }: ReadonlyState): string {
  for (const { status } of workloads.values()) if (status.answers) return status.answers;
  return '';
}

/** True if more answers were interrupted or refused than the tag says, affinity has paused or resumed, or its hit rate is new. */
function hasRelayNews(writtenValue: string, currentValue: string): boolean {
  const [written, current] = [parseAnswers(writtenValue), parseAnswers(currentValue)];
  if (written?.detour !== current?.detour || (!written?.promptTokens && current?.promptTokens)) return true;
  return (['interrupted', 'refused'] as const).some((field) => (written?.[field] ?? 0) < (current?.[field] ?? 0));
}

/**
 * Records whether EC2 denied a launch that this node requested. EC2 may deny launches to the nodes but allow them to
 * the fallback functions, whose role has fewer conditions. The cluster then recovers slowly, so the node writes the
 * error code to a tag, and the reconciler raises an alarm.
 *
 * @param error null if the launch succeeded
 */
export function trackLaunchDenial(state: Writable<'launchDenied'>, error: CloudError | null, step: Step): void {
  if (error === null) state.launchDenied = null;
  else if (isDenied(error)) state.launchDenied = { code: error.code, atMs: step.nowMs };
}

function expireLaunchDenial(state: Writable<'launchDenied'>, step: Step): void {
  if (state.launchDenied === null) return;
  if (!step.scheduleIfFuture(after(state.launchDenied.atMs, LAUNCH_DENIED_RETENTION_MS))) state.launchDenied = null;
}
