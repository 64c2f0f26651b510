/**
 * Decides which slots a cluster has, and their sizes, from what its tasks need. Each step plans anew: it lays out the
 * present slots as a draft (sizer-draft.ts), lets each of {@link PASSES} change that draft, and checks the result
 * (sizer-check.ts). So a lost write or a new deciding node costs nothing but time.
 *
 * A slot that is given up is closed first: its node takes no new tasks, and the slot is removed once its tasks that
 * cannot move have ended. The deciding node and the reconciler use this function.
 */
import type { MonoMs } from '../time.ts';
import { checkDraft } from './sizer-check.ts';
import { type Draft, type Sizer, type SizerView, startDraft } from './sizer-draft.ts';
import { addSlotsForTasks, fillMinimum, retryRefusedSizes, substituteRefusedSizes } from './sizer-growth.ts';
import { confineToBase, settleCapacityTypes } from './sizer-on-demand.ts';
import {
  fillPresentSlots,
  letShortTasksTakeTurns,
  needsExemption,
  postponeIdleReplacements,
} from './sizer-placement.ts';
import { findUnneededSlots, giveUpUnneededSlots, shrinkToLimits } from './sizer-removal.ts';
import { numberSlots, type SlotPlan } from './slot-plan.ts';

export const createSizer = (): Sizer => ({
  unneededSince: new Map(),
  emptySince: new Map(),
  closedSince: new Map(),
  idleReplacementSince: new Map(),
  shortSinceMs: null,
});

const PASSES: readonly ((draft: Draft) => void)[] = [
  // This asks whether a waiting task has room in a slot, so it runs before tasks are planned into that room.
  postponeIdleReplacements,
  // Room that is paid for is used first. Otherwise a node would look unneeded while a task waits for it.
  fillPresentSlots,
  letShortTasksTakeTurns,
  // Slots go before others come, because the new ones need their share of the limits, and take their tasks.
  findUnneededSlots,
  giveUpUnneededSlots,
  shrinkToLimits,
  substituteRefusedSizes,
  confineToBase,
  // The minimum comes last, so that the nodes for tasks count toward it.
  addSlotsForTasks,
  retryRefusedSizes,
  fillMinimum,
  settleCapacityTypes,
];

export function stepSizer(sizer: Sizer, view: SizerView, nowMs: MonoMs): SlotPlan {
  const draft = startDraft(sizer, view, nowMs);
  for (const pass of PASSES) pass(draft);
  checkDraft(draft);
  const { change, limitedBy, refusals, postponed } = draft;
  const exempt = [...change.kept].filter((slot) => needsExemption(slot, view.catalog)).map(({ slot }) => slot);
  return {
    ...numberSlots(change, limitedBy, view, refusals),
    ...(postponed.length > 0 && { postponedSlots: postponed }),
    ...(exempt.length > 0 && { waivedSlots: exempt.sort((a, b) => a - b) }),
  };
}
