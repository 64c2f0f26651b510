/**
 * Creates the right driver for each workload in the spec, and gives it what it needs from the node: GPUs, credentials,
 * secrets, and environment variables. workloads.ts then starts and stops the drivers when the controller asks.
 */

import { statSync } from 'node:fs';
import { join } from 'node:path';
import { readEcrLogin } from '@synkti/aws/ecr-login';
import { createLogs } from '@synkti/aws/logs';
import { pinKey } from '@synkti/core/release/pins';
import type { Pins } from '@synkti/core/release/proven-version';
import { assignToServices, type Device, idleDevices, onlyVisible } from '@synkti/core/sizes/gpus';
import type { Spec, TasksWorkload, WorkloadSpec } from '@synkti/core/spec/spec';
import { MAX_TAIL } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { nodeMask } from '../base/node-mask.ts';
import { createDockerDriver } from '../drivers/docker.ts';
import { withoutStatus } from '../drivers/docker-call.ts';
import type { Driver, DriverContext } from '../drivers/driver.ts';
import { readMaskedEnd, recentLogs } from '../drivers/log-file.ts';
import { localHost, reachableAddress } from '../drivers/node-address.ts';
import { createProcessDriver } from '../drivers/process.ts';
import { logNames } from '../drivers/sidecars.ts';
import type { GossipSocket } from '../gossip/gossip-socket.ts';
import type { NodeHost } from '../host/host.ts';
import { type LogShipper, startLogShipper } from '../host/log-shipper.ts';
import { listeningAddress, nodesFilePath } from '../host/nodes-file.ts';
import { createWorkloads, type Workloads } from '../host/workloads.ts';
import { type Config, createDockerClient } from '../machine/config.ts';
import type { Gpus } from '../machine/usage.ts';
import type { UtilizationReporter } from '../monitoring/utilization.ts';
import { createRoles, type WorkloadAccess } from '../roles/access.ts';
import type { Variables } from '../roles/variables.ts';
import { createTaskBridge, type TaskBridge } from '../tasks/bridge.ts';
import { loadTasks } from '../tasks/load.ts';
import type { Agent } from './runtime.ts';
import { readSecret, workloadEnvironment } from './start.ts';
import { createTaskSecretReader } from './task-secrets.ts';

/**
 * The recipients of the node's events. The socket and the drivers are created before them, so they find them through
 * this object. An event that arrives before its recipient exists is dropped.
 */
export interface EventTargets {
  utilization?: UtilizationReporter;
  host: NodeHost | null;
  /** This stays null on a node that runs no tasks. */
  tasks: TaskBridge | null;
}

interface WorkloadSetup {
  readonly agent: Agent;
  /** The spec with the workloads that this node runs, including their stored variables. */
  readonly spec: Spec;
  readonly gpus: Gpus;
  readonly socket: GossipSocket;
  readonly targets: EventTargets;
  /** Returns the images and models that this node must run, as far as it knows now. */
  readonly recordedPins: () => Pins;
}

/** The inputs that differ from one driver to the next. */
interface DriverInputs<Gpu> {
  /** The workload's GPUs. A service gets only their indexes, while the task worker also needs their free memory. */
  readonly devices: readonly Gpu[];
  readonly access: WorkloadAccess;
  readonly onHealth: DriverContext['onHealth'];
}

interface NodeWorkloads {
  readonly workloads: Workloads;
  /** Ships the remaining output, and returns the end of each workload's log. */
  readonly workloadLogs: () => ReturnType<typeof recentLogs>;
}

/** Returns the address at which this node's workloads can reach the node with the given private IP address. */
export const addressForWorkloads = (config: Config, { workloads }: Spec, privateIp: string): string =>
  reachableAddress(listeningAddress(privateIp, config.bindAddress), workloads, config.docker.owner !== null);

const logDirectory = ({ stateDir }: Config): string => join(stateDir, 'logs');

/** Creates the drivers without starting them. */
export function setUpWorkloads(setup: WorkloadSetup): NodeWorkloads {
  const { agent, spec, gpus, targets } = setup;
  const logDir = logDirectory(agent.config);
  const logShipper = shipLogsIfConfigured(agent, spec);
  const usable = onlyVisible(idleDevices(gpus.devicesMiB), agent.config.visibleGpus);
  const { byService, crowded, rest: taskDevices } = assignToServices(spec.workloads, usable);
  for (const workload of crowded) agent.log.write('warn', 'gpus-crowded', { workload });
  const accessFor = createNodeRoles(agent, spec);
  /** What each workload runs. */
  const runningPins = new Map<string, Pins>();

  function createDriver(name: string, onHealth: DriverContext['onHealth']): Driver {
    const workload = spec.workloads.find((candidate) => candidate.name === name);
    if (workload === undefined) throw new Error(`No driver for the workload ${name}`);
    const access = accessFor(name);
    const report = (key: string, value: string) => runningPins.set(name, { ...runningPins.get(name), [key]: value });
    if (workload.objects !== undefined) {
      agent.cloud.listingDigest(workload.objects).then(
        (digest) => report(pinKey('listing', name), digest),
        (error) => agent.log.write('warn', 'objects-not-listed', { workload: name, error: messageOf(error) }),
      );
    }
    if (workload.kind !== 'tasks') {
      const pins = { recorded: setup.recordedPins, report };
      return createServiceDriver(setup, workload, { devices: byService.get(name) ?? [], access, onHealth, pins });
    }
    targets.tasks = connectTaskWorker(setup, workload, { devices: taskDevices, access, onHealth });
    return targets.tasks.driver;
  }

  const logPath = (name: string): string => join(logDir, `${name}.log`);
  const logSize = (name: string): number => statSync(logPath(name), { throwIfNoEntry: false })?.size ?? 0;
  // What a program printed under an earlier agent is not quoted, because it can have secrets that this one never reads.
  const inheritedBytes = new Map(spec.workloads.map(({ name }) => [name, logSize(name)]));
  const workloads = createWorkloads({
    names: spec.workloads.map(({ name }) => name),
    createDriver,
    readLog(name) {
      const [size, inherited = 0] = [logSize(name), inheritedBytes.get(name)];
      // A log that has shrunk was rotated.
      const length = size < inherited || inherited === 0 ? MAX_TAIL : Math.min(MAX_TAIL, size - inherited);
      return readMaskedEnd(logPath(name), nodeMask, length);
    },
    onStatus(name, status) {
      const pins = runningPins.get(name);
      targets.host?.push({ type: 'workload', name, status: { ...status, ...(pins && { pins }) } });
    },
  });
  agent.closers.push(async () => {
    await workloads.close();
    await logShipper?.close();
  });
  return {
    workloads,
    async workloadLogs() {
      await logShipper?.flush();
      return recentLogs(logDir);
    },
  };
}

