/** Cuts answers of the mock engine after every event. vllm/vllm.long.test.ts does the same with a real vLLM. */
import { createServer } from 'node:http';
import { LlmEngine } from '@synkti/rehearsal/test/internals';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type CutResult, Cutter, clientOf, outcomeOf, sweep } from './cutter.ts';
import { chat, listen } from './setup.ts';

const [large, small] = [new LlmEngine(Number.POSITIVE_INFINITY), new LlmEngine(Number.POSITIVE_INFINITY)];
let [largeUrl, smallUrl] = ['', ''];
let cutter: Cutter;

beforeAll(async () => {
  [largeUrl, smallUrl] = [await listen(large.server), await listen(small.server)];
  cutter = await new Cutter([]).start();
});
beforeEach(() => {
  cutter.engines = [largeUrl];
  cutter.answerEngine = null;
  large.offersParsers = true;
  small.offersParsers = true;
  small.contextLength = large.contextLength;
});
afterAll(async () => {
  await cutter.close();
  for (const { server } of [large, small]) server.close().closeAllConnections();
});

type Body = ReturnType<typeof chat>;

const THINKING = { chat_template_kwargs: { enable_thinking: true }, max_tokens: 24, ignore_eos: false };
const tools = [{ type: 'function', function: { name: 'note' } }];
const CALLING = chat('why', { ...THINKING, tools, max_tokens: 99 });

const cutEverywhere = (body: Body, more?: readonly number[]): Promise<CutResult[]> =>
  sweep(cutter, body, (actual, expected) => expect(actual).toEqual(expected), more);

async function expectContinued(body: Body, more?: readonly number[]): Promise<void> {
  const results = await cutEverywhere(body, more);
  expect(results).not.toContain('interrupted');
  expect(results).toContain('continued');
}

const direct = async (body: Body): Promise<string> => JSON.stringify(await outcomeOf(clientOf(largeUrl), body));

