/** Asks the policy of a task's deadline (core/deadline) how much it is in a hurry. */

import { adaptive, PlanCache } from '../../../deadline/adaptive.ts';
import { type DeadlinePolicy, IDLE, type Placement } from '../../../deadline/policy.ts';
import { uniformProgress } from '../../../deadline/rules.ts';
import { deadlineView } from '../../deadline-view.ts';
import { committedWorkMs } from '../../queue/leases.ts';
import { type TaskSpec, taskKey } from '../../queue/task.ts';
import type { Writable } from '../access.ts';
import { observedLease } from './observed.ts';

/** The maximum number of tasks whose policies one node keeps. Any further task gets a new policy for each decision. */
const MAX_POLICIES = 256;
/** The adaptive policy's plans are large, and similar tasks have the same plan, so the process shares one cache. */
const plans = new PlanCache();

/**
 * True if a new node for this waiting task should be On-Demand. A policy can commit to that for good, so it is not asked
 * until the lease has been read, which says how much work is saved.
 */
export const isUrgentWhileWaiting = (state: Writable<'onDemand'>, spec: TaskSpec): boolean =>
  spec.deadline !== null &&
  state.queue.leases.get(taskKey(spec))?.lease !== null &&
  asksForOnDemand(state, spec, IDLE, committedWorkMs(observedLease(state.queue, taskKey(spec)), spec), 0);

/** Runs one step of the task's policy. */
export function asksForOnDemand(
  state: Writable<'onDemand'>,
  spec: TaskSpec,
  running: Placement,
  doneMs: number,
  prepareMs: number,
  policy: DeadlinePolicy = policyOf(state, spec),
): boolean {
  const { wallMs, timings, role } = state;
  const startMs = timings.changeoverMs + prepareMs;
  const hasSpot = role.lacksSpot !== true;
  const view = deadlineView(spec, { wallMs, doneMs, running, hasSpot, startMs, tickMs: timings.pollMs });
  return view !== null && policy.step(view).kind === 'on-demand';
}

function policyOf({ onDemand: { policies } }: Writable<'onDemand'>, spec: TaskSpec): DeadlinePolicy {
  const key = taskKey(spec);
  const policy = policies.get(key) ?? (spec.deadline?.policy === 'adaptive' ? adaptive(plans) : uniformProgress());
  if (policies.size < MAX_POLICIES) policies.set(key, policy);
  return policy;
}

/** True if the waiting task has used up half of its spare time, or if its policy asks for On-Demand. */
export function isAtRiskWhileWaiting(state: Writable<'onDemand'>, spec: TaskSpec): boolean {
  const { deadline, expectedMs, submittedMs } = spec;
  if (deadline === null || expectedMs === null) return false;
  const leftMs = expectedMs - committedWorkMs(observedLease(state.queue, taskKey(spec)), spec);
  const spareMs = deadline.atMs - state.wallMs - leftMs;
  return spareMs < (deadline.atMs - submittedMs - expectedMs) / 2 || isUrgentWhileWaiting(state, spec);
}
