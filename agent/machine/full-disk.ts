/** Tells the controller when a disk of the node is full, because a workload that fails for this reason cannot log it. */
import { statfs } from 'node:fs/promises';
import type { NodeEvent } from '@synkti/core/node/port';
import { MIB, SECOND_MS } from '@synkti/core/units';

const INTERVAL_MS = 5 * SECOND_MS;
/**
 * A file system refuses writes a little before its last block or inode is used, and a program often deletes the file that
 * it could not finish. A higher value would blame disks that still have room.
 */
const FULL_BYTES = 64 * MIB;
const FULL_FRACTION = 0.01;
const FULL_INODES = 16;

/** Containers write below Docker's folder, which can be a volume of its own: see lib/node/image-volume.ts. */
export const DISKS = ['/', '/var/lib/docker'];

type Space = Pick<Awaited<ReturnType<typeof statfs>>, 'bavail' | 'blocks' | 'bsize' | 'files' | 'ffree'>;

/** File systems without a fixed number of inodes, such as Btrfs, report that they have none. */
export function isFull(space: Space): boolean {
  const [freeBytes, bytes] = [space.bavail, space.blocks].map((blocks) => Number(blocks) * Number(space.bsize));
  const lacksInodes = space.files > 0 && space.ffree < FULL_INODES;
  return lacksInodes || (freeBytes ?? 0) < Math.min(FULL_BYTES, (bytes ?? 0) * FULL_FRACTION);
}

/** Returns the first of the paths whose disk is full, or null. A path that does not exist has no disk. */
export async function findFullDisk(paths: readonly string[]): Promise<string | null> {
  for (const path of paths) if (await statfs(path).then(isFull, () => false)) return path;
  return null;
}

export function watchDisks(paths: readonly string[], report: (event: NodeEvent) => void, shutdown: AbortSignal): void {
  let reported: string | null = null;
  const timer = setInterval(async () => {
    const fullDisk = await findFullDisk(paths);
    if (fullDisk === reported || shutdown.aborted) return;
    reported = fullDisk;
    report({ type: 'disk', fullDisk });
  }, INTERVAL_MS).unref();
  shutdown.addEventListener('abort', () => clearInterval(timer), { once: true });
}
