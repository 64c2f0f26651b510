/**
 * The kinds of workloads. To add a kind, add its table here and a line in WORKLOADS. `agent/start/node-workloads.ts` creates
 * their drivers, and `lib/workload.ts` creates them for users.
 */
import { type Field, optional, orNull, Problem, type ReadBy, type Readers } from './field.ts';
import { secretReferences } from './secrets.ts';

const PATH = [/^\/\S*$/, 'a path that starts with /'] as const;
const flag = optional((field) => field.boolean(false));
const memory = optional((field) => field.integer(0, 100_000_000));
const shmSizeMiB = optional((field) => field.integer(1, 100_000_000));
const needsInstanceMetadata = flag;
const port = (field: Field): number => field.integer(1, 65_535);
const anyText = (field: Field): string => field.text(/^[\s\S]*$/, 'text');
const words =
  (least: number) =>
  (field: Field): readonly string[] =>
    field.list(least, 1_000).map(anyText);
const workloadName = (field: Field): string =>
  field.text(/^[a-zA-Z0-9][a-zA-Z0-9-]{0,62}$/, 'at most 63 letters, digits, and hyphens');
const stopTimeoutMs = (field: Field): number => field.integer(0, 3_600_000, 30_000);

/** The default health check. */
export const DEFAULT_HEALTH = { intervalMs: 5_000, timeoutMs: 2_000, healthyAfter: 2, unhealthyAfter: 3 } as const;

/** The timing of all health checks by the agent. */
const HEALTH_TIMING = {
  intervalMs: (field) => field.integer(100, 300_000, DEFAULT_HEALTH.intervalMs),
  timeoutMs: (field) => field.integer(50, 120_000, DEFAULT_HEALTH.timeoutMs),
  /** Consecutive successes until a workload is healthy, and consecutive failures until it is unhealthy. */
  healthyAfter: (field) => field.integer(1, 10, DEFAULT_HEALTH.healthyAfter),
  unhealthyAfter: (field) => field.integer(1, 10, DEFAULT_HEALTH.unhealthyAfter),
} satisfies Readers;

/** The HTTP health check by the agent. A 2xx or 3xx status within the timeout means healthy. */
const HEALTH = {
  path: (field) => field.text(...PATH),
  ...HEALTH_TIMING,
  /** The port that serves the path. If it is absent, the agent uses the port of the workload. */
  port: optional(port),
} satisfies Readers;

export interface HealthSpec extends ReadBy<typeof HEALTH> {}

/**
 * A health check that runs a program, in the container if there is one. Exit code 0 within the timeout means healthy.
 * It is not a form of `health`, which always has a path.
 */
const HEALTH_COMMAND = {
  /** The program and its arguments, without a shell. */
  command: words(1),
  ...HEALTH_TIMING,
} satisfies Readers;

export interface HealthCommandSpec extends ReadBy<typeof HEALTH_COMMAND> {}

const healthCommand = optional((field): HealthCommandSpec => field.fields(HEALTH_COMMAND));

/** A range of ports, including both ends. */
const PORT_RANGE = {
  protocol: (field) => field.oneOf('tcp', 'udp'),
  from: port,
  to: port,
} satisfies Readers;

export interface PortRange extends ReadBy<typeof PORT_RANGE> {}

