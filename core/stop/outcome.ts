/** The possible outcomes of stopping a program, with the explanations that users see in the log. */
import { ORDERLY_EXIT_CODES } from './process-tree.ts';

/** How a stop went. A stop that had nothing to report has no fields. The names of the fields appear in the log. */
export interface StopOutcome {
  /** Present if the program got SIGKILL, with the reason. */
  readonly killed?: { readonly cause: 'timeout' | 'no-handler' | 'left-behind' | 'no-docker'; readonly why: string };
  /** A sentence that names a program that the stop signal ended at once, because the program has no handler. */
  readonly unhandled?: string;
  /** The program's exit code, if it is known. If a signal ended the program, it is 128 plus the signal's number. */
  readonly exitCode?: number;
}

type Programs = readonly { readonly name: string }[];

const MAX_LISTED_NAMES = 3;

/** Ranks an error above a code that reports a stop signal, and that above success. */
const severity = (exitCode: number): number => (ORDERLY_EXIT_CODES.includes(exitCode) ? Math.sign(exitCode) : 2);

/** Adds an exit code, unless it is only the result of SIGKILL. Of several programs, the worst code counts. */
export function withExitCode(outcome: StopOutcome, exitCode: number): StopOutcome {
  const isWorst = outcome.exitCode === undefined || severity(exitCode) > severity(outcome.exitCode);
  return isWorst && outcome.killed === undefined ? { ...outcome, exitCode } : outcome;
}

/** Node.js catches the stop signal even if the program has no handler, and then raises it again. */
export const endedByRaisedSignal = (name: string, signal: string): StopOutcome => ({
  unhandled: `${name} has no handler for ${signal}, or its handler raised the signal again`,
});

/** The stop signal ended a program in the middle of its work. */
export const endedWithoutHandler = (name: string, signal: string): StopOutcome => ({
  unhandled: `${name} has no handler for ${signal}`,
});

/** A container was killed at once, because Linux does not deliver a signal to its first process without a handler. */
export const killedWithoutHandler = (name: string, signal: string): StopOutcome => ({
  killed: { cause: 'no-handler', why: `${name} has no handler for ${signal}` },
});

/**
 * A process was still running when its time was up.
 *
 * @param commands the children of the process, if it is a shell
 */
export function killedAfterTimeout(name: string, signal: string, commands: Programs = []): StopOutcome {
  const hint =
    commands.length === 0
      ? ''
      : `, because it still waited for ${listNames(commands)}. A shell runs its trap only after the current command, so start that command with exec, or in the background`;
  return { killed: { cause: 'timeout', why: `${name} did not exit in time after ${signal}${hint}` } };
}

/** The container runs on without a signal, until Docker is back and removes it. */
export const killedWithoutDocker = (error: string): StopOutcome => ({
  killed: { cause: 'no-docker', why: `Docker did not respond: ${error}` },
});

/** A container's first process was a shell that exited too early, so Linux killed the programs below it. */
export const killedWithShell = (shell: string, programs: Programs): StopOutcome => ({
  killed: {
    cause: 'left-behind',
    why: `${shell} exited without waiting for ${listNames(programs)}, which ended the container. Call wait in its trap`,
  },
});

const listNames = (programs: Programs): string =>
  [...new Set(programs.map(({ name }) => name))].slice(0, MAX_LISTED_NAMES).join(', ');
