import { createServer, type RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import { noExtraRequests } from '@synkti/core/relay/attempts';
import { LongestResponse } from '@synkti/core/relay/forwarding';
import { parseAnswers } from '@synkti/core/relay/recent';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { Engines } from '../../relay/engine.ts';
import { forward, now } from '../../relay/forward.ts';
import { eventually } from '../wait.ts';
import { ask, breakNext, chat, type Fault, fixedServer, listen, type Setup, start, startWith } from './setup.ts';

let setup: Setup;
beforeAll(async () => {
  setup = await start();
});
afterAll(() => setup.close());

type Body = ReturnType<typeof chat>;

/** The answer of an engine without a relay and without a fault. */
const expected = (body: Body, path?: string) => ask(setup.enginesUrl, body, path);

/** Breaks the answer after each of these numbers of tokens. It must continue with the same text, end, and token counts. */
async function expectSame(body: Body, breaks: readonly number[], path?: string, fault?: Fault): Promise<void> {
  const whole = await expected(body, path);
  for (const tokens of breaks) {
    breakNext(setup, tokens, fault);
    const answer = await ask(setup.relayUrl, body, path);
    expect({ tokens, ...answer }).toEqual({ tokens, ...whole, continuations: 1 });
  }
}

/** After four tokens, each answer has text. Before, the relay starts it again. */
const upTo = (last: number): number[] => Array.from({ length: last - 3 }, (_, i) => i + 4);

describe('answer relay', () => {
  it('returns the same answer as the engine when no engine fails', async () => {
    const body = chat('hello');
    const answer = await ask(setup.relayUrl, body);
    expect(answer).toEqual(await expected(body));
    expect(answer).toMatchObject({ finish: 'length', isDone: true, roles: 1, ids: 1, continuations: 0, error: null });
  });

  it.for([
    [{ grammar: 'start: TEXT' }, { continuations: 1, error: null }],
    [{ regex: 'a+' }, { continuations: 0, error: expect.stringContaining('grammar') }],
  ] as const)(
    "continues a plain chat only under Mistral's grammar: %j",
    async ([structured_outputs, outcome], test) => {
      const own = await start();
      test.onTestFinished(() => own.close());
      for (const { server } of own.engines) {
        const [serve] = server.listeners('request') as [RequestListener];
        server.removeAllListeners('request').on('request', (request, response) => {
          if (request.url?.endsWith('/render'))
            response.end(JSON.stringify({ sampling_params: { structured_outputs } }));
          else serve(request, response);
        });
      }
      breakNext(own, 8);
      expect(await ask(own.relayUrl, chat('hello'))).toMatchObject(outcome);
    },
  );

  it('continues an answer with the same text at every token', async () => {
    const body = chat('one two three', { max_tokens: 40 });
    // The text contains characters of several tokens.
    expect((await expected(body)).text).toMatch(/[é日🙂]/u);
    await expectSame(body, upTo(39));
  });

  it('continues a text completion', async () => {
    await expectSame({ ...chat(''), messages: undefined, prompt: 'Once' }, [1, 50, 99], '/v1/completions');
  });

  it.each(['reset', 'done', 'error'] as const)(
    'continues when the stream of the engine ends with: %s',
    async (fault) => {
      await expectSame(chat('hello'), [60], undefined, fault);
    },
  );

  it('applies a stop string that starts before the break and ends after it', async () => {
    const { text } = await expected(chat('hello'));
    const words = text.split(' ');
    const stop = ` ${words.slice(12, 15).join(' ')} `;
    expect(text.indexOf(stop)).toBeGreaterThan(0);
    const body = chat('hello', { stop: [stop, 'never'] });
    expect(await expected(body)).toMatchObject({ finish: 'stop', stop });
    // The engine holds back as many characters as the stop string has, so the client has no text after the first tokens.
    await expectSame(body, upTo(13).slice(4));
    await expectSame({ ...body, include_stop_str_in_output: true }, [12, 13]);
  });

  it('continues inside the reasoning of a model and after it', async () => {
    const body = chat('why', { chat_template_kwargs: { enable_thinking: true }, max_tokens: 40 });
    const whole = await expected(body);
    expect(whole.reasoning.length).toBeGreaterThan(20);
    expect(whole.text.length).toBeGreaterThan(20);
    // The reasoning has 12 to 20 tokens.
    await expectSame(body, [5, ...upTo(22).slice(8), 30]);
  });

  it('repeats incomplete characters when the engine sends several tokens per chunk', async () => {
    await expectSame(
      chat('hello', { stream_interval: 3, max_tokens: 60 }),
      upTo(19).map((chunk) => 3 * chunk),
    );
  });

  it('uses the context length of the model when the request has no limit', async () => {
    const body = chat('hello', { ignore_eos: false, max_tokens: undefined });
    expect(await expected(body)).toMatchObject({ finish: 'stop' });
    await expectSame(body, [30]);
  });

  it('returns one response to a client that wants no stream', async () => {
    const body = chat('hello', { stream: false, stream_options: undefined });
    breakNext(setup, 30);
    expect(await ask(setup.relayUrl, body)).toEqual(await expected(body));
    const continued = setup.engines.flatMap(({ requests }) => requests).filter(({ max_tokens: left }) => left === 70);
    expect(continued).toHaveLength(1);
  });

  it('reports an error in the stream when the answer cannot continue', async () => {
    const body = chat('hello', { response_format: { type: 'json_object' } });
    breakNext(setup, 30);
    const answer = await ask(setup.relayUrl, body);
    expect(answer.error).toContain('no other engine can continue the answer: the request uses response_format');
    expect(answer).toMatchObject({ isDone: false, finish: null });
    expect((await expected(body)).text.startsWith(answer.text)).toBe(true);
  });

  it('starts an answer again when the client got no text', async () => {
    const tools = { response_format: { type: 'json_object' } };
    for (const body of [chat('hello', tools), chat('hello', { ...tools, stream: false, stream_options: undefined })]) {
      const whole = await expected(body);
      breakNext(setup, body.stream === true ? 0 : 30, 'reset');
      expect(await ask(setup.relayUrl, body)).toEqual(whole);
    }
  });

  it('applies a stop string when the engine returns no token IDs', async () => {
    const stop = (await expected(chat('hello'))).text.slice(20, 30);
    const body = chat('hello', { stop });
    const { text } = await expected(body);
    for (const engine of setup.engines) engine.returnsIds = false;
    const answer = await ask(setup.relayUrl, body);
    for (const engine of setup.engines) engine.returnsIds = true;
    expect(answer).toMatchObject({ text, finish: 'stop', stop });
  });

  it('reports an engine without token IDs', async () => {
    for (const engine of setup.engines) engine.returnsIds = false;
    breakNext(setup, 30);
    const answer = await ask(setup.relayUrl, chat('hello'));
    for (const engine of setup.engines) engine.returnsIds = true;
    expect(answer.error).toContain('the engine returns no token IDs');
    expect(answer.text).not.toBe('');
  });

  it('stops the engine when the client disconnects', async () => {
    const client = new AbortController();
    for (const engine of setup.engines) {
      engine.onAnswer = (answer) => {
        answer.beforeToken = (count) => {
          if (count === 10) client.abort();
          return count >= 10;
        };
      };
    }
    await expect(ask(setup.relayUrl, chat('hello'), undefined, client.signal)).resolves.toMatchObject({
      isDone: false,
    });
    await eventually(
      () => setup.engines.map(({ inFlight }) => inFlight),
      (counts) => counts.every((count) => count === 0),
    );
    for (const engine of setup.engines) engine.onAnswer = () => {};
    await eventually(
      () => setup.relay.metrics(),
      (text) => text.includes('synkti_relay_open_answers 0') && text.includes('result="canceled"} 1'),
    );
  });

  it('passes on the error of an engine for an invalid request', async () => {
    expect(await ask(setup.relayUrl, { stream: true })).toMatchObject({
      status: 400,
      error: 'The request has no prompt.',
    });
    const response = await fetch(`${setup.relayUrl}/v1/completions`, { method: 'POST', body: '{' });
    expect(response.status).toBe(400);
    expect(await response.text()).toContain('not valid JSON');
  });

  it('forwards other paths of the API, and no others', async () => {
    const models = await fetch(`${setup.relayUrl}/v1/models`);
    expect(await models.json()).toMatchObject({ data: [{ max_model_len: 32_768 }] });
    expect((await fetch(`${setup.relayUrl}/v1/../invocations`, { method: 'POST', body: '{}' })).status).toBe(404);
    const headers = { 'x-forwarded-for': '10.0.0.1' };
    expect((await fetch(`${setup.relayUrl}/metrics`, { headers })).status).toBe(404);
    expect(await (await fetch(`${setup.relayUrl}/metrics`)).text()).toContain(
      'synkti_relay_continuations_total{cause="broken"}',
    );
  });

  it('sends a request only once more when the connection is reset during the response', async () => {
    const sockets: Socket[] = [];
    const engine = createServer((request, response) => {
      sockets.push(request.socket);
      if (sockets.length > 1) response.end('{}');
      else response.writeHead(200, { 'content-length': 9 }).write('{');
    });
    const engines = new Engines(new URL(await listen(engine)));
    const send = vi.spyOn(engines, 'send');
    const relay = createServer((_request, client) => {
      forward(
        { extra: noExtraRequests(now()), longest: new LongestResponse() },
        { method: 'GET', path: '/v1/x', headers: {}, body: Buffer.alloc(0), sender: engines.byTurns },
        client,
      );
      send.mock.results[0]?.value.once('response', () => sockets[0]?.resetAndDestroy());
    });
    expect(await (await fetch(await listen(relay))).text()).toBe('{}');
    expect(send).toHaveBeenCalledTimes(2);
    engines.close();
    for (const server of [engine, relay]) {
      server.closeAllConnections();
      server.close();
    }
  });

  it('reports its recent figures to the agent of its node', async () => {
    await ask(setup.relayUrl, chat('hello'));
    const { answers } = (await (await fetch(`${setup.relayUrl}/in-flight`)).json()) as { answers: string };
    expect(parseAnswers(answers)?.answers).toBeGreaterThan(0);
  });

  it('limits the number of engines that a request can crash', async () => {
    const before = setup.engines.reduce((sum, { requests }) => sum + requests.length, 0);
    for (const engine of setup.engines) engine.onAnswer = ({ response }) => void response.destroy();
    const answer = await ask(setup.relayUrl, chat('hello'));
    for (const engine of setup.engines) engine.onAnswer = () => {};
    expect(answer).toMatchObject({ status: 503, text: '' });
    expect(answer.error).toContain('No engine answers the request');
    const sent = setup.engines.reduce((sum, { requests }) => sum + requests.length, 0) - before;
    expect(sent).toBeGreaterThan(1);
    expect(sent).toBeLessThan(10);
  });
});

describe('answer relay with silent engines', () => {
  it('continues on another engine when a stream is silent', async () => {
    const own = await start(500);
    const body = chat('hello');
    breakNext(own, 30, 'silent');
    const answer = await ask(own.relayUrl, body);
    const whole = await ask(own.enginesUrl, body);
    await own.close();
    expect(answer.continuations).toBeGreaterThan(0);
    expect(answer).toEqual({ ...whole, continuations: answer.continuations });
  });

  it('returns the response of the load balancer when it has no engine', async () => {
    const server = fixedServer(400, { error: { message: 'The model does not exist.' } });
    const own = await startWith([], [await listen(server)], 500);
    const answer = await ask(own.relayUrl, chat('hello'));
    await own.close();
    server.close();
    expect(answer).toMatchObject({ status: 400, error: 'The model does not exist.' });
  });
});

describe('a request that the code cannot process', () => {
  it('gets status 400 if it is nested deeply, and other answers continue', async () => {
    const running = ask(setup.relayUrl, chat('hello'));
    const levels = 4_500;
    const body = `{"stream":true,"messages":${'['.repeat(levels)}${']'.repeat(levels)}}`;
    const response = await fetch(`${setup.relayUrl}/v1/chat/completions`, { method: 'POST', body });
    expect(response.status).toBe(400);
    expect(await response.text()).toContain('more than 200 levels');
    expect(await running).toMatchObject({ finish: 'length', error: null });
  });
});
