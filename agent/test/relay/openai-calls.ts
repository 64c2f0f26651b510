/** Calls of the official OpenAI client, which tests send to an engine directly and through the relay. */
import OpenAI, { APIError, type APIPromise } from 'openai';

export const KEY = 'secret';

type Call = (client: OpenAI) => APIPromise<unknown>;

const common = { model: 'm', max_tokens: 6, temperature: 0 };
const chat = { ...common, messages: [{ role: 'user' as const, content: 'Count: one two three one two three' }] };
const completion = { ...common, prompt: 'one two three one two three one' };
const counted = { stream: true, stream_options: { include_usage: true } } as const;
const tools = [{ type: 'function' as const, function: { name: 'write_file', parameters: { type: 'object' } } }];

export const CALLS: Readonly<Record<string, Call>> = {
  chat: (client) => client.chat.completions.create(chat),
  'chat with stop': (client) => client.chat.completions.create({ ...chat, stop: [' three'] }),
  'chat with logprobs': (client) => client.chat.completions.create({ ...chat, logprobs: true, max_tokens: 1 }),
  'streamed chat': (client) => client.chat.completions.create({ ...chat, stream: true }),
  'streamed chat with usage': (client) => client.chat.completions.create({ ...chat, ...counted }),
  'streamed chat with stop': (client) => client.chat.completions.create({ ...chat, ...counted, stop: [' three'] }),
  'streamed chat with tools': (client) => client.chat.completions.create({ ...chat, ...counted, tools }),
  completion: (client) => client.completions.create({ ...completion, stop: [' three'] }),
  'streamed completion': (client) => client.completions.create({ ...completion, ...counted, stop: [' three'] }),
  'too long a prompt': (client) => client.completions.create({ ...common, prompt: 'one '.repeat(2_000) }),
  'too long a prompt, streamed': (client) =>
    client.completions.create({ ...common, prompt: 'one '.repeat(2_000), stream: true }),
  models: (client) => client.get('/models'),
  embeddings: (client) => client.embeddings.create({ model: 'm', input: 'one', encoding_format: 'float' }),
  tokenize: (client) => client.post(new URL('/tokenize', client.baseURL).href, { body: { content: 'one two' } }),
};

/** Returns all that a program can see of a call: the response or its chunks, the request ID, and the error. */
export async function outcomeOf(call: Call, url: string, apiKey = KEY): Promise<unknown> {
  const chunks: unknown[] = [];
  try {
    const client = new OpenAI({ baseURL: `${url}/v1`, apiKey, maxRetries: 0 });
    const { data, request_id: requestId } = await call(client).withResponse();
    if (!(Symbol.asyncIterator in Object(data))) return { requestId, data };
    for await (const chunk of data as AsyncIterable<unknown>) chunks.push(chunk);
    return { requestId, chunks };
  } catch (error) {
    if (!(error instanceof APIError) || error.error === undefined) throw error;
    return { status: error.status, requestId: error.requestID, error: error.error, chunks };
  }
}
