/** Requests of other sites to the server of the page, as raw HTTP. */
import { connect } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openPageServer, type PageServer } from '../src/server.ts';
import { madeUp } from './made-up.ts';
import { openBoard, researchQueue } from './task-scene.ts';

let server: PageServer;
let authority: string;
let token: string;
const acts: unknown[] = [];
beforeAll(async () => {
  const act = (body: unknown): string => {
    acts.push(body);
    if (JSON.stringify(body).includes('no')) throw new Error('There is no such node.');
    return 'done';
  };
  server = await openPageServer({ act, first: madeUp(3, 0) });
  const url = new URL(server.url);
  authority = url.host;
  token = url.hash.slice(1);
});
afterAll(() => server.close());

/** Returns the whole response, or the data until `until` appears in an endless one. */
function raw(text: string, until?: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(Number(authority.split(':')[1]), '127.0.0.1', () => socket.write(text));
    let got = '';
    socket.setEncoding('utf8');
    socket.on('data', (chunk: string) => {
      got += chunk;
      if (until !== undefined && got.includes(until)) socket.destroy();
    });
    socket.on('close', () => resolve(got));
    socket.on('error', reject);
  });
}

interface Ask {
  readonly method?: string;
  readonly path?: string;
  readonly headers?: Readonly<Record<string, string | null>>;
  readonly body?: string;
}

/** Sends an action like the page, with changes. Null omits a header. */
function ask({ method = 'POST', path = '/act', headers = {}, body = '{"act":"heal"}' }: Ask): Promise<string> {
  const all: Record<string, string | null> = {
    host: authority,
    connection: 'close',
    'x-synkti-token': token,
    origin: `http://${authority}`,
    'sec-fetch-site': 'same-origin',
    'content-type': 'application/json',
    'content-length': String(Buffer.byteLength(body)),
    ...headers,
  };
  const lines = Object.entries(all).flatMap(([name, value]) => (value === null ? [] : [`${name}: ${value}`]));
  return raw(`${method} ${path} HTTP/1.1\r\n${lines.join('\r\n')}\r\n\r\n${body}`);
}
const statusOf = (answer: string): number => Number(answer.split(' ')[1]);

