/** Tells a user which files of their data a task cannot rewrite: see core/tasks/queue/data/writable-data.ts. */

import { type Advice, asRisks } from '@synkti/client/terminal';
import { readOnlyFiles, SHARED_COPY_BYTES, SINGLE_COPY_BYTES } from '@synkti/core/tasks/queue/data/writable-data';
import { several, showBytes } from '@synkti/core/text/format';
import type { Submission } from '../submit/submission.ts';

const FIX =
  'If the program rewrites such a file, pass only its inputs as data, such as --data data/raw. To follow the links, write "find -L" and "grep -R".';

type Submitted = Pick<Submission, 'tasks' | 'arrays' | 'localData'>;

/** It looks only at the first task that has data in its working folder. */
export function readOnlyNotes({ tasks, arrays, localData }: Submitted, isLocal: boolean): Advice[] {
  const task = tasks.find(({ workdir }) => workdir?.dataLinks);
  if (task === undefined) return [];
  const files = (task.workdir?.dataLinks ?? []).flatMap(({ path, target }) => {
    const data = localData.find(({ provisionalUrl }) => provisionalUrl === task.data[Number.parseInt(target, 10)]);
    return data?.files.map((file) => ({ ...file, path: data.isFile ? path : `${path}/${file.path}` })) ?? [];
  });
  const [limit, who] = arrays.has(task.id)
    ? [SHARED_COPY_BYTES, 'each task of an array']
    : task.suspend === true
      ? [SHARED_COPY_BYTES, 'a task with --suspend']
      : [isLocal ? SINGLE_COPY_BYTES : Number.POSITIVE_INFINITY, 'on a disk without reflinks, a task'];
  const paths = readOnlyFiles(files, limit).map(({ path }) => path);
  if (paths.length === 0) return [];
  return asRisks([
    `${who} gets its own copy of only ${showBytes(limit)} of the data, and read-only links to the rest: ${several(paths.reverse(), 3)}. ${FIX}`,
  ]);
}
