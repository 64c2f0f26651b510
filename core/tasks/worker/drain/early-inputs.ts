/** Says which inputs of a task a successor may fetch while the task still runs on its old node: see prepare-sender.ts. */
import { metadataOf } from '../../queue/metadata.ts';
import type { TaskSpec } from '../../queue/task.ts';

/**
 * Returns the task's data and working folder, without a working folder whose setup must not run early. A setup that the
 * user wrote can have side effects that disturb the running program. With `suspend`, the program runs its setup itself.
 */
export function preparableInputs(spec: TaskSpec): Pick<TaskSpec, 'data' | 'workdir'> {
  const { data, workdir } = spec;
  if (workdir === undefined || spec.suspend === true) return { data };
  const isSafe = workdir.setup === undefined || metadataOf(spec).pins?.hasInstaller === true;
  return isSafe ? { data, workdir } : { data };
}

/** True if the task can continue on another node, and that node has something to fetch for it. */
export function isWorthPreparing(spec: TaskSpec): boolean {
  if (spec.checkpoint === null) return false;
  const { data, workdir } = preparableInputs(spec);
  return data.length > 0 || workdir !== undefined || spec.work.kind === 'container';
}
