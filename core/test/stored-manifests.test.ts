import { expect, it } from 'vitest';
import { type Manifest, writeManifest } from '../tasks/queue/checkpoints/manifest.ts';
import { parseManifest } from '../tasks/queue/parse.ts';

const WRITER = { format: 2, task: 'a.1', fencingToken: 1, seq: 1, files: [] } as const;
const links = [
  { path: 'LATEST', target: 'step_5' },
  { path: 'runs/to/best', target: 'runs/from/a' },
  { path: 'self', target: '' },
];
const LINK_ENDS = ['0/from/LATEST', '0/to/step_5', '1/from/runs/to/best', '1/to/runs/from/a', '2/from/self', '2/to'];

it.each([true, false])('reads the same manifest from each of its forms, with isConfirmed %s', (isConfirmed) => {
  const manifest: Manifest = { ...WRITER, emptyFolders: ['a/none'], links, isConfirmed };
  const emptyFolders = ['a/none', ...LINK_ENDS.map((end) => `.synkti-links/${end}`)];
  const stored = (fields: object): string =>
    JSON.stringify({ ...WRITER, packs: [], emptyFolders, ...fields }) + (isConfirmed ? '\n' : '');
  const forms = { '0.10.0': stored({}), '0.11.0': stored({ links, isConfirmed }), today: writeManifest(manifest) };
  for (const [name, text] of Object.entries(forms))
    expect(parseManifest(text), name).toEqual({ ok: true, value: manifest });
});
