/** The thresholds at which a node evicts cached folders and images, and at which it no longer starts tasks. */
import { statfs } from 'node:fs/promises';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB } from '@synkti/core/units';

export interface DiskSpace {
  readonly freeBytes: number;
  /** The disk's total size. */
  readonly bytes: number;
}

const GIB = 1_024 * MIB;
/** The node tries to keep the larger of these two amounts free, but never more than half of the disk. */
const RESERVE_FRACTION = 0.1;
const RESERVE_BYTES = 5 * GIB;
/** A disk is nearly full if its free space is below both of these amounts. */
const NEARLY_FULL_FRACTION = 0.05;
const NEARLY_FULL_BYTES = GIB;

export async function readDiskSpace(path: string): Promise<DiskSpace> {
  const { bavail, blocks, bsize } = await statfs(path);
  return { freeBytes: bavail * bsize, bytes: blocks * bsize };
}

/** Returns true if writing `neededBytes` would leave less free space than the reserve. */
export const isLowOnSpace = ({ freeBytes, bytes }: DiskSpace, neededBytes: number): boolean =>
  freeBytes - neededBytes < Math.min(Math.max(bytes * RESERVE_FRACTION, RESERVE_BYTES), bytes / 2);

export const isNearlyFull = ({ freeBytes, bytes }: DiskSpace): boolean =>
  freeBytes < Math.min(bytes * NEARLY_FULL_FRACTION, NEARLY_FULL_BYTES);

/** Returns true if a write failed because the disk is full, which is the node's fault and not the task's. */
export const isDiskFullError = (error: unknown): boolean =>
  /\b(ENOSPC|EDQUOT)\b|No space left on device/.test(messageOf(error));
