import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { parseDetails } from '../../../../tasks/queue/checkpoints/checkpoint-details.ts';
import { pathProblem } from '../../../../tasks/queue/fields.ts';
import { storedName, storedNames, toRaw } from '../../../../tasks/queue/files/file-names.ts';

it.each([
  [toRaw('100% café\ufeff'), '100% café\ufeff'],
  [toRaw('é\\b\n'), 'é%5Cb%0A'],
  ['caf\xe9.txt', 'caf%E9.txt'],
])('stores the name %j as %j', (raw, stored) => expect(storedName(raw)).toBe(stored));

it('gives all names of a folder valid and distinct stored names, and keeps the plain ones', () => {
  expect([...storedNames(['a\\', 'a%5C']).values()]).toEqual(['a%5C~2', 'a%5C']);
  const byte = fc.constantFrom('a', '%', '5', 'C', '\\', '\n', '\xe9', '\xc3', '\xa9');
  const name = fc.string({ unit: byte, minLength: 1, maxLength: 255, size: 'max' });
  fc.assert(
    fc.property(fc.uniqueArray(name), (names) => {
      const stored = [...storedNames(names).values()];
      expect(new Set(stored).size).toBe(names.length);
      expect(stored.filter((one) => pathProblem(one) !== null || toRaw(one).length > 255)).toEqual([]);
    }),
  );
});

it.each([
  { names: [{ path: 'a', name: '..' }] },
  { names: [{ path: 'a', name: '../\n' }] },
  { names: [{ path: 'a', name: '\u012f\n' }] },
  { symlinks: [{ path: 'a', target: 'b/../..' }] },
  { folders: [{ path: '../a', modifiedUs: 1 }] },
])('rejects details that leave the folder: %j', (change) => {
  const details = { format: 1, files: [], folders: [], symlinks: [], names: [] };
  expect(parseDetails(JSON.stringify(details)).ok).toBe(true);
  expect(parseDetails(JSON.stringify({ ...details, ...change })).ok).toBe(false);
});
