/**
 * Answers a task's requests for model files, which packages/node-scripts/run/cached_models.py sends:
 *
 *     <home>/.models/socket       only the task's user can connect to it
 *     <home>/.models/<SHA-256>    the task's own clone or copy, during a request
 *
 * The task sends `<repository>/<SHA-256>` and a line end, and gets `y` if the file is ready. It links the file into its cache,
 * and sends another line end. So the agent writes into no folder of the task, for which it has no capability.
 */
import { once } from 'node:events';
import { chmod, chown, copyFile, mkdir, rm } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { OpenFolder } from '../files/open-folder.ts';
import { type ModelFile, parseModelFile } from './hub-cache.ts';
import { tryClone } from './verified-copy.ts';

const MAX_CONNECTIONS = 64;
const MAX_REQUEST_LENGTH = 300;

/** Creates the file at the path, and returns true. It returns false if the task gets none, and never rejects. */
type Provide = (file: ModelFile, path: string) => Promise<boolean>;

export interface ModelRequests {
  /** Resolves when no request is under way. */
  close(): Promise<void>;
}

/** @param home a folder on the file system of the task's cache that only the agent can change */
export async function answerModelRequests(home: string, user: number, provide: Provide): Promise<ModelRequests> {
  const folder = join(home, '.models');
  await mkdir(folder, { mode: 0o700 });
  const answers = new Map<Socket, Promise<void>>();
  const server = createServer((socket) => {
    socket.on('error', () => {});
    const answered = answer(socket, folder, provide).catch(() => {});
    answers.set(socket, answered);
    void answered.then(() => answers.delete(socket.destroy()));
  });
  server.maxConnections = MAX_CONNECTIONS;
  server.on('error', () => {}).unref();
  // The address of a socket has at most 107 bytes.
  const opened = new OpenFolder(folder);
  const close = async (): Promise<void> => {
    server.close();
    opened.close();
    for (const socket of answers.keys()) socket.destroy();
    await Promise.all(answers.values());
  };
  try {
    const address = `${opened.path}/socket`;
    await once(server.listen(address), 'listening');
    await giveTo(user, address);
    await chmod(folder, 0o711);
  } catch (error) {
    await close();
    throw error;
  }
  return { close };
}

async function answer(socket: Socket, folder: string, provide: Provide): Promise<void> {
  const chunks = socket.setEncoding('latin1').iterator({ destroyOnReturn: false });
  let request = '';
  while (!request.endsWith('\n')) {
    const { done, value } = await chunks.next();
    if (done || request.length > MAX_REQUEST_LENGTH) return;
    request += value;
  }
  const file = parseModelFile(request.slice(0, -1));
  if (file === null) return;
  const path = join(folder, file.sha256);
  if (!(await provide(file, path))) return;
  try {
    socket.write('y');
    await chunks.next();
  } finally {
    await rm(path, { force: true });
  }
}

async function giveTo(user: number, path: string): Promise<void> {
  await chmod(path, 0o600);
  await chown(path, user, user);
}

/**
 * Makes a file of the task's own from one of the node. It must be an ordinary file. Programs edit, move, and archive their
 * models, and ONNX Runtime refuses weights whose real path is not beside that of their model
 * (https://github.com/microsoft/onnxruntime/pull/27374).
 *
 * @param target a path that does not exist, in a folder that only the agent can change
 * @param mayCopy whether to copy the bytes if the file system cannot clone the file
 * @returns how it made the file, or null if it did not
 */
export async function copyForTask(
  source: string,
  target: string,
  user: number,
  mayCopy: boolean,
): Promise<'cloned' | 'copied' | null> {
  try {
    const isCloned = await tryClone(source, target);
    if (!isCloned && !mayCopy) return null;
    if (!isCloned) await copyFile(source, target);
    await giveTo(user, target);
    return isCloned ? 'cloned' : 'copied';
  } catch (error) {
    await rm(target, { force: true });
    throw error;
  }
}
