/**
 * This node's part in the rollout of a version with a bake time or alarms (release/rollout.ts). Two nodes, the watchers,
 * read the alarms and keep the bake time. Each node with the version reports its own failures (late-failures.ts).
 * release.ts writes what this file decides, on condition that the record has not changed.
 */
import type { Outcome } from '../../cloud/calls.js';
import { liveMembers } from '../../gossip/gossip.js';
import type { Member } from '../../gossip/member.js';
import { isProofOf, type ReleaseRecord, releaseState, type Trial } from '../../release/record.js';
import {
  activeRollout,
  currentRollout,
  failRollout,
  isForNewerSpec,
  isWatched,
  newRollout,
} from '../../release/rollout.js';
import { MAX_LINE_LENGTH, type Rollout } from '../../release/rollout-format.js';
import { rendezvousRank } from '../../rng.js';
import { findNodes, isLiveNode } from '../../slots/nodes.js';
import { isCurrent, wantedRevision } from '../../spec/revision.js';
import { slotsOf } from '../../spec/spec.js';
import { after, type WallMs, wallMs } from '../../time.js';
import type { ReadonlyState, Writable } from '../access.js';
import { awsTimeMs } from '../aws-time.js';
import { isCallPending, sendCall } from '../calls.js';
import { isCanary } from '../health/canary-state.js';
import { runsEverywhere } from '../replicas/reported-replicas.js';
import type { Step } from '../step.js';
import { judgeFailures, trackFailures, withFailure } from './late-failures.js';
import { RolloutWatch } from './rollout-state.js';
import { type Finding, fetchLogTail } from './trial.js';

/** With a second watcher, a node that cannot reach CloudWatch or S3 delays nothing. */
const WATCHERS = 2;

/** Makes the calls of a watcher, and follows the health of this node's workloads. */
export function watchRollout(state: Writable<'release' | 'calls' | 'update'>, step: Step): void {
  const { spec, release } = state;
  const last = release.record?.rollout;
  if (!isWatched(spec) && (last === undefined || last.isPast === true)) {
    release.watch = null;
    return;
  }
  const rollout = activeRollout(spec, release.record);
  const key = rollout === null ? `spec ${spec.version}` : `${rollout.revision} ${rollout.startedMs}`;
  if (release.watch?.key !== key) release.watch = new RolloutWatch(key);
  const { watch } = release;
  const isProven = rollout !== null && isProofOf(spec, release.record?.proven);
  const isJudged = isProven && state.phase === 'serving' && isCurrent(state.revision, spec);
  watch.failure = isJudged && !release.isOnTrial && !isCanary(state) ? trackFailures(state, watch, step) : null;
  // A sick replacement can halt an update, and nobody would resume it while the deployment waits.
  if (isProven && state.update?.isHalted && !watch.hasResumedUpdate) {
    watch.hasResumedUpdate = true;
    state.update = null;
    step.wakeIn(state.timings.recheckMs);
  }
  if (state.phase === 'checking' || step.scheduleIfFuture(watch.dueMs)) return;
  watch.dueMs = step.wakeIn(rollout === null ? state.timings.specPollMs : state.timings.recheckMs);
  watch.isWatcher = isWatcher(state);
  if (!watch.isWatcher || rollout === null) return;
  if (alarmsOf(state, rollout).length > 0) readAlarms(state, watch, alarmsOf(state, rollout), step);
  watch.listedIds = null;
  if (isProven && !hasOutdatedMember(state) && hasSlotWithoutMember(state)) listNodes(state, watch, step);
}

/** Nodes with the spec's version come first, because the others may run a release that knows no rollouts. */
function isWatcher({ gossip, spec, identity }: ReadonlyState): boolean {
  const alive = liveMembers(gossip).filter(({ status }) => status === 'alive');
  const current = alive.filter(({ meta }) => isCurrent(meta.revision, spec));
  const ids = (current.length > 0 ? current : alive).map(({ id }) => id);
  const rank = rendezvousRank('rollout', ids, identity.id, WATCHERS);
  return rank >= 0 && rank < WATCHERS;
}

const alarmsOf = ({ spec }: ReadonlyState, { isFirst }: Rollout): readonly string[] =>
  isFirst ? [] : (spec.deployment?.alarms ?? []);

