/**
 * Repairs a workload that was healthy on this node and now stays unhealthy:
 *
 *     it is unhealthy for `restartAfterMs`                     -> restart it
 *     it keeps failing, or is not healthy by the boot timeout  -> launch a replacement, and drain when that is healthy
 *     the same, while the slot's older node still works        -> drain, so that the older node stays
 *     most nodes are unhealthy, so the cause may be shared     -> restart it, and queue for a canary (shared-failure.ts)
 *
 * A program that is starting or loading a model gets the whole boot timeout, even after an exit. A workload that was
 * never healthy on this node is left to the reconciler, unless it is a replica. The tag `synkti:repair`
 * reports each repair. A task worker is part of the agent, and retries by itself. It counts as a crash loop once it has
 * been unhealthy for the boot timeout, and its node drains if it does not start again.
 *
 * A node on trial that has lost the older node of its slot is replaced in the same way, so that the slot serves again.
 * After a start from zero, that waits until the version has failed.
 */

import { type Repair, repairTag } from '../../cloud/repair-tag.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import { formerVersion, isProofOf } from '../../release/record.ts';
import { hasWorked, isTriedFromZero } from '../../release/versions.ts';
import { isCurrent, isSameVersion } from '../../spec/revision.ts';
import { runsOnlyTasks, slotsOf } from '../../spec/spec.ts';
import { after, type MonoMs } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { type LeaveFields, leave } from '../drain/draining.ts';
import { launchOwnReplacement } from '../launch/own-replacement.ts';
import { findReplacement, hasWorkingPredecessor, othersInSlot, predecessors } from '../peers/membership.ts';
import { CRASH_LOOP_EXITS, writeOwnTag } from '../peers/own-tags.ts';
import { makesWayForOtherFallback } from '../release/failed-starts.ts';
import { shouldRunHere } from '../replicas/replicas.ts';
import { runsEverywhere } from '../replicas/reported-replicas.ts';
import type { Step } from '../step.ts';
import { isCanary } from './canary-state.ts';
import type { WorkloadHistory } from './repair-state.ts';
import { isQueued, reconcileSharedFailure } from './shared-failure.ts';
import { failsAtLoadBalancer } from './targets.ts';
import { countRunningTasks } from './workload-health.ts';
import type { WorkloadState } from './workload-state.ts';

/** If a workload needs more consecutive restarts than this, restarts do not help. */
const MAX_RESTARTS = 2;
/** Two restarts are consecutive if they are less than this multiple of `restartAfterMs` apart. */
const CONSECUTIVE_FACTOR = 20;
/** If the cause is shared, the nodes restart in this many groups, so that a partly working service stays available. */
const RESTART_GROUPS = 4;
/** An outage of S3 of up to this length replaces no node. It equals the default boot timeout. */
const SHORT_OUTAGE_MS = 10 * MINUTE_MS;
/** A restart stays in the tag for this long, so that three runs of the reconciler see it. */
const REPORT_RETENTION_MS = 15 * MINUTE_MS;

/** What a workload needs beyond restarts: a new node, a canary because the cause may be shared, or the older node. */
type Verdict = 'replacing' | 'shared' | 'yielding';

export function reconcileRepair(state: Writable<'repair' | 'failedReplacements' | LeaveFields>, step: Step): void {
  if (state.phase !== 'serving') return;
  if (hasLostWorker(state, step)) {
    leave(state, 'repair', null, step);
    return;
  }
  const { repair } = state;
  // The tag has room for one workload. One with a verdict takes precedence over one that was only restarted.
  let report: Repair | null = null;
  let needsReplacement = false;
  let sharedWorkload: string | null = null;
  for (const [name, workload] of state.workloads) {
    const history = updateHistory(state, name, workload, step);
    if (history === null) continue;
    const verdict = repairWorkload(state, name, workload, history, step);
    if (verdict === 'yielding') {
      step.log('warn', 'repair-yielding', { workload: name });
      leave(state, 'surplus', null, step);
      return;
    }
    needsReplacement ||= verdict === 'replacing';
    if (verdict === 'shared') sharedWorkload ??= name;
    const { restarts, lastRestart, unhealthySince } = history;
    const isRecent = lastRestart !== null && step.scheduleIfFuture(after(lastRestart.nowMs, REPORT_RETENTION_MS));
    const action = verdict ?? (isRecent ? 'restarted' : null);
    if (action === null || (report !== null && verdict === null)) continue;
    report = { action, workload: name, restarts, atMs: (lastRestart ?? unhealthySince ?? step).wallMs };
  }
  if (needsReplacement && !repair.isReplacing) {
    step.log('warn', 'repair-replacing', { workload: report?.workload ?? '' });
  }
  // A repair that starts in this step must keep the node out of the queue too. Otherwise each would end the other.
  repair.isReplacing ||= needsReplacement;
  const isWidespread = isFailureWidespread(state, step);
  reconcileSharedFailure(state, { workload: sharedWorkload, isWidespread }, step);
  needsReplacement ||= repair.shared.turn.phase === 'try';
  if (report?.action === 'shared' && !isWidespread) report = { ...report, action: 'replacing' };
  // A replacement that is already on its way takes over, even if the last restart has helped for a moment.
  repair.isReplacing = needsReplacement || (repair.isReplacing && isReplacementUnderWay(state));
  if (repair.isReplacing && repair.shared.turn.phase !== 'try' && report?.action === 'restarted')
    report = { ...report, action: 'replacing' };
  repair.wantsReplacement =
    isAloneOnTrial(state, step) ||
    repair.isReplacing ||
    (makesWayForOtherFallback(state) && predecessors(state).length === 0);
  if (repair.wantsReplacement && findReplacement(state) === null && slotsOf(state.spec).has(ownSlot(state))) {
    launchOwnReplacement(state, step);
  }
  writeOwnTag(state, 'repair', report === null ? '' : repairTag(report), step);
}

