import { tmpdir } from 'node:os';
import { expect, it } from 'vitest';
import { findFullDisk, isFull } from '../../machine/full-disk.ts';

/** 20 GiB, of which half is free. */
const DISK = { bsize: 4_096, blocks: 5_242_880, bavail: 2_621_440, files: 1_000_000, ffree: 900_000 };

it.each([
  ['half of its space', DISK, false],
  ['500 MiB', { ...DISK, bavail: 128_000 }, false],
  ['1 MiB', { ...DISK, bavail: 256 }, true],
  ['space, but no inodes', { ...DISK, ffree: 0 }, true],
  ['space, and no fixed number of inodes', { ...DISK, files: 0, ffree: 0 }, false],
  ['half of only 32 MiB', { ...DISK, blocks: 8_192, bavail: 4_096 }, false],
])('knows whether a disk is full that has %s left', (_, space, expected) => {
  expect(isFull(space)).toBe(expected);
});

it('skips a path that does not exist', async () => {
  expect(await findFullDisk([`${tmpdir()}/no/such/folder`])).toBeNull();
});
