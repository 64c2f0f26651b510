/** Two relays with affinity in front of three mock engines. A fourth engine stands in for the load balancer. */
import type { RequestListener } from 'node:http';
import { LlmEngine } from '@synkti/rehearsal/test/internals';
import { describe, it, type TestContext } from 'vitest';
import { eventually } from '../wait.ts';
import { AffinityRelays, listOf } from './affinity-setup.ts';
import { ask, breakNext, chat, listen } from './setup.ts';

const newEngine = (): LlmEngine => new LlmEngine(Number.POSITIVE_INFINITY);
const stop = ({ server }: LlmEngine): void => server.close().closeAllConnections();

async function start({ onTestFinished }: TestContext) {
  const [balancer, engines] = [newEngine(), [newEngine(), newEngine(), newEngine()] as const];
  const urls = await Promise.all(engines.map(({ server }) => listen(server)));
  const aws = { urls, fails: false };
  const readNodes = async () => (aws.fails ? Promise.reject(new Error('Rate exceeded')) : listOf(aws.urls));
  const relays = await new AffinityRelays(await listen(balancer.server), readNodes).add(2);
  onTestFinished(async () => {
    await relays.close();
    for (const engine of [balancer, ...engines]) stop(engine);
  });
  await relays.reach(3);
  let asked = 0;
  /** Returns the engine that has completed the answer, or -1 for the load balancer. */
  const turn = async (id: number, relay: number, more: object = {}): Promise<number> => {
    const user = String(asked++);
    const { status, error } = await ask(relays.url(relay), chat(`Question ${id}`, { user, max_tokens: 9, ...more }));
    if (status !== 200 || error !== null) throw new Error(`${status} ${error}`);
    const has = (field: string) =>
      engines.findIndex(({ requests }) => requests.some((one) => one.user === user && field in one));
    return has('prompt') < 0 ? has('messages') : has('prompt');
  };
  /** Asks in the order of the IDs, and returns the engines by ID. */
  const round = async (relay: number, ids: readonly number[], more?: object): Promise<number[]> => {
    const found: number[] = [];
    for (const id of ids) found[id] = await turn(id, relay, more);
    return found;
  };
  return { balancer, engines, aws, relays, turn, round };
}

function replace({ server }: LlmEngine, listener: RequestListener): void {
  server.removeAllListeners('request').on('request', listener);
}

const IDS = [0, 1, 2, 3, 4, 5];
const BACKWARDS = [...IDS].reverse();
const FORWARDED = { stream: false, n: 2 };

