/**
 * Finds checkpoints that are no longer needed. Nodes delete the checkpoints of completed runs. Those of failed and
 * canceled runs, and of runs with an empty output folder, stay until this code deletes them. It deletes all checkpoints of
 * a task ID or none, because later runs can refer to unchanged files of earlier runs. The kept files of the task
 * (core/tasks/queue/files/kept-files.ts) go with them. It keeps what a task of `submit --continue` has not copied yet.
 */

import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { endedMs, isFinal, type TaskView } from '@synkti/aws/tasks/view';
import type { StoreEntry } from '@synkti/core/cloud/store-calls';
import { sumOf } from '@synkti/core/sum';
import { parseArrayPart } from '@synkti/core/tasks/queue/arrays/arrays';
import { sourceIds } from '@synkti/core/tasks/queue/continuation/continuation';
import { MANIFEST_KEY } from '@synkti/core/tasks/queue/fields';
import { CHECKPOINTS, parseArrayKey } from '@synkti/core/tasks/queue/keys';
import { parseTaskSpec } from '@synkti/core/tasks/queue/parse';

interface UnneededCheckpoints {
  readonly ids: readonly string[];
  readonly keys: readonly string[];
  readonly bytes: number;
}

const CHECKPOINT_KEY = /^tasks\/checkpoints\/(?:kept\/)?([a-z0-9-]{1,63})\.[1-9][0-9]{0,5}\//;

/** Returns the IDs of the tasks whose checkpoints a task of `--continue` starts from. */
async function sourceIdsOf(store: QueueStore, { spec, openKey }: TaskView): Promise<string[]> {
  const body = spec !== null || openKey === null ? undefined : (await store.get(openKey))?.body;
  const stored =
    body === undefined ? null : (parseArrayKey(openKey ?? '') === null ? parseTaskSpec : parseArrayPart)(body);
  const read = stored?.ok !== true ? spec : 'task' in stored.value ? stored.value.task : stored.value;
  return read?.continues === undefined || read.resume !== null ? [] : sourceIds(read.continues);
}

/**
 * Returns the tasks whose checkpoints can be deleted, with the keys and the size of their objects.
 * @param endedBeforeMs keeps the checkpoints of a task if any of its runs is open, ended later, or was written later
 */
export async function findUnneededCheckpoints(
  store: QueueStore,
  tasks: readonly TaskView[],
  endedBeforeMs: number,
): Promise<UnneededCheckpoints> {
  const kept = new Set<string>();
  for (const view of tasks) {
    if (!isFinal(view.state) || (endedMs(view) ?? view.submittedMs) >= endedBeforeMs) kept.add(view.id);
  }
  // A task of `--continue` without a checkpoint of its own still depends on its source's, also when it is retried.
  const dependent = tasks.filter(
    ({ id, state, lease }) => kept.has(id) && state !== 'done' && lease?.checkpoint == null,
  );
  // All members of a part have its sources, so it is read once.
  const byOpenObject = new Map(dependent.map((view) => [view.spec === null ? view.openKey : view.key, view]));
  await inParallel([...byOpenObject.values()], async (view) => {
    for (const id of await sourceIdsOf(store, view)) kept.add(id);
  });
  const found = new Map<string, StoreEntry[]>();
  for (const entry of (await store.list(CHECKPOINTS)).entries) {
    const id = CHECKPOINT_KEY.exec(entry.key)?.[1];
    if (id === undefined) continue;
    if (entry.modifiedMs >= endedBeforeMs) kept.add(id);
    const known = found.get(id);
    if (known === undefined) found.set(id, [entry]);
    else known.push(entry);
  }
  const ids = [...found.keys()].filter((id) => !kept.has(id)).sort();
  const entries = ids.flatMap((id) => found.get(id) ?? []);
  return {
    ids,
    // A retry looks only for the manifest. If the deletion stops halfway, no manifest must be left without its contents.
    keys: entries.map(({ key }) => key).sort((a, b) => Number(MANIFEST_KEY.test(b)) - Number(MANIFEST_KEY.test(a))),
    bytes: sumOf(entries, (entry) => entry.bytes),
  };
}
