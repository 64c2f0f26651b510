/** Reads from /proc what the processes of a task hold outside its memory: files of the machine, and connections. */
import { createHash } from 'node:crypto';
import { readFileSync, readlinkSync, realpathSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { sumOf } from '@synkti/core/sum';
import { countConnections } from '@synkti/core/tasks/suspend/connections';
import type { OutsideFile } from '@synkti/core/tasks/suspend/facts';
import { MIB } from '@synkti/core/units';
import { listProcFolder, readProcFile } from '../../drivers/process-group.ts';
import { openRegularFile } from '../files/open-folder.ts';

/** The image has these files itself, or they are not ordinary files. */
const NOT_OUTSIDE = /^\/(srv\/task|tmp|var\/tmp|dev|proc|sys)\/|^\/etc\/(passwd|group)$| \(deleted\)$/;
/** Hashing a larger file would take too much of a notice, so its size and its time must do. */
const MAX_HASHED_BYTES = 256 * MIB;

/** Returns '' if the process, or the file, is gone. */
export function orEmpty(read: () => string): string {
  try {
    return read();
  } catch {
    return '';
  }
}

/** Returns what each file descriptor of the processes refers to: a path, or a text such as `socket:[123]`. */
const descriptorTargets = (pids: readonly number[]): string[] =>
  pids.flatMap((pid) => listProcFolder(pid, 'fd').map((fd) => orEmpty(() => readlinkSync(`/proc/${pid}/fd/${fd}`))));

/** The task shares the agent's network, so the agent's own table has its connections. */
export function connectionsOf(pids: readonly number[]): ReturnType<typeof countConnections> {
  const inodes = new Set(descriptorTargets(pids).flatMap((target) => /^socket:\[(\d+)\]$/.exec(target)?.[1] ?? []));
  const tables = inodes.size === 0 ? [] : ['tcp', 'tcp6'];
  return countConnections(
    tables.map((name) => orEmpty(() => readFileSync(`/proc/net/${name}`, 'latin1'))).join('\n'),
    inodes,
  );
}

/** Lists the open and the mapped files outside the task's folders, such as its programs and their libraries. */
export function outsidePathsOf(pids: readonly number[], logPath: string): string[] {
  const maps = pids.map((pid) => orEmpty(() => readFileSync(`/proc/${pid}/maps`, 'utf8'))).join('');
  const mapped = [...maps.matchAll(/^(?:\S+ +){5}(\/.*)$/gm)].map(([, path = '']) => path);
  const paths = new Set([...mapped, ...descriptorTargets(pids)]);
  const log = orEmpty(() => realpathSync(logPath));
  return [...paths].filter((path) => path.startsWith('/') && path !== log && !NOT_OUTSIDE.test(path)).sort();
}

export async function stampFiles(paths: readonly string[], user: number | null): Promise<OutsideFile[]> {
  const files: OutsideFile[] = [];
  for (const path of paths) files.push({ path, stamp: await stampOf(path, user) });
  return files;
}

/** Returns the path of the first file that differs on this node, or null if none does. */
export async function findChangedFile(files: readonly OutsideFile[], user: number | null): Promise<string | null> {
  for (const { path, stamp } of files) if ((await stampOf(path, user)) !== stamp) return path;
  return null;
}

/** The latest digest of each file, with the inode and the change time for which it holds. Tasks share its computation. */
const digests = new Map<string, { readonly version: string; readonly digest: Promise<string> }>();

/** An image can name any path. With the agent's rights, a task could test guesses about a file that it cannot read. */
async function stampOf(path: string, user: number | null): Promise<string> {
  const handle = await openRegularFile(path, { root: '/', user }).catch(() => null);
  if (handle === null) return 'no-file';
  try {
    const { ino, size, mtimeNs, ctimeNs } = await handle.stat({ bigint: true });
    if (size > MAX_HASHED_BYTES) return `${size}@${mtimeNs}`;
    const version = `${ino} ${ctimeNs}`;
    const known = digests.get(path);
    const digest = known?.version === version ? known.digest : digestOf(handle);
    digests.set(path, { version, digest });
    return await digest;
  } catch (error) {
    digests.delete(path);
    throw error;
  } finally {
    await handle.close();
  }
}

async function digestOf(handle: FileHandle): Promise<string> {
  const hash = createHash('sha256');
  const chunks = handle.createReadStream({ autoClose: false, highWaterMark: MIB, end: MAX_HASHED_BYTES });
  for await (const chunk of chunks) hash.update(chunk);
  return hash.digest('hex');
}

/** Estimates the size of the processes' image. Pages that they share count once for each of them. */
export function memoryBytesOf(pids: readonly number[]): number {
  const sizes = pids.flatMap((pid) => [
    ...readProcFile(pid, 'status').matchAll(/^(?:RssAnon|RssShmem|VmSwap):\s*(\d+)/gm),
  ]);
  return 1_024 * sumOf(sizes, ([, kibibytes]) => Number(kibibytes));
}

/** Returns the ID that a process has in its own PID namespace. */
export const innerPid = (pid: number): number => Number(/^NSpid:.*\s(\d+)$/m.exec(readProcFile(pid, 'status'))?.[1]);
