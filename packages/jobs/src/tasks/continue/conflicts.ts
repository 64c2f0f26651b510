/** Finds the files that both the user and a task have changed. No rule can tell which version the user wants. */

import { createReadStream } from 'node:fs';
import { consistsOf } from '@synkti/aws/chunk-digests';
import { AwsFailure } from '@synkti/aws/explain';
import { etagOf } from '@synkti/aws/tasks/store';
import { unzip } from '@synkti/aws/zip';
import type { Result } from '@synkti/core/result';
import { onlyLinks } from '@synkti/core/tasks/continuation/data';
import { type Edit, editsBelow, findCollisions, findEdits } from '@synkti/core/tasks/continuation/edits';
import { detailsKey, NO_DETAILS, parseDetails } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { chunksOf } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { checkpointPathOf, hasAutomaticCheckpoints, savedPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import { parseManifest } from '@synkti/core/tasks/queue/parse';
import type { CheckpointRef, TaskSpec, Workdir } from '@synkti/core/tasks/queue/task';
import { type BucketAccess, filesKey, memoize, type TaskFiles } from './files.ts';

const contentsIn = (archive: Buffer | undefined): ReadonlyMap<string, Buffer> =>
  new Map((archive === undefined ? [] : unzip(archive)).map(({ path, bytes }) => [path, bytes]));

/**
 * Returns a function that lists the files which both the user and an old task's checkpoint have changed. That function
 * returns null if the checkpoint or the old working folder was deleted.
 */
export function conflictFinder({ store, transfer }: BucketAccess, task: TaskSpec, files: TaskFiles) {
  const { signal } = new AbortController();
  const editsSince = memoize(filesKey, async (old): Promise<readonly Edit[] | null> => {
    const [before, after] = [await files.workdirOf(old), await files.workdirOf(task)];
    // A checkpoint cannot be continued without its workdir.
    if (before === null || after === null) return null;
    // What the task has saved in the place of a new link would hide the data, or mix with it.
    const newLinks = (task.workdir?.dataLinks ?? [])
      .filter(({ path }) => !old.workdir?.dataLinks?.some((link) => link.path === path))
      .map(({ path }): Edit => ({ path, kind: 'added' }));
    const data = findEdits(onlyLinks(await files.dataOf(old)), onlyLinks(await files.dataOf(task)));
    const others = data.filter(({ path }) => !newLinks.some((top) => isAtOrBelow(path, top.path)));
    return [...findEdits(before, after), ...newLinks, ...others];
  });
  const sourcesOf = memoize(
    (entry: number) => entry,
    (entry) => new Map(files.uploadOf(task.data[entry] ?? '')?.files.map(({ path, source }) => [path, source])),
  );
  const oldContents = memoize(
    (old: Workdir | undefined) => old?.sha256,
    async (old) => {
      const chunks =
        old && (await transfer.get({ bucket: null, key: workdirKey(old.sha256) }, null, old.bytes, signal));
      return contentsIn(chunks && Buffer.concat(chunks));
    },
  );
  let newContents: ReadonlyMap<string, Buffer> | undefined;

  async function readParsed<T>(key: string, parse: (text: string) => Result<T>): Promise<T | null> {
    const stored = (await etagOf(store, key)) === null ? null : await store.get(key);
    const parsed = stored === null ? null : parse(stored.body);
    if (parsed?.ok === false) throw new AwsFailure(`Cannot read s3://${store.bucket}/${key}: ${parsed.error}`);
    return parsed?.value ?? null;
  }

  return async ({ manifest: key }: CheckpointRef, old: TaskSpec): Promise<string[] | null> => {
    const all = await editsSince(old);
    if (all === null) return null;
    const widest = hasAutomaticCheckpoints(old) ? '.' : (checkpointPathOf(old) ?? '.');
    if (editsBelow(widest, all).length === 0) return (await etagOf(store, key)) === null ? null : [];
    const manifest = await readParsed(key, parseManifest);
    if (manifest === null) return null;
    const details = (await readParsed(detailsKey(key), parseDetails)) ?? NO_DETAILS;
    const folder = savedPathOf(old, details) ?? '.';
    const conflicts: string[] = [];
    for (const { path: inner, saved } of findCollisions({ ...manifest, details }, editsBelow(folder, all))) {
      const path = folder === '.' ? inner : `${folder}/${inner}`;
      const data = (await files.dataOf(task)).get(path);
      if (data !== undefined) {
        const source = saved?.bytes === data.file.bytes ? sourcesOf(data.entry).get(data.file.path) : undefined;
        // The saved file takes the place of the link, which is right only if it has the user's content.
        if (!(saved && source && (await consistsOf(createReadStream(source), chunksOf(saved))))) conflicts.push(path);
        continue;
      }
      newContents ??= contentsIn(files.archiveOf(task));
      const isSaved = async (content: Buffer | undefined): Promise<boolean> =>
        saved !== null && content !== undefined && consistsOf([content], chunksOf(saved));
      // The user has taken over the task's version, or the task has changed only the file's mode or time.
      const isHarmless =
        saved !== null &&
        ((await isSaved(newContents.get(path))) || (await isSaved((await oldContents(old.workdir)).get(path))));
      if (!isHarmless) conflicts.push(path);
    }
    return [...new Set(conflicts)];
  };
}
