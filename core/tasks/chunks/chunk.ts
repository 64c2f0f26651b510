/**
 * A checkpoint in chunks stores each file as a list of chunks (boundaries.ts), which their digests identify. A pack is an
 * object in the bucket that consists of chunks, without any header. Only manifests say what a pack contains.
 */

import { sumOf } from '../../sum.ts';
import { MIB } from '../../units.ts';
import { MAX_CHUNK_BYTES } from './boundaries.ts';

/** A pack is closed at this size. Its bytes stay in memory from the read to the upload, so larger ones need more of it. */
export const PACK_BYTES = 4 * MIB;
export const MAX_PACK_BYTES = PACK_BYTES + MAX_CHUNK_BYTES;

export interface Pack {
  readonly key: string;
  readonly bytes: number;
}

export interface ChunkContent {
  readonly sha256: string;
  readonly bytes: number;
}

export interface Chunk extends ChunkContent {
  readonly pack: Pack;
  /** The position in the pack. */
  readonly offset: number;
}

/** Returns the chunks of a new pack that has these contents, in this order. */
export function layOutPack(key: string, contents: readonly ChunkContent[]): Chunk[] {
  const pack = { key, bytes: sumOf(contents, ({ bytes }) => bytes) };
  let end = 0;
  return contents.map(({ sha256, bytes }) => {
    end += bytes;
    return { sha256, bytes, pack, offset: end - bytes };
  });
}

/** Divides items into consecutive batches. A batch exceeds `maxBytes` only if it has a single item. */
export function inBatches<Item extends { readonly bytes: number }>(
  items: Iterable<Item>,
  maxBytes: number,
  maxItems = Number.POSITIVE_INFINITY,
): Item[][] {
  const batches: Item[][] = [];
  let bytes = 0;
  for (const item of items) {
    const last = batches.at(-1);
    bytes += item.bytes;
    if (last !== undefined && bytes <= maxBytes && last.length < maxItems) {
      last.push(item);
    } else {
      batches.push([item]);
      bytes = item.bytes;
    }
  }
  return batches;
}