/**
 * True if this node has only a task worker, and that has not been healthy since the agent restarted. The state tag still
 * says `serving`, so the reconciler would neither replace the node nor size the cluster in its place.
 */
function hasLostWorker({ spec, repair, workloads, startedMs, timings }: ReadonlyState, step: Step): boolean {
  if (!repair.hasServedBefore || !spec.policy.repair || !runsOnlyTasks(spec)) return false;
  const hasNeverStarted = [...workloads.values()].some(({ unhealthySinceMs }) => unhealthySinceMs === startedMs);
  // The node first records the failure of its version, which is due at the boot timeout.
  return hasNeverStarted && !step.scheduleIfFuture(after(startedMs, spec.policy.bootTimeoutMs + timings.brokenMs));
}

const ownSlot = ({ identity }: ReadonlyState): number => identity.slotLaunch.slot;

const isReplacementUnderWay = (state: ReadonlyState): boolean =>
  state.provisionings.get(ownSlot(state))?.launched != null || findReplacement(state) !== null;

/** Updates and returns a workload's history. Returns null if it is not repaired, or has never been healthy here. */
function updateHistory(
  state: Writable<'repair'>,
  name: string,
  workload: WorkloadState,
  step: Step,
): WorkloadHistory | null {
  const { histories } = state.repair;
  const isUnderTest = state.release.isOnTrial || isCanary(state);
  const isRepairable = workload.isRestartable || isWorkerStuck(state, workload, step);
  if (!isRepairable || workload.stopRequested || !shouldRunHere(state, name) || isUnderTest) {
    histories.delete(name);
    return null;
  }
  const { health, exits = 0 } = workload.status;
  const isHealthy = health === 'healthy' && !failsAtLoadBalancer(state, name);
  if ((isHealthy || !workload.isRestartable) && !histories.has(name)) {
    histories.set(name, newHistory(step.nowMs - workload.startedMs, exits));
  }
  // The reconciler spares a node that has reported that it serves, also under an earlier agent process or as a canary.
  const hasServed = state.repair.hasServedBefore || state.phaseTag.hasServed;
  if (!histories.has(name) && hasServed && runsEverywhere(state.spec, name)) {
    histories.set(name, { ...newHistory(0, exits), loadingSinceMs: state.startedMs });
  }
  // A replica starts after its node has reported that it serves, so the reconciler does not notice that it fails.
  const { spec, revision, release } = state;
  if (!histories.has(name) && !runsEverywhere(spec, name) && hasWorked(revision, spec, release.record)) {
    if (exits >= CRASH_LOOP_EXITS) histories.set(name, { ...newHistory(0, exits), loadingSinceMs: step.nowMs });
    else if (!step.scheduleIfFuture(after(workload.startedMs, spec.policy.bootTimeoutMs))) {
      // A start that seems to hang may only be slow, so the next one gets twice its time.
      histories.set(name, newHistory(step.nowMs - workload.startedMs, exits));
    }
  }
  const history = histories.get(name);
  if (history === undefined) return null;
  // The host starts a program again after each exit.
  if (exits > history.exits) history.loadingSinceMs = step.nowMs;
  history.exits = exits;
  const isCrashLooping = exits >= CRASH_LOOP_EXITS || !workload.isRestartable;
  history.crashLoopSinceMs = isCrashLooping ? (history.crashLoopSinceMs ?? step.nowMs) : null;
  // Without a health check, a program counts as healthy from its start, so wait for the load balancer's next verdicts.
  const { loadingSinceMs } = history;
  const awaitsLoadBalancer =
    !workload.hasHealthCheck &&
    loadingSinceMs !== null &&
    step.scheduleIfFuture(after(loadingSinceMs, 2 * state.timings.targetPollMs));
  if (isHealthy && !awaitsLoadBalancer) history.loadingSinceMs = null;
  history.unhealthySince = isHealthy ? null : (history.unhealthySince ?? { nowMs: step.nowMs, wallMs: step.wallMs });
  return history;
}

