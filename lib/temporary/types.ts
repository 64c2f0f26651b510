/** Types of temporary clusters for users. They do not refer to the AWS SDK, which users do not install. */

/**
 * A cluster that is deleted when its scope ends: `await using cluster = await Synkti.createTemporaryCluster({...})`.
 */
export interface TemporaryCluster extends AsyncDisposable {
  readonly name: string;
  readonly region: string;
  /** URL of the workload, such as `http://10.0.3.7:80`. Null: it has no load balancer. */
  readonly endpoint: string | null;
  /** The bucket of the cluster. The workload can use `files/`. The bucket is deleted with the cluster. */
  readonly bucket: string;
  /** ARN of the CloudFormation stack with all resources. */
  readonly stackId: string;
  /** Returns the nodes, as reported by EC2 and the agents. */
  nodes(): Promise<readonly TemporaryNode[]>;
  /**
   * Waits until this number of nodes serve and receive requests from the load balancer. Default: all nodes. Not
   * needed after `createTemporaryCluster`, which waits for the nodes of the option `ready`.
   *
   * @throws TemporaryClusterError NOT_READY after the time of the option `timeout`
   */
  ready(nodes?: number): Promise<void>;
  /**
   * Changes the number of nodes, 1 to 1000, and returns without waiting. Surplus nodes drain one after the other when
   * the safety check passes.
   */
  scale(nodes: number): Promise<void>;
  /**
   * Deletes the cluster and waits until no resources are left. Idempotent. `await using` calls it automatically.
   *
   * @throws TemporaryClusterError LEFT_BEHIND with the remaining resources. Call it again to retry
   */
  delete(): Promise<void>;
}

export type { TaskOptions } from './task-options.ts';

/** How a batch task ended. */
export interface TaskResult {
  readonly id: string;
  /** 1, or more after `synkti tasks retry`. */
  readonly run: number;
  readonly state: 'done' | 'failed' | 'canceled';
  /** Null: the last execution did not exit by itself. */
  readonly exitCode: number | null;
  /** The end of the log. */
  readonly output: string;
  /** The S3 address of the output folder, which another task can take as `data`. Null: no files were kept. */
  readonly outputUri: string | null;
  /** The variables that the task got from `each`. This is absent if the task is not part of a sweep. */
  readonly values?: Readonly<Record<string, string>>;
  /**
   * The JSON in SYNKTI_RESULT_FILE or, without that file, on the last line that the program printed. This is absent if there
   * is none, or if the task is not done. Integers above 2^53 are rounded, and NaN and Infinity are numbers.
   */
  readonly result?: unknown;
  /** Why `result` is absent, although the program seems to have given one. */
  readonly resultProblem?: string;
  /** The array from which `continue` has carried the task over. It ran with the old files. This is absent for all other tasks. */
  readonly carriedFrom?: string;
}

/** A task at one moment. It has the fields of a result, which are empty until an execution has ended. */
export interface TaskStatus extends Omit<TaskResult, 'state'> {
  readonly state: 'waiting' | 'running' | TaskResult['state'];
  /**
   * This is present while the task waits for others (`after`), or for its turn in its array. `by` is a task that has
   * failed or was canceled, and must be retried first.
   */
  readonly blocked?: { readonly after: readonly string[]; readonly by: string | null };
}

export interface TaskCancellation {
  readonly id: string;
  readonly run: number;
  /** This is false if the task had already ended. */
  readonly canceled: boolean;
}

export interface TaskLog extends Pick<TaskStatus, 'id' | 'run' | 'state'> {
  /** The output of the last execution. While it runs, this is its last 256 KiB, and up to 30 s behind. */
  readonly text: string;
  /** What the node has to say about that execution, such as the files that it discarded. */
  readonly notes?: readonly string[];
}

export interface TemporaryNode {
  /** Instance ID. */
  readonly id: string;
  /** Null: the node has no slot. */
  readonly slot: number | null;
  readonly zone: string;
  readonly instanceType: string;
  readonly capacityType: 'spot' | 'on-demand';
  /** The public address, or the private one. Null: no address yet. */
  readonly address: string | null;
  readonly privateAddress: string | null;
  /** State of the EC2 instance: `pending`, `running`, `shutting-down`, ... */
  readonly state: string;
  /** State from the agent. `starting`: the workload is not healthy yet. */
  readonly phase: 'starting' | 'serving' | 'draining' | 'drained';
}

export interface TemporaryClusterSummary {
  readonly stackName: string;
  readonly stackId: string;
  /** Status of the CloudFormation stack. */
  readonly status: string;
  readonly createdAt: Date;
  /** Null: the lease does not exist or is not readable. */
  readonly owner: Owner | null;
  readonly renewedAt: Date | null;
}

/** The process that owns a cluster. */
export interface Owner {
  readonly who: string;
  readonly host: string;
  readonly pid: number;
}
