/** Copies a file that a task can change at any time, and hashes the copy, which only the agent can reach. */
import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { chmod, chown, copyFile, type FileHandle, open, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { MIB } from '@synkti/core/units';
import type { FillTarget } from '../inputs/folder-cache.ts';

const CHUNK_BYTES = MIB;
/** Without clones, a task waits for each copy, which also takes room on the disk. */
export const MAX_COPIED_BYTES = 2_048 * MIB;

/** Returns false if the file system cannot clone. On the XFS of the nodes, a clone takes no time and no space. */
export const tryClone = (source: string, target: string): Promise<boolean> =>
  copyFile(source, target, constants.COPYFILE_FICLONE_FORCE).then(
    () => true,
    () => false,
  );

/**
 * Copies the first `bytes` into the folder, under the name of their hash. Only the agent can change the copy.
 * @throws if the hash differs
 */
export async function copyVerified(
  source: FileHandle,
  bytes: number,
  sha256: string,
  target: FillTarget,
): Promise<void> {
  const draft = join(target.scratch, sha256);
  const isCloned = await tryClone(`/proc/self/fd/${source.fd}`, draft);
  if (!isCloned && bytes > MAX_COPIED_BYTES) throw new Error('it is too large for a file system without clones');
  // In Node.js 24, a clone keeps the owner of its source, and a later task with that user could change the model.
  if (isCloned) await chown(draft, process.getuid?.() ?? 0, process.getgid?.() ?? 0);
  const copy = await open(draft, isCloned ? 'r' : 'w');
  try {
    const hash = createHash('sha256');
    const buffer = Buffer.allocUnsafe(CHUNK_BYTES);
    for (let position = 0; position < bytes;) {
      target.signal.throwIfAborted();
      const { bytesRead } = await (isCloned ? copy : source).read(buffer, 0, CHUNK_BYTES, position);
      if (bytesRead === 0) break;
      hash.update(buffer.subarray(0, bytesRead));
      if (!isCloned) await copy.writeFile(buffer.subarray(0, bytesRead));
      position += bytesRead;
    }
    if (hash.digest('hex') !== sha256 || (await copy.stat()).size !== bytes)
      throw new Error('its content does not match its name');
    // After a crash of the node, the file must not look complete with other content.
    await copy.datasync();
  } finally {
    await copy.close();
  }
  // A clone has the mode that the task has chosen.
  await chmod(draft, 0o644);
  await rename(draft, join(target.folder, sha256));
}
