import { createHash, randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { buildKeyring, FRESH_MS } from '@synkti/core/gossip/keyring';
import type { Exchange, Message } from '@synkti/core/gossip/member';
import { seededRng } from '@synkti/core/rng';
import { memberOf } from '@synkti/core/test/fixtures';
import { monoMs, wallMs } from '@synkti/core/time';
import { afterEach, describe, expect, it } from 'vitest';
import { type GossipSocket, openGossipSocket } from '../../gossip/gossip-socket.ts';
import { encodeFrame, FrameReader, MAX_FRAME_BYTES } from '../../gossip/gossip-stream.ts';
import { aes256Gcm, createEnvelope, readKeyring } from '../../gossip/keyring.ts';
import { eventually } from '../wait.ts';

const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

const keyOf = (name: string) => createHash('sha256').update(name).digest();
const secretOf = (primary: string, ...older: string[]) =>
  JSON.stringify({
    primary: keyOf(primary).toString('base64'),
    older: older.map((name) => keyOf(name).toString('base64')),
  });

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

interface Party {
  readonly socket: GossipSocket;
  readonly port: number;
  readonly got: (readonly Message[])[];
  readonly exchanges: Exchange[];
  /** The new value of the secret. */
  setSecret(text: string): void;
  advance(ms: number): void;
  readonly problems: string[];
}

async function party(secret: string, cluster = 'web', wall = 1_000_000): Promise<Party> {
  let text = secret;
  let now = 0;
  const problems: string[] = [];
  const clock = () => ({ nowMs: monoMs(now), wallMs: wallMs(wall + now), rng: seededRng(1) });
  const read = () => readKeyring(async () => ({ ok: true, value: text }));
  const first = await read();
  if (!first.ok) throw new Error(first.error);
  const end = new AbortController();
  const envelope = createEnvelope({
    initial: first.value,
    cluster,
    clock,
    read,
    log: (_level, code, fields) => {
      if (code === 'keyring-not-read') problems.push(String(fields?.why));
    },
    shutdown: end.signal,
  });
  const port = await freePort();
  const got: (readonly Message[])[] = [];
  const exchanges: Exchange[] = [];
  const socket = await openGossipSocket({
    bindAddress: '127.0.0.1',
    port,
    envelope,
    onDatagram: (_from, messages) => got.push(messages),
    onExchange: (connection, exchange) => {
      exchanges.push(exchange);
      socket.respond(connection, { sender: 'i-answer', members: [] });
    },
  });
  closers.push(
    () => socket.close(),
    () => end.abort(),
  );
  return {
    socket,
    port,
    got,
    exchanges,
    problems,
    setSecret: (next) => {
      text = next;
    },
    advance: (ms) => {
      now += ms;
    },
  };
}

const PING: Message = { type: 'ping', seq: 7, sender: 'i-a', target: 'i-b' };
const to = (other: Party) => ({ host: '127.0.0.1', port: other.port });

describe('gossip sockets', () => {
  it('send encrypted datagrams', async () => {
    const [a, b] = [await party(secretOf('k')), await party(secretOf('k'))];
    a.socket.send(to(b), [PING]);
    await eventually(
      () => b.got.length,
      (n) => n === 1,
    );
    expect(b.got[0]).toEqual([PING]);
    expect(b.socket.counters).toMatchObject({ received: 1, receivedBytes: a.socket.counters.sentBytes });
  });

  it('count and drop invalid, forged, foreign, and old datagrams', async () => {
    const b = await party(secretOf('k'));
    const raw = createSocket('udp4');
    closers.push(() => raw.close());
    raw.send(Buffer.from('garbage'), b.port, '127.0.0.1');
    (await party(secretOf('other'))).socket.send(to(b), [PING]);
    (await party(secretOf('k'), 'db')).socket.send(to(b), [PING]);
    (await party(secretOf('k'), 'web', 1_000_000 - 200_000)).socket.send(to(b), [PING]);
    await eventually(
      () => b.socket.counters.dropped,
      (d) => Object.keys(d).length === 4,
    );
    expect(b.socket.counters.dropped).toEqual({ garbage: 1, 'unknown-key': 1, forged: 1, stale: 1 });
    expect(b.got).toEqual([]);
  });

  it('drop an update with an incarnation from the future and deliver the rest of its datagram', async () => {
    const [a, b] = [await party(secretOf('k')), await party(secretOf('k'))];
    const suspect = (incarnation: number): Message => ({ type: 'suspect', id: 'i-b', incarnation, accuser: 'i-a' });
    const latest = 1_000_000 + FRESH_MS;
    a.socket.send(to(b), [suspect(2 ** 52), suspect(latest + 1), suspect(latest), PING]);
    await eventually(
      () => b.got.length,
      (n) => n === 1,
    );
    expect(b.got[0]).toEqual([suspect(latest), PING]);
    expect(b.socket.counters.dropped).toEqual({ 'future-incarnation': 1 });
    const member = { ...memberOf('i-c', {}), incarnation: 2 ** 52 };
    await a.socket.exchange(to(b), { sender: 'i-a', members: [member, { ...member, incarnation: latest }] });
    expect(b.exchanges[0]?.members.map(({ incarnation }) => incarnation)).toEqual([latest]);
  });

  it('exchange states over TCP', async () => {
    const [a, b] = [await party(secretOf('k')), await party(secretOf('k'))];
    expect(await a.socket.exchange(to(b), { sender: 'i-a', members: [] })).toEqual({ sender: 'i-answer', members: [] });
    expect(b.exchanges).toEqual([{ sender: 'i-a', members: [] }]);
  });

  it('return null without a valid answer', async () => {
    const [a, b] = [await party(secretOf('k')), await party(secretOf('other'))];
    expect(await a.socket.exchange(to(b), { sender: 'i-a', members: [] })).toBeNull();
    expect(b.exchanges).toEqual([]);
    expect(
      await a.socket.exchange({ host: '127.0.0.1', port: await freePort() }, { sender: 'i-a', members: [] }),
    ).toBeNull();
    expect(a.socket.counters.exchangesFailed).toBe(2);
  });

  it('close a connection with a too long frame before they read it', async () => {
    const b = await party(secretOf('k'));
    const head = Buffer.alloc(4);
    head.writeUInt32BE(MAX_FRAME_BYTES + 1);
    await new Promise<void>((resolve) => {
      const connection = createConnection(b.port, '127.0.0.1', () => connection.write(head));
      connection.on('error', () => {});
      connection.on('close', () => resolve());
    });
    expect(b.socket.counters.dropped).toEqual({ 'too-long': 1 });
  });

  it('reject a port that is in use, and close all sockets', async () => {
    const a = await party(secretOf('k'));
    const options = {
      bindAddress: '127.0.0.1',
      envelope: { seal: (p: Uint8Array) => p, open: () => ({ ok: false as const, error: 'garbage' as const }) },
    };
    await expect(
      openGossipSocket({ ...options, port: a.port, onDatagram: () => {}, onExchange: () => {} }),
    ).rejects.toThrow(/EADDRINUSE/);
  });

  it('read the keys again after an unknown key, but not for every datagram', async () => {
    const [a, b] = [await party(secretOf('new', 'old')), await party(secretOf('old'))];
    b.setSecret(secretOf('old', 'new'));
    b.advance(31_000);
    a.advance(31_000);
    a.socket.send(to(b), [PING]);
    await eventually(
      () => b.socket.counters.dropped['unknown-key'],
      (n) => n === 1,
    );
    a.socket.send(to(b), [PING]);
    await eventually(
      () => b.got.length,
      (n) => n === 1,
    );
    // The keys are recent, so another unknown key causes no read.
    b.setSecret('nonsense');
    const stranger = await party(secretOf('stranger'));
    stranger.advance(31_000);
    stranger.socket.send(to(b), [PING]);
    await eventually(
      () => b.socket.counters.dropped['unknown-key'],
      (n) => n === 2,
    );
    expect(b.problems).toEqual([]);
  });
});

describe('frames', () => {
  it('are complete after any split', () => {
    const payload = randomBytes(1_000);
    const whole = encodeFrame(payload);
    for (const step of [1, 3, 999, 5_000]) {
      const reader = new FrameReader();
      let result: Buffer | 'too-long' | null = null;
      for (let at = 0; at < whole.length; at += step) result = reader.feed(whole.subarray(at, at + step));
      expect(result).toEqual(payload);
    }
  });
});

describe('AES-256-GCM', () => {
  const [key, nonce, aad] = [keyOf('k'), randomBytes(12), Buffer.from('head')];

  it('opens only text that it sealed', () => {
    const sealed = aes256Gcm.seal(key, nonce, Buffer.from('hello'), aad);
    expect(aes256Gcm.open(key, nonce, sealed, aad)).toEqual(Buffer.from('hello'));
    expect(aes256Gcm.open(key, nonce, sealed, Buffer.from('tail'))).toBeNull();
    expect(aes256Gcm.open(keyOf('other'), nonce, sealed, aad)).toBeNull();
    expect(aes256Gcm.open(key, nonce, new Uint8Array(3), aad)).toBeNull();
    sealed[0] = (sealed[0] ?? 0) ^ 1;
    expect(aes256Gcm.open(key, nonce, sealed, aad)).toBeNull();
  });

  it('builds a keyring', () => {
    expect(buildKeyring(key, [keyOf('o')], aes256Gcm).primary.id).not.toBe(
      buildKeyring(keyOf('o'), [], aes256Gcm).primary.id,
    );
  });
});
