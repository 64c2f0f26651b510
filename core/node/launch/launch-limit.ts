/**
 * Reacts if the limit on launches (slots/launch-limit.ts) holds back this node's replacement. That lasts only if the
 * cluster has nodes beyond its size, for example after a user has lowered that. A node that works keeps waiting, and
 * reports why. One that does no work at all ends first, because its slot can always get a node once it is empty.
 */

import { LIMIT_REASON } from '../../cloud/tags.js';
import { after } from '../../time.js';
import type { ReadonlyState, Writable } from '../access.js';
import { type LeaveFields, leave } from '../drain/draining.js';
import { blockDisruption } from '../drain/safety.js';
import { failsAtLoadBalancer } from '../health/targets.js';
import { countRunningTasks, isBroken } from '../health/workload-health.js';
import type { Step } from '../step.js';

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
