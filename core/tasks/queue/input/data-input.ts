/** Turns the paths that a user wrote in `data` into what a spec stores. */
import type { Result } from '../../../result.ts';
import { Problem } from '../../../spec/field.ts';
import { show } from '../../../text/format.ts';
import { isLocalPath, localDataOf } from '../data/data-urls.ts';
import { isAtOrBelow } from '../files/file-names.ts';
import type { Workdir } from '../task.ts';
import type { TaskInput } from './task-options.ts';

export interface AddedData {
  readonly url: string;
  /** The path of the data in the working folder, if it lies there. */
  readonly inWorkdir: string | undefined;
  /** The name, if the data is a single file. */
  readonly file: string | undefined;
}

export type AddData = (path: string, workdir: string | undefined) => Result<AddedData>;
export type DataLinks = Workdir['dataLinks'];

export function resolveData(input: TaskInput, add: AddData | undefined): { data: string[]; dataLinks: DataLinks } {
  const links = new Map<string, string>();
  const data = input.data.map((entry, index) => {
    // Nothing would check or renew the objects of such a task at its submission.
    if (localDataOf(entry) !== null)
      throw new Problem('"data" refers to another task\'s upload. Specify the folder instead.');
    if (!isLocalPath(entry)) return entry;
    if (add === undefined)
      throw new Problem(`"data" must be an S3 URL such as "s3://bucket/prefix", not ${show(entry)}.`);
    const added = add(entry, input.workdir);
    if (!added.ok) throw new Problem(`"data": ${added.error}.`);
    const { url, inWorkdir, file } = added.value;
    if (inWorkdir !== undefined) links.set(inWorkdir, file === undefined ? `${index}` : `${index}/${file}`);
    return url;
  });
  const paths = [...links.keys()];
  const saved = paths.find((path) => overlaps(path, input.checkpoint?.folder));
  if (saved !== undefined) {
    throw new Problem(
      `the data ${show(saved)} cannot overlap the checkpoint ${show(input.checkpoint?.folder)}, or the task would resume from your local files. Use separate folders, such as data/raw and data/processed.`,
    );
  }
  // The link to a folder also leads to the data in it.
  const topmost = [...links].filter(([path]) => !paths.some((top) => top !== path && isAtOrBelow(path, top)));
  return { data, dataLinks: links.size === 0 ? undefined : topmost.map(([path, target]) => ({ path, target })) };
}

export const overlaps = (path: string, folder: string | undefined): boolean =>
  folder !== undefined && (isAtOrBelow(path, folder) || isAtOrBelow(folder, path));
