import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { MKFS_XFS } from '@synkti/testing/programs';
import type { TestContext } from 'vitest';
import { newRoot } from '../world.ts';

/** Mounts a file system like that of the nodes. */
export const mountXfs = (context: TestContext): string => mountDisk(context, 'XFS', '1G');

/** Mounts a new file system until the test ends, and returns its folder. */
export function mountDisk({ skip, onTestFinished }: TestContext, type: 'XFS' | 'ext4', size: string): string {
  const root = newRoot();
  const [image, disk] = [join(root, 'image'), join(root, 'disk')];
  mkdirSync(disk);
  execFileSync('truncate', [`--size=${size}`, image]);
  if (type === 'ext4') execFileSync('mkfs.ext4', ['-q', '-b', '4096', '-i', '4096', '-m', '0', image]);
  else execFileSync(MKFS_XFS ?? '', ['-q', '-m', 'reflink=1', image]);
  const isMounted = spawnSync('mount', ['-o', 'loop', image, disk]).status === 0;
  onTestFinished(() => {
    if (isMounted) execFileSync('umount', ['--lazy', disk]);
    rmSync(root, { recursive: true });
  });
  skip(!isMounted, 'There is no loop device.');
  return disk;
}
