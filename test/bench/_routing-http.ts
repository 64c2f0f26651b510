/**
 * Real routers between the agents and the engines of _routing-model.ts. A request stays open until its answer ends in
 * virtual time, so a router sees the true numbers of open requests. Two hours of the model pass in seconds, so the
 * relays' hints on their loads come much later than in life.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { Relay } from '@synkti/agent/relay/server';
import { AffinityRelays, listOf } from '@synkti/agent/test/relay/affinity-setup';
import { listen, silentLog } from '@synkti/agent/test/relay/setup';
import { Homes } from '@synkti/core/relay/affinity/homes';
import { eventOf } from '@synkti/core/relay/chunks';
import { PATHS } from '@synkti/core/relay/request';
import { hash32 } from '@synkti/core/rng';
import { monoMs } from '@synkti/core/time';
import { type Policy, RELAYS } from './_routing-model.ts';

interface Routers {
  readonly urls: readonly string[];
  setTime?(nowS: number): void;
  close(): unknown;
}

export type StartRouters = (engines: readonly string[]) => Promise<Routers>;

const relays: StartRouters = async (engines) => {
  const started = await new AffinityRelays(engines[0] ?? '', async () => listOf(engines)).add(RELAYS);
  await started.reach(engines.length);
  return started;
};

/** Only the ages of conversations follow the model's clock. By the real one, none would end during a replay. */
export const replayingRelays: StartRouters = async (engines) => {
  const started = await relays(engines);
  const { set, activeSizes } = Homes.prototype;
  let nowMs = monoMs(0);
  Homes.prototype.set = function (home) {
    set.call(this, home, nowMs);
  };
  Homes.prototype.activeSizes = function () {
    return activeSizes.call(this, nowMs);
  };
  return {
    urls: started.urls,
    setTime(nowS) {
      nowMs = monoMs(1_000 * nowS);
    },
    close() {
      Object.assign(Homes.prototype, { set, activeSizes });
      return started.close();
    },
  };
};

async function freePort(): Promise<string> {
  const server = createServer();
  const { port } = new URL(await listen(server));
  await once(server.close(), 'close');
  return port;
}

/** Starts a single `vllm-router`, because several would not share what they know. */
export const vllmRouter =
  (program: string, flags: string): StartRouters =>
  async (engines) => {
    const port = await freePort();
    const places = `--host 127.0.0.1 --port ${port} --prometheus-host 127.0.0.1 --prometheus-port ${await freePort()}`;
    const args = [...`${places} --log-level error ${flags} --worker-urls`.split(' '), ...engines];
    const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'inherit'] });
    const url = `http://127.0.0.1:${port}`;
    while ((await fetch(`${url}/health`).catch(() => null))?.ok !== true) {
      if (child.exitCode !== null) throw new Error(`${program} has exited.`);
      await sleep(200);
    }
    return { urls: [url], close: () => child.kill('SIGKILL') };
  };

const STREAM = { 'content-type': 'text/event-stream' };
const TEXT = eventOf({ choices: [{ index: 0, text: 'a', delta: { content: 'a' } }] });
const END = `${eventOf({ choices: [{ index: 0, delta: {}, finish_reason: 'stop' }] })}data: [DONE]\n\n`;

/** vLLM's router asks an engine for the tokens of each prompt, at `/render` or `/tokenize`. */
function tokensFor(path: string | undefined, body: string): string {
  const { prompt, messages = [] }: { prompt?: string; messages?: { content: string }[] } = JSON.parse(body);
  const parts = (prompt ?? messages.map(({ content }) => content).join('')).match(/.{1,16}/g) ?? [];
  const tokens = parts.map((part) => hash32(part) >>> 8);
  const reply = { tokens, token_ids: tokens, count: tokens.length };
  return JSON.stringify(path === `${PATHS.completion}/render` ? [reply] : reply);
}

function post(url: string, body: string, headers: object = {}): Promise<IncomingMessage> {
  const outgoing = httpRequest(url, { method: 'POST', headers: { 'content-type': 'application/json', ...headers } });
  // The end of a run closes the requests that are still open.
  outgoing.on('error', () => {});
  return new Promise((resolve) => outgoing.once('response', resolve).end(body));
}

