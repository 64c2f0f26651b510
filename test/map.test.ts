/** Checks that docs/architecture.md and the READMEs of the packages describe the repository as it is. */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import manifest from '../package.json' with { type: 'json' };
import { packageReadmes, ROOT } from './sources.ts';

const textOf = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const MAP = 'docs/architecture.md';

it.each(globSync(manifest.workspaces, { cwd: ROOT }))('leads to %s, whose README lists its entry points', (folder) => {
  expect(textOf(MAP)).toContain(`](../${folder}/README.md)`);
  const { name, exports } = JSON.parse(textOf(`${folder}/package.json`));
  const entries = Object.keys(exports).filter((entry) => !entry.includes('*'));
  expect(entries.filter((entry) => !textOf(`${folder}/README.md`).includes(`\`${join(name, entry)}\``))).toEqual([]);
});

it.each([MAP, ...packageReadmes()])('%s names only files and folders that exist', (page) => {
  // The prefixes in the bucket look like folders.
  const text = textOf(page).replace(/## The bucket[\s\S]*/, '');
  const paths = [...text.matchAll(/`(?!dist\/)([\w/{},-]+(?:\/|\.(?:ts|py|sh|md)))`/g)].flatMap(([, path = '']) => {
    const [, before, names, after] = /^(.*)\{(.*)\}(.*)$/.exec(path) ?? [];
    return names?.split(',').map((name) => `${before}${name}${after}`) ?? path;
  });
  const folders = ['.', dirname(page), join(dirname(page), 'src')];
  expect(paths).not.toEqual([]);
  expect(paths.filter((path) => !folders.some((folder) => existsSync(join(ROOT, folder, path))))).toEqual([]);
});

it('keeps the map short', () => expect(textOf(MAP).match(/\S*\w\S*/g)?.length).toBeLessThanOrEqual(1_500));
