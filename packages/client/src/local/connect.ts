/** Connects a command to the local cluster, and starts its process if none runs: see packages/local-cluster/src. */
import { spawn } from 'node:child_process';
import { chmodSync, closeSync, existsSync, mkdirSync, openSync, readdirSync } from 'node:fs';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { VERSION } from '@synkti/aws/version';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { packageRoot } from '../own-files.ts';
import { WAIT_OR_STOP } from './busy.ts';
import { LocalClusterEnded } from './ended.ts';
import {
  type Greeting,
  type Interpreter,
  type LocalFiles,
  localFiles,
  type NodeSetup,
  type RunningCluster,
  SETUP_VARIABLE,
  STOP,
  STOP_IF_IDLE,
} from './place.ts';
import { callersPython } from './python.ts';
import { changedSettings, readSettings, type UserSettings } from './settings.ts';

export interface LocalOptions {
  /** True if the command adds tasks, so that the cluster must have the caller's Python and settings. */
  readonly submits?: boolean | undefined;
  /** False if a cluster that does not run must stay down. */
  readonly starts?: boolean | undefined;
  /** True if the caller stops a cluster that it has started, as a dry run does. */
  readonly isBrief?: boolean | undefined;
  /** The caller's interpreter, if it is not the one on the PATH. */
  readonly python?: string | undefined;
  readonly onNote?: ((text: string) => void) | undefined;
}

export interface LocalConnection extends RunningCluster {
  /** True if none ran before this connection. */
  readonly isNew?: boolean;
  /** False once the cluster has ended. */
  isOpen(): boolean;
  close(): void;
  /** Resolves when the cluster has ended. */
  stop(): Promise<void>;
  /** The same, but it returns false and leaves the cluster running if a task or another command uses it by now. */
  stopIfIdle(): Promise<boolean>;
}

const POLL_MS = 20;
/** The limit of macOS. That of Linux is four bytes higher. */
const MAX_SOCKET_BYTES = 103;
/** A start ends without a cluster if the one that it found was just ending. */
const MAX_STARTS = 3;
/** Commands that want a restart at the same time keep each other from it, so each leaves for a random time. */
const MAX_ROUNDS = 5;
/** Shells use lower numbers for their pipes. */
const MAX_DESCRIPTORS = 256;
const MAX_ABSENCE_MS = 300;

/** @throws UserError, or LocalClusterEnded */
export async function openLocal({
  submits,
  starts,
  isBrief,
  python: program,
  onNote,
}: LocalOptions = {}): Promise<LocalConnection> {
  const files = localFiles();
  const found = submits === true ? null : await connectLocal(files);
  if (found !== null) return found;
  if (starts === false) throw new LocalClusterEnded();
  const setup = { python: await callersPython(program), settings: readSettings(process.env, program, onNote) };
  for (let round = 1; ; round++) {
    const running = await connectLocal(files);
    if (running === null && round === 1 && !isBrief)
      onNote?.('Starting the local cluster. It ends after an idle hour.');
    // Another command may start the cluster first, so a new one is checked too.
    const local = running ?? { ...(await start(files, setup, onNote)), isNew: true };
    const reason = (isBusy: boolean): string | null =>
      reasonToRestart({ ...local, isBusy }, setup.python, VERSION, setup.settings);
    const difference = submits === true ? reason(false) : null;
    if (difference === null) return local;
    if (local.hasOpenTasks === true || round === MAX_ROUNDS) {
      if (reason(true) !== null) {
        local.close();
        throw new UserError(
          `${reason(true)} It cannot restart while it has unfinished tasks or another command is using it. ${WAIT_OR_STOP}`,
        );
      }
      onNote?.(`${difference} It restarts only when it is idle, so it stays as it is for now.`);
      return local;
    }
    if (!local.isBusy && (await local.stopIfIdle())) onNote?.(`${difference} It will restart and reinstall packages.`);
    else {
      local.close();
      await sleep(Math.random() * MAX_ABSENCE_MS);
    }
  }
}

