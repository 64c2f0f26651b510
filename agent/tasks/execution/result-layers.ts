/** Lays the results of other tasks over a working folder: see core/tasks/queue/files/result-layers.ts. */
import { chmod, lstat, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ancestorsOf } from '@synkti/core/tasks/continuation/edits';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { producerOf } from '@synkti/core/tasks/queue/fields';
import { type ResultLayer, statePathOf } from '@synkti/core/tasks/queue/files/result-layers';
import { checkpointPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import { several } from '@synkti/core/text/format';
import { mapConcurrently } from '../bucket/requests.ts';
import { totalBytes } from '../files/file-info.ts';
import { RUNNABLE_DATA_MODE } from '../files/modes.ts';
import type { FileTimes } from '../files/provided-times.ts';
import { type CachedFile, copyCachedFile, listCachedTree } from '../inputs/cached-tree.ts';
import type { ExecutionContext } from './execution-options.ts';

interface LayerOptions extends Pick<ExecutionContext, 'spec' | 'note' | 'restore' | 'cache'> {
  readonly workFolder: string;
  /** The folder of each entry of `data` in the node's cache. */
  readonly cached: readonly string[];
  /** The files that the user has sent. */
  readonly sent: FileTimes;
}

const MAX_NAMES = 15;

/**
 * Copies the results of other tasks into the working folder, and returns the modification times that they must get.
 * They replace whatever is at their paths, and a note names the user's files among that.
 */
export async function applyResultLayers(options: LayerOptions): Promise<FileTimes> {
  const { spec, workFolder, sent, note, cache } = options;
  const times = new Map<string, number>();
  for (const layer of spec.workdir?.results ?? []) {
    const files = await listLayerFiles(layer, options);
    await cache.freeUpSpace(totalBytes(files));
    // What is in the way can be a link of the setup or of the data, so it is removed, and never followed.
    for (const path of new Set(files.flatMap((file) => ancestorsOf(file.path)))) {
      const folder = join(workFolder, path);
      if ((await lstat(folder).catch(() => null))?.isDirectory() === true) continue;
      await rm(folder, { force: true });
      await mkdir(folder);
    }
    await mapConcurrently(files, async (file) => {
      await rm(join(workFolder, file.path), { force: true, recursive: true });
      await copyCachedFile(file, workFolder);
      await chmod(join(workFolder, file.path), RUNNABLE_DATA_MODE);
      times.set(file.path, layer.modifiedMs * 1_000);
    });
    const replaced = replacedUserPaths(files, sent);
    if (replaced.length > 0) note(`The results of ${layer.id} replace your ${several(replaced, MAX_NAMES)}.`);
  }
  return times;
}

const replacedUserPaths = (files: readonly CachedFile[], sent: FileTimes): string[] =>
  files.flatMap(({ path }) => (sent.has(path) ? path : [])).sort();

/**
 * Returns the files to copy for a layer. They include its saved state only if both commands name the same script,
 * because another script would mistake that state for its own, and skip its work. python/synkti/_writers.py checks the
 * script that really loads it.
 */
async function listLayerFiles(
  layer: ResultLayer,
  { spec, cached, restore, note }: LayerOptions,
): Promise<CachedFile[]> {
  const source = cached[spec.data.indexOf(`task:${layer.id}`)];
  if (source === undefined) throw new Error(`the data of the task lacks the results of ${layer.id}`);
  const { files } = await listCachedTree(source, layer.path ?? '.');
  const folder = spec.suspend === true ? undefined : checkpointPathOf(spec);
  const others = files.filter(({ path }) => statePathOf(path) === null);
  if (files.length === 0) note(`${layer.id} has no results, so the task sees only your files.`);
  if (folder === undefined || others.length === files.length) return others;
  if (!layer.isSameScript) {
    note(
      `The task does not get the state that ${layer.id} has saved, because that task ran another script, or you have declined it.`,
    );
    return others;
  }
  // The restore of the task's own checkpoint comes later, and replaces the state.
  if (restore === null && sourceOf(spec) === null) {
    note(`The task starts from the state that ${layer.id} has saved, because its command names the same script.`);
  }
  const state = new Map(files.map((file) => [statePathOf(file.path), file]));
  return [
    ...others,
    ...[...state].flatMap(([path, file]) => (path === null ? [] : { ...file, path: join(folder, path) })),
  ];
}

/**
 * Adds a note if the user has sent files with the same paths as the results in `--data task:ID`. A program that opens
 * such a file at its usual path reads the user's old version, and not that of the other task.
 */
export async function noteShadowedOutputs({ spec, cached, sent, note }: LayerOptions): Promise<void> {
  for (const [index, id] of spec.data.map(producerOf).entries()) {
    // Only `synkti run` has the flag.
    if (id === null || !('runSettings' in spec) || spec.workdir?.results?.some((layer) => layer.id === id)) continue;
    const paths = replacedUserPaths((await listCachedTree(cached[index] ?? '', '.')).files, sent);
    if (paths.length === 0) continue;
    note(
      `The working folder has your ${several(paths)}, and not the version of ${id}, which is in $SYNKTI_DATA_DIR/${index}. To replace your files with its results, use --results-from ${id} in place of --data task:${id}`,
    );
  }
}
