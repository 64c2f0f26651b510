/** Finds workload options that agents would reject. */
import type { Duration, Stack } from 'aws-cdk-lib';
import type { Container } from '../container.ts';
import { ALL_GPUS, lastFlag } from '../vllm.ts';
import type { Workload } from '../workload.ts';
import { type ContainerOptions, type Sidecar, StopWhen, type WorkloadOptions } from '../workload-options.ts';
import {
  healthProblems,
  isPath,
  isPort,
  NAME,
  seconds,
  settingProblems,
  sidecarListProblems,
  sidecarProblems,
} from './containers.ts';
import { environmentProblems } from './environment.ts';
import type { Facts } from './facts.ts';
import { counted, type Finding, within } from './finding.ts';
import { imageProblems } from './images.ts';
import { contextProblems } from './models.ts';
import { localhostProblems, peerPortProblems, portConflicts } from './ports.ts';
import { MIGRATIONS } from './workload-types.ts';

export function* workloadProblems(stack: Stack, facts: Facts): Generator<Finding> {
  const { workloads } = facts;
  const seen = new Set<string>();
  for (const workload of workloads) {
    const { name } = workload;
    yield* within(`Workload ${name}`, problems(stack, workload, facts));
    for (const sidecar of workload._sidecars) {
      yield* within(`Sidecar ${sidecar.name} of workload ${name}`, ownSidecarProblems(stack, sidecar, facts));
    }
    if (seen.has(name)) yield `Two workloads have the name ${name}. Give each workload a different name.`;
    seen.add(name);
  }
  yield* portConflicts(workloads);
}

/** Well-known images without a successful response at `/`, and their health paths. */
const HEALTH_PATHS: readonly (readonly [image: RegExp, path: string])[] = [
  [/\b(vllm|sglang|text-generation-inference|text-embeddings-inference|llama\.cpp)\b/, '/health'],
  [/\btritonserver\b/, '/v2/health/ready'],
  [/\bminio\b/, '/minio/health/live'],
];

function* replicaProblems(workload: Workload, workloads: readonly Workload[], nodes: number): Generator<string> {
  const { replicas } = workload._options;
  if (replicas === undefined) return;
  if (!Number.isInteger(replicas) || replicas < 1) {
    yield `replicas is ${replicas}. Use a whole number of at least 1, or remove it to run the workload on every node.`;
  } else if (replicas > nodes) {
    yield `replicas is ${replicas}, but the cluster may have only ${counted(nodes, 'node')}, and a node runs at most one replica. Use more nodes or fewer replicas.`;
  }
  const tasks = workloads.find((one) => one._tasks !== undefined);
  // All nodes that place replicas must agree on each node's free memory, so the share of the tasks must be in the spec.
  if (tasks !== undefined && tasks._tasks?.memory === undefined) {
    yield `replicas requires a memory limit for tasks. Set memory for the workload ${tasks.name}.`;
  }
}

function* problems(stack: Stack, workload: Workload, facts: Facts): Generator<Finding> {
  const { name, port, _options: options, _container: container } = workload;
  const { healthCheck } = options;
  yield* workload._findings;
  if (!NAME.test(name)) yield INVALID_NAME;
  if (port !== undefined && !isPort(port)) yield `port is ${port}. Use a whole number from 1 to 65535.`;
  if (port === undefined && healthCheck?.path !== undefined) {
    yield 'healthCheck.path requires a port. Set port, or use healthCheck.command instead.';
  }
  if (healthCheck !== undefined) yield* healthProblems(healthCheck);
  const inFlight = options.inFlightPath;
  if (inFlight !== undefined && !isPath(inFlight)) yield `inFlightPath is ${inFlight}. Start the path with /.`;
  if (workload._command?.length === 0) yield 'command is empty. Add the name of a program.';
  for (const { path } of workload._files) {
    if (!/^\/[^:]+$/.test(path)) yield `The path ${path} in files is invalid. Use an absolute path without a colon.`;
  }
  yield* environmentProblems(stack, container ?? options);
  yield* replicaProblems(workload, facts.workloads, facts.capacity.min);
  yield* stopProblems(workload, facts);
  yield* peerPortProblems(workload);
  if (container === undefined) return;
  yield* imageProblems(stack, container, facts.capacity.architecture);
  yield* settingProblems(container);
  yield* containerProblems(container);
  yield* contextProblems(workload, facts.capacity);
  yield* localhostProblems(workload, facts.workloads);
  yield* sidecarListProblems(container.sidecars ?? []);
}

