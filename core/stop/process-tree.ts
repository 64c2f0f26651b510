/**
 * Selects the processes of a program that receive a signal. A shell does not pass signals on, so the program below it
 * must get them directly. The topmost process with a handler is responsible for its own children: a trainer needs its
 * data loaders while it saves.
 */
import type { KnownProgram } from './known-programs.ts';

export type StopSignal = 'SIGUSR1' | 'SIGTERM';

export interface TreeProcess extends Partial<KnownProgram> {
  readonly pid: number;
  readonly parent: number;
  readonly isShell: boolean;
  readonly isLauncher: boolean;
  /** True for a process of MPI itself, which is also a launcher. */
  readonly isMpi?: boolean;
  /** The signals for which the process has a handler. SIGTERM stands for the STOPSIGNAL of an image. */
  readonly handles: readonly StopSignal[];
  /** True if the process catches every signal whatever its code does, as a program in Go does. */
  readonly catchesAll?: boolean;
  /** True for a shell that certainly has a trap for SIGTERM. */
  readonly hasTrap?: boolean;
}

const SHELLS: ReadonlySet<string> = new Set(['sh', 'ash', 'bash', 'dash', 'ksh', 'mksh', 'zsh', 'csh', 'tcsh', 'fish']);

/** Decides by the arguments, because the name of a process is that of its script. A login shell starts with `-`. */
export function isShell([program = '', applet = '']: readonly string[]): boolean {
  const name = baseName(program).replace(/^-/, '');
  return SHELLS.has(name === 'busybox' ? applet : name);
}

const LAUNCHER =
  /^(torchrun|torch\.distributed\.(run|launch)|accelerate|deepspeed|timeout|uv|dumb-init|tini|docker-init|catatonit)$/;
/** These programs run their scripts in a shell. npm replaces its arguments with one text, such as `npm start`. */
const SCRIPT_RUNNER = /^(npm|npx|pnpm|yarn)(-cli)?(\.c?js)?$/;

const MPI = /^((mpirun|mpiexec)(\.\w+)?|orterun|orted|prterun|prted?|hydra_pmi_proxy)$/;

/**
 * Returns true for the processes of Open MPI and MPICH. They pass SIGUSR1 on even to programs that it ends, and kill
 * their programs right after SIGTERM. Without `mpirun`, Open MPI 4 starts `orted` below the program, where its handlers
 * would attract the signals.
 */
export const isMpi = ([program = '']: readonly string[]): boolean => MPI.test(baseName(program));

/**
 * Returns true for programs that have handlers only to pass signals on, but do it badly for a save. `torchrun` and
 * `timeout` also end the data loaders, and others send the signal to a shell, or to a program without a handler.
 */
export function isLauncher([program = '', first = '', second = '']: readonly string[]): boolean {
  if (isMpi([program])) return true;
  const script = first === '-m' ? second : first;
  if (SCRIPT_RUNNER.test(baseName(baseName(program) === 'node' ? first : (program.split(' ')[0] ?? '')))) return true;
  // The framework builds for macOS run as `Python`.
  return LAUNCHER.test(baseName(/^python/i.test(baseName(program)) ? script : program));
}

/**
 * Returns the signal that a process sends to its program when it gets `signal`. `dumb-init --rewrite 15:3` turns SIGTERM
 * into SIGQUIT, and 0 stands for no signal.
 */
export function forwardedSignal([program = '', ...words]: readonly string[], signal: number): number {
  if (baseName(program) !== 'dumb-init') return signal;
  let forwarded = signal;
  for (let word = words.shift(); word?.startsWith('-') === true && word !== '--'; word = words.shift()) {
    const attached = /^(?:--r[a-z]*=?|-[cv]*r)(.*)$/.exec(word)?.[1];
    if (attached === undefined) continue;
    const [from, to] = (attached || (words.shift() ?? '')).split(':').map(Number);
    if (from === signal && to !== undefined && Number.isInteger(to)) forwarded = to;
  }
  return forwarded;
}

/** Returns true for programs that only wait or pass output on, and so have no work to lose. */
export const isPassive = (program: string): boolean => /^(tee|cat|grep|sed|awk|sleep|tail)$/.test(baseName(program));

export const isNodeJs = (program: string): boolean => /^node(js)?$/.test(baseName(program));

/** Success, and the codes with which programs report SIGINT, SIGQUIT, and SIGTERM. */
export const ORDERLY_EXIT_CODES: readonly number[] = [0, 130, 131, 143];

export const baseName = (path: string): string => path.slice(path.lastIndexOf('/') + 1);

/** Deeper processes get only SIGKILL. Without a limit, a task could overflow the stack of the agent. */
export const MAX_DEPTH = 100;

/** Selects the processes at and below `member`. `below` returns the selection among its descendants. */
type Select<P> = (member: P, below: () => readonly P[]) => readonly P[];

