import type { ProcessWorkload } from '@synkti/core/spec/spec';
import type {
  Duration,
  aws_ec2 as ec2,
  aws_ecr as ecr,
  aws_ecr_assets as ecrAssets,
  aws_ecs as ecs,
  aws_iam as iam,
  Size,
  aws_secretsmanager as secretsmanager,
} from 'aws-cdk-lib';
import type { WorkloadFiles } from './files.ts';

/**
 * The settings of all health checks. The agent uses each of them. A target group that the cluster creates uses `path`,
 * `port`, `timeout`, and `unhealthyAfter`.
 */
export interface HealthCheckSettings {
  /**
   * Port that serves `path`, such as the management port of Spring Boot.
   *
   * @default - the port of the workload
   */
  readonly port?: number;
  /**
   * Interval between two checks. Lower it to detect a failed workload sooner. The agent checks a starting workload every
   * second. If you raise this interval or `healthyAfter`, it does so only until the first check passes.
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

/** Health check by an HTTP request. */
export interface HealthCheck extends HealthCheckSettings {
  /** Path, such as `/health`. A GET request must return a status from 200 to 399. */
  readonly path: string;
  /**
   * Command that the agent runs instead of the request, as in {@link CommandHealthCheck}. The load balancer still requests the path.
   *
   * @default - the agent requests the path
   */
  readonly command?: string[];
}

/** Health check by a command, for example of a workload without a port. */
export interface CommandHealthCheck extends HealthCheckSettings {
  /**
   * Command that exits with 0 if the workload is healthy. It runs in the container, if there is one. As in ECS, write
   * `['CMD-SHELL', 'test -f /tmp/ready']` for a shell, or `['CMD', 'pg_isready']` for a program and its arguments.
   */
  readonly command: string[];
  /**
   * Path that the load balancer requests.
   *
   * @default - `/` if the workload has a load balancer
   */
  readonly path?: string;
}

/** The moment in a drain at which a workload gets its stop signal. */
export class StopWhen {
  /** When the requests of the node have ended. Use this for servers, and for workloads that a server depends on. */
  public static readonly REQUESTS_END = new StopWhen(undefined);
  /** When the drain starts. A queue worker beside a web server then has the whole notice to finish its work. */
  public static readonly DRAIN_STARTS = new StopWhen('drain-starts');
  /**
   * When the replacement of the node is ready, and at the latest `stopTimeout` before the interruption. Use this for a
   * workload that hands its state to its peers, such as a Dask worker.
   */
  public static readonly REPLACEMENT_IS_READY = new StopWhen('replacement-is-ready');

  /** @internal */
  public readonly _inSpec: ProcessWorkload['stopWhen'];

