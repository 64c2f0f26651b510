/** Chooses which files of an execution are its output, and which are kept: see core/tasks/queue/files/kept-files.ts. */

import { isAtOrBelow, toRaw } from '@synkti/core/tasks/queue/files/file-names';
import { keepsOtherFiles } from '@synkti/core/tasks/queue/files/kept-files';
import { checkpointPathOf, isProjectTask, outputPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { KeepReason } from '@synkti/core/tasks/worker/port';
import { isHidden, type Skips } from '../files/scan.ts';
import { skipsVirtualEnvironments } from '../output/environments.ts';

const ALL: Skips = () => true;

/** A task with `suspend` has no checkpoint folder. */
export const checkpointFolderOf = (spec: TaskSpec): string | undefined =>
  spec.suspend === true ? undefined : checkpointPathOf(spec);

const rawPathsOf = (...paths: (string | undefined)[]): string[] =>
  paths.flatMap((path) => (path === undefined ? [] : toRaw(path)));

/**
 * Extends a filter to skip virtual environments, which are not results of `synkti run`. A checkpoint keeps them,
 * because the resumed program expects them.
 */
export function withoutEnvironments(spec: TaskSpec, scanned: string, skips: Skips): Skips {
  if (!isProjectTask(spec)) return skips;
  const isEnvironment = skipsVirtualEnvironments(scanned);
  return (rawPath) => skips(rawPath) || isEnvironment(rawPath);
}

/**
 * Returns the filter for the part of the working folder that is kept, or null if none is.
 * @param provided returns a filter that skips what the task has not written
 */
export async function keptPartOf(
  spec: TaskSpec,
  reason: KeepReason,
  workFolder: string,
  provided: () => Promise<Skips>,
): Promise<Skips | null> {
  const [output, checkpoint] = [outputPathOf(spec), checkpointFolderOf(spec)];
  const isMoving = reason === 'interruption' || reason === 'move';
  const hasNamed = reason === 'failure' || reason === 'cancel' || reason === 'interruption';
  const hasOthers = reason === 'empty-output' || (keepsOtherFiles(spec) && !(isMoving && checkpoint === '.'));
  if (!hasNamed && !hasOthers) return null;
  const skipsProvided = await provided();
  const named = rawPathsOf(output, checkpoint);
  const isOnPath = (rawPath: string) => named.some((top) => isAtOrBelow(rawPath, top) || isAtOrBelow(top, rawPath));
  // As in a checkpoint, the working folder itself counts without the provided files.
  const skipsRest = named.includes('.') ? skipsProvided : ALL;
  const skipsUnnamed: Skips = hasNamed ? (rawPath) => !isOnPath(rawPath) && skipsRest(rawPath) : ALL;
  // Beside an output, users expect a checkpoint folder to be deleted.
  const apart = output === undefined ? [] : named;
  const isEnvironment = skipsVirtualEnvironments(workFolder);
  // The working folder can be the home folder too, in which programs keep their tokens under hidden names.
  const skipsOthers: Skips = hasOthers
    ? (rawPath) => skipsProvided(rawPath) || isHidden(rawPath) || apart.includes(rawPath) || isEnvironment(rawPath)
    : ALL;
  const saved = rawPathsOf(checkpoint);
  return withoutEnvironments(
    spec,
    workFolder,
    (rawPath) =>
      (isMoving && (saved.includes(rawPath) || skipsProvided(rawPath))) ||
      (skipsUnnamed(rawPath) && skipsOthers(rawPath)),
  );
}
