/**
 * Finds the processes that belong to a program, and which signals each of them handles. core/stop/process-tree.ts uses these
 * facts to decide which processes get a signal. They come from /proc on Linux, and from `ps` on macOS.
 */
import { execFileSync } from 'node:child_process';
import { constants } from 'node:os';
import { type KnownProgram, knownProgram } from '@synkti/core/stop/known-programs';
import {
  baseName,
  forwardedSignal,
  isLauncher,
  isMpi,
  isPassive,
  isShell,
  MAX_DEPTH,
  type StopSignal,
} from '@synkti/core/stop/process-tree';
import type { LiveProcess } from '@synkti/core/stop/state';
import { MIB } from '@synkti/core/units';
import { caughtSignals } from './macos.ts';
import {
  HAS_PROC,
  hasExited,
  isInSignalMask,
  processIds,
  processStat,
  readProcFile,
  SIGINT,
  SIGTERM,
  SIGUSR1,
} from './process-group.ts';

type SignalNumbers = Readonly<Record<StopSignal, number>>;

/** An entry in the machine's process table. */
interface ProcessEntry {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** The start time in clock ticks since boot. It is always 0 for entries from `ps`. */
  readonly startedTicks: number;
  /** The words of the command line. Only entries from `ps` have them. */
  readonly command?: readonly string[];
}

const SIGVTALRM = 26;
/** A program can replace its arguments with a title of any length, so names are cut off. */
const MAX_NAME_LENGTH = 40;

export type ProcessTree = ReturnType<typeof trackProcessTree>;

/**
 * Tracks the processes that `root` has started: its process group, every process that the previous `list` found, and
 * all of their descendants. Earlier finds matter for programs such as `torchrun`, whose workers have their own groups
 * and lose their link to the tree when their parent dies.
 *
 * @param hasProc false to use `ps` instead of /proc
 * @param stopSignal the number of the signal that is sent in place of SIGTERM, such as an image's STOPSIGNAL
 */
export function trackProcessTree(root: number, hasProc = HAS_PROC, stopSignal = SIGTERM) {
  const readProcessTable = hasProc ? readTableFromProc : readTableFromPs;
  /** The start time of each process that the previous `list` found, by process ID. */
  let knownStartTicks = new Map([[root, hasProc ? processStat(root)?.startedTicks : 0]]);
  return {
    root,
    stopSignal,
    list(): readonly LiveProcess[] {
      const table = readProcessTable();
      const members = new Set(
        table.filter(({ pid, group, startedTicks }) => group === root || knownStartTicks.get(pid) === startedTicks),
      );
      // Iterating over a set also visits the entries that are added on the way, so this finds descendants at any depth.
      for (const { pid } of members) {
        for (const entry of table) if (entry.parent === pid) members.add(entry);
      }
      knownStartTicks = new Map([...members].map(({ pid, startedTicks }) => [pid, startedTicks]));
      if (!hasProc) return describeFromPs([...members], stopSignal);
      const usual = { SIGUSR1, SIGTERM: stopSignal };
      const commands = new Map([...members].map(({ pid }) => [pid, readProcFile(pid, 'cmdline')]));
      const parents = new Map([...members].map(({ pid, parent }) => [pid, parent]));
      const signalsOf = (pid: number): SignalNumbers => signalsBelow(commandsAbove(pid, parents, commands), usual);
      return [...members].flatMap(
        (entry) => describeFromProc(entry, commands.get(entry.pid) ?? '', signalsOf(entry.pid), usual) ?? [],
      );
    },
    isRunning: ({ pid, startedTicks }: LiveProcess): boolean =>
      hasProc ? readEntry(pid)?.startedTicks === startedTicks : readProcessTable().some((entry) => entry.pid === pid),
  };
}

/**
 * Returns null if the process has exited. That includes zombies, which remain for as long as their parent is paused.
 */
function readEntry(pid: number): ProcessEntry | null {
  const stat = processStat(pid);
  return stat === null || hasExited(stat) ? null : { pid, ...stat };
}

const readTableFromProc = (): readonly ProcessEntry[] => (processIds() ?? []).flatMap((pid) => readEntry(pid) ?? []);

/** Returns the command lines of the ancestors of a process, the topmost first. */
function commandsAbove(
  pid: number,
  parents: ReadonlyMap<number, number>,
  commands: ReadonlyMap<number, string>,
): string[] {
  const found: string[] = [];
  for (let at = parents.get(pid) ?? 0; commands.has(at) && found.length < MAX_DEPTH; at = parents.get(at) ?? 0) {
    found.unshift(commands.get(at) ?? '');
  }
  return found;
}

function signalsBelow(commands: readonly string[], usual: SignalNumbers): SignalNumbers {
  const below = (signal: number): number =>
    commands.reduce((number, command) => forwardedSignal(command.split('\0'), number), signal);
  return { SIGUSR1: below(usual.SIGUSR1), SIGTERM: below(usual.SIGTERM) };
}

const SIGRTMAX = 64;

