/**
 * Copies an object within a bucket, so that its bytes never pass through the caller. It needs s3:GetObject for the source
 * and s3:PutObject for the copy.
 *
 * One request can copy 5 GB, but S3 sends nothing while it works, which would pass for a stall. So a large object is
 * copied in the parts of an upload, and gets the same kind of checksum. S3 computes the checksum of a copied part with
 * the algorithm of its upload.
 *
 * @see https://docs.aws.amazon.com/AmazonS3/latest/API/API_UploadPartCopy.html
 */
import { CopyObjectCommand, type S3Client, UploadPartCopyCommand } from '@aws-sdk/client-s3';
import { MIB } from '@synkti/core/units';
import type { ByteRange, ObjectName, UploadedPart } from './object-client.ts';
import { inParallel } from './parallel.ts';

export interface Copy {
  readonly from: string;
  readonly to: string;
  readonly bytes: number;
}

/** The requests of transfer.ts that a copy in parts shares with an upload. */
interface Uploads {
  get(
    from: ObjectName,
    range: ByteRange,
    maxBytes: number,
    signal: AbortSignal,
    onExecutable: () => void,
  ): Promise<unknown>;
  createUpload(key: string, signal: AbortSignal, isExecutable: boolean): Promise<string>;
  completeUpload(key: string, uploadId: string, parts: readonly UploadedPart[], signal: AbortSignal): Promise<void>;
  abortUpload(key: string, uploadId: string, signal: AbortSignal): Promise<void>;
}

const MAX_SINGLE_BYTES = 16 * MIB;
const PARTS_AT_ONCE = 8;
const ABORT_TIMEOUT_MS = 5_000;

export const copySource = (bucket: string, key: string): string =>
  [bucket, ...key.split('/')].map(encodeURIComponent).join('/');

/** Both requests can fail after the status 200. The SDK rejects an error in the body, but not a body that ends early. */
function complete<T extends { readonly ETag?: string | undefined }>(result: T | undefined): T {
  if (result?.ETag !== undefined) return result;
  throw Object.assign(new Error('The response ended before the result of the copy'), { code: 'ECONNRESET' });
}

/** @param ranges the parts of an upload of this size */
export async function copyObject(
  { client, Bucket, transfer }: { readonly client: S3Client; readonly Bucket: string; readonly transfer: Uploads },
  { from, to, bytes }: Copy,
  ranges: readonly ByteRange[],
  signal: AbortSignal,
): Promise<void> {
  const input = { Bucket, Key: to, CopySource: copySource(Bucket, from) };
  const options = { abortSignal: signal };
  if (bytes <= MAX_SINGLE_BYTES) {
    const command = new CopyObjectCommand({ ...input, ChecksumAlgorithm: 'CRC32' });
    complete((await client.send(command, options)).CopyObjectResult);
    return;
  }
  // Unlike a single request, an upload does not take over the metadata of its source.
  let isExecutable = false;
  await transfer.get({ bucket: null, key: from }, { first: 0, last: 0 }, 1, signal, () => {
    isExecutable = true;
  });
  const UploadId = await transfer.createUpload(to, signal, isExecutable);
  try {
    const parts = await inParallel(
      ranges,
      async ({ first, last }, index) => {
        const part = { UploadId, PartNumber: index + 1, CopySourceRange: `bytes=${first}-${last}` };
        const { CopyPartResult } = await client.send(new UploadPartCopyCommand({ ...input, ...part }), options);
        const { ETag = '', ChecksumCRC32 = '' } = complete(CopyPartResult);
        return { number: index + 1, etag: ETag, crc32: ChecksumCRC32 };
      },
      { atOnce: PARTS_AT_ONCE },
    );
    await transfer.completeUpload(to, UploadId, parts, signal);
  } catch (error) {
    // Without the abort, AWS would keep charging for the copied parts.
    await transfer.abortUpload(to, UploadId, AbortSignal.timeout(ABORT_TIMEOUT_MS)).catch(() => {});
    throw error;
  }
}
