import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';

/**
 * Environment variable of every process of a node: `<runId>/<instance id>`. The emulator uses it to find and stop
 * processes. Programs that create a new environment for child processes should include it.
 */
export const MACHINE_MARK = 'EMULATOR_MACHINE';

/** What processes use. */
export interface ProcessUsage {
  readonly processes: number;
  /** Resident memory. Shared pages count in each process. */
  readonly rssBytes: number;
  /** Proportional memory. A page that n processes share counts 1/n in each. */
  readonly pssBytes: number;
  /** User and system time. */
  readonly cpuMs: number;
}

/** USER_HZ, the unit of /proc/<pid>/stat: 100 on every Linux that Node.js supports. */
const TICKS_PER_SECOND = 100;
export const HAS_PROC = existsSync('/proc/self/stat');

interface ProcessEntry {
  readonly pid: number;
  readonly parent: number;
  readonly isMarked: boolean;
}

/**
 * Finds the processes of a machine by an environment variable, which child processes inherit. This includes
 * orphans and processes in other process groups. Also finds the descendants of these processes. A working directory is
 * not reliable, because the user's own shell may use the same one. `mark` is `NAME=value`.
 *
 * Returns the process IDs without this process.
 */
export async function findProcesses(mark: string, roots: readonly number[] = []): Promise<number[]> {
  return search(mark, roots);
}

/**
 * Call it before `roots` are killed. It returns their descendants if a later search could miss some, because macOS hides
 * the environment of its own programs, such as /bin/sh (`sysctl_procargsx` in XNU).
 */
export const hiddenProcesses = (mark: string, roots: readonly number[]): number[] =>
  HAS_PROC ? [] : search(mark, roots);

function search(mark: string, roots: readonly number[]): number[] {
  const table = HAS_PROC ? tableFromProc(mark) : tableFromPs(mark);
  if (table.length === 0) return [...roots];
  const found = new Set(table.filter(({ pid, isMarked }) => isMarked || roots.includes(pid)).map(({ pid }) => pid));
  for (let grown = true; grown;) {
    grown = false;
    for (const { pid, parent } of table) {
      if (!found.has(pid) && found.has(parent)) {
        found.add(pid);
        grown = true;
      }
    }
  }
  found.delete(process.pid);
  return [...found].sort((a, b) => a - b);
}

/** Sends SIGKILL to all processes of a machine until none remains. Returns those that still run after `rounds`. */
export async function killAll(mark: string, roots: readonly number[] = [], rounds = 100): Promise<number[]> {
  let left: number[] = [];
  for (let round = 0; round < rounds; round++) {
    left = await findProcesses(mark, round === 0 ? roots : []);
    if (HAS_PROC ? !left.some(isAlive) : left.length === 0) return [];
    for (const pid of left) signal(pid, 'SIGKILL');
    await new Promise((resolve) => setTimeout(resolve, Math.min(50, 2 * (round + 1))));
  }
  return left;
}

/** Sends a signal. Returns false when the process does not exist. A negative PID selects a process group. */
export function signal(pid: number, name: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, name);
  } catch {
    return false;
  }
}

/** Returns the memory and processor time of some processes. Processes that exited count 0. */
export async function usageOf(pids: readonly number[]): Promise<ProcessUsage> {
  const each = await Promise.all(pids.map(usageOfOne));
  const total = { processes: 0, rssBytes: 0, pssBytes: 0, cpuMs: 0 };
  for (const one of each) {
    if (one === null) continue;
    total.processes++;
    total.rssBytes += one.rssBytes;
    total.pssBytes += one.pssBytes;
    total.cpuMs += one.cpuMs;
  }
  return total;
}

async function usageOfOne(pid: number): Promise<Omit<ProcessUsage, 'processes'> | null> {
  // The kernel walks all pages of the process for this file, which must not block the emulator.
  const rollup = await readFile(`/proc/${pid}/smaps_rollup`, 'latin1').catch(() => '');
  const fields = statFields(read(`/proc/${pid}/stat`));
  if (fields === null) return null;
  const kib = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(rollup)?.[1] ?? 0);
  const ticks = Number(fields[11] ?? 0) + Number(fields[12] ?? 0);
  return { rssBytes: kib('Rss') * 1024, pssBytes: kib('Pss') * 1024, cpuMs: (ticks * 1000) / TICKS_PER_SECOND };
}

const tableFromProc = (mark: string): ProcessEntry[] =>
  readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map((pid) => ({
      pid: Number(pid),
      parent: Number(statFields(read(`/proc/${pid}/stat`))?.[1]),
      isMarked: read(`/proc/${pid}/environ`)?.split('\0').includes(mark) ?? false,
    }));

/** Leaves out zombies. On macOS, `-E` appends the environment to the command, and `-ww` prints all of it (ps(1)). */
function tableFromPs(mark: string): ProcessEntry[] {
  const columns = ['pid', 'ppid', 'stat', 'args'].flatMap((name) => ['-o', `${name}=`]);
  const { stdout } = spawnSync('ps', ['-A', '-E', '-ww', ...columns], { encoding: 'utf8', maxBuffer: 2 ** 28 });
  return [...(stdout ?? '').matchAll(/^ *(\d+) +(\d+) +[^Z ](.*)$/gm)].map(([, pid, parent, rest]) => ({
    pid: Number(pid),
    parent: Number(parent),
    isMarked: `${rest} `.includes(` ${mark} `),
  }));
}

/** A zombie process has exited, but its parent has not collected its status yet. */
function isAlive(pid: number): boolean {
  const state = statFields(read(`/proc/${pid}/stat`))?.[0];
  return state !== undefined && state !== 'Z' && state !== 'X';
}

/** Returns the fields of /proc/<pid>/stat after the process name, which may contain spaces and parentheses. */
function statFields(stat: string | null): string[] | null {
  return stat === null ? null : stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

/** A search reads two of these small files for each process, and the thread pool would cost more than the reads. */
function read(path: string): string | null {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return null;
  }
}
