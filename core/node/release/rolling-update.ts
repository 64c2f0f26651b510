/**
 * Replaces outdated nodes without reducing the number of serving nodes, unless their version is rejected (rejected.ts)
 * or they make room in a full quota (room.ts). When every slot serves, the outdated node
 * in the lowest slot launches its replacement, or a batch of them (batch.ts). Once that is healthy, the old node drains as
 * `superseded` (interruption.ts), and the next slot follows. Unhealthy nodes go first, so that an update can repair
 * them, and together once the version is proven (recovery.ts). Each node runs the safety check before it starts its part.
 *
 * The first replacement counts as healthy only when its version has proved itself: see release.ts. If the version
 * fails, or a replacement does not become healthy in time, the replacement drains, and the update halts until the spec
 * changes again, unless it is a rollback (rollback.ts). A zone can be the cause too, so the first such replacement is
 * followed by one in another zone.
 */

import { STALE_VIEW_MS } from '../../gossip/gossip.ts';
import type { Member } from '../../gossip/member.ts';
import { releaseState } from '../../release/record.ts';
import { trialTimeoutMs } from '../../spec/policy.ts';
import { isCurrent, wantedRevision } from '../../spec/revision.ts';
import { slotsOf } from '../../spec/spec.ts';
import { after, NEVER } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import type { RollingUpdate } from '../drain/disruption-state.ts';
import { type LeaveFields, leave } from '../drain/draining.ts';
import { replacementSettledMs } from '../drain/interruption.ts';
import { blockDisruption, isDisruptionAllowed } from '../drain/safety.ts';
import { isCanary } from '../health/canary-state.ts';
import { isBroken, workloadHealth } from '../health/workload-health.ts';
import { launchOwnReplacement } from '../launch/own-replacement.ts';
import { haltUpdate } from '../launch/provisioning.ts';
import { hasOtherZoneToTry } from '../launch/zones.ts';
import { everySlotServes, findReplacement, hasWorkingPredecessor, predecessors } from '../peers/membership.ts';
import { requestedReplicas } from '../replicas/replica-layout.ts';
import type { Step } from '../step.ts';
import { batchSize, isBatchFull, mustWaitForPeers, releaseObsoleteReplacement, shrinkRefusedBatch } from './batch.ts';
import { recoveryOf } from './recovery.ts';
import { drainsBeforeReplacement, goesFirst } from './rejected.ts';
import { isRollbackDue } from './rollback.ts';
import { makeRoom } from './room.ts';

/** Carries out this node's part in a rolling update, if the node is outdated. */
export function reconcileUpdate(
  state: Writable<
    'update' | 'release' | 'postponement' | 'batch' | 'unhealthySinceMs' | 'blockedDisruption' | LeaveFields
  >,
  step: Step,
): void {
  if (state.meta.workload === 'healthy') state.unhealthySinceMs = null;
  else state.unhealthySinceMs ??= step.nowMs;
  // A node that has been frozen would make way for an older node that has ended meanwhile.
  const { wokenMs } = state.gossip;
  if (wokenMs !== null && predecessors(state).length > 0 && step.scheduleIfFuture(after(wokenMs, STALE_VIEW_MS)))
    return;
  shrinkRefusedBatch(state, step);
  if (drainsBeforeReplacement(state, step)) leave(state, 'update', null, step);
  if (isCurrent(state.revision, state.spec)) {
    state.release.cameInPlace = state.spec.deployment?.replacesInPlace === true;
    releaseObsoleteReplacement(state);
    // After a rollback, the replacement that the update has postponed is no longer needed.
    if (state.update !== null) state.postponement = null;
    state.update = null;
    if (makesWayForSecondTrial(state) || cannotTakeOver(state, step)) leave(state, 'surplus', null, step);
    return;
  }
  // A canary reports `starting` and so looks broken, but must first take over or leave.
  if (isCanary(state)) return;
  // A node that is draining, or whose slot was removed, will be gone without an update.
  if (state.phase !== 'serving' || !slotsOf(state.spec).has(state.identity.slotLaunch.slot)) return;
  if (isBroken(state, step) && (isOutdatedReplacement(state) || isFailingTrial(state))) {
    leave(state, 'surplus', null, step);
    return;
  }
  const release = releaseState(state.spec, state.release.record);
  const hasStarted = state.update?.targetRevision === wantedRevision(state.spec) && !state.update.isHalted;
  const recovery = !hasStarted && isBroken(state, step) ? recoveryOf(state, step) : null;
  const update = currentOrNewUpdate(
    state,
    { hasVersionFailed: release.state === 'failed', skipsQueue: recovery !== null },
    step,
  );
  if (update === null) return;
  if (recovery === 'drain' && !update.isHalted) {
    leave(state, 'update', null, step);
  } else if (release.state === 'failed') {
    abandonFailedVersion(state, update, release.trial.reason, step);
  } else if (!makeRoom(state, step)) {
    // A rollback counts as stopped during its next tries too. Otherwise the operator's alarm would come and go.
    const isStopped = update.isHalted || findReplacement(state)?.meta.workload !== 'healthy';
    if (update.lastHalt && isStopped) blockDisruption(state, 'update', 'stopped', update.lastHalt.reason, step);
    if (!update.isHalted) superviseReplacement(state, update, release.state === 'pending', step);
  }
}