export async function overHttp<T>(
  start: StartRouters,
  api: 'chat' | 'completion',
  nodes: number,
  run: (policy: Policy) => Promise<T>,
): Promise<T> {
  const expected = new Map<string, (node: string, response: ServerResponse) => void>();
  const servers = Array.from({ length: nodes }, (_, node) =>
    createServer({ keepAliveTimeout: 600_000 }, async (request, response) => {
      const body = await text(request);
      if (request.method !== 'POST') return void response.end('{}');
      if (request.url !== PATHS[api]) return void response.end(tokensFor(request.url, body));
      response.writeHead(200, STREAM).flushHeaders();
      // The question names the conversation, which has one request at a time.
      const conversation = /(\d+-\d+)\?/.exec(body)?.[1];
      if (conversation === undefined) throw new Error(`The router has changed the request: ${body.slice(-500)}`);
      expected.get(conversation)?.(String(node), response);
    }),
  );
  const routers = await start(await Promise.all(servers.map(listen)));
  try {
    return await run(async ({ relay, conversation, messages }, _, nowS) => {
      routers.setTime?.(nowS);
      // On a busy machine, a relay sends copies of a request, and any of them can win.
      const responses: ServerResponse[] = [];
      const arrival = new Promise<string>((resolve) =>
        expected.set(conversation, (node, response) => {
          responses.push(response);
          resolve(node);
        }),
      );
      const prompt = api === 'chat' ? { messages } : { prompt: messages.map(({ content }) => content).join('') };
      const body = JSON.stringify({ model: 'm', stream: true, ...prompt });
      // Only the router's consistent hashing reads this header.
      const incoming = post(routers.urls[relay % routers.urls.length] + PATHS[api], body, {
        'x-session-id': conversation,
      });
      const node = await Promise.race([
        arrival,
        incoming.then(({ statusCode }) => (statusCode === 200 ? arrival : null)),
      ]);
      if (node === null) throw new Error(`The router has refused a request: ${await text(await incoming)}`);
      const onText = (): Promise<unknown> => {
        for (const response of responses) response.write(TEXT);
        return incoming;
      };
      const onEnd = (): Promise<unknown> => {
        for (const response of responses) response.end(END);
        return incoming.then(text);
      };
      return { node, onText, onEnd };
    });
  } finally {
    await routers.close();
    for (const server of servers) server.close().closeAllConnections();
  }
}

/**
 * Returns the median CPU time for a request without affinity, and what affinity adds to it, in ms. Both include the client
 * and the engine, and the second includes the other relay's work for the hints.
 */
export async function cpuTimes(path: string, bodyOf: (index: number) => object): Promise<[number, number]> {
  const engines = Array.from({ length: 16 }, () =>
    createServer({ keepAliveTimeout: 600_000 }, (request, response) => {
      request.resume().once('end', () => response.writeHead(200, STREAM).end(TEXT + END));
    }),
  );
  const urls = await Promise.all(engines.map(listen));
  const plain = new Relay({ enginesUrl: new URL(urls[0] ?? ''), silenceMs: 1_500, reasoningEnd: '', log: silentLog });
  const [plainUrl, routers] = [await listen(plain.server), await relays(urls)];
  const bodies = Array.from({ length: 50 }, (_, index) => JSON.stringify({ stream: true, ...bodyOf(index) }));
  const measure = async (url = ''): Promise<number> => {
    const before = process.cpuUsage();
    for (const body of bodies) await text(await post(url + path, body));
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1_000 / bodies.length;
  };
  const rounds: [number, number][] = [];
  while (rounds.length < 21) rounds.push([await measure(plainUrl), await measure(routers.urls[0])]);
  await Promise.all([plain.stop(), routers.close()]);
  for (const server of engines) server.close().closeAllConnections();
  const median = (values: number[]): number => values.sort((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
  return [median(rounds.map(([without]) => without)), median(rounds.map(([without, all]) => all - without))];
}