/** @param top the process at which to start, instead of all topmost ones */
function select<P extends TreeProcess>(tree: readonly P[], rule: Select<P>, top?: P): readonly P[] {
  const pids = new Set(tree.map(({ pid }) => pid));
  const visit = (level: readonly P[], depth: number): readonly P[] =>
    level.flatMap((member) =>
      rule(member, () =>
        depth < MAX_DEPTH
          ? visit(
              tree.filter(({ parent }) => parent === member.pid),
              depth + 1,
            )
          : [],
      ),
    );
  return visit(top === undefined ? tree.filter(({ parent }) => !pids.has(parent)) : [top], 1);
}

/**
 * Returns the receivers of SIGUSR1, which would end a process without a handler. A shell with a trap is one of them, but
 * not in place of its programs, because it runs the trap only after its current command.
 *
 * @param expecting the IDs of processes that get the signal although their program has another use for it
 * @param skipped the IDs of processes whose handler is known not to be their program's
 */
export function receiversOfNotification<P extends TreeProcess>(
  tree: readonly P[],
  expecting: readonly number[] = [],
  skipped: readonly number[] = [],
): readonly P[] {
  return select(tree, (member, below) => {
    const startsPrograms = member.isShell || member.isLauncher || member.hasOtherUse === true;
    // Libraries start helpers in Go, such as those of wandb and esbuild. The program would count as notified.
    const own = (): readonly P[] => below().filter(({ catchesAll }) => startsPrograms || catchesAll !== true);
    if (member.hasOtherUse === true && !expecting.includes(member.pid)) return own();
    if (member.isLauncher || skipped.includes(member.pid) || !member.handles.includes('SIGUSR1')) return own();
    return member.isShell ? [member, ...own()] : [member];
  });
}

/**
 * Returns the processes that can save their work after SIGTERM. A launcher or a shell with a trap comes after its programs.
 * So a trap that cleans up does not disturb them, and a trap that forwards the signal does not send it twice.
 *
 * @param notified processes that have shown by their handler for SIGUSR1 that they are the program
 * @param trapsFirst a shell with a trap comes before its programs. The trap of a service decides how the service stops:
 * it can first deregister a worker, or send another signal
 */
export const handlersOfTermination = <P extends TreeProcess>(
  tree: readonly P[],
  notified: ReadonlySet<number>,
  paused: ReadonlySet<number>,
  trapsFirst = false,
): readonly P[] =>
  select(tree, (member, below) => {
    if (trapsFirst && member.hasTrap === true) return [member];
    // Such a launcher would wait forever for a paused process below it.
    if (member.isLauncher && paused.has(member.pid)) return below();
    // A paused runner comes after its programs: `make` then deletes their unfinished targets, and a shell above it can
    // run its trap. The paused processes below it end with it, because it would wait for them forever.
    if (member.isRunner === true && paused.has(member.pid) && !trapsFirst) {
      const programs = below();
      if (programs.length > 0) return programs;
      return select(tree, (one, lower) => (paused.has(one.pid) ? [one, ...lower()] : []), member);
    }
    const hasHandler = member.handles.includes('SIGTERM');
    if (!member.isShell && !member.isLauncher && (hasHandler || notified.has(member.pid))) return [member];
    const programs = below();
    if (programs.length > 0 || !hasHandler) return programs;
    if (member.isMpi !== true) return [member];
    // Programs without a handler take the turn of `mpirun`, which a shell with a trap may be waiting for.
    return select(tree, (one, lower) => (one.isShell || one.isMpi === true ? lower() : [one]), member);
  });

/** These runtimes catch both signals whatever their program does. So does Go, whose programs have no common name. */
const CATCHES_ALWAYS = /^(node(js)?|java|ruby[\d.]*|php[\d.]*)$/;

/**
 * Returns true if a program has a handler with which it may save in a drain. Its children do not count, because libraries
 * give them handlers, as PyTorch does for its data loaders.
 */
export const hasSaveHandler = <P extends TreeProcess & { readonly name: string }>(
  tree: readonly P[],
  isNotified: boolean,
): boolean =>
  select(tree, (member, below) => {
    const { handles, name } = member;
    if (member.hasTrap === true) return [member];
    if (member.isShell || member.isLauncher || member.isRunner === true) return below();
    const takesNotice = isNotified && member.hasOtherUse !== true && handles.includes('SIGUSR1');
    return (takesNotice || handles.includes('SIGTERM')) && !CATCHES_ALWAYS.test(name) ? [member] : [];
  }).length > 0;

/** Returns the topmost processes that are neither shells nor paused. */
export const programsOf = <P extends TreeProcess>(tree: readonly P[], paused: ReadonlySet<number>): readonly P[] =>
  select(tree, (member, below) => (member.isShell || paused.has(member.pid) ? below() : [member]));

/** Returns the processes above any of `processes`, each before its children. */
export const ancestorsOf = <P extends TreeProcess>(tree: readonly P[], processes: readonly P[]): readonly P[] => {
  const pathsToThem = select(tree, (member, below) => {
    const path = below();
    return path.length > 0 || processes.includes(member) ? [member, ...path] : [];
  });
  return pathsToThem.filter(({ pid }) => pathsToThem.some(({ parent }) => parent === pid));
};
