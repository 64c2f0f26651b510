/**
 * Tells the deciding node how much disk tasks may reserve on a node. The size record cannot, because it describes the
 * slot's next node. This is an entry in the list of cached data, which is the place for new fields: see codec.ts.
 */
import type { Meta } from './member.js';

const PREFIX = 'disk=';

export const diskEntry = (diskGiB: number): string => `${PREFIX}${diskGiB}`;

export function diskOf({ cachedData }: Meta): number {
  const diskGiB = Number(cachedData.find((text) => text.startsWith(PREFIX))?.slice(PREFIX.length));
  return Number.isSafeInteger(diskGiB) && diskGiB > 0 ? diskGiB : 0;
}
