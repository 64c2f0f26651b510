/** The messages of a task that the node fails to protect its result. Each ends with a way on that keeps the saved work. */
import { pathsText } from '../files/path-list.ts';
import type { TaskSpec } from '../task.ts';

/** A node does not know the flags that select its cluster, so it names no whole command. `run` prints one. */
const continueText = ({ id }: TaskSpec): string => `continue from the last checkpoint with --continue ${id}.`;

export const overLimitText = (reason: string, spec: TaskSpec): string =>
  `The task was stopped, because its progress can no longer be saved: ${reason}. Let the program write temporary files to $TMPDIR, or pack its files into fewer ones. Then ${continueText(spec)}`;

/** This starts the last line of a task whose saves don't count. A rehearsal looks for it. */
export const NEVER_WHOLE = 'The task was stopped, because its saves are no checkpoints: ';

export const neverWholeText = (reason: string): string => `${NEVER_WHOLE}${reason}.`;

export const lostRowsText = (path: string, spec: TaskSpec): string =>
  `The resumed program emptied ${pathsText({ files: 1, paths: [path] })}, so its rows from before the interruption would be lost. Append to that file instead, as with open(path, "a"), >>, or tee -a, and write a header only if it is empty. The checkpoint still has the rows, so then ${continueText(spec)}`;

export const brokenFilesText = (paths: readonly string[], spec: TaskSpec): string =>
  `The program succeeded, but an interruption left these files half written, and it never wrote them again: ${pathsText({ files: paths.length, paths: [...paths] })}. The results that depend on them are probably wrong. To prevent this, write each file under a name that ends in .tmp, and rename it when it is complete. The checkpoint now has all other files. To let the program write these again, ${continueText(spec)}`;

export const changedInputsText = (change: string, spec: TaskSpec): string =>
  `The task cannot resume with the inputs that it began with, because ${change}. Its results would mix both versions. To accept that, ${continueText(spec)}`;
