/**
 * The modification times that a task's files had on the user's machine. Programs such as make tell from them which results
 * are outdated. None of the task's processes may be running while these functions change them.
 */
import { lstatSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { setTime } from './open-folder.js';

/** Times in microseconds, by paths that are relative to the working folder. */
export type Times = ReadonlyMap<string, number>;

/** Without a turn of the event loop after this many files, a large folder would keep the agent from renewing its leases. */
const FILES_PER_TURN = 256;
/** The kernel stamps a file by a clock that lags by up to one tick. */
const CLOCK_LAG_US = 20_000;

/** Visits the entries that exist. A setup can leave a link in place of a folder, which the agent must not follow. */
async function visit(folder: string, times: Times, act: (path: string, us: number, actualMs: number) => void) {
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

export const setTimes = (folder: string, times: Times): Promise<void> =>
  visit(folder, times, (path, us) => setTime(join(folder, path), us));

/**
 * Leaves out the files that a setup has rewritten or deleted.
 * @param ofSetup the times that the setup has found, which can be those of an earlier submission
 */
export async function withoutRewritten(folder: string, times: Times, ofSetup: Times): Promise<Times> {
  const kept = new Map<string, number>();
  await visit(folder, times, (path, us, actualMs) => {
    if (Math.floor((ofSetup.get(path) ?? us) / 1_000) === actualMs) kept.set(path, us);
  });
  return kept;
}

/** Returns times in the same order that end just before the first one that a program can give to a file. */
export function justBefore(times: Times, nowUs: number): Times {
  const newestFirst = [...new Set(times.values())].sort((a, b) => b - a);
  const ages = new Map(newestFirst.map((us, age) => [us, age]));
  return new Map([...times].map(([path, us]) => [path, nowUs - CLOCK_LAG_US - (ages.get(us) ?? 0)]));
}

/** Returns new times for the files in the node's future. Otherwise, all that the task writes would look outdated. */
export const correctFuture = (times: Times, nowUs: number): Times =>
  justBefore(new Map([...times].filter(([, us]) => us > nowUs - CLOCK_LAG_US)), nowUs);

/** Gives each folder the time of its newest file. With a new time, a folder that is a target would never be outdated. */
export function folderTimes(times: Times): Times {
  const newest = new Map<string, number>();
  for (const [path, us] of times) {
    for (let at = dirname(path); at !== '.'; at = dirname(at)) newest.set(at, Math.max(us, newest.get(at) ?? 0));
  }
  return newest;
}
