/**
 * Claims tasks from the queue by writing their leases.
 *
 * The first claim of a task creates its lease, and succeeds only if there is none. However, a task that another node
 * has finished and archived has no lease either, so a node with an outdated view could claim it again. The order of
 * deletions usually rules this out without an extra request. An archiver deletes the open object first, and the lease
 * only `leaseRetentionMs` later:
 *
 *     this node:   sees the open object at time A ............... its claim succeeds by time B
 *     archiver:            deletes the open object at C > A ................... deletes the lease at C + leaseRetentionMs
 *
 * If B - A is less than `leaseRetentionMs`, an old lease would still have existed, so the success proves that there was
 * none. Otherwise the node runs an "open check": it reads the open object again before it starts the task. If the object
 * is gone, the node deletes its new lease. That is always safe, because a task without an open object never runs.
 *
 * Later claims replace a lease with a known ETag, so they cannot recreate the lease of an archived task.
 *
 * The open object of a task that a gate has released proves nothing, because a late request can create it again. After
 * each claim of such a task, the open check reads the gate instead, which forgets the task before its lease is deleted.
 */

import type { StoreOutcome } from '../../../cloud/store-calls.ts';
import { invariant } from '../../../invariant.ts';
import { after, type MonoMs, NEVER } from '../../../time.ts';
import { stateInGate } from '../../gates/decide.ts';
import { parseGate } from '../../gates/gate.ts';
import { isOpenIn } from '../../queue/arrays/arrays.ts';
import { leaseKey, openKey } from '../../queue/keys.ts';
import { crashesOf, isCulprit, isSuspect } from '../../queue/nodes/crashes.ts';
import { type Lease, type TaskSpec, taskKey } from '../../queue/task.ts';
import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '../access.ts';
import { callStore } from '../requests.ts';
import { freeResources, isEmptyNode, selectDevices } from '../resources.ts';
import { beginLeaseWrite, emptyLeaseState, UNKNOWN_ETAG } from '../running/lease-writes.ts';
import { claimedLease, freedLease, unrecoverableLease } from '../running/next-lease.ts';
import type { IncomingHandoff, LostLease, OpenCheck, OwnedTask } from '../running/task-state.ts';
import { log, scheduleIfFuture } from '../step.ts';
import { retryDelayMs } from '../timings.ts';
import { removeRevivedTask } from './archive.ts';
import { isLaunchedFor } from './at-risk.ts';
import { forgetQueuedTask, lastSeenOpenMs, leaseAgeMs, recordObservedLease } from './observed.ts';
import type { ObservedLease } from './queue-state.ts';
import { blameCulprit } from './suspects.ts';

/** Adds a task to this node. It occupies resources from now on, although the node does not hold its lease yet. */
export function addTask(
  state: Writable<'onDemand' | 'tasks'>,
  spec: TaskSpec,
  fencingToken: number,
  incoming: IncomingHandoff | null,
): OwnedTask {
  const key = taskKey(spec);
  invariant(!state.tasks.has(key), 'A node has at most one execution of a task at a time.');
  const task: OwnedTask = {
    key,
    spec,
    fencingToken,
    devices: state.reservations.get(key)?.devices ?? selectDevices(spec, freeResources(state)) ?? [],
    leaseState: emptyLeaseState(),
    openSeenMs: lastSeenOpenMs(state.queue, key),
    openCheck: incoming === null ? { dueMs: NEVER, failures: 0 } : null,
    addedMs: state.nowMs,
    ...(isLaunchedFor(state, spec) && { isAtRisk: true }),
    program: 'none',
    startedMs: null,
    waits: [],
    restoredFrom: null,
    origin: null,
    exit: null,
    stopReason: null,
    notification: null,
    termination: null,
    output: null,
    saves: {
      nextSeq: 1,
      dueMs: NEVER,
      upload: null,
      uncommitted: null,
      lastCommitted: null,
      markerMs: null,
      isMarkerSaved: false,
      progress: null,
      lastStartedMs: null,
      lastFailedMs: null,
      problem: null,
      lastSavedMs: null,
      changedSinceMs: null,
      reportDueMs: null,
      size: null,
      hasNewState: false,
      lastUploadedBytes: null,
      isFinalSaveOver: false,
    },
    evacuation: null,
    incoming,
    outgoing: { stage: 'none', receiverId: null, deadlineMs: NEVER, refusedBy: new Set(), connection: null },
  };
  state.tasks.set(key, task);
  return task;
}

/**
 * A first claim may have to wait for a look at the gates. The task then stays a candidate.
 * @param previous the free or expired lease, or null if the task has none
 */
export function claimTask(
  state: Writable<'onDemand' | 'queue' | 'tasks'>,
  spec: TaskSpec,
  previous: Lease | null,
): void {
  const observed = state.queue.leases.get(taskKey(spec));
  const isAlone = previous !== null && isSuspect(previous);
  invariant(!isAlone || isEmptyNode(state), 'Only a node without tasks claims a suspect.');
  const task = addTaskFromQueue(state, spec, observed, previous);
  // Only a claim that creates the lease can revive an archived task.
  if (observed !== undefined && spec.gate === undefined) task.openCheck = null;
  state.counters.claims++;
  const next = claimedLease(state, spec, previous, previousRunMs(state, observed, previous), isAlone);
  beginLeaseWrite(state, task, next, 'claim');
}

