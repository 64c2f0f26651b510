/** Connects a command to the local cluster, and starts its process if none runs: see tools/local. */
import { spawn } from 'node:child_process';
import { chmodSync, closeSync, mkdirSync, openSync } from 'node:fs';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { VERSION } from '../../../aws/version.js';
import { messageOf } from '../../../core/text/error-message.js';
import { UserError } from '../../../core/text/user-error.js';
import { packageRoot } from '../own-files.js';
import { type Greeting, type Interpreter, type LocalFiles, localFiles, type RunningCluster, STOP } from './place.js';
import { callersPython } from './python.js';

export interface LocalOptions {
  /** True if the command adds tasks, so that the cluster must have the caller's Python. */
  readonly submits?: boolean | undefined;
  /** The caller's interpreter, if it is not the one on the PATH. */
  readonly python?: string | undefined;
  readonly onNote?: ((text: string) => void) | undefined;
}

export interface LocalConnection extends RunningCluster {
  /** False once the cluster has ended. */
  isOpen(): boolean;
  close(): void;
  /** Resolves when the cluster has ended. */
  stop(): Promise<void>;
}

const POLL_MS = 50;
/** The limit of macOS. That of Linux is four bytes higher. */
const MAX_SOCKET_BYTES = 103;
/** A start ends without a cluster if the one that it found was just ending. */
const MAX_STARTS = 3;

/** @throws UserError */
export async function openLocal({ submits, python: program, onNote }: LocalOptions = {}): Promise<LocalConnection> {
  const files = localFiles();
  const found = await connectLocal(files);
  if (found !== null && submits !== true) return found;
  const python = await callersPython(program);
  let local = found ?? (await start(files, python, onNote));
  const reason = submits === true ? reasonToRestart(local, python, VERSION) : null;
  if (reason !== null) {
    if (local.isBusy) {
      local.close();
      throw new UserError(
        `${reason} It cannot change while tasks are open or another command uses it. Wait for them, or end it: synkti down --local`,
      );
    }
    onNote?.(`${reason} It restarts, so packages are installed again.`);
    await local.stop();
    local = await start(files, python);
  } else if (submits === true) {
    const difference = reasonToRestart({ ...local, isBusy: false }, python, VERSION);
    if (difference !== null) onNote?.(`${difference} It restarts only when it is idle, so your tasks use what it has.`);
  }
  return local;
}

/** Returns a sentence, or null if the cluster suits the caller. */
export function reasonToRestart(running: RunningCluster, python: Interpreter | null, release: string): string | null {
  const shown = (one: Interpreter | null): string =>
    one === null ? 'no Python' : `Python ${one.version} (${one.path})`;
  // A busy cluster will do if it runs the same programs. It refuses the tasks that need a newer release.
  const compared = running.isBusy ? 'version' : 'path';
  if (python !== null && python[compared] !== running.python?.[compared]) {
    return `The local cluster has ${shown(running.python)}, but you have ${shown(python)}.`;
  }
  return running.isBusy || running.release === release ? null : `The local cluster has Synkti ${running.release}.`;
}

/** Waits while the cluster starts or ends. Returns null if none runs. @throws UserError if its start fails */
export function connectLocal(files: LocalFiles = localFiles()): Promise<LocalConnection | null> {
  return new Promise((resolve, reject) => {
    const socket = createConnection(files.socket).setEncoding('utf8');
    const closed = new Promise<void>((done) => socket.once('close', () => done()));
    void closed.then(() => resolve(null));
    let text = '';
    socket.on('error', () => {});
    socket.on('data', (part) => {
      text += part;
      if (!text.endsWith('\n')) return;
      socket.unref();
      const greeting = JSON.parse(text) as Greeting;
      if (greeting.type === 'failed') {
        reject(new UserError(`The local cluster cannot start: ${greeting.message}`));
        return;
      }
      const stop = (): Promise<void> => {
        socket.ref().write(STOP);
        return closed;
      };
      resolve({ ...greeting, isOpen: () => !socket.destroyed, close: () => void socket.destroy(), stop });
    });
  });
}

async function start(
  files: LocalFiles,
  python: Interpreter | null,
  onNote?: LocalOptions['onNote'],
): Promise<LocalConnection> {
  createFolder(files);
  onNote?.('Starting the local cluster. It ends after an idle hour.');
  for (let starts = 0; starts < MAX_STARTS; starts++) {
    const log = openSync(files.log, 'a', 0o600);
    const program = join(packageRoot(), 'dist', 'local-cluster.mjs');
    // In a session of its own, it gets neither Ctrl-C nor the hang-up of the terminal.
    const child = spawn(process.execPath, [program, JSON.stringify(python)], {
      cwd: files.folder,
      detached: true,
      stdio: ['ignore', log, log],
      env: Object.fromEntries(
        Object.entries(process.env).filter(([name]) => !/^(AWS_|PYTHON|NODE_OPTIONS$)/.test(name)),
      ),
    });
    closeSync(log);
    child.on('error', () => {}).unref();
    for (let isRunning = true; isRunning; ) {
      await sleep(POLL_MS);
      isRunning = child.exitCode === null && child.signalCode === null;
      const local = await connectLocal(files);
      if (local !== null) return local;
    }
    if (child.exitCode !== 0) break;
  }
  throw new Error(`The local cluster has ended during its start. The reason is at the end of ${files.log}`);
}

function createFolder({ folder, socket }: LocalFiles): void {
  if (Buffer.byteLength(socket) > MAX_SOCKET_BYTES) {
    throw new UserError(`The path ${socket} is too long for a socket. Set HOME to a folder with a shorter path.`);
  }
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    chmodSync(folder, 0o700);
  } catch (error) {
    throw new UserError(
      `The local cluster cannot create its folder: ${messageOf(error)}. Set HOME to a writable folder.`,
    );
  }
}
