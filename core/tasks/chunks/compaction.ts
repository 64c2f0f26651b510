/**
 * Selects the packs that a save rewrites. One needed chunk keeps its whole pack in the bucket, and each save adds packs.
 * Without compaction, both the storage and the requests of a restore would grow with the number of saves.
 *
 * Compaction deletes nothing. It copies the needed chunks into new packs, to which the save's manifests then refer. The
 * old packs are deleted like all others, once no checkpoint that is kept refers to them (ledger.ts).
 */
import { MIN_CHUNK_BYTES } from './boundaries.ts';
import { type Chunk, inBatches, PACK_BYTES } from './chunk.ts';
import { groupByPack } from './reads.ts';

/**
 * The packs of a checkpoint may be this many times as large as its chunks. To free one byte, compaction then copies at
 * most 2.5. Together with those copies, the two checkpoints that are kept stay below twice the size of their chunks.
 */
export const MAX_OVERHEAD = 1.4;
/** A restore sends this many requests side by side, so that further small packs are the first to slow it down. */
export const MAX_SMALL_PACKS = 8;
/** The most packs that are merged into one. Each of them costs at least one request to read. */
const MAX_SOURCES = 64;

interface Usage {
  readonly chunks: readonly Chunk[];
  /** The size of the needed chunks. */
  readonly bytes: number;
  readonly packBytes: number;
}

/**
 * Returns the chunks of each new pack, the most useful pack first.
 * @param needed each chunk of the save, once
 */
export function planCompaction(needed: Iterable<Chunk>, maxBytes: number): Chunk[][] {
  const usages = [...groupByPack(needed).values()].map(
    (chunks): Usage => ({ chunks, bytes: sumOf(chunks), packBytes: chunks[0]?.pack.bytes ?? 0 }),
  );
  // The emptiest packs come first, because they free the most storage for each byte that is copied.
  usages.sort((a, b) => a.bytes / a.packBytes - b.bytes / b.packBytes);
  let excessBytes = usages.reduce((sum, { packBytes, bytes }) => sum + packBytes - MAX_OVERHEAD * bytes, 0);
  const sparse: Usage[] = [];
  const small: Usage[] = [];
  for (const usage of usages) {
    if (excessBytes > 0) {
      sparse.push(usage);
      excessBytes -= usage.packBytes - usage.bytes;
    } else if (usage.bytes < MIN_CHUNK_BYTES) small.push(usage);
  }
  // One new pack for each save keeps up with the small packs that saves add, and a small change stays cheap.
  small.sort((a, b) => a.bytes - b.bytes);
  const [merged = []] = small.length > MAX_SMALL_PACKS ? inBatches(small, PACK_BYTES, MAX_SOURCES) : [];
  let plannedBytes = 0;
  return inBatches([...sparse, ...merged], PACK_BYTES, MAX_SOURCES).flatMap((sources) => {
    plannedBytes += sumOf(sources);
    return plannedBytes > maxBytes ? [] : [sources.flatMap(({ chunks }) => chunks)];
  });
}

const sumOf = (items: readonly { readonly bytes: number }[]): number =>
  items.reduce((sum, { bytes }) => sum + bytes, 0);
