/**
 * Ships the workloads' output to CloudWatch Logs. Workloads write to files (drivers/log-file.ts), and the shipper
 * periodically sends the new lines, so a workload never waits for CloudWatch. After a failed request, the same lines
 * are sent again in the next round, for as long as log rotation has not discarded them.
 */
import { statSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import type { Logs } from '@synkti/aws/logs';
import type { Log } from '../base/log.ts';

interface LogShipperOptions {
  readonly logDir: string;
  /** The names of the log files without `.log`. Each one gets its own log stream. */
  readonly workloads: readonly string[];
  readonly instanceId: string;
  readonly logs: Logs;
  readonly wallMs: () => number;
  readonly log: Log['write'];
  readonly intervalMs?: number;
}

export interface LogShipper {
  /** Sends all complete lines that have been written so far. */
  flush(): Promise<void>;
  /** Sends the remaining output, including an unfinished last line, and stops. */
  close(): Promise<void>;
}

const INTERVAL_MS = 2_000;
const WRITE_TIMEOUT_MS = 4_000;
/** A chunk fits into one request even if every byte is invalid UTF-8 and is replaced by three bytes. */
const CHUNK_BYTES = 131_072;
/** CloudWatch's limit for one request. */
const MAX_LINES_PER_REQUEST = 10_000;
const NEWLINE = 0x0a;

export function startLogShipper(options: LogShipperOptions): LogShipper {
  const { logDir, workloads, instanceId, logs, log } = options;
  const logPath = (workload: string): string => join(logDir, `${workload}.log`);
  /** The first unsent byte in each file. Existing content is skipped, because a previous agent has shipped it. */
  const offsets = new Map(workloads.map((workload) => [workload, fileSize(logPath(workload))]));
  /** The workloads whose last request failed. Only the first failure in a row is logged. */
  const failing = new Set<string>();
  let isClosing = false;
  let currentRound: Promise<void> | null = null;

  /** Returns false if a request failed. */
  async function sendLines(workload: string, text: string): Promise<boolean> {
    const timestamp = options.wallMs();
    const lines = text.split('\n').flatMap((message) => (message === '' ? [] : { timestamp, message }));
    for (let first = 0; first < lines.length; first += MAX_LINES_PER_REQUEST) {
      const batch = lines.slice(first, first + MAX_LINES_PER_REQUEST);
      const error = await logs.write(`${workload}/${instanceId}`, batch, WRITE_TIMEOUT_MS);
      if (error !== null) {
        if (!failing.has(workload)) log('warn', 'output-not-sent', { workload, error: error.code, why: error.message });
        failing.add(workload);
        return false;
      }
    }
    failing.delete(workload);
    return true;
  }

  /** Sends a file from `start` to its end. Returns the offset of the first byte that was not sent. */
  async function sendFrom(workload: string, file: FileHandle, start: number, isFinal: boolean): Promise<number> {
    const buffer = Buffer.alloc(CHUNK_BYTES);
    for (let offset = start; ;) {
      const { bytesRead } = await file.read(buffer, 0, CHUNK_BYTES, offset);
      const length = sendableLength(buffer.subarray(0, bytesRead), isFinal);
      if (length === 0 || !(await sendLines(workload, buffer.toString('utf8', 0, length)))) return offset;
      offset += length;
    }
  }

  async function sendNewOutput(workload: string): Promise<void> {
    const path = logPath(workload);
    const file = await open(path).catch(() => null);
    if (file === null) return;
    try {
      let offset = offsets.get(workload) ?? 0;
      const { size } = await file.stat();
      if (size === offset) return;
      if (size < offset) {
        // The file has shrunk, so it was rotated. The rest of the rotated file must be sent first.
        const rotated = await open(`${path}.1`).catch(() => null);
        if (rotated !== null) await sendFrom(workload, rotated, offset, true).finally(() => rotated.close());
        if (failing.has(workload)) return;
        offset = 0;
      }
      offsets.set(workload, await sendFrom(workload, file, offset, isClosing));
    } finally {
      await file.close();
    }
  }

  async function sendRound(): Promise<void> {
    const sends = workloads.map((workload) =>
      sendNewOutput(workload).catch((error: unknown) =>
        log('warn', 'output-not-read', { workload, why: String(error) }),
      ),
    );
    await Promise.all(sends);
    currentRound = null;
  }

  async function flush(): Promise<void> {
    // Overlapping rounds would send the same lines twice.
    while (currentRound !== null) await currentRound;
    currentRound = sendRound();
    await currentRound;
  }

  const timer = setInterval(() => {
    if (currentRound === null) void flush();
  }, options.intervalMs ?? INTERVAL_MS);

  return {
    flush,
    async close() {
      clearInterval(timer);
      isClosing = true;
      await flush();
      logs.close();
    },
  };
}

/**
 * Returns the length of the chunk's complete lines. An unfinished line waits for its end, unless it fills the whole
 * chunk or nothing more will be written to the file.
 */
function sendableLength(chunk: Buffer, isFinal: boolean): number {
  const endOfLines = chunk.lastIndexOf(NEWLINE) + 1;
  if (endOfLines > 0) return endOfLines;
  return isFinal || chunk.length === CHUNK_BYTES ? chunk.length : 0;
}

const fileSize = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;
