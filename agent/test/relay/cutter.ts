/**
 * A relay behind which a load balancer cuts answers after a given number of events. A client chooses the cuts with a
 * header, which the relay repeats in all its requests. So many answers can be cut at the same time.
 */
import { once } from 'node:events';
import { createServer, request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { PATHS } from '@synkti/core/relay/request';
import OpenAI, { APIError } from 'openai';
import { Relay } from '../../relay/server.ts';
import { listen, silentLog } from './setup.ts';

/** `close` looks like a regular end. */
type CutKind = 'reset' | 'close';

export interface CutPlan {
  readonly id: string;
  /** How many events of each stream of the answer pass. Later streams are not cut. */
  readonly after: readonly number[];
  readonly how?: CutKind;
}

export interface Exchange {
  readonly path: string;
  /** False for a lookup. */
  readonly isAnswer: boolean;
  readonly engine: string;
  status: number;
  events: number;
  isCut: boolean;
}

export class Cutter {
  /** The requests of each plan take turns among these engines, and start with the first. */
  engines: readonly string[];
  /** If set, only the lookups take turns. */
  answerEngine: string | null = null;
  /** Paths that the engines seem to lack. */
  refused: RegExp | null = null;
  url = '';
  relayUrl = '';
  readonly #exchanges = new Map<string, Exchange[]>();
  readonly #server = createServer(
    { keepAliveTimeout: 600_000 },
    (request, response) => void this.#serve(request, response),
  );
  #relay: Relay | null = null;
  #holdsCopies = true;
  readonly #turns = new Map<string, Promise<unknown>>();

  constructor(engines: readonly string[]) {
    this.engines = engines;
  }

  /** @param silenceMs makes the relay leave silent engines */
  async start(silenceMs?: number): Promise<this> {
    this.#holdsCopies = silenceMs === undefined;
    this.url = await listen(this.#server);
    this.#relay = new Relay({
      enginesUrl: new URL(this.url),
      silenceMs: silenceMs ?? 600_000,
      reasoningEnd: '</think>',
      log: silentLog,
    });
    this.relayUrl = await listen(this.#relay.server);
    return this;
  }

  async close(): Promise<void> {
    this.#relay?.server.closeAllConnections();
    await this.#relay?.stop();
    this.#server.closeAllConnections();
    this.#server.close();
  }

  /** The requests for answers that reached the engines, without lookups. */
  answersOf(id: string): Exchange[] {
    return (this.#exchanges.get(id) ?? []).filter(({ isAnswer }) => isAnswer);
  }

  /**
   * On a slow machine, the relay sends copies of a request. They wait for the end of the one before, so that they do not
   * change which request is cut. Returns false if the relay has closed this one.
   */
  async #waitForTurn(id: string, response: ServerResponse): Promise<boolean> {
    if (response.destroyed) return false;
    const before = this.#turns.get(id);
    this.#turns.set(id, Promise.all([before, once(response, 'close')]));
    await before;
    return !response.destroyed;
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { url: path = '', method, headers } = request;
    const body = await buffer(request).catch(() => null);
    if (body === null) return;
    if (this.refused?.test(path)) return void response.writeHead(403).end();
    const { id, after, how = 'reset' }: CutPlan = JSON.parse(String(headers['x-cut'] ?? '{"id":"","after":[]}'));
    const all = this.#exchanges.get(id) ?? [];
    this.#exchanges.set(id, all);
    const isAnswer = Object.values(PATHS).includes(path) && !body.includes('"echo":true');
    if (isAnswer && this.#holdsCopies && !(await this.#waitForTurn(id, response))) return;
    const earlier = isAnswer ? this.answersOf(id) : all;
    const limit = isAnswer ? after[earlier.filter(({ status }) => status === 200).length] : undefined;
    const engine = (isAnswer ? this.answerEngine : null) ?? this.engines[earlier.length % this.engines.length] ?? '';
    const exchange: Exchange = { path, isAnswer, engine, status: 0, events: 0, isCut: false };
    all.push(exchange);
    const outgoing = httpRequest(engine + path, { method, headers, agent: false }, async (incoming) => {
      exchange.status = incoming.statusCode ?? 0;
      const { connection: _, ...kept } = incoming.headers;
      response.writeHead(exchange.status, kept).flushHeaders();
      let unsent = '';
      try {
        for await (const text of incoming.setEncoding('utf8')) {
          unsent += text;
          for (let end = unsent.indexOf('\n\n'); end >= 0; end = unsent.indexOf('\n\n')) {
            if (exchange.events === limit) return cut(exchange, response, how);
            response.write(unsent.slice(0, end + 2));
            unsent = unsent.slice(end + 2);
            exchange.events++;
          }
        }
        if (limit === 0 && exchange.status === 200) cut(exchange, response, 'reset');
        else response.end(unsent);
      } catch {
        response.destroy();
      }
    });
    outgoing.on('error', () => response.headersSent || response.writeHead(502).end());
    response.once('close', () => outgoing.destroy());
    outgoing.end(body);
  }
}

function cut(exchange: Exchange, response: ServerResponse, how: CutKind): void {
  exchange.isCut = true;
  // The relay gets all events before the cut, but not the end of the response.
  if (how === 'reset') response.write('', () => response.socket?.end());
  else response.end();
}

export const clientOf = (url: string, plan?: CutPlan): OpenAI =>
  new OpenAI({
    baseURL: `${url}/v1`,
    apiKey: 'key',
    maxRetries: 0,
    defaultHeaders: plan === undefined ? {} : { 'x-cut': JSON.stringify(plan) },
  });

/** Returns what OpenAI's client gets for a chat or a text completion, without the IDs that differ each time. */
export async function outcomeOf(client: OpenAI, body: Readonly<Record<string, unknown>>): Promise<object> {
  const choices: { content: string; reasoning: string; calls: string[]; ends: unknown[] }[] = [];
  const [ids, callIds, usages] = [new Set<string>(), [] as string[], [] as unknown[]];
  try {
    const path = 'messages' in body ? '/chat/completions' : '/completions';
    // biome-ignore lint/suspicious/noExplicitAny: the test reads fields that only vLLM has
    const result: any = await client.post(path, { body, stream: body.stream === true });
    for await (const chunk of body.stream === true ? result : [result]) {
      ids.add(chunk.id);
      const { prompt_tokens, completion_tokens, completion_tokens_details: details } = chunk.usage ?? {};
      // vLLM's own count is off in a stream with stop strings, where its parser gets tokens before their text.
      const reasoning =
        body.stream === true && 'stop' in body ? typeof details?.reasoning_tokens : details?.reasoning_tokens;
      if (chunk.usage) usages.push([prompt_tokens, completion_tokens, reasoning]);
      for (const { index, delta, message, text, finish_reason, stop_reason } of chunk.choices) {
        const part = delta ?? message ?? { content: text };
        const choice = choices[index] ?? { content: '', reasoning: '', calls: [], ends: [] };
        choices[index] = choice;
        choice.content += part.content ?? '';
        choice.reasoning += part.reasoning ?? '';
        for (const [position, { index: at = position, id, function: call }] of (part.tool_calls ?? []).entries()) {
          if (id) callIds.push(id);
          choice.calls[at] = `${choice.calls[at] ?? ''}${id ? '#' : ''}${call?.name ?? ''}${call?.arguments ?? ''}`;
        }
        if (finish_reason) choice.ends.push([finish_reason, stop_reason ?? null]);
      }
    }
  } catch (error) {
    if (!(error instanceof APIError)) throw error;
    return { error: error.type ?? error.status };
  }
  return { choices, usages, ids: ids.size, callIds: new Set(callIds).size };
}

/** What a cut has led to. Each but `interrupted` means that the client got the engine's uninterrupted answer. */
export type CutResult = 'continued' | 'restarted' | 'finished' | 'interrupted';

let sweeps = 0;

/**
 * Cuts an answer after each of its events, and compares it with the engine's own answer. Throws if it differs, or if a
 * cut did not happen. Returns the result of each cut.
 * @param more the cuts of later streams
 */
export async function sweep(
  cutter: Cutter,
  body: Readonly<Record<string, unknown>>,
  expectEqual: (actual: object, expected: object) => void,
  more: readonly number[] = [],
): Promise<CutResult[]> {
  const name = `sweep ${sweeps++}`;
  const whole = await outcomeOf(clientOf(cutter.engines[0] ?? ''), body);
  if ('error' in whole) throw new Error(`The engine refuses the request: ${whole.error}`);
  expectEqual(await outcomeOf(clientOf(cutter.relayUrl, { id: name, after: [] }), body), whole);
  const cutAfter = async (events: number): Promise<CutResult> => {
    const plan = { id: `${name} ${events}`, after: [events, ...more], how: events % 2 ? 'reset' : 'close' } as const;
    const outcome = await outcomeOf(clientOf(cutter.relayUrl, plan), body);
    const [first, ...later] = cutter.answersOf(plan.id);
    if (first?.isCut !== true) throw new Error(`The answer was not cut after ${events} events.`);
    if ('error' in outcome && outcome.error === 'interrupted') return 'interrupted';
    expectEqual({ events, ...outcome }, { events, ...whole });
    const isContinued = later.some(({ path }) => path === PATHS.completion);
    return isContinued ? 'continued' : later.length > 0 ? 'restarted' : 'finished';
  };
  const results: CutResult[] = [];
  const count = Math.max(1, cutter.answersOf(name)[0]?.events ?? 0);
  while (results.length < count) {
    const group = Array.from({ length: Math.min(8, count - results.length) }, (_, i) => cutAfter(results.length + i));
    results.push(...(await Promise.all(group)));
  }
  return results;
}