/** True if the task worker of a node that has served runs nothing, because it cannot read the queue or start tasks. */
function isWorkerStuck(state: ReadonlyState, worker: WorkloadState, step: Step): boolean {
  const { spec, phaseTag, repair } = state;
  const { status, unhealthySinceMs } = worker;
  if (status.health !== 'unhealthy' || status.inFlight || !(phaseTag.hasServed || repair.hasServedBefore)) return false;
  // A new node could not boot without S3 either, so a short boot timeout must not cut the wait for an outage short.
  const isOutage = liveMembers(state.gossip).every(({ meta }) => meta.s3 !== undefined);
  const patienceMs = Math.max(spec.policy.bootTimeoutMs, isOutage ? SHORT_OUTAGE_MS : 0);
  return !step.scheduleIfFuture(after(unhealthySinceMs ?? step.nowMs, patienceMs));
}

const newHistory = (firstStartDurationMs: number, exits: number): WorkloadHistory => ({
  firstStartDurationMs,
  exits,
  loadingSinceMs: null,
  unhealthySince: null,
  crashLoopSinceMs: null,
  restarts: 0,
  consecutiveRestarts: 0,
  lastRestart: null,
});

/** Restarts the workload if it has been unhealthy for long enough, and returns what else it needs, if anything. */
function repairWorkload(
  state: Writable<'repair'>,
  name: string,
  workload: WorkloadState,
  history: WorkloadHistory,
  step: Step,
): Verdict | null {
  if (history.unhealthySince === null) return null;
  const { restartAfterMs } = state.timings;
  if (areMostNodesUnhealthy(state)) state.repair.lastSharedFailureMs = step.nowMs;
  // A node whose slot has a working older node needs no replacement, so a shared cause is no reason to keep it.
  const canYield = hasWorkingPredecessor(state);
  const isShared = !canYield && (isFailureWidespread(state, step) || isQueued(state));
  const unhealthySinceMs = history.unhealthySince.nowMs;
  const isLasting = !step.scheduleIfFuture(after(unhealthySinceMs, restartAfterMs));
  if (!state.spec.policy.repair) return isShared && isLasting ? 'shared' : null;

  if (blocksRepairOfSlot(state, unhealthySinceMs, step)) return 'yielding';
  // The host is already restarting a workload that is in a crash loop.
  const isCrashLooping = history.crashLoopSinceMs !== null;
  if (!isCrashLooping && !step.scheduleIfFuture(restartDueMs(state, history, unhealthySinceMs, isShared))) {
    // If the cause is shared, a restart that fails says nothing about this node.
    history.consecutiveRestarts = isShared ? 0 : countConsecutiveRestarts(state, history, step);
    restartWorkload(state, name, workload, history, step);
  }
  if (isShared) return isLasting || isCrashLooping ? 'shared' : null;
  const isBeyondRestarts = history.consecutiveRestarts > MAX_RESTARTS || isCrashLoopLasting(state, history, step);
  if (!isBeyondRestarts) return null;
  if (canYield) return 'yielding';
  return mayLaunchReplacement(state, unhealthySinceMs, step) ? 'replacing' : null;
}

/** A slot with two nodes gets no third. If both stay sick, the newer one leaves, so that the older one can be repaired. */
const blocksRepairOfSlot = (state: ReadonlyState, unhealthySinceMs: MonoMs, step: Step): boolean =>
  predecessors(state).some(
    ({ status, meta }) =>
      status === 'alive' && meta.workload === 'unhealthy' && isSameVersion(meta.revision, state.revision),
  ) &&
  countRunningTasks(state) === 0 &&
  !step.scheduleIfFuture(after(unhealthySinceMs, state.spec.policy.bootTimeoutMs));

/** A shared failure is remembered for a while, because workloads in a crash loop look healthy for moments. */
const isFailureWidespread = ({ repair, timings }: ReadonlyState, step: Step): boolean =>
  step.scheduleIfFuture(after(repair.lastSharedFailureMs, timings.restartAfterMs));

