/**
 * Stops unbuffered Python between two writes, before CRIU freezes the task at a moment of its own choosing: see
 * core/tasks/suspend/pipe-writes.ts.
 */
import { readlinkSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ancestorsOf } from '@synkti/core/stop/process-tree';
import type { Processes } from '@synkti/core/stop/state';
import {
  canStop,
  longWriteBytes,
  mayBeUnbuffered,
  mayHaveLostBytes,
  type ThreadSample,
} from '@synkti/core/tasks/suspend/pipe-writes';
import { SECOND_MS } from '@synkti/core/units';
import { listProcFolder, parseStat, readProcFile, sendSignal } from '../../drivers/process-group.ts';
import { orEmpty } from './inspect.ts';
import { Obstacle } from './open-files.ts';

const POLL_MS = 10;
const MAX_WAIT_MS = SECOND_MS;
const MAX_STOP_MS = 10 * SECOND_MS;
const USER_TICKS_FIELD = 11;
const WRITING =
  'unbuffered Python is writing into a pipe, and an image would lose a part of that output. Run Python without -u and PYTHONUNBUFFERED';

/** The program must not go on, because its result could be wrong. */
export class LostOutput extends Error {
  constructor() {
    super(
      'the agent ended the program, because an image may have cut off piped output of unbuffered Python. Run Python without -u and PYTHONUNBUFFERED',
    );
  }
}

type Threads = ReadonlyMap<string, ThreadSample>;

/** Returns the descriptors through which a process could lose output. Only Python's standard streams are unbuffered. */
function endangeredPipes(pid: number): number[] {
  if (!/^(python|pypy)/.test(basename(orEmpty(() => readlinkSync(`/proc/${pid}/exe`))))) return [];
  if (!mayBeUnbuffered(readProcFile(pid, 'cmdline').split('\0'), readProcFile(pid, 'environ').split('\0'))) return [];
  return [1, 2].filter((fd) => {
    try {
      return !statSync(`/proc/${pid}/fd/${fd}`).isFile() && readlinkSync(`/proc/${pid}/fd/${fd}`) !== '/dev/null';
    } catch {
      return false;
    }
  });
}

function sampleThreads(pid: number, pipes: readonly number[]): Threads {
  const sample = (thread: string): ThreadSample => {
    const read = (name: string): string => readProcFile(pid, `task/${thread}/${name}`);
    const [stat, status, io] = [read('stat'), read('status'), read('io')];
    const count = (text: string, name: string): number =>
      Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(text)?.[1]);
    const call = read('syscall');
    const isRunning = call.startsWith('running');
    // This comes last, so that a stop follows it as closely as possible.
    const stack = isRunning ? read('stack') : '';
    return {
      isRunning,
      waitsForCpuInWrite: stack.includes('sys_write'),
      longWriteBytes: longWriteBytes(call, process.arch, pipes),
      userTicks: Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[USER_TICKS_FIELD]),
      sleeps: count(status, 'voluntary_ctxt_switches'),
      writes: count(io, 'syscw'),
      writtenBytes: count(io, 'wchar'),
    };
  };
  // The main thread, which usually writes, comes last for the same reason.
  const threads = pipes.length === 0 ? [] : listProcFolder(pid, 'task').reverse();
  return new Map(threads.map((thread) => [thread, sample(thread)]));
}

const hasLongWrite = (threads: Threads): boolean => [...threads.values()].some((one) => one.longWriteBytes > 0);

/** True if one of the processes is unbuffered Python in a long write to a pipe, which a stop would cut off. */
export const isAnyInLongWrite = (pids: readonly number[]): boolean =>
  pids.some((pid) => hasLongWrite(sampleThreads(pid, endangeredPipes(pid))));

/** Throws `Obstacle` if one of the processes is in a long write that a stop would cut off. */
export function rejectLongWrites(pids: readonly number[]): void {
  if (isAnyInLongWrite(pids)) throw new Obstacle(WRITING);
}

/**
 * Stops the processes that could lose output, and those above them, which would otherwise notice a stopped child.
 * The caller must continue them, also after an error.
 *
 * @param running the processes that the task has not stopped itself
 * @returns their IDs, with children before their parents
 * @throws Obstacle or LostOutput
 */
export async function pausePipeWriters(running: Processes): Promise<number[]> {
  const writers = running.filter(({ pid }) => endangeredPipes(pid).length > 0);
  const depthOf = (member: Processes[number]): number => ancestorsOf(running, [member]).length;
  const pids = [...new Set([...ancestorsOf(running, writers), ...writers])]
    .sort((a, b) => depthOf(a) - depthOf(b))
    .map(({ pid }) => pid);
  for (const pid of pids) await pauseBetweenWrites(pid, endangeredPipes(pid));
  return pids.reverse();
}

/** Stops a process at a moment when it is not writing to these pipes. @throws Obstacle or LostOutput */
async function pauseBetweenWrites(pid: number, pipes: readonly number[]): Promise<void> {
  const first = sampleThreads(pid, pipes);
  let last = first;
  const untilMs = performance.now() + MAX_WAIT_MS;
  while (![...last].every(([thread, now]) => canStop(first.get(thread), now))) {
    if (hasLongWrite(last) || performance.now() > untilMs) throw new Obstacle(WRITING);
    await sleep(POLL_MS);
    last = sampleThreads(pid, pipes);
  }
  sendSignal(pid, 'SIGSTOP', false);
  const isActive = (thread: string): boolean =>
    /[RSD]/.test(parseStat(readProcFile(pid, `task/${thread}/stat`))?.state ?? '');
  // A second SIGSTOP would stay pending, and make CRIU fail. The limit is for a task that has continued the process.
  const stoppedByMs = performance.now() + MAX_STOP_MS;
  while (listProcFolder(pid, 'task').some(isActive) && performance.now() < stoppedByMs) await sleep(1);
  for (const [thread, stopped] of sampleThreads(pid, pipes)) {
    if (mayHaveLostBytes(last.get(thread), stopped)) throw new LostOutput();
  }
}
