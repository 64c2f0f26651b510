import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { isShell, type StopSignal, type TreeProcess } from '../../core/process-tree.js';
import { hasSignal, processIds, processStat, procFile, SIGTERM, SIGUSR1 } from './process-group.js';

/** A process of this machine. Its ID and its start time identify it. */
export interface LiveProcess extends TreeProcess {
  readonly startedTicks: number;
}

interface Row {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly startedTicks: number;
  /** The program, if `ps` named it. */
  readonly program?: string;
}

const SIGVTALRM = 26;
const HAS_PROC = existsSync('/proc/self/stat');

export type ProcessTree = ReturnType<typeof processTreeOf>;

/**
 * Finds the processes that `root` has started: its descendants, its process group, and those of an earlier search. The
 * workers of `torchrun`, for example, have groups of their own, and lose their parent if it dies.
 *
 * @param hasProc false: use `ps`, as on macOS. It does not show handlers, so each program is assumed to have them
 */
export function processTreeOf(root: number, hasProc = HAS_PROC) {
  const rows = hasProc ? rowsOfProc : rowsOfPs;
  let known = new Map([[root, hasProc ? processStat(root)?.startedTicks : 0]]);
  return {
    root,
    list(): readonly LiveProcess[] {
      const all = rows();
      const found = new Set(all.filter((row) => row.group === root || known.get(row.pid) === row.startedTicks));
      // The loop also visits the rows that it adds.
      for (const { pid } of found) for (const row of all) if (row.parent === pid) found.add(row);
      known = new Map([...found].map(({ pid, startedTicks }) => [pid, startedTicks]));
      return [...found].map(hasProc ? described : assumed);
    },
    isRunning: ({ pid, startedTicks }: LiveProcess): boolean =>
      hasProc ? rowOf(pid)?.startedTicks === startedTicks : rows().some((row) => row.pid === pid),
  };
}

/** A zombie has ended. It stays as long as its parent is paused. */
function rowOf(pid: number): Row | null {
  const stat = processStat(pid);
  return stat === null || stat.state === 'Z' || stat.state === 'X' ? null : { pid, ...stat };
}

const rowsOfProc = (): readonly Row[] => (processIds() ?? []).flatMap((pid) => rowOf(pid) ?? []);

function described({ pid, parent, startedTicks }: Row): LiveProcess {
  const status = procFile(pid, 'status');
  const shell = isShell(procFile(pid, 'cmdline').split('\0'));
  const catches = (signal: number): boolean => hasSignal(status, 'SigCgt', signal);
  const handles: StopSignal[] = [];
  // With a trap for EXIT, Bash catches all fatal signals, runs that trap, and dies. No script has a trap for SIGVTALRM.
  if (catches(SIGUSR1) && !(shell && catches(SIGVTALRM))) handles.push('SIGUSR1');
  if (catches(SIGTERM) || (shell && hasSignal(status, 'SigIgn', SIGTERM))) handles.push('SIGTERM');
  return { pid, parent, startedTicks, isShell: shell, handles };
}

function rowsOfPs(): readonly Row[] {
  try {
    const columns = ['pid', 'ppid', 'pgid', 'stat', 'args'].flatMap((name) => ['-o', `${name}=`]);
    const lines = execFileSync('ps', ['-A', ...columns], { encoding: 'utf8', maxBuffer: 2 ** 26 }).split('\n');
    return lines.flatMap((line) => {
      const [pid, parent, group, state = 'Z', program = ''] = line.trim().split(/\s+/);
      if (state.startsWith('Z')) return [];
      return [{ pid: Number(pid), parent: Number(parent), group: Number(group), startedTicks: 0, program }];
    });
  } catch {
    return [];
  }
}

function assumed({ pid, parent, startedTicks, program = '' }: Row): LiveProcess {
  const shell = isShell([program]);
  const isPassive = shell || /(^|\/)(tee|cat|grep|sed|awk|sleep)$/.test(program);
  return { pid, parent, startedTicks, isShell: shell, handles: isPassive ? [] : ['SIGUSR1', 'SIGTERM'] };
}
