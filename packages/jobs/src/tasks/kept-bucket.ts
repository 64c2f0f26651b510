/**
 * Reads tasks from a bucket alone. Records, logs, and files all lie under `tasks/`, and deleting a cluster touches none of
 * them. Nothing in the bucket says that its cluster is gone, so that is concluded from the clusters that exist.
 */
import { classify } from '@synkti/aws/errors';
import { inParallel } from '@synkti/aws/parallel';
import { type QueueReader, queueReader } from '@synkti/aws/tasks/reader';
import { tasksOf } from '@synkti/aws/tasks/room';
import { type QueueStore, queueStore } from '@synkti/aws/tasks/store';
import { isFinal, type TaskView } from '@synkti/aws/tasks/view';
import { findCluster, listClusters, type Session } from '@synkti/client';
import type { Spec } from '@synkti/core/spec/spec';
import { LEASES, leaseKey, SUBMITTED, TASKS } from '@synkti/core/tasks/queue/keys';
import { show } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import type { TaskQueue } from './named-tasks.ts';

export interface BucketQueue extends TaskQueue {
  /** This is null if no cluster was found for the bucket. `cluster` is then the bucket's URL. */
  readonly spec: Spec | null;
}

/** Returns the name of the bucket in a value of `--bucket`, which can be an S3 URL. @throws UserError */
export function readBucketName(text: string): string {
  const [, name] = /^(?:s3:\/\/)?([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])\/?$/.exec(text) ?? [];
  if (name !== undefined) return name;
  throw new UserError(`Invalid --bucket ${show(text)}. Use the name of the cluster's bucket, without a path.`);
}

/**
 * Opens the queue in a bucket whose cluster may be gone. It never writes to the bucket.
 * @param onNote is called once if some tasks have no recorded end
 * @throws UserError
 */
export async function openBucket(
  session: Session,
  bucket: string,
  onNote: (text: string) => void,
): Promise<BucketQueue> {
  const store = queueStore(await session.client('s3'), bucket);
  await requireBucket(session, store);
  const owner = await findOwningCluster(session, bucket).catch((error: unknown) => session.explain(error));
  if (owner !== null && !(owner instanceof Error)) {
    return { cluster: owner.cluster, spec: owner, store, reader: queueReader(store, tasksOf(owner).leaseMs) };
  }
  const note =
    owner === null
      ? `no cluster of this account in ${session.region} uses this bucket, so tasks that had not finished are shown as canceled.`
      : `unfinished tasks are shown in their last recorded state, because Synkti cannot check whether their cluster still exists. ${owner.message}`;
  const plain = queueReader(store, Number.POSITIVE_INFINITY);
  let isNoted = false;
  const read: QueueReader['read'] = async (names) => {
    const snapshot = await plain.read(names);
    if (snapshot.tasks.every(({ state }) => isFinal(state))) return snapshot;
    if (!isNoted) onNote(note);
    isNoted = true;
    const renewals = new Map((await store.list(LEASES)).entries.map(({ key, modifiedMs }) => [key, modifiedMs]));
    const tasks = snapshot.tasks.map((task): TaskView => {
      if (isFinal(task.state)) return task;
      const { blocked: _, ...last } = endedAtRenewal(task, renewals.get(leaseKey(task)) ?? 0);
      return owner === null ? { ...last, state: 'canceled', isAbandoned: true } : last;
    });
    return { ...snapshot, tasks };
  };
  return { cluster: `s3://${bucket}`, spec: null, store, reader: { ...plain, read } };
}

/** Explains a bucket without records. Each submission leaves a mark that outlasts them. */
export async function emptyBucketText(store: QueueStore): Promise<string> {
  return (await store.get(SUBMITTED)) === null
    ? `The bucket ${store.bucket} has no tasks, and no sign that Synkti ever stored any there.\nUse the name of the cluster's own bucket, which was printed when it was deleted.`
    : `The bucket ${store.bucket} has no tasks. Their records expire if the app has set taskRetention.`;
}

async function requireBucket({ region }: Session, store: QueueStore): Promise<void> {
  await store.listSome(TASKS, { pages: 1 }).catch((error: unknown) => {
    if (!['NoSuchBucket', 'PermanentRedirect'].includes(classify(error).code)) throw error;
    throw new UserError(
      `There is no bucket "${store.bucket}" in ${region}. Check its name, or use --region to select its Region.`,
      { cause: error },
    );
  });
}

async function findOwningCluster(session: Session, bucket: string): Promise<Spec | null> {
  const clusters = await inParallel(await listClusters(session), (cluster) =>
    findCluster(session, { cluster }, { needsSize: false }),
  );
  return clusters.find(({ spec }) => spec.bucket === bucket)?.spec ?? null;
}

/** Ends the last execution at its last sign of life. Otherwise, its duration and its cost would grow forever. */
function endedAtRenewal(task: TaskView, renewedMs: number): TaskView {
  if (task.lease === null) return task;
  const attempts = task.lease.attempts.map((one) => ({
    ...one,
    endedMs: one.endedMs ?? wallMs(Math.max(one.startedMs, renewedMs)),
  }));
  return { ...task, lease: { ...task.lease, attempts } };
}
