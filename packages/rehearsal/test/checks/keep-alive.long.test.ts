import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { MACHINE_MARK } from '@synkti/emulator';
import { afterEach, expect, it } from 'vitest';
import { KeepAliveWatch } from '../../src/checks/keep-alive.ts';

const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

const serverWith = (keepAliveTimeout: number): Server =>
  createServer({ keepAliveTimeout }, (_, response) => response.end('hello'));

/** Measures a server of this process. Another process has the environment of the service. */
async function watched(server: Server): Promise<KeepAliveWatch> {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as { port: number };
  const run = `keep-alive-${port}`;
  const env = { [MACHINE_MARK]: `${run}/i-a`, HOST: '127.0.0.1', PORT: String(port) };
  const service = spawn(process.execPath, ['-e', 'console.log(1); setInterval(() => {}, 1e3)'], { env });
  await once(service.stdout, 'data');
  const watch = new KeepAliveWatch(run, '/');
  closers.push(
    () => watch.stop(),
    () => service.kill(),
    () => server.close(),
  );
  return watch;
}

it.skipIf(process.platform !== 'linux')('measures when a service closes idle connections', async () => {
  const [short, long] = await Promise.all([watched(serverWith(1_000)), watched(serverWith(600_000))]);
  await expect.poll(() => short.idleTimeoutMs, { timeout: 30_000 }).toBeGreaterThan(500);
  expect(long.idleTimeoutMs).toBeNull();
});

it.skipIf(process.platform !== 'linux')('does not mistake the end of a service for an idle timeout', async () => {
  const server = serverWith(600_000);
  const watch = await watched(server);
  await once(server, 'request');
  // Only a connection that was idle for some time counts.
  await sleep(1_000);
  // When a process ends, the kernel can close its connections before its listening socket.
  server.removeAllListeners('request');
  server.closeAllConnections();
  const [socket] = await once(server, 'connection');
  await sleep(100);
  socket.destroy();
  expect(watch.idleTimeoutMs).toBeNull();
});
