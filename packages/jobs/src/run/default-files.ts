/** Decides what `synkti tasks get` downloads without a flag. */
import { specOf } from '@synkti/aws/tasks/end';
import type { TaskView } from '@synkti/aws/tasks/view';
import { START } from '@synkti/core/tasks/queue/files/run-layout';
import { metadataOf } from '@synkti/core/tasks/queue/metadata';
import { sampleKept } from '../tasks/download/kept-files.ts';
import { findTasks, type TaskQueue } from '../tasks/named-tasks.ts';

/**
 * Chooses the kept files if the tasks are all done, and have no output folder, or came from `run` and have left it empty.
 * `run` delivers the files beside an empty output, and names `tasks get` as the way to get the same later. For a task
 * of `submit`, an empty output must stay an error, because scripts such as `tasks get ID model && publish model` rely
 * on it.
 */
export async function chooseDefaultDownload(queue: TaskQueue, name: string): Promise<'output' | 'kept files'> {
  const { tasks } = await findTasks(queue, [name]);
  const hasNoOutput = tasks.every(({ state, lease }) => state === 'done' && lease?.output === undefined);
  if (hasNoOutput && tasks.some(({ lease }) => lease?.hasKeptFiles)) return 'kept files';
  if (!tasks.every(({ state, lease }) => state === 'done' && lease?.output?.files === 0)) return 'output';
  const kept = (await sampleKept(queue.store, tasks)).find(({ files }) => files > 0);
  return kept !== undefined && (await isFromRun(queue, kept.task)) ? 'kept files' : 'output';
}

/** True if `synkti run` submitted the task. */
async function isFromRun({ store, reader }: TaskQueue, task: TaskView): Promise<boolean> {
  // A node archives a task shortly after its end, and only its record then has the spec.
  const spec =
    (await specOf(store, task)) ?? (await reader.read([task.id])).tasks.find(({ key }) => key === task.key)?.spec;
  if (spec == null) return false;
  const { runPlace, runSettings } = metadataOf(spec);
  return spec.work.kind === 'process' ? spec.work.command[1] === START : (runPlace ?? runSettings) !== undefined;
}
