/** Says which slots get only On-Demand nodes, and how many a cluster may have for the tasks that require them. */
import type { Spec } from './spec.ts';

type Limits = Pick<Spec, 'scaling'> & {
  readonly launch: Partial<Pick<Spec['launch'], 'onDemandAfter' | 'onDemandBase'>>;
};

/**
 * Returns the number of slots in the On-Demand base. A base that reaches `max` includes all slots, because a new node can
 * get a number above `max` while an old one makes way for it.
 */
export function baseSlots({ launch: { onDemandBase = 0 }, scaling }: Limits): number {
  const coversAll = onDemandBase > 0 && onDemandBase >= (scaling?.max ?? Number.POSITIVE_INFINITY);
  return coversAll ? Number.POSITIVE_INFINITY : onDemandBase;
}

/** Returns the number below which a slot may be On-Demand for a task. With `onDemandFallback: false`, only the base may. */
export const allowedOnDemandSlots = (spec: Limits): number =>
  spec.launch.onDemandAfter === null ? baseSlots(spec) : Number.POSITIVE_INFINITY;

/** True if the slot belongs to the On-Demand base, or if the sizer has planned it for a task that requires On-Demand. */
export const isOnDemandSlot = (spec: Limits & Pick<Spec, 'slotSizes'>, slot: number): boolean =>
  slot < (spec.slotSizes?.[slot]?.onDemand === true ? allowedOnDemandSlots(spec) : baseSlots(spec));

/**
 * Why the tasks of a node want its successor to be On-Demand, from the strongest reason to the weakest:
 *
 * - deadline: the policy of a task's deadline says so.
 * - task: a task that requires On-Demand runs on the node.
 * - loss: a task will require On-Demand if the node is lost.
 *
 * The node reports this in a tag, so that peers and functions know it after a crash. It is only a wish: if EC2 refuses the
 * launch, the next attempt has the slot's regular capacity type, and a task that requires On-Demand then gets another slot.
 */
export const ON_DEMAND_WISHES = ['deadline', 'task', 'loss'] as const;
export type OnDemandWish = (typeof ON_DEMAND_WISHES)[number];

/** The node that a launch replaces. */
export interface Predecessor {
  readonly onDemandWish?: OnDemandWish | null | undefined;
  /** True if it has failed, if EC2 takes it back, or if the launch is for a standby node, which is there for that case. */
  readonly isLost: boolean;
  /** True if it has drained and ended, so that its tasks wait in the queue. */
  readonly hasHandedOver?: boolean;
}

/**
 * True if the launch for a slot should ask for On-Demand capacity first, for the sake of a task.
 * @param isRequired false for a launch that only prepares for a risk, or renews a node that works
 */
export function prefersOnDemand(spec: Spec, slot: number, isRequired: boolean, last: Predecessor | undefined): boolean {
  if (isRequired && spec.urgentSlots?.includes(slot)) return true;
  if (!last?.onDemandWish) return false;
  // Each waiting task that is urgent has one of the urgent slots, which need not be the one that it has left.
  if (last.onDemandWish === 'deadline') return !(last.hasHandedOver && spec.urgentSlots?.length);
  return slot < allowedOnDemandSlots(spec) && (last.onDemandWish === 'task' || last.isLost);
}
