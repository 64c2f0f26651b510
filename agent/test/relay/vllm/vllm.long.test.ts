/** The relay in front of vLLM's own API server and parsers. OpenAI's and Anthropic's clients read the answers. */
import { type ChildProcess, execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { VLLM_PYTHON } from '@synkti/testing/programs';
import type { ChatCompletionMessageParam } from 'openai/resources';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type CutResult, Cutter, clientOf, outcomeOf, sweep } from '../cutter.ts';
import { hermesCall, reciting, startVllm, TOOLS, type Vllm, xmlCall } from './engine.ts';

const THOUGHT = '<think>\nIs a < b, or <b> < <c?\n</think>\n\n';
const STORY = `${THOUGHT}The 日本 ship 🙂 left <b>before</b> noon.\nObservation: it came back.`;
const CALLS = [{ city: 'São "P" <a>', days: 12 }, { city: 'Oslo' }];
const callsWith = (call: (args: object) => string): string => `${THOUGHT}I look.\n${CALLS.map(call).join('\n')}`;
const UNSTREAMED = { stream: false, stream_options: undefined };
const NO_THINKING = { chat_template_kwargs: { enable_thinking: false } };
const SMALL_CONTEXT = 400;
const prompt = `<|im_start|>user\n${JSON.stringify([STORY])}<|im_end|>\n<|im_start|>assistant\n`;

/** These continue with and without the endpoints of the parsers. Token 30 is a full stop. */
const PLAIN: Record<string, Record<string, unknown>> = {
  'reasoning and text': reciting(STORY),
  'only text': reciting('It is 1 < 2, 日本 🙂.', NO_THINKING),
  'only reasoning': reciting('<think>a < < < b <'),
  'a limit': reciting(STORY, { max_tokens: 26 }),
  'a stop string': reciting(STORY, { stop: ['\nObservation:', 'never'] }),
  'a stop string inside tokens': reciting(STORY, { stop: 'ip 🙂 le' }),
  'a stop string in the reasoning': reciting(STORY, { stop: 'b> <' }),
  'an included stop string': reciting(STORY, { stop: 'left <b', include_stop_str_in_output: true }),
  'an unused stop string': reciting(STORY, { stop: 'came late' }),
  'a stop token': reciting(STORY, { stop: 'never', stop_token_ids: [30] }),
  'three tokens per chunk': reciting(STORY, { stream_interval: 3 }),
  'no stream': reciting(STORY, UNSTREAMED),
  'no stream, and an unused stop string': reciting(STORY, { ...UNSTREAMED, stop: 'came late' }),
  'a text completion': { model: 'm', prompt, max_tokens: 99, stop: '\nObservation:', stream: true },
};

const withTools = (call: (args: object) => string): Record<string, Record<string, unknown>> => ({
  'two calls': reciting(callsWith(call), { tools: TOOLS }),
  'only a call': reciting(call({ city: 'Rome' }), { tools: TOOLS, ...NO_THINKING }),
  'a call that ends the reasoning': reciting(`<think>I look.${call({ city: 'Rome' })}`, { tools: TOOLS }),
  'text after a call': reciting(`<think>a</think>${call({})}\nDone.`, { tools: TOOLS }),
  'a call inside the reasoning': reciting(`<think>I will ${call({})} ok</think>Hi`, { tools: TOOLS }),
  'unused tools': reciting(STORY, { tools: TOOLS }),
  'forbidden tools': reciting(callsWith(call), { tools: TOOLS, tool_choice: 'none' }),
  'a limit inside a call': reciting(callsWith(call), { tools: TOOLS, max_tokens: 50 }),
  'calls and an unused stop string': reciting(callsWith(call), { tools: TOOLS, stop: 'came late' }),
  'a stop string inside a call': reciting(callsWith(call), { tools: TOOLS, stop: 'slo' }),
  'calls with five tokens per chunk': reciting(callsWith(call), { tools: TOOLS, stream_interval: 5 }),
});

