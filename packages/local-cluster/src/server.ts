/** The life of the local cluster: only one runs for each user, it greets commands on its socket, and it ends when idle. */
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createConnection, createServer, type Server, type Socket } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { VERSION } from '@synkti/aws/version';
import { type Greeting, type LocalFiles, type RunningCluster, STOP_IF_IDLE } from '@synkti/client/local';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';

export interface LocalCluster extends Pick<RunningCluster, 'endpoint' | 'python' | 'settings' | 'scratch' | 'notes'> {
  /** Aborts if the cluster has lost its node and cannot start another one. */
  readonly failed?: AbortSignal;
  hasOpenTasks(): Promise<boolean>;
  stop(): Promise<void>;
}

interface ServeOptions {
  readonly files: LocalFiles;
  readonly idleMs: number;
  readonly signal: AbortSignal;
  readonly start: () => Promise<LocalCluster>;
}

const CHECK_MS = 5 * SECOND_MS;
/** A mark that nobody has touched for this long belongs to a process that was killed. */
const STALE_MS = 30 * SECOND_MS;
/** After a failed start, the command needs a moment to connect and to read the reason. */
const FAREWELL_MS = SECOND_MS;

/** Resolves when the cluster has ended, or at once if another process serves it. */
export async function serveLocal({ files, idleMs, signal, start }: ServeOptions): Promise<void> {
  const server = createServer();
  if (!(await listenAlone(server, files))) return;
  const asked = new AbortController();
  const ending = AbortSignal.any([signal, asked.signal]);
  const connections = new Set<Socket>();
  const starting = start();
  let arrivals = 0;
  let usedMs = performance.now();
  const greeting = async (): Promise<Greeting> => {
    const { hasOpenTasks: look, failed: _failed, stop: _stop, ...facts } = await starting;
    const hasOpenTasks = await look();
    return { type: 'running', ...facts, release: VERSION, hasOpenTasks, isBusy: hasOpenTasks || connections.size > 1 };
  };
  server.on('connection', async (socket) => {
    connections.add(socket);
    arrivals++;
    socket.on('error', () => {});
    socket.on('data', async (message) => {
      const seen = arrivals;
      // A command can come, submit, and leave while the tasks are read.
      const isInUse =
        String(message) === STOP_IF_IDLE &&
        (connections.size > 1 || (await (await starting).hasOpenTasks()) || arrivals !== seen);
      if (isInUse) socket.write('\n');
      else asked.abort();
    });
    socket.on('close', () => {
      connections.delete(socket);
      usedMs = performance.now();
    });
    const line = await greeting().catch((error): Greeting => ({ type: 'failed', message: messageOf(error) }));
    // Without a greeting, the command waits for the end of this process, and then starts the next one.
    if (!ending.aborted) socket.write(`${JSON.stringify(line)}\n`);
  });
  try {
    const cluster = await starting;
    cluster.failed?.addEventListener('abort', () => asked.abort());
    // A user who deletes the folder could never reach this process again.
    const { ino } = statSync(files.socket);
    while (!ending.aborted && statSync(files.socket, { throwIfNoEntry: false })?.ino === ino) {
      markHost(files);
      if ((await cluster.hasOpenTasks()) || connections.size > 0) usedMs = performance.now();
      else if (performance.now() - usedMs >= idleMs) break;
      await sleep(Math.min(CHECK_MS, idleMs), undefined, { signal: ending }).catch(() => {});
    }
    asked.abort();
    await cluster.stop();
    // Closing the server deletes the socket, which may be that of a successor by now.
    if (statSync(files.socket, { throwIfNoEntry: false })?.ino !== ino) return void server.unref();
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n`);
    await sleep(FAREWELL_MS);
  }
  rmSync(hostFile(files), { force: true });
  server.close();
  for (const socket of connections) socket.destroy();
}

/** Machines can share a home folder, but not a socket. So this file says where the cluster runs. */
const hostFile = ({ folder }: LocalFiles): string => join(folder, 'host');

function markHost(files: LocalFiles): void {
  try {
    writeFileSync(hostFile(files), hostname());
  } catch {
    // A full disk must not end the running tasks.
  }
}

const isFresh = (path: string): boolean =>
  Math.abs(Date.now() - (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0)) < STALE_MS;

/** Returns false if another process listens. A killed one leaves its socket, which only one successor may replace. */
async function listenAlone(server: Server, files: LocalFiles): Promise<boolean> {
  const lock = join(files.folder, 'starting');
  while (mkdirSync(lock, { recursive: true }) === undefined) {
    await sleep(50);
    if (existsSync(lock) && !isFresh(lock)) rmSync(lock, { recursive: true, force: true });
  }
  try {
    const probe = createConnection(files.socket);
    const isServed = await once(probe, 'connect').then(
      () => true,
      () => false,
    );
    probe.destroy();
    if (isServed) return false;
    const host = isFresh(hostFile(files)) ? readFileSync(hostFile(files), 'utf8') : hostname();
    if (host !== hostname()) {
      throw new Error(
        `The local cluster runs on ${host}, which has the same home folder. End it there:\n  synkti down --local`,
      );
    }
    markHost(files);
    rmSync(files.socket, { force: true });
    await once(server.listen(files.socket), 'listening');
    return true;
  } finally {
    rmSync(lock, { recursive: true, force: true });
  }
}
