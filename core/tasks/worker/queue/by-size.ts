/**
 * Orders a node's candidates in a cluster whose nodes have different sizes. The ranking of assign.ts ignores sizes, so a
 * large node would fill with small tasks while the task that it was launched for waits in the line of a small one. Here,
 * each node considers the first tasks of the queue, and takes the largest ones first, as the sizer expects. Among tasks
 * of a similar size, it prefers those of its own line, and takes the others in an order of its own, so that nodes
 * rarely compete.
 */

import type { Resources } from '../../../hardware/resources.ts';
import { hash32, mix32 } from '../../../rng.ts';
import { rarity, shareOf } from '../../../sizes/fit.ts';
import { NEVER } from '../../../time.ts';
import { taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { totalResources } from '../resources.ts';
import { waitingNeed } from './lost-holder.ts';
import { claimStatus, findSpec, isForOtherNodes, observedLease } from './observed.ts';
import type { ClaimCandidate } from './queue-state.ts';
import { fitsOnEmptyNode } from './starvation.ts';

/** How many tasks from the lines of other nodes a node considers, apart from those that it could never run. */
const MAX_FOREIGN_TASKS = 200;

function firstCandidates(state: ReadonlyState): ClaimCandidate[] {
  const first: ClaimCandidate[] = [];
  let foreign = 0;
  for (const candidate of state.queue.candidates) {
    if (first.length >= 2 * MAX_FOREIGN_TASKS) break;
    const isForeign = candidate.expiresMs !== NEVER;
    if ((isForeign && foreign >= MAX_FOREIGN_TASKS) || isForOtherNodes(state, candidate.entry)) continue;
    first.push(candidate);
    if (isForeign) foreign++;
  }
  return first;
}

/** Returns the candidates in the order in which to claim them, or else those whose specs must be read first. */
export function orderBySize(state: Writable<'queue'>): { ordered: ClaimCandidate[]; unread: ClaimCandidate[] } {
  const { queue, nowMs, timings } = state;
  const unread: ClaimCandidate[] = [];
  const known: { readonly candidate: ClaimCandidate; readonly need: Resources; readonly isStarving: boolean }[] = [];
  let hasHead = false;
  for (const candidate of firstCandidates(state)) {
    const key = taskKey(candidate.entry);
    const observed = findSpec(queue, candidate.entry);
    if (observed === undefined) unread.push(candidate);
    const spec = observed?.spec;
    if (spec == null || state.tasks.has(key)) continue;
    const need = waitingNeed(state, spec, observedLease(queue, key));
    const isHead: boolean =
      !hasHead && claimStatus(state, key).type !== 'unavailable' && fitsOnEmptyNode(state, spec, need);
    if (isHead && unread.length === 0 && queue.head?.key !== key) queue.head = { key, sinceMs: nowMs };
    hasHead ||= isHead;
    // Without this, a stream of tasks of another size could overtake the oldest one forever.
    const isStarving = isHead && queue.head?.key === key && nowMs - queue.head.sinceMs >= timings.starvationMs;
    known.push({ candidate, need, isStarving });
  }
  // Each read causes another selection, so only the one after the last read does the work of ranking.
  if (unread.length > 0) return { ordered: [], unread };
  const total = totalResources(state);
  const ownHash = hash32(state.options.identity.id);
  const ranked = known.map(({ candidate, need, isStarving }) => ({
    candidate: { ...candidate, isStarving },
    rarity: rarity(need),
    // Sizes within a factor of about 1.4 count as equal. With exact sizes, all nodes would compete for the same task.
    sizeClass: Math.round(2 * Math.log2(shareOf(need, total))),
    // The node's own line keeps its order, and comes before the other lines, which each node shuffles differently.
    lot: candidate.expiresMs === NEVER ? -1 : mix32(hash32(taskKey(candidate.entry)) ^ ownHash) >>> 0,
  }));
  ranked.sort(
    (a, b) =>
      b.candidate.entry.priority - a.candidate.entry.priority ||
      Number(b.candidate.isStarving) - Number(a.candidate.isStarving) ||
      b.rarity - a.rarity ||
      b.sizeClass - a.sizeClass ||
      a.lot - b.lot,
  );
  return { ordered: ranked.map(({ candidate }) => candidate), unread };
}