  private constructor(inSpec: ProcessWorkload['stopWhen']) {
    this._inSpec = inSpec;
  }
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
   * @default - none; 8000 for `Workload.vllm` and `Workload.openAi`
   */
  readonly port?: number;
  /**
   * Environment variables. **They are readable in the cluster's spec, so use `secrets` for secrets.**
   *
   * @default - none
   */
  readonly environment?: { [name: string]: string };
  /**
   * Environment variables from Secrets Manager or Parameter Store, as in ECS: `{ DATABASE_URL: ecs.Secret.fromSecretsManager(secret) }`.
   * A node reads the secrets when it starts the workload. Only their ARNs appear in the template and in the cluster's
   * spec.
   *
   * @default - none
   */
  readonly secrets?: { [name: string]: ecs.Secret };
  /**
   * IAM role with which the workload and its sidecars call AWS, like the task role in ECS. The AWS SDKs and the AWS CLI
   * find its credentials without any configuration.
   *
   * @default - no credentials, unless `needsInstanceMetadata` gives it those of the node
   */
  readonly role?: iam.IRole;
  /**
   * Health check by the agent and the load balancer.
   *
   * @default - the workload is healthy while it runs, and the load balancer requests `/`; for `Workload.vllm` and
   * `Workload.openAi`, the path `/health` with a timeout of 5 seconds
   */
  readonly healthCheck?: HealthCheck | CommandHealthCheck;
  /**
   * Path that returns the number of requests in flight, as a number or as the metrics of vLLM, SGLang, TGI, or
   * llama.cpp. A drain then ends as soon as the number is 0.
   *
   * @default - the agent counts the established connections to the port; `/metrics` for `Workload.vllm` and
   * `Workload.openAi`
   */
  readonly inFlightPath?: string;
  /**
   * Requests can take more than 35 s, such as streamed answers. The cluster's own load balancer then keeps silent
   * connections open for 10 minutes, and prefers the node with the fewest open requests. A planned drain waits for
   * requests for up to 10 minutes. After an interruption notice, they get its two minutes minus `stopTimeout`, so use a
   * short `stopTimeout`.
   *
   * @default - false; true for `Workload.vllm` and `Workload.openAi`
   */
  readonly longRequests?: boolean;
  /**
   * Time that the workload needs until it is healthy, for example to load a model.
   *
   * @default - `failover.bootTimeout`; 20 minutes for `Workload.vllm` and `Workload.openAi`
   */
  readonly startTimeout?: Duration;
  /**
   * Maximum time between SIGTERM and SIGKILL. During an interruption, the time can be shorter. Raise it if the workload
   * needs longer to stop. The time also covers the sidecars.
   *
   * @default - 10 seconds for `Workload.vllm` and `Workload.openAi`; 30 seconds for other workloads with a port or
   * with `StopWhen.REPLACEMENT_IS_READY`; otherwise two minutes, the whole notice
   */
  readonly stopTimeout?: Duration;
  /**
   * The moment in a drain at which the workload gets its stop signal.
   *
   * @default StopWhen.REQUESTS_END
   */
  readonly stopWhen?: StopWhen;
  /**
   * Run one replica in the cluster, and stop it before its successor starts. Use this for a workload that must not run
   * twice, such as a scheduler. It is unavailable during each move and each update. If its node hangs or is cut off, no
   * other node starts it until that instance is terminated.
   *
   * @default false
   */
  readonly singleton?: boolean;
  /**
   * Ports on which the nodes reach each other's replicas of this workload, such as `[ec2.Port.tcpRange(8786, 8790)]`.
   * The security group allows them between the nodes only.
   *
   * @default - none
   */
  readonly peerPorts?: ec2.Port[];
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
   * @default - not counted; for `Workload.vllm`, an estimate if the name of the model shows its size
   */
  readonly gpuMemory?: Size;
  /**
   * Files that every node downloads before it joins the cluster, such as a model.
   *
   * @default - none
   */
  readonly files?: WorkloadFiles[];
}

/** Options for a workload that is a program on the AMI. */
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
   * Allow the program to reach the instance metadata service, and so to use the node role, which can launch nodes. It
   * then runs as the agent's user. Otherwise, it has a Linux user of its own, without access to the service, to Docker,
   * and to the agent. To call AWS, prefer `role`. A change replaces the nodes.
   *
   * @default false
   */
  readonly needsInstanceMetadata?: boolean;
}

