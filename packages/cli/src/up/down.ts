/** `synkti down`: deletes the stack of `up`, and says what stays. */

import { clusterNameIn } from '@synkti/client';
import { readIdentity } from '@synkti/client/doctor';
import { awaitDeletion, DeletionFailure, startDeletion } from '@synkti/client/stacks';
import { DEFAULT_NAME, findKeptBucket, readOpenTasks, requireUpStack, type UpStack } from '@synkti/client/up';
import { countText, several } from '@synkti/core/text/format';
import type { ClusterFlags } from '../flags.ts';
import { type CommandSession, printResult, withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { historyCommands } from '../tasks/history.ts';
import { agrees, placeText, tell } from './dialog.ts';

export interface DownFlags extends ClusterFlags {
  readonly yes?: boolean;
}

/** @returns the exit code */
export const down = (flags: DownFlags): Promise<number> =>
  withSession(flags, async (session) => {
    const cluster = clusterNameIn(flags) ?? DEFAULT_NAME;
    const { account } = await readIdentity(session);
    const found = await requireUpStack(session, cluster, account);
    const bucket = await findKeptBucket(session, found);
    tell(session, `The cluster "${cluster}" is in ${placeText(session, account)}.`);
    const openTasks = await tellOpenTasks(session, cluster);
    if (bucket !== null)
      tell(session, 'Its bucket will be kept, with the history, logs, results, and checkpoints of its tasks.');
    return stoppable(async (signal) => {
      if (flags.yes !== true && !(await agrees(session, 'Delete the cluster?', signal)))
        return signal.aborted ? 130 : 1;
      // An app can have taken the stack over while the question was open.
      await requireUpStack(session, cluster, account);
      tell(session, 'Deleting the cluster. This can take several minutes.');
      const isDeleted = await deleteStack(session, found, signal);
      tell(session, isDeleted ? `Deleted the cluster "${cluster}".` : 'CloudFormation continues the deletion.');
      if (bucket !== null) tell(session, ...keptLines(cluster, bucket, session));
      printResult(
        session,
        { cluster, account, region: session.region, deleted: isDeleted, bucket, openTasks },
        () => '',
      );
      return isDeleted ? 0 : 130;
    });
  });

/** Returns false if the signal has ended the wait. @throws Error if the deletion fails */
async function deleteStack(
  session: CommandSession,
  { cluster, stack }: UpStack,
  signal: AbortSignal,
): Promise<boolean> {
  const [cloudformation, id] = [await session.client('cloudformation'), stack.StackId ?? ''];
  await startDeletion(cloudformation, id);
  try {
    await awaitDeletion(cloudformation, id, signal);
    return true;
  } catch (error) {
    if (!(error instanceof DeletionFailure)) throw error;
    if (signal.aborted) return false;
    throw new Error(`${error.message}\nTo try again, run:\n  synkti down --cluster ${cluster}`);
  }
}

/** Returns their IDs, or null if they are unknown. A damaged cluster must not keep its owner from deleting it. */
async function tellOpenTasks(session: CommandSession, cluster: string): Promise<string[] | null> {
  try {
    const ids = (await readOpenTasks(session, cluster)).tasks.map(({ id }) => id);
    const some = `${countText(ids.length, 'waiting or running task')}, which will never finish: ${several(ids, 10)}`;
    tell(session, `It has ${ids.length === 0 ? 'no waiting or running tasks' : some}.`);
    return ids;
  } catch (error) {
    tell(session, `Could not check for unfinished tasks. ${session.explain(error).message}`);
    return null;
  }
}

const keptLines = (cluster: string, bucket: string, session: CommandSession): string[] => [
  '',
  'You can still list its tasks, read their logs, and download their results:',
  historyCommands(session, bucket),
  'They do not expire. Kept files do, after 90 days.',
  '',
  'You pay for the bucket until you delete it. It holds the only copy of your',
  'results tables, logs, and files, so save what you need before you run:',
  `  ${session.suggest(`aws s3 rb --force s3://${bucket} --region ${session.region}`)}`,
  `Secrets that you have set stay in Secrets Manager, under synkti/${cluster}/tasks/.`,
];
