import { PREVIOUS } from '@synkti/testing/releases';
import { describe, expect, it } from 'vitest';
import * as skew from '../skew.ts';
import { type Manifest, writeManifest } from '../tasks/queue/checkpoints/manifest.ts';
import { parseManifest, parseTaskSpec } from '../tasks/queue/parse.ts';
import { SPEC } from './tasks/worker/samples.ts';

const { SKEW, ...entries } = skew;

it('says which release needs each entry', () => {
  expect(Object.keys(SKEW).sort()).toEqual(Object.keys(entries).sort());
});

it.each(Object.entries(SKEW))('%s has not expired', (name, release) => {
  expect(release, `No release beside this one needs ${name}. Delete it from core/skew.ts.`).toBe(PREVIOUS.version);
});

describe('a manifest', () => {
  const links = [
    { path: 'LATEST', target: 'step_5' },
    { path: 'runs/to/best', target: 'runs/from/a' },
    { path: 'self', target: '' },
  ];
  const writer = { format: 2, task: 'a.1', fencingToken: 1, seq: 1 } as const;

  it.each([true, false])('says the same in both of its forms, with isConfirmed %s', (isConfirmed) => {
    const manifest: Manifest = { ...writer, files: [], emptyFolders: ['a/none'], links, isConfirmed };
    const text = writeManifest(manifest);
    const onlyOld = text.replace(/,"links":\[.*\],"isConfirmed":\w+/, '');
    const onlyNew = JSON.stringify({ ...manifest, packs: [] });
    expect(onlyOld).not.toContain('"links"');
    for (const one of [text, onlyOld, onlyNew]) expect(parseManifest(one)).toEqual({ ok: true, value: manifest });
  });
});

it('only a task with checkpoints asks for chunks, and only once', () => {
  const task = skew.askingForChunks(skew.askingForChunks(SPEC));
  expect(parseTaskSpec(JSON.stringify(task))).toMatchObject({ value: { format: 2, requires: ['chunks'] } });
  expect(skew.askingForChunks({ ...SPEC, checkpoint: null }).requires).toBeUndefined();
});
