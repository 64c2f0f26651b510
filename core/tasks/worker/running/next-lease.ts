/**
 * Builds the next version of a lease for each change that this node makes. Besides naming its holder, a lease keeps the
 * history of the task's executions, which it calls attempts. lease-writes.ts writes the result to S3.
 */

import { instanceSize } from '../../../hardware/instance-sizes.ts';
import { NO_RESOURCES } from '../../../hardware/resources.ts';
import { shareOf } from '../../../sizes/fit.ts';
import type { WallMs } from '../../../time.ts';
import { SECOND_MS } from '../../../units.ts';
import { taskNeed } from '../../need.ts';
import {
  type AttemptEnd,
  closeAttempt,
  inheritedWorkMs,
  MAX_LOST,
  unclaimedLease,
  withLine,
} from '../../queue/leases.ts';
import { crashesOf, isCulprit, loneCrashesOf } from '../../queue/nodes/crashes.ts';
import { requiresOnDemand, withLostNode } from '../../queue/nodes/on-demand.ts';
import { withExcerpt } from '../../queue/reports/excerpt.ts';
import { describeTail, factsOf, printedTail } from '../../queue/reports/tail-facts.ts';
import { keptWorkMs, workedMs } from '../../queue/reports/worked.ts';
import {
  type Attempt,
  type Lease,
  MAX_ATTEMPTS,
  MAX_RESTART_REASON,
  type TaskSpec,
  taskKey,
} from '../../queue/task.ts';
import type { ReadonlyState, ReadonlyTask } from '../access.ts';
import { isHolderLost } from '../queue/lost-holder.ts';
import type { WorkerOptions } from '../state.ts';
import { withAbandonedWork } from './suspend.ts';

/**
 * When a lease has too many attempts, this many of the oldest are kept. The rest of the room goes to the newest, from
 * which the crashes and the losses in a row are counted.
 */
const OLDEST_ATTEMPTS_KEPT = 10;

export type LeaseChange = Partial<Omit<Lease, 'format' | 'id' | 'run' | 'nonce' | 'attempts'>>;

/** Returns a unique nonce, so that no two writes have the same body, and therefore never the same ETag. */
export const newNonce = (state: ReadonlyState): string => `${state.noncePrefix}-${(state.nextNonce++).toString(36)}`;

/**
 * Returns a lease that makes this node the holder.
 * @param previous the free or expired lease, or null for a task's first claim
 * @param previousRunMs how long the previous execution is known to have run, or null if that is unknown
 * @param isAlone true if this node will start no other task beside this one
 */
export function claimedLease(
  state: ReadonlyState,
  spec: TaskSpec,
  previous: Lease | null,
  previousRunMs: number | null,
  isAlone = false,
): Lease {
  const attempts = previous === null ? [] : closeLostAttempt(spec, previous, previousRunMs, state.wallMs);
  const fencingToken = (previous?.fencingToken ?? 0) + 1;
  const attempt = { ...newAttempt(state, spec, fencingToken), ...(isAlone && { isAlone }) };
  return {
    ...(previous ?? unclaimedLease(spec)),
    ...(previous !== null && isHolderLost(state, previous) && withLostNode(spec, previous)),
    state: 'held',
    fencingToken,
    holder: state.options.identity.id,
    nonce: newNonce(state),
    attempts: trimAttempts([...attempts, attempt]),
    saveProblem: null,
  };
}

/** Returns a free lease in place of an expired one. It records the loss of its holder. */
export const freedLease = (
  state: ReadonlyState,
  spec: TaskSpec,
  previous: Lease,
  previousRunMs: number | null,
): Lease => ({
  ...previous,
  ...(isHolderLost(state, previous) && withLostNode(spec, previous)),
  state: 'free',
  fencingToken: previous.fencingToken + 1,
  holder: null,
  nonce: newNonce(state),
  attempts: closeLostAttempt(spec, previous, previousRunMs, state.wallMs),
});

