import { crc32 } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { cacheUseBetween, readCacheUse } from '../../engine/cache.ts';
import { parseHints } from '../../relay/affinity/hints.ts';
import { Homes, MAX_HOMES } from '../../relay/affinity/homes.ts';
import { EngineNodes, pollPauseMs } from '../../relay/affinity/nodes.ts';
import { Route, type Visit } from '../../relay/affinity/route.ts';
import { Router } from '../../relay/affinity/router.ts';
import type { AnswerApi } from '../../relay/request.ts';
import type { JsonObject } from '../../text/json.ts';
import { monoMs } from '../../time.ts';

const NODES = ['a', 'b', 'c', 'd'];
const at = (seconds: number) => monoMs(1_000 * seconds);
const SYSTEM = 'Be helpful. '.repeat(500);
const user = (content: unknown) => ({ role: 'user', content });
const ANSWER = { role: 'assistant', content: 'Yes.' };

describe('a later request', () => {
  function afterFirst(api: AnswerApi, first: JsonObject, later: JsonObject) {
    const homes = new Homes(crc32);
    const of = (body: JsonObject) => homes.conversationOf({ api, body, text: ' '.repeat(100) });
    homes.set({ ...of(first), node: 'a' }, at(0));
    return { home: homes.of(of(later)), percent: homes.matches(of(later), at(0)).get('a')?.size ?? 0 };
  }
  const continues = (...args: Parameters<typeof afterFirst>): boolean => afterFirst(...args).home !== undefined;
  const chat = (...messages: object[]) => ({ messages: [{ role: 'system', content: SYSTEM }, ...messages] });
  const marked = { cache_control: { type: 'ephemeral' } };
  const billed = (id: number) => [{ text: `x-anthropic-billing-header: ${id}` }, { text: SYSTEM }];
  const ids = Array.from({ length: 3_000 }, (_, id) => 50 * id);

  it.each<[string, AnswerApi, JsonObject, JsonObject]>([
    ['more messages', 'chat', chat(user('1')), chat(user('1'), ANSWER, user('2'))],
    ['a moved cache marker', 'messages', chat(user([{ text: '1', ...marked }])), chat(user('1'), ANSWER)],
    ['an image', 'messages', chat(user([{ source: 'x', ...marked }])), chat(user([{ source: 'x' }]), ANSWER)],
    ['another billing line', 'messages', { system: billed(1) }, { system: billed(2) }],
    [
      'a list instead of a text',
      'responses',
      { input: '1' },
      { input: [user('1'), { type: 'function_call' }, user('2')] },
    ],
  ])('continues a conversation with %s', (_, api, first, later) => expect(continues(api, first, later)).toBe(true));

  it.each<[string, AnswerApi, JsonObject, JsonObject]>([
    ['question', 'chat', chat(user('1')), chat(user('2'))],
    ['question after a greeting', 'chat', chat(ANSWER, user('1')), chat(ANSWER, user('2'))],
    ['second message', 'responses', { input: [user('rules'), user('1')] }, { input: [user('rules'), user('2')] }],
    ['image', 'chat', chat(user([{ image_url: '1' }])), chat(user([{ image_url: '2' }]))],
    ['system prompt', 'messages', { system: '1' }, { system: '2' }],
    ['model', 'chat', { model: '1' }, { model: '2' }],
    ['salt', 'chat', { cache_salt: '1' }, { cache_salt: '2' }],
    [
      'question and the same cache key',
      'responses',
      { prompt_cache_key: 'k', input: '1' },
      { prompt_cache_key: 'k', input: '2' },
    ],
  ])('starts a conversation with another %s', (_, api, first, later) =>
    expect(continues(api, first, later)).toBe(false),
  );

  it.each<[string, unknown, unknown, number]>([
    ['a longer prompt', `${SYSTEM}1\n`, `${SYSTEM}1 Yes. ${SYSTEM}`, 50],
    ['a list of prompts', SYSTEM, [`${SYSTEM} 2`], 100],
    ['more token IDs', ids, [...ids, 1], 100],
    ['another first token ID', [1, ...ids], [2, ...ids], 0],
    ['another end', `${SYSTEM}1?`, `${SYSTEM}2?`, 100],
    ['another start', `1${SYSTEM}`, `2${SYSTEM}`, 0],
  ])('finds the cached share of a text completion with %s', (_, first, later, percent) =>
    expect(afterFirst('completion', { prompt: first }, { prompt: later }).percent).toBeCloseTo(percent, -1),
  );
});

const conversation = (id: number, size = 100) => ({ key: String(id), previousKey: String(id), size });

function turn(router: Router, id: number, { nodes = NODES, seconds = 0, size = 100, ends = true } = {}): string {
  const route = new Route(router, conversation(id, size));
  const visit = route.next(nodes, at(seconds)) as Visit;
  route.answered(visit, at(seconds));
  if (ends) route.close(visit);
  return visit.node;
}

