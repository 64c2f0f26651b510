/**
 * Lists and downloads a task's input data: the S3 objects under `s3://bucket/prefix`, which go into the folder cache.
 */

import { createHash } from 'node:crypto';
import { mkdir, rm, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { RegionalPage, Transfer } from '@synkti/aws/transfer';
import { sumOf } from '@synkti/core/sum';
import { MAX_DATA_FILES } from '@synkti/core/tasks/queue/data/local-data';
import { pathProblem, producerOf } from '@synkti/core/tasks/queue/fields';
import { countDeletedCredentials } from '@synkti/core/tasks/queue/files/credential-files';
import { joinUnchanged, unchangedText } from '@synkti/core/tasks/queue/files/unchanged-files';
import { Damaged, type Downloader, ObjectChanged } from '../bucket/download.ts';
import { mapConcurrently } from '../bucket/requests.ts';
import { totalBytes } from '../files/file-info.ts';
import { setTime } from '../files/open-folder.ts';
import { quote } from '../files/scan.ts';
import type { Fill } from './folder-cache.ts';
import type { OutputFolder } from './producers.ts';

/** Data that keeps changing is listed at most this many times for one download. */
const MAX_LISTINGS = 5;

interface DataObject {
  readonly key: string;
  /** The file's path relative to the data folder. */
  readonly path: string;
  readonly bytes: number;
  readonly etag: string;
  readonly modifiedMs: number;
}

export interface DataListing {
  readonly bucket: string;
  /** The Region of the bucket, if it is not the cluster's. */
  readonly region: string | undefined;
  readonly objects: readonly DataObject[];
  /** Changes when an object is added, replaced, or deleted, so that no task gets an outdated folder from the cache. */
  readonly version: string;
  /** A note for the user about the data. */
  readonly note?: string | undefined;
  /** The output folders that the data consists of, if it is the output of a task or an array. */
  readonly outputs?: readonly OutputFolder[];
  listAgain(signal: AbortSignal): Promise<DataListing>;
}

/** Returns the root of the node's folder cache. */
export const dataDir = (stateDir: string): string => join(stateDir, 'data');

/**
 * Lists the objects of a data URL: an S3 prefix, or the output of a task or an array.
 * @throws Damaged if there are no objects or too many, or if a key is not a valid file path
 */
export async function listData(
  url: string,
  transfer: Pick<Transfer, 'list'>,
  signal: AbortSignal,
  findOutputs?: (name: string) => Promise<readonly OutputFolder[]>,
): Promise<DataListing> {
  const producer = producerOf(url);
  if (producer !== null && findOutputs !== undefined) return listOutputs(await findOutputs(producer), transfer, signal);
  const { bucket, prefix } = parseS3Url(url);
  const { objects, region } = await listObjects(transfer, bucket, prefix, signal);
  if (objects.length === 0) throw new Damaged(`there are no objects under ${url}`);
  return {
    bucket,
    region,
    objects,
    version: listingDigest(objects),
    listAgain: (next) => listData(url, transfer, next),
  };
}

/** Lists the output folders of a task or an array as one folder, which may be empty. @throws Damaged */
async function listOutputs(
  folders: readonly OutputFolder[],
  transfer: Pick<Transfer, 'list'>,
  signal: AbortSignal,
): Promise<DataListing> {
  if (sumOf(folders, ({ files }) => files) > MAX_DATA_FILES) {
    throw new Damaged(`the outputs have more than ${MAX_DATA_FILES} files. Pack them into archives`);
  }
  const objects: DataObject[] = [];
  await mapConcurrently(folders, async ({ id, bucket, prefix, path, files, credentials }) => {
    const listed = (await listObjects(transfer, bucket, prefix, signal)).objects;
    const recorded = files - countDeletedCredentials(credentials, listed);
    if (listed.length < recorded)
      throw new Damaged(`files under s3://${bucket}/${prefix} have expired or were deleted`);
    if (listed.length > recorded) {
      throw new Damaged(
        `s3://${bucket}/${prefix} has files that the task ${id} did not upload: ${listed.length} instead of ${recorded}. Delete them, or run it again: synkti tasks retry ${id} --from-start`,
      );
    }
    for (const object of listed) objects.push({ ...object, path: `${path}${object.path}` });
  });
  // The listings end in any order. Unsorted, the same data would get another version and miss the cache.
  objects.sort((a, b) => (a.key < b.key ? -1 : 1));
  const listAgain = (next: AbortSignal): Promise<DataListing> => listOutputs(folders, transfer, next);
  const unchanged = joinUnchanged(folders.map(({ path, unchanged }) => [path, unchanged]));
  const note = unchanged && unchangedText(unchanged);
  const bucket = folders[0]?.bucket ?? '';
  return { bucket, region: undefined, objects, version: listingDigest(objects), note, outputs: folders, listAgain };
}

export function listingDigest(objects: readonly DataObject[]): string {
  const hash = createHash('sha256');
  // A folder can hold later data than its version says: see `fillWithData`. Because of the times, that version does not
  // come back when an object gets its earlier content again.
  for (const { key, etag, bytes, modifiedMs } of objects) hash.update(`${key}\0${etag}\0${bytes}\0${modifiedMs}\0`);
  return hash.digest('hex');
}

/**
 * Fills a folder with exactly the objects of one listing, each in the listed version. If one of them has changed, it
 * lists the data again, and downloads what differs.
 */
export const fillWithData =
  (firstListing: DataListing, downloader: Downloader): Fill =>
  async ({ folder, signal, freeUpSpace }) => {
    /** The ETag of each complete file, by path. */
    const downloaded = new Map<string, string>();
    let listing = firstListing;
    for (let listings = 1; ; listings++) {
      const { bucket, region, objects } = listing;
      const missing = objects.filter(({ path }) => !downloaded.has(path));
      await freeUpSpace(totalBytes(missing));
      for (const parent of new Set(missing.map(({ path }) => dirname(path)))) {
        await mkdir(join(folder, parent), { recursive: true });
      }
      await mapConcurrently(missing, async ({ key, path, bytes, etag, modifiedMs }) => {
        try {
          await downloader.downloadFile({ bucket, key, region, etag }, bytes, null, join(folder, path), signal);
          setTime(join(folder, path), modifiedMs * 1_000);
          downloaded.set(path, etag);
        } catch (error) {
          if (!(error instanceof ObjectChanged)) throw error;
        }
      });
      const changed = missing.find(({ path }) => !downloaded.has(path));
      if (changed === undefined) return setFolderTimes(folder, objects);
      if (listings >= MAX_LISTINGS) {
        throw new ObjectChanged(
          `s3://${bucket}/${changed.key} changed during the download, and the data did so ${MAX_LISTINGS} times in a row. Copy it to a prefix that nothing writes to`,
        );
      }
      listing = await listing.listAgain(signal);
      const listedEtags = new Map(listing.objects.map(({ path, etag }) => [path, etag]));
      for (const { path } of objects) {
        if (downloaded.has(path) && downloaded.get(path) === listedEtags.get(path)) continue;
        downloaded.delete(path);
        await removeWithEmptyParents(folder, path);
      }
    }
  };

/**
 * Gives each folder the modification time of its newest object. Data thus has the same times on each node, so that
 * results of an earlier execution do not look outdated.
 */
export function setFolderTimes(folder: string, objects: readonly Pick<DataObject, 'path' | 'modifiedMs'>[]): void {
  const newestMs = new Map<string, number>();
  for (const { path, modifiedMs } of objects) {
    for (let parent = path; parent !== '.';) {
      parent = dirname(parent);
      newestMs.set(parent, Math.max(modifiedMs, newestMs.get(parent) ?? 0));
    }
  }
  for (const [path, modifiedMs] of newestMs) setTime(join(folder, path), Math.floor(modifiedMs / 1_000) * 1_000_000);
}

async function removeWithEmptyParents(folder: string, path: string): Promise<void> {
  await rm(join(folder, path), { force: true });
  for (let parent = dirname(path); parent !== '.'; parent = dirname(parent)) {
    // This fails for a folder that still has files.
    await rmdir(join(folder, parent)).catch(() => {});
  }
}

function parseS3Url(url: string): { readonly bucket: string; readonly prefix: string } {
  const rest = url.slice('s3://'.length);
  const slash = rest.indexOf('/');
  return slash < 0 ? { bucket: rest, prefix: '' } : { bucket: rest.slice(0, slash), prefix: rest.slice(slash + 1) };
}

async function listObjects(
  transfer: Pick<Transfer, 'list'>,
  bucket: string,
  prefix: string,
  signal: AbortSignal,
): Promise<Pick<DataListing, 'objects' | 'region'>> {
  const objects: DataObject[] = [];
  let token: string | null = null;
  for (;;) {
    const page: RegionalPage = await transfer.list(bucket, prefix, token, signal);
    for (const { key, bytes, etag, modifiedMs } of page.objects) {
      // The S3 console creates such objects as placeholders for folders.
      if (key.endsWith('/')) continue;
      const path = pathUnderPrefix(key, prefix);
      // A listing for the prefix `model` also returns `model-2`, which is not part of the data.
      if (path === null) continue;
      const problem = pathProblem(path);
      if (problem !== null) throw new Damaged(`the key ${quote(key)} in ${bucket} ${problem}`);
      if (objects.length >= MAX_DATA_FILES) {
        throw new Damaged(`s3://${bucket}/${prefix} has more than ${MAX_DATA_FILES} objects. Pack them into archives`);
      }
      objects.push({ key, path, bytes, etag, modifiedMs });
    }
    if (!page.more) return { objects, region: page.region };
    token = page.next ?? null;
  }
}

/**
 * Returns the relative path for a key that starts with the prefix, or null if the prefix ends in the middle of a name.
 * If the prefix is the whole key, the data consists of that one file, under its own name.
 */
export function pathUnderPrefix(key: string, prefix: string): string | null {
  if (prefix === '' || prefix.endsWith('/')) return key.slice(prefix.length);
  if (key === prefix) return key.slice(key.lastIndexOf('/') + 1);
  return key.startsWith(`${prefix}/`) ? key.slice(prefix.length + 1) : null;
}
