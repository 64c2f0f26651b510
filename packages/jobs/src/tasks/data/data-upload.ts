/** Brings local data into the bucket, and keeps it there for a retry: see core/tasks/queue/data/local-data.ts. */
import { setMaxListeners } from 'node:events';
import type { S3Client } from '@aws-sdk/client-s3';
import { inParallel } from '@synkti/aws/parallel';
import { renewObject } from '@synkti/aws/renew-object';
import { isAbsent, type QueueStore } from '@synkti/aws/tasks/store';
import { transferWith } from '@synkti/aws/transfer';
import { sumOf } from '@synkti/core/sum';
import { localDataOf } from '@synkti/core/tasks/queue/data/data-urls';
import {
  listingKey,
  PIECES,
  type Piece,
  parseListing,
  pieceKey,
  piecesOf,
} from '@synkti/core/tasks/queue/data/local-data';
import { WORKDIR_RENEWAL_MS } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import { MIB } from '@synkti/core/units';
import { changedError, digestOf, type HashedData, type LocalPiece, readPiece } from './local-data.ts';

export interface DataBucket {
  readonly store: QueueStore;
  readonly client: S3Client;
}

interface UploadOptions {
  readonly signal: AbortSignal;
  /** `total` counts only the bytes that the bucket lacks. */
  readonly onSent?: (bytes: number, total: number) => void;
}

/**
 * The size up to which a piece counts as small. Small pieces wait for the latency of S3. Large ones share the uplink,
 * and each of them is in memory.
 */
const SMALL_BYTES = MIB / 4;
const AT_ONCE = { small: 32, large: 4 } as const;

/**
 * Uploads the pieces that the bucket lacks, and then the listing. Returns how many bytes of files it has sent. If it
 * fails or is canceled, the next upload continues its work.
 */
export async function uploadData(bucket: DataBucket, data: HashedData, options: UploadOptions): Promise<number> {
  const { signal, onSent } = options;
  // Each request adds a listener, and Node.js would report that many as a leak.
  setMaxListeners(0, signal);
  const transfer = transferWith(bucket.client, bucket.store.bucket);
  const missing = await renewPieces(bucket, data.pieces, signal);
  const total = sumOf(missing, ({ bytes }) => bytes);
  let sent = 0;
  const send = async ({ file, start, digest }: LocalPiece): Promise<void> => {
    signal.throwIfAborted();
    const body = await readPiece(file, start);
    // Other content under this key would also fail each later task that has the piece.
    if (digestOf(body) !== digest) throw changedError(file);
    await transfer.put(pieceKey(digest), body, { signal, sha256: digest });
    sent += body.length;
    onSent?.(sent, total);
  };
  const isSmall = ({ bytes }: Piece): boolean => bytes <= SMALL_BYTES;
  await inParallel(missing.filter(isSmall), send, { atOnce: AT_ONCE.small });
  await inParallel(
    missing.filter((piece) => !isSmall(piece)),
    send,
    { atOnce: AT_ONCE.large },
  );
  // The listing comes last, because the reconciler takes a young listing as proof that its pieces need no renewal.
  const key = listingKey(data.sha256);
  const { entries, nowMs } = await bucket.store.list(key);
  if (!entries.some((entry) => entry.key === key && nowMs - entry.modifiedMs < WORKDIR_RENEWAL_MS)) {
    await transfer.put(key, data.listing, { signal, sha256: data.sha256 });
  }
  return total;
}

/**
 * Renews the uploaded data of tasks that run again, because it may be about to expire.
 *
 * @throws UserError if it is incomplete
 */
export async function renewData(bucket: DataBucket, tasks: readonly TaskSpec[], signal: AbortSignal): Promise<void> {
  setMaxListeners(0, signal);
  const users = tasks.flatMap(({ id, data }) =>
    data.flatMap((url) => localDataOf(url) ?? []).map(({ listing, name }) => [listing, { id, name }] as const),
  );
  for (const [digest, { id, name }] of new Map(users)) {
    const key = listingKey(digest);
    const listing = parseListing((await bucket.store.get(key))?.body ?? '');
    if (!listing.ok || (await renewPieces(bucket, listing.value.files.flatMap(piecesOf), signal)).length > 0) {
      throw new UserError(
        `The data ./${name} of task "${id}" has expired, or was deleted. Submit the task again, with another ID.`,
      );
    }
    await renewObject(bucket.client, bucket.store.bucket, key);
  }
}

/** Renews the pieces that are aging, and returns those that the bucket lacks. */
async function renewPieces<P extends Piece>(
  bucket: DataBucket,
  pieces: readonly P[],
  signal: AbortSignal,
): Promise<P[]> {
  const missing = new Map(pieces.map((piece) => [pieceKey(piece.digest), piece]));
  const keys = [...missing.keys()].sort();
  const aging: string[] = [];
  const lookUp = async (range: readonly string[]): Promise<void> => {
    let listedUpTo = '';
    for (const next of range) {
      if (next <= listedUpTo) continue;
      signal.throwIfAborted();
      // A page starts at the next piece, so the pieces of other data cost at most one request for each of these.
      const page = await bucket.store.listSome(next.slice(0, PIECES.length + 1), {
        pages: 1,
        after: next.slice(0, -1),
      });
      for (const { key, bytes, modifiedMs } of page.entries) {
        if (missing.get(key)?.bytes !== bytes) continue;
        if (page.nowMs - modifiedMs >= WORKDIR_RENEWAL_MS) aging.push(key);
        else missing.delete(key);
      }
      if (!page.more) return;
      listedUpTo = page.entries.at(-1)?.key ?? next;
    }
  };
  await inParallel(
    [...'0123456789abcdef'].map((digit) => keys.filter((key) => key[PIECES.length] === digit)),
    lookUp,
  );
  const renew = async (key: string): Promise<void> => {
    try {
      await renewObject(bucket.client, bucket.store.bucket, key, { abortSignal: signal });
      missing.delete(key);
    } catch (error) {
      // The lifecycle rule may have deleted the piece since it was listed.
      if (!(await isAbsent(bucket.client, bucket.store.bucket, key, error))) throw error;
    }
  };
  await inParallel(aging, renew, { atOnce: AT_ONCE.small });
  return [...missing.values()];
}
