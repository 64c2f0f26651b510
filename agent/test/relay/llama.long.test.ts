import { LlamaEngine } from '@synkti/rehearsal/test/internals';
import { LLAMA } from '@synkti/testing/programs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CALLS, outcomeOf } from './openai-calls.ts';
import { ask, chat, listen, type ReadAnswer, type Setup, startWith } from './setup.ts';

type Body = Readonly<Record<string, unknown>>;

/** Each engine breaks its answer after this number of tokens. Characters have fewer. */
const PART = 4;

/** The penalty depends on all tokens before. Without it, the model repeats its text. */
const GREEDY = { temperature: 0, repetition_penalty: 1.3 };

const LINES = ['one 🙂 一 日本語', 'two 🐕 二 東京都', 'three 🌍 三 你好吗', 'four 🚀 四 谢谢你', ''].join('\n');
/** The model continues with similar lines. */
const CHARACTERS = {
  prompt: LINES.repeat(3),
  max_tokens: 60,
  temperature: 0,
  stream: true,
  stream_options: { include_usage: true },
};

/** Keeps only the type of the values that differ between two equal requests. */
const withoutVarying = (outcome: unknown): unknown =>
  JSON.parse(JSON.stringify(outcome), (key, value) =>
    ['id', 'created', 'timings', 'cached_tokens'].includes(key) ? typeof value : value,
  );

describe.skipIf(LLAMA === null)('answer relay with a pretrained model', { tags: 'llama' }, () => {
  let engines: readonly LlamaEngine[] = [];
  let setup: Setup;

  beforeAll(async () => {
    const { server, model } = LLAMA ?? { server: '', model: '' };
    engines = await Promise.all([1, 2].map(() => LlamaEngine.start(server, model)));
    setup = await startWith([], await Promise.all(engines.map((engine) => listen(engine.server))), 600_000);
  });

  afterAll(async () => {
    await setup?.close();
    await Promise.all(engines.map((engine) => engine.stop()));
  });

  /**
   * Compares the answer of one engine with an answer that continues repeatedly on another one. Returns the number of tokens
   * before each continuation.
   */
  async function compare(whole: ReadAnswer, path: string, body: Body, first = PART): Promise<number[]> {
    const requests: Body[] = [];
    for (const engine of engines) engine.breakAfter = (request) => (requests.push(request) === 1 ? first : PART);
    const answer = await ask(setup.relayUrl, body, path);
    for (const engine of engines) engine.breakAfter = () => Number.POSITIVE_INFINITY;
    expect({ first, ...answer }).toEqual({ first, ...whole, continuations: requests.length - 1 });
    expect(answer.continuations).toBeGreaterThan(0);
    const { prompt_tokens: before } = whole.usage as { readonly prompt_tokens: number };
    return requests.slice(1).map(({ prompt }) => (prompt as number[]).length - before);
  }

  it('continues a greedy answer with the same text at 100 tokens', async () => {
    const body = chat('Describe the history of Paris.', { ...GREEDY, max_tokens: 101 });
    const whole = await ask(setup.enginesUrl, body);
    expect(whole).toMatchObject({ finish: 'length', usage: { completion_tokens: 101 } });
    expect(new Set(whole.text.split(' ')).size).toBeGreaterThan(50);
    const points = new Set<number>();
    for (let first = 1; first <= PART; first++) {
      for (const tokens of await compare(whole, '/v1/chat/completions', body, first)) points.add(tokens);
    }
    expect(points.size).toBe(100);
  });

  it('continues an answer until the model ends it', async () => {
    const body = chat('Write about the history of Paris.', { ...GREEDY, ignore_eos: false });
    const whole = await ask(setup.enginesUrl, body);
    expect(whole).toMatchObject({ finish: 'stop', stop: null });
    await compare(whole, '/v1/chat/completions', body);
  });

  it.each([1, 3])('continues an answer that breaks inside characters, with %i tokens per chunk', async (interval) => {
    const body = { ...CHARACTERS, stream_interval: interval };
    const whole = await ask(setup.enginesUrl, body, '/v1/completions');
    expect(whole.text).toMatch(/🙂.*日本語.*你好吗/s);
    const points = await compare(whole, '/v1/completions', body);
    // The next engine repeats the tokens of an incomplete character.
    const received = PART - (PART % interval);
    expect(points.some((tokens, index) => tokens - (points[index - 1] ?? 0) < received)).toBe(true);
  });

  it.each(Object.entries(CALLS))("returns what llama.cpp's own API returns: %s", async (_, call) => {
    const url = engines[0]?.url ?? '';
    const own = await startWith([], [url], 600_000);
    const [direct, relayed] = [await outcomeOf(call, url), await outcomeOf(call, own.relayUrl)];
    await own.close();
    expect(withoutVarying(relayed)).toEqual(withoutVarying(direct));
  });

  it('finds a stop string that several engines generate', async () => {
    const stop = '三 你好吗\nfour';
    const body = { ...CHARACTERS, stop };
    const whole = await ask(setup.enginesUrl, body, '/v1/completions');
    expect(whole).toMatchObject({ finish: 'stop', stop });
    await compare(whole, '/v1/completions', body);
  });
});
