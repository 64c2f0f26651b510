import { randomUUID } from 'node:crypto';
import { closeSync, createReadStream, mkdirSync, openSync } from 'node:fs';
import { readFile, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';

/** Data in memory or in a file, with a reference count. */
export interface Blob {
  readonly size: number;
  readonly data: Buffer | null;
  readonly path: string | null;
  users: number;
}

/** Stores data in memory up to a limit. Large data, and data beyond the limit, is stored in files. */
export class BlobStore {
  readonly #directory: string;
  readonly #memoryBytes: number;
  readonly #inlineBytes: number;
  readonly #isDurable: boolean;
  #used = 0;
  #made = false;

  /** `directory` is created on demand. If the store is durable, the data in memory has a file too. */
  constructor(directory: string, memoryBytes: number, inlineBytes: number, isDurable = false) {
    this.#isDurable = isDurable;
    this.#directory = directory;
    this.#memoryBytes = memoryBytes;
    this.#inlineBytes = inlineBytes;
  }

  /** Stores data with one reference. Rejects with the system's error, such as `ENOSPC`. */
  async put(data: Buffer): Promise<Blob> {
    const isInline = data.length <= this.#inlineBytes && this.#used + data.length <= this.#memoryBytes;
    const path = isInline && !this.#isDurable ? null : await this.#write(data);
    if (isInline) this.#used += data.length;
    // Copy the data, because the request's buffer may be a small part of a large one.
    return { size: data.length, data: isInline ? Buffer.from(data) : null, path, users: 1 };
  }

  async #write(data: Buffer): Promise<string> {
    if (!this.#made) mkdirSync(this.#directory, { recursive: true });
    this.#made = true;
    const path = join(this.#directory, randomUUID());
    await writeFile(path, data);
    return path;
  }

  retain(blobs: readonly Blob[]): void {
    for (const blob of blobs) blob.users++;
  }

  release(blobs: readonly Blob[]): void {
    for (const blob of blobs) {
      if (--blob.users > 0) continue;
      if (blob.data !== null) this.#used -= blob.size;
      // Active readers keep the file open.
      if (blob.path !== null) unlink(blob.path).catch(() => {});
    }
  }
}

export const sizeOf = (blobs: readonly Blob[]): number => blobs.reduce((sum, blob) => sum + blob.size, 0);

/** Reads bytes `first` to `last` (inclusive) of consecutive blobs. Opens all files immediately. */
export function readBlobs(blobs: readonly Blob[], first: number, last: number): Buffer | Readable {
  const pieces: (Buffer | { fd: number; start: number; end: number })[] = [];
  let offset = 0;
  for (const blob of blobs) {
    const start = Math.max(0, first - offset);
    const end = Math.min(blob.size - 1, last - offset);
    offset += blob.size;
    if (start > end) continue;
    if (blob.data !== null) pieces.push(blob.data.subarray(start, end + 1));
    else if (blob.path !== null) pieces.push({ fd: openSync(blob.path, 'r'), start, end });
  }
  if (pieces.every((piece) => Buffer.isBuffer(piece))) return Buffer.concat(pieces);
  const open = new Set(pieces.flatMap((piece) => (Buffer.isBuffer(piece) ? [] : [piece.fd])));
  const stream = Readable.from(
    (async function* () {
      for (const piece of pieces) {
        if (Buffer.isBuffer(piece)) {
          yield piece;
          continue;
        }
        open.delete(piece.fd);
        yield* createReadStream('', { ...piece, autoClose: true });
      }
    })(),
    { objectMode: false },
  );
  stream.once('close', () => {
    for (const fd of open) closeSync(fd);
  });
  return stream;
}

/** Reads all bytes into memory. */
export async function loadBlobs(blobs: readonly Blob[]): Promise<Buffer> {
  return Buffer.concat(await Promise.all(blobs.map((blob) => blob.data ?? readFile(blob.path ?? ''))));
}
