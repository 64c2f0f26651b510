/**
 * Copies a container's output from Docker to a log file. Each line is written once and in one piece, even if Docker or
 * the agent restarts.
 *
 * Every request asks Docker for a little more than is missing, and the copier skips what it has already written by
 * comparing timestamps. To carry its position across a restart of the agent, it sets the file's modification time to
 * the timestamp of the newest line.
 */
import { futimesSync, statSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { MIB, SECOND_MS } from '@synkti/core/units';
import type { DockerEngine } from './docker-engine.ts';
import type { OutputPart } from './docker-streams.ts';
import { type LogFile, openLogFile } from './log-file.ts';

/** How far one stream has been copied. A timestamp alone is not enough, because all parts of a long line share one. */
interface StreamPosition {
  /** The timestamp of the last copied part. */
  readonly time: string;
  /** The number of copied parts that have this timestamp. */
  count: number;
}

/** A longer line is written in several pieces. */
const MAX_LINE_BYTES = MIB;
/** The delay before following again after Docker has closed the stream, for example because it restarts. */
const RECONNECT_DELAY_MS = SECOND_MS;
/** How far back each request reaches. Docker can write a line of one stream after a newer line of the other. */
const OVERLAP_S = 10;
const NEWLINE = Buffer.from('\n');
const EMPTY = Buffer.alloc(0);

/** Creates a copier for the log file at `path`. It can copy from several containers, one after the other. */
export function createOutputCopier(engine: Pick<DockerEngine, 'output'>, path: string, openFile = openLogFile) {
  let file: LogFile | null = null;
  /** The file already contained everything up to this timestamp when the copier was created. */
  const initialTime = readModificationTime(path);
  /** The newest timestamp that has been copied from either stream. */
  let newestTime = initialTime;
  /** Each stream has its own position, because Docker keeps lines in order only within a stream. */
  const positions = new Map<number, StreamPosition>();
  /** For each stream, the start of a line whose end has not arrived yet. */
  const incompleteLines = new Map<number, Buffer>();
  let followController = new AbortController();
  let followLoop: Promise<void> | null = null;

  function write(text: Buffer): void {
    try {
      file ??= openFile(path);
      writeSync(file.fd, text);
      setModificationTime(file, newestTime);
    } catch {
      // A full disk loses output, but must not crash the agent.
    }
  }

  function append({ stream, text }: Pick<OutputPart, 'stream' | 'text'>): void {
    const line = Buffer.concat([incompleteLines.get(stream) ?? EMPTY, text]);
    const isReady = line.at(-1) === NEWLINE[0] || line.length > MAX_LINE_BYTES;
    if (isReady) write(line);
    incompleteLines.set(stream, isReady ? EMPTY : line);
  }

  /** Makes one request to Docker, and appends the parts that are new. */
  async function copyNewParts(id: string, follow?: AbortSignal): Promise<void> {
    // The counts in this snapshot go down as Docker repeats the parts that have already been copied.
    const toSkip = new Map([...positions].map(([stream, position]) => [stream, { ...position }]));
    await engine.output(id, { since: overlapStart(newestTime), follow }, (part) => {
      // After `close`, another copier may already be writing to the file.
      if (follow?.aborted) return;
      const { stream, time } = part;
      const copied = toSkip.get(stream) ?? { time: initialTime, count: Number.POSITIVE_INFINITY };
      if (time < copied.time) return;
      if (time === copied.time && copied.count > 0) {
        copied.count -= 1;
        return;
      }
      const previous = positions.get(stream);
      positions.set(stream, { time, count: previous?.time === time ? previous.count + 1 : 1 });
      if (time > newestTime) newestTime = time;
      append(part);
    });
  }

  async function followUntilAborted(id: string, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await copyNewParts(id, signal);
      await sleep(RECONNECT_DELAY_MS, null, { signal }).catch(() => {});
    }
  }

  async function stopFollowing(): Promise<void> {
    followController.abort();
    await followLoop;
    followLoop = null;
  }

  return {
    /** Keeps copying a running container's output until `finish` or `close` is called. */
    follow(id: string): void {
      // The previous run ends without `finish` if its container was removed or Docker did not respond.
      followController.abort();
      followController = new AbortController();
      followLoop = followUntilAborted(id, followController.signal);
    },
    /** Copies the remaining output of a container that has exited. */
    async finish(id: string): Promise<void> {
      await stopFollowing();
      await copyNewParts(id);
      // A program's last line may have no newline.
      for (const [stream, line] of incompleteLines) if (line.length > 0) append({ stream, text: NEWLINE });
    },
    close(): void {
      void stopFollowing().then(() => file?.close());
    },
  };
}

/** Returns the file's modification time in the format of Docker's timestamps, or the epoch if there is no file. */
function readModificationTime(path: string): string {
  const { mtimeNs = 0n } = statSync(path, { bigint: true, throwIfNoEntry: false }) ?? {};
  const wholeSeconds = new Date(Number(mtimeNs / 1_000_000_000n) * SECOND_MS).toISOString().slice(0, 19);
  return `${wholeSeconds}.${String(mtimeNs % 1_000_000_000n).padStart(9, '0')}Z`;
}

/**
 * Node.js can set only microseconds. The timestamp is rounded up, so that its line counts as copied after a restart.
 */
function setModificationTime({ fd }: LogFile, timestamp: string): void {
  const nanosecondsAfterMs = Number(timestamp.slice(23, 29));
  const microseconds = Date.parse(timestamp) * 1_000 + Math.ceil(nanosecondsAfterMs / 1_000);
  // Node.js rounds down, so half a microsecond is added to absorb the floating-point error of the division.
  const seconds = (microseconds + 0.5) / 1e6;
  futimesSync(fd, seconds, seconds);
}

/** Returns a time, in seconds since the epoch, that precedes every line that Docker can write after this timestamp. */
const overlapStart = (timestamp: string): string =>
  String(Math.max(0, Math.floor(Date.parse(timestamp) / SECOND_MS) - OVERLAP_S));
