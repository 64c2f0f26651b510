/**
 * Asks the cluster for on-demand capacity when a task would miss its deadline on spot. The decision is made by the same
 * policies that the simulator uses (core/deadline), with these inputs:
 *
 *     elapsed and total time    Both count from the task's submission.
 *     remaining work            This is the submitter's estimate minus the computing time so far.
 *     current placement         A task on this node has the node's capacity type. A waiting task is idle.
 *     spot availability         Spot counts as available if the task runs on it, or if a node that stays has capacity.
 *
 * Each node evaluates its own tasks, and the watcher (ranking.ts) evaluates the waiting ones. If a policy chooses
 * on-demand capacity for a task that is not on it, the node publishes a request. The request stays in force for a
 * while, so that empty slots can be filled.
 */
import { adaptive, PlanCache } from '../../../deadline/adaptive.js';
import type { DeadlinePolicy, Placement } from '../../../deadline/policy.js';
import { uniformProgress } from '../../../deadline/rules.js';
import { fits as fitsResources } from '../../../hardware/resources.js';
import { after } from '../../../time.js';
import { committedWorkMs } from '../../queue/leases.js';
import { type TaskDeadline, type TaskSpec, taskKey } from '../../queue/task.js';
import { fits, freeResources } from '../resources.js';
import { workDoneMs } from '../running/program.js';
import type { WorkerState } from '../state.js';
import { log, scheduleIfFuture } from '../step.js';
import { readSpec } from './choose.js';
import { claimStatus, findSpec } from './observed.js';
import { isWatcher } from './ranking.js';

/** The assumed ratio of the on-demand price to the spot price. AWS advertises up to 90% off; two thirds is typical. */
const PRICE_RATIO = 3;
/** The maximum number of tasks whose deadlines one node tracks. */
const MAX_POLICIES = 256;
/** How many specs of waiting tasks one check may read to find out whether they have deadlines. */
const MAX_READS_PER_CHECK = 4;

/** The adaptive policy's plans are large, and similar tasks have the same plan, so the process shares one cache. */
const plans = new PlanCache();

interface DeadlineTask {
  readonly spec: TaskSpec;
  readonly doneMs: number;
  readonly placement: Placement;
}

export function reconcileOnDemandRequest(state: WorkerState): void {
  const { onDemand, timings } = state;
  const hasOwnDeadlines = [...state.tasks.values()].some((task) => task.spec.deadline !== null);
  const hasAnythingToCheck = hasOwnDeadlines || onDemand.isRequested || state.queue.entries.length > 0;
  if (state.phase !== 'running' || !hasAnythingToCheck) return;
  if (scheduleIfFuture(state, onDemand.nextCheckMs)) return;
  onDemand.nextCheckMs = after(state.nowMs, timings.pollMs);
  scheduleIfFuture(state, onDemand.nextCheckMs);

  const tasks = [...ownDeadlineTasks(state), ...waitingDeadlineTasks(state)];
  // Policies learn from each step, so all of them run, even after one has chosen on-demand capacity.
  const [firstAtRisk] = tasks.filter((task) => needsOnDemand(state, task));
  const trackedKeys = new Set(tasks.map(({ spec }) => taskKey(spec)));
  for (const key of onDemand.policies.keys()) if (!trackedKeys.has(key)) onDemand.policies.delete(key);

  if (firstAtRisk !== undefined) {
    if (!onDemand.isRequested) log(state, 'info', 'on-demand-requested', { task: taskKey(firstAtRisk.spec) });
    onDemand.requestedUntilMs = after(state.nowMs, timings.onDemandRequestMs);
  }
  onDemand.isRequested = onDemand.requestedUntilMs > state.nowMs;
}

function ownDeadlineTasks(state: WorkerState): DeadlineTask[] {
  const placement = ownPlacement(state);
  return [...state.tasks.values()]
    .filter((task) => task.spec.deadline !== null)
    .map((task) => ({ spec: task.spec, doneMs: workDoneMs(task, state.nowMs), placement }));
}

/** The tasks of a draining node are about to lose their place, so they already count as idle. */
function ownPlacement({ drain, options }: WorkerState): Placement {
  if (drain !== null) return { kind: 'idle' };
  return options.identity.lifecycle === 'spot' ? { kind: 'spot', zone: 0 } : { kind: 'on-demand' };
}

