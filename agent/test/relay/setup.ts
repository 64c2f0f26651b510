import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { CONTINUED } from '@synkti/core/relay/session';
import { Balancer, type Candidate, Traffic } from '@synkti/emulator/test/internals';
import { LlmEngine, MODEL } from '@synkti/rehearsal/test/internals';
import { createParser } from 'eventsource-parser';
import { Relay } from '../../relay/server.ts';

const ANY = { host: '127.0.0.1', port: 0 };

export async function listen(server: Server): Promise<string> {
  await new Promise<void>((resolve) => server.listen(ANY.port, ANY.host, resolve));
  return `http://${ANY.host}:${(server.address() as AddressInfo).port}`;
}

export const silentLog = { write: () => {}, addFields: () => {}, recent: () => '' };

export interface Setup {
  readonly engines: readonly LlmEngine[];
  /** The load balancer of the engines. */
  readonly enginesUrl: string;
  readonly relayUrl: string;
  readonly relay: Relay;
  close(): Promise<void>;
}

/** Starts a relay in front of a load balancer with two engines. */
export async function start(silenceMs = 60_000): Promise<Setup> {
  const engines = [new LlmEngine(Number.POSITIVE_INFINITY), new LlmEngine(Number.POSITIVE_INFINITY)];
  const urls = await Promise.all(engines.map((engine) => listen(engine.server)));
  return startWith(engines, urls, silenceMs);
}

export async function startWith(
  engines: readonly LlmEngine[],
  urls: readonly string[],
  silenceMs: number,
): Promise<Setup> {
  const targets = urls.map((url): Candidate => {
    const { hostname: host, port } = new URL(url);
    return { key: url, instanceId: null, host, port: Number(port) };
  });
  const source = { candidates: () => targets, algorithm: () => 'round_robin' as const };
  const balancer = await Balancer.start({
    ...ANY,
    route: () => ({ kind: 'targets', source, traffic: new Traffic() }),
    isDisconnected: () => false,
    idleTimeoutMs: () => 600_000,
  });
  const relay = new Relay({
    enginesUrl: new URL(balancer.url),
    silenceMs,
    reasoningEnd: '</think>',
    log: silentLog,
  });
  const relayUrl = await listen(relay.server);
  return {
    engines,
    enginesUrl: balancer.url,
    relayUrl,
    relay,
    async close() {
      relay.server.closeAllConnections();
      await relay.stop();
      await balancer.close();
      for (const { server } of engines) {
        server.closeAllConnections();
        server.close();
      }
    },
  };
}

export interface ReadAnswer {
  readonly status: number;
  readonly text: string;
  readonly reasoning: string;
  readonly finish: unknown;
  readonly stop: unknown;
  readonly usage: unknown;
  readonly error: string | null;
  readonly isDone: boolean;
  readonly roles: number;
  readonly ids: number;
  readonly continuations: number;
}

type Body = Readonly<Record<string, unknown>>;

export const chat = (text: string, more: Body = {}): Body => ({
  model: MODEL,
  messages: [{ role: 'user', content: text }],
  max_tokens: 100,
  ignore_eos: true,
  stream: true,
  stream_options: { include_usage: true },
  ...more,
});

/** Sends a request and reads the answer as a client does. */
export async function ask(
  url: string,
  body: Body,
  path = '/v1/chat/completions',
  signal?: AbortSignal,
): Promise<ReadAnswer> {
  const response = await fetch(url + path, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
    ...(signal === undefined ? {} : { signal }),
  });
  const answer = { text: '', reasoning: '', finish: null as unknown, stop: null as unknown, usage: null as unknown };
  const state = { error: null as string | null, isDone: false, roles: 0, continuations: 0 };
  const ids = new Set<unknown>();
  // biome-ignore lint/suspicious/noExplicitAny: the client reads any JSON
  const take = (chunk: any): void => {
    if (chunk.error !== undefined) state.error = chunk.error.message;
    if (chunk.id !== undefined) ids.add(chunk.id);
    if (chunk.usage) answer.usage = chunk.usage;
    const choice = chunk.choices?.[0];
    if (choice === undefined) return;
    const part = choice.delta ?? choice.message ?? { content: choice.text };
    if (part.role !== undefined) state.roles++;
    answer.text += part.content ?? '';
    answer.reasoning += part.reasoning ?? '';
    if (choice.finish_reason) [answer.finish, answer.stop] = [choice.finish_reason, choice.stop_reason];
  };
  if (response.headers.get('content-type')?.startsWith('text/event-stream') !== true) {
    take(await response.json());
    return { status: response.status, ...answer, ...state, ids: ids.size };
  }
  const parser = createParser({
    onEvent: ({ data }) => {
      if (data === '[DONE]') state.isDone = true;
      else take(JSON.parse(data));
    },
    onComment: (text) => {
      if (text.trim() === CONTINUED) state.continuations++;
    },
  });
  const decoder = new TextDecoder();
  try {
    for await (const part of response.body ?? []) parser.feed(decoder.decode(part, { stream: true }));
  } catch (error) {
    state.error = `broken: ${error}`;
  }
  return { status: response.status, ...answer, ...state, ids: ids.size };
}

/** Breaks the next answer after this number of tokens. */
export function breakNext({ engines }: Pick<Setup, 'engines'>, tokens: number, fault: Fault = 'end'): void {
  for (const engine of engines) {
    engine.onAnswer = (answer) => {
      for (const one of engines) one.onAnswer = () => {};
      answer.beforeToken = (count) => {
        if (count < tokens) return false;
        if (fault === 'reset') answer.response.destroy();
        if (fault === 'end') answer.response.end();
        if (fault === 'done') answer.response.end('data: [DONE]\n\n');
        if (fault === 'error') answer.response.end('data: {"error":{"message":"out of memory"}}\n\ndata: [DONE]\n\n');
        return true;
      };
    };
  }
}

/** `reset` can lose the latest tokens. `silent`: the connection stays open. */
export type Fault = 'reset' | 'end' | 'done' | 'error' | 'silent';

/** A server that counts and answers everything in the same way. */
export const fixedServer = (status: number, body: unknown): Server =>
  createServer((request, response) => {
    request.resume();
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  });
