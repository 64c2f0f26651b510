/** Gives all calls of an Executor one hash seed, so that they agree on `hash()` of a text and on the order of a set. */
import { tasksOf } from '@synkti/aws/tasks/room';
import { unzip } from '@synkti/aws/zip';
import type { Spec } from '@synkti/core/spec/spec';
import { secretsOfTask } from '@synkti/core/tasks/cluster-secrets';
import { OWN_FOLDER } from '@synkti/core/tasks/queue/files/run-layout';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';

export const HASH_SEED = 'PYTHONHASHSEED';
/**
 * The seed to use if nobody has chosen one. A constant also lets the Executors of one program agree, as pools do that
 * fork from it.
 */
const DEFAULT_SEED = '1';

export interface SeedSources {
  /** True if the task gets a seed that the user has chosen: see `hasHashSeed`. */
  readonly isGiven: boolean;
  /** The seed of the calls that an earlier program has submitted under the same name. They can have none. */
  readonly stored: string | undefined;
  /** The seed in the environment of the calling program. */
  readonly callers: string | null;
}

/** True if the Executor's options, the cluster, or the `variables` of the project's environment.yml set a seed. */
export function hasHashSeed(task: TaskSpec, cluster: Spec, archive: Buffer): boolean {
  const { environment, secrets } = tasksOf(cluster);
  if (HASH_SEED in { ...environment, ...secrets, ...task.environment, ...secretsOfTask(task) }) return true;
  // Only an environment of conda starts with bash. Its variables are exported by a script in the archive.
  if (task.work.kind !== 'process' || task.work.command[0] !== 'bash') return false;
  return unzip(archive).some(
    ({ path, bytes }) => path === `${OWN_FOLDER}/project.sh` && bytes.includes(`export ${HASH_SEED}=`),
  );
}

/**
 * Returns the task with its seed, and a note if that is not the one of the calling program. A seed that the user has
 * set stays. Otherwise, that of earlier calls comes first, then the caller's, then the default.
 */
export function withHashSeed(
  task: TaskSpec,
  { isGiven, stored, callers }: SeedSources,
): { task: TaskSpec; notes: readonly string[] } {
  if (isGiven) return { task, notes: [] };
  const seed = stored ?? callers ?? DEFAULT_SEED;
  const note = `The calls of ${task.id} keep ${HASH_SEED}=${seed}, with which they started. To use ${callers}, choose a new name.`;
  return {
    task: { ...task, environment: { ...task.environment, [HASH_SEED]: seed } },
    notes: callers === null || callers === seed ? [] : [note],
  };
}
