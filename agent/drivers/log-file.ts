/**
 * Size-limited log files for the output of workloads and tasks, and functions that read their ends.
 *
 * A process writes directly to its file, so logging costs the agent no CPU time and continues while the agent restarts.
 * Only the tasks of `synkti run` write through the agent: see tasks/execution/execution-streams.ts.
 * The agent limits the file in one of two ways:
 *
 * - It rotates the log of a workload: it copies the end to `<name>.1` and empties the file, like logrotate's
 *   `copytruncate`. A line that is written in the instant between those two steps is lost.
 * - The output of a task can be its result, so that log only grows, and the agent frees the disk space of its old part.
 *   That part then reads as zeros, so nothing may read more than the last `KEPT_LOG_BYTES`.
 */
import { spawn } from 'node:child_process';
import {
  closeSync,
  existsSync,
  fstatSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { open, readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { KEPT_LOG_BYTES, type LogPlace, TRUNCATION_MARKER } from '@synkti/core/tasks/queue/reports/live-log';
import { MARK_BYTES, withoutMarks } from '@synkti/core/tasks/queue/reports/streams';
import { MAX_TAIL } from '@synkti/core/tasks/queue/task';
import type { SecretMask } from '@synkti/core/text/secret-mask';
import { MIB } from '@synkti/core/units';

export interface LogFile {
  /**
   * The file descriptor for a child process. It is in append mode, so writes leave no gap after the file is emptied.
   */
  readonly fd: number;
  close(): void;
}

/** A file is rotated when it is larger than this. The rotated copy keeps up to twice as much. */
const MAX_BYTES = 8 * MIB;
/** The size is checked often, because a program can write more than a gigabyte per second. */
const SIZE_CHECK_INTERVAL_MS = 250;
/** A task's log keeps more on disk than readers ask for, because it can grow while they read. */
const KEPT_ON_DISK_BYTES = 2 * KEPT_LOG_BYTES;
/** If a part of a file cannot be freed, as on macOS, a task's log is rotated at this size. */
const MAX_UNFREED_BYTES = 1_024 * MIB;
/** How much of each log `recentLogs` returns. */
const MAX_RECENT_BYTES = MIB / 4;
/** UTF-8 takes up to this many bytes for one character of a string. */
const MAX_CHARACTER_BYTES = 3;

/** Opens the log of a workload. */
export const openLogFile = (path: string, maxBytes = MAX_BYTES, checkIntervalMs = SIZE_CHECK_INTERVAL_MS): LogFile =>
  openLimited(path, (fd) => rotate(fd, path, maxBytes), checkIntervalMs);

/** Opens the log of a task, which loses nothing of its end. */
export function openTaskLogFile(path: string): LogFile {
  let state: 'idle' | 'freeing' | 'failed' = 'idle';
  let freedBytes = 0;
  function limit(fd: number): void {
    if (state === 'freeing') return;
    if (state === 'failed') rotate(fd, path, MAX_UNFREED_BYTES, KEPT_LOG_BYTES);
    const oldBytes = fstatSync(fd).size - KEPT_ON_DISK_BYTES;
    // The program can have emptied the file.
    freedBytes = Math.max(0, Math.min(freedBytes, oldBytes));
    if (oldBytes < freedBytes + MAX_BYTES) return;
    [state, freedBytes] = ['freeing', oldBytes];
    void freeStart(fd, oldBytes).then((isFreed) => {
      state = isFreed ? 'idle' : 'failed';
    });
  }
  return openLimited(path, limit, SIZE_CHECK_INTERVAL_MS);
}

/** Frees the disk space of a file's first bytes, and resolves to false if that fails. Node.js lacks the system call. */
const freeStart = (fd: number, bytes: number): Promise<boolean> =>
  new Promise<boolean>((resolve) => {
    spawn('fallocate', ['--punch-hole', '--length', String(bytes), '/proc/self/fd/1'], {
      stdio: ['ignore', fd, 'ignore'],
    })
      .once('error', () => resolve(false))
      .once('exit', (code) => resolve(code === 0));
  }).catch(() => false);

function openLimited(path: string, limit: (fd: number) => void, checkIntervalMs: number): LogFile {
  mkdirSync(dirname(path), { recursive: true });
  const fd = openSync(path, 'a', 0o640);
  const timer = setInterval(() => limit(fd), checkIntervalMs);
  timer.unref();
  return {
    fd,
    close() {
      clearInterval(timer);
      closeSync(fd);
    },
  };
}

/**
 * Rotates the file if it is too large, and returns true if it did. It never throws, so a full disk cannot crash the
 * agent.
 */
export function rotate(fd: number, path: string, maxBytes: number, keptBytes = 2 * maxBytes): boolean {
  try {
    const { size } = fstatSync(fd);
    if (size <= maxBytes) return false;
    const start = Math.max(0, size - keptBytes);
    const parts = [Buffer.from(start > 0 || existsSync(rotatedPath(path)) ? TRUNCATION_MARKER : '')];
    try {
      parts.push(readRange(path, start, size));
      // The program has gone on writing during that read.
      parts.push(readRange(path, size, Math.min(fstatSync(fd).size, size + keptBytes)));
    } finally {
      ftruncateSync(fd, 0);
    }
    writeFileSync(rotatedPath(path), Buffer.concat(parts));
    return true;
  } catch {
    return false;
  }
}

const rotatedPath = (path: string): string => `${path}.1`;

function readRange(path: string, start: number, end: number): Buffer<ArrayBuffer> {
  const buffer = Buffer.alloc(Math.max(0, end - start));
  if (buffer.length === 0) return buffer;
  const fd = openSync(path, 'r');
  try {
    return buffer.subarray(0, readSync(fd, buffer, 0, buffer.length, start));
  } finally {
    closeSync(fd);
  }
}

/** Returns the end of each workload's log, so that it can be stored before the node terminates. */
export async function recentLogs(
  logDir: string,
): Promise<readonly { readonly workload: string; readonly text: string }[]> {
  const names = (await readdir(logDir).catch(() => [])).filter((name) => name.endsWith('.log'));
  return Promise.all(
    names.map(async (name) => {
      const { bytes } = await readEnd(join(logDir, name), MAX_RECENT_BYTES);
      return { workload: name.slice(0, -'.log'.length), text: bytes.toString('utf8') };
    }),
  );
}

/** Returns the end of a task's output, after `TRUNCATION_MARKER` if that is not all of it. */
export async function readOutput(path: string): Promise<Buffer> {
  const current = await readEnd(path, KEPT_LOG_BYTES);
  const rotated = await readEnd(rotatedPath(path), KEPT_LOG_BYTES - current.bytes.length);
  const marker = current.isWholeFile && rotated.isWholeFile ? '' : TRUNCATION_MARKER;
  return Buffer.concat([Buffer.from(marker), rotated.bytes, current.bytes]);
}

/** In the worst case, each byte of a log has two marks. One more can be cut at the start. */
const withRoomForMarks = (bytes: number): number => (bytes + MARK_BYTES) * (1 + 2 * MARK_BYTES);

export const plainBytes = (log: Buffer): Buffer => Buffer.from(withoutMarks(log.toString('latin1')), 'latin1');

async function readPlainEnd(path: string, maxBytes: number): Promise<{ bytes: Buffer; isWholeFile: boolean }> {
  const end = await readEnd(path, withRoomForMarks(maxBytes));
  const bytes = plainBytes(end.bytes);
  return { bytes: bytes.subarray(-maxBytes), isWholeFile: end.isWholeFile && bytes.length <= maxBytes };
}

/** Returns the last `MAX_TAIL` bytes of a log. `longLog` is true if the log was rotated or is longer than that. */
export async function readTail(path: string): Promise<{ tail: string; longLog: boolean }> {
  const current = await readPlainEnd(path, MAX_TAIL);
  const rotated = current.isWholeFile ? (await readPlainEnd(rotatedPath(path), MAX_TAIL)).bytes : Buffer.alloc(0);
  const longLog = !current.isWholeFile || rotated.length > 0;
  const text = Buffer.concat([rotated, current.bytes]).toString('utf8');
  // The first bytes can be the rest of a character, which would decode as replacement characters.
  return { tail: (longLog ? text.replace(/^\ufffd+/, '') : text).slice(-MAX_TAIL), longLog };
}

/** Adds the same text without secrets to `readTail`, unless there are none to hide. */
export async function readQuotableTail(
  path: string,
  mask: SecretMask,
): Promise<{ tail: string; longLog: boolean; maskedTail?: string }> {
  const end = await readTail(path);
  return mask.margin === 0 ? end : { ...end, maskedTail: await readMaskedEnd(path, mask, end.tail.length) };
}

/** Returns the last `length` characters of a log without secrets. The result is never longer than that. */
export async function readMaskedEnd(path: string, mask: SecretMask, length: number): Promise<string> {
  const maxBytes = MAX_CHARACTER_BYTES * length + mask.margin;
  const bytes = plainBytes((await readRecent(path, withRoomForMarks(maxBytes))).bytes).subarray(-maxBytes);
  return length === 0 ? '' : mask.hide(bytes.toString('utf8'), length).slice(-length);
}

/** Returns the last bytes of a log, also from before its rotation, with the place at which they end. */
export async function readRecent(path: string, maxBytes: number): Promise<LogPlace & { readonly bytes: Buffer }> {
  const part = partOf(path);
  const current = await readEnd(path, maxBytes);
  const rotated = await readEnd(rotatedPath(path), maxBytes - current.bytes.length);
  if (part !== partOf(path)) return readRecent(path, maxBytes);
  return { part, endByte: current.endByte, bytes: Buffer.concat([rotated.bytes, current.bytes]) };
}

const partOf = (path: string): number =>
  Math.round(statSync(rotatedPath(path), { throwIfNoEntry: false })?.mtimeMs ?? 0);

/** Returns the bytes after a place, or the first ones that the log still has. No rotation can come in between. */
export function readAfter(path: string, place: LogPlace, maxBytes: number): LogPlace & { readonly bytes: Buffer } {
  const [part, size] = [partOf(path), statSync(path, { throwIfNoEntry: false })?.size ?? 0];
  const wanted = part === place.part && place.endByte <= size ? place.endByte : 0;
  const start = Math.max(wanted, size - KEPT_LOG_BYTES);
  const bytes = readRange(path, start, Math.min(size, start + maxBytes));
  return { part, endByte: start + bytes.length, bytes };
}

/** Reads up to `maxBytes` from the end of a file. A file that is missing or unreadable counts as empty. */
export async function readEnd(
  path: string,
  maxBytes: number,
): Promise<{ bytes: Buffer; isWholeFile: boolean; endByte: number }> {
  try {
    const { size } = await stat(path);
    const length = Math.min(size, maxBytes);
    const handle = await open(path, 'r');
    try {
      const buffer = Buffer.alloc(length);
      const { bytesRead } = await handle.read(buffer, 0, length, size - length);
      return {
        bytes: buffer.subarray(0, bytesRead),
        isWholeFile: size <= maxBytes,
        endByte: size - length + bytesRead,
      };
    } finally {
      await handle.close();
    }
  } catch {
    return { bytes: Buffer.alloc(0), isWholeFile: true, endByte: 0 };
  }
}
