/** Lists the files of a task's workdir without downloading them. */
import type { Listing } from '@synkti/core/tasks/continuation/edits';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import type { Workdir } from '@synkti/core/tasks/queue/task';
import { MIB } from '@synkti/core/units';
import type { Transfer } from '../transfer.ts';
import { zipListing } from '../zip.ts';

/** The directory at the end of an archive fits into this size, unless the paths are very long. */
const DIRECTORY_BYTES = 4 * MIB;

/** A task without a workdir has no files. @throws errors of the SDK, also if the archive has expired */
export async function listWorkdir(
  transfer: Pick<Transfer, 'get'>,
  workdir: Workdir | undefined,
  signal: AbortSignal,
): Promise<Listing> {
  if (workdir === undefined) return new Map();
  const { sha256, bytes } = workdir;
  const readFrom = async (first: number): Promise<Listing> => {
    const from = { bucket: null, key: workdirKey(sha256) };
    return zipListing(Buffer.concat(await transfer.get(from, { first, last: bytes - 1 }, bytes, signal)), first);
  };
  return readFrom(Math.max(0, bytes - DIRECTORY_BYTES)).catch((error) => {
    if (error instanceof RangeError && bytes > DIRECTORY_BYTES) return readFrom(0);
    throw error;
  });
}
