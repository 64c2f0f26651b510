/**
 * Low-level helpers for the processes of workloads and tasks: sending signals, reading /proc, and killing the process
 * groups that a previous agent left behind. A process group is identified by its leader's process ID.
 *
 * A process can exit at any moment, and macOS has no /proc, so the functions that read /proc never throw.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { sumOf } from '@synkti/core/sum';
import { startTimeFromPs } from './macos.ts';

export const HAS_PROC = existsSync('/proc/self/stat');

/**
 * Sends a signal to a process or to the group that it leads. Returns false if there is none, or permission is denied.
 */
export function sendSignal(pid: number, name: NodeJS.Signals | number, toGroup: boolean): boolean {
  try {
    return process.kill(toGroup ? -pid : pid, name);
  } catch {
    return false;
  }
}

/**
 * Returns true if any process in the group is running. Zombies do not count, as a container's init may never reap them.
 */
export function isGroupRunning(leader: number): boolean {
  try {
    process.kill(-leader, 0);
  } catch {
    return false;
  }
  const pids = processIds();
  if (pids === null) return true;
  return pids.some((pid) => {
    const stat = processStat(pid);
    return stat !== null && stat.group === leader && !hasExited(stat);
  });
}

export interface ProcessStat {
  /** The state's letter from proc(5), such as `T` for a paused process and `Z` for a zombie. */
  readonly state: string;
  readonly parent: number;
  readonly group: number;
  /** The start time in clock ticks since boot. It tells apart processes that have had the same ID. */
  readonly startedTicks: number;
  /** The CPU time in clock ticks, including that of the children that the process has waited for. */
  readonly cpuTicks: number;
}

/** Returns true for a process that has exited but is still listed, because its parent has not reaped it yet. */
export const hasExited = ({ state }: ProcessStat): boolean => state === 'Z' || state === 'X';

/** Reads /proc/<pid>/stat. Returns null if the process or /proc does not exist. */
export const processStat = (pid: number): ProcessStat | null => parseStat(readProcFile(pid, 'stat'));

export function parseStat(text: string): ProcessStat | null {
  // The fields follow the program's name, which is in parentheses and can itself contain spaces and parentheses.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const [state, parent, group] = fields;
  const startTime = fields[19];
  if (state === undefined || group === undefined || startTime === undefined) return null;
  const cpuTicks = sumOf(fields.slice(11, 15), (ticks) => Number(ticks));
  return { state, parent: Number(parent), group: Number(group), startedTicks: Number(startTime), cpuTicks };
}

/** Returns the IDs of all processes, or null if /proc does not exist. */
export function processIds(): number[] | null {
  try {
    return readdirSync('/proc')
      .filter((name) => /^\d+$/.test(name))
      .map(Number);
  } catch {
    return null;
  }
}

/** Reads a file in /proc/<pid>. Returns '' if the process or /proc does not exist. */
export function readProcFile(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1');
  } catch {
    return '';
  }
}

/** Lists the descriptors or the threads of a process. Returns none if the process or /proc does not exist. */
export function listProcFolder(pid: number, name: 'fd' | 'task'): string[] {
  try {
    return readdirSync(`/proc/${pid}/${name}`);
  } catch {
    return [];
  }
}

/** These are the signals' numbers on Linux. */
export const SIGINT = 2;
export const SIGUSR1 = 10;
export const SIGTERM = 15;
const SIGNAL_NUMBERS: Readonly<Record<string, number>> = { ...constants.signals, SIGRTMIN: 34, SIGRTMAX: 64 };

/** Returns the number of a STOPSIGNAL such as `SIGQUIT`, `quit`, `3`, or `SIGRTMIN+3`. The default is SIGTERM. */
export function signalNumber(name: string): number {
  if (/^[1-9]\d?$/.test(name)) return Number(name);
  const [, base = '', offset = 0] = /^(?:SIG)?(\w+)([+-]\d+)?$/.exec(name.toUpperCase()) ?? [];
  const number = SIGNAL_NUMBERS[`SIG${base}`];
  return number === undefined ? SIGTERM : number + Number(offset);
}

export const signalName = (number: number): string =>
  Object.entries(constants.signals).find(([, value]) => value === number)?.[0] ?? `signal ${number}`;

/** Returns true if a process catches, ignores, or blocks a signal. It also returns true if /proc cannot tell. */
export function handlesSignal(pid: number, number: number): boolean {
  const status = readProcFile(pid, 'status');
  if (status === '') return true;
  return (['SigCgt', 'SigIgn', 'SigBlk'] as const).some((mask) => isInSignalMask(status, mask, number));
}

/** Looks up a signal in the text of /proc/<pid>/status, which has masks for caught, ignored, and blocked signals. */
export function isInSignalMask(status: string, mask: 'SigCgt' | 'SigIgn' | 'SigBlk', number: number): boolean {
  const hex = new RegExp(`^${mask}:\\s*([0-9a-f]+)$`, 'm').exec(status)?.[1] ?? '0';
  return ((BigInt(`0x${hex}`) >> BigInt(number - 1)) & 1n) === 1n;
}

/** Returns true if Linux would discard the signal. It does so for a container's first process that has no handler. */
export const isSignalDiscarded = (pid: number, number: number): boolean =>
  /^NSpid:.*\s1$/m.test(readProcFile(pid, 'status')) && !handlesSignal(pid, number);

/**
 * Manages the file that records which process group a workload runs in. If the agent is killed, the workload keeps
 * running and keeps its port. The next agent finds the group through this file, and kills it before it starts another.
 */
export function workloadPidFile(stateDir: string, workload: string) {
  const dir = join(stateDir, 'workloads');
  const path = join(dir, `${workload}.json`);
  return {
    /** Records the leader of a group that has just started. */
    record(pid: number): void {
      try {
        mkdirSync(dir, { recursive: true });
        writeFileSync(path, JSON.stringify({ pid, startedTicks: startOf(pid) }));
      } catch {
        // Without the file, the next agent cannot clean up, but that is no reason to keep the workload from running.
      }
    },
    /** Deletes the record. Call it when the group has exited. */
    forget(): void {
      rmSync(path, { force: true });
    },
    /** Kills the recorded group and deletes the record. Returns true if the group was still running. */
    killOrphans(): boolean {
      const recorded = readPidFile(path);
      rmSync(path, { force: true });
      if (recorded === null) return false;
      const started = startOf(recorded.pid);
      const isIdReused = started !== null && started !== recorded.startedTicks;
      return !isIdReused && isGroupRunning(recorded.pid) && sendSignal(recorded.pid, 'SIGKILL', true);
    },
  };
}

const startOf = (pid: number): number | null =>
  HAS_PROC ? (processStat(pid)?.startedTicks ?? null) : startTimeFromPs(pid);

function readPidFile(path: string): { pid: number; startedTicks: number | null } | null {
  try {
    const { pid, startedTicks } = JSON.parse(readFileSync(path, 'utf8')) as { pid?: unknown; startedTicks?: unknown };
    // For kill(2), group 0 means the agent's own group, and group 1 means all processes.
    if (!Number.isSafeInteger(pid) || (pid as number) < 2) return null;
    return { pid: pid as number, startedTicks: typeof startedTicks === 'number' ? startedTicks : null };
  } catch {
    return null;
  }
}
