/**
 * Size-limited log files for the output of workloads and tasks, and functions that read their ends.
 *
 * A process writes directly to its file, so logging costs the agent no CPU time and continues while the agent restarts.
 * When the file grows too large, the agent copies its end to `<name>.1` and empties it, like logrotate's
 * `copytruncate`. Lines that are written between those two steps are lost.
 */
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
import type { LogPlace } from '../../core/tasks/queue/reports/live-log.js';
import { MAX_TAIL } from '../../core/tasks/queue/task.js';
import { MIB } from '../../core/units.js';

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
/** The first line of an output whose beginning has been dropped. */
const TRUNCATION_MARKER = '(truncated)\n';
/** How much of each log `recentLogs` returns. */
const MAX_RECENT_BYTES = MIB / 4;

export function openLogFile(path: string, maxBytes = MAX_BYTES, checkIntervalMs = SIZE_CHECK_INTERVAL_MS): LogFile {
  mkdirSync(dirname(path), { recursive: true });
  const fd = openSync(path, 'a', 0o640);
  const timer = setInterval(() => rotate(fd, path, maxBytes), checkIntervalMs);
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
export function rotate(fd: number, path: string, maxBytes: number): boolean {
  try {
    const { size } = fstatSync(fd);
    if (size <= maxBytes) return false;
    copyEndToRotatedFile(path, size, 2 * maxBytes);
  } catch {
    // If the disk is full, the file is emptied without a copy.
  }
  try {
    ftruncateSync(fd, 0);
  } catch {
    return false;
  }
  return true;
}

const rotatedPath = (path: string): string => `${path}.1`;

function copyEndToRotatedFile(path: string, size: number, maxCopiedBytes: number): void {
  const dropsOutput = size > maxCopiedBytes || existsSync(rotatedPath(path));
  const buffer = Buffer.allocUnsafe(Math.min(size, maxCopiedBytes));
  const source = openSync(path, 'r');
  const bytesRead = readSync(source, buffer, 0, buffer.length, size - buffer.length);
  closeSync(source);
  const end = buffer.subarray(0, bytesRead);
  writeFileSync(rotatedPath(path), dropsOutput ? Buffer.concat([Buffer.from(TRUNCATION_MARKER), end]) : end);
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

/** Returns the output that a log file and its rotated copy still have, which is at least the last 8 MiB. */
export async function readOutput(path: string): Promise<Buffer> {
  const rotated = await readEnd(rotatedPath(path), 2 * MAX_BYTES + TRUNCATION_MARKER.length);
  const current = await readEnd(path, 2 * MAX_BYTES);
  return Buffer.concat([current.isWholeFile ? rotated.bytes : Buffer.from(TRUNCATION_MARKER), current.bytes]);
}

/** Returns the last `MAX_TAIL` bytes of a log. `longLog` is true if the log was rotated or is longer than that. */
export async function readTail(path: string): Promise<{ tail: string; longLog: boolean }> {
  const current = await readEnd(path, MAX_TAIL);
  const rotated = current.isWholeFile ? (await readEnd(rotatedPath(path), MAX_TAIL)).bytes : Buffer.alloc(0);
  // The first bytes can be the rest of a character, which would decode as replacement characters.
  const text = Buffer.concat([rotated, current.bytes])
    .toString('utf8')
    .replace(/^\ufffd+/, '');
  return { tail: text.slice(-MAX_TAIL), longLog: !current.isWholeFile || rotated.length > 0 };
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

/** Returns the bytes after a place, or the first ones if the log was emptied since. No rotation can come in between. */
export function readAfter(path: string, place: LogPlace, maxBytes: number): LogPlace & { readonly bytes: Buffer } {
  const [part, size] = [partOf(path), statSync(path, { throwIfNoEntry: false })?.size ?? 0];
  const start = part === place.part && place.endByte <= size ? place.endByte : 0;
  const buffer = Buffer.alloc(Math.min(maxBytes, size - start));
  if (buffer.length === 0) return { part, endByte: start, bytes: buffer };
  const fd = openSync(path, 'r');
  try {
    const bytes = buffer.subarray(0, readSync(fd, buffer, 0, buffer.length, start));
    return { part, endByte: start + bytes.length, bytes };
  } finally {
    closeSync(fd);
  }
}

/** Reads up to `maxBytes` from the end of a file. A file that is missing or unreadable counts as empty. */
async function readEnd(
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
