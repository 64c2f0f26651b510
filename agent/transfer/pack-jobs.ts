/**
 * Runs the transfer jobs of checkpoints in chunks (see jobs.ts). Each job holds one pack in memory. So the bytes that it
 * uploads are the very bytes that it has hashed, and it writes no byte to a file before it has verified it.
 */
import { hash } from 'node:crypto';
import { closeSync, constants, openSync, rmSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Attempt, ObjectClient } from '@synkti/aws/object-client';
import { inParallel } from '@synkti/aws/parallel';
import { findCut, latestCut, MIN_CHUNK_BYTES } from '@synkti/core/tasks/chunks/boundaries';
import { type ChunkContent, MAX_PACK_BYTES, PACK_BYTES } from '@synkti/core/tasks/chunks/chunk';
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
  type ChunkRange,
  contentMismatch,
  type FilePiece,
  type FileRef,
  type JobOfType,
  type SelectChunks,
} from './jobs.ts';

/** The search for a cut reads in such steps. Only the rest of a pack's last step is read again, by the next job. */
const SEARCH_BYTES = 32_768;
/** A piece of this size stays in the CPU cache on its way from the checksum to the encryption. */
const SEND_BYTES = MIB / 4;
const BYTES_PER_TURN = MIB;
/** To open a file takes about as long as to move this many bytes. */
const FILE_OVERHEAD_BYTES = 16_384;
const READS_AT_ONCE = 8;

const withPackBuffer = bufferPool(MAX_PACK_BYTES);

/** Counts bytes that were read or written, and yields to the event loop now and then. */
type Pace = (bytes: number) => Promise<void>;

/** Without these turns, a slow disk would keep the process from its heartbeats and cancellations, and the agent would kill it. */
function pacing(signal: AbortSignal): Pace {
  let sinceTurn = 0;
  return async (bytes) => {
    sinceTurn += FILE_OVERHEAD_BYTES + bytes;
    if (sinceTurn < BYTES_PER_TURN) return;
    sinceTurn = 0;
    await nextTurn();
    signal.throwIfAborted();
  };
}

export function pack(client: ObjectClient, job: JobOfType<'pack'>, attempt: Attempt, select: SelectChunks) {
  return withPackBuffer(async (buffer) => {
    const chunksByPiece: ChunkContent[][] = [];
    let usedBytes = 0;
    const pace = pacing(attempt.signal);
    for (const { file, pieces } of byFile(job.pieces)) {
      await withVerifiedFile(file, constants.O_RDONLY, async (fd) => {
        for (const piece of pieces) {
          const chunks = await readChunks(fd, piece, buffer.subarray(usedBytes), pace);
          chunksByPiece.push(chunks);
          for (const { bytes } of chunks) usedBytes += bytes;
        }
      });
    }
    const isSelected = await select(chunksByPiece);
    attempt.signal.throwIfAborted();
    let [from, to] = [0, 0];
    for (const [index, { bytes }] of chunksByPiece.flat().entries()) {
      if (isSelected[index] === true) {
        if (to < from) buffer.copyWithin(to, from, from + bytes);
        to += bytes;
      }
      from += bytes;
    }
    if (to > 0) await send(client, job.key, buffer.subarray(0, to), attempt);
    return null;
  });
}

/** Groups the neighbors that are parts of one file, so that it is opened once. */
function byFile(pieces: readonly FilePiece[]): { readonly file: FileRef; readonly pieces: FilePiece[] }[] {
  const groups: ReturnType<typeof byFile> = [];
  for (const piece of pieces) {
    const [last, { file }] = [groups.at(-1), piece];
    if (file.access?.by === 'offset' && last?.file.path === file.path) last.pieces.push(piece);
    else groups.push({ file, pieces: [piece] });
  }
  return groups;
}

