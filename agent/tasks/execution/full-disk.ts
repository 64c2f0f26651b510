/** Explains a task's failure on a disk that filled up while it ran, and decides who is to blame. */
import { execFile } from 'node:child_process';
import { showBytes } from '../../../core/text/format.js';
import { MIB, MINUTE_MS } from '../../../core/units.js';
import { readDiskSpace } from '../files/disk-space.js';
import { type Program, type ProgramExit, TEMPORARY_FOLDER } from '../program/program.js';
import { runningDir } from '../program/stable-paths.js';
import { type ExecutionFolders, executionsDir } from './execution-folders.js';

interface DiskUse {
  readonly stateDir: string;
  readonly folders: Pick<ExecutionFolders, 'root' | 'home'>;
  /** The task's own user, or null if it has none. */
  readonly user: number | null;
  /** The free space when the program started. */
  readonly freeBytesAtStart: number;
}

/** A file system refuses writes a little before its last block is used. */
const FULL_BYTES = 16 * MIB;
const FULL_FRACTION = 0.01;

async function isFull(folder: string): Promise<boolean> {
  const space = await readDiskSpace(folder).catch(() => null);
  return space !== null && space.freeBytes < Math.min(FULL_BYTES, space.bytes * FULL_FRACTION);
}

/**
 * Names a full disk as the cause of a failure, because the program could not write that into its log. The task is to
 * blame if its files account for most of the space that was used up while it ran, and outweigh those of other tasks.
 */
export async function withDiskProblem(
  exit: ProgramExit,
  use: DiskUse,
  removed?: Program['removed'],
): Promise<ProgramExit> {
  if (exit.exitCode === 0 || exit.problem !== null) return exit;
  const { stateDir, folders, user } = use;
  if (!(await isFull(stateDir))) return exit;
  // The files of the task's own container are in none of the folders below, so they would count against the node.
  await removed;
  if (!(await isFull(stateDir))) return exit;
  const folderBytes = await diskUsage([...new Set([folders.root, folders.home])]);
  const otherBytes = (await diskUsage([executionsDir(stateDir), runningDir(stateDir)])) - folderBytes;
  const ownBytes = folderBytes + (user === null ? 0 : await diskUsage([TEMPORARY_FOLDER], ['-user', String(user)]));
  const isOwnFault = ownBytes >= otherBytes && 2 * ownBytes >= use.freeBytesAtStart;
  const problem = isOwnFault
    ? `the task filled the disk of the node with ${showBytes(ownBytes)}. Raise machine.rootVolumeSize`
    : `the disk of the node is full, although this task uses only ${showBytes(ownBytes)} of it`;
  return { ...exit, problem, isNodeProblem: !isOwnFault };
}

/** Adds up the blocks of the files below some folders that match the tests of find(1). Hard links count once. */
function diskUsage(folders: readonly string[], tests: readonly string[] = []): Promise<number> {
  const script = `find "$@" -type f -exec ls -diksq {} + 2>/dev/null | awk '!seen[$1]++ { s += $2 } END { printf "%.0f", s }'`;
  return new Promise((resolve) => {
    const args = ['-c', script, 'sh', ...folders, ...tests];
    execFile('sh', args, { cwd: '/', timeout: MINUTE_MS }, (_, kibibytes) => resolve(Number(kibibytes) * 1_024));
  });
}
