/**
 * Turns a task into its reference: the same program with the same paths and variables, of which Synkti saves nothing. Pure.
 *
 * A process becomes a task without checkpoints, and a shell provides their folder and variables. So the reference relies on
 * none of the code that it judges, and works with the agent of any release. An image may lack a shell, and only the agent
 * can mount its folders, so a container asks the agent to leave them alone. So does a task with automatic checkpoints, whose
 * agent then tells whether the program has saved at all.
 */

import { checkpointPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';

/** agent/tasks/execution/execution-folders.ts defines these paths. */
const PROVIDE_FOLDER = `export SYNKTI_CHECKPOINT_DIR="$PWD$1" SYNKTI_CHECKPOINT_MARKER="\${PWD%/*}/marker/consistent"
shift
/bin/mkdir -p "$SYNKTI_CHECKPOINT_DIR" && exec "$@"`;

export function plainTask(spec: TaskSpec): TaskSpec {
  const { checkpoint, work } = spec;
  if (checkpoint === null) return spec;
  // Without an interval and a fault, a task with `suspend` gets no dump.
  if (spec.suspend === true) return { ...spec, checkpoint: { ...checkpoint, intervalMs: null } };
  if (work.kind === 'container' || checkpoint.isAutomatic)
    return { ...spec, checkpoint: { ...checkpoint, intervalMs: null, isUnsaved: true } };
  const path = checkpointPathOf(spec);
  const command = ['/bin/sh', '-c', PROVIDE_FOLDER, 'sh', path === '.' ? '' : `/${path}`, ...work.command];
  return { ...spec, checkpoint: null, work: { ...work, command } };
}
