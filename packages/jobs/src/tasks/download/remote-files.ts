/** Lists the files of a task in the bucket: those of its output folder, its last checkpoint, or its kept files. */

import { AwsFailure } from '@synkti/aws/explain';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { sumOf } from '@synkti/core/sum';
import type { Chunk } from '@synkti/core/tasks/chunks/chunk';
import type { Links } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { chunksOf } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { pathProblem } from '@synkti/core/tasks/queue/fields';
import { countDeletedCredentials } from '@synkti/core/tasks/queue/files/credential-files';
import { outputPrefix } from '@synkti/core/tasks/queue/keys';
import { parseManifest } from '@synkti/core/tasks/queue/parse';
import type { CheckpointRef, OutputRef, Run } from '@synkti/core/tasks/queue/task';
import { countText, show, showBytes } from '@synkti/core/text/format';
import type { KeptSummary } from './kept-files.ts';

interface RemoteEntry {
  /** Relative to the folder, with `/` separators. */
  readonly path: string;
  readonly bytes: number;
  /** Null: the default of new files. */
  readonly mode: number | null;
}

/** A file that is an object of its own. The checksum that S3 keeps for the object verifies it. */
export interface RemoteObject extends RemoteEntry {
  readonly key: string;
  readonly chunks?: undefined;
}

/** The file of a checkpoint in either format. The digests of its chunks verify it. */
interface CheckpointFile extends RemoteEntry {
  readonly chunks: readonly Chunk[];
}

export type RemoteFile = RemoteObject | CheckpointFile;

/** The contents of a folder. No path leaves the folder, and none leads through a file or a link. */
export interface RemoteFolder<File extends RemoteFile = RemoteFile> {
  readonly files: readonly File[];
  readonly emptyFolders: readonly string[];
  readonly links: Links;
}

/** An object of a task no longer exists. */
export class ObjectGone extends AwsFailure {
  constructor(bucket: string, key: string) {
    super(`s3://${bucket}/${key} no longer exists.`);
  }
}

/**
 * Lists the output folder of a run.
 * @throws AwsFailure unless the bucket has exactly the files that the node uploaded
 */
export async function listOutput(store: QueueStore, task: Run, output: OutputRef): Promise<RemoteFolder<RemoteObject>> {
  const prefix = outputPrefix(task, output.fencingToken);
  const location = `s3://${store.bucket}/${prefix}`;
  const files = await listFiles(store, prefix);
  const bytes = totalBytes(files);
  const deleted = countDeletedCredentials(output.credentials, files);
  if (files.length !== output.files - deleted || (deleted === 0 && bytes !== output.bytes)) {
    const uploaded = `${countText(output.files, 'file')} (${showBytes(output.bytes)})`;
    const cause = files.length < output.files ? 'Outputs expire after taskRetention.' : 'Somebody has changed them.';
    throw new AwsFailure(
      `Task "${task.id}" uploaded ${uploaded}, but ${location} has ${files.length} (${showBytes(bytes)}). ${cause} To run the task again:\n  synkti tasks retry ${task.id} --from-start`,
    );
  }
  return requireSafePaths({ files, emptyFolders: [], links: new Map() }, location);
}

/**
 * Lists the kept files of a task. An upload can arrive after the node has given up on it, but such a file is complete,
 * so it does no harm.
 * @throws AwsFailure if files are missing
 */
export async function listKept(store: QueueStore, kept: KeptSummary): Promise<RemoteFolder> {
  const location = `s3://${store.bucket}/${kept.prefix}`;
  const files = await listFiles(store, kept.prefix);
  if (files.length < kept.files - countDeletedCredentials(kept.credentials, files)) {
    throw new AwsFailure(
      `Task "${kept.task.id}" left ${countText(kept.files, 'file')}, but ${location} has ${files.length}. The others have expired or were deleted.`,
    );
  }
  const links = new Map(kept.links.map(({ path, target }) => [path, target]));
  return requireSafePaths({ files, emptyFolders: kept.emptyFolders, links }, location);
}

async function listFiles(store: QueueStore, prefix: string): Promise<RemoteObject[]> {
  const { entries } = await store.listSome(prefix, { pages: Number.POSITIVE_INFINITY });
  return (
    entries
      // The S3 console creates such objects for folders.
      .filter(({ key }) => !key.endsWith('/'))
      .map(({ key, bytes }) => ({ path: key.slice(prefix.length), key, bytes, mode: null }))
  );
}

/**
 * Lists the files of a checkpoint from its manifest.
 * @throws ObjectGone if the checkpoint was deleted, AwsFailure if it is damaged
 */
export async function listCheckpoint(store: QueueStore, { manifest: key }: CheckpointRef): Promise<RemoteFolder> {
  const stored = await store.get(key);
  if (stored === null) throw new ObjectGone(store.bucket, key);
  const location = `s3://${store.bucket}/${key}`;
  const parsed = parseManifest(stored.body);
  if (!parsed.ok) throw new AwsFailure(`Cannot read ${location}: ${parsed.error}`);
  const { emptyFolders } = parsed.value;
  const links = new Map(parsed.value.links.map(({ path, target }) => [path, target]));
  const files = parsed.value.files.map((file) => ({ ...file, chunks: chunksOf(file) }));
  return requireSafePaths({ files, emptyFolders, links }, location);
}

/** Combines several folders into one. Each becomes a subfolder with its name. */
export function asSubfolders(folders: ReadonlyMap<string, RemoteFolder>): RemoteFolder {
  const all = [...folders];
  const below = (name: string, path: string): string => (path === '' ? name : `${name}/${path}`);
  return {
    files: all.flatMap(([name, { files }]) => files.map((file) => ({ ...file, path: below(name, file.path) }))),
    emptyFolders: all.flatMap(([name, { emptyFolders }]) => ['', ...emptyFolders].map((path) => below(name, path))),
    links: new Map(
      all.flatMap(([name, { links }]) => [...links].map(([from, to]) => [below(name, from), below(name, to)] as const)),
    ),
  };
}

export const totalBytes = (files: readonly Pick<RemoteFile, 'bytes'>[]): number => sumOf(files, ({ bytes }) => bytes);

/** Returns all folders, each after the one that contains it. */
export function foldersOf({ files, emptyFolders, links }: RemoteFolder): ReadonlySet<string> {
  const folders = new Set<string>();
  for (const path of [...files.map((file) => file.path), ...links.keys(), ...emptyFolders.map((one) => `${one}/`)]) {
    for (let cut = path.indexOf('/'); cut > 0; cut = path.indexOf('/', cut + 1)) folders.add(path.slice(0, cut));
  }
  return folders;
}

/**
 * Returns the folder after checking that each path is valid and has one meaning. Tasks choose the names, and S3 accepts
 * keys that no folder can have. Without this check, a key with `..` would make a download write outside its folder.
 */
function requireSafePaths<File extends RemoteFile>(folder: RemoteFolder<File>, location: string): RemoteFolder<File> {
  const taken = new Set(foldersOf(folder));
  for (const path of [...folder.files.map((file) => file.path), ...folder.links.keys()]) {
    const problem = pathProblem(path) ?? (taken.has(path) ? 'names both a file and a folder or link' : null);
    if (problem !== null) throw new AwsFailure(`Cannot download ${location}: the path ${show(path)} ${problem}.`);
    taken.add(path);
  }
  return folder;
}
