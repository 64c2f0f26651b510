import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { EMBEDDED_NAMES, embeddedFile } from '../src/files.ts';

const withExtension = (extension: string) => EMBEDDED_NAMES.filter((name) => name.endsWith(extension));

describe('embedded programs', () => {
  it.each(EMBEDDED_NAMES)('%s is the same in dist/ as from source', (name) => {
    expect(readFileSync(new URL(`../../../dist/embedded/${name}`, import.meta.url), 'utf8')).toBe(embeddedFile(name));
  });

  it.each(withExtension('.js'))('%s cannot end its script element', (name) => {
    expect(embeddedFile(name)).not.toMatch(/<\/script|<!--/i);
  });

  it.each(withExtension('.sh'))('%s has valid syntax', (name) => {
    // With -n, the shell reads the commands and runs none of them.
    const { status, stderr } = spawnSync('/bin/sh', ['-n'], { input: embeddedFile(name), encoding: 'utf8' });
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  });
});
