/**
 * With `capacity.maxZoneSpotPercent`, a working On-Demand node stays until its Spot successor has been healthy for a while,
 * because scarce capacity often comes back for only minutes. Both serve meanwhile. If EC2 takes the successor, the slot
 * launches nothing, and the old node tries again in a later turn. Only the successor takes new tasks, because the old node is about to go.
 *
 * Updates, rollbacks, repairs, and moves out of an avoided zone do not wait, because their old node should go.
 */
import type { Member, Meta } from '../../gossip/member.ts';
import { releaseState } from '../../release/record.ts';
import { isCurrent } from '../../spec/revision.ts';
import { hasZoneShare } from '../../spec/zone-share.ts';
import { after } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { noteSoundReplacement } from '../launch/own-replacement.ts';
import { isInAvoidedZone } from '../launch/zones.ts';
import { othersInSlot, predecessors } from '../peers/membership.ts';
import type { Step } from '../step.ts';

/** True if nothing but the price speaks for the successor. If the spec's version has failed, both can run an earlier one. */
function isTrade(state: ReadonlyState, old: Meta, successor: Meta): boolean {
  const { spec, release } = state;
  if (old.lifecycle !== 'on-demand' || successor.lifecycle !== 'spot') return false;
  if (old.workload !== 'healthy' || isInAvoidedZone(state, old.zone)) return false;
  const isUpToDate = isCurrent(old.revision, spec);
  if (isUpToDate !== isCurrent(successor.revision, spec)) return false;
  return isUpToDate || releaseState(spec, release.record).state === 'failed';
}

/** True if this Spot node is not needed yet, because the On-Demand node before it still works. */
export const isOnProbation = (state: ReadonlyState): boolean =>
  hasZoneShare(state.spec) &&
  predecessors(state).some(({ status, meta }) => status === 'alive' && isTrade(state, meta, state.meta));

const healthySuccessors = (state: ReadonlyState): Member[] =>
  othersInSlot(state).filter(({ id, meta }) => state.healthyReplacements.has(id) && meta.leaving === null);

/** True if this On-Demand node leaves the new tasks to its Spot successor. A long one would outlast the probation. */
export const isGuarantor = (state: ReadonlyState): boolean =>
  hasZoneShare(state.spec) && healthySuccessors(state).some(({ meta }) => isTrade(state, state.meta, meta));

/**
 * Ends a return to Spot, with or without a probation, if a task that requires On-Demand has started here while the successor
 * booted. The slot would otherwise have two nodes until the reconciler terminates this one, and the task with it.
 */
export function releaseSpotSuccessor(state: Writable<'standby' | 'failedReplacements'>, step: Step): void {
  const { onDemand, standby, interruption, repair } = state;
  if (onDemand.wish !== 'task' || standby !== 'none' || interruption.risk !== null || repair.isReplacing) return;
  const [successor, ...others] = healthySuccessors(state);
  if (successor === undefined || others.length > 0 || !isTrade(state, state.meta, successor.meta)) return;
  state.standby = 'release';
  noteSoundReplacement(state, successor.meta.slotLaunch.generation);
  step.log('info', 'replacement-postponed', { instance: successor.id });
}

/** True if this On-Demand node must not hand over yet. A successor that is at risk asks for a standby node, which is this one. */
export function awaitsProbation(state: ReadonlyState, step: Step): boolean {
  const { spec, interruption, repair, healthyReplacements, timings } = state;
  if (!hasZoneShare(spec) || interruption.risk !== null || repair.isReplacing) return false;
  const waitsFor = ({ id, meta }: Member): boolean =>
    isTrade(state, state.meta, meta) &&
    (meta.standby === 'keep' ||
      step.scheduleIfFuture(after(healthyReplacements.get(id) ?? step.nowMs, timings.probationMs)));
  return healthySuccessors(state).every(waitsFor);
}
