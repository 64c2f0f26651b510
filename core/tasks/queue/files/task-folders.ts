/**
 * The checkpoint folder and the output folder of a task, either of which can be the working folder itself.
 *
 * A spec has an ordinary name in place of the path `.`, and requires the feature `wholeWorkdir`.
 */

import type { TaskSpec } from '../task.ts';
import { isAtOrBelow } from './file-names.ts';

/** What a spec stores in place of `.`. */
const WHOLE_WORKDIR = '(working folder)';

export const storedFolder = (path: string): string => (path === '.' ? WHOLE_WORKDIR : path);

const pathOf = (folder: string | undefined, { requires }: Pick<TaskSpec, 'requires'>): string | undefined =>
  folder === WHOLE_WORKDIR && requires?.includes('wholeWorkdir') === true ? '.' : folder;

/** Returns the path in the working folder, or undefined if the task has no checkpoints. */
export const checkpointPathOf = (spec: Pick<TaskSpec, 'checkpoint' | 'requires'>): string | undefined =>
  pathOf(spec.checkpoint?.folder, spec);

/** True for a task of `run` without `--checkpoint`. What its program does decides what is saved, if anything. */
export const hasAutomaticCheckpoints = ({ checkpoint }: Pick<TaskSpec, 'checkpoint'>): boolean =>
  checkpoint?.isAutomatic === true;

/** Returns the folder that a checkpoint with these details is of, or undefined if the task has no checkpoints. */
export const savedPathOf = (
  spec: Pick<TaskSpec, 'checkpoint' | 'requires'>,
  details: { readonly overlay?: object | undefined },
): string | undefined =>
  hasAutomaticCheckpoints(spec) && details.overlay !== undefined ? '.' : checkpointPathOf(spec);

/** Returns the output folder if a checkpoint does not contain it, and otherwise undefined. */
export function unsavedOutputOf(spec: Pick<TaskSpec, 'checkpoint' | 'output' | 'requires'>): string | undefined {
  const [checkpoint, output] = [checkpointPathOf(spec), outputPathOf(spec)];
  const isSaved =
    checkpoint === '.' || (checkpoint !== undefined && output !== undefined && isAtOrBelow(output, checkpoint));
  return isSaved ? undefined : output;
}

/** Returns the path in the working folder, or undefined if the task keeps no output. */
export const outputPathOf = (spec: Pick<TaskSpec, 'output' | 'requires'>): string | undefined =>
  pathOf(spec.output, spec);

/** The output folder of the tasks of Python's Executor. */
export const CALL_OUTCOMES = '.synkti-outcomes';

/** True for a task of `synkti run` or `synkti.submit`, which add at least one of these keys. */
export const isProjectTask = (spec: Pick<TaskSpec, 'output'>): boolean =>
  ('runPlace' in spec || 'runSettings' in spec) && spec.output !== CALL_OUTCOMES;

/** True if the node watches for files that the checkpoint lacks: see at-risk.ts. */
export const mayLeaveFiles = (spec: TaskSpec): boolean =>
  isProjectTask(spec) && spec.suspend !== true && (checkpointPathOf(spec) ?? '.') !== '.';
