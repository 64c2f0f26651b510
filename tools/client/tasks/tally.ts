/**
 * Counts the tasks in each state from object listings. The age and size of a lease are enough, so the leases are not
 * read. If a listing is incomplete, the result is marked as a minimum.
 */

import type { State } from '../../../aws/tasks/view.js';
import { coversTask, expandOpenKey } from '../../../core/tasks/queue/arrays.js';
import { leaseKey, parseArrayKey, parseLeaseKey } from '../../../core/tasks/queue/keys.js';
import { isApparentlyFree } from '../../../core/tasks/queue/leases.js';
import { parseTaskKey, taskKey } from '../../../core/tasks/queue/task.js';
import type { StoreListing } from '../../../core/tasks/worker/port.js';

export interface Tally extends Readonly<Record<State, number>> {
  /** True: the number of open or ended tasks is a minimum. */
  readonly least: { readonly open: boolean; readonly ended: boolean };
}

export interface Listed {
  readonly open: StoreListing;
  readonly leases: StoreListing;
  /** By `id.run`. */
  readonly ended: ReadonlyMap<string, { readonly state: State }>;
  /** Some records were not read. */
  readonly endedMore: boolean;
}

/**
 * An open task runs if its lease was renewed in time and is not free. A task that has just ended counts as running
 * until an agent archives it, within half of the lease duration.
 */
export function tallyOf({ open, leases, ended, endedMore }: Listed, leaseMs: number): Tally {
  const counts = { waiting: 0, running: 0, done: 0, failed: 0, canceled: 0 };
  const renewed = new Set<string>();
  for (const { key, modifiedMs, bytes } of leases.entries) {
    const named = parseLeaseKey(key);
    if (named !== null && !isApparentlyFree(bytes) && leases.nowMs - modifiedMs <= leaseMs) renewed.add(taskKey(named));
  }
  const lastLease = leases.more ? (leases.entries.at(-1)?.key ?? '') : null;
  const seen = new Set<string>();
  // A part with gaps between its indexes can have members beyond those that its key suggests.
  const parts = open.entries.flatMap(({ key }) => parseArrayKey(key) ?? []);
  const members = [...renewed].map(parseTaskKey).filter((run) => parts.some((part) => coversTask(part, run)));
  for (const entry of [...open.entries.flatMap(({ key }) => expandOpenKey(key)), ...members]) {
    const task = taskKey(entry);
    if (seen.has(task) || ended.has(task)) continue;
    seen.add(task);
    if (renewed.has(task)) counts.running += 1;
    else if (lastLease === null || leaseKey(entry) <= lastLease) counts.waiting += 1;
  }
  for (const { state } of ended.values()) counts[state] += 1;
  return { ...counts, least: { open: open.more || leases.more, ended: endedMore } };
}
