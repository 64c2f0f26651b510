import { crc32 } from 'node:zlib';
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  GetObjectCommand,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import { MIB } from '@synkti/core/units';
import type { ClientConfig } from './client.ts';
import { type Copy, copyObject } from './copy-object.ts';
import { classify } from './errors.ts';
import { type ByteRange, crc32Text, EXECUTABLE, type ObjectName, type UploadedPart } from './object-client.ts';
import { PersistentS3Client } from './persistent-s3.ts';
import { NODE_RETRIES, type RetryPolicy } from './retry.ts';
import { deleteObjects, listPage, type ObjectPage, readChunks, s3Options } from './s3.ts';

export type { ByteRange, ObjectName, UploadedPart };

/**
 * Transfers checkpoints and data of any size in single requests. S3 verifies a checksum for each request. The caller
 * controls concurrency and part size, and the client repeats failed requests. Rejects with the SDK's errors.
 */
export interface Transfer {
  /** The policy for the requests that callers send in another way. */
  readonly retryPolicy: RetryPolicy;
  put(key: string, body: Buffer, options: PutOptions): Promise<void>;
  createUpload(key: string, signal: AbortSignal, isExecutable?: boolean): Promise<string>;
  putPart(key: string, uploadId: string, number: number, body: Buffer, signal: AbortSignal): Promise<UploadedPart>;
  completeUpload(key: string, uploadId: string, parts: readonly UploadedPart[], signal: AbortSignal): Promise<void>;
  abortUpload(key: string, uploadId: string, signal: AbortSignal): Promise<void>;
  /**
   * Reads the bytes from `first` to `last`, inclusive. Without a range, reads the whole object. Returns the chunks as
   * they arrived, because a copy into one buffer slows down large downloads. If the object is executable, it calls
   * `onExecutable`.
   */
  get(
    from: ObjectName,
    range: ByteRange | null,
    maxBytes: number,
    signal: AbortSignal,
    onExecutable?: () => void,
  ): Promise<Buffer[]>;
  /** Copies an object of any size within the bucket. */
  copy(copy: Copy, signal: AbortSignal): Promise<void>;
  /** Deletes at most 1,000 keys. Missing keys are not an error. */
  remove(keys: readonly string[], signal: AbortSignal): Promise<void>;
  /** Lists at most 1,000 objects of a bucket in any Region, or of the client's own for null. `token` is `next` of the previous page. */
  list(bucket: string | null, prefix: string, token: string | null, signal: AbortSignal): Promise<RegionalPage>;
  /** Closes idle sockets. */
  close(): void;
}

export interface RegionalPage extends ObjectPage {
  /** The Region of the bucket, if it is not the client's own. Reads of the objects must name it. */
  readonly region?: string | undefined;
}

export interface PutOptions {
  readonly signal: AbortSignal;
  /** The SHA-256 digest in hexadecimal. If it is present, the SDK does not hash the body again for its signature. */
  readonly sha256?: string;
  readonly contentType?: string;
  readonly isExecutable?: boolean | undefined;
  /** If this is true, the request fails with a conflict if the object exists. */
  readonly isNew?: boolean;
}

/** S3 allows 10,000 parts of at least 5 MiB. */
const PART_BYTES = 8 * MIB;
const MAX_PARTS = 10_000;

/** The size of the parts in which nodes upload a large file. Clients need it to verify the checksum of the object. */
export const partBytes = (bytes: number): number => Math.max(PART_BYTES, Math.ceil(bytes / MAX_PARTS));

/** Divides an object into ranges of `size` bytes. The last one can be shorter. */
export const rangesOf = (bytes: number, size: number): ByteRange[] =>
  Array.from({ length: Math.ceil(bytes / size) }, (_, index) => ({
    first: index * size,
    last: Math.min(bytes, (index + 1) * size) - 1,
  }));

/** The limit for simultaneous requests. */
const MAX_SOCKETS = 32;

export function createTransfer(config: ClientConfig & { readonly bucket: string }, policy = NODE_RETRIES): Transfer {
  const clients = new Map<string, S3Client>();
  function clientIn(region = config.region): S3Client {
    const client =
      clients.get(region) ?? new PersistentS3Client(s3Options({ ...config, region }, 1, MAX_SOCKETS), policy);
    clients.set(region, client);
    return client;
  }
  return {
    ...transferWith(clientIn(), config.bucket, clientIn),
    retryPolicy: policy,
    close() {
      for (const client of clients.values()) client.destroy();
    },
  };
}

