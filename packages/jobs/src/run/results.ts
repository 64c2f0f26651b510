/** Downloads what the tasks of `synkti run` have written, into a new folder, or into that of an interrupted download. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { TaskView } from '@synkti/aws/tasks/view';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { TEMPORARY_PREFIX } from '../tasks/download/download.ts';
import { type GetOptions, type GetResult, getFiles } from '../tasks/download/get.ts';
import { isAllOutside, sampleKept } from '../tasks/download/kept-files.ts';
import { RESULTS_FOLDER, RESULTS_RULES } from '../tasks/upload/ignore-rules.ts';

/** Calls `create`, and returns false if the entry exists. Two commands that run at once cannot both get true. */
function tryCreate(create: () => void): boolean {
  try {
    create();
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
}

/**
 * Creates the folder for all results. It gets a `.gitignore` of its own, so the user's files stay as they are.
 * @throws UserError
 */
export function createResultsRoot(): void {
  try {
    mkdirSync(RESULTS_FOLDER, { recursive: true });
    tryCreate(() => writeFileSync(join(RESULTS_FOLDER, '.gitignore'), RESULTS_RULES, { flag: 'wx' }));
  } catch (error) {
    throw new UserError(`Cannot create the folder for the results: ${messageOf(error)}`, { cause: error });
  }
}

/**
 * Creates a folder for one download inside `RESULTS_FOLDER`, which it also creates if needed, and returns its path. The
 * name gets a number if it is taken, because an ID can come again, in another cluster or after its record has expired.
 */
export function createResultFolder(name: string): string {
  createResultsRoot();
  for (let count = 1; ; count++) {
    const folder = join(RESULTS_FOLDER, count === 1 ? name : `${name}_${count}`);
    if (tryCreate(() => mkdirSync(folder))) return folder;
  }
}

/** Returns the path of the file that says, until a download is complete, which process writes it into which folder. */
function recordOf(bucket: string, what: string, tasks: readonly TaskView[]): string {
  const identity = JSON.stringify([
    bucket,
    what,
    tasks.map(({ key, lease }) => [key, lease?.attempts.at(-1)?.startedMs]),
  ]);
  return join(RESULTS_FOLDER, `.unfinished-${createHash('sha256').update(identity).digest('hex').slice(0, 16)}`);
}

function isRunning(pid: number): boolean {
  try {
    return pid !== process.pid && process.kill(pid, 0);
  } catch {
    return false;
  }
}

/** Returns the folder that an interrupted download has left, without its incomplete files, or null if there is none. */
function takeOver(record: string): string | null {
  const [, pid, name] = /^(\d+) ([\w-][\w.-]*)$/.exec(existsSync(record) ? readFileSync(record, 'utf8') : '') ?? [];
  if (name === undefined || isRunning(Number(pid)) || !existsSync(join(RESULTS_FOLDER, name))) return null;
  const folder = join(RESULTS_FOLDER, name);
  for (const entry of readdirSync(folder))
    if (entry.startsWith(TEMPORARY_PREFIX)) rmSync(join(folder, entry), { recursive: true, force: true });
  return folder;
}

/**
 * Downloads the outputs and the kept files of the tasks, as far as they have any. Kept files get a folder of their own
 * if there are outputs too, so that nobody takes them for finished results. Those from outside the working folder are
 * often data sets, so they alone are no reason for a download.
 */
export async function downloadResults(
  options: Omit<GetOptions, 'folder' | 'what' | 'force'>,
  tasks: readonly TaskView[],
): Promise<GetResult[]> {
  const results: GetResult[] = [];
  const records: string[] = [];
  const download = async (what: GetOptions['what']): Promise<void> => {
    const record = recordOf(options.store.bucket, what, tasks);
    records.push(record);
    const folder = (): string => {
      const chosen =
        takeOver(record) ?? createResultFolder(results.length === 0 ? options.name : `${options.name}_kept`);
      writeFileSync(record, `${process.pid} ${basename(chosen)}`);
      return chosen;
    };
    results.push(await getFiles({ ...options, folder, what, force: false }));
  };
  if (tasks.some(({ lease }) => (lease?.output?.files ?? 0) > 0)) await download('output');
  // The sample has a limit, so the failed tasks get one of their own.
  const samples = ['failed', 'done'].map((one) =>
    sampleKept(
      options.store,
      tasks.filter(({ state }) => state === one),
    ),
  );
  if ((await Promise.all(samples)).flat().some((kept) => kept.files > 0 && !isAllOutside(kept)))
    await download('kept files');
  for (const record of records) rmSync(record, { force: true });
  return results;
}