/** Settings that the container of a workload and its sidecars have in common. */
export interface CommonContainerSettings {
  /**
   * Private ECR repository of the image. Nodes pull the image before they join the cluster.
   *
   * @default - the repository that the name of the image shows, if it is in ECR
   */
  readonly repository?: ecr.IRepository;
  /**
   * Secret with the JSON keys `username` and `password` for a private registry other than ECR, as in ECS.
   *
   * @default - the registry needs no credentials
   */
  readonly credentials?: secretsmanager.ISecret;
  /**
   * Arguments for the entry point of the image, which ECS calls `command`. `$(NAME)` becomes the value of this
   * environment variable, as in Kubernetes, but not for secrets. `SYNKTI_GPUS` is the number of GPUs if `gpus` is -1.
   *
   * @default - the image's own arguments
   */
  readonly args?: string[];
  /**
   * Program and first arguments of the container. As in Docker, it also discards the image's own arguments.
   *
   * @default - the `ENTRYPOINT` of the image
   */
  readonly entryPoint?: string[];
  /**
   * User in the container, as `user`, `user:group`, `uid`, or `uid:gid`.
   *
   * @default - the `USER` of the image
   */
  readonly user?: string;
  /**
   * Working directory in the container.
   *
   * @default - the `WORKDIR` of the image
   */
  readonly workingDirectory?: string;
  /**
   * Resource limits, such as the number of open files.
   *
   * @default - the limits of Docker on the node
   */
  readonly ulimits?: ecs.Ulimit[];
  /**
   * Maximum memory of the container, including its `tmpfs` and shared memory. Above it, the kernel kills a process of this
   * container instead of any process on the node, and the agent restarts a container that exits. Each sidecar has its own
   * limit.
   *
   * @default - the container can use the whole node
   */
  readonly memoryLimit?: Size;
  /**
   * Make the file system of the container read-only. Use `tmpfs` for the directories that the program writes to.
   *
   * @default false
   */
  readonly readonlyRootFilesystem?: boolean;
  /**
   * Writable directories in memory, such as `[{ containerPath: '/tmp', size: 64 }]`. The size is in MiB.
   *
   * @default - none
   */
  readonly tmpfs?: ecs.Tmpfs[];
}

/**
 * A container that supports a workload, such as a proxy or a monitoring agent. It shares `localhost` and the role with
 * the workload, starts before it, and stops after it.
 */
export interface Sidecar extends CommonContainerSettings {
  /** Name of the sidecar. It must be unique in the workload. Use letters, digits, and hyphens. */
  readonly name: string;
  /** Name of the image, or an image that the CDK builds. */
  readonly image: string | ecrAssets.DockerImageAsset;
  /**
   * Environment variables. The sidecar does not get those of the workload.
   *
   * @default - none
   */
  readonly environment?: { [name: string]: string };
  /**
   * Environment variables from secrets. The sidecar does not get those of the workload.
   *
   * @default - none
   */
  readonly secrets?: { [name: string]: ecs.Secret };
  /**
   * Health check with a `command`, or with a `path` and a `port`. The next sidecar, or the workload, starts when it passes.
   *
   * @default - the next container starts as soon as this one runs
   */
  readonly healthCheck?: HealthCheck | CommandHealthCheck;
  /**
   * If an essential sidecar exits, the workload has failed. Otherwise, the workload continues without it.
   *
   * @default true
   */
  readonly essential?: boolean;
  /**
   * Maximum time between the stop signal and SIGKILL. During an interruption, the time can be shorter.
   *
   * @default Duration.seconds(30)
   */
  readonly stopTimeout?: Duration;
}

/** Options for a workload in a container, except its image. */
export interface ContainerSettings extends WorkloadOptions, CommonContainerSettings {
  /**
   * Containers that run beside the workload and share its `localhost`. They start in this order before the workload,
   * and stop in the reverse order after it.
   *
   * @default - none
   */
  readonly sidecars?: Sidecar[];
  /**
   * Number of GPUs for the container. Use -1 for all GPUs of the node.
   *
   * @default - 0; all GPUs for `Workload.vllm`, and for `Workload.openAi` with `gpuMemory`
   */
  readonly gpus?: number;
  /**
   * Size of the shared memory, `/dev/shm`. Programs that use several GPUs often need more than the default.
   *
   * @default - 64 MiB; 8 GiB for `Workload.vllm` and `Workload.openAi`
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
  /** Name of the image, such as `public.ecr.aws/nginx/nginx:1.29`, or an image that the CDK builds. */
  readonly image: string | ecrAssets.DockerImageAsset;
}
