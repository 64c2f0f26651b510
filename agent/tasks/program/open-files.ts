/**
 * Finds the files that a task has open for writing. In a checkpoint without a marker, such a file is probably half
 * written, and a program such as `make` takes it for a finished one.
 */
import { constants, lstatSync, statSync } from 'node:fs';
import { listProcFolder } from '../../drivers/process-group.js';
import type { SignalTarget } from '../../drivers/program-signals.js';
import { identityOf, toFileInfo } from '../files/file-info.js';

/** The descriptors are read without yielding, so their number is limited. */
const MAX_DESCRIPTORS = 10_000;
/** A stop sends the signals of one round within this time, and one look serves them all. */
const ROUND_MS = 20;

/**
 * Returns the identities of the files, by the ID of the process. The link in /proc/<pid>/fd has the access mode of its
 * descriptor as its permissions (proc(5)). Without /proc or the right to read it, the lists are empty.
 */
function readOpenFiles(pids: readonly number[]): Map<number, string[]> {
  let count = 0;
  function identify(link: string): string[] {
    try {
      if (++count > MAX_DESCRIPTORS || (lstatSync(link).mode & constants.S_IWUSR) === 0) return [];
      const stats = statSync(link, { bigint: true });
      return stats.isFile() ? [identityOf(toFileInfo(link, stats))] : [];
    } catch {
      return [];
    }
  }
  return new Map(
    pids.map((pid) => [pid, listProcFolder(pid, 'fd').flatMap((fd) => identify(`/proc/${pid}/fd/${fd}`))]),
  );
}

/**
 * Returns a function that lists the identities of the open files, and the target through which all signals must go.
 *
 * The last save of a drain follows the program's exit, when no file is open any more. So a process that was told to stop
 * counts with the files that it had open at the last signal that it lived to see.
 */
export function watchOpenFiles(target: SignalTarget, listProcesses: () => readonly number[]) {
  const atSignal = new Map<number, readonly string[]>();
  let readMs = Number.NEGATIVE_INFINITY;
  function remember(): void {
    if (performance.now() - readMs < ROUND_MS) return;
    for (const [pid, files] of readOpenFiles(target.list().map((member) => member.pid))) atSignal.set(pid, files);
    readMs = performance.now();
  }
  const watched: SignalTarget = {
    ...target,
    send(pid, signal) {
      if (signal !== 'SIGSTOP' && signal !== 'SIGCONT') remember();
      return target.send(pid, signal);
    },
    kill() {
      remember();
      target.kill();
    },
  };
  const openFiles = (): ReadonlySet<string> =>
    new Set([...new Map([...atSignal, ...readOpenFiles(listProcesses())]).values()].flat());
  return { target: watched, openFiles };
}
