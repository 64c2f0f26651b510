/** Names the running tasks that may hang, or that do not use their GPUs. */
import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { type Issue, issueOf } from '@synkti/client/view';
import { leaseKey } from '@synkti/core/tasks/queue/keys';
import { parseLease } from '@synkti/core/tasks/queue/parse';
import { idleWarnings, readIdleExecutions } from '../tasks/reports/idle-tasks.ts';
import type { HeldLease } from './crashing-tasks.ts';

/** The most leases that are read. */
const MAX_READS = 100;

export async function idleTaskIssues(
  store: Pick<QueueStore, 'list' | 'get'>,
  held: readonly HeldLease[],
  nowMs: number,
): Promise<Issue[]> {
  if (held.length === 0) return [];
  const heldKeys = new Set(held.map(({ key }) => key));
  const listed = (await readIdleExecutions(store)).filter((one) => heldKeys.has(leaseKey(one)));
  const current = await inParallel(listed.slice(0, MAX_READS), async (execution) => {
    const lease = parseLease((await store.get(leaseKey(execution)))?.body ?? '');
    return lease.ok && lease.value.state === 'held' && lease.value.fencingToken === execution.fencingToken
      ? [execution]
      : [];
  });
  const more = listed.length > MAX_READS ? ' More tasks may have it.' : '';
  return idleWarnings(current.flat(), nowMs).map(({ name, text }) =>
    issueOf('idle-task', `${text}${more} For details: synkti tasks show ${name}`),
  );
}
