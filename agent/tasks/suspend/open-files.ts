/** Finds the open files and folders of a task that a move would disturb: see core/tasks/suspend/open-files.ts. */
import { constants, readlinkSync, statfsSync, statSync } from 'node:fs';
import type { ListedFolder } from '../../../core/tasks/suspend/facts.js';
import { listingState, SQLITE_HEADER_BYTES, usesRollbackJournal } from '../../../core/tasks/suspend/open-files.js';
import { printable } from '../../../core/text/printable.js';
import { readProcFile } from '../../drivers/process-group.js';
import { readRegularFile } from '../files/open-folder.js';
import { capture } from './command.js';
import { descriptorsOf } from './inspect.js';
import type { Sandbox } from './sandbox.js';

const XFS_MAGIC = 0x58465342;
const MAX_SHOWN_PATH = 80;

/** The task is doing something that an image cannot hold, but which may be over soon. */
export class Obstacle extends Error {}

/** Returns the folders that a restore must check. @throws Obstacle */
export async function checkOpenFiles(pids: readonly number[], user: number | null): Promise<ListedFolder[]> {
  const folders: ListedFolder[] = [];
  for (const { pid, fd } of descriptorsOf(pids)) {
    try {
      folders.push(...(await checkDescriptor(pid, fd, user)));
    } catch (error) {
      // The descriptor has just been closed, or its process has ended.
      if (!['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
  }
  return folders;
}

async function checkDescriptor(pid: number, fd: string, user: number | null): Promise<ListedFolder[]> {
  const link = `/proc/${pid}/fd/${fd}`;
  const [stats, path] = [statSync(link), readlinkSync(link)];
  const [, position = '0', flags = '0'] = /^pos:\s*(\d+)\nflags:\s*(\d+)/.exec(readProcFile(pid, `fdinfo/${fd}`)) ?? [];
  const shown = printable(path.slice(-MAX_SHOWN_PATH));
  const isReadAndWritten = (Number.parseInt(flags, 8) & constants.O_RDWR) !== 0;
  if (stats.isFile() && isReadAndWritten && usesRollbackJournal(await readHeader(pid, path, user))) {
    throw new Obstacle(
      `SQLite could not write to ${shown} after a move. Use "PRAGMA journal_mode=WAL", or open it read-only`,
    );
  }
  if (!stats.isDirectory() || stats.nlink === 0) return [];
  const state = listingState({ position, bytes: stats.size, isOnXfs: statfsSync(link).type === XFS_MAGIC });
  if (state === 'unsafe') {
    throw new Obstacle(
      `the program is in the middle of listing ${shown}, whose order changes in a move. Read the whole list first`,
    );
  }
  return state === 'safe' ? [] : [{ path, ...state }];
}

/** Returns '' for a file that the task could not open by this path. */
const readHeader = (pid: number, path: string, user: number | null): Promise<string> =>
  readRegularFile(path, SQLITE_HEADER_BYTES, { root: `/proc/${pid}/root`, user }).then(
    (bytes) => bytes.toString('latin1'),
    () => '',
  );

const FOLDERS_SCRIPT = `while [ $# -gt 0 ]; do
  [ "$(stat -f -c %T "$1")" = xfs ] && [ "$(stat -c %s "$1")" -le "$2" ] || { echo "the listing of $1 cannot continue" >&2; exit 1; }
  shift 2
done`;

/** Rejects if the end of a listing would not be its end in this sandbox. */
export async function checkListedFolders(sandbox: Sandbox, folders: readonly ListedFolder[]): Promise<void> {
  const words = folders.flatMap(({ path, maxBytes }) => [path, String(maxBytes)]);
  if (words.length > 0) await capture(sandbox.enter(FOLDERS_SCRIPT, words, []));
}
