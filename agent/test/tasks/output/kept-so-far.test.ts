import { expect, it } from 'vitest';
import { readKeptSoFar } from '../../../tasks/output/kept-files.ts';

it('adds up the kept files of all pages', async () => {
  const pages = [
    { objects: [{ bytes: 1 }, { bytes: 2 }], more: true, next: 'b' },
    { objects: [{ bytes: 4 }], more: false },
  ];
  const transfer = { list: async () => pages.shift() as never };
  expect(await readKeptSoFar({ spec: { id: 'a', run: 1 } as never, transfer })).toEqual({ files: 3, bytes: 7 });
});
