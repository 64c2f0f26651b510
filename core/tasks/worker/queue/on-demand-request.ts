import { IDLE, ON_DEMAND } from '../../../deadline/policy.ts';
import { uniformProgress } from '../../../deadline/rules.ts';
import type { OnDemandWish } from '../../../spec/on-demand.ts';
import { showSpan, timeText } from '../../../text/format.ts';
import { after } from '../../../time.ts';
import { MINUTE_MS } from '../../../units.ts';
import { committedWorkMs } from '../../queue/leases.ts';
import { requiresOnDemand } from '../../queue/nodes/on-demand.ts';
import { type TaskSpec, taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable, WritableTask } from '../access.ts';
import { fits, freeResources, isOccupying, isOnDemandNode } from '../resources.ts';
import { workDoneMs } from '../running/program.ts';
import { maySave } from '../running/saves.ts';
import { emit, executionId, log, scheduleIfFuture } from '../step.ts';
import { readLease, readSpec } from './choose.ts';
import { asksForOnDemand, isAtRiskWhileWaiting, isUrgentWhileWaiting } from './deadline-policy.ts';
import { claimStatus, findSpec, observedLease } from './observed.ts';
import { isWatcher } from './ranking.ts';

/** How many specs of waiting tasks one check may read to find out whether they have deadlines. */
const READS_PER_CHECK = { moving: 4, stalled: 16 } as const;
/** A queue that moves faster than this starts its tasks before a new node could, so a fast search would only cost requests. */
const STALLED_MS = 3 * MINUTE_MS;
/** After these causes of a drain, the slot gets no further node for this node's tasks. */
const WITHOUT_SUCCESSOR: readonly string[] = ['scale-in', 'surplus', 'superseded'];

export function reconcileOnDemandRequest(state: Writable<'onDemand' | 'queue' | 'tasks'>): void {
  if (state.phase !== 'running') return;
  reconcileDeadlines(state);
  const { onDemand, drain } = state;
  const wish = currentWish(state);
  // The tasks leave a draining node before its successor is launched, or has found capacity.
  const keepsWish =
    drain !== null && !WITHOUT_SUCCESSOR.includes(drain.cause) && (onDemand.wish !== 'loss' || drain.isLoss);
  onDemand.wish = wish ?? (keepsWish ? onDemand.wish : null);
}

function currentWish(state: ReadonlyState): OnDemandWish | null {
  if (state.onDemand.urgentHere.size > 0) return 'deadline';
  const isOnDemand = isOnDemandNode(state);
  for (const { spec, leaseState } of state.tasks.values()) {
    if (requiresOnDemand(spec, leaseState.lease, !isOnDemand)) return isOnDemand ? 'task' : 'loss';
  }
  return null;
}

/** Asks the policies at a regular interval, and at once when this node's tasks or the supply of Spot capacity change. */
function reconcileDeadlines(state: Writable<'onDemand' | 'queue' | 'tasks'>): void {
  const { onDemand, timings, queue } = state;
  const hasDeadlines = [...state.tasks.values()].some(({ spec }) => spec.deadline !== null);
  if (
    !hasDeadlines &&
    onDemand.policies.size === 0 &&
    !onDemand.isRequested &&
    !onDemand.hasTaskAtRisk &&
    queue.entries.length === 0
  )
    return;
  const own = hasDeadlines
    ? [...state.tasks.values()].filter((task) => isOccupying(task) && task.spec.deadline !== null)
    : [];
  const inputs = `${state.role.lacksSpot} ${own.map(({ key, program }) => key + program)}`;
  if (inputs === onDemand.checkedInputs && scheduleIfFuture(state, onDemand.nextCheckMs)) return;
  onDemand.checkedInputs = inputs;
  onDemand.nextCheckMs = after(state.nowMs, timings.pollMs);
  scheduleIfFuture(state, onDemand.nextCheckMs);

  for (const task of own) warnIfLate(state, task);
  onDemand.urgentHere = new Set(own.filter((task) => isUrgentHere(state, task)).map(({ key }) => key));
  const withDeadlines = waitingDeadlineTasks(state);
  const waiting = withDeadlines.filter((spec) => isUrgentWhileWaiting(state, spec));
  onDemand.hasTaskAtRisk = withDeadlines.some((spec) => isAtRiskWhileWaiting(state, spec));
  onDemand.urgentWaiting = waiting.length;
  for (const key of onDemand.policies.keys()) {
    if (!state.tasks.has(key) && !queue.waiting.has(key)) onDemand.policies.delete(key);
  }

  // The peers keep looking for a deadline at risk for a while, because the task may just be on its way to the queue.
  const [first] = [...waiting.map(taskKey), ...(state.drain === null ? [] : onDemand.urgentHere)];
  if (first !== undefined) {
    if (!onDemand.isRequested) log(state, 'info', 'on-demand-requested', { task: first });
    onDemand.requestedUntilMs = after(state.nowMs, timings.onDemandRequestMs);
  }
  onDemand.isRequested = onDemand.requestedUntilMs > state.nowMs;
}

