/** Reads the summary of what a node has kept of an execution: see core/tasks/queue/files/kept-files.ts. */
import { type KeptFiles, parseKeptFiles } from '@synkti/core/tasks/queue/files/kept-files';
import { keptKey } from '@synkti/core/tasks/queue/keys';
import type { Lease, Run } from '@synkti/core/tasks/queue/task';
import { AwsFailure } from '../explain.ts';
import { etagOf, type QueueStore } from './store.ts';

/** Returns null if the bucket has none. @throws AwsFailure if it is damaged */
export async function readKeptSummary(store: QueueStore, task: Run, fencingToken: number): Promise<KeptFiles | null> {
  const key = keptKey(task, fencingToken);
  const stored = (await etagOf(store, key)) === null ? null : await store.get(key);
  if (stored === null) return null;
  const parsed = parseKeptFiles(stored.body);
  if (parsed.ok) return parsed.value;
  throw new AwsFailure(`Cannot read s3://${store.bucket}/${key}: ${parsed.error}`);
}

/** A canceled lease is final, so it lacks the save that its node has uploaded afterwards. This adds that save. */
export async function withKeptSave<T extends { readonly lease: Lease | null }>(store: QueueStore, task: T): Promise<T> {
  const { lease } = task;
  if (lease?.keepsFiles !== true) return task;
  const checkpoint = (await readKeptSummary(store, lease, lease.fencingToken - 1))?.checkpoint;
  return checkpoint === undefined ? task : { ...task, lease: { ...lease, checkpoint } };
}
