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

/** Selects the processes at and below `member`. `below` returns the selection among its descendants. */
type Select<P> = (member: P, below: () => readonly P[]) => readonly P[];

function select<P extends TreeProcess>(tree: readonly P[], rule: Select<P>): readonly P[] {
  const pids = new Set(tree.map(({ pid }) => pid));
  const visit = (member: P): readonly P[] =>
    rule(member, () => tree.filter(({ parent }) => parent === member.pid).flatMap(visit));
  return tree.filter(({ parent }) => !pids.has(parent)).flatMap(visit);
}

/**
 * Returns the receivers of SIGUSR1, which would end a process without a handler. A shell with a trap is one of them, but
 * not in place of its programs, because it runs the trap only after its current command.
 */
export const receiversOfNotification = <P extends TreeProcess>(tree: readonly P[]): readonly P[] =>
  select(tree, (member, below) => {
    if (!member.handles.includes('SIGUSR1')) return below();
    return member.isShell ? [member, ...below()] : [member];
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
  select(tree, (member, below) => {
    const hasHandler = member.handles.includes('SIGTERM');
    if (!member.isShell && (hasHandler || notified.has(member.pid))) return [member];
    const programs = below();
    return programs.length === 0 && hasHandler ? [member] : programs;
  });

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
