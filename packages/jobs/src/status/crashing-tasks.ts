/**
 * Names the running tasks whose nodes keep crashing. A task that saves a checkpoint between its crashes may be making
 * progress, so it never fails for them (core/tasks/queue/nodes/crashes.ts). Only its user can tell whether it should go on.
 */
import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { type Issue, issueOf } from '@synkti/client/view';
import { parseLeaseKey } from '@synkti/core/tasks/queue/keys';
import { CRASHES_OF_SUSPECT, LONE_CRASHES_OF_CULPRIT } from '@synkti/core/tasks/queue/nodes/crashes';
import { parseLease } from '@synkti/core/tasks/queue/parse';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { HOUR_MS } from '@synkti/core/units';

/** A task without checkpoints would have failed after this many crashes. */
const MIN_CRASHES = CRASHES_OF_SUSPECT + LONE_CRASHES_OF_CULPRIT;
/** Only the latest executions count, because a task that runs for months also meets unrelated crashes. */
const RECENT_EXECUTIONS = 10;
/** A task that has run for this long since its last crash is not reported. */
const QUIET_MS = 6 * HOUR_MS;
/** The most leases that are read. Each execution makes a lease larger, so these are the largest ones. */
const MAX_READS = 20;

export interface HeldLease {
  readonly key: string;
  readonly bytes: number;
}

export async function crashingTaskIssues(
  store: Pick<QueueStore, 'get'>,
  held: readonly HeldLease[],
  nowMs: number,
): Promise<Issue[]> {
  const largest = held.toSorted((a, b) => b.bytes - a.bytes).slice(0, MAX_READS);
  const issues = await inParallel(largest, async ({ key }) => {
    const lease = parseLease((await store.get(key))?.body ?? '');
    const id = parseLeaseKey(key)?.id;
    const crashes = lease.ok ? countRecentCrashes(lease.value, nowMs) : 0;
    if (id === undefined || crashes < MIN_CRASHES) return [];
    const text = `Task ${id} may be crashing its nodes: ${crashes} of its latest executions ended in a crash. It does not fail for that while it saves new checkpoints. To stop it: synkti tasks cancel ${id}`;
    return issueOf('crashing-task', text);
  });
  return issues.flat();
}

function countRecentCrashes({ state, attempts, checkpoint }: Lease, nowMs: number): number {
  if (state !== 'held' || checkpoint === null) return 0;
  const recent = attempts.slice(-RECENT_EXECUTIONS);
  const resumed = recent[recent.findLastIndex(({ lossCause }) => lossCause === 'crash') + 1];
  if (resumed === undefined || nowMs - resumed.startedMs > QUIET_MS) return 0;
  return recent.filter(({ lossCause }) => lossCause === 'crash').length;
}