const INVALID_NAME = 'The name is invalid. Use at most 63 letters, digits, and hyphens.';

function* ownSidecarProblems(stack: Stack, sidecar: Container<Sidecar>, facts: Facts): Generator<Finding> {
  if (!NAME.test(sidecar.name)) yield INVALID_NAME;
  yield* imageProblems(stack, sidecar, facts.capacity.architecture);
  yield* settingProblems(sidecar);
  yield* sidecarProblems(sidecar);
  if (sidecar.healthCheck !== undefined) yield* healthProblems(sidecar.healthCheck);
  yield* environmentProblems(stack, sidecar);
  yield* stopTimeoutProblems(sidecar, facts);
}

function* containerProblems(container: Container<ContainerOptions>): Generator<Finding> {
  const { image, args, gpus = 0, inFlightPath, port, healthCheck } = container;
  if (!Number.isInteger(gpus) || gpus < ALL_GPUS || gpus > 64) {
    yield `gpus is ${gpus}. Use a whole number up to 64, or -1 for all GPUs of the node.`;
  }
  if (
    inFlightPath === '/load' &&
    /\bvllm\b/.test(image) &&
    lastFlag(args, 'enable-server-load-tracking') === undefined
  ) {
    yield 'The page /load of vLLM always returns 0, so a drain would interrupt answers. Add --enable-server-load-tracking to args, or set inFlightPath to /metrics.';
  }
  const healthPath = HEALTH_PATHS.find(([known]) => known.test(image))?.[1];
  if (healthPath !== undefined && port !== undefined && healthCheck?.path === undefined) {
    yield [
      'synkti:healthPath',
      `The image ${image} has no successful response at /, so the load balancer never sends requests to it. Set healthCheck: { path: '${healthPath}' }.`,
    ];
  }
}

function* stopProblems(workload: Workload, facts: Facts): Generator<Finding> {
  const { stopWhen, singleton, replicas } = workload._options;
  yield* stopTimeoutProblems(workload._options, facts);
  if (stopWhen === StopWhen.DRAIN_STARTS && facts.registered.some((one) => one.workload === workload)) {
    yield 'StopWhen.DRAIN_STARTS would stop the workload while the load balancer still sends requests to it. Remove stopWhen.';
  }
  if (replicas === 1 && singleton === undefined && workload.port === undefined && stopWhen === undefined) {
    yield [
      'synkti:singleton',
      `With replicas: 1, the new replica can start before the old one has stopped, in an interruption or an update. If the workload must never run twice, such as a scheduler, set singleton: true. Otherwise, set singleton: false. A workload is started again whenever it exits. ${MIGRATIONS}`,
    ];
  }
  if (singleton !== true) return;
  if (replicas !== 1) yield `singleton means one replica, but replicas is ${replicas}. Remove one of them.`;
  if (stopWhen === StopWhen.REPLACEMENT_IS_READY) {
    yield 'A singleton stops before its successor starts, so it cannot wait for it with StopWhen.REPLACEMENT_IS_READY. Remove one of them.';
  }
}

const NOTICE_S = 120;

