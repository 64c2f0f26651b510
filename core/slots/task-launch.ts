/** Tells from a node's launch whether a task has made it On-Demand. No tag says so. */
import type { SlotLaunch } from '../cloud/slot-generation.ts';
import { isOnDemandSlot } from '../spec/on-demand.ts';
import type { Spec } from '../spec/spec.ts';
import { attemptCapacityType } from './launch.ts';

/** Without the fallback to On-Demand, only a deadline can be the reason. Otherwise, it can also be a task's flag. */
export type TaskLaunch = 'deadline' | 'deadline-or-flag';

/** Returns undefined if the node's slot, or the number of its launch attempt, explains its capacity type. */
export function launchedForTask(
  spec: Spec,
  { lifecycle, slotLaunch }: { readonly lifecycle: string; readonly slotLaunch: SlotLaunch | null },
): TaskLaunch | undefined {
  const { onDemandAfter } = spec.launch;
  if (lifecycle !== 'on-demand' || slotLaunch === null || isOnDemandSlot(spec, slotLaunch.slot)) return undefined;
  if (attemptCapacityType(slotLaunch.attempt, onDemandAfter) === 'on-demand') return undefined;
  return onDemandAfter === null ? 'deadline' : 'deadline-or-flag';
}
