/** Explains a task's failure on a disk that is too small for it or has filled up, and decides who is to blame. */

import { execFile } from 'node:child_process';
import { messageOf } from '@synkti/core/text/error-message';
import { showBytes } from '@synkti/core/text/format';
import { MIB, MINUTE_MS } from '@synkti/core/units';
import { readTail } from '../../drivers/log-file.ts';
import { isDiskFullError, readDiskSpace } from '../files/disk-space.ts';
import { DownloadFailed, SetupFailed } from '../inputs/workdir.ts';
import { type Program, type ProgramExit, TEMPORARY_FOLDER } from '../program/program.ts';
import { runningDir } from '../program/stable-paths.ts';
import { InputsChanged } from './data-changes.ts';
import { type ExecutionFolders, executionsDir } from './execution-folders.ts';
import type { ExecutionContext } from './execution-options.ts';
import { StartFailed } from './pending-container.ts';

interface DiskUse extends Pick<ExecutionContext, 'stateDir' | 'spec' | 'note'> {
  readonly folders: Pick<ExecutionFolders, 'root' | 'home' | 'logPath'>;
  /** The task's own user, or null if it has none. */
  readonly user: number | null;
  readonly dataBytes: number;
  /** The free space when the program started. */
  readonly freeBytesAtStart: number;
}

/**
 * A disk counts as full with less free space than both of these, because writes fail a little before the last block.
 */
const FULL_BYTES = 16 * MIB;
const FULL_FRACTION = 0.01;

const GIB = 1_024 * MIB;

export class OversizedData extends Error {}

/**
 * Throws if data and a checkpoint would not fit even if their task had the node to itself. Otherwise, the full disk
 * would count as a problem of the node, and one node after the other would download them again. To find that out, it
 * may evict cached folders and images.
 */
export async function refuseOversizedData(
  dataBytes: number,
  { stateDir, cache, spec }: Pick<ExecutionContext, 'stateDir' | 'cache' | 'spec'>,
  checkpointBytes = 0,
): Promise<void> {
  const bytes = dataBytes + checkpointBytes;
  if (bytes <= cache.mostFreeBytes()) return;
  // An agent that has restarted never saw the empty disk. So it deletes unused images, and counts the files of all tasks
  // as free. An estimate that was too low would fail a task that only has to wait.
  if (bytes <= (await readDiskSpace(stateDir)).bytes) await cache.freeUpSpace(bytes);
  const usedBytes = await diskUsage([stateDir]);
  const space = await readDiskSpace(stateDir);
  const room = Math.max(cache.mostFreeBytes(), Math.min(space.bytes, space.freeBytes + usedBytes));
  if (bytes <= room) return;
  const neededGiB = Math.ceil(bytes / GIB);
  const subject =
    checkpointBytes === 0
      ? 'the data has'
      : dataBytes === 0
        ? 'the checkpoint has'
        : 'the data and the checkpoint have';
  // A new task cannot continue an image.
  const continuation = checkpointBytes === 0 || spec.suspend === true ? '' : `--continue ${spec.id} and `;
  const fix =
    (spec.diskGiB ?? 0) < neededGiB
      ? `Submit the task with ${continuation}--disk ${neededGiB}GiB, or with more if it writes large files`
      : 'That is less than --disk has reserved. Make sure that the AMI grows its file system to the size of the volume';
  throw new OversizedData(
    `${subject} ${showBytes(bytes)}, but the disk of the node has room for ${showBytes(room)}. ${fix}`,
  );
}

/**
 * Describes an execution whose program never started. Data that is too large makes the failure permanent, and a full
 * disk counts as the node's problem.
 */
export function failedStart(error: unknown, isNodeProblem: boolean): ProgramExit {
  const exit = { exitCode: null, signal: null, problem: messageOf(error) };
  if (error instanceof OversizedData) return { ...exit, isPermanent: true, cause: 'out of disk' };
  if (error instanceof InputsChanged) return { ...exit, isPermanent: true };
  if (error instanceof DownloadFailed) return { ...exit, isNodeProblem, isOfSetup: true, cause: 'download failed' };
  if (error instanceof SetupFailed) return { ...exit, isNodeProblem, isOfSetup: true, installer: error.installer };
  if (error instanceof StartFailed && error.missingProgram)
    return { ...exit, isNodeProblem, missingProgram: error.missingProgram };
  if (!isDiskFullError(error)) return { ...exit, isNodeProblem };
  return { ...exit, problem: `${exit.problem}. Reserve room with --disk`, isNodeProblem: true };
}

