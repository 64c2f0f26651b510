/** `synkti tasks --bucket`: reads tasks after their cluster has been deleted. */

import { NoSuchCluster } from '@synkti/client';
import { UserError } from '@synkti/core/text/user-error';
import { ClusterDeleted, openBucket, readBucketName } from '@synkti/jobs';
import type { ClusterFlags } from '../flags.ts';
import { writeNotes } from '../notes.ts';
import type { CommandSession } from '../session.ts';
import { writeError } from '../terminal.ts';
import type { Records } from './place.ts';

export interface BucketFlags extends ClusterFlags {
  readonly bucket?: string;
  readonly follow?: boolean;
  readonly live?: string;
}

export const BUCKET_OPTION = [
  '--bucket <name>',
  'Read tasks from the bucket that a deleted cluster has left.',
] as const;

/** @throws UserError */
export function checkBucketFlags(flags: BucketFlags, subcommand: string): void {
  if (flags.bucket === undefined) return;
  readBucketName(flags.bucket);
  if (!['tasks', 'list', 'show', 'logs', 'get'].includes(subcommand)) {
    throw new UserError(`"tasks ${subcommand}" needs a cluster. --bucket works only with list, show, logs, and get.`);
  }
  const other = (['cluster', 'local', 'live', 'follow'] as const).find((name) => flags[name] !== undefined);
  if (other === undefined) return;
  throw new UserError(`--bucket reads stored tasks without a cluster, so it cannot be combined with --${other}.`);
}

/** Returns the commands that read a bucket, each on its own line. */
export function historyCommands({ region, suggest }: CommandSession, bucket: string, id = 'ID'): string {
  const commands = ['list', `show ${id}`, `logs ${id}`, `get ${id}`];
  const lines = commands.map((words) => `  synkti tasks ${words} --bucket ${bucket} --region ${region}`);
  return suggest(lines.join('\n'));
}

/** @throws UserError */
export async function openRecords(session: CommandSession, bucket: string): Promise<Records> {
  const onNote = (text: string): void => writeNotes([{ text }]);
  return { session, ...(await openBucket(session, readBucketName(bucket), onNote)) };
}

/** @throws the error, with advice on `--bucket` if it says that the cluster does not exist */
export function suggestBucket({ local }: CommandSession, error: unknown): never {
  if (local || !(error instanceof NoSuchCluster)) throw error;
  throw new UserError(
    `${error.message}\nIf the cluster was deleted, you can still read its tasks from its bucket: use\n"tasks list", "show", "logs", or "get" with --bucket NAME instead of --cluster.`,
    { cause: error },
  );
}

/** Ends a command whose cluster was deleted while it waited. @returns the exit code. @throws any other error */
export function reportDeletion(session: CommandSession, error: unknown, id?: string): number {
  if (!(error instanceof ClusterDeleted)) throw error;
  writeError(`synkti: ${error.message}\n`);
  if (error.bucket !== null)
    writeError(`To read the task history from its bucket:\n${historyCommands(session, error.bucket, id)}\n`);
  return 1;
}
