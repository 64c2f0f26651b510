/**
 * Tells a user about the files in their local checkpoint folder. A run on the user's machine leaves files in the
 * checkpoint folder. They are sent like all others, because users also put a first state there on purpose. But a task
 * then resumes from them, even if it is said to start from the beginning.
 */

import { join } from 'node:path';
import { type Advice, wrap } from '@synkti/client/terminal';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { checkpointPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { shellWord } from '@synkti/core/text/split-command';
import type { PackedFolder } from '../upload/workdir.ts';
import { type BucketAccess, TaskFiles } from './files.ts';

/** Matches the files that only keep a folder in Git. */
const PLACEHOLDER = /\/\.(keep|gitkeep|gitignore|synktiignore)$/;

/** Returns the task's checkpoint folder. It is undefined with `suspend`, which saves memory instead. */
const checkpointFolderOf = (task: TaskSpec): string | undefined =>
  task.suspend === true ? undefined : checkpointPathOf(task);

/**
 * Returns those of the paths that lie in the task's checkpoint folder. With the checkpoint `.`, nothing tells a state
 * from the program's own files, so this finds none.
 */
const checkpointFiles = (task: TaskSpec, paths: Iterable<string>): string[] =>
  [...paths].filter(
    (path) =>
      checkpointFolderOf(task) !== undefined &&
      path.startsWith(`${checkpointFolderOf(task)}/`) &&
      !PLACEHOLDER.test(path),
  );

const packedFolderOf = ({ workdir }: TaskSpec, folders: readonly PackedFolder[]): PackedFolder | undefined =>
  folders.find(({ sha256 }) => sha256 === workdir?.sha256);

export const BEGINNING = 'the beginning';

/** Says from where a task starts that gets no checkpoint of another task. */
export const startText = (task: TaskSpec, folders: readonly PackedFolder[]): string =>
  checkpointFiles(task, packedFolderOf(task, folders)?.paths ?? []).length > 0 ? 'your local checkpoint' : BEGINNING;

/** Returns the line of `.synktiignore` that excludes the task's checkpoint folder. */
const ignoreRule = (task: TaskSpec): string => `/${checkpointFolderOf(task)?.replace(/[*?[\]]/g, '\\$&')}/`;

const oneTaskPerFolder = (tasks: readonly TaskSpec[]): TaskSpec[] => [
  ...new Map(tasks.map((task) => [`${task.workdir?.sha256} ${checkpointFolderOf(task)}`, task])).values(),
];

/** Returns a note for each working folder that is sent with files in its checkpoint folder. */
export const localCheckpointNotes = (tasks: readonly TaskSpec[], folders: readonly PackedFolder[]): Advice[] =>
  oneTaskPerFolder(tasks).flatMap((task) => {
    const { folder = '.', paths = [] } = packedFolderOf(task, folders) ?? {};
    const files = checkpointFiles(task, paths);
    if (files.length === 0) return [];
    const effect =
      task.continues === undefined
        ? 'Each task will resume from them. To start from the beginning'
        : 'Each task will resume from them, unless it has saved its own version. To leave them out';
    const text = printable(
      `your checkpoint folder has files, which are sent: ${several(files)}. ${effect}, add ${ignoreRule(task)} to ${join(folder, '.synktiignore')}, and submit again.`,
    );
    return { text, isRepeated: true };
  });

/**
 * Returns advice to start from the beginning, with the steps that make it true.
 * @param goal such as `To start from the beginning`
 * @param step a command, or what to change in a task file
 */
export function startOverAdvice(
  task: TaskSpec,
  folders: readonly PackedFolder[],
  goal: string,
  step: { readonly command: string } | { readonly edit: string },
): string {
  const packed = packedFolderOf(task, folders);
  const files = checkpointFiles(task, packed?.paths ?? []);
  const paragraph = (text: string): string => wrap(printable(text), 80).join('\n');
  if (packed === undefined || files.length === 0) {
    const advice = 'command' in step ? `${goal}:\n  ${step.command}` : `${goal}, ${step.edit}.`;
    const isWhole = packed !== undefined && checkpointFolderOf(task) === '.';
    return isWhole ? `${advice}\nFirst delete any files from a local run, or the task will resume from them.` : advice;
  }
  // The file may lack its last line end.
  const ignore = `  printf '\\n%s\\n' ${shellWord(ignoreRule(task))} >> ${shellWord(join(packed.folder, '.synktiignore'))}`;
  const first = paragraph(`${goal}, without your local checkpoint (${several(files, 3)}):`);
  return `${first}\n${ignore}\n${'command' in step ? `  ${step.command}` : `Then ${step.edit}.`}`;
}

/**
 * Returns a note if a retried run without a checkpoint will still resume from the files of its submission, which a
 * retry has too.
 */
export async function retriedCheckpointNotes(bucket: BucketAccess, runs: readonly TaskSpec[]): Promise<Advice[]> {
  const stored = new TaskFiles(bucket, [], []);
  for (const run of oneTaskPerFolder(
    runs.filter((one) => one.resume === null && sourceOf(one) === null && checkpointFolderOf(one)),
  )) {
    const files = checkpointFiles(run, (await stored.workdirOf(run))?.keys() ?? []);
    if (files.length === 0) continue;
    const text = `${run.id} was submitted with files in its checkpoint folder, and will resume from them: ${several(files)}. To start without them, add ${ignoreRule(run)} to .synktiignore, and submit it with another ID.`;
    return [{ text: printable(text) }];
  }
  return [];
}
