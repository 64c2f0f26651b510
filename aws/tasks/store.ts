/**
 * Access to the queue in the cluster's bucket for users. It throws the errors of the SDK, so that the session can
 * explain them. A failed condition or a missing object is a result, not an error.
 */
import {
  DeleteObjectsCommand,
  GetObjectCommand,
  type GetObjectCommandOutput,
  type ListObjectsV2CommandInput,
  PutObjectCommand,
  type S3Client,
  type S3ServiceException,
} from '@aws-sdk/client-s3';
import type { StoredObject, StoreEntry, StoreListing } from '@synkti/core/cloud/store-calls';
import { SUBMITTED } from '@synkti/core/tasks/queue/keys';
import { type WallMs, wallMs } from '@synkti/core/time';
import { MIB } from '@synkti/core/units';
import { classify, isConflict, isNotFound } from '../errors.ts';
import { AwsFailure } from '../explain.ts';
import { listPage, readBounded } from '../s3.ts';
import { quickCreator } from './quick-create.ts';

export interface QueueStore {
  readonly bucket: string;
  /** All keys under a prefix, in order. */
  list(prefix: string): Promise<Listing>;
  /** Lists the first keys, or the first keys after `after`. */
  listSome(prefix: string, bound: ListBound): Promise<StoreListing>;
  /** Returns null if the object does not exist. */
  get(key: string): Promise<StoredObject | null>;
  /** Creates the object. Returns false if it already exists with another body. */
  create(key: string, body: string, guard?: WriteGuard): Promise<boolean>;
  /** Replaces the object if it has this ETag. Returns false if it has changed. */
  replace(key: string, body: string, etag: string, guard?: WriteGuard): Promise<boolean>;
  /** Wakes idle nodes, and starts a cluster that has none. Without an answer, they find the tasks a little later. */
  announce(): Promise<void>;
  /** Succeeds also if an object does not exist. */
  remove(keys: readonly string[]): Promise<void>;
  /** Streams the whole object, or a range of it. Returns false if it does not exist. */
  copy(key: string, write: (chunk: Uint8Array) => Promise<void>, range?: ByteRange): Promise<boolean>;
}

/** This runs before each attempt of the SDK, which may come long after the call. It prevents the write by throwing. */
type WriteGuard = () => Promise<void>;

/** `end` is exclusive. */
export interface ByteRange {
  readonly start: number;
  readonly end: number;
}

/** Leases expire according to `nowMs`, the time of S3. */
type Listing = Omit<StoreListing, 'more'>;

export interface ListBound {
  /** Maximum number of requests. Each returns 1,000 keys. */
  readonly pages: number;
  /** Default: from the first key. */
  readonly after?: string | undefined;
}

/** Number of keys on a page of ListObjectsV2, and the maximum number of pages. */
const PAGE_KEYS = 1_000;
const MAX_PAGES = 1_000;
/** Journals contain several records. */
const MAX_BODY_BYTES = 64 * MIB;
const DELETES = 1_000;

