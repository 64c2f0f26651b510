/** Remembers which nodes have got which prefixes, within a fixed amount of memory. */
import type { MonoMs } from '../../time.ts';
import type { Conversation, Prefix } from './conversation.ts';

/** The last request with a prefix that went to one node. */
export interface Holder {
  readonly node: string;
  readonly key: string;
  readonly atMs: MonoMs;
}

export interface Match extends Holder {
  /** The size of the longest prefix that the node has. */
  readonly size: number;
}

/** A prefix that more nodes have says little about where a request belongs. */
const MAX_HOLDERS = 64;

export class PrefixIndex {
  /** When the newer half is full, the older one is dropped. A prefix that is used again moves to the newer one. */
  #newer = new Map<number, Holder[]>();
  #older = new Map<number, Holder[]>();
  #count = 0;
  readonly #limit: number;

  /** @param limit the most pairs of a prefix and a node */
  constructor(limit: number) {
    this.#limit = limit;
  }

  add({ key, marks = [] }: Conversation, node: string, atMs: MonoMs): void {
    const holder = { node, key, atMs };
    if (2 * (this.#count + marks.length) > this.#limit)
      [this.#older, this.#newer, this.#count] = [this.#newer, new Map(), 0];
    for (const id of marks) {
      const holders = this.#newer.get(id) ?? this.#renew(id, holder);
      const index = holders.findIndex((one) => one.node === node);
      if (index >= 0) holders[index] = holder;
      else if (holders.push(holder) > MAX_HOLDERS) holders.shift();
      else this.#count++;
    }
  }

  /** A removed pair counts toward the limit until its half is dropped. */
  remove({ marks = [] }: Conversation, isGone: (holder: Holder) => boolean): void {
    for (const id of marks) {
      const holders = this.#get(id);
      const index = holders?.findIndex(isGone) ?? -1;
      if (index >= 0) holders?.splice(index, 1);
    }
  }

  /** Returns the longest match of each node that has got one since that time. */
  matches({ key, size, prefixes = [] }: Conversation, sinceMs = Number.NEGATIVE_INFINITY): Map<string, Match> {
    const found = new Map<string, Match>();
    for (let index = prefixes.length; index >= 0; index--) {
      const prefix = index < prefixes.length ? (prefixes[index] as Prefix) : { id: Number(key), size };
      const holders = this.#get(prefix.id);
      if (holders === undefined) continue;
      for (const { node, key, atMs } of holders)
        if (atMs >= sinceMs && !found.has(node)) found.set(node, { node, key, atMs, size: prefix.size });
    }
    return found;
  }

  #get(id: number): Holder[] | undefined {
    return this.#newer.get(id) ?? this.#older.get(id);
  }

  #renew(id: number, holder: Holder): Holder[] {
    const older = this.#older.get(id);
    const holders = older?.length ? older : [holder];
    this.#newer.set(id, holders);
    this.#count += holders.length;
    return holders;
  }
}
