/** Reads what a node has kept of a task beside its output: see core/tasks/queue/files/kept-files.ts. */

import { setTimeout as sleep } from 'node:timers/promises';
import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import { readKeptSummary } from '@synkti/aws/tasks/kept';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { endedMs, type TaskView } from '@synkti/aws/tasks/view';
import { type KeptFiles, MAX_KEEP_MS } from '@synkti/core/tasks/queue/files/kept-files';
import { keptPrefix } from '@synkti/core/tasks/queue/keys';
import { isEmptyOutput } from '@synkti/core/tasks/queue/leases';
import { elapsedText } from '@synkti/core/text/format';
import { SECOND_MS } from '@synkti/core/units';

export interface KeptSummary extends KeptFiles {
  readonly task: TaskView;
  /** The prefix of the files' keys. */
  readonly prefix: string;
}

/** The limit for `sampleKept`. Each task costs two requests, and a message has room for a few. */
const MAX_SAMPLED_TASKS = 100;

/** True if a task has failed, was canceled while it ran, or is done with an empty output or with other files. */
export const mayHaveKeptFiles = ({ state, lease }: TaskView): boolean =>
  state === 'failed' ||
  lease?.keepsFiles === true ||
  lease?.hasKeptFiles === true ||
  (state === 'done' && isEmptyOutput(lease?.output));

/**
 * Reads the summary of a task's kept files. Returns null if the bucket has no such files.
 * @throws AwsFailure if the summary is damaged
 */
export async function readKept(store: QueueStore, task: TaskView): Promise<KeptSummary | null> {
  if (task.lease === null || !mayHaveKeptFiles(task)) return null;
  // An execution that has lost its lease can upload files too, so only the one that ended the task counts.
  // A cancellation has the token after that of the execution.
  const fencingToken = task.lease.fencingToken - (task.state === 'canceled' ? 1 : 0);
  const summary = await readKeptSummary(store, task, fencingToken);
  return summary && { ...summary, task, prefix: keptPrefix(task, fencingToken) };
}

/** Reads the kept files of the first tasks that can have any, for a message. A failed read leaves its task out. */
export async function sampleKept(store: QueueStore, tasks: readonly TaskView[]): Promise<readonly KeptSummary[]> {
  const sample = tasks.filter(mayHaveKeptFiles).slice(0, MAX_SAMPLED_TASKS);
  const found = await inParallel(sample, (task) => readKept(store, task).catch(() => null));
  return found.filter((kept) => kept !== null);
}

/** Returns the name by which a command refers to this very run, because an ID alone means the latest one. */
export const runName = ({ id, key, run }: TaskView): string => (run === 1 ? id : key);

/** Returns the command that downloads the kept files of a task. */
export const keptCommand = (name: string, state: TaskView['state']): string =>
  `synkti tasks get ${name} ${state === 'failed' ? '--failed' : '--kept'}`;

/** True if all of these files come from the task's home folder or from `../`. */
export const isAllOutside = ({ files, outside }: KeptFiles): boolean => files === outside?.files;

export interface KeptWaitOptions {
  readonly leaseMs: number;
  readonly signal?: AbortSignal | undefined;
  readonly onWait?: ((text: string) => void) | undefined;
}

/**
 * Waits until the node of a canceled task has uploaded its kept files, for as long as the node can need. A task counts
 * as canceled before its node has stopped it.
 * @param nowMs the time of S3
 */
export async function waitForKeptFiles(
  store: QueueStore,
  task: TaskView,
  { nowMs, leaseMs, signal, onWait }: KeptWaitOptions & { readonly nowMs: number },
): Promise<void> {
  const hasArrived = (): Promise<boolean> =>
    readKept(store, task).then((kept) => kept !== null && !kept.isAfterSuccess);
  if (task.lease?.keepsFiles !== true || (await hasArrived())) return;
  const spec = await specOf(store, task);
  // The last save and the files each have their own time.
  const neededMs = leaseMs + (spec?.stopTimeoutMs ?? 0) + (spec?.checkpoint == null ? 1 : 2) * MAX_KEEP_MS;
  const leftMs = (endedMs(task) ?? 0) + neededMs - nowMs;
  if (leftMs > 0)
    onWait?.(`Waiting for the node of ${task.id} to upload its files, for at most ${elapsedText(leftMs)}.`);
  for (const untilMs = performance.now() + leftMs; performance.now() < untilMs;) {
    await sleep(SECOND_MS, null, { signal });
    if (await hasArrived()) return;
  }
}
