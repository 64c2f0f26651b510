import {
  type _Error,
  DeleteObjectsCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  type ListObjectsV2CommandInput,
  ListObjectVersionsCommand,
  type ObjectIdentifier,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3';
import { type CloudCalls, type StoredText, TURN_KEY } from '@synkti/core/cloud/calls';
import { FORMAT } from '@synkti/core/formats';
import { RELEASE_KEY } from '@synkti/core/release/record';
import { INSTANCE_SIZE, REFUSAL_CAUSE, SIZE_KEY } from '@synkti/core/scaling/size';
import { type Field, optional, type Readers, read } from '@synkti/core/spec/field';
import { jsonIn } from '@synkti/core/text/json';
import { type WallMs, wallMs } from '@synkti/core/time';
import type { Handlers, SendOptions } from './calls.ts';
import { type ClientConfig, clientOptions } from './client.ts';
import { classify, isNotFound } from './errors.ts';

/** A slot record has about 300 bytes, and up to 2,500 with a plan that leaves out many pools. */
const MAX_SLOT_RECORD_BYTES = 4_096;
/** A size record has about 200 bytes, and a few more for each removed slot. */
const MAX_SIZE_BYTES = 131_072;
/** A release record has the workloads of seven specs, of at most 8 KiB each, and a few lines of a log. */
const MAX_RELEASE_BYTES = 262_144;

/** `maxSockets` limits the number of simultaneous requests. */
export const s3Options = (config: ClientConfig, maxAttempts: number, maxSockets?: number) =>
  ({
    ...clientOptions(config, maxAttempts, maxSockets),
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  }) as const;

/** Its requests have no timeout, so each needs a signal: see calls.ts. persistent-s3.ts has the alternative. */
export const s3Client = (config: ClientConfig, maxAttempts = 2): S3Client =>
  new S3Client(s3Options(config, maxAttempts));

/** Calls for the cluster's bucket: the records in `slots/`, incident reports, and final logs. */
export function s3Calls(client: () => S3Client) {
  /** The last content of each slot record, so that a write keeps the fields of later releases. */
  const known = new Map<number, { readonly etag: string; readonly fields: object }>();
  return {
    async readSlotRecord({ bucket, slot }, options) {
      const found = await readText(client(), bucket, slotRecordKey(slot), MAX_SLOT_RECORD_BYTES, options);
      if (found === null) return null;
      const { text, etag } = found;
      const fields: object = Object(jsonIn(text));
      known.set(slot, { etag, fields });
      const record = read('slot record', text, (field) => field.fields(SLOT_RECORD));
      // An invalid record is older than every launch attempt, so the next claim replaces it.
      if (!record.ok || record.value.slot !== slot) return { slotLaunch: { slot, generation: 0, attempt: 0 }, etag };
      const { generation, attempt, slot: _, ...rest } = record.value;
      return { slotLaunch: { slot, generation, attempt }, ...rest, etag };
    },

    async writeSlotRecord({ bucket, slot, slotLaunch, etag, claim, launched, isTrial, plan, refusal }, options) {
      const { generation, attempt } = slotLaunch;
      const before = known.get(slot);
      // Fields that were read under another ETag would bring back what a later writer has changed or removed.
      const kept = before?.etag === etag ? before.fields : {};
      const own = { slot, generation, attempt, claim, launched, isTrial, plan, refusal };
      const fields = { ...kept, format: FORMAT.slotRecord, ...own };
      const written = await putText(client(), bucket, slotRecordKey(slot), JSON.stringify(fields), etag, options);
      known.set(slot, { ...written, fields });
      return written;
    },

    readSize: ({ bucket }, options) => readText(client(), bucket, SIZE_KEY, MAX_SIZE_BYTES, options),

    writeSize: ({ bucket, body, etag }, options) => putText(client(), bucket, SIZE_KEY, body, etag, options),

    readRelease: ({ bucket }, options) => readText(client(), bucket, RELEASE_KEY, MAX_RELEASE_BYTES, options),

    readTurn: ({ bucket }, options) => readText(client(), bucket, TURN_KEY, MAX_SLOT_RECORD_BYTES, options),

    writeTurn: ({ bucket, body, etag }, options) => putText(client(), bucket, TURN_KEY, body, etag, options),

    async putObject({ bucket, key, body }, options) {
      await putText(client(), bucket, key, body, undefined, options);
      return null;
    },
  } satisfies Partial<Handlers<CloudCalls>>;
}

/** Returns null if the object does not exist. Fails if it is larger than `maxBytes`. */
export async function readText(
  client: S3Client,
  Bucket: string,
  Key: string,
  maxBytes: number,
  options?: SendOptions,
): Promise<StoredText | null> {
  try {
    const command = new GetObjectCommand({ Bucket, Key });
    const date = captureDate(command);
    const { Body, ETag = '', LastModified } = await client.send(command, options);
    const text = (await readBounded(Body, maxBytes)).toString('utf8');
    const changedMs = wallMs(LastModified?.getTime() ?? 0);
    return { text, etag: ETag, changedMs, ...(Number.isFinite(date()) && { awsNowMs: date() }) };
  } catch (error) {
    if (isNotFound(classify(error))) return null;
    throw error;
  }
}

/** @param etag the object must have this ETag, or must not exist (null). Undefined: there is no condition */
export async function putText(
  client: S3Client,
  Bucket: string,
  Key: string,
  body: string,
  etag: string | null | undefined,
  options?: SendOptions,
): Promise<{ readonly etag: string }> {
  const condition = etag === undefined ? {} : etag === null ? { IfNoneMatch: '*' } : { IfMatch: etag };
  // The SDK takes an empty string for a stream of unknown length, and prints a warning.
  const Body = Buffer.from(body);
  const ContentType = Key.endsWith('.log') ? 'text/plain; charset=utf-8' : 'application/json';
  const { ETag = '' } = await client.send(
    new PutObjectCommand({ Bucket, Key, Body, ContentType, ...condition }),
    options,
  );
  return { etag: ETag };
}

export interface ObjectPage {
  readonly objects: readonly {
    readonly key: string;
    readonly etag: string;
    readonly bytes: number;
    /** By S3's clock, in whole seconds. */
    readonly modifiedMs: WallMs;
  }[];
  readonly more: boolean;
  /** The token of the next page. */
  readonly next: string | undefined;
  /** S3's clock, from its response. NaN: it has no date. */
  readonly nowMs: WallMs;
}

/** S3 returns at most this many keys for one request. */
const PAGE_KEYS = 1_000;
/** With a smaller page of versions, their deletion completes well within the timeout of a call. */
const PAGE_VERSIONS = 500;
const MAX_REQUESTS_PER_PAGE = 1_000;

/**
 * Lists `MaxKeys` objects, by default 1,000, in the order of their keys. The page is shorter only if it is the last one.
 * S3 itself promises less: any of its responses can be short or empty, and still be followed by others.
 */
export async function listPage(
  client: S3Client,
  input: ListObjectsV2CommandInput,
  options?: SendOptions,
): Promise<ObjectPage> {
  const wanted = Math.min(PAGE_KEYS, input.MaxKeys ?? PAGE_KEYS);
  let page = await listOnce(client, input, options);
  for (let requests = 1; page.more; requests++) {
    const { objects, next: ContinuationToken, nowMs } = page;
    if (!ContinuationToken || requests > MAX_REQUESTS_PER_PAGE) {
      throw new Error(`S3 did not finish the listing of s3://${input.Bucket}/${input.Prefix ?? ''}`);
    }
    if (objects.length >= wanted) break;
    const MaxKeys = wanted - objects.length;
    const rest = await listOnce(client, { ...input, StartAfter: undefined, ContinuationToken, MaxKeys }, options);
    // With the time of the first response, no object looks older than it is.
    page = { ...rest, objects: [...objects, ...rest.objects], nowMs };
  }
  return page;
}

async function listOnce(
  client: S3Client,
  input: ListObjectsV2CommandInput,
  options?: SendOptions,
): Promise<ObjectPage> {
  const command = new ListObjectsV2Command(input);
  const date = captureDate(command);
  const { Contents = [], IsTruncated = false, NextContinuationToken: next } = await client.send(command, options);
  const objects = Contents.map(({ Key = '', ETag = '', Size = 0, LastModified }) => {
    const seconds = Math.floor((LastModified?.getTime() ?? 0) / 1_000);
    return { key: Key, etag: ETag, bytes: Size, modifiedMs: wallMs(seconds * 1_000) };
  });
  return { objects, more: IsTruncated, next, nowMs: date() };
}

/** Returns a function that gives the time of the command's response, by S3's clock. It is NaN if that has no date. */
function captureDate(command: GetObjectCommand | ListObjectsV2Command): () => WallMs {
  let date = '';
  (command as GetObjectCommand).middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args);
      date = (result.response as { readonly headers?: Record<string, string> } | undefined)?.headers?.date ?? '';
      return result;
    },
    { step: 'deserialize', priority: 'low' },
  );
  return () => wallMs(Date.parse(date));
}

