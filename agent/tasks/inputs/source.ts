/** Reads and copies what a task of `submit --continue` takes over from its source: see core/tasks/queue/continuation/continuation.ts. */
import type { Copy } from '@synkti/aws/copy-object';
import { classify } from '@synkti/aws/errors';
import { inParallel } from '@synkti/aws/parallel';
import { isTemporary } from '@synkti/aws/retry';
import { specOf } from '@synkti/aws/tasks/end';
import { withKeptSave } from '@synkti/aws/tasks/kept';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { Transfer } from '@synkti/aws/transfer';
import { type Run, type TaskRecord, taskKey } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { serialQueue } from '../../base/serial-queue.ts';
import { Damaged, Unavailable } from '../bucket/download.ts';

/**
 * Returns the spec and the lease of a run.
 * @throws Damaged if the cluster has no record of the run
 */
export type FindRecord = (run: Run) => Promise<TaskRecord>;

/** Returns the function that reads the spec and the lease of another task's run. Its calls run one at a time. */
export function recordFinder(reader: Pick<QueueReader, 'read'>, store: QueueStore): FindRecord {
  const read = async (run: Run): Promise<TaskRecord | null> => {
    const view = (await reader.read([run.id])).tasks.find(({ key }) => key === taskKey(run));
    const spec = view === undefined ? null : await specOf(store, view);
    return spec === null || view?.lease == null ? null : withKeptSave(store, { spec, lease: view.lease });
  };
  // A reader keeps the objects of one call for the next, so calls must not overlap.
  const enqueue = serialQueue();
  return (run) =>
    enqueue(async () => {
      // The run may have been archived between the two requests of the first reading.
      const record = (await read(run)) ?? (await read(run));
      if (record === null) throw new Damaged('its record has expired');
      return record;
    });
}

/**
 * The most copies at once. The client has a limited number of connections, which the checkpoints of other tasks need
 * too.
 */
const COPIES_AT_ONCE = 8;

/** Copies objects within S3, a few at a time. */
export async function copyAll(transfer: Transfer, copies: readonly Copy[], signal: AbortSignal): Promise<void> {
  await inParallel(copies, (copy) => transfer.copy(copy, signal), { atOnce: COPIES_AT_ONCE });
}

/**
 * Returns the error that tells why a task cannot copy from its source, and what the user can do. A temporary error
 * becomes `Unavailable`, which is the node's problem, and costs the task no retry.
 * @param what `the checkpoint`, or `the results`
 */
export function sourceCopyError(error: unknown, what: string, source: Run, task: Run): Damaged | Unavailable {
  const subject = `cannot copy ${what} of ${source.id}`;
  const isMissing = classify(error).kind === 'not-found';
  if (!(error instanceof Damaged) && !isMissing && (error instanceof Unavailable || isTemporary(error))) {
    return new Unavailable(`${subject}: ${messageOf(error)}`);
  }
  const reason = isMissing ? 'its files were deleted, or have expired' : messageOf(error);
  return new Damaged(`${subject}: ${reason}. To start from the beginning: synkti tasks retry ${task.id} --from-start`);
}
