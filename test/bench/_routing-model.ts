/**
 * Engines with prefix caches, and coding agents that talk to them, in virtual time. Each engine reads one prompt at a
 * time, and writes all its answers at a constant speed. The model has no copies of requests, and no broken answers.
 */
import { crc32 } from 'node:zlib';
import { Route } from '@synkti/core/relay/affinity/route';
import { Router } from '@synkti/core/relay/affinity/router';
import { randomInt, seededRng, shuffled } from '@synkti/core/rng';
import type { JsonObject } from '@synkti/core/text/json';
import { monoMs } from '@synkti/core/time';

export const BLOCK_TOKENS = 2_048;
const CACHE_BLOCKS = Math.floor(500_000 / BLOCK_TOKENS);
/** All conversations begin with this many blocks of one system prompt. */
const SYSTEM_BLOCKS = 6;
const PROMPT_TOKENS_PER_S = 10_000;
const ANSWER_TOKENS_PER_S = 40;
const CONVERSATIONS_PER_NODE = 4;
export const RELAYS = 2;
const [WARM_S, END_S] = [900, 8_100];
const [LOSS_EVERY_S, REPLACEMENT_S] = [1_200, 480];
/** A block is this long in a request. Routers compare only ratios of lengths. */
const BLOCK_CHARACTERS = 256;

export interface Turn {
  readonly blocks: readonly number[];
  readonly answerTokens: number;
  readonly pauseS: number;
}

export interface Scene {
  readonly nodes: number;
  readonly replaces?: boolean;
  /** What prompts have in common: the system prompt and earlier turns (the default), only the latter, or nothing. */
  readonly shares?: 'turns' | 'nothing';
  /** This many conversations have the same first question. By default, each has its own. */
  readonly sameOpening?: number;
  /** Each turn is a single question about one of this many documents, whose length is that of the turn. */
  readonly documents?: number;
}

export interface Asked {
  readonly relay: number;
  readonly conversation: string;
  readonly messages: readonly { readonly role: string; readonly content: string }[];
}

export interface Routed {
  readonly node: string;
  onText?(nowS: number): unknown;
  onEnd?(nowS: number): unknown;
}

export type Policy = (asked: Asked, nodes: readonly string[], nowS: number) => Routed | Promise<Routed>;

export interface Outcome {
  readonly hitPercent: number;
  readonly meanS: number;
  readonly p95S: number;
}

export function byTurns(): Policy {
  const sent = Array<number>(RELAYS).fill(0);
  return ({ relay }, nodes) => {
    sent[relay] = (sent[relay] ?? 0) + 1;
    return { node: nodes[sent[relay] % nodes.length] ?? '' };
  };
}

/** The relay's own decisions. Hints arrive at once, or never. */
export function withAffinity(hasHints = true): Policy {
  const routers = Array.from({ length: RELAYS }, () => new Router(crc32));
  const msOf = (seconds: number) => monoMs(1_000 * seconds);
  return ({ relay, messages }, nodes, nowS) => {
    const router = routers[relay] as Router;
    const peers = routers.filter((one) => hasHints && one !== router);
    for (const [index, peer] of peers.entries()) router.setPeerLoads(String(index), peer.loads, msOf(nowS));
    const body: JsonObject = { messages };
    const text = messages.reduce((all, { content }) => all + content, '');
    const route = new Route(router, router.homes.conversationOf({ api: 'chat', body, text }));
    const visit = route.next(nodes, msOf(nowS));
    if (visit === null) throw new Error('The relay has chosen no node.');
    const onText = (atS: number): void => {
      const home = route.answered(visit, msOf(atS));
      for (const peer of peers) peer.settle(home, msOf(atS));
    };
    return { node: visit.node, onText, onEnd: () => route.close(visit) };
  };
}

class Engine {
  /** The block that is evicted next comes first. */
  readonly #cache = new Set<string>();
  freeS = 0;

