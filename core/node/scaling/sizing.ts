/** Runs the sizer (scaling/sizer.ts) on the deciding node of a cluster that scales with its tasks. */
import type { Member } from '../../gossip/member.js';
import { catalogOf, scaledTasks, uniformCatalog } from '../../scaling/node-sizes.js';
import { slotRange } from '../../scaling/scaler.js';
import { stepSizer } from '../../scaling/sizer.js';
import type { SlotPlan } from '../../scaling/slot-plan.js';
import { isPaused } from '../../spec/spec.js';
import type { WorkerRole } from '../../tasks/worker/port.js';
import type { ReadonlyState, Writable } from '../access.js';
import { LONG_AGO, type Step } from '../step.js';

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
  state: Writable<'scaling'>,
  scalerSlots: number,
  { live, removable }: { readonly live: readonly Member[]; readonly removable: readonly number[] },
  step: Step,
): SlotPlan | null {
  const { spec, scaling, timings } = state;
  const { demand, seenMs = LONG_AGO } = scaling.usage.openTasks ?? {};
  if (spec.scaling === undefined || demand === undefined || step.nowMs - seenMs > timings.queueKnownMs) return null;
  const catalog = catalogOf(spec) ?? (demand.nodeCapacity === undefined ? null : uniformCatalog(demand.nodeCapacity));
  if (catalog === null) return null;
  const nodes = live.map(({ id, meta }) => ({
    id,
    slot: meta.slotLaunch.slot,
    instanceType: meta.instanceType,
    isLeaving: meta.leaving !== null,
  }));
  const limits = { scalerSlots, slotRange: slotRange(spec.scaling, step.wallMs) };
  // A paused cluster grows, but no slot gets old enough to be given up.
  if (isPaused(spec.policy, step.wallMs)) scaling.sizer.unneededSince = new Map();
  return stepSizer(
    scaling.sizer,
    { spec, catalog, nodes, demand, demandSeenMs: seenMs, ...limits, removable },
    step.nowMs,
  );
}
