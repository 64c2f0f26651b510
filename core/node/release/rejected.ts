/**
 * Nodes with a rejected version leave first. They go before other outdated nodes and do not wait for sick ones (batch.ts),
 * and a scale-in removes their slots (scaling/scaling.ts). In two cases, they also drain before their replacement serves:
 *
 * - A cluster of a fixed size always removes its highest slots. Their good nodes stay and serve in place of the rejected
 *   ones (scaling/stand-ins.ts).
 * - The limits of the cluster leave no room for its surge. A draining node does not count toward them, as in recovery.ts.
 */
import { liveMembers } from '../../gossip/gossip.ts';
import type { Meta } from '../../gossip/member.ts';
import { releaseState } from '../../release/record.ts';
import { leavesFirst } from '../../release/rollout.ts';
import { missingSurge } from '../../release/surge.ts';
import { isRejected, rejectedVersion } from '../../release/verdicts.ts';
import { isCurrent } from '../../spec/revision.ts';
import { isPaused, runsTasks, slotsOf } from '../../spec/spec.ts';
import type { ReadonlyState } from '../access.ts';
import { requestedReplicas } from '../replicas/replica-layout.ts';
import type { Step } from '../step.ts';

export const goesFirst = ({ spec, release }: ReadonlyState, { revision }: Pick<Meta, 'revision'>): boolean =>
  leavesFirst(revision, spec, release.record);

/** True if any node can do the work of another, and a new one would get a version that is not rejected. */
export function canSpareRejectedNodes({ spec, release }: ReadonlyState): boolean {
  if (runsTasks(spec) || requestedReplicas(spec).length > 0) return false;
  const now = releaseState(spec, release.record);
  return now.state === 'proven' || (now.former !== null && !isRejected(now.former));
}

/** The highest slots go first, because the update starts with the lowest. Each node counts all that are ahead of it. */
export function drainsBeforeReplacement(state: ReadonlyState, step: Step): boolean {
  const { spec, meta: own } = state;
  const slots = slotsOf(spec);
  if (state.phase !== 'serving' || own.workload !== 'healthy' || !goesFirst(state, state)) return false;
  if (!slots.has(own.slotLaunch.slot) || !canSpareRejectedNodes(state) || isPaused(spec.policy, step.wallMs))
    return false;
  const serving = liveMembers(state.gossip).flatMap(({ status, meta }) =>
    status === 'alive' && meta.workload === 'healthy' && meta.leaving === null ? meta : [],
  );
  const kept = new Set<number>();
  let standIns = 0;
  for (const meta of serving) {
    const { slot } = meta.slotLaunch;
    const isGood = !goesFirst(state, meta);
    // The usual handover has begun.
    if (slot === own.slotLaunch.slot && isGood) return false;
    if (slots.has(slot) && (isGood || slot < own.slotLaunch.slot)) kept.add(slot);
    // A node that has yet to read the spec may still decide to leave.
    if (!slots.has(slot) && isGood && meta.specVersion >= spec.version) standIns++;
  }
  return slots.size - kept.size <= standIns + dispensableSlots(state, serving);
}

/** Only a failure justifies fewer serving nodes, and only while nothing suggests that their replacements will not come. */
function dispensableSlots({ spec, release, revision, update }: ReadonlyState, serving: readonly Meta[]): number {
  if (update !== null || rejectedVersion(revision, spec, release.record)?.verdict !== 'failed') return 0;
  const works =
    releaseState(spec, release.record).state === 'proven' && serving.some((one) => isCurrent(one.revision, spec));
  return works && serving.every(({ batchLimit }) => batchLimit == null) ? missingSurge(spec) : 0;
}
