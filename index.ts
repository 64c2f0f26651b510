/**
 * The entry point of the package: the CDK constructs of lib/, and Synkti. CDK apps import it too, so the AWS SDK is
 * loaded only when a program creates a temporary cluster.
 */
import type { TemporaryClusterOptions } from './tools/temporary/options.js';
import type { AwsOptions } from './tools/temporary/options-aws.js';
import type { SubmitOptions } from './tools/temporary/submit.js';
import type { TaskQueryOptions } from './tools/temporary/tasks.js';
import type {
  TaskCancellation,
  TaskLog,
  TaskOptions,
  TaskResult,
  TaskStatus,
  TemporaryCluster,
  TemporaryClusterSummary,
} from './tools/temporary/types.js';
import type { WaitOptions } from './tools/temporary/wait.js';

export * from './lib/index.js';
export { TemporaryClusterError, type TemporaryClusterErrorCode } from './tools/temporary/error.js';
export type { OnSignal, TemporaryClusterOptions } from './tools/temporary/options.js';
export type { AwsOptions } from './tools/temporary/options-aws.js';
export type { SubmitOptions } from './tools/temporary/submit.js';
export type { TaskQueryOptions } from './tools/temporary/tasks.js';
export type {
  Owner,
  TaskCancellation,
  TaskLog,
  TaskOptions,
  TaskResult,
  TaskStatus,
  TemporaryCluster,
  TemporaryClusterSummary,
  TemporaryNode,
} from './tools/temporary/types.js';
export type { WaitOptions } from './tools/temporary/wait.js';

/**
 * Creates and lists temporary clusters, and submits and manages batch tasks, from a program.
 *
 * await using cluster = await Synkti.createTemporaryCluster({
 *       nodes: 4,
 *       workload: Workload.process({ command: ['node', 'server.mjs'], port: 8080 }),
 *     });
 */
export const Synkti = {
  /**
   * Creates a cluster and waits until it is ready. The cluster is deleted when its scope ends or the process exits. If the
   * process crashes, the cluster deletes itself when its lease expires.
   *
   * @throws TemporaryClusterError after it has deleted all created resources
   */
  async createTemporaryCluster(options: TemporaryClusterOptions): Promise<TemporaryCluster> {
    const { createTemporaryCluster } = await import('./tools/temporary/index.js');
    return createTemporaryCluster(options);
  },

  /** Lists the temporary clusters of all users in a Region. @throws TemporaryClusterError */
  async listTemporaryClusters(options: AwsOptions = {}): Promise<TemporaryClusterSummary[]> {
    const { listTemporaryClusters } = await import('./tools/temporary/index.js');
    return listTemporaryClusters(options);
  },

  /**
   * Submits batch tasks to a cluster, like `synkti submit`: all of them or none. Returns their IDs.
   *
   * @throws TemporaryClusterError
   */
  async submitTasks(tasks: readonly TaskOptions[], options: SubmitOptions = {}): Promise<string[]> {
    const { submitTasks } = await import('./tools/temporary/index.js');
    return submitTasks(tasks, options);
  },

  /**
   * Waits until the tasks or arrays with these IDs have ended, and returns how each task ended, with its `outputUri`. A
   * failed task is a result, not an error.
   *
   * @throws TemporaryClusterError
   */
  async waitForTasks(ids: readonly string[], options: WaitOptions = {}): Promise<TaskResult[]> {
    const { waitForTasks } = await import('./tools/temporary/index.js');
    return waitForTasks(ids, options);
  },

  /**
   * Returns the states of the tasks or arrays with these IDs, in their order. One call for many IDs is much faster than
   * a call for each.
   *
   * @throws TemporaryClusterError
   */
  async describeTasks(ids: readonly string[], options: TaskQueryOptions = {}): Promise<TaskStatus[]> {
    const { describeTasks } = await import('./tools/temporary/index.js');
    return describeTasks(ids, options);
  },

  /**
   * Cancels the tasks with these IDs, and of an array those that have not ended.
   *
   * @throws TemporaryClusterError
   */
  async cancelTasks(ids: readonly string[], options: TaskQueryOptions = {}): Promise<TaskCancellation[]> {
    const { cancelTasks } = await import('./tools/temporary/index.js');
    return cancelTasks(ids, options);
  },

  /**
   * Returns the logs of the tasks or arrays with these IDs, also of those that still run.
   *
   * @throws TemporaryClusterError
   */
  async getTaskLogs(ids: readonly string[], options: TaskQueryOptions = {}): Promise<TaskLog[]> {
    const { getTaskLogs } = await import('./tools/temporary/index.js');
    return getTaskLogs(ids, options);
  },
} as const;
