/**
 * What the nodes probably have in their caches. The home of a conversation is the node that answered its latest turn.
 * Other nodes can have a part of its prompt from other requests, including those that they are still reading.
 */
import type { MonoMs } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import type { AnswerRequest } from '../request.ts';
import { type Checksum, type Conversation, conversationOf } from './conversation.ts';
import { type Match, PrefixIndex } from './prefix-index.ts';

export interface Home extends Omit<Conversation, 'prefixes'> {
  readonly node: string;
  /** The earlier request on that node with which it has the longest prefix in common, and the size of that prefix. */
  readonly shared?: Pick<Match, 'key' | 'size'>;
}

/** The conversation that has rested longest is forgotten first. */
export const MAX_HOMES = 50_000;
export const MAX_PREFIXES = 200_000;
/** No client says that a conversation is over. It claims room in its node's cache for this time after a turn. */
const ACTIVE_MS = 2 * MINUTE_MS;

interface Claim {
  readonly home: Home;
  readonly sinceMs: MonoMs;
  size: number;
}

export class Homes {
  readonly #checksum: Checksum;
  /** Both maps are in the order of the latest turns. */
  readonly #all = new Map<string, Pick<Home, 'node' | 'size'>>();
  readonly #claims = new Map<string, Claim>();
  readonly #activeSizes = new Map<string, number>();
  readonly #cached = new PrefixIndex(MAX_PREFIXES);
  /** These requests have no text yet. They are apart, so that one that fails takes nothing else with it. */
  readonly #sent = new PrefixIndex(MAX_PREFIXES / 10);

  constructor(checksum: Checksum) {
    this.#checksum = checksum;
  }

  conversationOf(request: Pick<AnswerRequest, 'api' | 'body' | 'text'>): Conversation {
    return conversationOf(request, this.#checksum, (key) => this.#all.has(key));
  }

  of({ key, previousKey }: Conversation): Pick<Home, 'node' | 'size'> | undefined {
    return this.#all.get(key) ?? this.#all.get(previousKey);
  }

  /** Returns the longest prefix of the request that each node has. */
  matches(conversation: Conversation, nowMs: MonoMs): ReadonlyMap<string, Match> {
    const found = this.#cached.matches(conversation);
    // The end of another relay's request can go unreported.
    for (const [node, match] of this.#sent.matches(conversation, nowMs - ACTIVE_MS))
      if (match.size > (found.get(node)?.size ?? 0)) found.set(node, match);
    const home = this.of(conversation);
    if (home !== undefined && !found.has(home.node))
      found.set(home.node, { ...home, key: conversation.previousKey, atMs: nowMs });
    return found;
  }

  /** The request is on its way to the node. */
  expect(home: Home, nowMs: MonoMs): void {
    this.#sent.add(home, home.node, nowMs);
  }

  withdraw(home: Home): void {
    this.#sent.remove(home, ({ node, key }) => node === home.node && key === home.key);
  }

  /** The node has failed this request, so its cache must not attract the next one. */
  delete(home: Home): void {
    for (const index of [this.#cached, this.#sent]) index.remove(home, ({ node }) => node === home.node);
    for (const key of [home.previousKey, home.key]) if (this.#all.get(key)?.node === home.node) this.#forget(key);
  }

  set(home: Home, nowMs: MonoMs): void {
    const { key, previousKey, node, size, shared } = home;
    this.withdraw(home);
    // If a conversation has moved, its former home may have failed. A repeated request must not return there.
    this.#cached.remove({ ...home, marks: [Number(key)] }, (holder) => holder.key === key);
    this.#forget(previousKey);
    this.#forget(key);
    if (this.#all.size >= MAX_HOMES) this.#forget(this.#all.keys().next().value ?? '');
    // A prefix needs its room only once, so the newest request takes it over.
    const other = shared && this.#claims.get(shared.key);
    if (shared && other?.home.node === node)
      this.#resize(other, Math.min(other.size, Math.max(0, other.home.size - shared.size)));
    const claim = { home, sinceMs: nowMs, size: 0 };
    this.#all.set(key, { node, size });
    this.#claims.set(key, claim);
    this.#resize(claim, size);
    this.#cached.add(home, node, nowMs);
  }

  active(): Home[] {
    return [...this.#claims.values()].map(({ home }) => home);
  }

  /** Returns the total size of the active conversations of each node. */
  activeSizes(nowMs: MonoMs): ReadonlyMap<string, number> {
    for (const [key, { sinceMs }] of this.#claims) {
      if (nowMs - sinceMs < ACTIVE_MS) break;
      this.#deactivate(key);
    }
    return this.#activeSizes;
  }

  #forget(key: string): void {
    this.#all.delete(key);
    this.#deactivate(key);
  }

  #deactivate(key: string): void {
    const claim = this.#claims.get(key);
    if (claim !== undefined) this.#resize(claim, 0);
    this.#claims.delete(key);
  }

  #resize(claim: Claim, size: number): void {
    const { node } = claim.home;
    const total = (this.#activeSizes.get(node) ?? 0) + size - claim.size;
    claim.size = size;
    if (total > 0) this.#activeSizes.set(node, total);
    else this.#activeSizes.delete(node);
  }
}