/** Reads chunks into the buffer, until the piece ends or the chunks fill a pack. */
async function readChunks(fd: number, piece: FilePiece, buffer: Buffer, pace: Pace): Promise<ChunkContent[]> {
  const { file, start, end } = piece;
  let filled = 0;
  function fillTo(wanted: number): void {
    while (filled < wanted) filled += readSome(fd, file, buffer.subarray(filled, wanted), start + filled);
  }
  const chunks: ChunkContent[] = [];
  for (let first = 0; first < Math.min(end - start, PACK_BYTES);) {
    const limit = Math.min(end, latestCut(start + first)) - start;
    let cut = -1;
    for (let from = first + MIN_CHUNK_BYTES; cut < 0 && from < limit; from += SEARCH_BYTES) {
      const to = Math.min(limit, from + SEARCH_BYTES);
      fillTo(to);
      cut = findCut(buffer, from, to);
    }
    if (cut < 0) cut = limit;
    fillTo(cut);
    chunks.push({ sha256: hash('sha256', buffer.subarray(first, cut)), bytes: cut - first });
    await pace(cut - first);
    first = cut;
  }
  if (file.modifiedNs !== null) verifyUnchanged(fd, file);
  return chunks;
}

function send(client: ObjectClient, key: string, content: Buffer, attempt: Attempt): Promise<void> {
  function* pieces(): Generator<Buffer> {
    for (let at = 0; at < content.length; at += SEND_BYTES) yield content.subarray(at, at + SEND_BYTES);
  }
  return client.put(key, { bytes: content.length, pieces: pieces() }, attempt);
}

export function repack(client: ObjectClient, { ranges, key }: JobOfType<'repack'>, attempt: Attempt) {
  return withPackBuffer(async (buffer) => {
    let usedBytes = 0;
    const downloads = ranges.map((range) => {
      const start = usedBytes;
      for (const { bytes } of range.chunks) usedBytes += bytes;
      return { range, target: buffer.subarray(start, usedBytes) };
    });
    await inParallel(downloads, ({ range, target }) => download(client, range, target, attempt), {
      atOnce: READS_AT_ONCE,
    });
    await send(client, key, buffer.subarray(0, usedBytes), attempt);
    return null;
  });
}

export function unpack(client: ObjectClient, { source, isRetry }: JobOfType<'unpack'>, attempt: Attempt) {
  return withPackBuffer(async (buffer) => {
    await download(client, source, buffer, attempt);
    const pace = pacing(attempt.signal);
    let start = 0;
    for (const { bytes, targets } of source.chunks) {
      const content = buffer.subarray(start, start + bytes);
      start += bytes;
      for (const target of targets) {
        await pace(bytes);
        if (typeof target === 'string') writeNewFile(target, content, isRetry);
        else
          await withVerifiedFile(target.file, constants.O_WRONLY, (fd) =>
            writerFor(target.file)(fd, content, target.position),
          );
      }
    }
    return null;
  });
}

function writeNewFile(path: string, content: Buffer, mayExist: boolean): void {
  if (mayExist) fileOperation(() => rmSync(path, { force: true }));
  const fd = fileOperation(() => openSync(path, 'wx'));
  try {
    writeAll(fd, content, 0);
  } finally {
    fileOperation(() => closeSync(fd));
  }
}

/** Downloads the chunks of a range into the buffer, without the gaps between them, and verifies each one. */
async function download(client: ObjectClient, range: ChunkRange, buffer: Buffer, attempt: Attempt): Promise<void> {
  const { key, first, last, chunks } = range;
  const from = { bucket: null, key };
  /** The offset in the pack of the next byte that arrives. */
  let position = first;
  let [next, start] = [0, 0];
  function onData(data: Buffer): void {
    const end = position + data.length;
    for (let chunk = chunks[next]; chunk !== undefined && chunk.offset < end; chunk = chunks[++next]) {
      const chunkEnd = chunk.offset + chunk.bytes;
      const copyFrom = Math.max(position, chunk.offset);
      data.copy(buffer, start + copyFrom - chunk.offset, copyFrom - position, Math.min(end, chunkEnd) - position);
      if (chunkEnd > end) break;
      if (hash('sha256', buffer.subarray(start, start + chunk.bytes)) !== chunk.sha256) throw contentMismatch(from);
      start += chunk.bytes;
    }
    position = end;
  }
  await client.get(from, { first, last }, onData, attempt);
  if (next < chunks.length) throw contentMismatch(from);
}
