/** The address of a task's results, and the reason if it has none. */

import { joinUnchanged, type UnchangedFiles } from '@synkti/core/tasks/queue/files/unchanged-files';
import { outputPrefix } from '@synkti/core/tasks/queue/keys';
import type { Lease } from '@synkti/core/tasks/queue/task';
import type { TaskView } from './view.ts';

/** Returns null unless the task is done and its node has uploaded its output folder. Another task can take it as `data`. */
export const outputUriOf = (bucket: string, lease: Lease | null): string | null =>
  lease?.state === 'done' && lease.output !== undefined
    ? `s3://${bucket}/${outputPrefix(lease, lease.output.fencingToken)}`
    : null;

/** Returns the files in the outputs of tasks that these did not write. With several tasks, a path starts with the ID. */
export const unchangedIn = (tasks: readonly Pick<TaskView, 'id' | 'lease'>[]): UnchangedFiles | undefined =>
  joinUnchanged(tasks.map(({ id, lease }) => [tasks.length === 1 ? '' : `${id}/`, lease?.output?.unchanged]));