function restartDueMs(
  state: ReadonlyState,
  { loadingSinceMs, firstStartDurationMs }: WorkloadHistory,
  unhealthySinceMs: MonoMs,
  isShared: boolean,
): MonoMs {
  const { restartAfterMs } = state.timings;
  const staggerMs = isShared ? ((ownSlot(state) % RESTART_GROUPS) * restartAfterMs) / RESTART_GROUPS : 0;
  if (loadingSinceMs === null) return after(unhealthySinceMs, restartAfterMs + staggerMs);
  // A program that is loading is unhealthy too. If the restart came sooner than a start can take, it would never
  // finish.
  return after(loadingSinceMs, Math.max(state.spec.policy.bootTimeoutMs, 2 * firstStartDurationMs) + staggerMs);
}

/** The number of consecutive restarts, including the one that is due now. */
function countConsecutiveRestarts({ timings }: ReadonlyState, history: WorkloadHistory, step: Step): number {
  const { loadingSinceMs, lastRestart } = history;
  // A start that never became healthy has already shown that restarts do not help.
  if (loadingSinceMs !== null) return MAX_RESTARTS + 1;
  const isConsecutive =
    lastRestart !== null && step.nowMs - lastRestart.nowMs < CONSECUTIVE_FACTOR * timings.restartAfterMs;
  return isConsecutive ? history.consecutiveRestarts + 1 : 1;
}

/** True if a crash loop has lasted long enough for the other nodes to report the same problem, if they have it. */
const isCrashLoopLasting = ({ timings }: ReadonlyState, { crashLoopSinceMs }: WorkloadHistory, step: Step): boolean =>
  crashLoopSinceMs !== null && !step.scheduleIfFuture(after(crashLoopSinceMs, timings.restartAfterMs));

function restartWorkload(
  state: Writable<'repair'>,
  name: string,
  workload: WorkloadState,
  history: WorkloadHistory,
  step: Step,
): void {
  history.restarts++;
  history.lastRestart = { nowMs: step.nowMs, wallMs: step.wallMs };
  history.loadingSinceMs = step.nowMs;
  const unhealthyMs = step.nowMs - (history.unhealthySince?.nowMs ?? step.nowMs);
  const reason = workload.status.failedCheck ?? (workload.hasHealthCheck ? null : "the load balancer's check fails");
  step.log('warn', 'repair-restarting', { workload: name, restarts: history.restarts, unhealthyMs, why: reason });
  const stopTimeoutMs = state.spec.workloads.find((spec) => spec.name === name)?.stopTimeoutMs ?? 0;
  step.emit({ type: 'restart-workload', name, timeoutMs: Math.min(stopTimeoutMs, state.timings.restartStopMs) });
}

/**
 * A node that is itself still a replacement or a standby node launches none, so that failures cannot cause a chain of
 * launches. A version without a proof may be the cause, so its nodes are replaced only as often as those that never serve.
 */
function mayLaunchReplacement(state: ReadonlyState, unhealthySinceMs: MonoMs, step: Step): boolean {
  const { revision, spec, release } = state;
  if (predecessors(state).length > 0) return false;
  return (
    hasWorked(revision, spec, release.record) ||
    !step.scheduleIfFuture(after(unhealthySinceMs, spec.policy.bootTimeoutMs))
  );
}

/** True if several nodes are unhealthy, and they outnumber the healthy ones. This node counts as unhealthy. */
export function areMostNodesUnhealthy(state: ReadonlyState): boolean {
  const slots = slotsOf(state.spec);
  let healthy = 0;
  let unhealthy = 1;
  for (const { id, meta } of liveMembers(state.gossip)) {
    if (id === state.identity.id || meta.leaving !== null || !slots.has(meta.slotLaunch.slot)) continue;
    if (meta.workload === 'healthy') healthy++;
    else if (meta.workload === 'unhealthy') unhealthy++;
  }
  return unhealthy > 1 && unhealthy > healthy;
}

/** True if this node is on trial, and the older node that served in its slot has been gone for `recheckMs`. */
function isAloneOnTrial(state: Writable<'repair'>, step: Step): boolean {
  const { release, repair, identity } = state;
  const isAlone =
    release.isOnTrial &&
    release.record?.proven != null &&
    !isTriedFromZero(state.spec, release.record) &&
    // In a rollback, its replacement would get the same version.
    !(isCurrent(state.revision, state.spec) && isProofOf(state.spec, formerVersion(state.spec, release.record))) &&
    // A healthy task worker does the work of its slot, and its tasks could keep a replacement idle for hours.
    !(runsOnlyTasks(state.spec) && release.passingSinceMs !== null) &&
    // In a network partition, the older node may only be unreachable.
    state.partition.isolatedSinceMs === null &&
    othersInSlot(state).every(({ meta }) => meta.slotLaunch.generation > identity.slotLaunch.generation);
  repair.aloneSinceMs = isAlone ? (repair.aloneSinceMs ?? step.nowMs) : null;
  return repair.aloneSinceMs !== null && !step.scheduleIfFuture(after(repair.aloneSinceMs, state.timings.recheckMs));
}
