/**
 * Reacts if the limit on launches (slots/launch-limit.ts) holds back this node's replacement. That lasts only if the
 * cluster has nodes beyond its size, for example after a user has lowered that. A node that works keeps waiting, and
 * reports why. One that does no work at all ends first, because its slot can always get a node once it is empty.
 */

import { LIMIT_REASON } from '../../cloud/tags.ts';
import { after } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { type LeaveFields, leave } from '../drain/draining.ts';
import { blockDisruption } from '../drain/safety.ts';
import { failsAtLoadBalancer } from '../health/targets.ts';
import { countRunningTasks, isBroken } from '../health/workload-health.ts';
import type { Step } from '../step.ts';

/** A broken node waits for this share of the boot timeout, because the nodes that use up the limit mostly drain sooner. */
const PATIENCE_SHARE = 0.5;

export function reconcileLaunchLimit(state: Writable<'blockedDisruption' | LeaveFields>, step: Step): void {
  const { hold } = state.provisionings.get(state.identity.slotLaunch.slot) ?? {};
  if (state.phase !== 'serving' || hold?.cause !== 'limit') return;
  const { repair, update, spec } = state;
  const isUpdating = update?.isHalted === false;
  const isUseless =
    (repair.isReplacing || isUpdating) &&
    isBroken(state, step) &&
    countRunningTasks(state) === 0 &&
    !servesAnything(state);
  if (isUseless && !step.scheduleIfFuture(after(hold.sinceMs, PATIENCE_SHARE * spec.policy.bootTimeoutMs))) {
    leave(state, repair.isReplacing ? 'repair' : 'update', null, step);
  } else {
    blockDisruption(state, 'replace', 'limit', LIMIT_REASON, step);
  }
}

/** A task worker without tasks does no work, however healthy it is. */
const servesAnything = (state: ReadonlyState): boolean =>
  [...state.workloads].some(
    ([name, { status, isRestartable }]) =>
      isRestartable && status.health === 'healthy' && !failsAtLoadBalancer(state, name),
  );
