import { createHash } from 'node:crypto';
import { chmod, type FileHandle, lstat, mkdir, open, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, posix } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { classify } from '../../aws/errors.js';
import type { ObjectName, Transfer } from '../../aws/transfer.js';
import { readLinks } from '../../core/tasks/queue/links.js';
import { MAX_MANIFEST_TEXT, parseManifest } from '../../core/tasks/queue/parse.js';
import { type CheckpointRef, type Manifest, type ManifestFile, runOf } from '../../core/tasks/queue/task.js';
import { type BandwidthMeter, eachOf, RequestLimit, withDeadline } from './requests.js';
import { type FileView, viewOf } from './scan.js';
import { digestOf } from './upload.js';

export interface RestoredFile {
  readonly entry: ManifestFile;
  readonly view: FileView;
}

export class Damaged extends Error {
  override readonly name = 'Damaged';
}

const PART_BYTES = 8 * 1_048_576;
/** Maximum number of attempts per request. With doubling pauses, they take about half a minute. */
const MAX_TRIES = 7;
const FIRST_PAUSE_MS = 250;
const REQUEST_TIMEOUT_MS = 60_000;

export type Downloader = ReturnType<typeof createDownloader>;

/**
 * Downloads S3 objects to files, in parallel and with a memory limit for the whole node. It splits large objects into
 * ranges. Permanent errors, such as a wrong digest or a missing object, fail immediately. It retries temporary errors,
 * such as throttling.
 */
export function createDownloader(transfer: Pick<Transfer, 'get'>, meter: BandwidthMeter) {
  const limit = new RequestLimit();

  async function get(
    from: ObjectName,
    range: { first: number; last: number } | null,
    maxBytes: number,
    signal: AbortSignal,
  ): Promise<Buffer[]> {
    for (let tries = 1; ; tries++) {
      signal.throwIfAborted();
      try {
        return await limit.run(Math.min(maxBytes, PART_BYTES), () =>
          withDeadline(REQUEST_TIMEOUT_MS, signal, (timed) =>
            meter.during(range === null ? 0 : maxBytes, () => transfer.get(from, range, maxBytes, timed)),
          ),
        );
      } catch (error) {
        signal.throwIfAborted();
        const { kind, code, message } = classify(error);
        if (kind === 'not-found') throw new Damaged(`${from.key} does not exist`);
        if (code === 'TooLong') throw new Damaged(`${from.key} is too long`);
        if (tries >= MAX_TRIES || kind === 'configuration') throw new Error(`${from.key}: ${code}: ${message}`);
      }
      await sleep(FIRST_PAUSE_MS * 2 ** (tries - 1), undefined, { signal });
    }
  }

  return {
    async text(key: string, maxBytes: number, signal: AbortSignal): Promise<string> {
      return Buffer.concat(await get({ bucket: null, key }, null, maxBytes, signal)).toString('utf8');
    },

    /**
     * Downloads to a new file. Rejects with {@link Damaged} if the length or the digest differs. A digest of null
     * accepts all.
     */
    async file(from: ObjectName, bytes: number, sha256: string | null, path: string, signal: AbortSignal) {
      const wrong = () => new Damaged(`${from.key} has an unexpected length or digest`);
      if (bytes <= PART_BYTES) {
        const body = Buffer.concat(bytes === 0 ? [] : await get(from, { first: 0, last: bytes - 1 }, bytes, signal));
        if (body.length !== bytes || (sha256 !== null && digest(body) !== sha256)) throw wrong();
        await writeFile(path, body, { flag: 'wx' });
        return;
      }
      const handle = await open(path, 'wx+');
      try {
        const starts = Array.from({ length: Math.ceil(bytes / PART_BYTES) }, (_, at) => at * PART_BYTES);
        await eachOf(starts, async (first) => {
          const length = Math.min(PART_BYTES, bytes - first);
          const chunks = await get(from, { first, last: first + length - 1 }, length, signal);
          if (chunks.reduce((sum, chunk) => sum + chunk.length, 0) !== length) throw wrong();
          await writeAll(handle, chunks, first);
        });
        if (sha256 !== null && (await digestOf(handle, bytes, signal)) !== sha256) throw wrong();
      } finally {
        await handle.close();
      }
    },
  };
}

/** A write can stop halfway without an error, for example on a full disk. The next one then reports the cause. */
async function writeAll(handle: FileHandle, chunks: readonly Buffer[], position: number): Promise<void> {
  const length = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
  let written = (await handle.writev([...chunks], position)).bytesWritten;
  if (written === length) return;
  const whole = Buffer.concat(chunks);
  while (written < length)
    written += (await handle.write(whole, written, length - written, position + written)).bytesWritten;
}

/** @throws Damaged */
export async function readManifest(downloader: Downloader, task: string, ref: CheckpointRef, signal: AbortSignal) {
  return checkedManifest(await downloader.text(ref.manifest, MAX_MANIFEST_TEXT, signal), task, ref);
}

/** @throws Damaged */
export function checkedManifest(text: string, task: string, ref: CheckpointRef): Manifest {
  const parsed = parseManifest(text);
  if (!parsed.ok) throw new Damaged(parsed.problem);
  const { fencingToken, seq } = parsed.value;
  const found = runOf(parsed.value.task);
  const own = runOf(task);
  // A retry continues from the checkpoint of an earlier run.
  const isOwn = found.id === own.id && found.run <= own.run;
  if (!isOwn || fencingToken !== ref.fencingToken || seq !== ref.seq) {
    throw new Damaged(`${ref.manifest} belongs to ${parsed.value.task} ${fencingToken}/${seq}`);
  }
  return parsed.value;
}

/** Fills a new folder beside `folder`, and renames it when it is complete. */
export async function restoreFiles(
  downloader: Downloader,
  manifest: Manifest,
  folder: string,
  signal: AbortSignal,
): Promise<RestoredFile[]> {
  const fresh = `${folder}.restoring`;
  await rm(fresh, { recursive: true, force: true });
  await mkdir(fresh, { recursive: true });
  const { folders, links } = readLinks(manifest.emptyFolders);
  const inner = [...manifest.files.map(({ path }) => path), ...links.keys()].map((path) => dirname(path));
  for (const path of new Set([...inner, ...folders])) {
    await mkdir(join(fresh, path), { recursive: true });
  }
  const files = await eachOf(manifest.files, async (entry) => {
    const path = join(fresh, entry.path);
    await downloader.file({ bucket: null, key: entry.key }, entry.bytes, entry.sha256, path, signal);
    await chmod(path, entry.mode);
    return { entry, view: viewOf(entry.path, await lstat(path, { bigint: true })) };
  });
  // Last, so that no other path leads through a link.
  for (const [path, target] of links) {
    await symlink(posix.relative(dirname(path), target) || '.', join(fresh, path));
  }
  await rm(folder, { recursive: true, force: true });
  await mkdir(dirname(folder), { recursive: true });
  await rename(fresh, folder);
  return files;
}

const digest = (body: Buffer): string => createHash('sha256').update(body).digest('hex');