/** Returns a lease that fails a task for good, because the task has lost its node too often. */
export const unrecoverableLease = (
  state: ReadonlyState,
  spec: TaskSpec,
  previous: Lease,
  previousRunMs: number | null,
): Lease => {
  const isCrashing = isCulprit(previous);
  const tail = withLine(previous.tail, isCrashing ? explainCrashes(previous) : TOO_MANY_LOSSES);
  const described = describeTail(tail, printedTail(previous), {
    ...(factsOf(previous)?.isOfSetup && { isOfSetup: true }),
    ...(isCrashing && { cause: 'crashes its node' }),
  });
  return withExcerpt({ ...freedLease(state, spec, previous, previousRunMs), state: 'failed', ...described }, previous);
};

const TOO_MANY_LOSSES =
  `The task failed because ${MAX_LOST} executions in a row were lost because of their node and made no progress. ` +
  'If other tasks failed at the same time, one of them may have crashed these nodes. Retry the tasks one at a time.';

function explainCrashes(lease: Lease): string {
  const lone = loneCrashesOf(lease).map(({ instanceId }) => instanceId);
  return (
    `The task failed because it crashes its node: a node or its agent failed ${crashesOf(lease).length} times without a notice while it ran, ` +
    `and ${[...new Set(lone)].join(' and ')} ran no other task. Check whether it exhausts the node's memory, processes, or disk.`
  );
}

/**
 * Returns the next version of a lease that this node holds.
 * @param end how this node's attempt ended, or null if it continues
 */
export function changedLease(state: ReadonlyState, lease: Lease, change: LeaseChange, end: AttemptEnd | null): Lease {
  const measured = withOwnExtras(state, lease, end);
  const attempts = end === null ? measured : closeAttempt(measured, lease.fencingToken, end, state.wallMs);
  const { spec, inheritedMs, exit } = state.tasks.get(taskKey(lease)) ?? {};
  const losesNode = state.drain?.isLoss === true && (end?.end === 'interrupted' || end?.end === 'handed-off');
  const next = {
    ...lease,
    ...change,
    ...(inheritedMs !== undefined && { inheritedMs }),
    ...(losesNode && spec && withLostNode(spec, lease)),
    attempts,
    nonce: newNonce(state),
  };
  // A lease that is copied from another task brings its own excerpt.
  return change.tail === undefined || change.excerpt !== undefined ? next : withExcerpt(next, exit?.printed);
}

/** The next holder clears the lease's `saveProblem`, so an attempt that loses work keeps its own. */
function withOwnExtras(state: ReadonlyState, lease: Lease, end: AttemptEnd | null): readonly Attempt[] {
  const task = state.tasks.get(taskKey(lease));
  const { usage, checkpoints, fencingToken, saves, restartReason, signaled, canSave, atRisk } = task ?? {};
  const saveProblem = end !== null && end.redoneMs > 0 ? saves?.problem : null;
  const extras = {
    ...(usage && { usage }),
    ...(checkpoints && { checkpoints }),
    ...(saveProblem && { saveProblem }),
    ...(end?.end !== 'done' && task?.exit?.skippedSave && { skippedSave: task.exit.skippedSave }),
    ...(signaled && { signaled }),
    ...(canSave && { canSave }),
    ...(task && explainOnDemand(state, task, lease)),
    ...(task?.start && { start: task.start }),
    ...(task && timesWithoutWork(state, task, lease)),
    ...(atRisk && { filesAtRisk: atRisk.files }),
    ...(restartReason && { restartReason: restartReason.slice(0, MAX_RESTART_REASON) }),
  };
  return withAbandonedWork(lease.attempts, task).map((attempt) =>
    attempt.fencingToken === fencingToken ? { ...attempt, ...extras } : attempt,
  );
}

/** The program of a task that a peer has handed over can start before its attempt does. */
function timesWithoutWork(state: ReadonlyState, task: ReadonlyTask, lease: Lease): Pick<Attempt, 'setupMs'> {
  const { nowMs, wallMs } = state;
  const attempt = lease.attempts.find(({ fencingToken }) => fencingToken === task.fencingToken);
  const ageMs = wallMs - (attempt?.startedMs ?? wallMs);
  const setupMs = Math.round(Math.min(ageMs - (nowMs - (task.startedMs ?? nowMs)), nowMs - task.addedMs));
  const hasSetup = setupMs >= SECOND_MS || (task.start?.totalMs ?? 0) >= SECOND_MS;
  return hasSetup ? { setupMs: Math.max(0, setupMs) } : {};
}