const times = <T>(length: number, act: (index: number) => T): T[] => Array.from({ length }, (_, index) => act(index));
const counts = (nodes: readonly unknown[]): number[] => NODES.map((node) => nodes.filter((one) => one === node).length);

describe('the router', () => {
  it('spreads conversations, and moves only those of a lost node', () => {
    const router = new Router(crc32);
    const first = times(40, (id) => turn(router, id));
    expect(counts(first)).toEqual([10, 10, 10, 10]);
    const second = times(40, (id) => turn(router, id, { nodes: ['b', 'c', 'd'] }));
    expect(first.filter((node, id) => node !== second[id])).toEqual(Array(10).fill('a'));
    expect(times(40, (id) => turn(router, id, { nodes: [...NODES, 'e'] }))).toEqual(second);
    expect(router.loads).toEqual([]);
  });

  it('spreads a burst before any of it has text', () => {
    const router = new Router(crc32);
    expect(counts(times(8, (id) => new Route(router, conversation(id)).next(NODES, at(0))?.node))).toEqual([
      2, 2, 2, 2,
    ]);
  });

  it('leaves a home that is above the bound', () => {
    const router = new Router(crc32);
    const nodes = times(80, () => turn(router, 1, { ends: false }));
    expect(new Set(nodes.slice(0, 3)).size).toBe(1);
    expect(Math.max(...counts(nodes))).toBeLessThanOrEqual(1.25 * 20 + 2);
  });

  it('counts the requests of another relay until that falls silent', () => {
    const router = new Router(crc32);
    const node = turn(router, 1);
    router.setPeerLoads('peer', [{ node, open: 20, unread: 0 }], at(0));
    expect([3, 4].map((seconds) => router.choose(conversation(1), NODES, at(seconds)) === node)).toEqual([false, true]);
  });

  it('keeps room for a large conversation while it is active', () => {
    const router = new Router(crc32);
    const node = turn(router, 0, { size: 10_000 });
    expect(times(9, (id) => turn(router, 1 + id))).not.toContain(node);
    expect(times(4, (id) => turn(router, 10 + id, { seconds: 600 }))).toContain(node);
  });

  it('gives a node that another has overtaken no new conversations for a minute, but leaves it its own', () => {
    const router = new Router(crc32);
    for (const id of [0, 1]) turn(router, id, { nodes: ['a'] });
    const route = new Route(router, conversation(0));
    const [hung, copy] = times(2, () => route.next(NODES, at(0))) as [Visit, Visit];
    route.answered(copy, at(0));
    for (const visit of [hung, copy]) route.close(visit);
    expect([hung.node, turn(router, 0), router.choose(conversation(1), NODES, at(0))]).toEqual(['a', copy.node, 'a']);
    expect(times(9, (id) => turn(router, 2 + id, { seconds: 59 }))).not.toContain('a');
    expect(turn(router, 20, { seconds: 60 })).toBe('a');
  });

  it('sends a retry past the node that failed it, although that is the emptiest and answers others', () => {
    const router = new Router(crc32);
    turn(router, 0, { nodes: ['b'], size: 10_000 });
    router.evict({ ...conversation(1), node: turn(router, 1, { nodes: ['a'] }) }, at(0));
    turn(router, 2, { nodes: ['a'] });
    expect([['a', 'b'], ['a']].map((nodes) => router.choose(conversation(1), nodes, at(0)))).toEqual(['b', 'a']);
    turn(router, 1, { nodes: ['a'] });
    expect(turn(router, 1)).toBe('a');
  });

  it('suspects no node if most have failed', () => {
    const router = new Router(crc32);
    for (const node of ['a', 'b', 'c']) router.suspect(node, at(0));
    expect(new Set(times(40, (id) => router.choose(conversation(id), NODES, at(0)))).size).toBe(4);
  });

  it('forgets the conversation that has rested longest', () => {
    const homes = new Homes(crc32);
    for (const id of [...times(MAX_HOMES, Number), 0, MAX_HOMES]) homes.set({ ...conversation(id), node: 'a' }, at(0));
    expect(times(3, (id) => homes.of(conversation(id))?.node)).toEqual(['a', undefined, 'a']);
    expect(homes.activeSizes(at(0)).get('a')).toBe(100 * MAX_HOMES);
  });
});

