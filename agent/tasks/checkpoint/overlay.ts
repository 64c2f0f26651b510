/**
 * Restores a checkpoint of the whole working folder. It has only what the task did (baseline.ts), so it is laid over the
 * files that the workdir and the setup have provided on this node. None of the task's processes may be running. Both
 * sides can have links to any place, so nothing here follows one.
 */
import { chmodSync, lstatSync, readdirSync, renameSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import type { Downloader } from '../bucket/download.ts';
import { joinRaw, setTime } from '../files/open-folder.ts';
import { type DetailedManifest, restoreFiles } from './restore.ts';

interface OverlayTarget {
  readonly workFolder: string;
  /** An unused path on the same file system, in a folder that only the agent can open. */
  readonly download: string;
  /** The raw paths that this execution has for the checkpoint's `places`. */
  readonly places: readonly string[];
}

const OWNER_ACCESS = 0o700;

/**
 * Restores a checkpoint of the whole working folder over the files that are already there. It deletes the entries that
 * the task had deleted, and points links to this execution's paths.
 */
export async function restoreOverlay(
  downloader: Downloader,
  manifest: DetailedManifest,
  { workFolder, download, places }: OverlayTarget,
  signal: AbortSignal,
): Promise<void> {
  const { details } = manifest;
  const { deleted = [], places: earlier = [] } = details.overlay ?? {};
  function relocate(text: string): string {
    const index = earlier.length === places.length ? earlier.findIndex((place) => isAtOrBelow(text, place)) : -1;
    return index < 0 ? text : `${places[index]}${text.slice(earlier[index]?.length)}`;
  }
  const symlinks = details.symlinks.map((link) => ({ ...link, ...(link.text && { text: relocate(link.text) }) }));
  await restoreFiles(downloader, { ...manifest, details: { ...details, symlinks } }, download, signal);
  for (const rawPath of deleted) await removeBelow(Buffer.from(workFolder), rawPath.split('/'));
  await moveInto(Buffer.from(download), Buffer.from(workFolder));
  await rm(download, { recursive: true });
}

async function removeBelow(folder: Buffer, [name = '', ...rest]: readonly string[]): Promise<void> {
  const path = joinRaw(folder, name);
  if (rest.length === 0) await removeTree(path);
  else if (unlockIfFolder(path)) await removeBelow(path, rest);
}

/** Moves the entries of `source` into `target`. A folder that both have keeps the entries that `source` lacks. */
async function moveInto(source: Buffer, target: Buffer): Promise<void> {
  await nextTurn();
  for (const name of readdirSync(source, 'latin1')) {
    const [from, to] = [joinRaw(source, name), joinRaw(target, name)];
    const stats = lstatSync(from, { bigint: true });
    if (stats.isDirectory() && unlockIfFolder(to)) {
      await moveInto(from, to);
      setTime(to, Number(stats.mtimeNs / 1_000n));
    } else {
      await removeTree(to);
      renameSync(from, to);
    }
  }
}

/** Returns true for a folder, and lets the agent change it. A setup can leave folders read-only, as Go does. */
function unlockIfFolder(path: Buffer): boolean {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats?.isDirectory() !== true) return false;
  if ((stats.mode & OWNER_ACCESS) !== OWNER_ACCESS) chmodSync(path, stats.mode | OWNER_ACCESS);
  return true;
}

async function removeTree(path: Buffer): Promise<void> {
  if (unlockIfFolder(path)) for (const name of readdirSync(path, 'latin1')) await removeTree(joinRaw(path, name));
  await rm(path, { recursive: true, force: true });
}
