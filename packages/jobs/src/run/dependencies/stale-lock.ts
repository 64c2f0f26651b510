/** Tells whether uv.lock still matches pyproject.toml. */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { listAt, tableAt, textsAt } from '../tables.ts';
import { lockEntryName } from './locks.ts';
import { parseRequirement } from './versions.ts';

/**
 * Asks the user's uv whether the lock is out of date, without the network. uv would run the project's build backend, so
 * it gets a copy without any code.
 * @param members the local packages, relative to the folder of the lock
 * @returns undefined if uv is missing, or cannot tell
 */
export function isStaleForUv(folder: string, members: readonly string[]): boolean | undefined {
  const copy = mkdtempSync(join(tmpdir(), 'synkti-lock-'));
  try {
    const files = ['uv.lock', 'uv.toml', ...['.', ...members].map((one) => join(one, 'pyproject.toml'))];
    for (const path of files.map((one) => resolve(folder, one)).filter(existsSync))
      cpSync(path, join(copy, path), { dereference: true });
    const flags = ['--check', '--offline', '--no-cache', '--no-build', '--no-python-downloads'];
    const { status, stderr } = spawnSync('uv', ['lock', ...flags], { cwd: join(copy, folder), timeout: 20_000 });
    // uv starts to resolve only after it has rejected the lock.
    if (status === 1 && /needs to be updated|No solution found/.test(String(stderr))) return true;
    return status === 0 ? false : undefined;
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

/**
 * True if a project's entry in the lock does not record each requirement as it is written now. This check stands in for
 * that of uv.
 */
export function lacksRequirements(entry: unknown, requirements: readonly string[]): boolean {
  const records = [
    ...listAt(entry, 'metadata.requires-dist'),
    ...Object.values(tableAt(entry, 'metadata.requires-dev')).flat(),
  ];
  return requirements.map(parseRequirement).some(({ name, clauses }) => {
    const fits = (record: unknown): boolean =>
      (textsAt(record, 'specifier')[0] ?? '').split(',').sort().join() === clauses.toSorted().join() ||
      // uv ignores the bounds of a package that comes from no index.
      ['git', 'url', 'path', 'directory', 'editable', 'virtual'].some((key) => textsAt(record, key).length > 0);
    return !records.some((one) => lockEntryName(one) === name && fits(one));
  });
}
