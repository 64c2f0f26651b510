import type { Duration, aws_ecr as ecr, aws_ecs as ecs, aws_iam as iam, Size, aws_s3 as s3 } from 'aws-cdk-lib';
import type { WorkloadFiles } from './files.ts';

/** An image for tasks, from a private ECR repository. */
export interface TaskImage {
  /** Name of the image, such as `repository.repositoryUriForTag('7')`. */
  readonly image: string;
  /** Repository of the image. */
  readonly repository: ecr.IRepository;
}

/** Options for tasks that continue from their memory. This is experimental. */
export interface SuspendOptions {
  /**
   * Path of the folder that `synkti bundle-criu` has written. A node uses it unless the CRIU of its AMI passes a test.
   *
   * @default - the CRIU of the AMI, which must be 4.2 or later. That of Amazon Linux 2023 is too old
   */
  readonly criu?: string;
  /**
   * How long a suspended task waits for a node with a matching CPU, up to one day. Then it starts over on any node.
   *
   * @default Duration.minutes(15)
   */
  readonly cpuWaitTime?: Duration;
}

/** Options for batch tasks. */
export interface TasksOptions {
  /**
   * Name of the workload. It must be unique in the cluster. Use letters, digits, and hyphens.
   *
   * @default 'tasks'
   */
  readonly name?: string;
  /**
   * Memory for tasks on each node. `synkti submit` rejects a task that needs more.
   *
   * @default - the free memory of a node when its agent starts, minus 512 MiB
   */
  readonly memory?: Size;
  /**
   * GPU memory for tasks on each node. Use the GPU memory of the smallest instance type that has GPUs. With
   * `Scaling.queue`, `capacity.instanceTypes` can also have types without GPUs, for the tasks that need none.
   *
   * @default - none: tasks cannot use a GPU
   */
  readonly gpuMemory?: Size;
  /**
   * Maximum number of tasks that run at the same time on a node, from 1 to 256. Raise it for small tasks.
   *
   * @default - 4; with `capacity.largestTask`, one for each vCPU of the largest instance type, but at least 4
   */
  readonly maxTasksPerNode?: number;
  /**
   * How long a node that fails without a notice keeps its tasks, from 10 seconds to one hour. If it does not renew a
   * task's lease in this time, another node continues the task. Lower it to detect failed nodes sooner. Raise it to send fewer requests to S3: a node
   * renews each lease three times in this duration.
   *
   * @default Duration.minutes(1)
   */
  readonly lease?: Duration;
  /**
   * Environment variables for every task. The variables of a task take precedence. **They are readable in the cluster's
   * spec, so use `secrets` for secrets.**
   *
   * @default - none
   */
  readonly environment?: { [name: string]: string };
  /**
   * Environment variables from Secrets Manager or Parameter Store for every task, as in ECS:
   * `{ TOKEN: ecs.Secret.fromSecretsManager(secret) }`. To let users select other secrets with `synkti submit --secret`,
   * call `secret.grantRead(cluster)`.
   *
   * @default - none
   */
  readonly secrets?: { [name: string]: ecs.Secret };
  /**
   * IAM role with which all tasks and their setups call AWS, like the job role in AWS Batch. **Everyone who can submit a
   * task can use it.**
   *
   * @default - tasks have no credentials
   */
  readonly role?: iam.IRole;
  /**
   * Files that every node downloads before it runs tasks, such as programs for the tasks.
   *
   * @default - none
   */
  readonly files?: WorkloadFiles[];
  /**
   * Buckets with data for tasks, in any Region. Nodes can read all objects in them.
   *
   * @default - only the cluster's own bucket, under `tasks/`
   */
  readonly dataBuckets?: s3.IBucket[];
  /**
   * Allow tasks in containers. If false, nodes do not need Docker.
   *
   * @default true
   */
  readonly containers?: boolean;
  /**
   * Allow tasks that are programs on the AMI. Each runs as a separate user. If false, every task is a
   * container, and the agent cannot act as other users.
   *
   * @default true
   */
  readonly processes?: boolean;
  /**
   * This has no effect, because all checkpoints are stored in chunks.
   *
   * @default true
   */
  readonly chunkedCheckpoints?: boolean;
  /**
   * Let users with `grantInspectTasks` run commands in running tasks, download their files, and follow their logs closely.
   * **Those users can read the secrets of all tasks.**
   *
   * @default false
   */
  readonly inspection?: boolean;
  /**
   * Experimental: allow tasks with `suspend`, whose programs continue on another node without checkpoints of their own.
   * **Everyone who can read tasks can then read their memory.** The agent gets further Linux capabilities.
   *
   * @default - such tasks are refused
   */
  readonly suspend?: SuspendOptions;
  /**
   * Version of Python for commands and their setups, such as `'3.12'`. Nodes install it at their boot, and tasks find it
   * as `python` and `python3`. Amazon Linux 2023 has 3.11 to 3.14. Containers have the Python of their image.
   *
   * @default - the `python3` of the AMI. Amazon Linux 2023 has 3.9, which current numpy and torch do not support
   */
  readonly python?: string;
  /**
   * Packages of Amazon Linux for commands and their setups, such as `['git-core', 'gcc']`. Each node installs those that
   * its AMI lacks with `dnf` at its boot, and does not boot if a name is unknown. `python3-devel` stands for the headers
   * of the version in `python`. A change replaces the nodes. Rehearsals use the programs of your machine instead.
   *
   * @default - only those of the AMI. Amazon Linux 2023 has neither Git nor a compiler
   */
  readonly systemPackages?: string[];
  /**
   * Run containers as the user of their image, which is often root. By default, they run as the agent's user. Set this
   * for images that work only with their own user. Their checkpoints must be readable for all users, and the agent
   * copies them before the upload.
   *
   * @default false
   */
  readonly useImageUser?: boolean;
  /**
   * Size of the shared memory, `/dev/shm`, of each task in a container. What a task uses of it counts as its memory.
   *
   * @default - the `memory` of the task
   */
  readonly shmSize?: Size;
  /**
   * Images in private repositories. Nodes pull them before they join the cluster.
   *
   * @default - tasks use only public images
   */
  readonly images?: TaskImage[];
  /**
   * Allow tasks to reach the instance metadata service. **Tasks can then use the credentials of the node.** Their
   * containers share the node's network.
   *
   * @default false
   */
  readonly needsInstanceMetadata?: boolean;
  /**
   * Retention of the records, logs, and output folders of completed tasks, in whole days. Afterwards, `synkti tasks`
   * does not list the tasks, and you can use their IDs again. It also applies to kept files, and uploads stay 14 days longer.
   *
   * @default - results and logs never expire, and kept files stay for 90 days
   */
  readonly taskRetention?: Duration;
}
