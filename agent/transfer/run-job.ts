/**
 * Runs a transfer job (see jobs.ts) in the current process. A job for a whole file needs only one small buffer, however
 * large the file is. pack-jobs.ts has the jobs for chunks.
 */
import { createHash } from 'node:crypto';
import { closeSync, constants, fchmodSync, openSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Attempt, Body, ObjectClient } from '@synkti/aws/object-client';
import { NODE_RETRIES } from '@synkti/aws/retry';
import type { ByteRange, ObjectName } from '@synkti/aws/transfer';
import { MIB } from '@synkti/core/units';
import {
  bufferPool,
  fileOperation,
  readSome,
  verifyUnchanged,
  withVerifiedFile,
  writeAll,
  writerFor,
} from './files.ts';
import {
  contentMismatch,
  type FileRef,
  type Job,
  type JobLink,
  type JobOfType,
  type JobResult,
  type Watermark,
} from './jobs.ts';
import { pack, repack, unpack } from './pack-jobs.ts';

/** A piece of this size stays in the CPU cache on its way between the file and the encryption or the hash. */
const PIECE_BYTES = MIB / 4;
/**
 * After hashing this many bytes, a job yields to the event loop, so that other jobs and the agent's messages get a
 * turn.
 */
const HASH_BYTES_PER_TURN = MIB;

const withBuffer = bufferPool(PIECE_BYTES);

export function runJob<SomeJob extends Job>(
  client: ObjectClient,
  job: SomeJob,
  signal: AbortSignal,
  link?: JobLink,
): Promise<JobResult<SomeJob>>;
export async function runJob(client: ObjectClient, job: Job, signal: AbortSignal, { written, select }: JobLink = {}) {
  signal.throwIfAborted();
  const attempt = { signal, stallMs: job.stallMs ?? NODE_RETRIES.stallMs };
  switch (job.type) {
    case 'digest':
      return withVerifiedFile(job.file, constants.O_RDONLY, (fd) => hashFile(fd, job.file, signal, written));
    case 'put':
      await uploadRange(job.file, { first: 0, last: job.file.bytes - 1 }, (body) =>
        client.put(job.key, { ...body, isExecutable: job.isExecutable }, attempt),
      );
      return null;
    case 'putPart':
      return uploadRange(job.file, job.range, (body) =>
        client.putPart(job.key, job.uploadId, job.number, body, attempt),
      );
    case 'get':
      return downloadToNewFile(client, job, attempt);
    case 'getPart':
      await withVerifiedFile(job.file, constants.O_WRONLY, (fd) =>
        downloadRange(client, job.from, job.range, fd, attempt, writerFor(job.file)),
      );
      return null;
    case 'pack':
      if (select === undefined) throw new Error('A job that packs chunks needs a selection.');
      return pack(client, job, attempt, select);
    case 'repack':
      return repack(client, job, attempt);
    case 'unpack':
      return unpack(client, job, attempt);
  }
}

async function hashFile(fd: number, file: FileRef, signal: AbortSignal, written?: Watermark): Promise<string> {
  const hash = createHash('sha256');
  await withBuffer(async (buffer) => {
    for (let first = 0; first < file.bytes; first += HASH_BYTES_PER_TURN) {
      const end = Math.min(file.bytes, first + HASH_BYTES_PER_TURN);
      if (first > 0) await nextTurn();
      if (written !== undefined) await waitUntilWritten(written, end, signal);
      signal.throwIfAborted();
      for (const piece of readPieces(fd, file, { first, last: end - 1 }, buffer)) hash.update(piece);
    }
  });
  return hash.digest('hex');
}

/** Resolves when the watermark has reached `bytes`, or when the signal aborts. */
async function waitUntilWritten(written: Watermark, bytes: number, signal: AbortSignal): Promise<void> {
  while (written.bytes < bytes && !signal.aborted) {
    await new Promise<void>((resolve) => {
      written.onRaised = () => {
        signal.removeEventListener('abort', written.onRaised);
        resolve();
      };
      signal.addEventListener('abort', written.onRaised);
    });
  }
}

/** Calls `sendRequest` with a body that reads the range from the file as it is being sent. */
function uploadRange<T>(file: FileRef, range: ByteRange, sendRequest: (body: Body) => Promise<T>): Promise<T> {
  const bytes = range.last + 1 - range.first;
  return withVerifiedFile(file, constants.O_RDONLY, (fd) =>
    withBuffer((buffer) => sendRequest({ bytes, pieces: readPieces(fd, file, range, buffer) })),
  );
}

/**
 * Reads a range piece by piece. All pieces share `buffer`, so each is valid only until the next one is requested.
 *
 * The file is verified again before the last piece is returned, so that S3 never gets a complete body from a file that
 * has changed. The reads are synchronous, because the kernel reads ahead anyway and the thread pool would double the
 * CPU time.
 */
function* readPieces(fd: number, file: FileRef, { first, last }: ByteRange, buffer: Buffer): Generator<Buffer> {
  for (let position = first; position <= last;) {
    const length = Math.min(buffer.length, last + 1 - position);
    const bytesRead = readSome(fd, file, buffer.subarray(0, length), position);
    position += bytesRead;
    if (position > last) verifyUnchanged(fd, file);
    yield buffer.subarray(0, bytesRead);
  }
}

async function downloadToNewFile(client: ObjectClient, job: JobOfType<'get'>, attempt: Attempt): Promise<null> {
  const { from, bytes, sha256, path } = job;
  const hash = sha256 === null ? null : createHash('sha256');
  const fd = fileOperation(() => openSync(path, 'wx'));
  try {
    const range = { first: 0, last: bytes - 1 };
    // An empty object is requested only for its executable bit, which a checkpoint's files (with a digest) lack.
    if (bytes > 0 || sha256 === null)
      await downloadRange(client, from, range, fd, attempt, (_, piece, position) => {
        hash?.update(piece);
        writeAll(fd, piece, position);
      });
  } finally {
    fileOperation(() => closeSync(fd));
  }
  if (hash !== null && hash.digest('hex') !== sha256) throw contentMismatch(from);
  return null;
}

/**
 * Writes a range of an object to the same range of a file. The writes are synchronous. They normally go to the page
 * cache, and if the disk falls behind, they slow down the download as they should.
 *
 * @param write gets the pieces in their order
 */
function downloadRange(
  client: ObjectClient,
  from: ObjectName,
  range: ByteRange,
  fd: number,
  attempt: Attempt,
  write: typeof writeAll,
): Promise<void> {
  return withBuffer(async (buffer) => {
    /** The position in the file at which the buffer's content belongs. */
    let position = range.first;
    let bufferedBytes = 0;
    function flush(): void {
      write(fd, buffer.subarray(0, bufferedBytes), position);
      position += bufferedBytes;
      bufferedBytes = 0;
    }
    function onChunk(chunk: Buffer): void {
      if (position + bufferedBytes + chunk.length > range.last + 1) throw contentMismatch(from);
      for (let offset = 0; offset < chunk.length;) {
        const copiedBytes = chunk.copy(buffer, bufferedBytes, offset);
        offset += copiedBytes;
        bufferedBytes += copiedBytes;
        if (bufferedBytes === buffer.length) flush();
      }
    }
    const isExecutable = await client.get(from, range, onChunk, attempt);
    if (position + bufferedBytes !== range.last + 1) throw contentMismatch(from);
    flush();
    if (isExecutable) fileOperation(() => fchmodSync(fd, 0o755));
  });
}
