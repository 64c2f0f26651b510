/**
 * Finds the files that a task has open for writing. In a checkpoint without a marker, such a file is probably half
 * written, and a program such as `make` takes it for a finished one.
 */

import { constants, lstatSync, statSync } from 'node:fs';
import { OPEN_MODES, type OpenMode } from '@synkti/core/tasks/unfinished-files';
import { listProcFolder, readProcFile } from '../../drivers/process-group.ts';
import type { SignalTarget } from '../../drivers/program-signals.ts';
import { identityOf, toFileInfo } from '../files/file-info.ts';

/** The descriptors are read without yielding, so their number is limited. */
const MAX_DESCRIPTORS = 10_000;
/** A stop sends the signals of one round within this time, and one look serves them all. */
const ROUND_MS = 20;

/** The mode of each open file, by its identity. */
export type OpenFiles = ReadonlyMap<string, OpenMode>;
type OpenFile = readonly [identity: string, mode: OpenMode];

/**
 * Returns the files by the ID of the process. The link in /proc/<pid>/fd has the access mode of its descriptor as its
 * permissions (proc(5)). Without /proc or the right to read it, the lists are empty.
 */
function readOpenFiles(pids: readonly number[]): Map<number, OpenFile[]> {
  let count = 0;
  function identify(pid: number, fd: string): OpenFile[] {
    const link = `/proc/${pid}/fd/${fd}`;
    try {
      const access = ++count > MAX_DESCRIPTORS ? 0 : lstatSync(link).mode;
      const stats = (access & constants.S_IWUSR) === 0 ? null : statSync(link, { bigint: true });
      if (!stats?.isFile()) return [];
      const flags = Number.parseInt(/^flags:\s*(\d+)/m.exec(readProcFile(pid, `fdinfo/${fd}`))?.[1] ?? '0', 8);
      const mode =
        (flags & constants.O_APPEND) !== 0 ? 'append' : (access & constants.S_IRUSR) !== 0 ? 'update' : 'write';
      return [[identityOf(toFileInfo(link, stats)), fd === '2' ? 'errors' : mode]];
    } catch {
      return [];
    }
  }
  return new Map(pids.map((pid) => [pid, listProcFolder(pid, 'fd').flatMap((fd) => identify(pid, fd))]));
}

/**
 * Returns a function that lists the open files, and the target through which all signals must go.
 *
 * The last save of a drain follows the program's exit, when no file is open any more. So a process that was told to stop
 * counts with the files that it had open at the last signal that it lived to see.
 */
export function watchOpenFiles(target: SignalTarget, listProcesses: () => readonly number[]) {
  const atSignal = new Map<number, readonly OpenFile[]>();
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
  function openFiles(): OpenFiles {
    const all = [...new Map([...atSignal, ...readOpenFiles(listProcesses())]).values()].flat();
    // If a file is open in several ways, the most harmless one counts.
    return new Map(all.sort(([, a], [, b]) => OPEN_MODES.indexOf(b) - OPEN_MODES.indexOf(a)));
  }
  return { target: watched, openFiles };
}
