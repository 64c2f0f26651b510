/** Reads from /proc which files and pipes a task's processes have open. core/tasks/open-files.ts interprets them. */

import { constants, lstatSync, statSync } from 'node:fs';
import { isMpi, isShell } from '@synkti/core/stop/process-tree';
import type { OpenFile, OpenMode, TaskProcess } from '@synkti/core/tasks/open-files';
import { listProcFolder, processStat, readProcFile } from '../../drivers/process-group.ts';
import type { SignalTarget } from '../../drivers/program-signals.ts';
import { identityOf, toFileInfo } from '../files/file-info.ts';

/** The descriptors are read without yielding, so their number is limited. */
const MAX_DESCRIPTORS = 10_000;
/** A stop sends the signals of one round within this time, and one look serves them all. */
const ROUND_MS = 20;
/**
 * Matches the first and the last byte of the lock of a writing transaction: in an SQLite database, or in the index of its
 * write-ahead log. See https://www.sqlite.org/lockingv3.html and https://www.sqlite.org/walformat.html.
 */
const TRANSACTION_LOCK = /^lock:.* WRITE .* (107374182[45] 107374\d{4}|120 12\d)$/m;

function modeOf(fd: string, isReadable: boolean, bytes: bigint, info: string): OpenMode {
  if (fd === '2') return 'errors';
  if (bytes === 0n && /^lock:/m.test(info)) return 'lock';
  if ((Number.parseInt(/^flags:\s*(\d+)/m.exec(info)?.[1] ?? '0', 8) & constants.O_APPEND) !== 0) return 'append';
  if (!isReadable) return 'write';
  return BigInt(/^pos:\s*(\d+)/m.exec(info)?.[1] ?? 0) >= bytes ? 'stream' : 'update';
}

function activityOf(pid: number, state: string | undefined): TaskProcess['activity'] {
  if (state === 'R' || state === 'D') return 'runs';
  const call = readProcFile(pid, 'wchan');
  return call.includes('pipe_write') ? 'writes' : /pipe_(read|wait)/.test(call) ? 'reads' : 'sleeps';
}

/**
 * The link in /proc/<pid>/fd has the access mode of its descriptor as its permissions (proc(5)). Without /proc or the right to
 * read it, a process has no files.
 */
function readProcesses(pids: readonly number[]): TaskProcess[] {
  let count = 0;
  return pids.map((pid) => {
    const [files, outputs]: [OpenFile[], TaskProcess['outputs'][number][]] = [[], []];
    let input: TaskProcess['input'];
    for (const fd of listProcFolder(pid, 'fd')) {
      const link = `/proc/${pid}/fd/${fd}`;
      try {
        const access = ++count > MAX_DESCRIPTORS ? 0 : lstatSync(link).mode;
        if (fd !== '0' && (access & constants.S_IWUSR) === 0) continue;
        const stats = statSync(link, { bigint: true });
        const id = `${stats.dev}:${stats.ino}`;
        if (stats.isFIFO() || stats.isSocket()) {
          if (fd === '0') input = { id, isSocket: stats.isSocket() };
          else outputs.push({ id, fd: Number(fd) });
        }
        if (fd === '0' || !stats.isFile()) continue;
        const info = readProcFile(pid, `fdinfo/${fd}`);
        const mode = modeOf(fd, (access & constants.S_IRUSR) !== 0, stats.size, info);
        const identity = identityOf(toFileInfo(link, stats));
        files.push({ inode: stats.ino, identity, mode, isInTransaction: TRANSACTION_LOCK.test(info) });
      } catch {
        // The process has closed the descriptor.
      }
    }
    const command = readProcFile(pid, 'cmdline').split('\0');
    const name = readProcFile(pid, 'comm').trim();
    const kind = isShell(command) || name === 'tee' || name === 'cat' ? 'relay' : isMpi(command) ? 'mpi' : 'program';
    const { parent = 0, state } = processStat(pid) ?? {};
    return { pid, parent, name, kind, activity: activityOf(pid, state), ...(input && { input }), outputs, files };
  });
}

/**
 * Returns a function that lists the processes with their files, and the target through which all signals must go.
 *
 * The last save of a drain follows the program's exit, when no file is open any more. So a process that was told to stop
 * counts with the files that it had open at the last signal that it lived to see, unless that came before `sinceMs`.
 */
export function watchOpenFiles(target: SignalTarget, listProcesses: () => readonly number[]) {
  const atSignal = new Map<number, { readonly process: TaskProcess; readonly atMs: number }>();
  let readMs = Number.NEGATIVE_INFINITY;
  function remember(): void {
    if (performance.now() - readMs < ROUND_MS) return;
    const atMs = Date.now();
    for (const process of readProcesses(target.list().map(({ pid }) => pid)))
      atSignal.set(process.pid, { process, atMs });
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
  function processes(sinceMs = 0): TaskProcess[] {
    const signaled = [...atSignal.values()].flatMap(({ process, atMs }) => (atMs > sinceMs ? process : []));
    return [...new Map([...signaled, ...readProcesses(listProcesses())].map((one) => [one.pid, one])).values()];
  }
  return { target: watched, processes };
}
