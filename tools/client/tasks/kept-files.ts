/** Reads what a node has kept of a task without an output: see core/tasks/queue/kept-files.ts. */

import { AwsFailure } from '../../../aws/explain.js';
import { inParallel } from '../../../aws/parallel.js';
import { etagOf, type QueueStore } from '../../../aws/tasks/store.js';
import type { TaskView } from '../../../aws/tasks/view.js';
import { type KeptFiles, parseKeptFiles } from '../../../core/tasks/queue/kept-files.js';
import { keptKey, keptPrefix } from '../../../core/tasks/queue/keys.js';
import { isEmptyOutput } from '../../../core/tasks/queue/leases.js';

export interface Kept extends KeptFiles {
  readonly task: TaskView;
  /** The prefix of the files' keys. */
  readonly prefix: string;
}

/** Each task costs two requests, and a message has room for a few. */
const MAX_SAMPLED_TASKS = 100;

export const mayHaveKeptFiles = ({ state, lease }: TaskView): boolean =>
  state === 'failed' || (state === 'done' && isEmptyOutput(lease?.output));

/** Returns null if the bucket has no such files. @throws AwsFailure if their summary is damaged */
export async function readKept(store: QueueStore, task: TaskView): Promise<Kept | null> {
  if (task.lease === null || !mayHaveKeptFiles(task)) return null;
  // An execution that has lost its lease can upload files too, so only the one that ended the task counts.
  const { fencingToken } = task.lease;
  const key = keptKey(task, fencingToken);
  const stored = (await etagOf(store, key)) === null ? null : await store.get(key);
  if (stored === null) return null;
  const parsed = parseKeptFiles(stored.body);
  if (!parsed.ok) throw new AwsFailure(`Cannot read s3://${store.bucket}/${key}: ${parsed.error}`);
  return { ...parsed.value, task, prefix: keptPrefix(task, fencingToken) };
}

/** Reads the kept files of the first tasks that can have any, for a message. A failed read leaves its task out. */
export async function sampleKept(store: QueueStore, tasks: readonly TaskView[]): Promise<readonly Kept[]> {
  const sample = tasks.filter(mayHaveKeptFiles).slice(0, MAX_SAMPLED_TASKS);
  const found = await inParallel(sample, (task) => readKept(store, task).catch(() => null));
  return found.filter((kept) => kept !== null);
}

/** Names this very run, because an ID alone means the latest one. */
export const runName = ({ id, key, run }: TaskView): string => (run === 1 ? id : key);

export const keptCommand = (name: string): string => `synkti tasks get ${name} --failed`;
