/**
 * The kinds of workloads. To add a kind, add its table here and a line in WORKLOADS. `agent/node.ts` creates their
 * drivers, and `lib/workload.ts` creates them for users.
 */
import { type Field, optional, orNull, Problem, type ReadBy, type Readers } from './field.js';
import { secretReferences } from './secrets.js';

const PATH = [/^\/\S*$/, 'a path that starts with /'] as const;
const flag = optional((field) => field.boolean(false));
const memory = optional((field) => field.integer(0, 100_000_000));
const shmSizeMiB = optional((field) => field.integer(1, 100_000_000));
const needsInstanceMetadata = flag;

/** The default health check. */
export const DEFAULT_HEALTH = { intervalMs: 5_000, timeoutMs: 2_000, healthyAfter: 2, unhealthyAfter: 3 } as const;

/** The HTTP health check by the agent. A 2xx or 3xx status within the timeout means healthy. */
const HEALTH = {
  path: (field) => field.text(...PATH),
  intervalMs: (field) => field.integer(100, 300_000, DEFAULT_HEALTH.intervalMs),
  timeoutMs: (field) => field.integer(50, 120_000, DEFAULT_HEALTH.timeoutMs),
  /** Consecutive successes until a workload is healthy, and consecutive failures until it is unhealthy. */
  healthyAfter: (field) => field.integer(1, 10, DEFAULT_HEALTH.healthyAfter),
  unhealthyAfter: (field) => field.integer(1, 10, DEFAULT_HEALTH.unhealthyAfter),
} satisfies Readers;

export interface HealthSpec extends ReadBy<typeof HEALTH> {}

/** The fields of all workloads. */
const BASE = {
  /** Unique in the spec. */
  name: (field) => field.text(/^[a-zA-Z0-9][a-zA-Z0-9-]{0,62}$/, 'at most 63 letters, digits, and hyphens'),
  /** TCP port of the workload; null if it has none. */
  port: orNull((field) => field.integer(1, 65_535)),
  environment: (field) => field.textMap(),
  /** ARNs of secrets by environment variable: see `secrets.ts`. Absent: none. */
  secrets: optional(secretReferences),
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
  stopTimeoutMs: (field) => field.integer(0, 3_600_000, 30_000),
} satisfies Readers;

/** The placement of a service, and the memory it needs. */
const PLACED = {
  ...BASE,
  /** Number of replicas in the cluster, at most one per node. Absent: one on every node. A change replaces no node. */
  replicas: optional((field) => field.integer(1, 10_000)),
  /** Memory for one replica, in MiB; absent: 0. */
  memoryMiB: memory,
  gpuMemoryMiB: memory,
} satisfies Readers;

export const PROCESS = {
  ...PLACED,
  kind: (field) => field.oneOf('process'),
  /** Program and arguments, without a shell. */
  command: (field) => field.list(1, 1_000).map((one) => one.text(/^[\s\S]*$/, 'text')),
  workingDirectory: orNull((field) => field.text(/^.+$/, 'a folder')),
} satisfies Readers;

export interface ProcessWorkload extends ReadBy<typeof PROCESS> {}

export const CONTAINER = {
  ...PLACED,
  kind: (field) => field.oneOf('container'),
  image: (field) => field.text(/^\S{1,500}$/, 'an image such as nginx:1.29'),
  /** `$(NAME)` in an argument becomes the value of this environment variable, as in Kubernetes. */
  args: (field) => field.list(0, 1_000).map((one) => one.text(/^[\s\S]*$/, 'text')),
  /** Number of GPUs; -1: all GPUs of the node. */
  gpus: (field) => field.integer(-1, 64, 0),
  /** Size of the shared memory; absent: 64 MiB, Docker's default. */
  shmSizeMiB,
  /** At each start, the container gets credentials of this role that are valid for one hour. Absent: none. */
  roleArn: optional((field) => field.text(/^arn:[^:]+:iam::\d{12}:role\/.+$/, 'the ARN of an IAM role')),
  /** Folders of the node that the container can access; absent: none. */
  mounts: (field): readonly ReadBy<typeof MOUNT>[] | undefined => field.list(0, 20).map((one) => one.fields(MOUNT)),
  /**
   * The container uses the network of the node, so it can reach the metadata service. Absent: it has its own network.
   */
  needsInstanceMetadata,
} satisfies Readers;

export interface ContainerWorkload extends ReadBy<typeof CONTAINER> {}

/** Colons are not allowed, because Docker separates the parts of a bind mount with them. */
const folder = (field: Field): string => field.text(/^\/[^:\0]*$/, 'an absolute path without a colon');
/** `source` is on the node, and `target` in the container. */
const MOUNT = { source: folder, target: folder, readOnly: (field) => field.boolean(true) } satisfies Readers;

export const DEFAULT_TASKS = { maxTasks: 4, leaseMs: 60_000 } as const;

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