describe('relays with affinity', () => {
  it.for([{}, FORWARDED])('agree on the node of each conversation with %j', async (more, context) => {
    const { round } = await start(context);
    const homes = await round(0, IDS, more);
    context.expect([...homes].sort()).toEqual([0, 0, 1, 1, 2, 2]);
    context.expect(await round(1, BACKWARDS, more)).toEqual(homes);
  });

  it('move a conversation to where its answer has continued, and no other', async (context) => {
    const { engines, turn, round } = await start(context);
    const [before, ...others] = await round(0, IDS);
    breakNext({ engines }, 4);
    const after = await turn(0, 0);
    context.expect([before, -1]).not.toContain(after);
    context.expect(await round(1, BACKWARDS)).toEqual([after, ...others]);
  });

  it('tell a new relay their conversations', async (context) => {
    const { aws, relays, round } = await start(context);
    const homes = await round(0, IDS);
    await (await relays.add(1)).reach(3);
    // Two changes of the list take longer than the new relay's question.
    for (const urls of [aws.urls.slice(1), aws.urls]) {
      aws.urls = urls;
      await relays.reach(urls.length);
    }
    context.expect(await round(2, BACKWARDS)).toEqual(homes);
  });

  it.for([{}, FORWARDED])('use the load balancer for a key that a node refuses, with %j', async (more, context) => {
    const { balancer, engines, turn } = await start(context);
    const refuse: RequestListener = (_, response) =>
      response.writeHead(401, { 'content-type': 'application/json' }).end('{"error":{"message":"No."}}');
    for (const engine of engines) replace(engine, refuse);
    context.expect(await turn(0, 0, more)).toBe(-1);
    replace(balancer, refuse);
    await context.expect(turn(0, 0, more)).rejects.toThrow('401 No.');
  });

  it.for([{}, FORWARDED])('lose no request to nodes that they cannot reach, with %j', async (more, context) => {
    const { engines, relays, round } = await start(context);
    await round(0, IDS, more);
    stop(engines[0]);
    context.expect(new Set(await round(0, IDS, more))).toEqual(new Set([1, 2]));
    for (const engine of engines) stop(engine);
    context.expect(new Set(await round(0, IDS, more))).toEqual(new Set([-1]));
    await eventually(
      () => relays.figures(),
      (text) => text.endsWith(' unreachable'),
    );
  });

  it('send the retry of a failed answer to another node, also from another relay', async (context) => {
    const { engines, turn } = await start(context);
    const home = await turn(0, 0);
    const text = JSON.stringify({ choices: [{ index: 0, delta: { content: 'A' } }] });
    replace(engines[home] as LlmEngine, (_, response) =>
      response.writeHead(200, { 'content-type': 'text/event-stream' }).end(`data: ${text}\n\n`),
    );
    await context.expect(turn(0, 0)).rejects.toThrow('again');
    // The hint arrives during this turn of another conversation.
    await turn(1, 0);
    context.expect([home, -1]).not.toContain(await turn(0, 1));
  });

  it('leave a node whose refusal the load balancer does not confirm', async (context) => {
    const { engines, turn, round } = await start(context);
    const home = await turn(0, 0);
    replace(engines[home] as LlmEngine, (_, response) => response.writeHead(400).end('{}'));
    context.expect(await turn(0, 0)).toBe(-1);
    context.expect((await round(0, IDS)).filter((engine) => engine === home || engine === -1)).toEqual([]);
  });

  it.for([{}, FORWARDED])('leave the load balancer all its tries, with %j', async (more, context) => {
    const { balancer, engines, turn } = await start(context);
    const fail: RequestListener = (_, response) => response.writeHead(500).end('{}');
    const [serve] = balancer.server.listeners('request') as [RequestListener];
    let failures = 3;
    for (const engine of engines) replace(engine, fail);
    replace(balancer, (request, response) =>
      (request.method === 'POST' && failures-- > 0 ? fail : serve)(request, response),
    );
    context.expect(await turn(0, 0, more)).toBe(-1);
  });

  it.for([{}, FORWARDED])('leave a node on which a client has given up, with %j', async (more, context) => {
    const { engines, relays, turn } = await start(context);
    const home = await turn(0, 0, more);
    const client = new AbortController();
    await new Promise((resolve) => {
      replace(engines[home] as LlmEngine, (request, response) => {
        if (request.method !== 'POST') return void response.end();
        response.once('close', resolve);
        client.abort();
      });
      const body = JSON.stringify(chat('Question 0', { max_tokens: 9, ...more }));
      fetch(`${relays.url(0)}/v1/chat/completions`, { method: 'POST', body, signal: client.signal }).catch(() => {});
    });
    let posts = 0;
    engines[home]?.server.on('request', ({ method }) => (posts += Number(method === 'POST')));
    await turn(0, 0, more);
    context.expect(posts).toBe(0);
  });

  it('keep a conversation on a node that has closed an idle connection', async (context) => {
    const { engines, turn } = await start(context);
    const home = await turn(0, 0, FORWARDED);
    const { server } = engines[home] as LlmEngine;
    const [serve] = server.listeners('request') as [RequestListener];
    server.removeAllListeners('request').once('request', ({ socket }) => {
      socket.destroy();
      server.on('request', serve);
    });
    context.expect(await turn(0, 0, FORWARDED)).toBe(home);
  });

  it.concurrent('continue the answer of a node that has vanished without closing its connection', async (context) => {
    const { aws, engines, turn } = await start(context);
    const home = await turn(0, 0);
    breakNext({ engines }, 4, 'silent');
    const answer = turn(0, 0);
    await eventually(
      () => engines[home]?.inFlight,
      (count) => count === 1,
    );
    engines[home]?.server.close();
    aws.urls = aws.urls.filter((_, index) => index !== home);
    context.expect([home, -1]).not.toContain(await answer);
  });

  it.concurrent('use the load balancer while AWS lists no nodes, and say so', async (context) => {
    const { aws, relays, turn } = await start(context);
    aws.fails = true;
    await relays.reach(0);
    context.expect([await relays.figures(), await turn(0, 0)]).toEqual(['0 0 0 0 0 0 0 unlisted', -1]);
  });
});