function readAlarms(state: Writable<'calls'>, watch: RolloutWatch, names: readonly string[], step: Step): void {
  if (isCallPending(state, 'alarms')) return;
  const atMs = awsTimeMs(state, step);
  const handle = (_: unknown, outcome: Outcome<'readAlarms'>, later: Step): void => {
    watch.alarms = outcome.ok ? { names, found: outcome.value, atMs } : null;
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
  const { spec } = state;
  const { watch } = state.release;
  if (watch === null || isForNewerSpec(spec, record)) return null;
  const nowMs = wallMs(Math.round(awsTimeMs(state, step)));
  const changed = (rollout: Rollout | null): ReleaseRecord | null =>
    rollout && { ...record, rollout: { ...rollout, specVersion: spec.version } };
  const rollout = activeRollout(spec, record);
  if (rollout === null) return watch.isWatcher ? changed(nextRollout(state, record, nowMs)) : null;

  const fail = (finding: Finding, failed: Rollout): ReleaseRecord | null => {
    const log = finding.workload === null ? [] : fetchLogTail(state, finding.workload, step);
    const reason = finding.reason.slice(0, MAX_LINE_LENGTH);
    const facts = { revision: wantedRevision(spec), specVersion: spec.version, atMs: nowMs };
    const trial: Trial | null = log && { ...facts, ...finding, reason, log };
    return trial && failRollout(spec, record, { ...failed, specVersion: spec.version }, trial);
  };
  const judged = watch.isWatcher ? withAlarms(state, watch, rollout, step) : rollout;
  const alarm = watch.isWatcher ? findFiringAlarm(state, watch, judged) : undefined;
  if (alarm !== undefined) {
    const reason = `The alarm ${alarm.name} fired. ${alarm.reason}`.trimEnd();
    return fail({ ...WITHOUT_NODE, reason }, { ...judged, alarm: alarm.name });
  }
  if (!isProofOf(spec, record.proven)) return judged === rollout ? null : changed(judged);
  const reported = (watch.failure && withFailure(judged, watch.failure)) ?? judged;
  const finding = (watch.failure && judgeFailures(state, reported, watch.failure)) ?? explainSecondHalt(state, watch);
  if (finding !== null) return fail(finding, reported);
  const next = watch.isWatcher && reported === judged ? withBakeTime(state, watch, judged, nowMs) : reported;
  return next === rollout ? null : changed(next);
}

const WITHOUT_NODE = { hasFailed: true, workload: null, check: null, instanceId: null } as const;

/** Starts the rollout of a new version, or notes that the spec has left the version of the last one. */
function nextRollout(state: ReadonlyState, record: ReleaseRecord, nowMs: WallMs): Rollout | null {
  const { spec } = state;
  const started =
    releaseState(spec, record).state === 'pending' ? newRollout(spec, record, servesOtherVersion(state), nowMs) : null;
  const { rollout: last } = record;
  if (started !== null || last === undefined || last.isPast === true) return started;
  return currentRollout(spec, record) === null ? { ...last, isPast: true } : null;
}

export const servesOtherVersion = ({ gossip, spec }: ReadonlyState): boolean =>
  liveMembers(gossip).some(({ meta }) => meta.workload === 'healthy' && !isCurrent(meta.revision, spec));

/** Replacements that do not boot cannot report that, so the outdated node that launched them does. */
function explainSecondHalt({ update, identity }: ReadonlyState, watch: RolloutWatch): Finding | null {
  if (update?.isHalted !== true || !watch.hasResumedUpdate) return null;
  const reason = `Several nodes with this version did not become healthy in place of ${identity.id}.`;
  return { ...WITHOUT_NODE, reason, instanceId: update.replacementId };
}

/** Notes the alarms that do not count, and why none can be read. Returns the same object if nothing has changed. */
function withAlarms(state: ReadonlyState, { alarms, alarmError }: RolloutWatch, rollout: Rollout, step: Step): Rollout {
  if (alarms === null) {
    const isLasting = alarmError !== null && step.nowMs - alarmError.sinceMs >= state.timings.brokenMs;
    if (!isLasting || rollout.alarmError !== undefined) return rollout;
    return { ...rollout, alarmError: alarmError.text.slice(0, MAX_LINE_LENGTH) };
  }
  const { names, found } = alarms;
  // Such an alarm stays ignored if it clears. The former version still serves, and can make it fire again.
  const earlier = found.filter(({ isFiring, sinceMs }) => isFiring && sinceMs <= rollout.startedMs);
  const ignoredAlarms = names.filter(
    (name) => rollout.ignoredAlarms.includes(name) || earlier.some((alarm) => alarm.name === name),
  );
  const missingAlarms = names.filter((name) => !found.some((alarm) => alarm.name === name));
  const { alarmError: recorded, ...readable } = rollout;
  const isKnown =
    `${ignoredAlarms}` === `${rollout.ignoredAlarms}` && `${missingAlarms}` === `${rollout.missingAlarms}`;
  // The watchers read at different times, so only a new response may overrule what the other one has written.
  const isNew = awsTimeMs(state, step) - alarms.atMs < state.timings.proofPollMs;
  const addsIgnored = ignoredAlarms.some((name) => !rollout.ignoredAlarms.includes(name));
  if (!addsIgnored && (!isNew || (isKnown && recorded === undefined))) return rollout;
  return { ...readable, ignoredAlarms, missingAlarms };
}

function findFiringAlarm(state: ReadonlyState, { alarms }: RolloutWatch, rollout: Rollout) {
  const counts = (name: string): boolean =>
    alarmsOf(state, rollout).includes(name) && !rollout.ignoredAlarms.includes(name);
  return alarms?.found.find(({ name, isFiring }) => isFiring && counts(name));
}

/** Starts, resets, or ends the bake time. Returns the same object if nothing has changed. */
function withBakeTime(state: ReadonlyState, watch: RolloutWatch, rollout: Rollout, nowMs: WallMs): Rollout {
  const { bakingSinceMs, ...replacing } = rollout;
  if (hasOutdatedMember(state)) return bakingSinceMs === undefined ? rollout : replacing;
  if (bakingSinceMs === undefined) {
    return servesEverywhere(state, watch, rollout) ? { ...rollout, bakingSinceMs: nowMs } : rollout;
  }
  // An alarm can fire in the last second, and one that cannot be read may be firing.
  const endMs = after(bakingSinceMs, state.spec.deployment?.bakeTimeMs ?? 0);
  const checkedMs = alarmsOf(state, rollout).length === 0 ? nowMs : (watch.alarms?.atMs ?? 0);
  if (checkedMs < endMs || !servesEverywhere(state, watch, rollout)) return rollout;
  return { ...rollout, result: 'baked', endedMs: nowMs };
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
