/** Short tasks take turns, so that each new node works for about as long as it is paid for to boot and to leave. */
import { SECOND_MS } from '../units.ts';
import { MAX_PLANNED_TASKS, PAYBACK_MS } from './demand.ts';
import { type Item, needKey } from './packing.ts';

/** A task occupies its place for this long in addition to its work, for its claim, its start, and its uploads. */
const TURNOVER_MS = 5 * SECOND_MS;

/**
 * Returns the tasks that need a place of their own. The others are short, and can follow a task with the same needs.
 * @param placed the tasks that run or have a place
 */
export function withoutFollowers(
  waiting: readonly Item[],
  placed: readonly Item[],
  queueLength: number,
): readonly Item[] {
  // Further tasks wait beyond the planned ones and would use up the turns, so the cluster would stay too small.
  if (queueLength >= MAX_PLANNED_TASKS) return waiting;
  const spareMs = new Map<string, number>();
  const add = ({ need }: Item, ms: number): void => {
    spareMs.set(needKey(need), (spareMs.get(needKey(need)) ?? 0) + ms);
  };
  const turnMs = ({ need }: Item): number => (need.shortRunMs ?? Number.POSITIVE_INFINITY) + TURNOVER_MS;
  const leftMs = (item: Item): number => Math.max(0, PAYBACK_MS - turnMs(item));
  for (const item of placed) add(item, leftMs(item));
  return waiting.filter((item) => {
    const follows = turnMs(item) <= (spareMs.get(needKey(item.need)) ?? 0);
    add(item, follows ? -turnMs(item) : leftMs(item));
    return !follows;
  });
}
