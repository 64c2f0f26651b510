/** Runs the helper programs of a task with `suspend`: tar, CRIU, and small shell scripts. */
import { spawn } from 'node:child_process';
import { MIB } from '@synkti/core/units';
import { sendSignal } from '../../drivers/process-group.ts';

export interface CommandOptions {
  readonly cwd?: string;
  readonly input?: Buffer;
  /** The command gets this descriptor as its number 3. */
  readonly fd?: number;
  readonly signal?: AbortSignal;
}

/** These programs have privileges, so they get no variable and no folder that a task or a user's profile could choose. */
export const SYSTEM_ENVIRONMENT = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', LC_ALL: 'C' };
/** The names of a task's files end up in the output, so a task decides on its size. */
const MAX_OUTPUT_BYTES = 64 * MIB;
export const MAX_ERROR_TEXT = 8_192;
const MAX_MESSAGE = 160;

export class CommandError extends Error {
  /** The start of what the command has written to its standard error. */
  readonly output: string;
  constructor(message: string, output: string) {
    super(message);
    this.output = output;
  }
}

/** Resolves to the output, with one character for each byte. Rejects with the first error that the command reports. */
export function capture(
  command: readonly string[],
  { cwd = '/', input, fd, signal }: CommandOptions = {},
): Promise<string> {
  const [program = '', ...args] = command;
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const stdio = ['pipe', 'pipe', 'pipe', fd ?? 'ignore'] as const;
    const child = spawn(program, args, { cwd, env: SYSTEM_ENVIRONMENT, stdio: [...stdio], detached: true });
    const kill = (): void => {
      if (child.pid !== undefined) sendSignal(child.pid, 'SIGKILL', true);
    };
    signal?.addEventListener('abort', kill);
    let [output, errors] = ['', ''];
    child.stdout?.setEncoding('latin1').on('data', (text: string) => {
      if (output.length > MAX_OUTPUT_BYTES) kill();
      else output += text;
    });
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      if (errors.length < MAX_ERROR_TEXT) errors += text;
    });
    child.stdin?.on('error', () => {}).end(input);
    child.on('error', (error) => reject(new Error(`cannot start ${program}: ${error.message}`)));
    child.on('close', (code, killedBy) => {
      signal?.removeEventListener('abort', kill);
      if (code === 0) resolve(output);
      else
        reject(
          new CommandError(firstError(errors) ?? `${program} ended with ${killedBy ?? `exit code ${code}`}`, errors),
        );
    });
  });
}

/** CRIU writes `Error (criu/files.c:123): The text`, and later lines only tell how it gave up. */
export const criuErrorIn = (text: string): string | undefined => /\bError \([^)\n]*\): (.*)/.exec(text)?.[1];

/** Returns null for no text. */
export function firstError(text: string): string | null {
  const lines = text.split('\n').filter((line) => line.trim() !== '');
  const ofCriu = criuErrorIn(text);
  return (ofCriu === undefined ? lines[0] : `CRIU: ${ofCriu}`)?.trim().replace(/\.$/, '').slice(0, MAX_MESSAGE) ?? null;
}
