import { once } from 'node:events';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { Balancer } from '../../src/balancer/balancer.ts';
import { Traffic } from '../../src/balancer/traffic.ts';
import { eventually } from '../eventually.ts';
import { startTarget, TestSource } from './targets.ts';

/** The close code of a connection that ended without a close frame. */
const CUT = 1006;

/** A load balancer before a server that greets its clients and repeats their messages. */
async function rig(idleTimeoutMs = 60_000) {
  const target = await startTarget('a', (incoming, outgoing) => void incoming.pipe(outgoing));
  const server = new WebSocketServer({ server: target.server, path: '/chat' });
  server.on('connection', (socket) => socket.on('message', (data) => socket.send(data)).send('hello'));
  const source = new TestSource();
  source.list = [target.candidate];
  const traffic = new Traffic();
  const balancer = await Balancer.start({
    host: '127.0.0.1',
    port: 0,
    route: () => ({ kind: 'targets', source, traffic }),
    isDisconnected: () => false,
    connectTimeoutMs: 1_000,
    idleTimeoutMs: () => idleTimeoutMs,
  });
  onTestFinished(async () => {
    await balancer.close();
    for (const socket of server.clients) socket.terminate();
    await target.close();
  });
  const connect = (path = '/chat'): WebSocket => new WebSocket(`${balancer.url.replace('http', 'ws')}${path}`, 'chat');
  async function open(): Promise<WebSocket> {
    const client = connect();
    expect(String((await once(client, 'message'))[0])).toBe('hello');
    return client;
  }
  const ended = (): number => traffic.minutes().reduce((sum, { requests }) => sum + requests, 0);
  return { balancer, source, server, connect, open, ended };
}

describe('a WebSocket through the load balancer', () => {
  it("carries messages in both directions, and the server's goodbye", async () => {
    const { server, open, ended } = await rig();
    const client = await open();
    expect(client.protocol).toBe('chat');
    const large = Buffer.alloc(3_000_000, 'abc');
    client.send(large);
    expect(large.equals((await once(client, 'message'))[0])).toBe(true);
    expect(ended()).toBe(0);
    for (const socket of server.clients) socket.close(1001, 'goodbye');
    expect((await once(client, 'close')).map(String)).toEqual(['1001', 'goodbye']);
    await eventually('the end', () => ended() === 1);
  });

  it('is cut on both sides when the deregistration delay ends', async () => {
    const { balancer, server, open } = await rig();
    const client = await open();
    balancer.drop('a');
    expect((await once(client, 'close'))[0]).toBe(CUT);
    await eventually('the end', () => server.clients.size === 0);
  });

  it('ends when either side vanishes', async () => {
    const { server, open, ended } = await rig();
    (await open()).terminate();
    await eventually('the end', () => server.clients.size === 0 && ended() === 1);
    const client = await open();
    for (const socket of server.clients) socket.terminate();
    expect((await once(client, 'close'))[0]).toBe(CUT);
  });

  it('gets no goodbye from a disconnected node, and ends at the idle timeout', async () => {
    const { balancer, server, open } = await rig(1_000);
    const client = await open();
    balancer.suspend('a');
    for (const socket of server.clients) socket.close(1001);
    expect((await once(client, 'close'))[0]).toBe(CUT);
  });

  it('gets the refusal of the server, or 503 without a target', async () => {
    const { source, connect } = await rig();
    expect(String((await once(connect('/other'), 'error'))[0])).toContain('400');
    source.list = [];
    expect(String((await once(connect(), 'error'))[0])).toContain('503');
  });
});

it('forwards a request that offers another upgrade as an ordinary one, with its body', async () => {
  const { balancer } = await rig();
  const headers = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': '' };
  const [response] = await once(
    request(balancer.url, { method: 'POST', headers, agent: false }).end('body'),
    'response',
  );
  expect([response.statusCode, await text(response)]).toEqual([200, 'body']);
});
