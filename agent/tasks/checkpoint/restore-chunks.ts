/** Downloads the files of a checkpoint in chunks. It requests each pack once, for all files that have chunks in it. */

import { type Chunk, inBatches, MAX_PACK_BYTES } from '@synkti/core/tasks/chunks/chunk';
import { planReads } from '@synkti/core/tasks/chunks/reads';
import { createTarget } from '../../transfer/files.ts';
import type { ChunkTarget } from '../../transfer/jobs.ts';
import type { Downloader } from '../bucket/download.ts';

export interface ChunkedDownload {
  readonly chunks: readonly Chunk[];
  readonly bytes: number;
  /** The path of the new file. */
  readonly path: string;
  readonly isSparse: boolean;
}

/**
 * The most bytes and writes of one job. A chunk can occur any number of times, as in a file of zeros. These limits
 * spread its writes over the cores, and keep a job's message small.
 */
const MAX_WRITTEN_BYTES = 2 * MAX_PACK_BYTES;
const MAX_WRITES = 2_000;

/** Creates the files from their chunks in the bucket. A chunk that occurs several times is written to each place. */
export async function restoreChunks(
  downloader: Downloader,
  files: readonly ChunkedDownload[],
  signal: AbortSignal,
): Promise<void> {
  const uniqueChunks = new Map<string, Chunk & { readonly targets: ChunkTarget[] }>();
  for (const { chunks, bytes, path, isSparse } of files) {
    const file = chunks.length === 1 && !isSparse ? null : createTarget(path, bytes, isSparse);
    let position = 0;
    for (const { sha256, bytes, pack, offset } of chunks) {
      const target = file === null ? path : { file, position };
      const name = `${sha256}${bytes}`;
      const known = uniqueChunks.get(name);
      if (known === undefined) uniqueChunks.set(name, { sha256, bytes, pack, offset, targets: [target] });
      else known.targets.push(target);
      position += bytes;
    }
  }
  const sources = planReads(uniqueChunks.values()).flatMap(({ key, chunks }) => {
    const writes = chunks.flatMap((chunk) => chunk.targets.map((target) => ({ chunk, target, bytes: chunk.bytes })));
    return inBatches(writes, MAX_WRITTEN_BYTES, MAX_WRITES).map((batch) => {
      const parts: { sha256: string; bytes: number; offset: number; targets: ChunkTarget[] }[] = [];
      let last = 0;
      for (const { chunk, target } of batch) {
        const { sha256, bytes, offset } = chunk;
        const previous = parts.at(-1);
        if (previous?.offset === offset) previous.targets.push(target);
        else parts.push({ sha256, bytes, offset, targets: [target] });
        last = offset + bytes - 1;
      }
      return { key, first: parts[0]?.offset ?? 0, last, chunks: parts };
    });
  });
  await downloader.downloadChunks(sources, signal);
}
