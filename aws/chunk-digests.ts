/** Compares local contents with the files of a checkpoint. A file in chunks has no digest of its whole content. */
import { createHash } from 'node:crypto';
import type { ChunkContent } from '@synkti/core/tasks/chunks/chunk';

/** Returns true if the data consists of exactly these chunks. */
export async function consistsOf(
  data: AsyncIterable<Buffer> | Iterable<Buffer>,
  chunks: readonly ChunkContent[],
): Promise<boolean> {
  const expected = chunks.filter(({ bytes }) => bytes > 0).values();
  let chunk = expected.next().value;
  let hash = createHash('sha256');
  let hashedBytes = 0;
  for await (const piece of data) {
    for (let at = 0; at < piece.length;) {
      if (chunk === undefined) return false;
      const part = piece.subarray(at, at + chunk.bytes - hashedBytes);
      hash.update(part);
      at += part.length;
      hashedBytes += part.length;
      if (hashedBytes < chunk.bytes) continue;
      if (hash.digest('hex') !== chunk.sha256) return false;
      [chunk, hash, hashedBytes] = [expected.next().value, createHash('sha256'), 0];
    }
  }
  return chunk === undefined;
}

export const digestOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');