export function queueStore(client: S3Client, bucket: string, pageKeys = PAGE_KEYS): QueueStore {
  const quick = quickCreator(client);

  async function listSome(prefix: string, { pages, after }: ListBound): Promise<StoreListing> {
    const entries: StoreEntry[] = [];
    let firstMs: WallMs | undefined;
    let from: Pick<ListObjectsV2CommandInput, 'StartAfter' | 'ContinuationToken'> = { StartAfter: after };
    for (let n = 1; ; n++) {
      const input = { Bucket: bucket, Prefix: prefix, MaxKeys: pageKeys, ...from };
      const { objects, nowMs, more, next } = await listPage(client, input);
      from = { ContinuationToken: next };
      entries.push(...objects);
      firstMs ??= Number.isNaN(nowMs) ? wallMs(Date.now()) : nowMs;
      if (!more || n === pages) return { entries, nowMs: firstMs, more };
    }
  }

  async function list(prefix: string): Promise<Listing> {
    const { entries, nowMs, more } = await listSome(prefix, { pages: MAX_PAGES });
    if (more) throw new AwsFailure(`s3://${bucket}/${prefix} contains more than ${MAX_PAGES * pageKeys} objects.`);
    return { entries, nowMs };
  }

  async function open(key: string, range?: ByteRange, isRetry = false): Promise<GetObjectCommandOutput | null> {
    const part = range && { Range: `bytes=${range.start}-${range.end - 1}` };
    try {
      return await client.send(new GetObjectCommand({ Bucket: bucket, Key: key, ...part }));
    } catch (error) {
      if (await isAbsent(client, bucket, key, error)) return null;
      // The object may have been created just after the 403 that stood for its absence.
      if (isForbidden(error) && !isRetry) return open(key, range, true);
      throw error;
    }
  }

  async function get(key: string): Promise<StoredObject | null> {
    const answer = await open(key);
    if (answer === null) return null;
    const body = await readBounded(answer.Body, MAX_BODY_BYTES);
    return { body: body.toString('utf8'), etag: answer.ETag ?? '' };
  }

  /** The SDK retries a write without a response, so the object may already exist. In this case, compare its body. */
  async function put(key: string, body: string, condition: object, guard?: WriteGuard): Promise<boolean> {
    const ContentType = 'application/json';
    const command = new PutObjectCommand({ Bucket: bucket, Key: key, Body: body, ContentType, ...condition });
    if ('IfNoneMatch' in condition) quick.learn(command, key);
    if (guard !== undefined) {
      command.middlewareStack.add((next) => (args) => guard().then(() => next(args)), {
        step: 'finalizeRequest',
        priority: 'low',
      });
    }
    try {
      await client.send(command);
      return true;
    } catch (error) {
      const found = classify(error);
      if (!isConflict(found) && !isNotFound(found)) throw error;
      if (found.code === 'NoSuchBucket') throw error;
      return (await get(key))?.body === body;
    }
  }

  return {
    bucket,
    list,
    listSome,
    get,
    create: async (key, body, guard) => (await quick.create(key, body)) || put(key, body, { IfNoneMatch: '*' }, guard),
    replace: (key, body, etag, guard) => put(key, body, { IfMatch: etag }, guard),

    async announce() {
      const put = new PutObjectCommand({ Bucket: bucket, Key: SUBMITTED, Body: crypto.randomUUID() });
      await client.send(put).catch(() => undefined);
    },

    remove: (keys) => remove(client, bucket, keys),

    async copy(key, write, range) {
      const answer = await open(key, range);
      if (answer === null) return false;
      for await (const chunk of (answer.Body ?? []) as AsyncIterable<Uint8Array>) await write(chunk);
      return true;
    },
  };
}

/**
 * Returns true if a request failed because its object does not exist. Without permission to list the prefix, S3 returns
 * 403 for missing objects instead of 404. IAM evaluates a request for a single key without a prefix.
 */
export async function isAbsent(client: S3Client, bucket: string, key: string, error: unknown): Promise<boolean> {
  if (isNotFound(classify(error))) return true;
  if (!isForbidden(error)) return false;
  const { objects } = await listPage(client, { Bucket: bucket, Prefix: key, MaxKeys: 1 });
  return objects[0]?.key !== key;
}

/** The response to a HEAD request has no body with a code. */
export const isForbidden = (error: unknown): boolean =>
  (error as Partial<S3ServiceException> | null)?.$metadata?.httpStatusCode === 403;

async function remove(client: S3Client, bucket: string, keys: readonly string[]): Promise<void> {
  for (let at = 0; at < keys.length; at += DELETES) {
    const Objects = keys.slice(at, at + DELETES).map((Key) => ({ Key }));
    const { Errors } = await client.send(
      new DeleteObjectsCommand({ Bucket: bucket, Delete: { Objects, Quiet: true } }),
    );
    const refused = Errors?.[0];
    if (refused !== undefined) {
      throw new AwsFailure(
        `s3:DeleteObject failed on arn:aws:s3:::${bucket}/${refused.Key}: ${refused.Message} (${refused.Code}).`,
        { cause: refused },
      );
    }
  }
}

/**
 * Returns the ETag of an object, or null if it does not exist. For a role that may list only `tasks/`, a read of a missing
 * object is a denied request, so code that expects the object to be missing calls this first.
 */
export async function etagOf(store: QueueStore, key: string): Promise<string | null> {
  return (await store.list(key)).entries.find((entry) => entry.key === key)?.etag ?? null;
}