describe('the server of the page', () => {
  it('listens on loopback with a random port and token', async () => {
    expect(authority).toMatch(/^127\.0\.0\.1:\d+$/);
    expect(token).toMatch(/^[\w-]{32}$/);
    const other = await openPageServer({ act: () => '', first: madeUp(1, 0) });
    expect(new URL(other.url).host).not.toBe(authority);
    expect(new URL(other.url).hash).not.toBe(`#${token}`);
    await other.close();
  });

  it('answers queries about tasks only with the token, and explains invalid ones', async () => {
    const { board } = await openBoard(researchQueue());
    const own = await openPageServer({ first: madeUp(1, 0), tasks: { answers: board, flags: {} } });
    const { origin, hash } = new URL(own.url);
    const status = async (path: string, query: string, given = hash.slice(1)): Promise<number> => {
      const url = `${origin}${path}?${new URLSearchParams({ query })}`;
      return (await fetch(url, { headers: { 'x-synkti-token': given } })).status;
    };
    const table = JSON.stringify({ state: null, search: '', rows: 5, unfolded: [] });
    const task = JSON.stringify({ id: 'train', execution: null });
    try {
      expect([await status('/table', table), await status('/task', task)]).toEqual([200, 200]);
      expect([await status('/table', table, token), await status('/task', task, '')]).toEqual([401, 401]);
      expect([await status('/table', table.replace('5', '5000')), await status('/task', '{')]).toEqual([400, 400]);
      expect(await status('/task', task.replace('train', 'gone'))).toBe(409);
    } finally {
      await own.close();
    }
  });

  it('has no actions when it is read-only', async () => {
    const reads = await openPageServer({ first: madeUp(1, 0) });
    const { origin, hash } = new URL(reads.url);
    const headers = { 'x-synkti-token': hash.slice(1), origin, 'content-type': 'application/json' };
    const act = await fetch(`${origin}/act`, { method: 'POST', headers, body: '{"act":"heal"}' });
    expect(act.status).toBe(404);
    expect(reads.watchers()).toBe(0);
    await reads.close();
  });

  it('performs actions of the page', async () => {
    expect(await ask({})).toContain('{"text":"done"}');
    expect(acts.at(-1)).toEqual({ act: 'heal' });
    expect(statusOf(await ask({ body: '{"act":"no"}' }))).toBe(409);
  });

  it.each<[string, number, Ask]>([
    ['another name for this address (DNS rebinding)', 421, { headers: { host: 'evil.example' } }],
    ['another name with the right port', 421, { headers: { host: 'evil.example:80' } }],
    ['localhost', 421, { headers: { host: 'localhost' } }],
    ['another name for the page', 421, { method: 'GET', path: '/', headers: { host: 'evil.example' } }],
    ['another name for the events', 421, { method: 'GET', path: '/events', headers: { host: 'evil.example' } }],
    ['another origin', 403, { headers: { origin: 'https://evil.example' } }],
    ['a null origin', 403, { headers: { origin: 'null' } }],
    ['no origin', 403, { headers: { origin: null } }],
    ['another site', 403, { headers: { 'sec-fetch-site': 'cross-site' } }],
    ['a sister site', 403, { headers: { 'sec-fetch-site': 'same-site' } }],
    ['events for another origin', 403, { method: 'GET', path: '/events', headers: { origin: 'https://evil.example' } }],
    ['events for another site', 403, { method: 'GET', path: '/events', headers: { 'sec-fetch-site': 'cross-site' } }],
    ['a frame of another site', 403, { method: 'GET', path: '/', headers: { 'sec-fetch-site': 'cross-site' } }],
    ['no token', 401, { headers: { 'x-synkti-token': null } }],
    ['a wrong token', 401, { headers: { 'x-synkti-token': 'a'.repeat(32) } }],
    ['events without a token', 401, { method: 'GET', path: '/events', headers: { 'x-synkti-token': null } }],
    ['a form', 415, { headers: { 'content-type': 'text/plain' } }],
    ['an act by GET', 405, { method: 'GET', path: '/act' }],
    ['a preflight', 405, { method: 'OPTIONS' }],
    ['another path', 404, { path: '/etc/passwd' }],
    ['a token in the query', 404, { path: '/act?x=1' }],
    ['no JSON', 400, { body: '{' }],
    ['a long body', 400, { body: `"${'x'.repeat(5_000)}"` }],
  ])('refuses %s', async (_what, status, wanted) => {
    const before = acts.length;
    const answer = await ask(wanted);
    expect(statusOf(answer)).toBe(status);
    expect(answer.toLowerCase()).not.toContain('access-control');
    expect(answer).not.toContain(token);
    expect(acts.length).toBe(before);
  });

  it.each(['/', '/nowhere'])('%s has headers that block other hosts', async (path) => {
    const answer = await ask({ method: 'GET', path, headers: { origin: null, 'x-synkti-token': null }, body: '' });
    expect(answer).toMatch(
      /content-security-policy: default-src 'none'; script-src 'sha256-[^ ]+'; style-src 'sha256-/i,
    );
    expect(answer).not.toMatch(/unsafe|content-security-policy:[^\r]*https?:/i);
    expect(answer).toMatch(/frame-ancestors 'none'/);
    for (const header of [
      'x-content-type-options: nosniff',
      'referrer-policy: no-referrer',
      'cache-control: no-store',
    ]) {
      expect(answer).toContain(header);
    }
    expect(answer).not.toContain(token);
  });

  it('sends a picture, then changes', async () => {
    const headers = `host: ${authority}\r\nx-synkti-token: ${token}\r\n`;
    const reading = raw(`GET /events HTTP/1.1\r\n${headers}\r\n`, 'event: change');
    const timer = setInterval(() => server.show(madeUp(4, Date.now())), 50);
    const got = await reading;
    clearInterval(timer);
    expect(got).toContain('event: picture');
    const change = /event: change\ndata: (.*)\n/.exec(got)?.[1] ?? '';
    expect(JSON.parse(change).nodes.length).toBeGreaterThan(0);
  });

  it('limits the number of open pages', async () => {
    const headers = `host: ${authority}\r\nx-synkti-token: ${token}\r\n\r\n`;
    const sockets = Array.from({ length: 8 }, () => connect(Number(authority.split(':')[1]), '127.0.0.1'));
    for (const socket of sockets) {
      socket.write(`GET /events HTTP/1.1\r\n${headers}`);
      await new Promise((resolve) => socket.once('data', resolve));
    }
    expect(statusOf(await raw(`GET /events HTTP/1.1\r\nconnection: close\r\n${headers}`))).toBe(503);
    for (const socket of sockets) socket.destroy();
  });
});
