/**
 * Reads the output folder of a task at the moment of a fault. A file that already has its final contents then, such as a
 * copy of the settings, is equal however wrongly the program resumes.
 */
import { createHash } from 'node:crypto';
import { type Dirent, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { MIB } from '@synkti/core/units';

/** By the path in the output folder. Only a small file has its text. */
export type EarlyFiles = ReadonlyMap<string, { readonly sha256: string; readonly text: string | null }>;

/** The fault waits for the reading, and would miss its moment without these limits. */
const MAX_ENTRIES = 1_000;
const MAX_BYTES = 32 * MIB;
const MAX_TEXT_BYTES = MIB / 16;

export function readEarlyFiles(folder: string): EarlyFiles {
  const files = new Map<string, { sha256: string; text: string | null }>();
  const paths: [path: string, entry: Pick<Dirent, 'isFile' | 'isDirectory'> | null][] = [['', null]];
  let leftBytes = MAX_BYTES;
  for (const [path, entry] of paths) {
    try {
      if (entry === null || entry.isDirectory()) {
        const entries = readdirSync(join(folder, path), { withFileTypes: true });
        for (const one of entries.slice(0, MAX_ENTRIES - paths.length)) paths.push([join(path, one.name), one]);
      } else if (entry.isFile() && statSync(join(folder, path)).size <= leftBytes) {
        const contents = readFileSync(join(folder, path));
        leftBytes -= contents.length;
        const text = contents.length <= MAX_TEXT_BYTES ? contents.toString() : null;
        files.set(path, { sha256: createHash('sha256').update(contents).digest('hex'), text });
      }
    } catch {
      // The running program has removed the entry, or it belongs to the root user of a container.
    }
  }
  return files;
}