/** True if the task should stay on this On-Demand node, or should get one if it lost this Spot node. */
function isUrgentHere(state: Writable<'onDemand' | 'tasks'>, task: WritableTask<'deadline'>): boolean {
  const { spec, leaseState, startedMs, addedMs, restoredFrom } = task;
  // The next node will need about as long as this one did to fetch the task's data and packages.
  const prepareMs = (startedMs ?? state.nowMs) - addedMs;
  const lease = leaseState.lease ?? leaseState.pendingWrite?.next ?? null;
  const savedMs = Math.max(committedWorkMs(lease, spec), restoredFrom?.doneMs ?? 0);
  if (!isOnDemandNode(state) || state.drain !== null) return asksForOnDemand(state, spec, IDLE, savedMs, prepareMs);
  const doneMs = maySave(task) ? workDoneMs(task, state.nowMs) : savedMs;
  // A policy stays On-Demand until the task is ahead, even if it would never have asked for such a node.
  task.isAtRisk ||= asksForOnDemand(state, spec, IDLE, savedMs, prepareMs, uniformProgress());
  return asksForOnDemand(state, spec, ON_DEMAND, doneMs, prepareMs);
}

/** Adds a note to the execution as soon as its expected time no longer fits before its deadline. */
function warnIfLate(state: Writable<'tasks'>, task: WritableTask<'deadline'>): void {
  const { deadline, expectedMs } = task.spec;
  if (deadline === null || task.program !== 'running' || task.isKnownLate) return;
  const lateMs = state.wallMs + Math.max(0, (expectedMs ?? 0) - workDoneMs(task, state.nowMs)) - deadline.atMs;
  if (lateMs <= 0) return;
  task.isKnownLate = true;
  // The note stays after the task has ended, so it must not speak of the future.
  const verdict =
    state.wallMs > deadline.atMs
      ? 'The task has missed its deadline.'
      : `At ${timeText(state.wallMs)} UTC, the task was expected to miss its deadline by about ${showSpan(lateMs)}.`;
  const text = `${verdict} A deadline never stops a task.`;
  log(state, 'warn', 'task-will-be-late', { task: task.key, lateMs });
  emit(state, { type: 'add-note', ...executionId(task), text });
}

/** Returns the waiting tasks that are known to have a deadline, and starts reading the first few unknown specs. */
function waitingDeadlineTasks(state: Writable<'queue'>): TaskSpec[] {
  const { queue } = state;
  if (queue.entries.length === 0 || !isWatcher(state)) return [];
  const free = freeResources(state);
  const tasks: TaskSpec[] = [];
  const isStalled =
    state.role.lacksSpot === true || queue.entries.some(({ submittedMs }) => state.wallMs - submittedMs > STALLED_MS);
  const maxReads = isStalled ? READS_PER_CHECK.stalled : READS_PER_CHECK.moving;
  let reads = 0;
  for (const entry of queue.entries) {
    const key = taskKey(entry);
    const status = claimStatus(state, key).type;
    if (state.tasks.has(key) || status === 'unavailable') continue;
    const observed = findSpec(queue, entry);
    if (observed === undefined) {
      // With a free slot, the node may be about to claim the task, which reads its spec anyway.
      if (free.slots > 0 && !isPassedOver(state, key)) continue;
      if (++reads > maxReads) break;
      readSpec(state, entry);
      continue;
    }
    const { spec } = observed;
    // A task that fits here is not waiting for capacity: the watcher or its assigned node will claim it.
    if (spec === null || spec.deadline === null || fits(spec, free)) continue;
    // Polls can be further apart than a lease lasts, so a lease that looks expired may have been renewed.
    if (status === 'needs-read') {
      if (++reads <= maxReads) readLease(state, entry);
    } else if (!state.peers.some(({ id }) => id === observedLease(queue, key)?.holder)) tasks.push(spec);
  }
  return tasks;
}

/** True if the task has been claimable for so long that every node with room for it would have seen it. */
function isPassedOver({ queue, timings, nowMs }: ReadonlyState, key: string): boolean {
  const sinceMs = queue.waiting.get(key)?.claimableSinceMs ?? nowMs;
  return nowMs - sinceMs > timings.maxQueueAgeMs + timings.stalledNodeMs;
}
