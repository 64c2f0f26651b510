import { chmod, lchown, lstat, readdir } from 'node:fs/promises';

const WRITABLE_FOR_OTHERS = 0o022;
const SLASH = Buffer.from('/');
/** Number of files to change at the same time. */
const BATCH = 32;

/**
 * Takes a folder back from the user of a setup, so that only the agent can change it. The setup can have opened folders
 * to other tasks, which could replace an entry with a link at any time. So each folder is closed before its entries
 * are read. Names are bytes, because they need not be UTF-8.
 *
 * @param path an entry of a folder that only the agent can change
 */
export async function seal(path: string | Buffer): Promise<void> {
  if (await sealEntry(path)) await sealEntries(Buffer.from(path));
}

async function sealEntries(folder: Buffer): Promise<void> {
  const paths = (await readdir(folder, 'buffer')).map((name) => Buffer.concat([folder, SLASH, name]));
  for (let at = 0; at < paths.length; at += BATCH) {
    const some = paths.slice(at, at + BATCH);
    const areFolders = await Promise.all(some.map(sealEntry));
    for (const inner of some.filter((_, index) => areFolders[index])) await sealEntries(inner);
  }
}

/** Returns true for a folder. */
async function sealEntry(path: string | Buffer): Promise<boolean> {
  await lchown(path, process.geteuid?.() ?? 0, process.getegid?.() ?? 0);
  const seen = await lstat(path);
  if (!seen.isSymbolicLink() && (seen.mode & WRITABLE_FOR_OTHERS) !== 0) {
    await chmod(path, seen.mode & 0o777 & ~WRITABLE_FOR_OTHERS);
  }
  return seen.isDirectory();
}
