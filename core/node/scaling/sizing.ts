/** Runs the sizer (scaling/sizer.ts) on the deciding node of a cluster that scales with its tasks. */
import type { Member } from '../../gossip/member.js';
import { hasEarlierRules } from '../../gossip/rules.js';
import { catalogOf, scaledTasks, uniformCatalog } from '../../scaling/node-sizes.js';
import { stepSizer } from '../../scaling/sizer.js';
import { sizerTerms } from '../../scaling/sizer-terms.js';
import type { SlotPlan } from '../../scaling/slot-plan.js';
import { criuFailureOf } from '../../tasks/suspend/failure.js';
import type { WorkerRole } from '../../tasks/worker/port.js';
import type { ReadonlyState, Writable } from '../access.js';
import { awsTimeMs } from '../aws-time.js';
import { LONG_AGO, type Step } from '../step.js';
import { watchEmptySlots } from './empty-slots.js';

/** Returns what this node's task worker must know about the sizing of the cluster. */
export const workerRole = ({ spec, scaling }: ReadonlyState): WorkerRole => ({
  surveysDemand: scaling.isDecider && scaledTasks(spec) !== null,
  hasMixedSizes: catalogOf(spec)?.isMixed ?? false,
});

/**
 * Returns the slots that the tasks need, or null if this node does not know their needs.
 * @param scalerSlots the number of slots that the scaler asks for
 */
export function planForTasks(
  state: Writable<'scaling' | 'calls'>,
  scalerSlots: number,
  { live, removable }: { readonly live: readonly Member[]; readonly removable: readonly number[] },
  step: Step,
): SlotPlan | null {
  const { spec, scaling, timings } = state;
  const { demand, seenMs = LONG_AGO } = scaling.usage.openTasks ?? {};
  if (spec.scaling === undefined || demand === undefined || step.nowMs - seenMs > timings.queueKnownMs) return null;
  const uniform = demand.nodeCapacity === undefined ? null : uniformCatalog(demand.nodeCapacity);
  const terms = sizerTerms(spec, state.release.record, demand.waiting, awsTimeMs(state, step), uniform);
  if (terms === null) return null;
  const oldest = new Map<number, number>();
  for (const { meta } of live) {
    const { slot, generation } = meta.slotLaunch;
    if (meta.leaving === null) oldest.set(slot, Math.min(generation, oldest.get(slot) ?? generation));
  }
  const nodes = live.map(({ id, meta }) => ({
    id,
    slot: meta.slotLaunch.slot,
    instanceType: meta.instanceType,
    isLeaving: meta.leaving !== null,
    isReplacement: meta.slotLaunch.generation > (oldest.get(meta.slotLaunch.slot) ?? meta.slotLaunch.generation),
  }));
  const emptySlots = terms.catalog.byType.size === 0 ? {} : { emptySlots: watchEmptySlots(state, live, step) };
  const view = { ...terms, ...emptySlots, spec, nodes, demand, demandSeenMs: seenMs, scalerSlots, removable };
  const { waivesMinimum, ...slots } = stepSizer(scaling.sizer, view, step.nowMs);
  // Nodes of earlier releases always fill the minimum. They would launch again each node that drains for the limit.
  const plan = waivesMinimum === undefined || hasEarlierRules(live) ? slots : { ...slots, waivesMinimum };
  if (demand.withoutCriu === undefined) return plan;
  return { ...plan, criuFailure: criuFailureOf(spec, state.revision, step.wallMs) };
}