/** True if this node has recorded the first failure of its version, and the older node of its slot can try again. */
function makesWayForSecondTrial(state: ReadonlyState): boolean {
  if (state.phase !== 'serving' || !state.release.isOnTrial) return false;
  const release = releaseState(state.spec, state.release.record);
  const hasFailedFirst = release.state === 'pending' && release.trial?.firstFailure?.instanceId === state.identity.id;
  return hasFailedFirst && nodesToReplace(state).length > 0;
}

/**
 * True if this node's version has failed, and it has stayed unhealthy beside a healthy older node for the boot timeout.
 * If both have that version, no update sends this node away.
 */
function cannotTakeOver(state: ReadonlyState, step: Step): boolean {
  const { phase, spec, release, unhealthySinceMs } = state;
  if (phase !== 'serving' || unhealthySinceMs === null) return false;
  if (releaseState(spec, release.record).state !== 'failed') return false;
  return hasWorkingPredecessor(state) && !step.scheduleIfFuture(after(unhealthySinceMs, spec.policy.bootTimeoutMs));
}

/** Returns the update to the spec's revision, and starts it if necessary. Returns null while the node must wait. */
function currentOrNewUpdate(
  state: Writable<'update' | 'standby' | 'blockedDisruption'>,
  { hasVersionFailed, skipsQueue }: { readonly hasVersionFailed: boolean; readonly skipsQueue: boolean },
  step: Step,
): RollingUpdate | null {
  const targetRevision = wantedRevision(state.spec);
  const specVersion = state.spec.version;
  // Any newer spec gives a halted update another try, because the change may have removed the cause.
  if (state.update?.isHalted && state.update.specVersion < specVersion) state.update = null;
  const current = state.update?.targetRevision === targetRevision ? state.update : null;
  if (current !== null && (hasVersionFailed || !isRollbackDue(state, step))) return current;
  if (!(skipsQueue || isOwnTurn(state, step)) || !isDisruptionAllowed(state, 'replace', step)) return current;
  state.update = {
    targetRevision,
    specVersion,
    batchSize: batchSize(state),
    startedMs: step.nowMs,
    replacementId: null,
    deadlineMs: NEVER,
    isHalted: false,
    lastHalt: current?.lastHalt,
    lostReplacements: 0,
  };
  if (!hasVersionFailed) {
    // If this node has a standby node, that one takes over now, and is updated afterwards.
    state.standby = 'none';
    step.log('info', 'update-started', { from: state.meta.revision, to: targetRevision });
  }
  return state.update;
}

function abandonFailedVersion(
  state: Writable<'update' | 'standby' | 'provisionings' | 'blockedDisruption'>,
  update: RollingUpdate,
  reason: string,
  step: Step,
): void {
  const replacement = findReplacement(state);
  // Releasing the replacement like a standby node makes it drain.
  if (replacement !== null && isCurrent(replacement.meta.revision, state.spec)) state.standby = 'release';
  if (!update.isHalted) haltUpdate(state, { reason }, step);
  blockDisruption(state, 'update', 'stopped', reason, step);
}