/** Returns null if the process has disappeared since the table was read. */
function describeFromProc(
  entry: ProcessEntry,
  command: string,
  signals: SignalNumbers,
  usual: SignalNumbers,
): LiveProcess | null {
  const { pid, parent, group, startedTicks } = entry;
  const status = readProcFile(pid, 'status');
  if (status === '') return null;
  // The command line is empty while a process exits or loads another program, but its short name is still there.
  const commandLine = command || (/^Name:\s*(.*)$/m.exec(status)?.[1] ?? '');
  const kind = classify(commandLine.split('\0'));
  const handlers = kind.isShell ? shellHandlers(status, signals) : programHandlers(status, signals);
  const handles: StopSignal[] = [];
  if (handlers.handlesNotification) handles.push('SIGUSR1');
  if (handlers.handlesStop) handles.push('SIGTERM');
  const rewritten = Object.entries(signals).filter(([name, number]) => usual[name as StopSignal] !== number);
  // No other runtime catches the last real-time signal, together with the one by which Go preempts its threads.
  const catchesAll = [constants.signals.SIGURG, SIGRTMAX].every((signal) => isInSignalMask(status, 'SigCgt', signal));
  const described = {
    pid,
    parent,
    group,
    startedTicks,
    ...kind,
    handles,
    hasTrap: handlers.hasTrap,
    ...(catchesAll && { catchesAll }),
  };
  return rewritten.length === 0 ? described : { ...described, rewritten: Object.fromEntries(rewritten) };
}

interface Handlers {
  /** True if the process is prepared for SIGUSR1. */
  readonly handlesNotification: boolean;
  /** True if the process is prepared for the stop signal. */
  readonly handlesStop: boolean;
  /** True if the process is a shell whose script certainly has a trap for the stop signal. */
  readonly hasTrap: boolean;
}

function programHandlers(status: string, { SIGUSR1: notification, SIGTERM: stopSignal }: SignalNumbers): Handlers {
  return {
    handlesNotification: isInSignalMask(status, 'SigCgt', notification),
    // A program that reads its signals with signalfd(2) blocks them instead of catching them.
    handlesStop: isInSignalMask(status, 'SigCgt', stopSignal) || isInSignalMask(status, 'SigBlk', stopSignal),
    hasTrap: false,
  };
}

/** A shell catches and ignores some signals on its own, so its masks do not always show what its script asked for. */
function shellHandlers(status: string, { SIGUSR1: notification, SIGTERM: stopSignal }: SignalNumbers): Handlers {
  const catches = (signal: number): boolean => isInSignalMask(status, 'SigCgt', signal);
  // With an EXIT trap, Bash catches all fatal signals just to run that trap and die. SIGVTALRM reveals this case,
  // because no script has a trap for it.
  const hasExitTrap = catches(SIGVTALRM);
  // Shells ignore SIGQUIT and catch SIGINT without being asked, so neither says anything about the script.
  const ignoresStopOnPurpose = stopSignal === SIGTERM && isInSignalMask(status, 'SigIgn', SIGTERM);
  return {
    handlesNotification: catches(notification) && !hasExitTrap,
    handlesStop: catches(stopSignal) || ignoresStopOnPurpose,
    hasTrap: catches(stopSignal) && !hasExitTrap && stopSignal !== SIGINT,
  };
}

function readTableFromPs(): readonly ProcessEntry[] {
  try {
    const columns = ['pid', 'ppid', 'pgid', 'stat', 'args'].flatMap((name) => ['-o', `${name}=`]);
    const lines = execFileSync('ps', ['-A', '-ww', ...columns], { encoding: 'utf8', maxBuffer: 64 * MIB }).split('\n');
    return lines.flatMap((line) => {
      // The default state makes an empty line count as a zombie, so that both are skipped.
      const [pid, parent, group, state = 'Z', ...command] = line.trim().split(/\s+/);
      if (state.startsWith('Z')) return [];
      return [{ pid: Number(pid), parent: Number(parent), group: Number(group), startedTicks: 0, command }];
    });
  } catch {
    return [];
  }
}

/**
 * `ps` does not show handlers, and asking for them takes time, so that waits until a decision needs them. If they stay
 * unknown, every program except a shell or a passive one such as `tee` is assumed to have them.
 */
function describeFromPs(entries: readonly ProcessEntry[], stopSignal: number): LiveProcess[] {
  const numbers: SignalNumbers = { SIGUSR1: constants.signals.SIGUSR1, SIGTERM: stopSignal };
  let masks: ReadonlyMap<number, number> | undefined;
  return entries.map(({ command = [], ...entry }) => {
    const kind = classify(command);
    return {
      ...entry,
      ...kind,
      get handles(): StopSignal[] {
        if (kind.isShell || isPassive(kind.name)) return [];
        masks ??= caughtSignals(entries.map(({ pid }) => pid));
        const mask = masks.get(entry.pid) ?? ~0;
        return (['SIGUSR1', 'SIGTERM'] as const).filter((name) => ((mask >>> (numbers[name] - 1)) & 1) === 1);
      },
    };
  });
}

type Kind = Pick<LiveProcess, 'name' | 'isShell' | 'isLauncher' | 'isMpi'> & KnownProgram;

function classify(command: readonly string[]): Kind {
  return {
    ...knownProgram(command),
    name: programName(command),
    isShell: isShell(command),
    isLauncher: isLauncher(command),
    isMpi: isMpi(command),
  };
}

function programName([program = '', applet = '']: readonly string[]): string {
  const name = baseName(program.split(' ')[0] ?? '');
  return (name === 'busybox' ? applet : name).slice(0, MAX_NAME_LENGTH);
}
