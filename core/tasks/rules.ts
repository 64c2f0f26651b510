/**
 * The rules for what a task may do on a cluster. Submitters can write tasks to the bucket without the client, so the node
 * checks these rules before it acts on any field of a task. The client checks them to report a mistake early.
 */
import type { TasksWorkload } from '../spec/spec.js';
import type { TaskSpec } from './queue/task.js';

export type TaskRules = Pick<TasksWorkload, 'environment' | 'processes'> & Partial<Pick<TasksWorkload, 'gpuMemoryMiB'>>;

/**
 * A variable of the workload with the names of its `dataBuckets`, separated by spaces. The role of the node can read more,
 * for example the files and the model weights of services. It is not a field, because nodes of the first release refuse
 * a spec with unknown fields. Absent: the stack is older, and only the role limits `data`.
 */
export const DATA_BUCKETS = 'SYNKTI_DATA_BUCKETS';
/** A variable of the workload with its option `python`, for the same reason. */
export const PYTHON = 'SYNKTI_PYTHON';

/**
 * Describes the first rule that the task violates, as the rest of a sentence about the task. Null: there is none.
 *
 * @param bucket the cluster's bucket, whose task objects, such as outputs, are always allowed as `data`
 */
export function violatedRule({ work, workdir, data }: TaskSpec, rules: TaskRules, bucket?: string): string | null {
  if (work.kind === 'process' && rules.processes === false) {
    return 'runs a command, but the cluster runs only containers. Set an image, or allow processes in Workload.tasks';
  }
  // A setup is a process on the node.
  if (work.kind === 'container' && workdir?.setup !== undefined) {
    return 'has a setup, which does not apply to an image. Run the commands when you build the image';
  }
  if ((work.gpus ?? 0) > 0 && rules.gpuMemoryMiB === 0) {
    return 'needs a GPU, but the cluster has none for tasks. Set gpuMemory in Workload.tasks';
  }
  const buckets = rules.environment[DATA_BUCKETS]?.split(' ');
  if (buckets === undefined) return null;
  const places = [...buckets, ...(bucket === undefined ? [] : [`${bucket}/tasks`])];
  const foreign = data.find((url) => !places.some((place) => isBelow(url, place)));
  if (foreign === undefined) return null;
  return `needs the data ${foreign}, which the cluster does not offer to tasks. Add its bucket to dataBuckets in Workload.tasks`;
}

const isBelow = (url: string, place: string): boolean =>
  `${url}/`.startsWith(`s3://${place}/`) && !url.split('/').includes('..');
