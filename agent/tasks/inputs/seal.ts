/**
 * Takes a folder back from the user that ran a setup, so that only the agent can change it.
 *
 * The setup may have made folders writable for other tasks, which could then replace an entry with a link at any time.
 * Each folder is therefore locked down before its entries are read. Paths are buffers, because file names do not have
 * to be valid UTF-8.
 */
import { chmod, lchown, lstat, readdir } from 'node:fs/promises';

const GROUP_AND_OTHER_WRITE = 0o022;
const SLASH = Buffer.from('/');
/** The number of entries that are changed concurrently. */
const BATCH_SIZE = 32;

/** @param path must be in a parent folder that only the agent can change */
export async function sealFolder(path: string | Buffer): Promise<void> {
  const isFolder = await sealEntry(path);
  if (isFolder) await sealChildren(Buffer.from(path));
}

async function sealChildren(folder: Buffer): Promise<void> {
  const paths = (await readdir(folder, 'buffer')).map((name) => Buffer.concat([folder, SLASH, name]));
  for (let start = 0; start < paths.length; start += BATCH_SIZE) {
    const batch = paths.slice(start, start + BATCH_SIZE);
    const areFolders = await Promise.all(batch.map(sealEntry));
    for (const subfolder of batch.filter((_, index) => areFolders[index])) await sealChildren(subfolder);
  }
}

/** Makes the agent the entry's owner, and removes everyone else's write permission. Returns true for a folder. */
async function sealEntry(path: string | Buffer): Promise<boolean> {
  await lchown(path, process.geteuid?.() ?? 0, process.getegid?.() ?? 0);
  const stats = await lstat(path);
  if (!stats.isSymbolicLink() && (stats.mode & GROUP_AND_OTHER_WRITE) !== 0) {
    await chmod(path, stats.mode & 0o777 & ~GROUP_AND_OTHER_WRITE);
  }
  return stats.isDirectory();
}