const strict = TOOLS.map((tool) => ({ ...tool, function: { ...tool.function, strict: true } }));
const ONE_CALL = `${THOUGHT}${hermesCall({ city: 'Rome' })}`;
const OTHERS: Record<string, Record<string, unknown>> = {
  JSON: reciting(`${THOUGHT}{"a": 1}`, { response_format: { type: 'json_object' } }),
  'a required call': reciting(ONE_CALL, { tools: TOOLS, tool_choice: 'required' }),
  'a strict tool': reciting(ONE_CALL, { tools: strict }),
  'at most one call': reciting(ONE_CALL, { tools: TOOLS, parallel_tool_calls: false }),
  'two choices': reciting('<think>a</think>b c', { n: 2 }),
  'a penalty': reciting(STORY, { presence_penalty: 0.1 }),
};

describe.skipIf(VLLM_PYTHON === null)('the relay with a real vLLM', { tags: ['vllm'], timeout: 600_000 }, () => {
  const started: ChildProcess[] = [];
  let [hermes, small, xml] = [] as unknown as [Vllm, Vllm, Vllm];
  let cutter: Cutter;

  beforeAll(async () => {
    const args = (parser: string, context: number) => [
      `--tool-call-parser=${parser}`,
      `--max-model-len=${context}`,
      '--enable-scale-out',
    ];
    [hermes, small, xml] = await Promise.all([
      startVllm(started, args('hermes', 4_096)),
      startVllm(started, args('hermes', SMALL_CONTEXT), 0.01),
      startVllm(started, args('qwen3_xml', 4_096)),
    ]);
    cutter = await new Cutter([]).start();
  }, 900_000);
  beforeEach(() => {
    cutter.engines = [hermes.url];
    cutter.refused = null;
  });
  afterAll(async () => {
    for (const child of started) child.kill('SIGKILL');
    await cutter?.close();
  });

  const cutEverywhere = (body: Record<string, unknown>, more?: readonly number[]): Promise<CutResult[]> =>
    sweep(cutter, body, (actual, expected) => expect(actual).toEqual(expected), more);

  async function expectContinued(body: Record<string, unknown>, more?: readonly number[]): Promise<void> {
    const results = await cutEverywhere(body, more);
    expect(results).not.toContain('interrupted');
    expect(results).toContain('continued');
  }

  async function expectInterrupted(body: Record<string, unknown>): Promise<void> {
    expect((await cutEverywhere(body)).join(' ')).toMatch(/^(restarted )+(interrupted )+(finished ?){1,2}$/);
  }

  it('has the version that Workload.vllm deploys', async () => {
    const { version } = (await (await fetch(`${hermes.url}/version`)).json()) as { version: string };
    expect(readFileSync('lib/vllm.ts', 'utf8')).toContain(`'vllm/vllm-openai:v${version}'`);
  });

  it.each(Object.entries({ ...PLAIN, ...withTools(hermesCall) }))('continues %s', (_, body) => expectContinued(body));

  it.each(Object.entries(withTools(xmlCall)))('continues %s with a parser for XML', (_, body) => {
    cutter.engines = [xml.url];
    return expectContinued(body);
  });

  it.each(Object.entries(PLAIN))('continues %s without the endpoints of the parsers', (_, body) => {
    cutter.refused = /render$/;
    return expectContinued(body);
  });

  it('continues behind a load balancer that forwards only the paths below /v1/', async () => {
    cutter.refused = /render$|tokenize$/;
    for (const more of [{}, { stop: 'left <b', stream_interval: 2 }]) {
      await expectContinued(reciting(STORY, { ...more, stream_options: undefined }));
    }
  });

  it('continues an answer that is cut three times', async () => {
    await expectContinued(reciting(callsWith(hermesCall), { tools: TOOLS }), [3, 7]);
    await expectContinued(reciting(STORY, { stop: '\nObservation:' }), [2, 5]);
    await expectContinued(reciting(STORY, { stream_interval: 3 }), [2, 1]);
  });

  it.each(Object.entries(OTHERS))('starts again or reports an error for %s', (_, body) => expectInterrupted(body));

  it('starts again or reports an error for tools without the endpoints of the parsers', () => {
    cutter.refused = /render$/;
    return expectInterrupted(reciting(ONE_CALL, { tools: TOOLS }));
  });

  it('starts calls again for a client without a stream', async () => {
    expect(await cutEverywhere(reciting(ONE_CALL, { tools: TOOLS, ...UNSTREAMED }))).toEqual(['restarted']);
  });

  it("passes on the engine's own chunks", async () => {
    const chunksOf = async (url: string): Promise<string> => {
      const body = JSON.stringify(reciting(callsWith(hermesCall), { tools: TOOLS, stop: 'never', stream_interval: 2 }));
      const headers = { 'content-type': 'application/json' };
      const text = await (await fetch(`${url}/v1/chat/completions`, { method: 'POST', headers, body })).text();
      return text.replace(/chatcmpl-[\w-]+|"created":\d+|,"(prompt_)?token_ids":null/g, '');
    };
    expect(await chunksOf(cutter.relayUrl)).toBe(await chunksOf(hermes.url));
  });

  it('starts the Responses and Messages APIs again, or ends them with their own error', async () => {
    const script = fileURLToPath(new URL('clients.py', import.meta.url));
    const { stdout } = await promisify(execFile)(VLLM_PYTHON ?? '', [script, hermes.url, cutter.relayUrl]);
    const all = Object.entries<string[]>(JSON.parse(stdout));
    expect(all).toHaveLength(4);
    for (const [name, results] of all) {
      expect(`${name}: ${results.join(' ')}`).toMatch(/: (same ){3,}(interrupted )+same$/);
      const cuts = results.map((_, events) => cutter.answersOf(`${name} ${events}`)[0]?.isCut);
      expect(cuts).toEqual(results.map((_, events) => events < results.length - 1));
    }
  });

  it('refuses each path below /v1/ that the flag for the parsers adds', async () => {
    const { paths } = (await (await fetch(`${hermes.url}/openapi.json`)).json()) as { paths: object };
    const added = Object.keys(paths).filter((path) => /render|^\/inference/.test(path));
    expect(added.length).toBeGreaterThan(5);
    for (const path of added) expect((await fetch(cutter.relayUrl + path, { method: 'POST' })).status).toBe(404);
  });

  describe('with two context lengths', () => {
    const LONG = `${THOUGHT}${'One more. '.repeat(50)}`;

    it.each([{}, { max_tokens: 2_000 }, { tools: TOOLS }])('continues on the shorter one with %j', async (more) => {
      cutter.engines = [hermes.url, small.url];
      await expectContinued(reciting(STORY, more));
      cutter.engines = [hermes.url, ...Array(20).fill(small.url)];
      const plan = { id: `only small ${JSON.stringify(more)}`, after: [9] };
      const whole = await outcomeOf(clientOf(hermes.url), reciting(STORY, more));
      expect(await outcomeOf(clientOf(cutter.relayUrl, plan), reciting(STORY, more))).toEqual(whole);
      expect(cutter.answersOf(plan.id).at(-1)).toMatchObject({ engine: small.url, status: 200 });
    });

    it.each([{}, { max_tokens: 2_000 }])(
      'returns to the longer one when the answer needs it, with %j',
      async (more) => {
        const body = reciting(LONG + LONG.slice(THOUGHT.length, 200), more);
        const whole = await outcomeOf(clientOf(hermes.url), body);
        cutter.engines = [hermes.url, small.url, small.url];
        const plan = { id: `both ${JSON.stringify(more)}`, after: [9] };
        expect(await outcomeOf(clientOf(cutter.relayUrl, plan), body)).toEqual(whole);
        const accepted = cutter.answersOf(plan.id).filter(({ status }) => status === 200);
        expect(accepted.map(({ engine }) => engine)).toEqual([hermes.url, small.url, hermes.url]);
      },
    );

    it('ends a continued answer where the context of all engines ends', async () => {
      const body = reciting(LONG + LONG.slice(THOUGHT.length, 200));
      cutter.engines = [small.url];
      const whole = await outcomeOf(clientOf(small.url), body);
      expect(whole).toMatchObject({ choices: [{ ends: [['length', null]] }] });
      expect(await outcomeOf(clientOf(cutter.relayUrl, { id: 'full', after: [9] }), body)).toEqual(whole);
      expect(cutter.answersOf('full')[0]?.isCut).toBe(true);
    });

    it.each([{}, { ...UNSTREAMED, tools: TOOLS }])('finds the longer one for a long prompt with %j', async (more) => {
      const body = reciting(LONG.repeat(3), { ...more, max_tokens: 3 });
      cutter.engines = [small.url, hermes.url];
      const client = clientOf(cutter.relayUrl, { id: `long ${JSON.stringify(more)}`, after: [] });
      expect(await outcomeOf(client, body)).toEqual(await outcomeOf(clientOf(hermes.url), body));
      cutter.engines = [small.url];
      expect(await outcomeOf(client, body)).toEqual({ error: 'BadRequestError' });
    });
  });

  /** Runs an agent with OpenAI's helper for streams. `onArguments` gets the turn of each part of a call. */
  async function runAgent(url: string, id: string, onArguments: (turn: number) => void = () => {}): Promise<unknown[]> {
    const turns = [hermesCall({ city: 'Rome' }), CALLS.map(hermesCall).join('\n'), 'It rains.'];
    const script = JSON.stringify(turns.map((turn) => `<think>Next.</think>${turn}`));
    const messages: ChatCompletionMessageParam[] = [{ role: 'user', content: script }];
    const transcript: unknown[] = [];
    const callIds = new Set<string>();
    for (let turn = 0, isOver = false; !isOver; turn++) {
      const client = clientOf(url, { id: `${id} ${turn}`, after: [] });
      const stream = client.chat.completions.stream({ model: 'm', messages, tools: TOOLS });
      stream.on('tool_calls.function.arguments.delta', ({ arguments: text }) => text !== '' && onArguments(turn));
      const [choice] = (await stream.finalChatCompletion()).choices;
      const { content = null, tool_calls: calls = [] } = choice?.message ?? {};
      const functions = calls.flatMap((call) =>
        call.type === 'function' ? [[call.function.name, JSON.parse(call.function.arguments)]] : [],
      );
      messages.push({ role: 'assistant', content, ...(calls.length > 0 ? { tool_calls: calls } : {}) });
      for (const call of calls) {
        callIds.add(call.id);
        messages.push({ role: 'tool', tool_call_id: call.id, content: 'rain' });
      }
      transcript.push([content, functions, choice?.finish_reason, callIds.size]);
      isOver = calls.length === 0;
    }
    return transcript;
  }

  // The last case ends an engine.
  it.each(['SIGUSR1', 'SIGKILL'] as const)('lets an agent finish when its engine gets %s in a call', async (signal) => {
    const own = await new Cutter([small.url, hermes.url]).start(1_500);
    const whole = await runAgent(hermes.url, 'direct');
    expect(whole).toHaveLength(3);
    let isSent = false;
    const transcript = await runAgent(own.relayUrl, 'agent', (turn) => {
      if (turn === 1 && !isSent) isSent = small.process.kill(signal);
    });
    await own.close();
    // The same signal ends the hang.
    small.process.kill(signal);
    expect(transcript).toEqual(whole);
    const answers = own.answersOf('agent 1');
    expect(answers[0]).toMatchObject({ engine: small.url, status: 200 });
    expect(answers).toContainEqual(
      expect.objectContaining({ path: '/v1/completions', engine: hermes.url, status: 200 }),
    );
  });
});