async function isFull(folder: string): Promise<boolean> {
  const space = await readDiskSpace(folder).catch(() => null);
  return space !== null && space.freeBytes < Math.min(FULL_BYTES, space.bytes * FULL_FRACTION);
}

/**
 * Names a full disk as the cause of a failure, because the program could not write that into its log. The task is to
 * blame if its files account for most of the space that was used up while it ran, and outweigh those of other tasks.
 * It is never to blame for room that it has reserved, or a neighbor without a reservation could use up its retries. A
 * program that exits with 0 on a full disk has failed too, because many programs ignore a failed write.
 */
export async function withDiskProblem(
  exit: ProgramExit,
  use: DiskUse,
  removed?: Program['removed'],
): Promise<ProgramExit> {
  const { stateDir, folders, user, spec, dataBytes } = use;
  if (exit.problem !== null) return exit;
  if (!(await isFull(stateDir))) return noteLoggedDiskError(exit, use);
  // The files of the task's own container are in none of the folders below, so they would count against the node.
  await removed;
  if (exit.exitCode !== 0 && !(await isFull(stateDir))) return noteLoggedDiskError(exit, use);
  const folderBytes = await diskUsage([...new Set([folders.root, folders.home])]);
  const otherBytes = (await diskUsage([executionsDir(stateDir), runningDir(stateDir)])) - folderBytes;
  const ownBytes = folderBytes + (user === null ? 0 : await diskUsage([TEMPORARY_FOLDER], ['-user', String(user)]));
  const reservedBytes = (spec.diskGiB ?? 0) * GIB;
  // The disk of a rehearsal can be smaller than the reservation.
  const isReserved = ownBytes + dataBytes < reservedBytes && reservedBytes <= (await readDiskSpace(stateDir)).bytes;
  const isOwnFault = !isReserved && ownBytes >= otherBytes && 2 * ownBytes >= use.freeBytesAtStart;
  const problem = isOwnFault
    ? `the task filled the disk of the node with ${showBytes(ownBytes)}. Submit it with a --disk of more than ${Math.ceil((ownBytes + dataBytes) / GIB)}GiB`
    : `the disk of the node is full, although this task uses only ${showBytes(ownBytes)} of it. Tasks that write much should reserve room with --disk`;
  const failed = { ...exit, exitCode: exit.exitCode === 0 ? null : exit.exitCode, problem, isNodeProblem: !isOwnFault };
  return isOwnFault ? { ...failed, cause: 'out of disk' } : failed;
}

/**
 * How many lines at the end of the log are searched. An earlier message did not end the program, so it is not the
 * cause.
 */
const LAST_LINES = 2;

/**
 * Adds a note if a failed program's log ends with "no space left on device", and returns the exit unchanged. A program
 * that deletes its temporary files as it fails leaves no full disk behind. But the message can also be about another
 * file system, such as /dev/shm, so the failure counts like any other.
 */
async function noteLoggedDiskError(exit: ProgramExit, { folders, spec, note }: DiskUse): Promise<ProgramExit> {
  if (exit.exitCode === 0) return exit;
  const { tail } = await readTail(folders.logPath);
  if (/no space left on device/i.test(tail.trimEnd().split('\n').slice(-LAST_LINES).join('\n'))) {
    const fix =
      spec.diskGiB === undefined ? 'reserve room with --disk' : `use a --disk of more than ${spec.diskGiB}GiB`;
    note(
      `The program ran out of space, although the disk of the node has room now. If it deleted its files as it failed, ${fix}.`,
    );
  }
  return exit;
}

/** Adds up the blocks of the files below some folders that match the tests of find(1). Hard links count once. */
function diskUsage(folders: readonly string[], tests: readonly string[] = []): Promise<number> {
  const script = `find "$@" -type f -exec ls -diksq {} + 2>/dev/null | awk '!seen[$1]++ { s += $2 } END { printf "%.0f", s }'`;
  return new Promise((resolve) => {
    const args = ['-c', script, 'sh', ...folders, ...tests];
    execFile('sh', args, { cwd: '/', timeout: MINUTE_MS }, (_, kibibytes) => resolve(Number(kibibytes) * 1_024));
  });
}