describe('an answer that is cut after any event', () => {
  it.each([true, false])('keeps the text that a parser holds back (endpoints of the parsers: %s)', async (offers) => {
    large.offersParsers = offers;
    const body = chat('why', THINKING);
    expect(await direct(body)).toContain(' < ');
    await expectContinued(body);
  });

  it('has the same tool calls, also after three cuts', async () => {
    expect(await direct(CALLING)).toMatch(/"calls":\["#note.+","#note.+"\],"ends":\[\["tool_calls"/);
    await expectContinued(CALLING, [2, 3]);
  });

  it('has no end token if its stop string is unused', () => expectContinued({ ...CALLING, stop: 'never' }));

  it('ends at a stop string inside a call', async () => {
    const body = { ...CALLING, stop: '</call><c' };
    expect(await direct(body)).toContain('["tool_calls","</call><c"]');
    await expectContinued(body);
  });

  it('continues calls if only some engines offer their parsers', async () => {
    small.offersParsers = false;
    cutter.engines = [small, large].map((engine) => (engine === small ? smallUrl : largeUrl));
    const outcome = await outcomeOf(clientOf(cutter.relayUrl, { id: 'mixed', after: [22] }), CALLING);
    expect(JSON.stringify(outcome)).toBe(await direct(CALLING));
    expect(cutter.answersOf('mixed').map(({ isCut }) => isCut)).toEqual([true, false]);
  });

  it.each([
    ['no endpoints of the parsers', {}, false],
    ['a strict tool', { tools: [{ type: 'function', function: { name: 'note', strict: true } }] }, true],
    ['a required call', { tool_choice: 'required' }, true],
  ])('starts again or fails with %s', async (_, more, offers) => {
    large.offersParsers = offers;
    const results = await cutEverywhere({ ...CALLING, chat_template_kwargs: undefined, ...more });
    expect(results.join(' ')).toMatch(/^(restarted )+(interrupted )+(finished ?)+$/);
  });

  it.each([500, 503])('continues calls after the lookups have failed with status %i for a while', async (status) => {
    let failures = 0;
    const failing = createServer((_, response) => void response.writeHead(failures++ < 2 ? status : 503).end());
    cutter.engines = [largeUrl, ...Array(2).fill(await listen(failing))];
    const outcome = await outcomeOf(clientOf(cutter.relayUrl, { id: `gap ${status}`, after: [22] }), CALLING);
    failing.close();
    expect(JSON.stringify(outcome)).toBe(await direct(CALLING));
    expect(failures).toBeGreaterThan(5);
  });

  it('fails if it cannot continue and lacks its token counts', async () => {
    const results = await cutEverywhere(chat('hello', { logprobs: true, max_tokens: 4 }));
    expect(results.slice(-2)).toEqual(['interrupted', 'finished']);
  });
});

describe('engines with different context lengths', () => {
  const accepted = (id: string): string[] =>
    cutter.answersOf(id).flatMap(({ status, engine }) => (status === 200 ? [engine] : []));
  const relayed = async (id: string, body: Body, after = [9]): Promise<string> =>
    JSON.stringify(await outcomeOf(clientOf(cutter.relayUrl, { id, after }), body));

  it.each([undefined, 5_000])('continue on the shorter one if the answer fits, with max_tokens %s', async (limit) => {
    small.contextLength = 100;
    cutter.engines = [largeUrl, ...Array(20).fill(smallUrl)];
    const body = { ...CALLING, max_tokens: limit };
    expect(await relayed(`fits ${limit}`, body)).toBe(await direct(body));
    expect(accepted(`fits ${limit}`)).toEqual([largeUrl, smallUrl]);
  });

  it('continue on the longer one when the shorter one is full', async () => {
    small.contextLength = 50;
    cutter.engines = [largeUrl, smallUrl, smallUrl];
    const body = chat('hello', { max_tokens: 60 });
    expect(await relayed('grows', body)).toBe(await direct(body));
    expect(accepted('grows')).toEqual([largeUrl, smallUrl, largeUrl]);
  });

  it('continue exactly if the shorter one is full inside a character', async () => {
    cutter.engines = [largeUrl, smallUrl, smallUrl];
    const body = chat('one two three', { max_tokens: 40 });
    const whole = await direct(body);
    expect(whole).toMatch(/[é日🙂]/u);
    for (small.contextLength = 45; small.contextLength < 70; small.contextLength++) {
      expect(await relayed(`character ${small.contextLength}`, body, [6])).toBe(whole);
    }
  });

  it('find the only one that can parse a long answer', async () => {
    small.contextLength = 10;
    cutter.engines = [largeUrl, ...Array(11).fill(smallUrl)];
    cutter.answerEngine = largeUrl;
    const body = { ...CALLING, chat_template_kwargs: undefined };
    expect(await relayed('rare', body, [3])).toBe(await direct(body));
    expect(accepted('rare')).toHaveLength(2);
  });

  it('end an answer where all their contexts end', async () => {
    small.contextLength = 50;
    cutter.engines = [smallUrl];
    const body = chat('hello', { max_tokens: undefined });
    expect(await relayed('full', body)).toBe(JSON.stringify(await outcomeOf(clientOf(smallUrl), body)));
    expect(accepted('full')).toHaveLength(2);
  });

  it('report an answer that fits no other engine', async () => {
    small.contextLength = 30;
    cutter.engines = [largeUrl, ...Array(20).fill(smallUrl)];
    expect(await relayed('too long', chat('hello'))).toBe('{"error":"interrupted"}');
  });

  it.each([{}, { logprobs: true }, { logprobs: true, stream: false }])('all accept a long prompt: %j', async (more) => {
    small.contextLength = 30;
    cutter.engines = [smallUrl, smallUrl, largeUrl];
    const body = chat('hello', more);
    expect(await relayed(`long ${JSON.stringify(more)}`, body, [])).toBe(await direct(body));
    cutter.engines = [smallUrl];
    expect(await relayed('refused', body, [])).toBe('{"error":400}');
  });
});
