/** Completes the usage of tasks from the objects that core/stored names. */
import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { usagePrefixes, withUsage } from '@synkti/core/stored/tasks/usage-reports';

export async function withReportedUsage(store: QueueStore, tasks: readonly TaskView[]): Promise<readonly TaskView[]> {
  const listings = await inParallel(usagePrefixes(tasks), (prefix) => store.list(prefix));
  const entries = listings.flatMap((listing) => listing.entries).sort((a, b) => a.modifiedMs - b.modifiedMs);
  return withUsage(tasks, await inParallel(entries, async ({ key }) => (await store.get(key))?.body ?? ''));
}
