/** Finds the open files and folders of a task that a move would disturb: see core/tasks/suspend/open-files.ts. */
import { constants, readlinkSync, statfsSync, statSync } from 'node:fs';
import type { LiveProcess, Processes } from '@synkti/core/stop/state';
import type { FileIdentity, ListedFolder } from '@synkti/core/tasks/suspend/facts';
import {
  HEADER_BYTES,
  isHdf5,
  isSqlite,
  listingState,
  remembersFolders,
  whyUnsavable,
} from '@synkti/core/tasks/suspend/open-files';
import { printable } from '@synkti/core/text/printable';
import { listProcFolder, readProcFile } from '../../drivers/process-group.ts';
import { readRegularFile } from '../files/open-folder.ts';
import { capture } from './command.ts';
import { type Sandbox, VISIBLE_HOME } from './sandbox.ts';

const XFS_MAGIC = 0x58465342;
const MAX_SHOWN_PATH = 80;

/** The task is doing something that an image cannot hold, but which may be over soon. */
export class Obstacle extends Error {}

/** What a restore must check. */
interface OpenFiles {
  readonly listedFolders: ListedFolder[];
  readonly hdf5Files: FileIdentity[];
}

const shortPath = (path: string): string => printable(path.slice(-MAX_SHOWN_PATH));

/** @throws Obstacle */
export async function checkOpenFiles(processes: Processes, user: number | null): Promise<OpenFiles> {
  const found: OpenFiles = { listedFolders: [], hdf5Files: [] };
  for (const owner of processes) {
    for (const fd of listProcFolder(owner.pid, 'fd')) {
      await checkDescriptor(owner, fd, user, found).catch((error: NodeJS.ErrnoException) => {
        // The descriptor has just been closed, or its process has ended.
        if (error.code !== 'ENOENT' && error.code !== 'ESRCH') throw error;
      });
    }
  }
  return found;
}

async function checkDescriptor(
  { pid, name }: LiveProcess,
  fd: string,
  user: number | null,
  found: OpenFiles,
): Promise<void> {
  const link = `/proc/${pid}/fd/${fd}`;
  const [stats, path] = [statSync(link, { bigint: true }), readlinkSync(link)];
  const info = readProcFile(pid, `fdinfo/${fd}`);
  const [, position = '0', flags = '0'] = /^pos:\s*(\d+)\nflags:\s*(\d+)/.exec(info) ?? [];
  const problem = whyUnsavable(path, info);
  if (problem !== null) throw new Obstacle(`${printable(name)} ${problem}`);
  if (stats.isFile()) {
    const header = await readHeader(pid, path, user);
    if (isHdf5(header)) found.hdf5Files.push({ path, id: `${stats.dev}:${stats.ino}` });
    if ((Number.parseInt(flags, 8) & constants.O_RDWR) !== 0 && isSqlite(header)) {
      throw new Obstacle(
        `SQLite could lose writes to ${shortPath(path)} after a move. Close the database between writes, or open it read-only`,
      );
    }
  }
  if (!stats.isDirectory() || stats.nlink === 0n) return;
  if (remembersFolders(name)) {
    throw new Obstacle(
      `${name} is walking through directories, and would lose its way after a move. Let it finish first, for example by writing its output to a file`,
    );
  }
  const state = listingState({ position, bytes: Number(stats.size), isOnXfs: statfsSync(link).type === XFS_MAGIC });
  if (state === 'unsafe') {
    throw new Obstacle(
      `the program is in the middle of listing ${shortPath(path)}, whose order changes in a move. Read the whole list first`,
    );
  }
  if (state !== 'safe') found.listedFolders.push({ path, ...state });
}

/** Returns '' for a file that the task could not open by this path. */
const readHeader = (pid: number, path: string, user: number | null): Promise<string> =>
  readRegularFile(path, HEADER_BYTES, { root: `/proc/${pid}/root`, user }).then(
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

/** The argument has one text on each line. `find` fails in a folder that the task has closed, and `grep` without a match. */
const IDENTITIES_SCRIPT = `find ${VISIBLE_HOME}/work ${VISIBLE_HOME}/data /tmp /var/tmp /dev/shm -type f \\
  -printf '%D:%i %p\\0' 2>/dev/null | grep -zF "$1" || true`;

/** Rejects if HDF5 would take a file in this sandbox for another one that the program has open. */
export async function checkHdf5Files(
  sandbox: Sandbox,
  files: readonly FileIdentity[],
  user: number | null,
): Promise<void> {
  if (files.length === 0) return;
  const output = await capture(sandbox.enter(IDENTITIES_SCRIPT, [files.map(({ id }) => `${id} `).join('\n')], []));
  for (const line of Buffer.from(output, 'latin1').toString().split('\0')) {
    const [, id, path = ''] = /^(\S+) (.*)$/s.exec(line) ?? [];
    const other = files.find((file) => file.id === id && file.path !== path);
    if (other !== undefined && isHdf5(await readHeader(sandbox.firstPid, path, user))) {
      throw new Error(
        `HDF5 would take ${shortPath(path)} for the open file ${shortPath(other.path)}, whose inode it has on this node`,
      );
    }
  }
}
