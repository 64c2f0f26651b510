import { expect, it } from 'vitest';
import { linksAsFolders, readLinks } from '../../../../core/tasks/legacy/links-as-folders.js';
import { parseManifest } from '../../../../core/tasks/queue/parse.js';

const links = new Map([
  ['LATEST', 'step_5'],
  ['runs/to/best', 'runs/from/a'],
  ['self', ''],
]);

it('reads links among the empty folders', () => {
  expect(readLinks(['a/none', ...linksAsFolders(links)])).toEqual({ folders: ['a/none'], links });
  expect(readLinks(['a/none'])).toEqual({ folders: ['a/none'], links: new Map() });
});

it('writes a manifest that contains only fields of the first release', () => {
  const manifest = {
    format: 1,
    task: 'train.1',
    fencingToken: 1,
    seq: 1,
    files: [],
    emptyFolders: linksAsFolders(links),
  };
  expect(parseManifest(JSON.stringify(manifest))).toEqual({ ok: true, value: manifest });
});
