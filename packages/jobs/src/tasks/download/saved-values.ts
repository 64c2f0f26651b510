/**
 * Keeps the values of a sweep's subfolders in a file beside them. Users download a sweep and its repair into one folder,
 * where the same index must not stand for two combinations.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { readJson, writeWhole } from '@synkti/client/terminal';
import { type Values, valuesText } from '@synkti/core/tasks/queue/arrays/each';
import { UserError } from '@synkti/core/text/user-error';

export const VALUES_FILE = 'synkti-values.json';
const WHAT = "the sweep's values in";

/** The values of each subfolder, by its name. */
export type ValuesByFolder = ReadonlyMap<string, Values>;

function readSaved(folder: string): Record<string, Values | null> {
  const path = join(folder, VALUES_FILE);
  return existsSync(path) ? { ...(readJson(path, WHAT) as object) } : {};
}

/**
 * Checks that a download would not mix the results of different values in one subfolder.
 * @throws UserError if a subfolder contains results for different sweep values
 */
export function refuseOtherValues(folder: string, incoming: ValuesByFolder): void {
  const saved = incoming.size === 0 ? {} : readSaved(folder);
  for (const [name, values] of incoming) {
    const before = saved[name];
    if (before == null || isDeepStrictEqual(before, values) || !existsSync(join(folder, name))) continue;
    const lines = [
      `${join(folder, name)} contains results for different sweep values.`,
      `  In the folder: ${valuesText(before)}`,
      `  In this sweep: ${valuesText(values)}`,
      'Choose another folder, or delete that subfolder. To mix the files, add --force.',
    ];
    throw new UserError(lines.join('\n'));
  }
}

/** Adds the values of these subfolders to the folder's file of values. @throws UserError */
export function saveValues(folder: string, added: ValuesByFolder): void {
  if (added.size === 0) return;
  const all = { ...readSaved(folder), ...Object.fromEntries(added) };
  writeWhole(join(folder, VALUES_FILE), `${JSON.stringify(all, null, 2)}\n`, WHAT);
}
