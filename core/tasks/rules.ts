/**
 * The rules for what a task may do on a cluster. Submitters can write tasks to the bucket without the client, so the node
 * checks these rules before it acts on any field of a task.
 */
import type { TasksWorkload } from '../spec/spec.js';
import type { TaskSpec } from './queue/task.js';

export type TaskRules = Pick<TasksWorkload, 'processes'>;

/** Describes the first rule that the task violates, as the rest of a sentence about the task. Null: there is none. */
export function violatedRule({ work, workdir }: TaskSpec, { processes = true }: TaskRules): string | null {
  if (work.kind === 'process' && !processes) {
    return 'runs a command, but the cluster runs only containers. Set an image, or allow processes in Workload.tasks';
  }
  // A setup is a process on the node.
  if (work.kind === 'container' && workdir?.setup !== undefined) {
    return 'has a setup, which does not apply to an image. Run the commands when you build the image';
  }
  return null;
}