/** The fields of all workloads. */
const BASE = {
  /** Unique in the spec. */
  name: workloadName,
  /** TCP port of the workload; null if it has none. */
  port: orNull(port),
  environment: (field) => field.textMap(),
  /** ARNs of secrets by environment variable: see `secrets.ts`. Absent: none. */
  secrets: optional(secretReferences),
  /** Identifies an object with more variables and secrets, also of the sidecars: see `variables.ts`. */
  variablesDigest: optional((field) => field.text(/^[0-9a-f]{64}$/, 'a SHA-256 digest')),
  /** The places in S3 of the workload's files and weights. The agent records a digest of their listing: see release/pins.ts. */
  objects: optional((field) => field.list(0, 100).map((one) => one.text(/^s3:\/\/[^/]+\//, 'an S3 URL'))),
  health: orNull((field): HealthSpec => field.fields(HEALTH)),
  /**
   * Path for a GET request that returns the number of requests in flight, as text or `{"inFlight": n}`. Null: the agent
   * counts the established connections to the port.
   */
  inFlightPath: orNull((field) => field.text(...PATH)),
  /** The agent registers the node in these target groups. */
  targetGroupArns: (field) =>
    field
      .list(0, 5)
      .map((arn) => arn.text(/^arn:[^:]+:elasticloadbalancing:.+:targetgroup\/.+$/, 'the ARN of a target group')),
  /** Maximum time between SIGTERM and SIGKILL, in ms. An interruption deadline can shorten it. */
  stopTimeoutMs,
  /** The workload gets credentials of this IAM role. If it is absent, the workload has no role of its own. */
  roleArn: optional((field) => field.text(/^arn:[^:]+:iam::\d{12}:role\/.+$/, 'the ARN of an IAM role')),
} satisfies Readers;

/** The placement of a service, and the memory it needs. */
const PLACED = {
  ...BASE,
  /** Number of replicas in the cluster, at most one per node. Absent: one on every node. A change replaces no node. */
  replicas: optional((field) => field.integer(1, 10_000)),
  /** Memory for one replica, in MiB; absent: 0. */
  memoryMiB: memory,
  gpuMemoryMiB: memory,
  /** A workload has at most one of `health` and `healthCommand`. */
  healthCommand,
  /** When a drain stops the workload. If it is absent or unknown, the drain first waits for the requests of the node. */
  stopWhen: optional((field) => field.word<'drain-starts' | 'replacement-is-ready'>()),
  /** The old replica must stop before the new one starts. The construct also sets `replicas` to 1. */
  singleton: flag,
  /** Ports on which the other nodes reach the workload at the address of its node. */
  peerPorts: optional((field): readonly PortRange[] => field.list(0, 20).map((one) => one.fields(PORT_RANGE))),
} satisfies Readers;

export const PROCESS = {
  ...PLACED,
  kind: (field) => field.oneOf('process'),
  /** Program and arguments, without a shell. */
  command: words(1),
  workingDirectory: orNull((field) => field.text(/^.+$/, 'a folder')),
} satisfies Readers;

export interface ProcessWorkload extends ReadBy<typeof PROCESS> {}

/** Colons are not allowed, because Docker separates the parts of a bind mount with them. */
const folder = (field: Field): string => field.text(/^\/[^:\0]*$/, 'an absolute path without a colon');

/** A resource limit by its name in Docker, such as `nofile`. The value -1 means unlimited. */
const ULIMIT = {
  name: (field) => field.text(/^[a-z]{1,20}$/, 'the name of a limit, such as nofile'),
  soft: (field) => field.integer(-1, Number.MAX_SAFE_INTEGER),
  hard: (field) => field.integer(-1, Number.MAX_SAFE_INTEGER),
} satisfies Readers;

/** A writable directory in memory. `options` are those of `mount`, such as `noexec`. */
const TMPFS = {
  target: folder,
  sizeMiB: (field) => field.integer(1, 100_000_000),
  options: optional(words(0)),
} satisfies Readers;

/** The settings of every container: that of a workload, and its sidecars. An absent one is left to the image. */
const CONTAINER_SETTINGS = {
  image: (field) => field.text(/^\S{1,500}$/, 'an image such as nginx:1.29'),
  /** `$(NAME)` in an argument becomes the value of this environment variable, as in Kubernetes. */
  args: words(0),
  /** A secret with the JSON keys `username` and `password`, with which the agent pulls the image. */
  credentialsArn: optional((field) => field.text(/^arn:[^:]+:secretsmanager:\S+$/, 'the ARN of a secret')),
  entryPoint: optional(words(0)),
  /** A name or an ID, optionally followed by a colon and a group. */
  user: optional((field) => field.text(/^[^\s:]+(:[^\s:]+)?$/, 'a user, or user:group')),
  workingDirectory: optional(folder),
  ulimits: optional((field) => field.list(0, 20).map((one) => one.fields(ULIMIT))),
  /** The kernel kills a process of the container above this limit. Docker accepts none below 6 MiB. */
  memoryLimitMiB: optional((field) => field.integer(6, 100_000_000)),
  readonlyRootFilesystem: flag,
  tmpfs: optional((field) => field.list(0, 20).map((one) => one.fields(TMPFS))),
} satisfies Readers;

export interface ContainerSettingsSpec extends ReadBy<typeof CONTAINER_SETTINGS> {}

/** A container that shares the network and the role of its workload. It starts before it, and stops after it. */
const SIDECAR = {
  /** Unique among the sidecars of the workload. */
  name: workloadName,
  ...CONTAINER_SETTINGS,
  environment: BASE.environment,
  secrets: BASE.secrets,
  /**
   * The next container starts when the check passes, or without a check, when this one runs. A sidecar has at most one
   * of the two checks. The construct always sets `health.port`.
   */
  health: optional((field): HealthSpec => field.fields(HEALTH)),
  healthCommand,
  /** If an essential sidecar exits, the workload has failed. Otherwise, the workload continues without it. */
  essential: (field) => field.boolean(true),
  stopTimeoutMs,
} satisfies Readers;

export interface SidecarSpec extends ReadBy<typeof SIDECAR> {}

export const CONTAINER = {
  ...PLACED,
  kind: (field) => field.oneOf('container'),
  ...CONTAINER_SETTINGS,
  /** They start in this order, and stop in the reverse order. */
  sidecars: optional((field): readonly SidecarSpec[] => field.list(0, 9).map((one) => one.fields(SIDECAR))),
  /** The port that the target group checks, if it is neither `port` nor `health.port`. The agent publishes it too. */
  balancerHealthPort: optional(port),
  /** The model that vLLM loads from Hugging Face. The agent records its commit, and passes that on as `--revision`. */
  hubModel: optional((field) => field.fields({ id: anyText, branch: anyText })),
  /** Number of GPUs; -1: all GPUs of the node. */
  gpus: (field) => field.integer(-1, 64, 0),
  /** Size of the shared memory; absent: 64 MiB, Docker's default. */
  shmSizeMiB,
  /** Folders of the node that the container can access; absent: none. */
  mounts: (field): readonly ReadBy<typeof MOUNT>[] | undefined => field.list(0, 20).map((one) => one.fields(MOUNT)),
  /**
   * The container uses the network of the node, so it can reach the metadata service. Absent: it has its own network.
   */
  needsInstanceMetadata,
} satisfies Readers;

export interface ContainerWorkload extends ReadBy<typeof CONTAINER> {}

/** `source` is on the node, and `target` in the container. */
const MOUNT = { source: folder, target: folder, readOnly: (field) => field.boolean(true) } satisfies Readers;

export const DEFAULT_TASKS = { maxTasks: 4, leaseMs: 60_000 } as const;
export const DEFAULT_CPU_WAIT_MS = 900_000;

const SUSPEND = {
  /** How long a suspended task waits for a node with a matching CPU before it starts over on any node, in ms. */
  cpuWaitMs: (field) => field.integer(0, 86_400_000, DEFAULT_CPU_WAIT_MS),
  /** The folder on the node with the bundle of CRIU. If it is absent, nodes use only the CRIU of their AMI. */
  criuFolder: optional(folder),
} satisfies Readers;

/**
 * Runs batch tasks from the queue of the cluster (core/tasks). It has no port, health check, or target group. A spec
 * can have one workload of this kind.
 */
const TASKS = {
  ...BASE,
  kind: (field) => field.oneOf('tasks'),
  /** Memory for tasks on a node, in MiB; null: the free memory at its start minus 512 MiB. */
  memoryMiB: orNull((field) => field.integer(1, 100_000_000)),
  /** GPU memory for tasks on a node, in MiB. */
  gpuMemoryMiB: (field) => field.integer(0, 100_000_000, 0),
  /** Maximum number of tasks that run on a node at the same time. */
  maxTasks: (field) => field.integer(1, 256, DEFAULT_TASKS.maxTasks),
  /**
   * A holder loses its lease if it does not renew it within this time, in ms. It renews it after a third of the time.
   */
  leaseMs: (field) => field.integer(3_000, 3_600_000, DEFAULT_TASKS.leaseMs),
  /** False: every task must be a container. Absent: true. */
  processes: flag,
  /** Task containers run as the user of their image, often root. Absent: they run as the user of the agent. */
  useImageUser: flag,
  /** Tasks can reach the metadata service and the credentials of the node. Absent: they cannot. */
  needsInstanceMetadata,
  /** Size of the shared memory of each task container; absent: the memory of its task. */
  shmSizeMiB,
  /** Users can look into running tasks: see tasks/inspection/protocol.ts. Absent: they cannot. */
  inspection: flag,
  /** If this is absent, the cluster runs no tasks with `suspend`. */
  suspend: optional((field) => field.fields(SUSPEND)),
} satisfies Readers;

export interface TasksWorkload extends ReadBy<typeof TASKS> {}

const WORKLOADS = { process: PROCESS, container: CONTAINER, tasks: TASKS } as const;

export type WorkloadSpec = ProcessWorkload | ContainerWorkload | TasksWorkload;
type WorkloadKind = WorkloadSpec['kind'];

export function readWorkload(field: Field): WorkloadSpec {
  const kind = field.at('kind').oneOf(...(Object.keys(WORKLOADS) as WorkloadKind[]));
  const workload: WorkloadSpec = field.fields(WORKLOADS[kind]);
  if (workload.port === null && (workload.health !== null || workload.targetGroupArns.length > 0)) {
    throw new Problem(`${field.name}: a health check or a target group needs a port.`);
  }
  if (kind === 'tasks' && workload.port !== null) {
    throw new Problem(`${field.name}: a workload of kind ${kind} cannot have a port.`);
  }
  return workload;
}
