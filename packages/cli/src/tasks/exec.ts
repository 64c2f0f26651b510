/** `synkti tasks exec`: runs a command in a running task. */

import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';
import { wrap } from '@synkti/client/terminal';
import { MAX_COMMAND_MS } from '@synkti/core/tasks/inspection/protocol';
import { UserError } from '@synkti/core/text/user-error';
import { readDuration } from '@synkti/core/text/values';
import { SECOND_MS } from '@synkti/core/units';
import { execInTask, openInspection } from '@synkti/jobs/inspect';
import { readableChunks } from '@synkti/jobs/reports';
import { splitOperands } from '../flags.ts';
import { printResult } from '../session.ts';
import { stoppable } from '../signals.ts';
import { terminalWidth } from '../table.ts';
import { writeError, writeUntilClosed } from '../terminal.ts';
import type { ClusterQueue } from './place.ts';

export interface ExecFlags {
  readonly timeout?: string;
}

/** timeout(1) has the same code. */
const TIMEOUT_CODE = 124;

/** A single word is a line for a shell, as in `synkti exec`. @throws UserError */
export function readExec(
  operands: readonly string[],
  { timeout = '' }: ExecFlags,
  argv: readonly string[] = process.argv,
) {
  const { words: names, command } = splitOperands(operands, argv);
  const [name] = names;
  const flag = names.find((word) => word.startsWith('-'));
  if (flag !== undefined) {
    throw new UserError(
      `Unknown option ${flag}. A command gets no terminal, and its flags go after --:\n  synkti tasks exec ID -- ls -l`,
    );
  }
  // Without the dashes, a flag such as --json would be taken from the command.
  if (name === undefined || names.length > 1 || command === null || !command[0]) {
    throw new UserError(
      'Specify one task, and put the command after --, for example:\n  synkti tasks exec ID -- nvidia-smi',
    );
  }
  if (/^(\S*\/)?((ba|z)?sh|i?python3?)( -[il]+)?$/.test(command.join(' '))) {
    throw new UserError(
      `A command gets no terminal and no input, so ${command[0]} would end at once.\nEnter a whole line instead, for example:\n  synkti tasks exec ${name} -- 'ls -l | head'`,
    );
  }
  const words = command.length === 1 ? ['/bin/sh', '-c', ...command] : command;
  return { name, words, timeoutMs: readDuration(timeout, '--timeout', SECOND_MS, MAX_COMMAND_MS) };
}

/** Many callers leave an empty pipe open, so only one with data counts. */
export function hasInput(fd: number): boolean {
  let peek: number | undefined;
  try {
    const stats = fstatSync(fd);
    if (!stats.isFIFO() || process.platform !== 'linux') return (stats.isFile() || stats.isFIFO()) && stats.size > 0;
    peek = openSync(`/proc/self/fd/${fd}`, constants.O_RDONLY | constants.O_NONBLOCK);
    return readSync(peek, Buffer.alloc(1)) > 0;
  } catch {
    return false;
  } finally {
    if (peek !== undefined) closeSync(peek);
  }
}

/** Only a terminal gets no control characters. A file or a pipe gets the very bytes. */
function printerFor(stream: NodeJS.WriteStream): (bytes: Uint8Array) => Promise<void> {
  const [write, decoder, readable] = [writeUntilClosed(() => {}, stream), new TextDecoder(), readableChunks()];
  return (bytes) => write(stream.isTTY ? readable(decoder.decode(bytes, { stream: true })) : bytes);
}

/** @returns the exit code. @throws UserError */
export function exec(queue: ClusterQueue, operands: readonly string[], flags: ExecFlags): Promise<number> {
  const { session, cluster } = queue;
  const { name, ...command } = readExec(operands, flags);
  // A command such as `cat > config` would empty a file of the task.
  if (hasInput(0))
    throw new UserError(
      'Standard input is not forwarded to the task. Put the text into the command, or add: < /dev/null',
    );
  const printers = { stdout: printerFor(process.stdout), stderr: printerFor(process.stderr) };
  const kept = { stdout: [] as Uint8Array[], stderr: [] as Uint8Array[] };
  return stoppable(async (signal) => {
    const { reason, fencingToken, ...end } = await execInTask(await openInspection(queue, signal), name, {
      ...command,
      onOutput: (stream, bytes) => (session.json ? void kept[stream].push(bytes) : printers[stream](bytes)),
    });
    const [stdout, stderr] = [kept.stdout, kept.stderr].map((chunks) => Buffer.concat(chunks).toString());
    if (session.json) printResult(session, { cluster, ...end, execution: fencingToken, stdout, stderr }, () => '');
    if (end.exitCode !== null) return end.exitCode;
    const advice = reason === 'timeout' ? ' To allow more time, use --timeout.' : '';
    writeError(`${wrap(`synkti: ${end.problem}${advice}`, terminalWidth()).join('\n')}\n`);
    return signal.aborted ? 130 : reason === 'timeout' ? TIMEOUT_CODE : 1;
  });
}