/** Returns the first versions and delete markers of a bucket. The result is empty only if the bucket is. */
export async function listSomeVersions(client: S3Client, Bucket: string, options?: SendOptions) {
  let from = {};
  for (let requests = 0; requests < MAX_REQUESTS_PER_PAGE; requests++) {
    const page = await client.send(new ListObjectVersionsCommand({ Bucket, MaxKeys: PAGE_VERSIONS, ...from }), options);
    const found = [...(page.Versions ?? []), ...(page.DeleteMarkers ?? [])].flatMap(({ Key, VersionId }) =>
      Key === undefined ? [] : [{ key: Key, versionId: VersionId ?? 'null' }],
    );
    if (found.length > 0 || !page.IsTruncated) return found;
    from = { KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker };
  }
  throw new Error(`S3 did not finish the listing of s3://${Bucket}`);
}

/** Deletes at most 1,000 objects or versions. Missing ones are not an error. */
export async function deleteObjects(
  client: S3Client,
  Bucket: string,
  Objects: ObjectIdentifier[],
  options?: SendOptions,
): Promise<null> {
  if (Objects.length === 0) return null;
  const { Errors } = await client.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects, Quiet: true } }), options);
  // A response with status 200 can contain errors for single keys.
  const first = Errors?.[0];
  if (first !== undefined) throw new NotDeleted(first);
  return null;
}

