/** Downloads single objects of any size to files, and compares files with objects. Memory use does not grow with them. */
import { chmodSync, createReadStream, statSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { GetObjectCommand, HeadObjectCommand, type S3Client } from '@aws-sdk/client-s3';
import { consistsOf } from '@synkti/aws/chunk-digests';
import { AwsFailure } from '@synkti/aws/explain';
import { EXECUTABLE } from '@synkti/aws/object-client';
import { inParallel } from '@synkti/aws/parallel';
import { isAbsent } from '@synkti/aws/tasks/store';
import { partBytes, rangesOf } from '@synkti/aws/transfer';
import { show } from '@synkti/core/text/format';
import { MIB } from '@synkti/core/units';
import { ObjectGone, type RemoteFile } from './remote-files.ts';

export interface ObjectSource {
  readonly client: S3Client;
  readonly bucket: string;
  readonly signal: AbortSignal;
}

/** Larger objects are downloaded in parallel ranges of this size. */
export const RANGE_BYTES = 16 * MIB;
export const RANGES_AT_ONCE = 8;
const READ_BYTES = MIB;

/**
 * Downloads a remote file to `path`, which must not exist yet, verifies it, and restores its executable bit.
 *
 * @throws ObjectGone, AwsFailure if the file differs from its checksum
 */
export async function downloadObject(
  source: ObjectSource,
  file: RemoteFile,
  path: string,
  onBytes: (bytes: number) => void,
): Promise<void> {
  const handle = await open(path, 'wx', (file.mode ?? 0o666) | 0o600);
  try {
    await inParallel(rangesToDownload(file), (part) => downloadRange(source, part, handle, onBytes), {
      atOnce: RANGES_AT_ONCE,
    });
  } finally {
    await handle.close();
  }
  const { isEqual, isExecutable } = await compareWithObject(source, file, path);
  if (isEqual === false) {
    const name = file.chunks === undefined ? `s3://${source.bucket}/${file.key}` : show(file.path);
    throw new AwsFailure(
      `The download of ${name} does not match its checksum. If that happens again, the file is damaged in the bucket.`,
    );
  }
  if (isExecutable) makeExecutable(path);
}

/** Lets everyone who may read a file run it, so that the umask decides, as for a new program. */
export function makeExecutable(path: string): void {
  const mode = statSync(path).mode & 0o777;
  chmodSync(path, mode | ((mode & 0o444) >> 2));
}

/** A range of an object, and its position in the file. */
interface ObjectRange {
  readonly key: string;
  readonly offset: number;
  readonly position: number;
  bytes: number;
}

/** Joins the chunks that follow each other in a pack, and splits large objects. */
function rangesToDownload(file: RemoteFile): ObjectRange[] {
  const runs: ObjectRange[] = [];
  let position = 0;
  for (const { pack, offset, bytes } of file.chunks ?? [{ pack: file, offset: 0, bytes: file.bytes }]) {
    const last = runs.at(-1);
    if (last?.key === pack.key && last.offset + last.bytes === offset) last.bytes += bytes;
    else runs.push({ key: pack.key, offset, position, bytes });
    position += bytes;
  }
  return runs.flatMap(({ key, offset, position, bytes }) =>
    rangesOf(bytes, RANGE_BYTES).map(({ first, last }) => ({
      key,
      offset: offset + first,
      position: position + first,
      bytes: last + 1 - first,
    })),
  );
}

/**
 * Downloads one range into its position in the file. After a lost connection, the client continues with the next byte:
 * see aws/persistent-s3.ts.
 */
async function downloadRange(
  source: ObjectSource,
  { key, offset, position, bytes }: ObjectRange,
  handle: FileHandle,
  onBytes: (bytes: number) => void,
): Promise<void> {
  const { client, bucket, signal } = source;
  const command = new GetObjectCommand({ Bucket: bucket, Key: key, Range: `bytes=${offset}-${offset + bytes - 1}` });
  const { Body } = await client.send(command, { abortSignal: signal }).catch(explainAbsence(source, key));
  let at = position;
  for await (const chunk of Body as AsyncIterable<Buffer>) {
    // If the disk is nearly full, a write can be short, and only the next one fails.
    for (let done = 0; done < chunk.length;) {
      done += (await handle.write(chunk, done, chunk.length - done, at + done)).bytesWritten;
    }
    at += chunk.length;
    onBytes(chunk.length);
  }
  if (at < position + bytes) throw new AwsFailure(`Cannot download s3://${bucket}/${key}: the response was too short.`);
}

interface Comparison {
  /** Null: the object has no known checksum. */
  readonly isEqual: boolean | null;
  /** True for an output file that had the executable bit. The files of a checkpoint have their own modes. */
  readonly isExecutable: boolean;
}

/** Compares a file of the right size with the checksum of the object. */
export async function compareWithObject(source: ObjectSource, file: RemoteFile, path: string): Promise<Comparison> {
  const { client, bucket, signal } = source;
  if (file.chunks !== undefined) {
    return { isEqual: await consistsOf(readChunks(path, signal), file.chunks), isExecutable: false };
  }
  const command = new HeadObjectCommand({ Bucket: bucket, Key: file.key, ChecksumMode: 'ENABLED' });
  const head = await client.send(command, { abortSignal: signal }).catch(explainAbsence(source, file.key));
  const isEqual = await hasChecksum(head.ChecksumCRC32, file, path, signal);
  return { isEqual, isExecutable: head.Metadata?.[EXECUTABLE] === 'true' };
}

/**
 * Tells whether a local file has this CRC32 checksum of S3. Returns null if there is none, or if the sizes of its parts
 * are unknown.
 */
async function hasChecksum(
  checksum: string | undefined,
  file: RemoteFile,
  path: string,
  signal: AbortSignal,
): Promise<boolean | null> {
  const [expected, parts] = checksum?.split('-') ?? [];
  if (expected === undefined) return null;
  if (parts === undefined) return (await crc32Of(readChunks(path, signal))).toString('base64') === expected;
  // The checksum of a multipart upload is that of the checksums of its parts.
  const size = partBytes(file.bytes);
  if (Math.ceil(file.bytes / size) !== Number(parts)) return null;
  const checksums: Buffer[] = [];
  for (let start = 0; start < file.bytes; start += size) {
    checksums.push(await crc32Of(readChunks(path, signal, { start, end: start + size - 1 })));
  }
  return (await crc32Of(checksums)).toString('base64') === expected;
}

const readChunks = (path: string, signal: AbortSignal, range: object = {}): AsyncIterable<Buffer> =>
  createReadStream(path, { highWaterMark: READ_BYTES, signal, ...range });

/** Returns the CRC32 of the chunks as four bytes in big-endian order, as S3 does. */
async function crc32Of(chunks: AsyncIterable<Buffer> | Iterable<Buffer>): Promise<Buffer> {
  let value = 0;
  for await (const chunk of chunks) value = crc32(chunk, value);
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** Returns an error handler that throws ObjectGone if the object is missing, and rethrows any other error. */
const explainAbsence =
  ({ client, bucket }: ObjectSource, key: string) =>
  async (error: unknown): Promise<never> => {
    throw (await isAbsent(client, bucket, key, error)) ? new ObjectGone(bucket, key) : error;
  };