it.each<[string, number, number, (route: Route, visit: Visit) => unknown]>([
  ['are silent', 4, 4, () => {}],
  ['fail', 4, 2, (route, visit) => expect(route.refused(visit, 500, '')).toBe(true)],
  ['refuse the key', 4, 1, (route, visit) => expect(route.refused(visit, 401, '')).toBe(true)],
  ['are busy', 4, 4, (route, visit) => route.refused(visit, 429, '')],
  ['have short contexts', 4, 8, (route, visit) => route.refused(visit, 400, 'maximum context length is 9')],
  ['lack the model', 99, 16, (route, visit) => route.refused(visit, 404, '')],
  ['accept no connection', 4, 2, (route, visit) => route.unreached(visit, false)],
])('ends at the load balancer if all nodes %s', (_, nodes, expected, respond) => {
  const route = new Route(new Router(crc32), conversation(1));
  const visits = times(30, () => {
    const visit = route.next(times(nodes, String), at(0));
    if (visit !== null) respond(route, visit);
    return visit ?? [];
  });
  expect(visits.flat()).toHaveLength(expected);
});

describe('the nodes of the engines', () => {
  function reached(): EngineNodes {
    const nodes = new EngineNodes(at(0));
    nodes.setList({ healthy: NODES, others: [] }, at(0));
    expect(nodes.usable(at(0))).toEqual([]);
    for (const node of nodes.dueProbes(at(0))) nodes.setReached(node, true, at(0));
    return nodes;
  }

  it('get no requests by a list that is 10 s old, or older than another', () => {
    const nodes = reached();
    expect([nodes.usable(at(8)), nodes.usable(at(9.5)), nodes.detour(at(9.5))]).toEqual([NODES, [], 'unlisted']);
    nodes.setList({ healthy: ['a'], others: ['b'] }, at(9));
    nodes.setList({ healthy: NODES, others: [] }, at(8));
    expect([nodes.usable(at(10)), NODES.filter((node) => nodes.isListed(node))]).toEqual([['a'], ['a', 'b']]);
  });

  it('are left to the load balancer if most do not respond', () => {
    const nodes = reached();
    for (const node of ['a', 'b']) nodes.setReached(node, false, at(1));
    expect([nodes.usable(at(1)), nodes.dueProbes(at(3))]).toEqual([
      ['c', 'd'],
      ['a', 'b'],
    ]);
    nodes.setReached('c', false, at(1));
    expect([nodes.usable(at(1)), nodes.detour(at(1))]).toEqual([[], 'unreachable']);
  });

  it('are left to the load balancer if a healthy one does not respond for a minute', () => {
    const nodes = reached();
    for (const seconds of [10, 50]) nodes.setReached('a', false, at(seconds));
    nodes.setList({ healthy: NODES, others: [] }, at(68));
    expect([nodes.detour(at(69)), nodes.detour(at(70))]).toEqual([null, 'unreachable']);
    nodes.setReached('a', true, at(71));
    expect(nodes.usable(at(71))).toEqual(NODES);
  });

  it('are listed at most once a second by all relays together, and more rarely after errors', () => {
    for (const relays of [1, 2, 5, 100]) expect(pollPauseMs(relays, 0) / relays).toBeGreaterThanOrEqual(1_000);
    expect([0, 1, 2, 2_000].map((failures) => pollPauseMs(2, failures))).toEqual([3_000, 6_000, 12_000, 60_000]);
  });
});

it('ignores hints of which any value is damaged', () => {
  const node = '10.0.0.1:8000';
  const hints = {
    homes: [{ ...conversation(1), node }],
    sent: [{ ...conversation(2), node, marks: [3], shared: { key: '1', size: 4 } }],
    loads: [{ node, open: 1, unread: 0 }],
    list: { healthy: [node], others: [node], ageMs: 5 },
  };
  const text = JSON.stringify(hints);
  expect(parseHints(text)).toEqual(hints);
  for (const { 0: value, index } of text.matchAll(/"\d[\d.:]*"|\d+/g)) {
    for (const wrong of ['-1', 'null', '"10.0.0.1:99999"', '{']) {
      expect(parseHints(text.slice(0, index) + wrong + text.slice(index + value.length))).toEqual({});
    }
  }
});

it("reads the use of vLLM's cache, without restarts and the probes of an idle engine", () => {
  const page = [
    'queries_total{engine="0"} 1e+03',
    'queries_total{engine="1"} 24.0',
    'hits_total{} 512.0',
    'hits_created 9',
  ];
  const use = { promptTokens: 1_024, cachedTokens: 512 };
  expect(readCacheUse(page.map((line) => `vllm:prefix_cache_${line}\n`).join(''))).toEqual(use);
  expect(readCacheUse('Not found')).toBeNull();
  const since = (promptTokens: number, cachedTokens: number) => cacheUseBetween({ promptTokens, cachedTokens }, use);
  expect([since(24, 512), since(1_023, 512), since(900, 600)]).toEqual([
    { promptTokens: 1_000, cachedTokens: 0 },
    null,
    null,
  ]);
});
