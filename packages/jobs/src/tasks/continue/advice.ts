/** Chooses the ID and the command with which a user can run a fix. */

import { byName } from '@synkti/aws/tasks/ids';
import type { TaskView } from '@synkti/aws/tasks/view';
import { wrap } from '@synkti/client/terminal';
import { MAX_ARRAY_ID_LENGTH } from '@synkti/core/tasks/queue/arrays/arrays';
import { resumePoint } from '@synkti/core/tasks/queue/leases';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import type { TaskQueue } from '../named-tasks.ts';
import { failureCause, lacksPackages } from '../reports/failure.ts';
import type { Submission } from '../submit/submission.ts';

const IDS_PER_READING = 10;

/** Returns the IDs after `train` or `train-v2`, without the first `skipped` of them. */
export function laterVersions(id: string, skipped: number, count: number): string[] {
  const [, base = id, version = '1'] = /^(.+)-v([1-9]\d{0,3})$/.exec(id) ?? [];
  const suffixes = Array.from({ length: count }, (_, n) => `-v${Number(version) + 1 + skipped + n}`);
  return suffixes.map((suffix) => `${base.slice(0, MAX_ARRAY_ID_LENGTH - suffix.length)}${suffix}`);
}

/**
 * Returns the first unused ID of `train-v2`, `train-v3`, and so on, and the used one before it, if that is newer than
 * `id`. `train-2` would be the ID of a member of the array `train`.
 */
export async function findVersionedIds(
  { reader }: Pick<TaskQueue, 'reader'>,
  id: string,
): Promise<{ free: string; newest: string | null }> {
  let newest: string | null = null;
  for (let skipped = 0; ; skipped += IDS_PER_READING) {
    const candidates = laterVersions(id, skipped, IDS_PER_READING);
    const find = byName((await reader.read(candidates)).tasks);
    for (const name of candidates) {
      if (find(name).length === 0) return { free: name, newest };
      newest = name;
    }
  }
}

/** True if a task has failed or was canceled. It is false for one that still waits or runs. */
export const isUnfinished = ({ state }: TaskView): boolean => state === 'failed' || state === 'canceled';

const MAX_LOOKED_UP = 100;

/**
 * Says how to continue the tasks of a file that have failed or were canceled. Returns null if none of them has work to
 * keep.
 */
export async function adviceForLines(
  { reader }: Pick<TaskQueue, 'reader'>,
  tasks: readonly TaskSpec[],
): Promise<string | null> {
  const ids = tasks.slice(0, MAX_LOOKED_UP).map(({ id }) => id);
  const find = byName(ids.length === 0 ? [] : (await reader.read(ids)).tasks);
  const failed = tasks.filter((task) => hasWorkToKeep(task, find(task.id))).map(({ id }) => id);
  if (failed.length === 0) return null;
  return `To run a fix and keep the finished work of ${several(failed, 3)}, submit ${failed.length === 1 ? 'it' : 'each'} with a new "id", and with "continue": "${failed[0]}"${failed.length === 1 ? '' : ' and so on'}.`;
}

/**
 * True if a task has failed or was canceled, and has a checkpoint, a source, or finished members that `--continue`
 * would keep. A failed download has other advice.
 */
function hasWorkToKeep(task: TaskSpec, views: readonly TaskView[]): boolean {
  // The fix changes where the program finds its state, so it would start over on top of its saved files.
  if (views.some(({ lease }) => failureCause(lease) === 'unsafe load')) return false;
  const hasSource = (task.continues?.sources.length ?? 0) > 0;
  // An image of `suspend` holds the old program in its memory, so it is of no use to a fix.
  const hasCheckpoint = task.suspend !== true && views.some(({ lease }) => resumePoint(lease, task) !== null);
  const needsFix = views.some((view) => isUnfinished(view) && !lacksPackages(view));
  return needsFix && (hasSource || hasCheckpoint || views.some(({ state }) => state === 'done'));
}

/** Returns how to continue a submission that has failed, or an empty text if no work could be kept. */
export async function adviceAfterFailure(
  queue: Pick<TaskQueue, 'reader'>,
  tasks: readonly TaskSpec[],
  { commandWith, givenIds }: Pick<Submission, 'commandWith' | 'givenIds'>,
): Promise<string> {
  const [task] = tasks;
  if (commandWith === undefined || task === undefined) {
    const advice = await adviceForLines(queue, tasks);
    return advice === null ? '' : `${wrap(advice, 80).join('\n')}\n`;
  }
  if (!hasWorkToKeep(task, byName((await queue.reader.read([task.id])).tasks)(task.id))) return '';
  const id = givenIds ? (await findVersionedIds(queue, task.id)).free : undefined;
  const command = commandWith({ id, continue: task.id, fromStart: task.suspend });
  return `To run your fix, and keep the finished work:\n  ${command}\n`;
}
