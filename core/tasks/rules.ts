/**
 * The rules for what a task may do on a cluster. A submitter can bypass the client and write a task straight to the
 * bucket, so the node enforces these rules before it acts on any field of a task. The client also checks them, to
 * report mistakes early.
 */
import type { TasksWorkload } from '../spec/spec.ts';
import { localDataOf } from './queue/data/data-urls.ts';
import { producerOf } from './queue/fields.ts';
import type { TaskSpec } from './queue/task.ts';

export type TaskRules = Pick<TasksWorkload, 'environment' | 'processes'> &
  Partial<Pick<TasksWorkload, 'gpuMemoryMiB' | 'suspend'>>;

/**
 * The workload's environment variable that lists its `dataBuckets`, separated by spaces. The list is needed because the
 * node's role can read more than tasks should, such as the files and model weights of services. Without
 * the variable, only the role limits a task's `data`.
 */
export const DATA_BUCKETS = 'SYNKTI_DATA_BUCKETS';
/** The environment variable that carries the workload's `python` option. */
export const PYTHON = 'SYNKTI_PYTHON';
/** Only a rehearsal sets this variable: the folder with the commands of a Python that lacks the machine's packages. */
export const EMPTY_PYTHON = 'SYNKTI_EMPTY_PYTHON';

/**
 * Describes the first rule that the task violates, or returns null if it violates none. The text completes a sentence
 * whose subject is the task.
 *
 * @param bucket the cluster's bucket, whose task objects, such as outputs, are always allowed as `data`
 */
export function violatedRule(task: TaskSpec, rules: TaskRules, bucket?: string): string | null {
  const { work, workdir, data, suspend } = task;
  if (work.kind === 'process' && rules.processes === false) {
    return 'runs a command, but the cluster runs only containers. Set an image, or allow processes in Workload.tasks';
  }
  // A setup command would run directly on the node, outside the container.
  if (work.kind === 'container' && workdir?.setup !== undefined) {
    return 'has a setup, which does not apply to an image. Run the commands when you build the image';
  }
  if ((work.gpus ?? 0) > 0 && rules.gpuMemoryMiB === 0) {
    return 'needs a GPU, but the cluster has none for tasks. Set gpuMemory in Workload.tasks';
  }
  if (suspend === true && rules.suspend === undefined) {
    return 'uses "suspend", which the cluster does not offer. Deploy it with the option suspend of Workload.tasks';
  }
  if (suspend === true && (work.kind === 'container' || (work.gpus ?? 0) > 0 || task.gpuMemoryMiB > 0)) {
    return 'uses "suspend" with a container or a GPU. Use "checkpoint" instead';
  }
  const buckets = rules.environment[DATA_BUCKETS]?.split(' ');
  if (buckets === undefined) return null;
  const allowedPrefixes = [...buckets, ...(bucket === undefined ? [] : [`${bucket}/tasks`])];
  const forbiddenUrl = data.find(
    (url) =>
      producerOf(url) === null && localDataOf(url) === null && !allowedPrefixes.some((prefix) => isUnder(url, prefix)),
  );
  if (forbiddenUrl === undefined) return null;
  return `needs the data ${forbiddenUrl}, which the cluster does not offer to tasks. Add its bucket to dataBuckets in Workload.tasks, or to --read-bucket if up created the cluster`;
}

const isUnder = (url: string, prefix: string): boolean =>
  `${url}/`.startsWith(`s3://${prefix}/`) && !url.split('/').includes('..');
