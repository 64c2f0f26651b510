import { crc32 } from 'node:zlib';
import { expect, it } from 'vitest';
import { parseHints } from '../../relay/affinity/hints.ts';
import { PrefixIndex } from '../../relay/affinity/prefix-index.ts';
import { Route, type Visit } from '../../relay/affinity/route.ts';
import { Router } from '../../relay/affinity/router.ts';
import type { JsonObject } from '../../text/json.ts';
import { monoMs } from '../../time.ts';

const NODES = [1, 2, 3, 4].map((host) => `10.0.0.${host}:8000`);
const NOW = monoMs(0);
const IDS = [0, 1, 2, 3, 4, 5, 6, 7];
const long = (name: unknown): string => `Text ${name}. `.repeat(1_000);
const chat = (...texts: string[]) => ({ messages: texts.map((content) => ({ role: 'user', content })) });

function start(router: Router, body: JsonObject) {
  const api = 'prompt' in body ? 'completion' : 'chat';
  const route = new Route(router, router.homes.conversationOf({ api, body, text: JSON.stringify(body) }));
  return { route, visit: route.next(NODES, NOW) as Visit };
}

function ask(router: Router, body: JsonObject, peer?: Router): string {
  const { route, visit } = start(router, body);
  const hints = parseHints(JSON.stringify({ homes: [route.answered(visit, NOW)] }));
  for (const home of hints.homes ?? []) peer?.settle(home, NOW);
  route.close(visit);
  return visit.node;
}

it.each<[string, (document: string, question: string) => JsonObject]>([
  ['a message of its own', chat],
  ['the message of the question', (document, question) => chat(document + question)],
  ['a text completion', (document, question) => ({ prompt: document + question })],
  [
    'requests with different cache keys',
    (document, question) => ({ ...chat(document, question), prompt_cache_key: question }),
  ],
])('finds a document in %s, also on another relay', (_, bodyOf) => {
  const [router, peer] = [new Router(crc32), new Router(crc32)];
  const homes = IDS.map((id) => ask(router, bodyOf(long(id), 'Why? '.repeat(200)), peer));
  expect(new Set(homes).size).toBe(4);
  for (const id of IDS)
    expect(new Set(IDS.map((question) => ask(peer, bodyOf(long(id), `${question}?`))))).toEqual(new Set([homes[id]]));
});

it.each(['cache_salt', 'model'])('shares no prefix between two values of %s', (field) => {
  const router = new Router(crc32);
  ask(router, { ...chat(long(1)), [field]: 'a' });
  expect(
    ['a', 'b'].map((value) => start(router, { ...chat(long(1)), [field]: value }).visit.home.shared !== undefined),
  ).toEqual([true, false]);
});

it('spreads conversations with the same opening, and keeps each on its node', () => {
  const router = new Router(crc32);
  const turn = (id: number, ...more: string[]) => ask(router, chat('Be helpful. '.repeat(30), 'Hi', long(id), ...more));
  const homes = IDS.map((id) => turn(id));
  expect(new Set(homes).size).toBe(4);
  expect(IDS.map((id) => turn(id, 'And then?'))).toEqual(homes);
});

it('sends samples of one prompt after the first, which has no text yet, up to the bound', () => {
  const router = new Router(crc32);
  const nodes = IDS.map(() => start(router, chat(long(1))).visit.node);
  expect([new Set(nodes.slice(0, 4)).size, new Set(nodes).size]).toEqual([1, 2]);
});

it('forgets a request that has ended without text', () => {
  const router = new Router(crc32);
  const { route, visit } = start(router, chat(long(1)));
  route.close(visit);
  expect(start(router, chat(long(1))).visit.home.shared).toBeUndefined();
});

it('keeps only the prefixes that were used last', () => {
  const index = new PrefixIndex(100);
  const requestOf = (id: number) => ({ key: String(id), previousKey: '', size: 1, marks: [id] });
  const ids = Array.from({ length: 1_000 }, (_, id) => id);
  for (const id of ids) for (const used of [id, 0]) index.add(requestOf(used), 'a', NOW);
  const known = ids.filter((id) => index.matches(requestOf(id)).size > 0);
  expect(known.length).toBeLessThanOrEqual(100);
  expect(known).toEqual(expect.arrayContaining([0, ...ids.slice(-40)]));
});
