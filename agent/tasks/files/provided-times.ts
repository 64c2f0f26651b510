/**
 * The modification times that a task's files had on the user's machine. Programs such as make tell from them which results
 * are outdated. None of the task's processes may be running while these functions change them.
 */
import { lstatSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { setTime } from './open-folder.ts';

/** Modification times in microseconds, by paths that are relative to the working folder. */
export type FileTimes = ReadonlyMap<string, number>;

/** The loop yields after this many files. Otherwise, a large folder would keep the agent from renewing its leases. */
const FILES_PER_TURN = 256;
/** The kernel stamps a file by a clock that lags by up to one tick. */
const CLOCK_LAG_US = 20_000;

/**
 * Calls `act` for each entry of `times` that exists. It skips those below a link, which a setup can leave in place of a
 * folder, and which the agent must not follow.
 */
async function forEachExisting(
  folder: string,
  times: FileTimes,
  act: (path: string, us: number, actualMs: number) => void,
) {
  const folders = new Map([['.', true]]);
  const stat = (path: string) =>
    isFolder(dirname(path)) ? lstatSync(join(folder, path), { bigint: true, throwIfNoEntry: false }) : undefined;
  function isFolder(path: string): boolean {
    if (!folders.has(path)) folders.set(path, stat(path)?.isDirectory() === true);
    return folders.get(path) === true;
  }
  let count = 0;
  for (const [path, us] of times) {
    if (++count % FILES_PER_TURN === 0) await nextTurn();
    const stats = stat(path);
    if (stats !== undefined) act(path, us, Number(stats.mtimeMs));
  }
}

/** Sets the modification times of these entries. It skips those that are missing or lie below a link. */
export const setTimes = (folder: string, times: FileTimes): Promise<void> =>
  forEachExisting(folder, times, (path, us) => setTime(join(folder, path), us));

/**
 * Returns the times without those of the files that a setup has rewritten or deleted.
 * @param setupTimes the times that the files had before the setup, which can be those of an earlier submission
 */
export async function withoutRewritten(folder: string, times: FileTimes, setupTimes: FileTimes): Promise<FileTimes> {
  const kept = new Map<string, number>();
  await forEachExisting(folder, times, (path, us, actualMs) => {
    if (Math.floor((setupTimes.get(path) ?? us) / 1_000) === actualMs) kept.set(path, us);
  });
  return kept;
}

/** Returns times in the same order that end just before the first one that a program can give to a file. */
export function shiftToJustBefore(times: FileTimes, nowUs: number): FileTimes {
  const newestFirst = [...new Set(times.values())].sort((a, b) => b - a);
  const ages = new Map(newestFirst.map((us, age) => [us, age]));
  return new Map([...times].map(([path, us]) => [path, nowUs - CLOCK_LAG_US - (ages.get(us) ?? 0)]));
}

/** Returns new times for the files in the node's future. Otherwise, all that the task writes would look outdated. */
export const correctFutureTimes = (times: FileTimes, nowUs: number): FileTimes =>
  shiftToJustBefore(new Map([...times].filter(([, us]) => us > nowUs - CLOCK_LAG_US)), nowUs);

/**
 * Returns for each folder the time of its newest file. With a new time, a folder that is a target would never be
 * outdated.
 */
export function folderTimes(times: FileTimes): FileTimes {
  const newest = new Map<string, number>();
  for (const [path, us] of times) {
    for (let at = dirname(path); at !== '.'; at = dirname(at)) newest.set(at, Math.max(us, newest.get(at) ?? 0));
  }
  return newest;
}