/** Returns the waiting tasks that are known to have a deadline, and starts reading the first few unknown specs. */
function waitingDeadlineTasks(state: WorkerState): DeadlineTask[] {
  const { queue } = state;
  if (queue.entries.length === 0 || !isWatcher(state)) return [];
  const free = freeResources(state);
  const tasks: DeadlineTask[] = [];
  let reads = 0;
  for (const entry of queue.entries) {
    const key = taskKey(entry);
    if (state.tasks.has(key) || claimStatus(state, key).type === 'unavailable') continue;
    const observed = findSpec(queue, entry);
    if (observed === undefined) {
      // With a free slot, the node may be about to claim the task, which reads its spec anyway.
      if (free.slots > 0 && !isPassedOver(state, key)) continue;
      if (++reads > MAX_READS_PER_CHECK) break;
      readSpec(state, entry);
      continue;
    }
    const { spec } = observed;
    // A task that fits here is not waiting for capacity: the watcher or its assigned node will claim it.
    if (spec === null || spec.deadline === null || fits(spec, free)) continue;
    const lease = queue.leases.get(taskKey(spec))?.lease ?? null;
    const doneMs = committedWorkMs(lease === 'invalid' ? null : lease, spec);
    tasks.push({ spec, doneMs, placement: { kind: 'idle' } });
  }
  return tasks;
}

/** Runs one step of the task's policy, and returns true if the policy wants to move it to on-demand capacity. */
function needsOnDemand(state: WorkerState, { spec, doneMs, placement }: DeadlineTask): boolean {
  const { deadline, expectedMs } = spec;
  if (deadline === null || expectedMs === null || placement.kind === 'on-demand') return false;
  const policy = findOrCreatePolicy(state, taskKey(spec), deadline);
  if (policy === null) return false;
  const deadlineMs = deadline.atMs - spec.submittedMs;
  const leftMs = Math.max(0, expectedMs - doneMs);
  if (deadlineMs <= 0 || leftMs <= 0) return false;
  const choice = policy.step({
    elapsedMs: Math.max(0, Math.min(deadlineMs, state.wallMs - spec.submittedMs)),
    deadlineMs,
    workMs: expectedMs,
    leftMs,
    changeoverMs: state.timings.changeoverMs,
    changeoverLeftMs: 0,
    tickMs: state.timings.pollMs,
    running: placement,
    available: [placement.kind === 'spot' || fitsOnPeer(state, spec)],
    priceRatio: PRICE_RATIO,
  });
  return choice.kind === 'on-demand';
}

/** Gossip does not say how many vCPUs a peer has free, so a task that no peer has claimed in time fits on none. */
function fitsOnPeer(state: WorkerState, spec: TaskSpec): boolean {
  if (isPassedOver(state, taskKey(spec))) return false;
  // A task that takes whole GPUs declares no GPU memory, but it still needs a peer that has some.
  const need = {
    memoryMiB: spec.memoryMiB,
    gpuMemoryMiB: Math.max(spec.gpuMemoryMiB, Math.min(1, spec.work.gpus ?? 0)),
  };
  return state.peers.some(
    (peer) =>
      !peer.leaving && fitsResources(need, { memoryMiB: peer.freeMemoryMiB, gpuMemoryMiB: peer.freeGpuMemoryMiB }),
  );
}

/** True if the task has been claimable for so long that every node with room for it would have seen it. */
function isPassedOver({ queue, timings, nowMs }: WorkerState, key: string): boolean {
  const sinceMs = queue.waiting.get(key)?.claimableSinceMs ?? nowMs;
  return nowMs - sinceMs > timings.maxQueueAgeMs + timings.stalledNodeMs;
}

/** Returns the task's policy, or null if the node already tracks too many tasks to add another. */
function findOrCreatePolicy(state: WorkerState, key: string, deadline: TaskDeadline): DeadlinePolicy | null {
  const { policies } = state.onDemand;
  const existing = policies.get(key);
  if (existing !== undefined) return existing;
  if (policies.size >= MAX_POLICIES) return null;
  const policy = deadline.policy === 'adaptive' ? adaptive(plans) : uniformProgress();
  policies.set(key, policy);
  return policy;
}