/** Returns sentences, or null if the cluster suits the caller. */
export function reasonToRestart(
  running: RunningCluster,
  python: Interpreter | null,
  release: string,
  settings?: UserSettings,
): string | null {
  const shown = (one: Interpreter | null): string =>
    one === null ? 'no Python' : `Python ${one.version} (${one.path})`;
  // A busy cluster will do if it runs the same programs. It refuses the tasks that need a newer release.
  const compared = running.isBusy ? 'version' : 'path';
  const isOther = python !== null && python[compared] !== running.python?.[compared];
  const changed = !running.isBusy && settings && running.settings ? changedSettings(running.settings, settings) : [];
  const reasons = [
    isOther && `The local cluster has ${shown(running.python)}, but you have ${shown(python)}.`,
    changed.length > 0 && `The local cluster differs from your settings in ${changed.join(', ')}.`,
    !running.isBusy && running.release !== release && `The local cluster has Synkti ${running.release}.`,
  ];
  return reasons.filter(Boolean).join(' ') || null;
}

/** Waits while the cluster starts or ends. Returns null if none runs. @throws UserError if its start fails */
export function connectLocal(files: LocalFiles = localFiles()): Promise<LocalConnection | null> {
  return new Promise((resolve, reject) => {
    const socket = createConnection(files.socket).setEncoding('utf8');
    const closed = new Promise<void>((done) => socket.once('close', () => done()));
    void closed.then(() => resolve(null));
    let text = '';
    socket.on('error', () => {});
    socket.on('data', function greet(part) {
      text += part;
      if (!text.endsWith('\n')) return;
      socket.off('data', greet).unref();
      const greeting = JSON.parse(text) as Greeting;
      if (greeting.type === 'failed') {
        reject(new UserError(`The local cluster cannot start: ${greeting.message}`));
        return;
      }
      const stop = (): Promise<void> => {
        socket.ref().write(STOP);
        return closed;
      };
      const stopIfIdle = async (): Promise<boolean> => {
        const refused = new Promise<boolean>((done) => socket.once('data', () => done(false)));
        socket.ref().write(STOP_IF_IDLE);
        return Promise.race([refused, closed.then(() => true)]).finally(() => socket.unref());
      };
      resolve({ ...greeting, isOpen: () => !socket.destroyed, close: () => void socket.destroy(), stop, stopIfIdle });
    });
  });
}

/**
 * Node.js lets a child inherit descriptors with high numbers, such as a shell's pipe or lock, and their other users would
 * wait for the cluster to end. They cannot be closed for the child, so the log takes their place.
 */
function descriptorsFor(log: number): (number | 'ignore')[] {
  const open = new Set([1, 2, ...(existsSync('/dev/fd') ? readdirSync('/dev/fd').map(Number) : [])]);
  const length = Math.min(MAX_DESCRIPTORS, Math.max(...open) + 1);
  return Array.from({ length }, (_, at) => (at > 0 && open.has(at) ? log : 'ignore'));
}

async function start(files: LocalFiles, setup: NodeSetup, onNote?: LocalOptions['onNote']): Promise<LocalConnection> {
  createFolder(files);
  for (let starts = 0; starts < MAX_STARTS; starts++) {
    const log = openSync(files.log, 'a', 0o600);
    const program = join(packageRoot(), 'dist', 'local-cluster.mjs');
    // In a session of its own, it gets neither Ctrl-C nor the hang-up of the terminal.
    const child = spawn(process.execPath, [program], {
      cwd: files.folder,
      detached: true,
      stdio: descriptorsFor(log),
      env: Object.fromEntries(
        Object.entries({ ...process.env, [SETUP_VARIABLE]: JSON.stringify(setup) }).filter(
          ([name]) => !/^(AWS_|PYTHON|NODE_OPTIONS$)/.test(name),
        ),
      ),
    });
    closeSync(log);
    child.on('error', () => {}).unref();
    for (let isRunning = true; isRunning;) {
      await sleep(POLL_MS);
      isRunning = child.exitCode === null && child.signalCode === null;
      const local = await connectLocal(files);
      for (const note of local?.notes ?? []) onNote?.(note);
      if (local !== null) return local;
    }
    if (child.exitCode !== 0) break;
  }
  throw new Error(`The local cluster exited during startup. The reason is at the end of ${files.log}`);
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
