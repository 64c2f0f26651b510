import type { Duration, aws_ecr as ecr, aws_ecs as ecs, Size } from 'aws-cdk-lib';
import type { WorkloadFiles } from './files.js';

/**
 * HTTP health check of a workload. A GET request must return a status from 200 to 399. The agent uses all settings. A
 * target group that the cluster creates uses `path`, `timeout`, and `unhealthyAfter`.
 */
export interface HealthCheck {
  /** Path, such as `/health`. */
  readonly path: string;
  /**
   * Interval between two checks. Lower it to detect a failed workload sooner.
   *
   * @default Duration.seconds(5)
   */
  readonly interval?: Duration;
  /**
   * Time limit for a response. Raise it if the workload responds slowly under load.
   *
   * @default Duration.seconds(2)
   */
  readonly timeout?: Duration;
  /**
   * Number of successful checks in a row until the workload is healthy.
   *
   * @default 2
   */
  readonly healthyAfter?: number;
  /**
   * Number of failed checks in a row until the workload is unhealthy. Raise it if single checks fail under load.
   *
   * @default - 3 for the agent, and 2 for the load balancer, which accepts no lower number
   */
  readonly unhealthyAfter?: number;
}

/** Options for containers and processes. */
export interface WorkloadOptions {
  /**
   * Name of the workload. It must be unique in the cluster. Use letters, digits, and hyphens.
   *
   * @default 'main'
   */
  readonly name?: string;
  /**
   * TCP port of the workload. Without a port, it gets no load balancer.
   *
   * @default - none
   */
  readonly port?: number;
  /**
   * Environment variables. **They are readable in the cluster's spec, so use `secrets` for secrets.**
   *
   * @default - none
   */
  readonly environment?: { [name: string]: string };
  /**
   * Environment variables from AWS Secrets Manager, as in ECS: `{ DATABASE_URL: ecs.Secret.fromSecretsManager(secret) }`.
   * A node reads the secrets when it starts the workload. Only their ARNs appear in the template and in the cluster's
   * spec.
   *
   * @default - none
   */
  readonly secrets?: { [name: string]: ecs.Secret };
  /**
   * Health check by the agent and the load balancer.
   *
   * @default - the workload is healthy while it runs, and the load balancer requests `/`
   */
  readonly healthCheck?: HealthCheck;
  /**
   * Path that returns the number of requests in flight, as a number or as the metrics of vLLM, SGLang, TGI, or
   * llama.cpp. A drain then ends as soon as the number is 0.
   *
   * @default - the agent counts the established connections to the port
   */
  readonly inFlightPath?: string;
  /**
   * Requests can take longer than 30 seconds, such as streamed answers. A drain then waits for them as long as an
   * interruption notice allows, which is about 100 seconds. So use a short `stopTimeout`.
   *
   * @default false
   */
  readonly longRequests?: boolean;
  /**
   * Time that the workload needs until it is healthy, for example to load a model.
   *
   * @default - `failover.bootTimeout`
   */
  readonly startTimeout?: Duration;
  /**
   * Maximum time between SIGTERM and SIGKILL. During an interruption, the time can be shorter. Raise it if the workload
   * needs longer to stop.
   *
   * @default Duration.seconds(30)
   */
  readonly stopTimeout?: Duration;
  /**
   * Number of replicas in the cluster, at most one per node. Nodes with enough memory run them. When a node drains,
   * another node starts its replica. Only nodes with a replica are registered in the load balancer. A change of the
   * number replaces no node.
   *
   * @default - one on every node
   */
  readonly replicas?: number;
  /**
   * Memory that one replica needs. Synkti uses it to select nodes, and does not enforce it. A node has the memory that
   * is free when its agent starts, minus the memory for tasks and for workloads that run on every node.
   *
   * @default - not counted
   */
  readonly memory?: Size;
  /**
   * GPU memory that one replica needs, over all GPUs of a node. Synkti uses it to select instance types and nodes, and
   * does not enforce it.
   *
   * @default - not counted
   */
  readonly gpuMemory?: Size;
  /**
   * Files that every node downloads before it joins the cluster, such as a model.
   *
   * @default - none
   */
  readonly files?: WorkloadFiles[];
}

/** Options for a workload that is a program on the machine image. */
export interface ProcessOptions extends WorkloadOptions {
  /** Program and its arguments. No shell interprets them. */
  readonly command: string[];
  /**
   * Working directory of the program.
   *
   * @default - the agent's working directory
   */
  readonly workingDirectory?: string;
  /**
   * Allow the program to reach the instance metadata service, and so to use the node role, which can launch nodes. With
   * `false`, the program runs as a Linux user of its own, without access to the service, to Docker, and to the agent.
   * Use `false` unless the program calls AWS. A change replaces the nodes.
   *
   * @default true
   */
  readonly needsInstanceMetadata?: boolean;
}

/** Options for a workload in a container, except its image. */
export interface ContainerSettings extends WorkloadOptions {
  /**
   * Private ECR repository of the image. Nodes pull the image before they join the cluster.
   *
   * @default - the image is public
   */
  readonly repository?: ecr.IRepository;
  /**
   * Arguments for the entry point of the image. `$(NAME)` becomes the value of this environment variable, as in
   * Kubernetes, but not for secrets. `SYNKTI_GPUS` is the number of GPUs if `gpus` is -1.
   *
   * @default - the image's own arguments
   */
  readonly args?: string[];
  /**
   * Number of GPUs for the container. Use -1 for all GPUs of the node.
   *
   * @default 0
   */
  readonly gpus?: number;
  /**
   * Size of the shared memory, `/dev/shm`. Programs that use several GPUs often need more than the default.
   *
   * @default Size.mebibytes(64)
   */
  readonly shmSize?: Size;
  /**
   * Allow the container to reach the instance metadata service. **It can then use the credentials of the node.** Most
   * containers do not need this. The container shares the node's network; other containers on the node do not.
   *
   * @default false
   */
  readonly needsInstanceMetadata?: boolean;
}

/** Options for a workload in a container. */
export interface ContainerOptions extends ContainerSettings {
  /** Name of the image, such as `public.ecr.aws/nginx/nginx:1.29`. */
  readonly image: string;
}