/** @param clientIn returns the client for a Region, by default `client`. Without it, no other Region can be read */
export function transferWith(
  client: S3Client,
  Bucket: string,
  clientIn = (_region?: string): S3Client => client,
): Transfer {
  const regionByBucket = new Map<string, string>();
  const transfer: Transfer = {
    retryPolicy: NODE_RETRIES,

    async put(key, body, { signal, sha256, isExecutable, isNew, contentType = 'application/octet-stream' }) {
      const command = new PutObjectCommand({
        Bucket,
        Key: key,
        Body: body,
        ContentType: contentType,
        ChecksumCRC32: crc32Of(body),
        ...(isNew && { IfNoneMatch: '*' }),
        ...metadataOf(isExecutable),
      });
      if (sha256 !== undefined) payloadDigest(command, sha256);
      await client.send(command, { abortSignal: signal });
    },

    async createUpload(key, signal, isExecutable) {
      const command = new CreateMultipartUploadCommand({
        Bucket,
        Key: key,
        ChecksumAlgorithm: 'CRC32',
        ContentType: 'application/octet-stream',
        ...metadataOf(isExecutable),
      });
      const { UploadId } = await client.send(command, { abortSignal: signal });
      if (UploadId === undefined) throw new Error(`S3 returned no ID for the upload of ${key}`);
      return UploadId;
    },

    async putPart(key, uploadId, number, body, signal) {
      const crc = crc32Of(body);
      const command = new UploadPartCommand({
        Bucket,
        Key: key,
        UploadId: uploadId,
        PartNumber: number,
        Body: body,
        ChecksumCRC32: crc,
      });
      // S3 verifies the signed checksum, so a digest of the body is unnecessary.
      payloadDigest(command, 'UNSIGNED-PAYLOAD');
      const { ETag } = await client.send(command, { abortSignal: signal });
      return { number, etag: ETag ?? '', crc32: crc };
    },

    async completeUpload(key, uploadId, parts, signal) {
      const Parts = parts.map(({ number, etag, crc32: crc }) => ({
        PartNumber: number,
        ETag: etag,
        ChecksumCRC32: crc,
      }));
      const input = { Bucket, Key: key, UploadId: uploadId, MultipartUpload: { Parts } };
      try {
        await client.send(new CompleteMultipartUploadCommand(input), { abortSignal: signal });
      } catch (error) {
        if (classify(error).code !== 'NoSuchUpload') throw error;
        // An earlier attempt may have completed the upload and lost its response. If so, the first byte can be read.
        const command = new GetObjectCommand({ Bucket, Key: key, Range: 'bytes=0-0' });
        await readChunks((await client.send(command, { abortSignal: signal })).Body, 1);
      }
    },

    async abortUpload(key, uploadId, signal) {
      const command = new AbortMultipartUploadCommand({ Bucket, Key: key, UploadId: uploadId });
      await client.send(command, { abortSignal: signal });
    },

    async get({ bucket, key, region, etag }, range, maxBytes, signal, onExecutable) {
      const Range = range === null ? {} : { Range: `bytes=${range.first}-${range.last}` };
      const command = new GetObjectCommand({ Bucket: bucket ?? Bucket, Key: key, IfMatch: etag, ...Range });
      const { Body, Metadata } = await clientIn(region).send(command, { abortSignal: signal });
      if (Metadata?.[EXECUTABLE] === 'true') onExecutable?.();
      return readChunks(Body, maxBytes);
    },

    copy: (copy, signal) =>
      copyObject({ client, Bucket, transfer }, copy, rangesOf(copy.bytes, partBytes(copy.bytes)), signal),

    async remove(keys, abortSignal) {
      const objects = keys.map((Key) => ({ Key }));
      await deleteObjects(client, Bucket, objects, { abortSignal });
    },

    async list(name, prefix, token, abortSignal) {
      const bucket = name ?? Bucket;
      const input = { Bucket: bucket, Prefix: prefix, ContinuationToken: token ?? undefined };
      const listIn = async (region?: string) => ({
        ...(await listPage(clientIn(region), input, { abortSignal })),
        region,
      });
      const assumed = regionByBucket.get(bucket);
      try {
        return await listIn(assumed);
      } catch (error) {
        const actual = bucketRegionIn(error);
        if (actual === null || actual === (assumed ?? (await client.config.region()))) throw error;
        regionByBucket.set(bucket, actual);
        return listIn(actual);
      }
    },

    close: () => client.destroy(),
  };
  return transfer;
}

/** S3 names the Region of a bucket in a header when it refuses a request that was sent to another one. */
export function bucketRegionIn(error: unknown): string | null {
  const { $response } = Object(error) as { readonly $response?: { readonly headers?: Record<string, string> } };
  const region = $response?.headers?.['x-amz-bucket-region'] ?? '';
  return /^[a-z]+(-[a-z]+)+-\d+$/.test(region) ? region : null;
}

/** Sets the payload digest of the signature, so that the SDK does not compute it. */
function payloadDigest(command: PutObjectCommand | UploadPartCommand, digest: string): void {
  const { middlewareStack } = command as { middlewareStack: Pick<PutObjectCommand['middlewareStack'], 'add'> };
  middlewareStack.add(
    (next) => (args) => {
      (args.request as { headers: Record<string, string> }).headers['x-amz-content-sha256'] = digest;
      return next(args);
    },
    { step: 'build' },
  );
}

const metadataOf = (isExecutable = false) => (isExecutable ? { Metadata: { [EXECUTABLE]: 'true' } } : {});

const crc32Of = (body: Buffer): string => crc32Text(crc32(body));