function* stopTimeoutProblems(
  { stopTimeout }: Pick<WorkloadOptions, 'stopTimeout'>,
  { capacity }: Facts,
): Generator<Finding> {
  if (stopTimeout === undefined || stopTimeout.isUnresolved()) return;
  if (seconds(stopTimeout) > 3_600) yield `stopTimeout is ${stopTimeout.toHumanString()}. Use at most one hour.`;
  else if (seconds(stopTimeout) > NOTICE_S && capacity.onDemandBase < capacity.max) {
    yield [
      'synkti:stopTimeout',
      `stopTimeout is ${stopTimeout.toHumanString()}, but an interruption leaves less than 2 minutes, after which the program is killed. The whole time applies only to updates and other planned drains. Make sure that unfinished work is retried, and acknowledge this message.`,
    ];
  }
}

/** Finds task options that agents would reject. */
export function* taskProblems(workloads: readonly Workload[], gpuNodes: boolean): Generator<Finding> {
  const found = workloads.filter((workload) => workload._tasks !== undefined);
  if (found.length > 1) {
    const names = found.map(({ name }) => name).join(' and ');
    yield `The workloads ${names} both run tasks, but a cluster has only one task queue. Remove one of them.`;
  }
  for (const workload of found) {
    for (const problem of ownTaskProblems(workload)) yield `Workload ${workload.name}: ${problem}`;
    if (workload._tasks?.processes !== false && workload._tasks?.python === undefined) {
      yield [
        'synkti:python',
        `Workload ${workload.name}: On Amazon Linux 2023, commands run on Python 3.9, for which current numpy and torch do not install. Set python, such as '3.12'.`,
      ];
    }
    if (gpuNodes && workload.gpus === 0) {
      yield [
        'synkti:gpuMemory',
        `Workload ${workload.name}: The nodes have GPUs, but tasks cannot use them without gpuMemory. Set gpuMemory to the GPU memory of the smallest instance type.`,
      ];
    }
  }
}

function* ownTaskProblems(workload: Workload): Generator<string> {
  const {
    memory,
    maxTasksPerNode: most,
    lease,
    containers,
    processes,
    images,
    python,
    systemPackages = [],
    suspend,
  } = workload._tasks ?? {};
  for (const name of systemPackages.filter((one) => !/^\w[\w.+-]*$/.test(one))) {
    yield `systemPackages has ${JSON.stringify(name)}. Give each entry the name of one package, such as 'gcc-c++'.`;
  }
  if (systemPackages.length > 0 && processes === false) {
    yield 'systemPackages serves only commands, but processes is false. Remove one of them.';
  }
  if (python !== undefined && !/^3\.\d{1,2}$/.test(python)) {
    yield `python is ${JSON.stringify(python)}. Use the first two numbers of a version as text, such as '3.12'.`;
  }
  const kibibytes = memory?.toKibibytes();
  if (kibibytes !== undefined && kibibytes < 1_024) yield 'memory is less than 1 MiB. Use at least 1 MiB.';
  if (most !== undefined && !(Number.isInteger(most) && most >= 1 && most <= 256)) {
    yield `maxTasksPerNode is ${most}. Use a whole number from 1 to 256.`;
  }
  if (lease !== undefined && !between(lease, 10, 3_600)) {
    yield `lease is ${seconds(lease)} s. Use 10 seconds to one hour.`;
  }
  if (containers === false && processes === false) {
    yield 'containers and processes are both false, so no task can run. Allow at least one of them.';
  }
  if (suspend !== undefined && processes === false) {
    yield 'suspend works only for commands, but processes is false. Remove one of them.';
  }
  if (suspend?.cpuWaitTime !== undefined && !between(suspend.cpuWaitTime, 0, 86_400)) {
    yield `suspend.cpuWaitTime is ${seconds(suspend.cpuWaitTime)} s. Use at most one day.`;
  }
  if (containers === false && (images ?? []).length > 0) {
    yield 'images requires containers, but containers is false. Remove images, or allow containers.';
  }
}

const between = (time: Duration, low: number, high: number): boolean => seconds(time) >= low && seconds(time) <= high;
