/** Connects a program's standard streams to the agent, through pipes or through Docker. */
import { randomUUID } from 'node:crypto';
import { constants, openSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { success } from '@synkti/core/result';
import { DEFAULT_TIMEOUT_MS, type DockerResult } from '../../drivers/docker-call.ts';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import { FrameDecoder } from '../../drivers/docker-streams.ts';
import { runCommand } from './task-users.ts';

export const STREAMS = ['stdout', 'stderr'] as const;
export type OnOutput = (stream: (typeof STREAMS)[number], bytes: Buffer) => void;

/** Takes a program's output in place of its log file. */
export interface OutputSink {
  /** If this is false, both streams share one pipe, which keeps their exact order. */
  readonly isApart: boolean;
  readonly write: OnOutput;
  /** Tells that some output has not arrived. */
  readonly onLoss: () => void;
}

/** How long the end of a pipe is awaited. A process that has escaped from its task can keep it open. */
const PIPE_END_MS = 100;

/**
 * Opens FIFOs for a child's output. Node.js would give a child sockets, with which Linux cannot open /dev/stdout. The caller
 * falls back to those if this returns nothing, as on a full disk.
 * @param folder a folder that only the agent can open
 */
export async function openPipes(
  folder: string,
  count: number = STREAMS.length,
): Promise<{ readonly reader: Socket; readonly writer: number }[]> {
  const paths = Array.from({ length: count }, () => join(folder, randomUUID()));
  if (process.platform !== 'linux' || !(await runCommand(['mkfifo', '-m', '666', ...paths]))) return [];
  return paths.map((path) => {
    const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const writer = openSync(path, constants.O_WRONLY);
    rmSync(path);
    return { reader: new Socket({ fd, writable: false }), writer };
  });
}

/** Resolves to false if the streams have not ended in time. It closes them in any case. */
async function awaitEnd(streams: readonly Readable[], timeoutMs: number): Promise<boolean> {
  const ended = Promise.all(streams.map((stream) => finished(stream, { writable: false })));
  // After a stall of the agent, timers fire before it reads what has arrived meanwhile.
  const expired = sleep(timeoutMs, null, { ref: false }).then(() => setImmediate(false));
  const hasEnded = await Promise.race([ended.then(Boolean, () => false), expired]);
  for (const stream of streams) stream.destroy();
  return hasEnded;
}

/** Passes on what comes from stdout and stderr. Returns the function that reads the rest once the program has ended. */
export function readPipes(readers: readonly (Readable | null)[], { write }: OutputSink): () => Promise<unknown> {
  const open = STREAMS.flatMap(
    (name, index) => readers[index]?.on('error', () => {}).on('data', (bytes: Buffer) => write(name, bytes)) ?? [],
  );
  return () => awaitEnd(open, PIPE_END_MS);
}

/**
 * Connects a container that has not started yet, and returns the function that reads the rest once it has ended. Its input
 * gets a connection of its own, because a program that does not read all of it breaks that connection.
 */
export async function attachContainer(
  engine: DockerEngine,
  id: string,
  { input, output }: { readonly input?: Readable | undefined; readonly output?: OutputSink | undefined },
): Promise<DockerResult<() => Promise<void>>> {
  if (input !== undefined) {
    const attached = await engine.attach(id, 'stdin=1');
    if (!attached.ok) return attached;
    input.pipe(attached.value.resume());
  }
  if (output === undefined) return success(async () => {});
  const attached = await engine.attach(id, 'stdout=1&stderr=1');
  if (!attached.ok) return attached;
  const decoder = new FrameDecoder({ hasTimestamps: false });
  attached.value.on('data', (chunk: Buffer) => {
    for (const { stream, text } of decoder.feed(chunk)) output.write(stream === 1 ? 'stdout' : 'stderr', text);
  });
  return success(async () => {
    if (!(await awaitEnd([attached.value], DEFAULT_TIMEOUT_MS))) output.onLoss();
  });
}
