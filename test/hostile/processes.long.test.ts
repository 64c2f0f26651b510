/**
 * Damaged and malicious requests to the answer relay and to an agent, as whole processes. Other tests send them to single
 * functions, and miss errors that end a process. To repeat a failure, set HOSTILE_SEED to the printed seed.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { page, startTestCluster } from '@synkti/agent/test/cluster';
import { ask, chat, listen } from '@synkti/agent/test/relay/setup';
import { eventually } from '@synkti/agent/test/wait';
import { randomInt, seededRng } from '@synkti/core/rng';
import { LlmEngine } from '@synkti/rehearsal/test/internals';
import { afterEach, expect, it } from 'vitest';
import { mutate } from './mutate.ts';

const SEED = process.env.HOSTILE_SEED ?? String(Date.now() % 1_000_000);
const REQUESTS = 400;
const rng = seededRng(SEED);
const text = (value: unknown): Buffer => Buffer.from(typeof value === 'string' ? value : JSON.stringify(value));

let relay: ChildProcess | null = null;
afterEach(() => void relay?.kill('SIGKILL'));

/** Sends bytes on a new connection. Resolves when it ends, or after a short time. */
const send = (host: string, port: number, bytes: Buffer): Promise<void> =>
  new Promise((resolve) => {
    const socket = createConnection({ host, port });
    socket.setTimeout(300, () => socket.destroy());
    socket.on('connect', () => (randomInt(rng, 4) === 0 ? socket.end(bytes) : socket.write(bytes)));
    socket.on('data', () => socket.destroy());
    socket.on('error', () => {});
    socket.on('close', () => resolve());
  });

async function sendAll(samples: readonly Buffer[], to: (bytes: Buffer) => Promise<void>): Promise<void> {
  for (let sent = 0; sent < REQUESTS; sent += 20) {
    await Promise.all(Array.from({ length: 20 }, () => to(mutate(rng, samples))));
  }
}

const http = (path: string, body: Buffer): Buffer =>
  Buffer.concat([text(`POST ${path} HTTP/1.1\r\nhost: a\r\ncontent-length: ${body.length}\r\n\r\n`), body]);

it(`the relay answers after hostile requests (seed ${SEED})`, async () => {
  const engine = new LlmEngine(Number.POSITIVE_INFINITY);
  const enginesUrl = await listen(engine.server);
  const child = spawn(process.execPath, [join(import.meta.dirname, '../../dist/relay.mjs')], {
    env: { ENGINES_URL: enginesUrl, HOST: '127.0.0.1', PORT: '0' },
  });
  relay = child;
  const port = await new Promise<number>((resolve) => {
    child.stdout.on('data', (chunk) => {
      const found = /"port":(\d+)/.exec(String(chunk))?.[1];
      if (found !== undefined) resolve(Number(found));
    });
  });
  const nested = `{"stream":true,"messages":${'['.repeat(4_500)}${']'.repeat(4_500)}}`;
  const bodies = [text(chat('hello')), text({ prompt: 'Once', stream: true, stop: ['a'] }), text(nested)];
  const samples = bodies.flatMap((body) => [http('/v1/chat/completions', body), http('/v1/completions', body)]);
  await sendAll(samples, (bytes) => send('127.0.0.1', port, bytes));
  expect(child.exitCode).toBeNull();
  expect(await ask(`http://127.0.0.1:${port}`, chat('hello'))).toMatchObject({ finish: 'length', error: null });
  engine.server.closeAllConnections();
  engine.server.close();
});

it(`an agent serves after hostile requests and gossip (seed ${SEED})`, async () => {
  const cluster = await startTestCluster({ nodes: 1 });
  try {
    const node = () => cluster.cloud.instances().find(({ state }) => state === 'running');
    const isServing = async () => (await page(node()?.insideIp ?? '', '/health'))?.ok === true;
    await eventually(isServing, (ok) => ok);
    const { instanceId, insideIp = '', privateIp = '' } = node() ?? {};
    const socket = createSocket('udp4');
    await sendAll([http('/health', text({})), text('GET /metrics HTTP/1.1\r\nhost: localhost\r\n\r\n')], (bytes) =>
      send(insideIp, 7947, bytes),
    );
    await sendAll([text('a'.repeat(1_400)), Buffer.from([2, 0, 0, 0, ...Array(60).fill(7)])], async (bytes) => {
      socket.send(bytes.subarray(0, 9_000), 7946, privateIp);
      await send(privateIp, 7946, bytes);
    });
    socket.close();
    await eventually(isServing, (ok) => ok);
    expect(node()?.instanceId).toBe(instanceId);
    const restarts = cluster.events.filter((event) => JSON.stringify(event).includes('restart'));
    expect(restarts).toEqual([]);
  } finally {
    await cluster.stop();
  }
});
