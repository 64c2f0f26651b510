/** Requests that cannot continue are sent again while the client has nothing, and otherwise end with an error. */
import { createServer, type ServerResponse } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Cutter, clientOf } from './cutter.ts';
import { listen } from './setup.ts';

type Reply = (response: ServerResponse) => void;

/** The engine uses these in turn, and repeats the last one. */
let replies: Reply[] = [];
let requests: string[] = [];
const engine = createServer(async (request, response) => {
  let body = '';
  for await (const part of request) body += part;
  requests.push(body);
  (replies[requests.length - 1] ?? replies.at(-1))?.(response);
});
let cutter: Cutter;
beforeAll(async () => {
  cutter = await new Cutter([await listen(engine)]).start();
});
afterAll(async () => {
  await cutter.close();
  engine.close().closeAllConnections();
});

const json =
  (status: number, value: object): Reply =>
  (response) =>
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value));
const textOf = (events: readonly object[]): string =>
  events
    .map((event) => `${'type' in event ? `event: ${event.type}\n` : ''}data: ${JSON.stringify(event)}\n\n`)
    .join('');
const stream =
  (events: readonly object[], end = ''): Reply =>
  (response) =>
    response.writeHead(200, { 'content-type': 'text/event-stream' }).end(textOf(events) + end);

async function post(path: string, body: object | string, ...answers: Reply[]): Promise<[number, string]> {
  [replies, requests] = [answers, []];
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  const response = await fetch(cutter.relayUrl + path, { method: 'POST', body: text });
  return [response.status, await response.text()];
}

const RESPONSES = [
  { type: 'response.created', sequence_number: 0 },
  { type: 'response.output_item.added', sequence_number: 1 },
  { type: 'response.output_text.delta', sequence_number: 2, delta: 'Hi' },
  { type: 'response.completed', sequence_number: 3, response: { status: 'completed' } },
];
const MESSAGES = [
  { type: 'message_start' },
  { type: 'content_block_start' },
  { type: 'content_block_delta', delta: { text: 'Hi' } },
  { type: 'message_delta', delta: { stop_reason: 'end_turn' } },
  { type: 'message_stop' },
];
const STREAMED = { stream: true };

describe.each([
  ['/v1/responses', RESPONSES, { type: 'response.completed', response: { status: 'cancelled' } }],
  ['/v1/messages?beta=true', MESSAGES, { type: 'message_stop' }],
])('a stream of %s', (path, events, abortedEnd) => {
  it('starts again if it ends before its text', async () => {
    expect(await post(path, STREAMED, stream(events.slice(0, 2)), stream(events))).toEqual([200, textOf(events)]);
    expect(requests).toEqual(['{"stream":true}', '{"stream":true}']);
  });

  it.each([
    ['ends early', []],
    ['is aborted', [abortedEnd]],
    ['reports an error', [{ type: 'error', error: { message: 'The engine is dead.' } }]],
  ])('ends with an error event if it %s', async (_, end) => {
    const [, text] = await post(path, STREAMED, stream([...events.slice(0, 3), ...end]));
    const [before, error = ''] = text.split('event: error\ndata: ');
    expect(before).toBe(textOf(events.slice(0, 3)));
    expect(JSON.parse(error)).toMatchObject({ type: 'error', error: { code: 'interrupted' } });
    expect(requests).toHaveLength(1);
  });

  it("passes on the engine's error for a mistake of the client", async () => {
    const error = [{ type: 'error', error: { type: 'invalid_request_error', message: 'No.' } }];
    expect(await post(path, STREAMED, stream(error))).toEqual([200, textOf(error)]);
  });
});

it("makes OpenAI's client throw for a part of a response", async () => {
  [replies, requests] = [[stream(RESPONSES.slice(0, 3))], []];
  const read = async (): Promise<void> => {
    for await (const _ of await clientOf(cutter.relayUrl).responses.create({ input: 'Hi', stream: true }));
  };
  await expect(read()).rejects.toMatchObject({ code: 'interrupted' });
});

describe('a request without a stream', () => {
  it('outlasts six refusals of a load balancer without engines', async () => {
    const gap = Array<Reply>(6).fill(json(503, {}));
    expect(await post('/v1/embeddings', {}, ...gap, json(200, { data: [] }))).toEqual([200, '{"data":[]}']);
  });

  it('does not crash more than five engines', async () => {
    expect(await post('/v1/embeddings', {}, json(500, { error: 'dead' }))).toEqual([500, '{"error":"dead"}']);
    expect(requests).toHaveLength(5);
  });

  it.each([
    ['/v1/chat/completions', { choices: [{ finish_reason: 'abort' }] }],
    ['/v1/responses', { status: 'cancelled' }],
    ['/v1/messages', { type: 'message', stop_reason: null }],
  ])('to %s starts again if the engine aborts it', async (path, aborted) => {
    expect(await post(path, { n: 2 }, json(200, aborted), json(200, { id: 'b' }))).toEqual([200, '{"id":"b"}']);
    const [status, text] = await post(path, { n: 2 }, json(200, aborted));
    expect([status, JSON.parse(text).error.code, JSON.parse(text).type]).toEqual([
      502,
      'interrupted',
      path === '/v1/messages' ? 'error' : undefined,
    ]);
  });
});

it('ends a transcription with an error if it lacks its end, and starts it again before its first event', async () => {
  const [path, part] = ['/v1/audio/transcriptions', [{ text: 'Hi' }]];
  const done = 'data: [DONE]\n\n';
  expect(await post(path, '', stream([]), stream(part, done))).toEqual([200, textOf(part) + done]);
  const [, text] = await post(path, '', stream(part, 'data: {"te'));
  expect(text).toMatch(/^data: \{"text":"Hi"\}\n\ndata: \{"error":.*"interrupted"\}\}\n\n$/);
});

describe('a request with tools', () => {
  const body = '{"stream":true,"tools":[{"maximum":9223372036854775807,"2":1.0,"1":0}]}';
  const chunks = [{ choices: [{ delta: { content: 'Hi' }, finish_reason: 'stop' }] }];
  const answer = stream(chunks, 'data: [DONE]\n\n');

  it('reaches the engine with its schemas as the client wrote them', async () => {
    await post('/v1/chat/completions', body, answer);
    expect(requests).toEqual([`${body.slice(0, -1)},"return_token_ids":true}`]);
  });

  it('is sent unchanged to an engine that refuses to return token IDs', async () => {
    const refusal = json(400, { error: 'Unknown field: return_token_ids' });
    expect(await post('/v1/chat/completions', body, refusal, answer)).toEqual([
      200,
      `${textOf(chunks)}data: [DONE]\n\n`,
    ]);
    expect(requests[1]).toBe(body);
  });
});

it('keeps the endpoints of the parsers from clients', async () => {
  expect((await post('/v1/chat/completions/derender', {}, json(200, {})))[0]).toBe(404);
  expect(requests).toEqual([]);
});
