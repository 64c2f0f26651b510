/**
 * Finds the results that contain the absolute path of the working folder, as MLflow's database does. That path leads
 * nowhere once the results are downloaded.
 */
import { listPaths, pathsText } from '@synkti/core/tasks/queue/files/path-list';
import { statePathOf } from '@synkti/core/tasks/queue/files/result-layers';
import { MIB, SECOND_MS } from '@synkti/core/units';
import type { FileInfo } from '../files/file-info.ts';
import { joinRaw, openRegularFile } from '../files/open-folder.ts';

/** The time limit of the search, which starts with the smallest files. The end of a task waits for it. */
const MAX_SEARCH_MS = 2 * SECOND_MS;
const CHUNK_BYTES = MIB;

/**
 * Returns a note that names the files which contain the working folder's path, or null if none does. It never rejects.
 * @param files their raw paths are relative to `home`
 * @param visibleFolder the working folder as the program has seen it
 */
export async function storedPathsNote(
  files: readonly FileInfo[],
  home: string,
  visibleFolder: string,
): Promise<string | null> {
  const deadlineMs = performance.now() + MAX_SEARCH_MS;
  const needle = Buffer.from(visibleFolder);
  const matchingPaths: string[] = [];
  for (const { path, rawPath, bytes } of files.toSorted((a, b) => a.bytes - b.bytes)) {
    if (performance.now() > deadlineMs) break;
    if (bytes < needle.length || statePathOf(path) !== null) continue;
    if (await fileContains(joinRaw(home, rawPath), needle, deadlineMs).catch(() => false)) matchingPaths.push(path);
  }
  const list = listPaths(matchingPaths.sort());
  if (list === undefined) return null;
  return `These results contain the task's absolute path, which does not exist after the task: ${pathsText(list)}. If a program follows that path later, store relative paths, or replace ${visibleFolder} with the folder of the results.`;
}

async function fileContains(path: Buffer, needle: Buffer, deadlineMs: number): Promise<boolean> {
  let overlap = Buffer.alloc(0);
  for await (const chunk of (await openRegularFile(path)).createReadStream({ highWaterMark: CHUNK_BYTES })) {
    const bytes = Buffer.concat([overlap, chunk]);
    if (bytes.includes(needle)) return true;
    if (performance.now() > deadlineMs) break;
    overlap = bytes.subarray(-needle.length);
  }
  return false;
}
