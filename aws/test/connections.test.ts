import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { Connections, type Exchange } from '../connections.ts';

/** A shared key replaces a certificate. */
const PSK = Buffer.alloc(16, 1);
const TLS = { ciphers: 'PSK+HIGH', maxVersion: 'TLSv1.2' } as const;

afterEach(() => void vi.unstubAllEnvs());

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

// The top-level domain `invalid` has no addresses, so only the proxy can reach that host.
it.each([
  ['directly', '127.0.0.1', 0],
  ['through a proxy', 'aws.invalid', 1],
])('sends and receives bodies over one TLS connection, %s', async (_, hostname, tunnels) => {
  const counts = { connections: 0, tunnels: 0 };
  const server = createTlsServer({ ...TLS, pskCallback: () => PSK }, async (request, response) =>
    response.end(Buffer.concat(await request.toArray())),
  );
  const port = await listen(server.on('connection', () => counts.connections++));
  const proxy = createServer().on('connect', (_request, client) => {
    counts.tunnels++;
    client.on('error', () => {}).write('HTTP/1.1 200 OK\r\n\r\n');
    client.pipe(connect(port, '127.0.0.1').on('error', () => {})).pipe(client);
  });
  vi.stubEnv('https_proxy', `http://127.0.0.1:${await listen(proxy)}`);
  for (const name of ['NO_PROXY', 'no_proxy']) vi.stubEnv(name, '');
  const pskCallback = () => ({ psk: PSK, identity: 'test' });
  const connections = new Connections({ ...TLS, pskCallback, checkServerIdentity: () => undefined });

  for (const pieces of [[randomBytes(200_000), randomBytes(5)], [randomBytes(1)]]) {
    const sent = Buffer.concat(pieces);
    const received: Buffer[] = [];
    const { statusCode } = await connections.send(
      { isSecure: true, hostname, port },
      {
        method: 'PUT',
        path: '/',
        headers: { 'content-length': String(sent.length) },
        body: pieces.values(),
        bytes: sent.length,
        stallMs: 60_000,
        onBody: (bytes) => void received.push(Buffer.from(bytes)),
      },
      new AbortController().signal,
    );
    expect([statusCode, Buffer.concat(received).equals(sent)]).toEqual([200, true]);
  }
  expect(counts).toEqual({ connections: 1, tunnels });
});

/** Sends a request without TLS to a server with this handler. */
async function ask(handler: RequestListener, changes: Partial<Exchange> = {}, signal = new AbortController().signal) {
  const origin = { isSecure: false, hostname: '127.0.0.1', port: await listen(createServer(handler)) };
  const exchange = { method: 'GET', path: '/', headers: {}, onBody: () => {}, bytes: 0, stallMs: 60_000, ...changes };
  return new Connections().send(origin, exchange, signal);
}

const stopsHalfway: RequestListener = (_, response) => response.writeHead(200, { 'content-length': 2 }).write('a');

it.each([() => {}, stopsHalfway])('fails a request that stalls, so that it can be retried (%#)', async (handler) => {
  await expect(ask(handler, { stallMs: 50 })).rejects.toMatchObject({ code: 'ETIMEDOUT' });
});

it('fails if the connection ends before the announced length', async () => {
  const cut: RequestListener = ({ socket }) => socket.end('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na');
  await expect(ask(cut)).rejects.toMatchObject({ code: 'ECONNRESET' });
});

it('ends with the error of its caller, or with the reason of its signal', async () => {
  const error = new Error('The file has changed.');
  const fail = (): never => {
    throw error;
  };
  await expect(ask(stopsHalfway, { onBody: fail })).rejects.toBe(error);
  await expect(ask(() => {}, { method: 'PUT', body: { next: fail } })).rejects.toBe(error);
  const stop = new AbortController();
  await expect(ask(stopsHalfway, { onBody: () => stop.abort(error) }, stop.signal)).rejects.toBe(error);
});

it('lets the pieces of a body share one buffer, and leaves the path as it is', async () => {
  const buffer = Buffer.alloc(1 << 20);
  function* pieces() {
    for (let n = 0; n < 20; n++) yield buffer.fill(n);
  }
  const echo: RequestListener = async (request, response) =>
    response.setHeader('path', request.url ?? '').end(Buffer.concat(await request.toArray()));
  const received: Buffer[] = [];
  const onBody = (bytes: Buffer) => void received.push(bytes);
  const { headers } = await ask(echo, { method: 'PUT', path: '/a/../b//%2F', body: pieces(), onBody });
  expect(Buffer.concat(received).equals(Buffer.concat(Array.from(pieces(), (one) => Buffer.from(one))))).toBe(true);
  expect(headers.path).toBe('/a/../b//%2F');
});
