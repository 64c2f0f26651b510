/** Downloads what nodes have rescued at interruptions, with one subfolder for each execution. */
import { basename, join, resolve, sep } from 'node:path';
import type { TaskView } from '@synkti/aws/tasks/view';
import { wrap } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { countText, showBytes } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { findTasks } from '../named-tasks.ts';
import { type GetOptions, type GetResult, getFiles, NoFiles } from './get.ts';
import { leftBehindNote, rescuedExecutions } from './left-behind.ts';

export interface Rescued {
  /** This is absent if no file has arrived. */
  readonly download?: Pick<GetResult, 'folder' | 'files' | 'bytes'>;
  /** Lines for stderr. */
  readonly text: string;
}

const MAX_GAPS = 3;

/**
 * Returns the folder for rescued files. Scripts use all that is in the folder of the results, so rescued files go
 * beside it, but never above the current one.
 */
const rescueFolderFor = (folder: string, name: string): string =>
  join(process.cwd(), sep).startsWith(join(resolve(folder), sep))
    ? `${name}_rescued`
    : join(folder, '..', `${basename(resolve(folder))}_rescued`);

/**
 * Downloads the files of `tasks get`, and the rescued ones beside them. A task that has not ended, or was canceled, can have
 * only rescued files, which then stand in for its kept files.
 * @throws as `getFiles` does
 */
export async function getWithRescued(
  options: GetOptions & { readonly folder: string },
): Promise<{ readonly got: GetResult; readonly rescued: Rescued }> {
  const { store, name, folder, what } = options;
  if (what === 'checkpoint') return { got: await getFiles(options), rescued: { text: '' } };
  const got = await getFiles(options).catch((error) => (error instanceof NoFiles ? error : Promise.reject(error)));
  const tasks =
    got instanceof NoFiles || what === 'kept files' || got.missing.length > 0
      ? (await findTasks(options, [name])).tasks
      : got.tasks;
  if (got instanceof NoFiles && what === 'output') {
    throw new UserError(`${got.message}\n${await leftBehindNote(store, tasks)}`.trimEnd());
  }
  const found = await getRescued(options, tasks, () => rescueFolderFor(folder, name));
  const rescued = { ...found, text: found.text + (await leftBehindNote(store, tasks, false)) };
  if (!(got instanceof NoFiles)) return { got, rescued };
  if (found.download === undefined) throw new UserError(`${got.message}\n${rescued.text}`.trimEnd());
  const none = { folder, what, gaps: [], files: 0, bytes: 0, unchanged: 0, unchangedOutput: null, hiddenNote: null };
  return { got: { ...none, tasks: [], kept: [], exposures: [], missing: [] }, rescued };
}

/**
 * Downloads the files that nodes have rescued at the interruptions of these tasks. It never rejects, because the
 * results do not depend on these files.
 */
export async function getRescued(
  options: Omit<GetOptions, 'folder' | 'what'>,
  tasks: readonly TaskView[],
  folder: () => string,
): Promise<Rescued> {
  if (tasks.every((task) => rescuedExecutions(task).length === 0)) return { text: '' };
  try {
    const { files, bytes, gaps, ...got } = await getFiles({ ...options, folder, what: 'rescued files' });
    const text = `Rescued files: ${got.folder} (${countText(files, 'file')}, ${showBytes(bytes)})\n${gapsText(gaps)}`;
    return { download: { folder: resolve(got.folder), files, bytes }, text };
  } catch (error) {
    if (error instanceof NoFiles) return { text: gapsText(error.gaps) };
    return { text: `The rescued files of ${options.name} are not downloaded: ${messageOf(error)}\n` };
  }
}

const gapsText = (gaps: readonly string[]): string =>
  [...gaps.slice(0, MAX_GAPS), ...(gaps.length > MAX_GAPS ? ['Other rescues are incomplete too.'] : [])]
    .flatMap((gap) => wrap(gap, 80))
    .map((line) => `${line}\n`)
    .join('');
