/**
 * Measures the memory and the CPU time of a task's processes, by sampling /proc. Tasks have no control group of their
 * own unless they are containers, and Node.js does not return the resource usage of a child that it reaps.
 *
 * Linux closes two gaps between samples: it keeps the peak memory of each process, and it adds the CPU time of a child
 * to the parent that waits for it. What the processes do after the last sample is missed.
 */
import type { Usage } from '@synkti/core/tasks/queue/task';
import { SECOND_MS } from '@synkti/core/units';
import { type ProcessStat, processIds, processStat, readProcFile } from '../../drivers/process-group.ts';

/** Takes a sample, and returns the usage so far. Returns null if no process has been seen yet, as without /proc. */
export type UsageMeter = () => Usage | null;

/** The processes of a task at one moment, and the memory that Linux cannot take back from them. */
export interface MemorySample {
  readonly pids: readonly number[];
  readonly usedMiB: number;
  readonly largestMiB: number;
}

/** The part of /proc that a meter reads. */
export interface ProcessSource {
  /** All processes by their IDs. The table may be a moment old. */
  table(): ReadonlyMap<number, ProcessStat>;
  stat(pid: number): ProcessStat | null;
  status(pid: number): string;
}

/** Linux reports CPU time in hundredths of a second on all architectures that EC2 has. */
const TICK_MS = 10;
const MIN_INTERVAL_MS = 200;
const MAX_INTERVAL_MS = 5 * SECOND_MS;
/** The interval grows with the task's age, so that the unseen end is at most this share of a task. */
const INTERVAL_SHARE = 0.05;

/** Returns the time until the next sample of a task with this age. It grows with the age, within fixed bounds. */
export const sampleIntervalMs = (ageMs: number): number =>
  Math.min(MAX_INTERVAL_MS, Math.max(MIN_INTERVAL_MS, ageMs * INTERVAL_SHARE));

let lastTable = { atMs: Number.NEGATIVE_INFINITY, processes: new Map<number, ProcessStat>() };

const PROC: ProcessSource = {
  // All tasks share the table, so that a node with many of them does not read every process once for each.
  table() {
    if (performance.now() - lastTable.atMs < MIN_INTERVAL_MS) return lastTable.processes;
    const processes = new Map<number, ProcessStat>();
    for (const pid of processIds() ?? []) {
      const stat = processStat(pid);
      if (stat !== null) processes.set(pid, stat);
    }
    lastTable = { atMs: performance.now(), processes };
    return processes;
  },
  stat: processStat,
  status: (pid) => readProcFile(pid, 'status'),
};

/**
 * Returns a function that samples the memory and CPU time of a process, its process group, and all their descendants.
 *
 * @param limitMiB the memory limit that Linux enforces. A sum can exceed it only by counting shared pages twice.
 */
export function meterUsage(
  root: number,
  limitMiB = Number.POSITIVE_INFINITY,
  source = PROC,
  onSample?: (sample: MemorySample) => void,
): UsageMeter {
  const first = source.stat(root);
  let members = new Map(first === null ? [] : [[root, first]]);
  let departedTicks = 0;
  /** How far the last sum was below the highest one. */
  let missingTicks = 0;
  let usage: Usage | null = null;
  return () => {
    const before = members;
    members = findMembers(root, before, source);
    for (const [pid, stat] of before) {
      // The time of a process whose parent belongs to the task is now part of that parent's time.
      const hasLeft = members.get(pid)?.startedTicks !== stat.startedTicks;
      if (hasLeft && !before.has(stat.parent)) departedTicks += stat.cpuTicks;
    }
    if (members.size === 0) return usage;
    const ticks = [...members.values()].reduce((sum, { cpuTicks }) => sum + cpuTicks, departedTicks);
    // Linux drops the time of a child whose parent ignores SIGCHLD. If that stayed missing, later work would not show.
    // Time that is missing from only one sample belongs to a child that was reaped during it.
    const missing = Math.max(0, (usage?.cpuMs ?? 0) / TICK_MS - ticks);
    const lostTicks = Math.min(missing, missingTicks);
    departedTicks += lostTicks;
    missingTicks = missing - lostTicks;
    const pids = [...members.keys()];
    const statuses = pids.map(source.status);
    onSample?.({ pids, ...currentMemory(statuses) });
    const memoryMiB = Math.ceil(peakKiB(statuses) / 1_024);
    usage = {
      peakMemoryMiB: Math.max(usage?.peakMemoryMiB ?? 0, Math.min(limitMiB, memoryMiB)),
      cpuMs: Math.max(usage?.cpuMs ?? 0, ticks * TICK_MS),
    };
    return usage;
  };
}

function findMembers(
  root: number,
  known: ReadonlyMap<number, ProcessStat>,
  source: ProcessSource,
): Map<number, ProcessStat> {
  const table = source.table();
  const found = new Map(known);
  for (const [pid, stat] of table) if (stat.group === root && !found.has(pid)) found.set(pid, stat);
  const members = new Map<number, ProcessStat>();
  // Iterating over a map also visits the entries that are added on the way. Parents come before their children, so a
  // child that is reaped during the sample does not count twice.
  for (const [pid, { startedTicks }] of found) {
    const current = source.stat(pid);
    if (current?.startedTicks !== startedTicks) continue;
    members.set(pid, current);
    for (const [child, stat] of table) if (stat.parent === pid && !found.has(child)) found.set(child, stat);
  }
  return members;
}

const statusFieldKiB = (status: string, name: string): number =>
  Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(status)?.[1] ?? 0);

/**
 * Returns the memory that the processes use together, and that of the largest one. Mapped files do not count, because
 * Linux drops their pages before it ends a process.
 */
function currentMemory(statuses: readonly string[]): Omit<MemorySample, 'pids'> {
  let [own, shared, largest] = [0, 0, 0];
  for (const status of statuses) {
    const [anonymous, inShared] = [
      statusFieldKiB(status, 'RssAnon') + statusFieldKiB(status, 'VmSwap'),
      statusFieldKiB(status, 'RssShmem'),
    ];
    own += anonymous;
    shared = Math.max(shared, inShared);
    largest = Math.max(largest, anonymous + inShared);
  }
  return { usedMiB: Math.ceil((own + shared) / 1_024), largestMiB: Math.ceil(largest / 1_024) };
}

/**
 * Returns the memory that the processes hold together, or the peak of a single one if that is higher. Mapped files and
 * shared memory count only for the process with the most, because workers usually map the same libraries and data.
 */
function peakKiB(statuses: readonly string[]): number {
  let [own, mapped, highest] = [0, 0, 0];
  for (const status of statuses) {
    const kiB = (name: string): number => statusFieldKiB(status, name);
    own += kiB('RssAnon');
    mapped = Math.max(mapped, kiB('RssFile') + kiB('RssShmem'));
    highest = Math.max(highest, kiB('VmHWM'));
  }
  return Math.max(own + mapped, highest);
}
