import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { createServer as createTcpServer, type Socket } from 'node:net';
import { runs } from '@synkti/testing/campaign';
import { afterEach, describe, expect, it } from 'vitest';
import { Balancer, type BalancerOptions } from '../../src/balancer/balancer.ts';
import { Traffic } from '../../src/balancer/traffic.ts';
import { eventually } from '../eventually.ts';
import { startTarget, TestSource, type TestTarget } from './targets.ts';

const cleanups: (() => Promise<unknown> | unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function rig(targetNames: readonly string[], options: Partial<BalancerOptions> = {}) {
  const targets: TestTarget[] = [];
  for (const name of targetNames) {
    const target = await startTarget(name);
    targets.push(target);
    cleanups.push(() => target.close());
  }
  const source = new TestSource();
  source.list = targets.map((one) => one.candidate);
  const traffic = new Traffic();
  const balancer = await Balancer.start({
    host: '127.0.0.1',
    port: 0,
    route: () => ({ kind: 'targets', source, traffic }),
    isDisconnected: (instanceId) => source.cut.has(instanceId),
    connectTimeoutMs: 60_000,
    idleTimeoutMs: () => 60_000,
    ...options,
  });
  cleanups.push(() => balancer.close());
  const agent = new Agent({ keepAlive: true });
  cleanups.push(() => agent.destroy());
  const get = (path = '/', more: { method?: string; headers?: Record<string, string>; body?: string } = {}) =>
    new Promise<{ status: number; body: string; headers: IncomingMessage['headers'] }>((resolve, reject) => {
      const { body, ...rest } = more;
      const sent = request(`${balancer.url}${path}`, { agent, ...rest }, (response) => {
        let text = '';
        response.on('data', (data) => (text += String(data)));
        response.on('end', () => resolve({ status: response.statusCode ?? 0, body: text, headers: response.headers }));
        response.on('error', reject);
      });
      sent.on('error', reject);
      sent.end(body);
    });
  const ended = () => traffic.minutes().reduce((sum, { requests }) => sum + requests, 0);
  return { targets, source, balancer, ended, get };
}

const at = <T>(list: readonly T[], index: number): T => {
  const found = list[index];
  if (found === undefined) throw new Error(`nothing at ${index}`);
  return found;
};

describe('load balancer', () => {
  it('distributes requests over its targets on reused connections', async () => {
    const { targets, get, balancer, ended } = await rig(['a', 'b', 'c']);
    const bodies: string[] = [];
    for (let i = 0; i < 30; i++) bodies.push((await get()).body);
    for (const name of ['a', 'b', 'c']) expect(bodies.filter((one) => one === name)).toHaveLength(10);
    expect(targets.map((one) => one.connections)).toEqual([1, 1, 1]);
    expect([...balancer.requests()].sort()).toEqual([
      ['a', 10],
      ['b', 10],
      ['c', 10],
    ]);
    await eventually('counted', () => ended() === 30);
  });

  it('forwards method, path, body, and headers except hop-by-hop headers', async () => {
    const seen: { method?: string; url?: string; headers: IncomingMessage['headers']; body: string }[] = [];
    const echo = await startTarget('echo', (incoming, response) => {
      let body = '';
      incoming.on('data', (data) => (body += String(data)));
      incoming.on('end', () => {
        seen.push({ method: incoming.method ?? '', url: incoming.url ?? '', headers: incoming.headers, body });
        response.writeHead(201, { 'x-answer': 'yes', connection: 'close' });
        response.end('made');
      });
    });
    cleanups.push(() => echo.close());
    const { source, get } = await rig([]);
    source.list = [echo.candidate];
    const answer = await get('/path?q=1', {
      method: 'POST',
      body: 'hello',
      headers: { 'x-mine': '1', 'x-hop': '2', connection: 'x-hop', te: 'trailers', 'x-forwarded-for': '10.0.0.1' },
    });
    expect(answer).toMatchObject({ status: 201, body: 'made' });
    expect(answer.headers['x-answer']).toBe('yes');
    expect(answer.headers.connection).not.toBe('close');
    const got = at(seen, 0);
    expect(got).toMatchObject({ method: 'POST', url: '/path?q=1', body: 'hello' });
    expect(got.headers).toMatchObject({
      'x-mine': '1',
      'x-forwarded-for': '10.0.0.1, 127.0.0.1',
      'x-forwarded-proto': 'http',
    });
    expect(got.headers['x-hop']).toBeUndefined();
    expect(got.headers.te).toBeUndefined();
  });

  it('returns 503 without a target', async () => {
    const { get } = await rig([]);
    expect((await get()).status).toBe(503);
  });

  it('returns 502 when a target refuses or resets the connection', async () => {
    const { get, source } = await rig(['gone']);
    await at(cleanups, 0)();
    expect((await get()).status).toBe(502);
    const sockets: Socket[] = [];
    const reset = createTcpServer((socket) => {
      sockets.push(socket);
      socket.on('error', () => {});
      socket.once('data', () => socket.resetAndDestroy());
    }).listen(0, '127.0.0.1');
    await once(reset, 'listening');
    cleanups.push(() => reset.close());
    const address = reset.address();
    source.list = [
      {
        key: 'reset',
        instanceId: 'reset',
        host: '127.0.0.1',
        port: typeof address === 'object' ? (address?.port ?? 0) : 0,
      },
    ];
    expect((await get()).status).toBe(502);
  });

  it('returns 504 when a target times out', async () => {
    const { get } = await rig(['slow'], { idleTimeoutMs: () => 50 });
    expect((await get('/hold')).status).toBe(504);
  });

  it('ends the response early when the target does', async () => {
    const half = await startTarget('half', (_, response) => {
      response.writeHead(200, { 'content-length': 100 });
      response.write('half');
      setImmediate(() => response.socket?.destroy());
    });
    cleanups.push(() => half.close());
    const { source, get, ended } = await rig([]);
    source.list = [half.candidate];
    await expect(get()).rejects.toThrow();
    await eventually('counted', () => ended() === 1);
  });

  it('ends the request of a client that disconnects', async () => {
    const { balancer, targets, ended } = await rig(['a']);
    const sent = request(`${balancer.url}/hold`);
    sent.on('error', () => {});
    sent.end();
    await eventually('held', () => at(targets, 0).held.length === 1);
    sent.destroy();
    await eventually('counted', () => ended() === 1);
  });

  it('ends a request with 502 when the deregistration delay of its target ends first', async () => {
    const { targets, get, balancer } = await rig(['a']);
    const held = get('/hold');
    await eventually('held', () => at(targets, 0).held.length === 1);
    balancer.drop('a');
    expect((await held).status).toBe(502);
  });

  it('prefers idle targets with the least-outstanding-requests algorithm', async () => {
    const { source, targets, get } = await rig(['a', 'b']);
    source.algorithmName = 'least_outstanding_requests';
    const held = [get('/hold'), get('/hold')];
    await eventually('one each', () => targets.every((one) => one.held.length === 1));
    at(targets, 0).release();
    await Promise.race(held);
    const bodies = [(await get()).body, (await get()).body, (await get()).body];
    expect(bodies).toEqual(['a', 'a', 'a']);
    at(targets, 1).release();
    await Promise.all(held);
  });

  it('fails no request while targets are registered and deregistered', async () => {
    const { source, targets, get } = await rig(['a', 'b', 'c', 'd']);
    const all = source.list;
    const held = get('/hold');
    await eventually('held', () => targets.some((one) => one.held.length === 1));
    let done = false;
    const statuses: number[] = [];
    const client = async (): Promise<void> => {
      while (!done) statuses.push((await get()).status);
    };
    const clients = Array.from({ length: 8 }, client);
    const rounds = runs(8, 40);
    for (let round = 0; round < rounds; round++) {
      const before = statuses.length;
      source.list = all.filter((_, i) => i !== round % all.length);
      await eventually('traffic', () => statuses.length >= before + 20);
    }
    done = true;
    await Promise.all(clients);
    source.list = all.filter((one) => one.key !== targets.find((t) => t.held.length > 0)?.candidate.key);
    for (const target of targets) target.release();
    expect((await held).status).toBe(200);
    expect(new Set(statuses)).toEqual(new Set([200]));
    expect(statuses.length).toBeGreaterThanOrEqual(20 * rounds);
  });
});

describe('a disconnected target', () => {
  it('causes 504 after the connection timeout', async () => {
    const { source, targets, get } = await rig(['a'], { connectTimeoutMs: 200 });
    await get();
    source.cut.add('a');
    const startMs = performance.now();
    expect((await get()).status).toBe(504);
    expect(performance.now() - startMs).toBeGreaterThanOrEqual(190);
    expect(at(targets, 0).requests).toBe(1);
  });

  it('causes a timeout for requests in flight, even when its process exits', async () => {
    const { source, targets, get, balancer, ended } = await rig(['a'], { idleTimeoutMs: () => 100 });
    const held = get('/hold');
    await eventually('held', () => at(targets, 0).held.length === 1);
    source.cut.add('a');
    balancer.suspend('a');
    at(targets, 0).release();
    await at(targets, 0).close();
    expect((await held).status).toBe(504);
    expect(ended()).toBe(1);
  });

  it('stops in the middle of a response', async () => {
    const parts = await startTarget('parts', (_, response, target) => {
      response.writeHead(200, { 'content-length': 8 });
      response.write('1234');
      target.held.push(response);
    });
    cleanups.push(() => parts.close());
    const { source, balancer, ended } = await rig([], { idleTimeoutMs: () => 100 });
    source.list = [parts.candidate];
    const sent = request(balancer.url).end();
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    balancer.suspend('parts');
    parts.held[0]?.end('5678');
    let text = '';
    response.on('data', (data) => (text += String(data)));
    await once(response, 'error');
    expect(text).toBe('1234');
    expect(ended()).toBe(1);
  });
});