function explainOnDemand(
  state: ReadonlyState,
  { spec, isAtRisk }: ReadonlyTask,
  lease: Lease,
): Pick<Attempt, 'onDemandReason'> {
  if (state.options.identity.lifecycle === 'spot') return {};
  if (requiresOnDemand(spec, lease)) return { onDemandReason: spec.onDemandAfter === 0 ? 'requested' : 'lost-nodes' };
  return isAtRisk ? { onDemandReason: 'deadline' } : {};
}

/** Adds this node's attempt if the lease lacks it, which is the case when a peer has just transferred the lease. */
export function withOwnAttempt(state: ReadonlyState, lease: Lease, spec: TaskSpec): Lease {
  if (lease.attempts.some((attempt) => attempt.fencingToken === lease.fencingToken)) return lease;
  return { ...lease, attempts: trimAttempts([...lease.attempts, newAttempt(state, spec, lease.fencingToken)]) };
}

function newAttempt({ options, wallMs }: ReadonlyState, spec: TaskSpec, fencingToken: number): Attempt {
  const { identity } = options;
  return {
    fencingToken,
    instanceId: identity.id,
    instanceType: identity.instanceType,
    zone: identity.zone,
    lifecycle: identity.lifecycle,
    startedMs: wallMs,
    endedMs: null,
    end: null,
    exitCode: null,
    share: Math.round(shareOfNode(spec, options) * 10_000) / 10_000,
    ...shareOfVolume(spec, options),
    redoneMs: 0,
  };
}

/** A large volume can cost more than its instance. The tasks that have reserved its room are why it exists, so they pay. */
function shareOfVolume(
  { diskGiB }: TaskSpec,
  { capacity, identity }: WorkerOptions,
): Pick<Attempt, 'volumeUsdPerHour'> {
  if (diskGiB === undefined || identity.volumeUsdPerHour === undefined) return {};
  const share = diskGiB / Math.max(diskGiB, capacity.diskGiB ?? 0);
  return { volumeUsdPerHour: Math.round(share * identity.volumeUsdPerHour * 1e6) / 1e6 };
}

/** A task pays for the resource that it makes scarcest, because other tasks cannot use the rest without that one. */
function shareOfNode(spec: TaskSpec, { capacity, identity }: WorkerOptions): number {
  const gpus = capacity.devices?.length || (instanceSize(identity.instanceType)?.gpus ?? 0);
  return Math.min(1, shareOf(taskNeed(spec), { ...NO_RESOURCES, ...capacity, gpus }));
}

/** Returns the lease's attempts, after closing that of a holder that disappeared without releasing the lease. */
function closeLostAttempt(spec: TaskSpec, lease: Lease, runMs: number | null, wallMs: WallMs): readonly Attempt[] {
  const { attempts, checkpoint, fencingToken } = lease;
  const lost = attempts.find((attempt) => attempt.fencingToken === fencingToken && attempt.end === null);
  if (lease.state !== 'held' || lost === undefined) return attempts;
  const endedMs = runMs === null ? wallMs : Math.max(lost.startedMs, lost.startedMs + Math.round(runMs));
  // A checkpoint counts the inherited work and that of all attempts, so the lost attempt saved only what exceeds the
  // earlier work. Otherwise, hours from an earlier run would hide its loss.
  const earlierWorkMs = attempts
    .filter((attempt) => attempt !== lost && attempt.endedMs !== null)
    .reduce((sum, attempt) => sum + keptWorkMs(attempt, wallMs), inheritedWorkMs(lease, spec));
  const savedMs = checkpoint?.fencingToken === fencingToken ? Math.max(0, checkpoint.doneMs - earlierWorkMs) : 0;
  const redoneMs = Math.round(Math.max(0, workedMs(lost, endedMs) - savedMs));
  return closeAttempt(attempts, fencingToken, { end: 'lost', exitCode: null, redoneMs }, endedMs as WallMs);
}

function trimAttempts(attempts: readonly Attempt[]): readonly Attempt[] {
  if (attempts.length <= MAX_ATTEMPTS) return attempts;
  const newestKept = MAX_ATTEMPTS - OLDEST_ATTEMPTS_KEPT;
  return [...attempts.slice(0, OLDEST_ATTEMPTS_KEPT), ...attempts.slice(-newestKept)];
}
