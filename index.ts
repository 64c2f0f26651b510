/**
 * The entry point of the package: the CDK constructs of lib/, and Synkti. CDK apps import it too, so the AWS SDK is
 * loaded only when a program creates a temporary cluster.
 */
import type { TemporaryClusterOptions } from './lib/temporary/options.ts';
import type { AwsOptions, TaskQueryOptions } from './lib/temporary/options-aws.ts';
import type { SubmitOptions } from './lib/temporary/submit.ts';
import type {
  TaskCancellation,
  TaskLog,
  TaskOptions,
  TaskResult,
  TaskStatus,
  TemporaryCluster,
  TemporaryClusterSummary,
} from './lib/temporary/types.ts';
import type { WaitOptions } from './lib/temporary/wait.ts';

export * from './lib/index.ts';
export { TemporaryClusterError, type TemporaryClusterErrorCode } from './lib/temporary/error.ts';
export type { OnSignal, TemporaryClusterOptions } from './lib/temporary/options.ts';
export type { AwsOptions, TaskQueryOptions } from './lib/temporary/options-aws.ts';
export type { SubmitOptions } from './lib/temporary/submit.ts';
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
} from './lib/temporary/types.ts';
export type { WaitOptions } from './lib/temporary/wait.ts';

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
    const { createTemporaryCluster } = await import('./lib/temporary/index.ts');
    return createTemporaryCluster(options);
  },

  /** Lists the temporary clusters of all users in a Region. @throws TemporaryClusterError */
  async listTemporaryClusters(options: AwsOptions = {}): Promise<TemporaryClusterSummary[]> {
    const { listTemporaryClusters } = await import('./lib/temporary/index.ts');
    return listTemporaryClusters(options);
  },

  /**
   * Submits batch tasks to a cluster, like `synkti submit`: all of them or none. Returns their IDs.
   *
   * @throws TemporaryClusterError
   */
  async submitTasks(tasks: readonly TaskOptions[], options: SubmitOptions = {}): Promise<string[]> {
    const { submitTasks } = await import('./lib/temporary/index.ts');
    return submitTasks(tasks, options);
  },

  /**
   * Waits until the tasks or arrays with these IDs have ended, and returns how each task ended, with its `outputUri`. A
   * failed task is a result, not an error.
   *
   * @throws TemporaryClusterError
   */
  async waitForTasks(ids: readonly string[], options: WaitOptions = {}): Promise<TaskResult[]> {
    const { waitForTasks } = await import('./lib/temporary/index.ts');
    return waitForTasks(ids, options);
  },

  /**
   * Returns the states of the tasks or arrays with these IDs, in their order. One call for many IDs is much faster than
   * a call for each.
   *
   * @throws TemporaryClusterError
   */
  async describeTasks(ids: readonly string[], options: TaskQueryOptions = {}): Promise<TaskStatus[]> {
    const { describeTasks } = await import('./lib/temporary/index.ts');
    return describeTasks(ids, options);
  },

  /**
   * Cancels the tasks with these IDs, and of an array those that have not ended.
   *
   * @throws TemporaryClusterError
   */
  async cancelTasks(ids: readonly string[], options: TaskQueryOptions = {}): Promise<TaskCancellation[]> {
    const { cancelTasks } = await import('./lib/temporary/index.ts');
    return cancelTasks(ids, options);
  },

  /**
   * Returns the logs of the tasks or arrays with these IDs, also of those that still run.
   *
   * @throws TemporaryClusterError
   */
  async getTaskLogs(ids: readonly string[], options: TaskQueryOptions = {}): Promise<TaskLog[]> {
    const { getTaskLogs } = await import('./lib/temporary/index.ts');
    return getTaskLogs(ids, options);
  },
} as const;