  /** Returns the number of cached blocks. Like vLLM, it evicts the end of a prompt before its start. */
  read(blocks: readonly string[], nowS: number): number {
    const miss = blocks.findIndex((block) => !this.#cache.has(block));
    const hits = miss < 0 ? blocks.length : miss;
    for (const block of [...blocks].reverse()) {
      this.#cache.delete(block);
      this.#cache.add(block);
    }
    for (const block of this.#cache) {
      if (this.#cache.size <= CACHE_BLOCKS) break;
      this.#cache.delete(block);
    }
    this.freeS = Math.max(this.freeS, nowS) + ((blocks.length - hits + 0.1) * BLOCK_TOKENS) / PROMPT_TOKENS_PER_S;
    return hits;
  }
}

const textOf = (blocks: readonly string[]): string =>
  blocks.reduce((text, block) => text + block.padEnd(BLOCK_CHARACTERS, '.'), '');

export async function replay(
  all: readonly (readonly Turn[])[],
  scene: Scene,
  policy: Policy,
  seed: number,
): Promise<Outcome> {
  const rng = seededRng(`routing ${seed}`);
  const scripts = shuffled(rng, all);
  const engines = new Map(Array.from({ length: scene.nodes }, (_, index) => [String(index), new Engine()]));
  const events: { readonly atS: number; readonly act: (nowS: number) => unknown }[] = [];
  const at = (atS: number, act: (nowS: number) => unknown): void => {
    const index = events.findIndex((event) => event.atS > atS);
    events.splice(index < 0 ? events.length : index, 0, { atS, act });
  };
  const waits: number[] = [];
  let [started, hits, total] = [0, 0, 0];

  const ask =
    (id: number, index: number) =>
    async (nowS: number): Promise<void> => {
      const [turn, next] = scripts[id % scripts.length]?.slice(index, index + 2) ?? [];
      if (turn === undefined) throw new Error('A conversation has no turns.');
      const conversation = `${seed}-${id}${scene.shares === 'nothing' ? `-${index}` : ''}`;
      const shared = scene.documents ? turn.blocks.length - 1 : scene.shares === undefined ? SYSTEM_BLOCKS : 0;
      const common = scene.documents ? `document ${randomInt(rng, scene.documents)}` : 'system';
      const blocks = turn.blocks.map((hash, i) => (i < shared ? `${common} ${i}` : `${conversation} ${hash}`));
      const messages = [
        { role: 'system', content: textOf(blocks.slice(0, shared)) },
        {
          role: 'user',
          content: scene.sameOpening ? `Task ${Math.floor(id / scene.sameOpening)}` : `${conversation}?`,
        },
        { role: 'assistant', content: textOf(blocks.slice(shared)) },
      ];
      const routed = await policy({ relay: randomInt(rng, RELAYS), conversation, messages }, [...engines.keys()], nowS);
      const engine = engines.get(routed.node) as Engine;
      const cached = engine.read(blocks, nowS);
      const endS = engine.freeS + turn.answerTokens / ANSWER_TOKENS_PER_S;
      at(engine.freeS, (atS) => routed.onText?.(atS));
      at(endS, (atS) => routed.onEnd?.(atS));
      at(endS + (next?.pauseS ?? 30), next === undefined ? ask(started++, 0) : ask(id, index + 1));
      if (nowS <= WARM_S) return;
      [hits, total] = [hits + cached, total + blocks.length];
      waits.push(engine.freeS - nowS);
    };

  while (started < scene.nodes * CONVERSATIONS_PER_NODE) at(randomInt(rng, 300_000) / 1_000, ask(started++, 0));
  for (let lost = 0; scene.replaces && WARM_S + lost * LOSS_EVERY_S < END_S; lost++) {
    at(WARM_S + lost * LOSS_EVERY_S, () => engines.delete(String(lost)));
    at(WARM_S + lost * LOSS_EVERY_S + REPLACEMENT_S, () => engines.set(String(scene.nodes + lost), new Engine()));
  }
  for (let event = events.shift(); event !== undefined && event.atS < END_S; event = events.shift())
    await event.act(event.atS);
  waits.sort((a, b) => a - b);
  const meanS = waits.reduce((sum, wait) => sum + wait, 0) / waits.length;
  return { hitPercent: (100 * hits) / total, meanS, p95S: waits[Math.floor(0.95 * waits.length)] ?? Number.NaN };
}
