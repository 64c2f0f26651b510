/**
 * Chooses the node for a request, among those that are within the bound on the load. The next turn of a conversation goes
 * to its home. Any other request goes to the node with its longest prefix, unless that node has so much more to read and
 * to keep in its cache that a second copy is worth it. Otherwise, one system prompt would draw everything to one node.
 *
 * Relays tell each other their homes and loads (hints.ts). A relay that hears nothing decides from its own requests.
 * `npm run bench -- routing --half tuning` shows the effect of the constants.
 */
import { hash32 } from '../../rng.ts';
import type { MonoMs } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import type { Checksum, Conversation } from './conversation.ts';
import { EngineErrors } from './engine-errors.ts';
import { type Home, Homes } from './homes.ts';

/** The requests of one relay on one node. */
export interface Load {
  readonly node: string;
  readonly open: number;
  /** The size of the prompts that have no text yet, without the parts that are probably cached. */
  readonly unread: number;
}

/** A node may have this multiple of the mean number of open requests, and a few more, because small numbers vary much. */
const LOAD_FACTOR = 1.25;
const LOAD_SLACK = 2;
/** A character in a node's cache counts as this share of one that the node has yet to read. */
const CACHE_WEIGHT = 0.5;
/** A character that a node lacks counts as this many in its queue, because it also delays and displaces later requests. */
const MISS_WEIGHT = 8;
/** An engine drops what it has not used for long. So a prefix counts half after this time, and the newest copy is preferred. */
const HALF_VALUE_MS = 10 * MINUTE_MS;
/** Relays repeat their loads each second. */
const PEER_LOADS_MS = 3_500;
/** A node that fails its requests has the least load, so it would attract all new conversations. */
const SUSPECT_MS = MINUTE_MS;
/** A client retries within seconds, so few failures need to be remembered. */
const MAX_FAILURES = 1_000;

export class Router {
  readonly homes: Homes;
  readonly errors = new EngineErrors();
  readonly #loads = new Map<string, Load>();
  readonly #peers = new Map<string, { readonly loads: readonly Load[]; readonly atMs: MonoMs }>();
  readonly #suspectSince = new Map<string, MonoMs>();
  /** The node that has failed a conversation's last turn. Its text for others ends a suspicion, but not this. */
  readonly #failedNodes = new Map<string, string>();

  constructor(checksum: Checksum) {
    this.homes = new Homes(checksum);
  }

  get loads(): Load[] {
    return [...this.#loads.values()];
  }

  /** Returns null if there are no nodes. */
  choose(
    conversation: Conversation,
    all: readonly string[],
    nowMs: MonoMs,
    matches = this.homes.matches(conversation, nowMs),
  ): string | null {
    const nodes = all.filter((node) => all.length === 1 || node !== this.#failedNodes.get(conversation.key));
    const home = this.homes.of(conversation)?.node;
    for (const [node, sinceMs] of this.#suspectSince)
      if (nowMs - sinceMs >= SUSPECT_MS) this.#suspectSince.delete(node);
    const trusted = nodes.filter((node) => node === home || !this.#suspectSince.has(node));
    // If most nodes fail a request, the request is the likely cause, and the other nodes could not carry the load.
    const loads = this.#totalLoads(2 * trusted.length >= nodes.length ? trusted : nodes, nowMs);
    const total = loads.reduce((sum, { open }) => sum + open, 1);
    const free = loads.filter(({ open }) => open < Math.ceil((LOAD_FACTOR * total) / loads.length) + LOAD_SLACK);
    // Many conversations can begin with the same request, so its repetition is no next turn.
    const isNextTurn = conversation.previousKey !== conversation.key;
    if (isNextTurn && home !== undefined && free.some(({ node }) => node === home)) return home;
    const sizes = this.homes.activeSizes(nowMs);
    const cost = ({ node, unread }: Load): number => {
      const { size = 0, atMs = nowMs } = matches.get(node) ?? {};
      return (
        unread + CACHE_WEIGHT * (sizes.get(node) ?? 0) - (MISS_WEIGHT * size) / (1 + (nowMs - atMs) / HALF_VALUE_MS)
      );
    };
    const rank = ({ node }: Load): number => hash32(`${conversation.key} ${node}`);
    const least = Math.min(...free.map(cost));
    return free.filter((load) => cost(load) === least).sort((a, b) => rank(a) - rank(b))[0]?.node ?? null;
  }

  addLoad(change: Load): void {
    const load = sumOf(change, this.#loads.get(change.node));
    if (load.open > 0) this.#loads.set(load.node, load);
    else this.#loads.delete(load.node);
  }

  /** A node has answered a turn, for this relay or for another. */
  settle(home: Home, nowMs: MonoMs): void {
    this.homes.set(home, nowMs);
    this.errors.visit(home.node, nowMs);
    this.#failedNodes.delete(home.key);
    this.#suspectSince.delete(home.node);
  }

  /** The node gets no new conversations for a while. It keeps its own, because one request proves little. */
  suspect(node: string, nowMs: MonoMs): void {
    this.#suspectSince.set(node, nowMs);
  }

  /** A node has failed a turn, for this relay or for another. */
  evict(failure: Home, nowMs: MonoMs): void {
    this.homes.delete(failure);
    if (this.#failedNodes.size >= MAX_FAILURES) this.#failedNodes.delete(this.#failedNodes.keys().next().value ?? '');
    this.#failedNodes.set(failure.key, failure.node);
    this.suspect(failure.node, nowMs);
  }

  setPeerLoads(peer: string, loads: readonly Load[], nowMs: MonoMs): void {
    this.#peers.set(peer, { loads, atMs: nowMs });
  }

  #totalLoads(nodes: readonly string[], nowMs: MonoMs): Load[] {
    const totals = new Map(this.#loads);
    for (const [peer, { loads, atMs }] of this.#peers) {
      if (nowMs - atMs >= PEER_LOADS_MS) this.#peers.delete(peer);
      else for (const load of loads) totals.set(load.node, sumOf(load, totals.get(load.node)));
    }
    return nodes.map((node) => totals.get(node) ?? { node, open: 0, unread: 0 });
  }
}

const sumOf = (load: Load, other: Load | undefined): Load =>
  other === undefined ? load : { node: load.node, open: load.open + other.open, unread: load.unread + other.unread };
