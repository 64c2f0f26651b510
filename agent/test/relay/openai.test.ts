import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { text as textOf } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CALLS, KEY, outcomeOf } from './openai-calls.ts';
import { listen, type Setup, startWith } from './setup.ts';

/** An engine with fields that the relay does not know. Like vLLM, it requires its key only below `/v1/`. */
function engineOf(returnsIds: boolean, requests: string[]) {
  return async (request: IncomingMessage, response: ServerResponse): Promise<unknown> => {
    const { url: path = '' } = request;
    const text = await textOf(request);
    const send = (status: number, value: unknown) =>
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value));
    response.setHeader('x-request-id', 'request-1');
    if (path.startsWith('/v1/') && request.headers.authorization !== `Bearer ${KEY}`) {
      return send(401, { error: 'Unauthorized' });
    }
    if (path === '/v1/models') return send(200, { data: [{ id: 'm', ...(returnsIds && { max_model_len: 99 }) }] });
    requests.push(text);
    if (!path.endsWith('completions')) return send(200, { path });
    const body = JSON.parse(text);
    const isChat = path.includes('chat');
    const write = (value: unknown) => response.write(`data: ${JSON.stringify(value)}\n\n`);
    if (body.stream) response.setHeader('content-type', 'text/event-stream');
    if (body.prompt?.length > 99) {
      const error = { message: 'The prompt is too long.', code: 400 };
      return body.stream ? write({ error }) && response.end() : send(400, { error });
    }
    const stop = body.stop === undefined ? ' four' : returnsIds && body.include_stop_str_in_output ? ' three' : '';
    const words = [' one', ' two', stop];
    const head = { id: 'a', object: isChat ? 'chat.completion' : 'text_completion', created: 1, model: 'm' };
    const end = { finish_reason: 'stop', stop_reason: body.stop?.[0] ?? null };
    const usage = {
      prompt_tokens: 1,
      completion_tokens: 3,
      total_tokens: 4,
      prompt_tokens_details: { cached_tokens: 1 },
    };
    const last = { system_fingerprint: 'b1', timings: { predicted_n: 3 } };
    if (!body.stream) {
      const whole = isChat ? { message: { role: 'assistant', content: words.join('') } } : { text: words.join('') };
      return send(200, { ...head, choices: [{ index: 0, ...whole, logprobs: null, ...end }], usage, ...last });
    }
    const ids = (name: string, id: number) => returnsIds && body.return_token_ids && { [name]: [id] };
    write({
      ...head,
      choices: [{ index: 0, ...(isChat ? { delta: { role: 'assistant' } } : { text: '' }) }],
      ...ids('prompt_token_ids', 0),
    });
    for (const [i, word] of words.entries()) {
      const part = isChat ? { delta: { content: word } } : { text: word };
      const choice = { index: 0, ...part, logprobs: null, ...(i === 2 && end), ...ids('token_ids', i) };
      write({ ...head, choices: [choice], ...(i === 2 && last) });
    }
    if (body.stream_options?.include_usage) write({ ...head, choices: [], usage });
    return response.end('data: [DONE]\n\n');
  };
}

describe.each([
  ['with', true],
  ['without', false],
])('the OpenAI client, and an engine %s token IDs', (_, returnsIds) => {
  const requests: string[] = [];
  const engine = createServer(engineOf(returnsIds, requests));
  let setup: Setup;
  beforeAll(async () => {
    setup = await startWith([], [await listen(engine)], 60_000);
  });
  afterAll(async () => {
    await setup.close();
    engine.closeAllConnections();
    engine.close();
  });

  it.each(Object.entries(CALLS))('gets the same through the relay: %s', async (_, call) => {
    const direct = await outcomeOf(call, setup.enginesUrl);
    expect(direct).toMatchObject({ requestId: 'request-1' });
    expect(await outcomeOf(call, setup.relayUrl)).toEqual(direct);
  });

  it('reaches the engine only with its key', async () => {
    requests.length = 0;
    for (const call of Object.values(CALLS)) {
      expect(await outcomeOf(call, setup.relayUrl, 'wrong')).toMatchObject({ status: 401 });
    }
    expect(requests).toEqual([]);
  });

  it.each([
    ['/rerank', 200],
    ['/score', 200],
    ['/invocations', 404],
    ['/sleep', 404],
  ])('gets for %s the status %i', async (path, status) => {
    const headers = { authorization: `Bearer ${KEY}` };
    expect((await fetch(setup.relayUrl + path, { method: 'POST', headers, body: '{}' })).status).toBe(status);
  });

  it('does not round a seed of 64 bits', async () => {
    const body = '{"prompt":"a","stream":true,"seed":9223372036854775807}';
    const headers = { authorization: `Bearer ${KEY}` };
    await (await fetch(`${setup.relayUrl}/v1/completions`, { method: 'POST', headers, body })).text();
    expect(requests.at(-1)).toBe(body);
  });
});
