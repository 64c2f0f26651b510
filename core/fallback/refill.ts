/**
 * Fills the slots of a cluster in which no node serves, and plans them again each time that EC2 refuses their sizes.
 * Without this, each smaller size would have to wait for the reconciler's next run.
 */
import { backoffMs } from '../backoff.ts';
import { call, now, type Script, waitUntil } from '../cloud/script.ts';
import { type FillAction, type FillOptions, type FillResult, fillSlots, MAX_FILLS } from '../launches/fill.ts';
import { isSameSize } from '../sizes/node-sizes.ts';
import { slotsAwaitingProbes } from '../slots/failed-attempts.ts';
import { bootPauseMs, findNodes, inSlot, isHolder, nextSlotLaunch } from '../slots/nodes.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import { after } from '../time.ts';
import { isUnattended, startFromZero } from './start.ts';

/** The first pause before slots that have stayed the same are asked for again. */
const FIRST_PAUSE_MS = 8_000;

/** Returns the last result for each slot that the cluster still has. */
export function* refillRefused(
  first: readonly FillResult[],
  initial: Spec,
  options: FillOptions,
): Script<readonly FillResult[]> {
  let [results, spec, pauses] = [first, initial, 0];
  while (results.some(({ isSizeRefused }) => isSizeRefused)) {
    const listing = yield* call(findNodes(spec));
    if (!listing.ok || !isUnattended(spec, listing.value, (yield* now()).wallMs)) break;
    const nodes = listing.value;
    const planned = (yield* startFromZero(spec, false, nodes)).spec;
    const slots = slotsOf(planned);
    const isKept = (slot: number): boolean => slots.has(slot) && hasSameSize(slot, spec, planned);
    results = results.filter(({ slotLaunch, instanceId }) => instanceId !== null || isKept(slotLaunch.slot));
    const resultOf = new Map(results.map((result) => [result.slotLaunch.slot, result]));
    const ctx = yield* now();
    const awaitingProbes = slotsAwaitingProbes(planned, nodes, ctx.wallMs);
    const open = [...slots].filter(
      (slot) =>
        !inSlot(slot, nodes).some(isHolder) &&
        !awaitingProbes.has(slot) &&
        bootPauseMs(inSlot(slot, nodes), spec.policy, ctx.wallMs) === 0,
    );
    let due = open.filter((slot) => !resultOf.has(slot) || resultOf.get(slot)?.awaitsSizer);
    let dueMs = ctx.nowMs;
    if (due.length === 0) {
      // A configuration error stays until a person acts.
      due = open.filter(
        (slot) => resultOf.get(slot)?.isSizeRefused && resultOf.get(slot)?.error?.kind !== 'configuration',
      );
      dueMs = after(ctx.nowMs, backoffMs(pauses++, ctx.rng, FIRST_PAUSE_MS));
    }
    if (due.length === 0 || dueMs >= options.untilMs) break;
    yield* waitUntil(dueMs);
    spec = planned;
    const actions = due.slice(0, MAX_FILLS).map((slot): FillAction => {
      const last = resultOf.get(slot);
      return {
        type: 'fill',
        slotLaunch: last?.awaitsSizer ? last.slotLaunch : nextSlotLaunch(slot, nodes),
        kind: 'required',
      };
    });
    const filled = yield* fillSlots(actions, spec, { ...options, nodes });
    for (const result of filled) resultOf.set(result.slotLaunch.slot, result);
    results = [...resultOf.values()];
  }
  return results;
}

export function hasSameSize(slot: number, { slotSizes: a }: Spec, { slotSizes: b }: Spec): boolean {
  const [before, now] = [a?.[slot], b?.[slot]];
  return before === undefined || now === undefined ? before === now : isSameSize(before, now);
}
