/** Says what matches and what differs between a run and the plain one. Every verdict begins with these facts. Pure. */

import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import { countText, several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { lastLine } from '../tasks/stories.ts';
import { type Difference, isPrinted, LOG_FILE } from './compare.ts';
import type { Compared } from './facts.ts';
import { LAST_LINE, LOG } from './results.ts';
import { exclusionOf } from './settings.ts';

const PRINTED_NAMES: Readonly<Record<string, string>> = {
  [LOG]: 'the last printed lines',
  [LAST_LINE]: 'the last line',
};
/** A file with more differing fields is better left out as a whole. */
const MAX_FIELDS = 3;
const MAX_NAMES = 4;

/** The last lines include the last line, so that needs no name beside them. */
function namesIn(files: readonly Pick<Difference, 'path'>[]): string[] {
  const paths = new Set(files.map(({ path }) => path));
  if (paths.has(LOG)) paths.delete(LAST_LINE);
  return [...paths].map((path) => PRINTED_NAMES[path] ?? printable(path));
}

export function namesOf(files: readonly Pick<Difference, 'path'>[]): string {
  const names = namesIn(files);
  return names.length > MAX_NAMES ? several(names, MAX_NAMES) : new Intl.ListFormat('en').format(names);
}

/** Returns a clause such as "all 32 files match, but the last line differs". */
export function matchText({ end, different, sameFiles }: Compared): string {
  if (end !== null) return `the program ${end.actual}, whereas it ${end.expected} in the plain run`;
  const kinds = [
    [different.filter(({ expected, actual }) => expected !== null && actual !== null), 'differs', 'differ'],
    [different.filter(({ actual }) => actual === null), 'is missing', 'are missing'],
    [different.filter(({ expected }) => expected === null), 'is new', 'are new'],
  ] as const;
  const clauses = kinds.flatMap(([files, one, many]) => {
    const isMany = namesIn(files).length > 1 || files.some(({ path }) => path === LOG);
    return files.length === 0 ? [] : `${namesOf(files)} ${isMany ? many : one}`;
  });
  const all = !different.every(isPrinted) ? '' : sameFiles <= 2 ? 'the ' : 'all ';
  const matching = sameFiles === 0 ? '' : `${all}${countText(sameFiles, 'file matches', 'files match')}, but `;
  return `${matching}${new Intl.ListFormat('en').format(clauses)}`;
}

/** Returns a sentence with the first difference, or with the program's last words. It is empty if there is neither. */
export function firstDifferenceText({ task, end, firstDifference }: Compared): string {
  const line = end !== null && task.lease?.state === 'failed' ? lastLine(excerptOf(task.lease)) : null;
  if (line !== null) return `Its last line is: ${printable(line)}`;
  if (firstDifference === null) return '';
  const { path, text } = firstDifference;
  if (path === LAST_LINE && text.startsWith('line 1 ')) return `The last ${text.replace(' 1', '')}.`;
  return `In ${namesOf([firstDifference])}, ${text}.`;
}

/** Returns the values of `--exclude` that leave out a difference. */
export function exclusionsOf({ path, changed = [], varying }: Difference): string[] {
  return changed.length === 0 || changed.length > MAX_FIELDS || isPrinted({ path })
    ? [exclusionOf({ path, varying })]
    : changed.map((field) => exclusionOf({ path, varying }, field));
}

const isLog = (one: Difference): boolean => isPrinted(one) || LOG_FILE.test(one.path);

/**
 * Returns why we must not suggest leaving out a run's differences, or null if we may. A program rightly tells of its restart
 * in what it prints and logs. Without anything else, a rehearsal could pass although the result is wrong.
 */
export function whyToKeep({ different, equal, sameFiles }: Compared): 'result' | 'only-printed' | 'computed' | null {
  if (equal === 0 || !different.every(isLog)) return 'result';
  if (sameFiles === 0 && different.some(isPrinted)) return 'only-printed';
  // A restart rightly changes a count of the finished work, but a computed number is most likely a result.
  return different.some((one) => isPrinted(one) && one.hasChangedFraction) ? 'computed' : null;
}
