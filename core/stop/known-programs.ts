/**
 * Recognizes programs for which SIGUSR1 is not a request to save. /proc shows that a process catches the signal, but not
 * what for, so only the command line tells. docs/checkpoint-reference.md lists what each of them would do, and
 * agent/test/tasks/program/known-programs.long.test.ts tries them.
 *
 * Node.js, Ruby, PHP, and programs in Go catch the signal too. They are not listed, because their code can have a
 * handler of its own, which looks the same from outside. `synkti run` reads that code, and names the runtimes to skip.
 */

export const RUNTIMES = ['node', 'ruby', 'php'] as const;
export type Runtime = (typeof RUNTIMES)[number];

/** Returns true if this path is that of one of the runtimes, such as `/usr/bin/ruby3.1`. */
export const isRuntime = (program: string, runtimes: readonly string[]): boolean =>
  runtimes.includes(/(?:^|\/)(node|ruby|php)(js)?[\d.]*$/.exec(program)?.[1] ?? '');

export interface KnownProgram {
  /** True if the program must not get SIGUSR1, even if it catches the signal. */
  readonly hasOtherUse: boolean;
  /**
   * True if the program starts one command after the other, as a shell does. A command that saves and exits with code 0
   * would look finished to it, so it must be paused first.
   */
  readonly isRunner: boolean;
}

const names = (text: string): ReadonlySet<string> => new Set(text.split(' '));

const RUNNERS = names('xargs make gmake ninja find R');
/** `script` and `go run` start commands too, but only one, and `script` must keep copying its output. */
const OTHERS = names(
  'dd tar xz unxz xzcat lzma unlzma lzcat lbzip2 lbunzip2 lbzcat rsync wget script gpg gpg-agent dirmngr tmux vim ' +
    'go julia postgres postmaster redis-server redis-rdb-bgsave redis-aof-rewrite nginx',
);
const GROMACS = /^gmx(_mpi)?(_d)?$/;
/** Users often send GNU parallel with their files, because it is one script. */
const GNU_PARALLEL = /(^|\/)(parallel|sem)$/;

/**
 * Returns the name of an installed program. A program outside the usual folders, such as `./script`, is probably the
 * user's own, and has none. Servers replace their arguments with a title, such as `postgres: checkpointer`.
 */
export function installedName([program = '', applet = '']: readonly string[]): string {
  const name = /(?:^|bin\/|\/exec\/|\/bin\.\w+\/)([\w-]+)(?::? |$)/.exec(program)?.[1] ?? '';
  return name === 'busybox' ? applet : name;
}

export function knownProgram(command: readonly string[]): KnownProgram {
  const [program = '', ...words] = command;
  const name = installedName(command);
  const script = /(^|\/)perl[\d.]*$/.test(program) ? words.find((word) => !word.startsWith('-')) : undefined;
  const isRunner = RUNNERS.has(name) || GNU_PARALLEL.test(script ?? '');
  return { hasOtherUse: isRunner || OTHERS.has(name) || GROMACS.test(name), isRunner };
}