class NotDeleted extends Error {
  override readonly name = 'NotDeleted';
  readonly code: string;
  constructor({ Code = 'Unknown', Key = 'an object', Message = 'no message' }: _Error) {
    super(`Cannot delete ${Key}: ${Message}`);
    this.code = Code;
  }
}

/** Reads a response body of at most `maxBytes`. It does not rely on the Content-Length header. */
export async function readChunks(body: unknown, maxBytes: number): Promise<Buffer[]> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of (body ?? []) as AsyncIterable<Uint8Array>) {
    size += chunk.length;
    if (size > maxBytes) {
      (body as { destroy?: () => void }).destroy?.();
      throw new TooLong(maxBytes);
    }
    chunks.push(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length));
  }
  return chunks;
}

export const readBounded = async (body: unknown, maxBytes: number): Promise<Buffer> =>
  Buffer.concat(await readChunks(body, maxBytes));

/** The 413 status marks the error as permanent, so callers do not read the object again. */
class TooLong extends Error {
  override readonly name = 'TooLong';
  readonly $metadata = { httpStatusCode: 413 };
  constructor(maxBytes: number) {
    super(`The object is larger than ${maxBytes} bytes`);
  }
}

const time = (field: Field): WallMs => wallMs(count(field));
const count = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);
const text = (field: Field): string => field.text(/^/, 'text');

const names = (field: Field): readonly string[] => field.list(0, 300).map(text);

const PLAN = {
  generation: count,
  attempt: count,
  zones: names,
  without: names,
  types: optional(names),
  isNarrow: (field) => field.boolean(false),
  isSpot: optional((field) => field.boolean(false)),
  diskGiB: optional(count),
} satisfies Readers;

const SIZE_REFUSAL = {
  size: (field) => field.fields(INSTANCE_SIZE),
  atMs: time,
  spot: optional((field) => field.fields(REFUSAL_CAUSE)),
  onDemand: optional((field) => field.fields(REFUSAL_CAUSE)),
} satisfies Readers;

const SLOT_RECORD = {
  isTrial: optional((field) => field.boolean(false)),
  slot: count,
  generation: (field) => field.integer(1, Number.MAX_SAFE_INTEGER),
  attempt: count,
  claim: optional((field) => field.fields({ by: text, atMs: time, searchingSinceMs: optional(time) })),
  launched: optional((field) =>
    field.fields({ instanceId: text, atMs: time, isOnDemand: optional((one) => one.boolean(false)) }),
  ),
  plan: optional((field) => field.fields(PLAN)),
  refusal: optional((field) =>
    field.fields({
      generation: count,
      ...REFUSAL_CAUSE,
      sized: optional((sized) => sized.fields(SIZE_REFUSAL)),
      isSpotOnly: optional((flag) => flag.boolean(false)),
      bestEffortMs: optional(time),
      activeMs: optional(time),
    }),
  ),
} satisfies Readers;

/** S3 key of the slot record. New nodes read it to skip launch attempts that already failed. */
const slotRecordKey = (slot: number): string => `slots/${slot}.json`;
