/**
 * Two relays with affinity in front of two real vLLM servers, with their own schedulers and prefix caches (scheduler.py).
 * vLLM's counters must show the hits in each API, and a conversation must keep its transcript while its node is killed.
 * Run it with `SYNKTI_TEST_VLLM=PYTHON node test/integ/vllm/affinity.ts`, where PYTHON has vLLM.
 */
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { AffinityRelays, listOf } from '@synkti/agent/test/relay/affinity-setup';
import { clientOf } from '@synkti/agent/test/relay/cutter';
import { startWith } from '@synkti/agent/test/relay/setup';
import { killVllm, startScript } from '@synkti/agent/test/relay/vllm/engine';
import { eventually } from '@synkti/agent/test/wait';
import { parseAnswers } from '@synkti/core/relay/recent';
import { type AnswerApi, PATHS } from '@synkti/core/relay/request';
import type { ChatCompletionMessageParam } from 'openai/resources';
import { say } from '../journeys/shell.ts';

const started: ChildProcess[] = [];
process.once('exit', () => started.forEach(killVllm));
const script = new URL('scheduler.py', import.meta.url);
const flags = ['--max-model-len=8192', '--api-key=key', '--enable-scale-out'];
const variables = { CACHE_TOKENS: '200000', STEP_SECONDS: '0.02' };
const engines = await Promise.all([0, 1].map(() => startScript(started, script, flags, variables)));
const urls = engines.map(({ url }) => url);

/** Returns a counter of each engine. */
const counter = (name: string, of = urls): Promise<number[]> =>
  Promise.all(
    of.map(async (url) => {
      const page = await (await fetch(`${url}/metrics`)).text();
      return Number(new RegExp(`^vllm:prefix_cache_${name}_total\\S* (\\S+)`, 'm').exec(page)?.[1]);
    }),
  );
const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

function bodyOf(api: AnswerApi, name: string, turns: number): object {
  const messages = [{ role: 'user', content: `${name}: ${'Read this file. '.repeat(100)}` }];
  while (messages.length < 2 * turns)
    messages.push({ role: 'assistant', content: 'Yes.' }, { role: 'user', content: 'More.' });
  if (api === 'responses') return { input: messages, max_output_tokens: 2 };
  return {
    max_tokens: 2,
    ...(api === 'completion' ? { prompt: messages.map((one) => one.content).join('\n') } : { messages }),
  };
}

/** Plays the first two turns of five conversations. Returns the hit rate of the second turns, and each engine's tokens. */
async function play(api: AnswerApi, name: string, urlOf: (turn: number) => string): Promise<[number, number[]]> {
  const round = async (turn: number): Promise<void> => {
    for (let id = 0; id < 5; id++) {
      const body = JSON.stringify({ model: 'm', stream: id % 2 === 0, ...bodyOf(api, `${id} ${api} ${name}`, turn) });
      const headers = { authorization: 'Bearer key', 'content-type': 'application/json' };
      const response = await fetch(urlOf(turn + id) + PATHS[api], { method: 'POST', headers, body });
      assert.equal(response.status, 200, await response.text());
    }
  };
  await round(0);
  const [hits, queries] = [await counter('hits'), await counter('queries')];
  await round(1);
  const tokens = (await counter('queries')).map((count, index) => count - (queries[index] ?? 0));
  return [Math.round((100 * (sum(await counter('hits')) - sum(hits))) / sum(tokens)), tokens];
}

const APIS = Object.keys(PATHS) as AnswerApi[];
const byTurns = await startWith([], urls, 600_000);
// This also warms the engines up, whose first response is slow enough for a copy of the request.
for (const api of APIS) {
  const [percent] = await play(api, 'turns', () => byTurns.enginesUrl);
  say(`By turns, ${PATHS[api]} finds ${percent}% of the second turns in the caches.`);
  assert(percent < 20);
}

const [hitsBefore, queriesBefore] = [sum(await counter('hits')), sum(await counter('queries'))];
const relays = await new AffinityRelays(byTurns.enginesUrl, async () => listOf(urls)).add(2);
await relays.reach(2);
for (const api of APIS) {
  const [percent, tokens] = await play(api, 'affinity', (turn) => relays.url(turn));
  say(`With affinity, ${PATHS[api]} finds ${percent}%. The engines have read ${tokens.join(' and ')} tokens.`);
  assert(percent > 75 && !tokens.includes(0));
}
const [hits, queries] = [sum(await counter('hits')) - hitsBefore, sum(await counter('queries')) - queriesBefore];
await eventually(
  async () => parseAnswers(await relays.figures()),
  (figures) => figures?.promptTokens === queries && figures.cachedTokens === hits,
);
say(`The relay reports the engines' own counts: ${hits} of ${queries} tokens.`);
assert.equal((await fetch(relays.url(0) + PATHS.chat, { method: 'POST', body: '{"stream":true}' })).status, 401);

async function converse(
  urlOf: (turn: number) => string,
  salt: string,
  onText?: (turn: number) => Promise<void>,
): Promise<unknown> {
  const messages: ChatCompletionMessageParam[] = [];
  for (let turn = 0; turn < 4; turn++) {
    messages.push({ role: 'user', content: 'Tell me more. '.repeat(20) });
    const body = { model: 'm', messages, max_tokens: 200, stream: true, cache_salt: salt } as const;
    let content = '';
    for await (const { choices } of await clientOf(urlOf(turn)).chat.completions.create(body)) {
      const text = choices[0]?.delta.content ?? '';
      if (content === '' && text !== '') await onText?.(turn);
      content += text;
    }
    messages.push({ role: 'assistant', content });
  }
  return messages;
}

const whole = await converse(() => urls[0] ?? '', 'direct');
const before = await counter('hits');
let home = -1;
const transcript = await converse(
  (turn) => relays.url(turn),
  'relayed',
  async (turn) => {
    if (turn !== 2) return;
    home = (await counter('hits')).findIndex((count, index) => count !== before[index]);
    killVllm(engines[home]?.process as ChildProcess);
  },
);
assert.deepEqual(transcript, whole);
assert.equal(parseAnswers(await relays.figures())?.continued, 1);
const found =
  sum(
    await counter(
      'hits',
      urls.filter((_, index) => index !== home),
    ),
  ) - (before[1 - home] ?? 0);
assert(found > 600, `The last turn has found ${found} tokens.`);
say(
  `A conversation has kept its transcript while its node was killed. Its next turn has found ${found} tokens in the other cache.`,
);
await Promise.all([relays.close(), byTurns.close()]);
process.exit(0);
