/**
 * Passes the standard input of `synkti run` on to its task, or stops if that is impossible. It never consumes or awaits any
 * input, because that can belong to the caller's `while read` loop, or be a pipe that nobody ever writes to.
 */
import { spawnSync } from 'node:child_process';
import { fstatSync, readFileSync, readlinkSync, readSync, statSync } from 'node:fs';
import { relative } from 'node:path';
import type { TaskView } from '@synkti/aws/tasks/view';
import type { Advice } from '@synkti/client/terminal';
import { BOUNDS } from '@synkti/core/tasks/queue/fields';
import { mayHoldCredentials } from '@synkti/core/text/credentials';
import { showBytes } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import type { RunRequest } from '@synkti/jobs/run';

export type Input = NonNullable<RunRequest['stdin']>;

/** Node.js lacks these system calls. 0x541B is FIONREAD on Linux. */
const PRINT_PENDING = [
  ['perl', '-e', '$n = pack("i", 0); print unpack("i", $n) if ioctl(STDIN, 0x541B, $n)'],
  ['python3', '-ISc', 'import fcntl, struct; print(*struct.unpack("i", fcntl.ioctl(0, 0x541B, bytes(4))))'],
];
const PRINT_OFFSET = ['perl', '-e', 'print sysseek(STDIN, 0, 1) + 0'];
const PROBE_TIMEOUT_MS = 5_000;
/** Python reports this if `input` or `getpass` finds no line. The error of `pickle.load` has another text. */
const MISSING_INPUT = /EOFError(: EOF when reading a line)?$/m;

const WAYS_ON = `To give the program that input, save it as a file, and add this to the command:
  < FILE
To run the program without input, as in a "while read" loop, add:
  </dev/null`;

/** Returns the number that a command prints about this descriptor, or null if the command is missing or fails. */
function probe([program = '', ...words]: readonly string[], descriptor: number): number | null {
  const { stdout } = spawnSync(program, words, { stdio: [descriptor, 'pipe', 'ignore'], timeout: PROBE_TIMEOUT_MS });
  return /^\d+\s*$/.test(String(stdout)) ? Number(String(stdout)) : null;
}

/** Returns true if a pipe or a socket certainly holds data. */
export function hasPendingData(descriptor = 0): boolean {
  const stats = fstatSync(descriptor);
  if (!stats.isFIFO() && !stats.isSocket()) return false;
  // macOS gives the bytes that wait as the size.
  if (process.platform !== 'linux') return stats.size > 0;
  return (PRINT_PENDING.reduce<number | null>((bytes, command) => bytes ?? probe(command, descriptor), null) ?? 0) > 0;
}

/** @throws UserError */
export function refusePendingData(descriptor = 0): void {
  if (hasPendingData(descriptor))
    throw new UserError(`Standard input is a pipe with data, which a task cannot read.\n${WAYS_ON}`);
}

function offsetOf(descriptor: number): number | null {
  if (process.platform !== 'linux') return probe(PRINT_OFFSET, descriptor);
  return Number(/^pos:\s*(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'latin1'))?.[1]);
}

/** Returns an empty text if the system does not tell the path, or if the file is deleted, as that of a here document is. */
function pathOf(descriptor: number): string {
  try {
    const path = readlinkSync(`/proc/self/fd/${descriptor}`);
    return statSync(path).isFile() ? path : '';
  } catch {
    return '';
  }
}

/** Returns the file of the standard input, or undefined if there is nothing to read. @throws UserError */
export function readInput(descriptor = 0): Input | undefined {
  refusePendingData(descriptor);
  const stats = fstatSync(descriptor);
  const offset = stats.isFile() ? offsetOf(descriptor) : null;
  if (!stats.isFile() || (offset ?? 0) >= stats.size) return undefined;
  if (offset !== 0) throw new UserError(`Another program has already read a part of standard input.\n${WAYS_ON}`);
  const path = pathOf(descriptor);
  const shown = path && relative('.', path);
  const name = shown === '' ? 'Standard input' : `Standard input (${shellWord(shown)})`;
  const inTask = "and let the task read it, as in: sh -c 'python main.py < FILE'";
  if (stats.size > BOUNDS.workdirBytes)
    throw new UserError(`${name} has more than ${showBytes(BOUNDS.workdirBytes)}. Send it with --data FILE, ${inTask}`);
  const bytes = Buffer.alloc(stats.size);
  // A read with a position leaves the offset alone.
  if (readSync(descriptor, bytes, 0, bytes.length, 0) < bytes.length)
    throw new UserError(`${name} has changed while it was read. Run the command again.`);
  if (mayHoldCredentials({ paths: [path || 'stdin'], bytes: bytes.length, read: () => bytes.toString('latin1') })) {
    throw new UserError(
      `${name} may hold credentials, so it is not uploaded. Pass a secret with --secret NAME.\nTo send the file anyway, put it into this folder, add the line !FILE to .synktiignore, ${inTask}`,
    );
  }
  return { path: shown, bytes };
}

/** Returns the end of a suggested command that gives it the same input. */
export const inputWords = (path: string | undefined): string =>
  path === undefined ? '' : ` < ${path === '' ? 'FILE' : shellWord(path)}`;

/** @throws UserError if a continued task would go on without the input of the old one */
export function requireInput(input: Input | undefined, oldInput: string | undefined, id: string | undefined): void {
  if (input !== undefined || oldInput === undefined) return;
  throw new UserError(`${id} read a file as its standard input. To continue it, add:\n ${inputWords(oldInput)}`);
}

/** Returns the error of a run whose pipe has got data only after the task was submitted, or an empty text. */
export const lateInputText = (): string =>
  hasPendingData()
    ? `synkti: The task itself succeeded, but it did not get the data that standard input has now.\n${WAYS_ON}\n`
    : '';

/** Explains the failure of a program that has asked for input, but has got none. */
export const missingInputAdvice = (input: Input | undefined, tasks: readonly TaskView[]): Advice[] =>
  input === undefined && tasks.some(({ state, lease }) => state === 'failed' && MISSING_INPUT.test(lease?.tail ?? ''))
    ? [
        {
          text: 'a task cannot read from your terminal.',
          fix: 'Save its input as a file, and redirect stdin from that file.',
        },
      ]
    : [];
