/**
 * Selects the processes of a program that receive a signal. A shell does not pass signals on, so the program below it
 * must get them directly. The topmost process with a handler is responsible for its own children: a trainer needs its
 * data loaders while it saves, and `torchrun` stops its workers itself.
 */
export type StopSignal = 'SIGUSR1' | 'SIGTERM';

export interface TreeProcess {
  readonly pid: number;
  readonly parent: number;
  readonly isShell: boolean;
  /** The signals for which the process has a handler. */
  readonly handles: readonly StopSignal[];
}

const SHELLS: ReadonlySet<string> = new Set(['sh', 'ash', 'bash', 'dash', 'ksh', 'mksh', 'zsh', 'csh', 'tcsh', 'fish']);

/** Decides by the arguments, because the name of a process is that of its script. A login shell starts with `-`. */
export function isShell([program = '', applet = '']: readonly string[]): boolean {
  const name = program.slice(program.lastIndexOf('/') + 1).replace(/^-/, '');
  return SHELLS.has(name === 'busybox' ? applet : name);
}

/** Selects the processes at and below `process`. `below` returns the selection among its descendants. */
type Select<P> = (process: P, below: () => readonly P[]) => readonly P[];

function select<P extends TreeProcess>(tree: readonly P[], rule: Select<P>): readonly P[] {
  const pids = new Set(tree.map(({ pid }) => pid));
  const visit = (process: P): readonly P[] =>
    rule(process, () => tree.filter(({ parent }) => parent === process.pid).flatMap(visit));
  return tree.filter(({ parent }) => !pids.has(parent)).flatMap(visit);
}

/**
 * Returns the receivers of SIGUSR1, which would end a process without a handler. A shell with a trap is one of them, but
 * not in place of its programs, because it runs the trap only after its current command.
 */
export const receiversOfNotification = <P extends TreeProcess>(tree: readonly P[]): readonly P[] =>
  select(tree, (process, below) => {
    if (!process.handles.includes('SIGUSR1')) return below();
    return process.isShell ? [process, ...below()] : [process];
  });

/**
 * Returns the processes that can save their work after SIGTERM. A shell with a trap comes after its programs. So a trap
 * that cleans up does not disturb them, and a trap that forwards the signal does not send it a second time.
 *
 * @param notified processes that have shown by their handler for SIGUSR1 that they are the program
 */
export const handlersOfTermination = <P extends TreeProcess>(
  tree: readonly P[],
  notified: ReadonlySet<number>,
): readonly P[] =>
  select(tree, (process, below) => {
    const hasHandler = process.handles.includes('SIGTERM');
    if (!process.isShell && (hasHandler || notified.has(process.pid))) return [process];
    const programs = below();
    return programs.length === 0 && hasHandler ? [process] : programs;
  });

/** Returns the topmost processes that are neither shells nor paused. */
export const programsOf = <P extends TreeProcess>(tree: readonly P[], paused: ReadonlySet<number>): readonly P[] =>
  select(tree, (process, below) => (process.isShell || paused.has(process.pid) ? below() : [process]));

/** Returns the processes above any of `processes`, each before its children. */
export const ancestorsOf = <P extends TreeProcess>(tree: readonly P[], processes: readonly P[]): readonly P[] => {
  const pathsToThem = select(tree, (process, below) => {
    const path = below();
    return path.length > 0 || processes.includes(process) ? [process, ...path] : [];
  });
  return pathsToThem.filter(({ pid }) => pathsToThem.some(({ parent }) => parent === pid));
};
