/**
 * Decides where a file is cut into chunks. The content chooses the cuts, so that an insertion changes only the chunks
 * around it. With fixed offsets, one more page in the image of a process would change all chunks behind that page.
 *
 * A cut follows 32 bytes whose gear hash has a rare value, as in FastCDC. The search skips the minimum size of a chunk,
 * so it looks at only a quarter of the bytes.
 *
 * Readers do not depend on these rules, because a manifest has the size of each chunk. After a change of them, each
 * running task would upload its changed files whole once.
 */
import { MIB } from '../../units.ts';

export const MIN_CHUNK_BYTES = 0.75 * MIB;
export const MAX_CHUNK_BYTES = 3 * MIB;
/** A file is always cut at the multiples of this size, so that its segments can be hashed on different cores. */
export const SEGMENT_BYTES = 64 * MIB;

/** The hash has forgotten a byte after this many more, because each step shifts it by one bit. */
const WINDOW_BYTES = 32;
/** One position in 262,144 has these 18 bits clear, so the average chunk has 1 MiB. */
const CUT_MASK = -1 << 14;

/** A fixed pseudo-random number for each value of a byte. */
const GEAR = Int32Array.from({ length: 256 }, (_, byte) => {
  let mixed = Math.imul(byte + 1, 0x9e3779b1);
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
});

/**
 * Returns the offset in the file at which a chunk ends if its content has no cut. That offset is round, and not at a fixed
 * distance from the start. Otherwise, a write that adds one cut to monotonous data would move all cuts behind it.
 */
export const latestCut = (chunkStart: number): number => Math.floor((chunkStart + MAX_CHUNK_BYTES) / MIB) * MIB;

/** Returns the first cut after `from` and up to `to`, or -1. It also reads the 32 bytes before `from`. */
export function findCut(data: Uint8Array, from: number, to: number): number {
  const [gear, mask] = [GEAR, CUT_MASK | 0];
  let hash = 0;
  for (let at = from - WINDOW_BYTES; at < from; at++) hash = ((hash << 1) + (gear[data[at] as number] as number)) | 0;
  // Four bytes in each step take a third less time. The last loop finds the exact place.
  const words = new DataView(data.buffer, data.byteOffset, data.length);
  let at = from;
  for (; at + 4 <= to; at += 4) {
    const word = words.getInt32(at, true);
    const first = ((hash << 1) + (gear[word & 255] as number)) | 0;
    const second = ((first << 1) + (gear[(word >>> 8) & 255] as number)) | 0;
    const third = ((second << 1) + (gear[(word >>> 16) & 255] as number)) | 0;
    const fourth = ((third << 1) + (gear[word >>> 24] as number)) | 0;
    if ((first & mask) === 0 || (second & mask) === 0 || (third & mask) === 0 || (fourth & mask) === 0) break;
    hash = fourth;
  }
  for (; at < to; at++) {
    hash = ((hash << 1) + (gear[data[at] as number] as number)) | 0;
    if ((hash & mask) === 0) return at + 1;
  }
  return -1;
}
