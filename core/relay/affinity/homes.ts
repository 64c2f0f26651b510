/** The home of a conversation is the node that answered its latest turn, and so has its prompt in the cache. */
import type { MonoMs } from '../../time.js';
import { MINUTE_MS } from '../../units.js';
import type { AnswerRequest } from '../request.js';
import { type Checksum, type Conversation, Conversations } from './conversation.js';

export interface Home extends Conversation {
  readonly node: string;
}

/** This many conversations need about 10 MB. The one that has rested longest is forgotten first. */
export const MAX_HOMES = 50_000;
/** No client says that a conversation is over. It claims room in its node's cache for this time after a turn. */
const ACTIVE_MS = 2 * MINUTE_MS;

export class Homes {
  readonly #conversations: Conversations;
  /** Both maps are in the order of the latest turns. */
  readonly #all = new Map<string, Home>();
  readonly #activeSince = new Map<Home, MonoMs>();
  readonly #activeSizes = new Map<string, number>();

  constructor(checksum: Checksum) {
    this.#conversations = new Conversations(checksum);
  }

  conversationOf(request: Pick<AnswerRequest, 'api' | 'body' | 'text'>): Conversation {
    return this.#conversations.of(request, (key) => this.#all.has(key));
  }

  of({ key, previousKey }: Conversation): Home | undefined {
    return this.#all.get(key) ?? this.#all.get(previousKey);
  }

  delete({ key, previousKey }: Conversation): void {
    this.#forget(previousKey);
    this.#forget(key);
  }

  set(home: Home, nowMs: MonoMs): void {
    this.delete(home);
    if (this.#all.size >= MAX_HOMES) this.#forget(this.#all.keys().next().value ?? '');
    this.#all.set(home.key, home);
    this.#conversations.count(home.key, 1);
    this.#activeSince.set(home, nowMs);
    this.#addSize(home.node, home.size);
  }

  active(): Home[] {
    return [...this.#activeSince.keys()];
  }

  /** Returns the total size of the active conversations of each node. */
  activeSizes(nowMs: MonoMs): ReadonlyMap<string, number> {
    for (const [home, sinceMs] of this.#activeSince) {
      if (nowMs - sinceMs < ACTIVE_MS) break;
      this.#deactivate(home);
    }
    return this.#activeSizes;
  }

  #forget(key: string): void {
    const home = this.#all.get(key);
    if (home === undefined) return;
    this.#all.delete(key);
    this.#conversations.count(key, -1);
    this.#deactivate(home);
  }

  #deactivate(home: Home): void {
    if (this.#activeSince.delete(home)) this.#addSize(home.node, -home.size);
  }

  #addSize(node: string, change: number): void {
    const size = (this.#activeSizes.get(node) ?? 0) + change;
    if (size > 0) this.#activeSizes.set(node, size);
    else this.#activeSizes.delete(node);
  }
}
