/** Notices that the cluster of followed tasks is gone. Its bucket stays, so the tasks would seem to wait forever. */
import { classify } from '@synkti/aws/errors';
import { pickKnown } from '@synkti/aws/tasks/ids';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import { isFinal } from '@synkti/aws/tasks/view';
import { findCluster, type Session } from '@synkti/client';
import { SECOND_MS } from '@synkti/core/units';
import type { TaskQueue } from './named-tasks.ts';

const CHECK_INTERVAL_MS = 10 * SECOND_MS;

export class ClusterDeleted extends Error {
  /** This is null if the bucket cannot be read any longer. */
  readonly bucket: string | null;
  constructor(message: string, bucket: string | null) {
    super(message);
    this.bucket = bucket;
  }
}

/**
 * Returns a message if the queue's cluster was deleted. Returns null if it exists, or if that is unknown: a problem of
 * SSM must not end the wait.
 */
async function findDeletion(session: Session, { cluster, store }: TaskQueue): Promise<string | null> {
  const deleted = `The cluster "${cluster}" was deleted, so its remaining tasks will never finish.`;
  try {
    const { spec } = await findCluster(session, { cluster }, { needsSize: false });
    return spec.bucket === store.bucket ? null : `${deleted}\nThe new cluster of that name does not have them.`;
  } catch (error) {
    const { cause } = error as Error;
    return cause !== undefined && classify(cause).code === 'ParameterNotFound' ? deleted : null;
  }
}

/**
 * Returns a reader whose `read` throws ClusterDeleted if the cluster was deleted before the named tasks have ended. For
 * the local cluster, it returns the queue's own reader.
 */
export function watchingCluster(session: Session, queue: TaskQueue): QueueReader {
  const { reader, store } = queue;
  // The session itself reports the end of the local cluster.
  if (session.local !== undefined) return reader;
  let checkedMs = performance.now();
  return {
    ...reader,
    async read(names) {
      const isDue = performance.now() - checkedMs >= CHECK_INTERVAL_MS;
      if (isDue) checkedMs = performance.now();
      // This comes first, so that a task which has ended just before the deletion still delivers its results.
      const deletion = isDue ? await findDeletion(session, queue) : null;
      const snapshot = await reader.read(names).catch(async (error: unknown) => {
        const cause = await findDeletion(session, queue);
        throw cause === null ? error : new ClusterDeleted(cause, null);
      });
      if (deletion === null) return snapshot;
      const { tasks } = names === undefined ? snapshot : pickKnown(names, snapshot.tasks);
      if (tasks.every(({ state }) => isFinal(state))) return snapshot;
      throw new ClusterDeleted(deletion, store.bucket);
    },
  };
}
