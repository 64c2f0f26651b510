/** Restores a checkpoint from the bucket into a task's checkpoint folder, before the task's program starts. */
import { chmodSync, linkSync, mkdirSync, renameSync, symlinkSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { dirname, posix } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { sumOf } from '@synkti/core/sum';
import { type Chunk, inBatches, MAX_PACK_BYTES } from '@synkti/core/tasks/chunks/chunk';
import { planReads } from '@synkti/core/tasks/chunks/reads';
import {
  type CheckpointDetails,
  detailsKey,
  NO_DETAILS,
  parseDetails,
} from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { contentIdOf, type Manifest, type ManifestFile } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { toRaw } from '@synkti/core/tasks/queue/files/file-names';
import { MAX_MANIFEST_TEXT, parseManifest } from '@synkti/core/tasks/queue/parse';
import { type CheckpointRef, parseTaskKey } from '@synkti/core/tasks/queue/task';
import { BLOCK_BYTES, createTarget } from '../../transfer/files.ts';
import type { ChunkTarget } from '../../transfer/jobs.ts';
import { Damaged, type Downloader } from '../bucket/download.ts';
import { mapConcurrently } from '../bucket/requests.ts';
import type { FileInfo } from '../files/file-info.ts';
import { joinRaw, setTime } from '../files/open-folder.ts';
import { childPath, type ScanOptions, scanFolder } from '../files/scan.ts';

export interface RestoredFile {
  readonly entry: ManifestFile;
  /** The file's metadata before the program starts. A save skips the file as long as this still matches. */
  readonly info: FileInfo;
}

/** The loops yield after this many files, because the agent must keep answering its peers. */
const FILES_PER_TURN = 1_000;

/** A manifest with the details of its checkpoint, which are empty if it has none. */
export interface DetailedManifest extends Manifest {
  readonly details: CheckpointDetails;
}

interface ChunkedDownload {
  readonly chunks: readonly Chunk[];
  readonly bytes: number;
  /** The path of the new file. */
  readonly path: string;
  readonly isSparse: boolean;
}

/**
 * The most bytes and writes of one job. A chunk can occur any number of times, as in a file of zeros. These limits
 * spread its writes over the cores, and keep a job's message small.
 */
const MAX_WRITTEN_BYTES = 2 * MAX_PACK_BYTES;
const MAX_WRITES = 2_000;

/**
 * Downloads the manifest of a checkpoint, with its details.
 * @throws Damaged if the manifest is missing, is invalid, or belongs to another checkpoint
 */
export async function readManifest(
  downloader: Downloader,
  task: string,
  checkpoint: CheckpointRef,
  signal: AbortSignal,
): Promise<DetailedManifest> {
  const text = await downloader.readText(checkpoint.manifest, MAX_MANIFEST_TEXT, signal);
  const manifest = parseAndVerifyManifest(text, task, checkpoint);
  return { ...manifest, details: await readDetails(downloader, checkpoint, signal) };
}

function parseAndVerifyManifest(text: string, task: string, checkpoint: CheckpointRef): Manifest {
  const parsed = parseManifest(text);
  if (!parsed.ok) throw new Damaged(parsed.error);
  const manifest = parsed.value;
  const { fencingToken, seq } = manifest;
  const writer = parseTaskKey(manifest.task);
  const reader = parseTaskKey(task);
  // A task that is retried resumes from the checkpoint of an earlier run.
  const belongsToTask = writer.id === reader.id && writer.run <= reader.run;
  if (!belongsToTask || fencingToken !== checkpoint.fencingToken || seq !== checkpoint.seq) {
    throw new Damaged(`${checkpoint.manifest} belongs to ${manifest.task} ${fencingToken}/${seq}`);
  }
  return manifest;
}

async function readDetails(
  downloader: Downloader,
  ref: CheckpointRef,
  signal: AbortSignal,
): Promise<CheckpointDetails> {
  const text = await downloader.readText(detailsKey(ref.manifest), MAX_MANIFEST_TEXT, signal).catch((error) => {
    if (error instanceof Damaged) return null;
    throw error;
  });
  if (text === null) return NO_DETAILS;
  const parsed = parseDetails(text);
  if (!parsed.ok) throw new Damaged(parsed.error);
  return parsed.value;
}

/** Returns the disk space that the files of a checkpoint take after a restore. Links and holes take none. */
export function restoredBytes({ files, details }: DetailedManifest): number {
  const known = new Map(
    details.files.map(({ path, sameAs, diskBytes }) => [path, sameAs === undefined ? diskBytes : 0]),
  );
  for (const { path } of details.symlinks) known.set(path, 0);
  const blocks = sumOf(files, ({ path, bytes }) => Math.ceil((known.get(path) ?? bytes) / BLOCK_BYTES));
  return blocks * BLOCK_BYTES;
}

/**
 * Downloads the files into a temporary sibling of `folder`, and replaces `folder` with it once it is complete. So a
 * failed download never leaves a part of a checkpoint there. It also restores links, modification times, and the modes
 * of files.
 */
export async function restoreFiles(
  downloader: Downloader,
  manifest: DetailedManifest,
  folder: string,
  signal: AbortSignal,
): Promise<void> {
  const temporary = `${folder}.restoring`;
  await rm(temporary, { recursive: true, force: true });
  await mkdir(temporary, { recursive: true });
  const { details } = manifest;
  const rawPathOf = rawPathResolver(details);
  const locate = (path: string): string | Buffer =>
    details.names.length === 0 ? `${temporary}/${path}` : joinRaw(temporary, rawPathOf(path));
  const { emptyFolders, links } = manifest;
  const symlinks = new Map(links.map(({ path, target }) => [path, toRaw(target)]));
  for (const { path, target } of details.symlinks) symlinks.set(path, target);
  const texts = new Map(details.symlinks.map(({ path, text }) => [path, text]));
  const files = new Map(
    manifest.files.flatMap((file) => (symlinks.has(file.path) ? [] : [[file.path, file] as const])),
  );

  // Inodes are in memory here, so asynchronous calls would cost several times as much.
  const parents = [...files.keys(), ...symlinks.keys()].map((path) => dirname(path));
  for (const path of new Set([...parents, ...emptyFolders, ...details.folders.map(({ path }) => path)])) {
    mkdirSync(locate(path), { recursive: true });
  }
  const hardLinks = new Map<string, string>();
  for (const { path, sameAs } of details.files) {
    if (sameAs === undefined) continue;
    const [link, original] = [files.get(path), files.get(sameAs)];
    const isValid = link !== undefined && original !== undefined && contentIdOf(link) === contentIdOf(original);
    if (isValid && !hardLinks.has(sameAs)) hardLinks.set(path, sameAs);
  }
  const originals = [...files.values()].filter(({ path }) => !hardLinks.has(path));
  const sparse = new Set(details.files.flatMap(({ path, diskBytes }) => (diskBytes === undefined ? [] : path)));
  const downloads = originals.map((file, index) => {
    // The transfer needs a path that is valid text.
    const hasPlainPath = details.names.length === 0 || rawPathOf(file.path) === toRaw(file.path);
    return {
      file,
      hasPlainPath,
      isSparse: sparse.has(file.path),
      path: `${temporary}/${hasPlainPath ? file.path : `.synkti-download-${index}`}`,
    };
  });
  await downloadContents(downloader, downloads, signal);
  for (const [index, { file, hasPlainPath, path }] of downloads.entries()) {
    if (index % FILES_PER_TURN === 0) await nextTurn();
    chmodSync(path, file.mode);
    if (!hasPlainPath) renameSync(path, locate(file.path));
  }
  for (const [path, original] of hardLinks) linkSync(locate(original), locate(path));
  for (const [index, { path, modifiedUs }] of details.files.entries()) {
    if (index % FILES_PER_TURN === 0) await nextTurn();
    if (files.has(path)) setTime(locate(path), modifiedUs);
  }
  // Symbolic links come after all files and folders. None can take the place of one, so nothing is written through it.
  for (const [path, target] of symlinks) {
    const relativeTarget = posix.relative(dirname(`/${rawPathOf(path)}`), `/${target}`) || '.';
    symlinkSync(Buffer.from(texts.get(path) ?? relativeTarget, 'latin1'), locate(path));
  }
  for (const { path, modifiedUs } of details.symlinks) if (modifiedUs !== undefined) setTime(locate(path), modifiedUs);
  // The times of folders come last, because each new entry changes the time of its folder.
  for (const { path, modifiedUs } of details.folders) setTime(locate(path), modifiedUs);
  await rm(folder, { recursive: true, force: true });
  await mkdir(dirname(folder), { recursive: true });
  await rename(temporary, folder);
}

async function downloadContents(
  downloader: Downloader,
  downloads: readonly { readonly file: ManifestFile; readonly path: string; readonly isSparse: boolean }[],
  signal: AbortSignal,
): Promise<void> {
  const chunked = downloads.flatMap(({ file: { chunks, bytes }, path, isSparse }) =>
    chunks ? [{ chunks, bytes, path, isSparse }] : [],
  );
  if (chunked.length > 0) return restoreChunks(downloader, chunked, signal);
  await mapConcurrently(downloads, async ({ file, path, isSparse }) => {
    if (file.chunks !== undefined) return;
    await downloader.downloadFile({ bucket: null, key: file.key }, file.bytes, file.sha256, path, signal, isSparse);
  });
}

/** Gives the restored subfolders their modes. That comes last, because a mode can keep the agent from changing them. */
export function restoreFolderModes({ details }: DetailedManifest, folder: string): void {
  const rawPathOf = rawPathResolver(details);
  const innermostFirst = [...details.folders].sort((a, b) => b.path.length - a.path.length);
  for (const { path, mode } of innermostFirst)
    if (mode !== undefined) chmodSync(joinRaw(folder, rawPathOf(path)), mode);
}

/**
 * Reads the metadata of the restored files. A change of their owner alters it, so this must come after that. A file
 * that is missing, or has another size than in the manifest, is left out.
 */
export async function describeRestored(
  manifest: Manifest,
  folder: string,
  options: ScanOptions = {},
): Promise<RestoredFile[]> {
  const scanned = await scanFolder(folder, dirname(folder), options);
  return manifest.files.flatMap((entry) => {
    const info = scanned.ok ? scanned.value.files.get(entry.path) : undefined;
    return info?.bytes === entry.bytes ? [{ entry, info }] : [];
  });
}

/** Returns a function that converts a stored path to the raw path that it had on the disk. */
function rawPathResolver({ names }: CheckpointDetails): (path: string) => string {
  if (names.length === 0) return toRaw;
  const rawNames = new Map(names.map(({ path, name }) => [path, name]));
  return (path) => {
    let prefix = '';
    const components = path.split('/').map((name) => {
      prefix = childPath(prefix, name);
      return rawNames.get(prefix) ?? toRaw(name);
    });
    return components.join('/');
  };
}

/**
 * Creates the files from their chunks in the bucket. It requests each pack once, for all files that have chunks in it.
 * A chunk that occurs several times is written to each place.
 */
async function restoreChunks(
  downloader: Downloader,
  files: readonly ChunkedDownload[],
  signal: AbortSignal,
): Promise<void> {
  const uniqueChunks = new Map<string, Chunk & { readonly targets: ChunkTarget[] }>();
  for (const { chunks, bytes, path, isSparse } of files) {
    const file = chunks.length === 1 && !isSparse ? null : createTarget(path, bytes, isSparse);
    let position = 0;
    for (const { sha256, bytes, pack, offset } of chunks) {
      const target = file === null ? path : { file, position };
      const name = `${sha256}${bytes}`;
      const known = uniqueChunks.get(name);
      if (known === undefined) uniqueChunks.set(name, { sha256, bytes, pack, offset, targets: [target] });
      else known.targets.push(target);
      position += bytes;
    }
  }
  const sources = planReads(uniqueChunks.values()).flatMap(({ key, chunks }) => {
    const writes = chunks.flatMap((chunk) => chunk.targets.map((target) => ({ chunk, target, bytes: chunk.bytes })));
    return inBatches(writes, MAX_WRITTEN_BYTES, MAX_WRITES).map((batch) => {
      const parts: { sha256: string; bytes: number; offset: number; targets: ChunkTarget[] }[] = [];
      let last = 0;
      for (const { chunk, target } of batch) {
        const { sha256, bytes, offset } = chunk;
        const previous = parts.at(-1);
        if (previous?.offset === offset) previous.targets.push(target);
        else parts.push({ sha256, bytes, offset, targets: [target] });
        last = offset + bytes - 1;
      }
      return { key, first: parts[0]?.offset ?? 0, last, chunks: parts };
    });
  });
  await downloader.downloadChunks(sources, signal);
}
