/** Advises on checkpoints, from what the code of a program seems to do. */
import { join } from 'node:path';
import { firstEntries } from '@synkti/client/terminal';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { PRIVATE_CHECKPOINT } from '@synkti/core/tasks/queue/files/run-layout';
import { checkpointPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import type { PreflightCheck } from './rule.ts';

export const CHECKPOINT_MODULE =
  /\bsynkti\.checkpoint\b|\bfrom\s+synkti\s+import\s+(\([^)]{0,500}|.{0,200})\bcheckpoint\b|\bimport\s+synkti\s+as\s+(\w+)\b[\s\S]*\b\2\.checkpoint\b/;

const MARKS_SAVES = new RegExp(`SYNKTI_CHECKPOINT_MARKER|${CHECKPOINT_MODULE.source}`);

/**
 * Warns if no code marks the checkpoints as complete, because after a failure it is too late to learn of the marker. It
 * skips the private folder, which can be marked by code that is not the project's.
 */
export const checkUnmarkedSaves: PreflightCheck = ({ project, task, command, draft }) => {
  const folder = checkpointPathOf(task);
  if (folder === undefined || folder === PRIVATE_CHECKPOINT || task.suspend === true || task.checkpoint?.resume)
    return null;
  // An Executor adds the code that marks its saves.
  const texts = [...command, ...Object.values(draft.request.files ?? {}).map(String)];
  if (MARKS_SAVES.test(texts.join(' ')) || project.findInCode(MARKS_SAVES) !== undefined) return null;
  return {
    text: 'your code does not seem to mark its checkpoints as complete, so --continue may miss the latest ones after a failure.',
    fix: 'See docs/checkpoints.md.',
  };
};

/**
 * Warns if the local checkpoint folder has files that are not sent. A rule of Git can hide the checkpoint folder
 * itself, files in it, or a folder above it.
 */
export const checkUnsentCheckpoint: PreflightCheck = ({ project, draft }) => {
  const folder = draft.inputs.checkpoint ?? PRIVATE_CHECKPOINT;
  const unsent = project.scan.withReason('checkpoint', 'git-rule');
  const top = unsent.find(({ path, kind }) => kind === 'folder' && isAtOrBelow(folder, path));
  const isUnsent = top !== undefined || unsent.some(({ path }) => path.startsWith(`${folder}/`));
  if (!isUnsent || firstEntries(join(project.root, folder), 1).length === 0) return null;
  const lines = top === undefined ? `the line !/${folder}/**` : `the lines !/${top.path}/ and !/${folder}/**`;
  return {
    text: `your local checkpoint in ${folder}/ is not sent.`,
    fix: `To resume from it, add ${lines} to .synktiignore, unless ${top?.path ?? folder}/ has private files.`,
    isRepeated: true,
  };
};