/** Starts sending the workloads' output to CloudWatch Logs. Returns null if the spec has no log group. */
function shipLogsIfConfigured({ config, log, clock, identity, client }: Agent, spec: Spec): LogShipper | null {
  if (spec.logGroup === undefined) return null;
  return startLogShipper({
    logDir: logDirectory(config),
    workloads: spec.workloads.flatMap(logNames),
    instanceId: identity.instanceId,
    logs: createLogs(client, spec.logGroup),
    wallMs: () => clock().wallMs,
    log: log.write,
  });
}

function createServiceDriver(
  { agent, spec, gpus }: WorkloadSetup,
  workload: Exclude<WorkloadSpec, TasksWorkload>,
  { devices, access, onHealth, pins }: DriverInputs<number> & Required<Pick<DriverContext, 'pins'>>,
): Driver {
  const { config, log, identity, cloud } = agent;
  const { credentials } = agent.client;
  const { bindAddress, stateDir, taskUsers, serviceUsers, localPorts } = config;
  const context: DriverContext = {
    devices,
    bindAddress,
    logDir: logDirectory(config),
    stateDir,
    access,
    onHealth,
    environment: {
      ...workloadEnvironment(identity, devices.length > 0 ? devices.length : gpus.count),
      SYNKTI_NODE_IP: addressForWorkloads(config, spec, identity.privateIp),
      SYNKTI_NODES_FILE: nodesFilePath(stateDir),
    },
    copiesOutput: spec.logGroup !== undefined,
    user: serviceUsers.get(workload.name),
    hasTaskPrivileges: taskUsers.length > 0 || serviceUsers.size > 0,
    readSecret: (id) => readSecret(cloud, id),
    // The nodes of a rehearsal share an engine, which has their images, and ask no real registry for a login.
    ...(credentials && config.docker.owner === null && { readEcrLogin: (region) => readEcrLogin(region, credentials) }),
    pins,
    log: log.write,
  };
  const engine = createDockerClient(config);
  if (workload.kind === 'container') return createDockerDriver(workload, context, engine);
  // Nodes that share a machine need different local ports for the same workload.
  const port = localPorts.get(workload.port ?? 0) ?? workload.port;
  return createProcessDriver({ ...workload, port }, context, engine);
}

/** Creates the bridge to the task worker. The worker itself is only loaded when the workload starts. */
function connectTaskWorker(
  { agent, spec, socket, targets }: WorkloadSetup,
  workload: TasksWorkload,
  { devices, access, onHealth }: DriverInputs<Device>,
): TaskBridge {
  const { config, log, clock, identity, client } = agent;
  const load = () =>
    loadTasks({
      spec,
      workload,
      devices,
      identity,
      client,
      clock,
      async describeNode(instanceId, timeoutMs) {
        const outcome = await agent.cloud.call({ op: 'describeNode', instanceId }, timeoutMs);
        return outcome.ok ? outcome.value : null;
      },
      async findNodes(timeoutMs) {
        const { cluster, clusterUid } = spec;
        const outcome = await agent.cloud.call({ op: 'findNodes', cluster, clusterUid, slot: null }, timeoutMs);
        return outcome.ok ? outcome.value : null;
      },
      sendRequest: socket.sendPeerMessage,
      sendResponse: socket.respond,
      onHealth,
      access,
      node: () => targets.host?.state ?? null,
      stateDir: config.stateDir,
      taskUsers: config.taskUsers,
      rehearsal: config.rehearsal,
      engine: () => createDockerClient(config),
      environment: workloadEnvironment(identity),
      // Each task reads its secrets when it starts.
      readSecret: createTaskSecretReader(agent, spec, () => (targets.host?.state.spec ?? spec).desired),
      log: log.write,
      onPublish: (event) => targets.host?.push(event),
    });
  return createTaskBridge(load, onHealth);
}

/** Sets up the IAM roles of this node's workloads. Returns a function that finds a workload's access by its name. */
const createNodeRoles = (
  { config, identity, cloud, clock, log, shutdown }: Agent,
  { workloads }: Pick<Spec, 'workloads'>,
): ((name: string) => WorkloadAccess) =>
  createRoles({
    workloads,
    instanceId: identity.instanceId,
    cloud,
    bridgeAddress: async () => withoutStatus(await createDockerClient(config).bridgeAddress()),
    redirect: config.credentialsPort === null ? undefined : { host: localHost(config), port: config.credentialsPort },
    inherited: process.env as Variables,
    awsEndpoint: config.awsEndpoint,
    stateDir: config.stateDir,
    wallMs: () => clock().wallMs,
    log: log.write,
    shutdown,
  });
