import type { Rng } from './time.ts';

/**
 * Random numbers from a seed, for decisions, the simulator, and the fault schedules.
 *
 * The generator is sfc32 (from PractRand by Chris Doty-Humphrey, in the public domain). It has 128 bits of state, is
 * fast in 32-bit integer arithmetic, and returns the same numbers on every machine.
 */
export function seededRng(seed: number | string): Rng {
  let [a, b, c] = [hash32(`a${seed}`), hash32(`b${seed}`), hash32(`c${seed}`)];
  let counter = 1;
  const next = (): number => {
    const t = (a + b + counter) | 0;
    counter = (counter + 1) | 0;
    a = b ^ (b >>> 9);
    b = (c + (c << 3)) | 0;
    c = (c << 21) | (c >>> 11);
    c = (c + t) | 0;
    return (t >>> 0) / 4_294_967_296;
  };
  for (let i = 0; i < 15; i++) next();
  return { next };
}

/** Creates a separate generator from `rng`, so that one part does not change the numbers of another. */
export function forkRng(rng: Rng, label: string): Rng {
  return seededRng(`${label}:${Math.floor(rng.next() * 2 ** 32)}`);
}

/** A whole number from 0 to `bound` - 1. */
export function randomInt(rng: Rng, bound: number): number {
  return Math.floor(rng.next() * bound);
}

/** A number from `low` up to `high`. */
export function randomBetween(rng: Rng, low: number, high: number): number {
  return low + rng.next() * (high - low);
}

/** True with probability `p`. */
export function chance(rng: Rng, p: number): boolean {
  return rng.next() < p;
}

/** A random element; undefined if the list is empty. */
export function pick<T>(rng: Rng, items: readonly T[]): T | undefined {
  return items[randomInt(rng, items.length)];
}

/** A shuffled copy (Fisher-Yates). */
export function shuffled<T>(rng: Rng, items: readonly T[]): T[] {
  const out = [...items];
  for (let i = out.length - 1; i > 0; i--) {
    const j = randomInt(rng, i + 1);
    [out[i], out[j]] = [out[j] as T, out[i] as T];
  }
  return out;
}

/**
 * 32-bit FNV-1a with the finalizer of MurmurHash3, so that similar keys get very different hashes. For rendezvous
 * hashing and seeds, not for secrets.
 */
export function hash32(text: string): number {
  let h = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) {
    h ^= text.charCodeAt(i);
    h = Math.imul(h, 0x01000193);
  }
  return mix32(h);
}

/** The finalizer of MurmurHash3: each bit of the input changes about half of the result. */
export function mix32(value: number): number {
  let h = value;
  h ^= h >>> 16;
  h = Math.imul(h, 0x85ebca6b);
  h ^= h >>> 13;
  h = Math.imul(h, 0xc2b2ae35);
  h ^= h >>> 16;
  return h >>> 0;
}

/**
 * Rendezvous hashing (Thaler and Ravishankar, 1998). Every node ranks the same members in the same order for a key,
 * without coordination. If a member leaves, only its keys move. The ID breaks ties.
 *
 * @param limit stops at this rank. In a large cluster, most members are found to have a higher one after a few steps.
 * @returns 0 for the first choice, 1 for its first backup, and so on; -1 if the ID is not in the list
 */
export function rendezvousRank(key: string, ids: readonly string[], id: string, limit = ids.length): number {
  if (!ids.includes(id)) return -1;
  const own = hash32(`${key}|${id}`);
  let rank = 0;
  for (const other of ids) {
    if (rank >= limit) break;
    const weight = hash32(`${key}|${other}`);
    if (weight > own || (weight === own && other < id)) rank++;
  }
  return rank;
}
