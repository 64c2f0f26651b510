/** Downloads the local data of a task into the folder cache: see core/tasks/queue/data/local-data.ts. */
import { createHash } from 'node:crypto';
import { createReadStream, createWriteStream } from 'node:fs';
import { chmod, mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { inParallel } from '@synkti/aws/parallel';
import type { LocalData } from '@synkti/core/tasks/queue/data/data-urls';
import {
  type ListedFile,
  type LocalListing,
  listingKey,
  MAX_LISTING_BYTES,
  type Piece,
  parseListing,
  pieceKey,
  piecesOf,
} from '@synkti/core/tasks/queue/data/local-data';
import { MIB } from '@synkti/core/units';
import { Damaged, type Downloader } from '../bucket/download.ts';
import { mapConcurrently } from '../bucket/requests.ts';
import { totalBytes } from '../files/file-info.ts';
import { setTime } from '../files/open-folder.ts';
import { setFolderTimes } from './data.ts';
import type { Fill, FillTarget } from './folder-cache.ts';

/**
 * The most pieces of large files that are downloaded at once. Each waits in the scratch folder until it is verified.
 */
const PIECES_AT_ONCE = 16;

/**
 * Returns a function that downloads uploaded local data into a cached folder, with its modes and modification times.
 */
export const fillWithLocalData =
  (data: LocalData, downloader: Downloader): Fill =>
  (target) =>
    downloadLocalData(data, downloader, target).catch((error: unknown) => {
      if (!(error instanceof Damaged)) throw error;
      throw new Damaged(
        `the data ./${data.name} is incomplete in the bucket: ${error.message}. Delete that object if it exists, and submit the task again`,
      );
    });

/**
 * The size of the data, by the digest of its listing. A listing never changes, and can have many MiB. Without this
 * cache, each task of an array would read it again.
 */
const sizeCache = new Map<string, number>();
const MAX_CACHED_SIZES = 1_000;

/** Returns the size of local data. It is 0 if the listing cannot be read, which the download then explains. */
export async function localDataBytes(
  { listing }: LocalData,
  downloader: Downloader,
  signal: AbortSignal,
): Promise<number> {
  const known = sizeCache.get(listing);
  if (known !== undefined) return known;
  const read = await readListing(listing, downloader, signal).catch(() => null);
  if (read === null) return 0;
  if (sizeCache.size >= MAX_CACHED_SIZES) sizeCache.clear();
  const bytes = totalBytes(read.files);
  sizeCache.set(listing, bytes);
  return bytes;
}

async function downloadLocalData(data: LocalData, downloader: Downloader, target: FillTarget): Promise<void> {
  const { folder, scratch, signal, freeUpSpace } = target;
  const { files, emptyFolders } = await readListing(data.listing, downloader, signal);
  await freeUpSpace(totalBytes(files));
  for (const parent of new Set([...emptyFolders, ...files.map(({ path }) => dirname(path))])) {
    await mkdir(join(folder, parent), { recursive: true });
  }
  const get = ({ digest, bytes }: Piece, path: string): Promise<void> =>
    downloader.downloadFile({ bucket: null, key: pieceKey(digest) }, bytes, digest, path, signal);
  const isLarge = ({ pieces }: ListedFile): boolean => pieces.length > 1;
  await mapConcurrently(files, async (file) => {
    const [whole] = isLarge(file) ? [] : piecesOf(file);
    const path = join(folder, file.path);
    await (whole === undefined ? writeFile(path, '', { flag: 'wx' }) : get(whole, path));
  });
  const parts = files.filter(isLarge).flatMap((file) => piecesOf(file).map((piece) => ({ piece, path: file.path })));
  const addPart = async ({ piece, path }: (typeof parts)[number], index: number): Promise<void> => {
    const verified = join(scratch, `piece-${index}`);
    // An earlier attempt may have left the file behind.
    await rm(verified, { force: true });
    await get(piece, verified);
    await pipeline(
      createReadStream(verified, { highWaterMark: MIB }),
      createWriteStream(join(folder, path), { flags: 'r+', start: piece.start }),
    );
    await rm(verified);
  };
  await inParallel(parts, addPart, { atOnce: PIECES_AT_ONCE });
  await mapConcurrently(files, async ({ path, modifiedMs, isExecutable }) => {
    await chmod(join(folder, path), isExecutable === true ? 0o755 : 0o644);
    setTime(join(folder, path), modifiedMs * 1_000);
  });
  setFolderTimes(folder, files);
}

/**
 * Downloads and parses the list of files of local data.
 *
 * @throws Damaged if it is missing, invalid, or has another digest
 */
export async function readListing(digest: string, downloader: Downloader, signal: AbortSignal): Promise<LocalListing> {
  const key = listingKey(digest);
  const text = await downloader.readText(key, MAX_LISTING_BYTES, signal);
  if (createHash('sha256').update(text).digest('hex') !== digest) throw new Damaged(`${key} does not match its digest`);
  const listing = parseListing(text);
  if (!listing.ok) throw new Damaged(`${key} is not valid: ${listing.error}`);
  return listing.value;
}
