import { mkdir, mkdtemp, readFile, realpath, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';

/** Marks a directory that a run created and may delete. */
export const RUN_MARKER = '.emulator-run';

/** The directory of a run, for logs, state, and large objects. */
export interface RunDir {
  readonly path: string;
  /** Unique ID of the run, from the directory's name and the process that created it. */
  readonly runId: string;
  remove(): Promise<void>;
}

/** Creates a new directory in `given` (default: the system's temporary directory). */
export async function createRunDir(given?: string): Promise<RunDir> {
  await mkdir(given ?? tmpdir(), { recursive: true });
  // On macOS, /var and /tmp are links, and the paths that programs get must match their working directory.
  const base = given ?? (await realpath(tmpdir()));
  const path = await mkdtemp(join(resolve(base), 'aws-emulator-'));
  const runId = `${basename(path)}-${process.pid}`;
  await writeFile(join(path, RUN_MARKER), `${runId}\n`);
  return { path, runId, remove: () => removeRunDir(path, runId) };
}

/** Deletes a run's directory, but only if the run created it. */
async function removeRunDir(path: string, runId: string): Promise<void> {
  try {
    if ((await readFile(join(path, RUN_MARKER), 'utf8')).trim() !== runId) return;
  } catch {
    return;
  }
  await rm(path, { recursive: true, force: true, maxRetries: 5, retryDelay: 20 });
}
