/**
 * The one check of the sizer's result. Each pass (sizer.ts) has its own aim, and one that saves money or time can easily
 * break a promise that it does not know. So the promises are checked here, whichever pass has acted. A broken one is a
 * bug: tests fail, and a node logs it and corrects the draft.
 */
import { invariant } from '../invariant.ts';
import { cheapestSize } from '../sizes/node-sizes.ts';
import { sum } from '../sum.ts';
import { vCpusOfSlot } from './layout.ts';
import type { Draft } from './sizer-draft.ts';

export function checkDraft(draft: Draft): void {
  const { view, slots, change, limits, packers } = draft;

  const lostBase = slots
    .filter((slot) => change.isBase(slot) && slot.slot < limits.min && !change.evicted.has(slot))
    .filter((slot) => !change.kept.has(slot) || change.closed.has(slot));
  if (!invariant(lostBase.length === 0, 'The On-Demand base within the minimum makes way only for a limit.')) {
    for (const slot of lostBase) change.restore(slot);
  }

  const used = usage(draft);
  const isWithinLimits = used.nodes <= limits.max && used.vCpus <= limits.vCpus;
  // A paused cluster keeps the nodes that it had before a limit was lowered.
  if (!invariant(isWithinLimits || (!!view.isPaused && change.added.length === 0), 'A plan keeps the limits.')) {
    change.added.length = 0;
    change.shrinkToLimits(draft.order);
  }

  const { nodes, vCpus } = usage(draft);
  const { instance } = packers.available.emptySize ?? cheapestSize(view.catalog);
  const hasRoom = nodes < limits.max && vCpus + instance.vCpus <= limits.vCpus;
  if (!invariant(nodes >= limits.min || !hasRoom, 'A plan fills the minimum as far as the limits allow.')) {
    change.pad(limits.min);
  }
}

function usage({ change: { kept, added } }: Draft): { readonly nodes: number; readonly vCpus: number } {
  const sizes = [...[...kept].map(vCpusOfSlot), ...added.map(({ size }) => size.instance.vCpus)];
  return { nodes: sizes.length, vCpus: sum(sizes) };
}
