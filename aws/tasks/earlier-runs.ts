/** Finds out how the earlier attempts of a state ended. An attempt that Lambda throttled has submitted no run. */

import { failedKey } from '@synkti/core/tasks/queue/keys';
import { type CheckpointRef, type Lease, type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { endTask } from './end.ts';
import { TaskHistory } from './history.ts';
import type { QueueStore } from './store.ts';
import { readJournal, type TaskView } from './view.ts';

export interface EarlierRuns {
  /** The lease of a run that is done, although the state did not get its result. */
  readonly done: Lease | null;
  /** The newest checkpoint of any run. */
  readonly checkpoint: CheckpointRef | null;
}

/** Cancels the runs before that of `spec` that have not ended. */
export async function endEarlierRuns(store: QueueStore, spec: TaskSpec, nowMs: number): Promise<EarlierRuns> {
  const history = new TaskHistory(store);
  for (let number = spec.run - 1; number >= 1; number--) {
    const run = { id: spec.id, run: number };
    let record: TaskView | undefined = readJournal((await store.get(failedKey(run)))?.body ?? '')[0];
    let lease = record?.lease ?? (await endTask(store, run, nowMs)).lease;
    // The lease of an archived run is deleted, so `endTask` has created an empty one.
    if (record === undefined && lease.attempts.length === 0) {
      const { runs } = await history.records(new Set([spec.id]), spec.submittedMs);
      record = runs.findLast(({ key }) => key === taskKey(run));
      lease = record?.lease ?? lease;
    }
    if (lease.state === 'done') return { done: lease, checkpoint: null };
    const checkpoint = lease.checkpoint ?? record?.spec?.resume ?? null;
    if (checkpoint !== null) return { done: null, checkpoint };
  }
  return { done: null, checkpoint: null };
}