/** Launches the replacement, and halts the update if the replacement does not become healthy in time. */
function superviseReplacement(
  state: Writable<'update' | 'standby' | 'provisionings'>,
  update: RollingUpdate,
  isReplacementOnTrial: boolean,
  step: Step,
): void {
  const replacement = findReplacement(state);
  // The failed replacement has yet to leave, and its release would send the next one away too.
  if (update.failedZone !== undefined && state.standby === 'release') return;
  const { policy } = state.spec;
  // A node on trial also needs time for its proof, and should get to report its own failure first.
  const timeoutMs = isReplacementOnTrial ? trialTimeoutMs(policy) + 2 * state.timings.provingMs : policy.bootTimeoutMs;
  if (replacement === null) {
    // There is no replacement yet, or it was lost.
    if (state.meta.workload !== 'healthy' || !isBatchFull(state)) launchOwnReplacement(state, step);
  } else if (replacement.meta.workload === 'healthy') {
    // Cancel the timeout. A later failure starts a new one, because a restarted agent does not mean a bad version.
    // Replicas move to the replacement from its first healthy moment on, and it reports `starting` again for them.
    const awaitsReplicas = update.healthyId !== replacement.id && requestedReplicas(state.spec).length > 0;
    if (!step.scheduleIfFuture(replacementSettledMs(state)) || awaitsReplicas) {
      state.update = { ...update, healthyId: replacement.id, deadlineMs: NEVER };
    }
  } else if (!isCurrent(replacement.meta.revision, state.spec)) {
    // The replacement runs an earlier version, and will drain by itself.
    state.update = { ...update, deadlineMs: NEVER };
  } else if (update.replacementId !== replacement.id || update.deadlineMs === NEVER) {
    state.update = { ...update, replacementId: replacement.id, deadlineMs: step.wakeIn(timeoutMs) };
  } else if (!step.scheduleIfFuture(update.deadlineMs)) {
    state.standby = 'release';
    // Only a healthy node can make its replacement drain.
    const triesAgain = hasOtherZoneToTry(state) && state.meta.workload === 'healthy';
    if (triesAgain) state.update = { ...update, failedZone: replacement.meta.zone, deadlineMs: NEVER };
    else haltUpdate(state, { replacementOf: replacement.id, health: replacement.meta.workload }, step);
  }
}

/**
 * True if an earlier update launched this node, and the node that it was to replace still serves. This node then makes
 * way for a replacement with the newest version.
 */
export const isOutdatedReplacement = (state: ReadonlyState): boolean =>
  nodesToReplace(state).some(({ meta }) => meta.workload === 'healthy');

/**
 * True if this node fails its trial beside the older node. Even a sick older node must launch the next node itself.
 * Otherwise it would mistake a trial that it has not launched for the replacement that repairs it.
 */
const isFailingTrial = (state: ReadonlyState): boolean =>
  state.release.isOnTrial && workloadHealth(state) === 'unhealthy' && nodesToReplace(state).length > 0;

/** The older nodes of another version that are still in this slot, because this node has not taken over from them. */
const nodesToReplace = (state: ReadonlyState): readonly Member[] =>
  predecessors(state).filter(({ meta }) => meta.revision !== state.meta.revision);

/**
 * True if this node is next in the update. A healthy node also waits until every slot serves. A broken one does not,
 * because its own slot may serve again only after the update, and neither does one with a rejected version.
 */
function isOwnTurn(state: Writable<'blockedDisruption'>, step: Step): boolean {
  const isHealthy = state.meta.workload === 'healthy';
  if (!isHealthy && !isBroken(state, step)) return false;
  // This node's slot has lost its older node, and first gets a new one with the version that worked.
  if (state.release.isOnTrial && state.repair.wantsReplacement) return false;
  if (mustWaitForPeers(state, isHealthy, step)) return false;
  if (!isHealthy || goesFirst(state, state) || everySlotServes(state, { countsSelf: true })) return true;
  // The former version may be unable to fill the other slots. A trial takes no node away, so the wait is limited.
  const { blockedDisruption: blocked, release, spec } = state;
  const isOverdue =
    blocked?.type === 'replace' && !step.scheduleIfFuture(after(blocked.sinceMs, spec.policy.bootTimeoutMs));
  if (isOverdue && releaseState(spec, release.record).state !== 'proven') return true;
  const reason = 'Not every slot has a healthy node, so no node is replaced.';
  return blockDisruption(state, 'replace', 'service', reason, step);
}
