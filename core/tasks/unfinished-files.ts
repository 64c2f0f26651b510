/**
 * Finds the files that an interruption has broken. A file that is open for writing in a checkpoint without a marker is probably
 * half written, and a program that skips existing files takes it for finished. That is a guess, so these rules leave out the
 * files that correct programs abandon. Paths start at the checkpoint's folder.
 */
import { HOUR_MS, MINUTE_MS } from '../units.ts';
import { isJournal } from './marked-state.ts';
import { isLog, isTemporary, type OpenMode } from './open-files.ts';

/** HDF5 opens each file for reading too, but most of its files are results that a program writes once. */
const isHdf5 = (path: string): boolean => /\.(h5|h5ad|hdf5?|nc4?)$/.test(path);

export const mayBeBroken = (path: string, mode: OpenMode): boolean =>
  (mode === 'write' || mode === 'stream' || (mode === 'update' && isHdf5(path))) &&
  !(isLog(path) || isTemporary(path) || isJournal(path));

export interface FileOrigin {
  /** When the execution started, and when it created the file, in ms since 1970. */
  readonly startedMs: number;
  readonly createdMs: number;
  /** The IDs of the execution's processes. */
  readonly pids: readonly number[];
}

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
/** Lightning numbers this folder anew at each start. A UUID does not count, because it can be that of an input. */
const FRESH_NAME = /\/version_\d+\//;
/** A program names its folder within this time of its start. */
const START_MINUTES = 30;
/** Smaller numbers are more often an index than a process ID. */
const MIN_PID = 300;
/** The offsets of all time zones from UTC, apart from the few with a quarter of an hour. */
const ZONES_MS = Array.from({ length: 53 }, (_, index) => ((index - 24) * HOUR_MS) / 2);

/** True if no later execution will use this path, because it has the time or a process ID of this one. */
export function belongsToExecution(path: string, { startedMs, createdMs, pids }: FileOrigin): boolean {
  const numbers = path.match(/\d+/g) ?? [];
  const isOwnTime = (ms: number): boolean => ms > startedMs - MINUTE_MS && ms < createdMs + MINUTE_MS;
  const isOwnNumber = (text: string): boolean =>
    (Number(text) >= MIN_PID && pids.includes(Number(text))) ||
    ([10, 13, 16, 19].includes(text.length) && isOwnTime(Number(text.slice(0, 10)) * 1_000));
  if (FRESH_NAME.test(`/${path}`) || numbers.some(isOwnNumber)) return true;

  const digits = MONTHS.reduce(
    (text, month, index) => text.replaceAll(month, String(index + 1).padStart(2, '0')),
    path.toLowerCase(),
  ).replace(/\D/g, '');
  const early = Array.from({ length: START_MINUTES }, (_, index) => startedMs + index * MINUTE_MS).filter(isOwnTime);
  const isNamed = (ms: number): boolean => {
    const [year, month, day, hour, minute] = new Date(ms).toISOString().split(/\D/);
    return [`${month}${day}`, `${day}${month}`, year].some((date) => digits.includes(`${date}${hour}${minute}`));
  };
  const moments = digits.length < 8 ? [] : [...early, createdMs - MINUTE_MS, createdMs];
  return moments.some((ms) => ZONES_MS.some((offsetMs) => isNamed(ms + offsetMs)));
}