/** Marks a task that has lost its node too often as failed, instead of running it again. */
export function failUnrecoverableTask(
  state: Writable<'onDemand' | 'queue' | 'tasks'>,
  spec: TaskSpec,
  observed: ObservedLease,
  lease: Lease,
): void {
  const task = addTaskFromQueue(state, spec, observed, lease);
  if (isCulprit(lease)) blameCulprit(state, lease);
  log(state, 'error', 'task-unrecoverable', { task: task.key, fencingToken: lease.fencingToken });
  beginLeaseWrite(
    state,
    task,
    unrecoverableLease(state, task.spec, lease, previousRunMs(state, observed, lease)),
    'failed',
  );
}

/**
 * Frees the expired lease of a suspect. The task may wait for an empty node for longer than EC2 remembers the lost one,
 * and the sizer and `synkti status` learn only from the lease that it needs such a node.
 */
export function freeSuspect(
  state: Writable<'onDemand' | 'queue' | 'tasks'>,
  spec: TaskSpec,
  observed: ObservedLease,
  lease: Lease,
): void {
  const task = addTaskFromQueue(state, spec, observed, lease);
  log(state, 'warn', 'task-suspected', { task: task.key, crashes: crashesOf(lease).length });
  beginLeaseWrite(state, task, freedLease(state, task.spec, lease, previousRunMs(state, observed, lease)), 'free');
}

/** Adds a queued task to this node, so that its first write is conditional on the lease that was observed. */
function addTaskFromQueue(
  state: Writable<'onDemand' | 'queue' | 'tasks'>,
  spec: TaskSpec,
  observed: ObservedLease | undefined,
  previous: Lease | null,
): OwnedTask {
  const task = addTask(state, spec, (previous?.fencingToken ?? 0) + 1, null);
  task.leaseState.etag = observed?.etag ?? null;
  state.queue.candidates = state.queue.candidates.filter(({ entry }) => taskKey(entry) !== task.key);
  return task;
}

/** Estimates how long the previous execution ran. It lasted at least until the last write of its lease. */
function previousRunMs(state: ReadonlyState, observed: ObservedLease | undefined, lease: Lease | null): number | null {
  if (observed === undefined || lease === null) return null;
  const attempt = lease.attempts.find(({ fencingToken }) => fencingToken === lease.fencingToken);
  if (attempt === undefined) return null;
  const lastWrittenMs = state.wallMs - leaseAgeMs(state, observed);
  return Math.max(0, lastWrittenMs - attempt.startedMs);
}

/** Handles a successful claim. If it came too late to prove that the task is still open, the open check is due now. */
export function handleClaimWon(state: Writable<'tasks'>, task: WritableTask<'lease' | 'saves'>, lease: Lease): void {
  task.saves.lastCommitted = lease.checkpoint;
  if (task.spec.gate === undefined && state.nowMs - task.openSeenMs < state.timings.leaseRetentionMs)
    task.openCheck = null;
  else if (task.openCheck !== null) task.openCheck.dueMs = state.nowMs;
}

/** Handles a failed claim, which means that another node has the task or that the task is finished. */
export function handleClaimLost(
  state: Writable<'queue' | 'tasks'>,
  task: ReadonlyTask,
  { lease, etag }: LostLease,
): void {
  state.counters.claimsLost++;
  state.tasks.delete(task.key);
  if (etag === null) forgetQueuedTask(state.queue, task.key);
  else recordObservedLease(state, task.key, etag, lease ?? (etag === UNKNOWN_ETAG ? null : 'invalid'));
}

export function reconcileOpenCheck(
  state: Writable<'archive' | 'queue' | 'tasks'>,
  task: WritableTask<'lease'>,
  check: OpenCheck,
): void {
  invariant(task.program === 'none', 'A program does not start before the open check has passed.');
  if (scheduleIfFuture(state, check.dueMs)) return;
  check.dueMs = NEVER;
  const key = task.spec.gate ?? openKey(task.spec);
  callStore(state, { kind: 'other', owner: task }, { op: 'get', key }, (outcome, sentMs) =>
    handleOpenCheckResponse(state, task, check, sentMs, outcome),
  );
}

function handleOpenCheckResponse(
  state: Writable<'archive' | 'queue' | 'tasks'>,
  task: WritableTask<'lease'>,
  check: OpenCheck,
  sentMs: MonoMs,
  outcome: StoreOutcome<'get'>,
): void {
  if (!invariant(task.openCheck === check, 'An open check stays pending until its request completes.')) return;
  if (!outcome.ok) {
    check.dueMs = after(state.nowMs, retryDelayMs(state.timings, check.failures++));
    return;
  }
  task.openSeenMs = sentMs;
  if (outcome.value !== null && mayRun(outcome.value.body, task.spec)) {
    task.openCheck = null;
    return;
  }
  // The task was archived before the claim. If this deletion fails, the lease is later removed as an orphan.
  log(state, 'info', 'claim-unconfirmed', { task: task.key });
  const { lease } = task.leaseState;
  if (task.spec.gate !== undefined && lease !== null) removeRevivedTask(state, { spec: task.spec, lease });
  else callStore(state, { kind: 'other' }, { op: 'delete', keys: [leaseKey(task.spec)] }, () => {});
  state.tasks.delete(task.key);
  forgetQueuedTask(state.queue, task.key);
}

function mayRun(body: string, spec: TaskSpec): boolean {
  if (spec.gate === undefined) return isOpenIn(body, spec);
  const gate = parseGate(body);
  return gate.ok && stateInGate(gate.value, spec) === 'released';
}
