/**
 * Gives a continued task the checkpoint of its source, with the user's edits, as its own first checkpoint. From then on,
 * the task is like any other, and the source can be deleted. The copy has the source's format, because S3 copies the
 * objects as they are.
 */

import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { lstat } from 'node:fs/promises';
import { join, posix } from 'node:path';
import { consistsOf } from '@synkti/aws/chunk-digests';
import type { Copy } from '@synkti/aws/copy-object';
import { listWorkdir } from '@synkti/aws/tasks/workdir-listing';
import { FORMAT } from '@synkti/core/formats';
import type { Pack } from '@synkti/core/tasks/chunks/chunk';
import { onlyLinks, placeData } from '@synkti/core/tasks/continuation/data';
import {
  type Edit,
  editsBelow,
  findEdits,
  findOlderAdditions,
  type Listing,
  rebaseOverlay,
  type SavedState,
  withoutEdited,
} from '@synkti/core/tasks/continuation/edits';
import { detailsKey, writeDetails } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { isQuietState, quietSeq, statesKey } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import { earlierSaveNote } from '@synkti/core/tasks/queue/checkpoints/earlier-save';
import {
  chunksOf,
  type Manifest,
  type ManifestFile,
  packsOf,
  writeManifest,
} from '@synkti/core/tasks/queue/checkpoints/manifest';
import type { Source } from '@synkti/core/tasks/queue/continuation/continuation';
import { localDataOf } from '@synkti/core/tasks/queue/data/data-urls';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import {
  checkpointPathOf,
  hasAutomaticCheckpoints,
  savedPathOf,
  unsavedOutputOf,
} from '@synkti/core/tasks/queue/files/task-folders';
import { contentKey, keptPrefix, manifestKey, packKey } from '@synkti/core/tasks/queue/keys';
import { resumePoint } from '@synkti/core/tasks/queue/leases';
import { type CheckpointRef, type TaskRecord, type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { Damaged } from '../bucket/download.ts';
import { mapConcurrently } from '../bucket/requests.ts';
import type { SourceFile } from '../bucket/upload.ts';
import { ChunkWriter, randomPackName } from '../checkpoint/chunk-writer.ts';
import { readOrigin, type StoredCheckpoint } from '../checkpoint/origin.ts';
import { isBytecodeCache } from '../files/baseline.ts';
import { toFileInfo, totalBytes } from '../files/file-info.ts';
import { scanFolder } from '../files/scan.ts';
import { readListing } from '../inputs/local-data.ts';
import { copyAll, sourceCopyError } from '../inputs/source.ts';
import { rejectLinks } from './execution-folders.ts';
import type { ExecutionContext } from './execution-options.ts';

/** The number of the inherited checkpoint. The task's own saves follow it. */
const INHERITED_SEQ = 1;

interface InheritOptions extends ExecutionContext {
  /** The working folder, which has the files of the new workdir and of its setup. */
  readonly workFolder: string;
  readonly signal: AbortSignal;
}

/**
 * Copies the last checkpoint of the task that this one continues, with the user's edits, and returns the copy. It also
 * reports the copy to the worker, and adds notes for the user.
 *
 * @throws Damaged if the checkpoint is gone, because a task that started empty would pass for a continued one
 */
export function inheritCheckpoint(options: InheritOptions, source: Source): Promise<CheckpointRef> {
  return copyCheckpoint(options, source).catch((error) => {
    options.signal.throwIfAborted();
    throw sourceCopyError(error, 'the checkpoint', source, options.spec);
  });
}

async function copyCheckpoint(options: InheritOptions, source: Source): Promise<CheckpointRef> {
  const { spec, fencingToken, transfer, downloader, uploader, signal } = options;
  const old = await options.findRecord?.(source);
  const checkpoint = old === undefined ? null : resumePoint(old.lease, old.spec);
  if (old === undefined || checkpoint === null) throw new Damaged('it has none');
  const origin = await readOrigin(downloader, taskKey(source), checkpoint, signal);
  const folder = savedPathOf(spec, origin.manifest.details);
  const oldFolder = savedPathOf(old.spec, origin.manifest.details);
  if (oldFolder === '.' && folder !== '.' && hasAutomaticCheckpoints(old.spec)) {
    throw new Damaged('it has the whole working directory. Update your CLI, and continue again');
  }
  const isOther = folder !== oldFolder || old.spec.suspend === true;
  if (folder === undefined || isOther || checkpointPathOf(spec) !== checkpointPathOf(old.spec)) {
    throw new Damaged('it belongs to another folder');
  }
  const before = await listWorkdir(transfer, old.spec.workdir, signal);
  const after = await listWorkdir(transfer, spec.workdir, signal);
  const edits = await withoutNoOpEdits(options, folder, origin.manifest, editsBelow(folder, findEdits(before, after)));
  const { format } = origin.manifest;
  const { isConfirmed } = origin;
  const nowUs = Date.now() * 1_000;
  const added = folder === '.' ? [] : await uploadEdited(options, folder, edits, format);
  const [oldLinks, newLinks] = [
    await listDataLinks(options, folder, old.spec),
    await listDataLinks(options, folder, spec),
  ];
  const saved = new Set(origin.manifest.files.map(({ path }) => path));
  const change = {
    before: new Map([...before, ...oldLinks]),
    after: new Map([...after, ...newLinks]),
    // The submission has checked that the task's version of an edited data file is the user's too.
    edits: [...findEdits(oldLinks, newLinks).filter(({ path }) => !saved.has(path)), ...edits],
    source: spec.workdir?.sha256 ?? null,
    nowUs,
  };
  const withEdits = (state: SavedState): SavedState => {
    if (folder === '.') return rebaseOverlay(state, change);
    // The restore of a subfolder replaces it, so the checkpoint itself must have the edited files.
    const { files, details, ...rest } = withoutEdited(state, edits);
    const times = added.map(({ path }) => ({ path, modifiedUs: nowUs }));
    return { ...rest, files: [...files, ...added], details: { ...details, files: [...details.files, ...times] } };
  };

  const copyContents = contentCopier(options, added);
  const store = async ({ checkpoint: ref, manifest }: StoredCheckpoint): Promise<CheckpointRef> => {
    const { files: originals, emptyFolders, links, details } = withEdits(manifest);
    const files = await copyContents(originals);
    const seq = isQuietState(ref) ? quietSeq(INHERITED_SEQ) : INHERITED_SEQ;
    const key = manifestKey(spec, fencingToken, seq);
    const text = writeManifest({
      format,
      task: taskKey(spec),
      fencingToken,
      seq,
      files,
      emptyFolders,
      links,
      isConfirmed,
    });
    // The user has accepted other versions by continuing.
    await uploader.putJson(detailsKey(key), writeDetails({ ...details, versions: {} }), signal);
    await uploader.putJson(key, text, signal);
    return { fencingToken, seq, manifest: key, bytes: totalBytes(files), progress: ref.progress, doneMs: ref.doneMs };
  };
  const inherited = await store(origin);
  // A state without a marker may be incomplete, so the task keeps the other state to fall back to.
  if (origin.otherState !== null) {
    const other = await store(origin.otherState);
    const states = isQuietState(other) ? { newest: inherited, quiet: other } : { newest: other, quiet: inherited };
    await uploader.putJson(statesKey(inherited.manifest), JSON.stringify(states), signal);
  }
  options.onEvent({ type: 'checkpoint-inherited', task: taskKey(spec), fencingToken, checkpoint: inherited });
  options.note(`The task continues from the last checkpoint of ${source.id}.`);
  const earlier = earlierSaveNote(old.lease.attempts.at(-1), true);
  if (earlier !== null) options.note(earlier);
  const older = folder === '.' ? findOlderAdditions(after, edits) : [];
  if (older.length > 0) {
    options.note(
      `These new files count as newer than all others, although they are older in your folder: ${several(older)}. If one is an outdated result of a local run, delete it, and continue ${source.id} again.`,
    );
  }
  await noteUnsavedOutputs(options, old, folder);
  if (folder === '.' && spec.workdir?.setup !== undefined) await noteSetupFiles(options, change.after);
  return inherited;
}

/**
 * Lists the files of local data that appear as links in the checkpoint folder, except for data whose listing is missing
 * or damaged. The list is empty unless the checkpoint covers the whole working folder.
 */
async function listDataLinks({ downloader, signal }: InheritOptions, folder: string, spec: TaskSpec): Promise<Listing> {
  if (folder !== '.' || spec.workdir?.dataLinks === undefined) return new Map();
  // As in the submission, all data counts as new if the source's listing is gone.
  const unlessGone = (error: unknown): null => {
    if (error instanceof Damaged) return null;
    throw error;
  };
  const reads = spec.data
    .map(localDataOf)
    .map((data) => data && readListing(data.listing, downloader, signal).catch(unlessGone));
  return onlyLinks(placeData(spec, await Promise.all(reads)));
}

/**
 * Returns a function that copies the contents of files into the task's own objects, each only once, and returns the new entries.
 * @param added the files that the task has uploaded itself
 */
function contentCopier({ spec, fencingToken, transfer, signal }: InheritOptions, added: readonly ManifestFile[]) {
  const newKeys = new Map([...packsOf(added).keys()].map((key) => [key, key]));
  const stored = new Set(newKeys.values());
  return async (files: readonly ManifestFile[]): Promise<ManifestFile[]> => {
    const copies: Copy[] = [];
    const copy = ({ key: from, bytes }: Pack, newKey: () => string): string => {
      const to = newKeys.get(from) ?? newKey();
      newKeys.set(from, to);
      if (!stored.has(to)) copies.push({ from, to, bytes });
      stored.add(to);
      return to;
    };
    const newPackKey = (): string => packKey(spec, fencingToken, INHERITED_SEQ, randomPackName());
    const copied = files.map((file): ManifestFile => {
      if (file.chunks === undefined) {
        return { ...file, key: copy(file, () => contentKey(spec, fencingToken, INHERITED_SEQ, file.sha256)) };
      }
      const chunks = file.chunks.map((one) => ({ ...one, pack: { ...one.pack, key: copy(one.pack, newPackKey) } }));
      return { ...file, chunks };
    });
    await copyAll(transfer, copies, signal);
    return copied;
  };
}

/** Returns the path of a provided file. A setup could have put a link in its place, which the agent must not follow. */
async function providedFilePath({ workFolder }: InheritOptions, folder: string, path: string): Promise<string> {
  await rejectLinks(workFolder, posix.join(folder, path));
  return join(workFolder, folder, path);
}

/**
 * Drops the edits whose file already has the same content in the checkpoint. A user who has downloaded the task's
 * version of a file has not edited it, so its results must not look outdated.
 */
async function withoutNoOpEdits(
  options: InheritOptions,
  folder: string,
  { files }: SavedState,
  edits: readonly Edit[],
): Promise<Edit[]> {
  const saved = new Map(files.map((file) => [file.path, file]));
  const isEqual = async ({ path, kind }: Edit): Promise<boolean> => {
    const file = saved.get(path);
    if (file === undefined || kind === 'removed') return false;
    const local = await providedFilePath(options, folder, path);
    const stats = await lstat(local).catch(() => null);
    if (stats?.isFile() !== true || stats.size !== file.bytes) return false;
    return consistsOf(createReadStream(local), chunksOf(file));
  };
  const equal = await mapConcurrently(edits, isEqual);
  return edits.filter((_, index) => !equal[index]);
}

/** Uploads the files that the user has added or changed, and returns their manifest entries. */
async function uploadEdited(
  options: InheritOptions,
  folder: string,
  edits: readonly Edit[],
  format: Manifest['format'],
): Promise<SavedState['files']> {
  const files = await mapConcurrently(edits, async ({ path, kind }) => {
    const source = await providedFilePath(options, folder, path);
    const stats = kind === 'removed' ? null : await lstat(source, { bigint: true }).catch(() => null);
    return stats?.isFile() === true ? [{ ...toFileInfo(path, stats), source }] : [];
  });
  if (format === FORMAT.manifest) return mapConcurrently(files.flat(), (file) => uploadWhole(options, file));
  const writer = new ChunkWriter({ ...options, task: options.spec }, [], []);
  const cost = { readBytes: 0, sentBytes: 0 };
  const attempt = { seq: INHERITED_SEQ, deadlineMs: Number.POSITIVE_INFINITY, signal: options.signal, cost };
  return (await writer.upload(files.flat(), attempt, false)).filter((entry) => entry !== null);
}

/** A manifest cannot mix chunks with whole files. */
async function uploadWhole(options: InheritOptions, file: SourceFile): Promise<ManifestFile> {
  const hash = createHash('sha256');
  for await (const piece of createReadStream(file.source)) hash.update(piece);
  const sha256 = hash.digest('hex');
  const key = contentKey(options.spec, options.fencingToken, INHERITED_SEQ, sha256);
  await options.uploader.uploadTo(key, file, options);
  return { path: file.path, bytes: file.bytes, mode: file.mode, sha256, key };
}

/**
 * Adds a note that names the files in the source's output folder which this task does not get. A program can write
 * results beside its checkpoint, and skip them when it resumes. They cannot be restored, because they are not from the
 * checkpoint's moment, so the new output may lack them.
 */
async function noteUnsavedOutputs(options: InheritOptions, { spec, lease }: TaskRecord, folder: string): Promise<void> {
  const output = unsavedOutputOf(spec);
  if (output === undefined || folder === '.') return;
  const prefix = keptPrefix(spec, lease.fencingToken);
  const { objects } = await options.transfer.list(options.bucket ?? '', `${prefix}${output}/`, null, options.signal);
  const paths = objects.map(({ key }) => key.slice(prefix.length)).filter((path) => !isAtOrBelow(path, folder));
  if (paths.length === 0) return;
  options.note(
    `${spec.id} has left files in its output folder, which this task does not get, because they are not in the checkpoint: ${several(paths, 3)}. Unless your program writes them again, the output lacks them. To download them: synkti tasks get ${spec.run === 1 ? spec.id : taskKey(spec)} --failed`,
  );
}

/**
 * Adds a note that the files which the setup has written count as unchanged. Nothing tells whether it has written the
 * same as for the source, and a new modification time would repeat all work that depends on them.
 */
async function noteSetupFiles({ workFolder, note }: InheritOptions, workdir: Listing): Promise<void> {
  const skips = (rawPath: string): boolean => /(^|\/)\./.test(rawPath) || isBytecodeCache(rawPath);
  const scanned = await scanFolder(workFolder, workFolder, { followsLinks: false, skips });
  const written = scanned.ok ? [...scanned.value.files.keys()].filter((path) => !workdir.has(path)) : [];
  const tops = [...new Set(written.map((path) => path.replace(/\/.*/s, '/')))];
  if (tops.length === 0) return;
  note(
    `The files that the setup writes count as unchanged: ${several(tops)}. If your fix changes them, results that depend on them are outdated, and the task must start from the beginning.`,
  );
}
