/** Plans the requests that download a set of chunks. Neighbors in a pack share a request. */
import { MIB } from '../../units.ts';
import type { Chunk } from './chunk.ts';

/** To read and discard this many bytes costs about as much as another request. */
const MAX_GAP_BYTES = MIB / 4;

/** One range of a pack. Its chunks are in ascending order, and do not overlap. */
export interface PackRead<Item> {
  readonly key: string;
  readonly first: number;
  readonly last: number;
  readonly chunks: readonly Item[];
}

export function planReads<Item extends Chunk>(chunks: Iterable<Item>): PackRead<Item>[] {
  const reads: { key: string; first: number; last: number; chunks: Item[] }[] = [];
  for (const [key, inPack] of groupByPack(chunks)) {
    let read: (typeof reads)[number] | null = null;
    for (const chunk of inPack.sort((a, b) => a.offset - b.offset)) {
      const gap = read === null ? -1 : chunk.offset - (read.last + 1);
      if (read === null || gap < 0 || gap > MAX_GAP_BYTES) {
        read = { key, first: chunk.offset, last: 0, chunks: [] };
        reads.push(read);
      }
      read.chunks.push(chunk);
      read.last = chunk.offset + chunk.bytes - 1;
    }
  }
  return reads;
}

/** Returns the chunks by the keys of their packs, in the order in which the packs first appear. */
export function groupByPack<Item extends Chunk>(chunks: Iterable<Item>): Map<string, Item[]> {
  const groups = new Map<string, Item[]>();
  for (const chunk of chunks) {
    const group = groups.get(chunk.pack.key);
    if (group === undefined) groups.set(chunk.pack.key, [chunk]);
    else group.push(chunk);
  }
  return groups;
}
