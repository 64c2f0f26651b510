import { createHash } from 'node:crypto';
import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { classify } from '../../aws/errors.js';
import { partBytes, type Transfer, type UploadedPart } from '../../aws/transfer.js';
import { openRegular } from './open-folder.js';
import { type BandwidthMeter, eachOf, RequestLimit, withDeadline } from './requests.js';
import { type FileView, sameFile, viewOf } from './scan.js';

/** A file in a snapshot, with the path of its content. */
interface SourceFile extends FileView {
  readonly source: string;
}

interface UploadTarget {
  readonly keyOf: (sha256: string) => string;
  /** The content is in the bucket, or another upload is in progress. */
  readonly has: (sha256: string) => boolean;
  readonly signal: AbortSignal;
}

/** Larger files have several parts. A lost connection then costs one part, and parallel connections are faster. */
const WHOLE_BYTES = 16 * 1_048_576;
/**
 * Files up to this size are read synchronously: they are usually in memory, and asynchronous steps would take longer
 * than the read. A disk with 125 MB/s would block the agent for 8 ms.
 */
const SMALL_BYTES = 1_048_576;
const READ_BYTES = 1_048_576;
const ABORT_TIMEOUT_MS = 5_000;

export class FileChanged extends Error {
  override readonly name = 'FileChanged';
  constructor(path: string) {
    super(`${path} changed during the upload`);
  }
}

export type Uploader = ReturnType<typeof createUploader>;

/**
 * Uploads file contents to the bucket under their digest. All uploads of a node share a memory limit. Files over {@link
 * WHOLE_BYTES} are uploaded in parallel parts.
 */
export function createUploader(transfer: Transfer, meter: BandwidthMeter) {
  const limit = new RequestLimit();

  async function whole(file: SourceFile, target: UploadTarget): Promise<string> {
    return limit.run(file.bytes, async () => {
      const body =
        file.bytes <= SMALL_BYTES
          ? readSmall(file)
          : await opened(file, (handle) => readAt(handle, file, 0, file.bytes));
      const sha256 = createHash('sha256').update(body).digest('hex');
      if (target.has(sha256)) return sha256;
      target.signal.throwIfAborted();
      await meter.during(body.length, () =>
        transfer.put(target.keyOf(sha256), body, { sha256, signal: target.signal }),
      );
      return sha256;
    });
  }

  async function inParts(file: SourceFile, handle: FileHandle, target: UploadTarget): Promise<string> {
    const sha256 = await digestOf(handle, file.bytes, target.signal);
    if (sha256 === null) throw new FileChanged(file.path);
    await unchanged(handle, file);
    if (target.has(sha256)) return sha256;
    const key = target.keyOf(sha256);
    const id = await transfer.createUpload(key, target.signal);
    try {
      const size = partBytes(file.bytes);
      const numbers = Array.from({ length: Math.ceil(file.bytes / size) }, (_, at) => at + 1);
      const parts = await eachOf(numbers, (number) => {
        const from = (number - 1) * size;
        const length = Math.min(size, file.bytes - from);
        return limit.run(length, async () => {
          target.signal.throwIfAborted();
          const body = await readAt(handle, file, from, length);
          return meter.during(length, () => transfer.putPart(key, id, number, body, target.signal));
        });
      });
      await complete(key, id, parts, target.signal);
      return sha256;
    } catch (error) {
      // AWS would charge for the uploaded parts indefinitely.
      await withDeadline(ABORT_TIMEOUT_MS, null, (signal) => transfer.abortUpload(key, id, signal)).catch(() => {});
      throw error;
    }
  }

  /** The upload does not exist if a previous attempt completed it but its answer was lost. */
  async function complete(
    key: string,
    id: string,
    uploaded: readonly UploadedPart[],
    signal: AbortSignal,
  ): Promise<void> {
    try {
      await transfer.completeUpload(key, id, uploaded, signal);
    } catch (error) {
      if (classify(error).code !== 'NoSuchUpload') throw error;
      await transfer.get({ bucket: null, key }, { first: 0, last: 0 }, 1, signal);
    }
  }

  return {
    /**
     * Returns the digest of a file, and uploads the content unless `has` returns true. Rejects with {@link FileChanged}
     * if the file differs from the snapshot.
     */
    async upload(file: SourceFile, target: UploadTarget): Promise<string> {
      if (file.bytes <= WHOLE_BYTES) return whole(file, target);
      return opened(file, (handle) => inParts(file, handle, target));
    },

    putJson(key: string, text: string, signal: AbortSignal): Promise<void> {
      const body = Buffer.from(text);
      return limit.run(body.length, () => transfer.put(key, body, { contentType: 'application/json', signal }));
    },
  };
}

async function opened<T>(file: SourceFile, act: (handle: FileHandle) => Promise<T>): Promise<T> {
  const handle = await openRegular(file.source);
  try {
    return await act(handle);
  } finally {
    await handle.close();
  }
}

function readSmall(file: SourceFile): Buffer {
  const fd = openSync(file.source, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    const body = Buffer.allocUnsafe(file.bytes);
    for (let at = 0; at < body.length; ) {
      const count = readSync(fd, body, at, body.length - at, at);
      if (count === 0) throw new FileChanged(file.path);
      at += count;
    }
    if (!sameFile(viewOf(file.path, fstatSync(fd, { bigint: true })), file)) throw new FileChanged(file.path);
    return body;
  } finally {
    closeSync(fd);
  }
}

/** Returns the digest of the first bytes of a file. Null: the file is shorter. */
export async function digestOf(handle: FileHandle, bytes: number, signal: AbortSignal): Promise<string | null> {
  const hash = createHash('sha256');
  const buffer = Buffer.allocUnsafe(READ_BYTES);
  for (let at = 0; at < bytes; ) {
    signal.throwIfAborted();
    const { bytesRead } = await handle.read(buffer, 0, Math.min(buffer.length, bytes - at), at);
    if (bytesRead === 0) return null;
    hash.update(buffer.subarray(0, bytesRead));
    at += bytesRead;
  }
  return hash.digest('hex');
}

async function readAt(handle: FileHandle, file: FileView, from: number, length: number): Promise<Buffer> {
  const body = Buffer.allocUnsafe(length);
  for (let at = 0; at < length; ) {
    const { bytesRead } = await handle.read(body, at, length - at, from + at);
    if (bytesRead === 0) throw new FileChanged(file.path);
    at += bytesRead;
  }
  await unchanged(handle, file);
  return body;
}

async function unchanged(handle: FileHandle, file: FileView): Promise<void> {
  if (!sameFile(viewOf(file.path, await handle.stat({ bigint: true })), file)) throw new FileChanged(file.path);
}
