/**
 * Deletes the uploads that no task needs, as lifecycle rules do in AWS. A task needs its working folder and its data:
 *
 * - while it is open,
 * - for as long as a cluster in AWS could retry it by default,
 * - while it has a checkpoint or kept files, from which another task can continue,
 * - always if it belongs to an Executor with a name, whose program finds its results through them.
 *
 * Each SHA-256 digest in the text of such a task counts as a reference. So a field of another release cannot be missed.
 */

import { LOCAL_BUCKET } from '@synkti/client/local';
import { listingKey } from '@synkti/core/tasks/queue/data/local-data';
import {
  BLOCKED,
  CHECKPOINTS,
  ENDED,
  OPEN,
  SUBMITTED,
  WORKDIR_RENEWAL_MS,
  WORKDIRS,
} from '@synkti/core/tasks/queue/keys';
import { jsonIn } from '@synkti/core/text/json';
import { DAY_MS } from '@synkti/core/units';
import { AwsError, type S3 } from '@synkti/emulator/parts';

const RETRY_MS = 90 * DAY_MS;
/** A submission writes an upload again if it is older than half of this, so none relies on one that is about to expire. */
const UNUSED_MS = 2 * WORKDIR_RENEWAL_MS;
const UPLOAD = new RegExp(`^${WORKDIRS}(?:pieces/)?([0-9a-f]{64})(?:\\.zip|\\.json)?$`);
const CHECKPOINT = new RegExp(`^${CHECKPOINTS}(?:kept/)?([^./]+)\\.`);
/** packages/cli/src/python/executor.ts makes up such an ID for an Executor without a name. */
const UNNAMED = /^calls-[0-9a-z]{8}-\d+$/;

type Bucket = Pick<S3, 'objects' | 'read' | 'remove'>;
type Objects = ReturnType<S3['objects']>;

export async function expireObjects(s3: Bucket, nowMs: number): Promise<void> {
  const before = s3.objects();
  for (const { key, modifiedMs } of before) {
    // These are the answers to commands such as `tasks get`, which can have copies of large files.
    if (key.startsWith('inspection/') && nowMs - modifiedMs > DAY_MS) s3.remove(LOCAL_BUCKET, key);
  }
  const isOld = ({ key, modifiedMs }: Objects[number]): boolean => UPLOAD.test(key) && nowMs - modifiedMs > UNUSED_MS;
  if (!before.some(isOld)) return;
  const needed = await neededDigests(s3, before, nowMs).catch((error) => {
    if (error instanceof AwsError && error.code === 'NoSuchKey') return null;
    throw error;
  });
  const after = s3.objects();
  const submittedMs = (objects: Objects): number | undefined =>
    objects.find(({ key }) => key === SUBMITTED)?.modifiedMs;
  // A task that has moved or arrived meanwhile was not read. The next round starts over.
  if (needed === null || submittedMs(before) !== submittedMs(after)) return;
  const unused = after.filter((one) => isOld(one) && !needed.has(UPLOAD.exec(one.key)?.[1] ?? ''));
  // In this order, a listing goes before its pieces.
  for (const key of unused.map((one) => one.key).sort()) s3.remove(LOCAL_BUCKET, key);
}

async function neededDigests(s3: Bucket, objects: Objects, nowMs: number): Promise<Set<string>> {
  const needed = new Set<string>();
  const read = async (key: string): Promise<string> => String(await s3.read(LOCAL_BUCKET, key));
  const add = (text: string): void => {
    for (const digest of text.match(/\b[0-9a-f]{64}\b/g) ?? []) needed.add(digest);
  };
  const below = (prefix: string): Objects => objects.filter(({ key }) => key.startsWith(prefix));
  for (const { key } of [...below(BLOCKED), ...below(OPEN)]) add(await read(key));
  const resumable = new Set(objects.map(({ key }) => CHECKPOINT.exec(key)?.[1]));
  const outlasts = (record: string): boolean => {
    const id = (jsonIn(record) as { readonly spec?: { readonly id?: string } } | null)?.spec?.id;
    return id === undefined || resumable.has(id) || (record.includes('.synkti-wave') && !UNNAMED.test(id));
  };
  for (const { key, modifiedMs } of below(ENDED)) {
    for (const record of (await read(key)).split('\n'))
      if (nowMs - modifiedMs <= RETRY_MS || outlasts(record)) add(record);
  }
  for (const { key, modifiedMs } of below(WORKDIRS)) {
    const digest = UPLOAD.exec(key)?.[1] ?? '';
    if (key === listingKey(digest) && (needed.has(digest) || nowMs - modifiedMs <= UNUSED_MS)) add(await read(key));
  }
  return needed;
}
