/**
 * The last phase of the agent's startup. It loads the cluster's configuration, creates the controller, and connects
 * everything that sends events to it: the gossip socket, the workloads, the metadata service, and the usage reports.
 */

import { listNodes } from '@synkti/core/node/peers/node-list';
import { versionToPin } from '@synkti/core/node/release/own-pins';
import type { ReleaseRecord } from '@synkti/core/release/record';
import { specToRun } from '@synkti/core/release/versions';
import { failure, type Result, success } from '@synkti/core/result';
import type { Spec } from '@synkti/core/spec/spec';
import { openTasksIn } from '@synkti/core/tasks/worker/summary';
import { messageOf } from '@synkti/core/text/error-message';
import { retryStartupStep } from '../base/retry.ts';
import { withStoredVariables } from '../base/variables.ts';
import { type Envelope, type GossipSocket, openGossipSocket } from '../gossip/gossip-socket.ts';
import { createEnvelope, readKeyring } from '../gossip/keyring.ts';
import { DIRECT, throughTunnel } from '../gossip/route.ts';
import { NodeHost, type NodeHostOptions } from '../host/host.ts';
import { maintainNodesFile, nodesFilePath } from '../host/nodes-file.ts';
import { queueToWatch, watchBacklog } from '../host/sqs-backlog.ts';
import { DISKS, watchDisks } from '../machine/full-disk.ts';
import { measureMachine } from '../machine/machine-size.ts';
import { meterUtilization, readGpus, startUsageReports } from '../machine/usage.ts';
import { pollImds } from '../metadata/imds-poller.ts';
import { UtilizationReporter } from '../monitoring/utilization.ts';
import { addressForWorkloads, type EventTargets, setUpWorkloads } from './node-workloads.ts';
import type { Agent } from './runtime.ts';
import { createController, createReleaseReader, readSecret, readSpec } from './start.ts';

/** Retries a named startup step until it succeeds. Returns null if the startup is aborted. */
type RunStep = <T>(name: string, attempt: () => Promise<Result<T>>) => Promise<T | null>;

interface LoadedSpec {
  /** The cluster's newest spec, which the controller works with. */
  readonly spec: Spec;
  readonly release: ReleaseRecord | null;
  /** The spec whose workloads this node runs. They are an earlier version while the newest one is unproven. */
  readonly runningSpec: Spec;
  /** `runningSpec` plus the variables that are stored in the bucket. Only the drivers may see it. */
  readonly driverSpec: Spec;
}

/** Starts the node, and returns the host of its controller. Returns null if `signal` aborts the startup. */
export async function startNode(
  agent: Agent,
  onExit: NodeHostOptions['onExit'],
  signal: AbortSignal,
): Promise<NodeHost | null> {
  const { config, log, clock, status, identity, cloud, shutdown } = agent;
  const runStep: RunStep = (name, attempt) => {
    status.startingStep = name;
    return retryStartupStep(name, attempt, { log, rng: clock().rng, signal });
  };

  const loaded = await loadSpec(agent, runStep);
  if (loaded === null) return null;
  const { spec, release, runningSpec, driverSpec } = loaded;

  const targets: EventTargets = { host: null, tasks: null };
  const socket = await openGossip(agent, spec, targets, runStep);
  if (socket === null) return null;

  const gpus = await readGpus(runningSpec, identity.instanceType, log.write);
  const size = measureMachine(identity.instanceType, config.rehearsal);
  const initialState = createController(identity, spec, config.keepInstance, clock(), gpus.memoryMiB, release, size);
  const currentNodes = () =>
    listNodes(targets.host?.state ?? initialState, (privateIp) => addressForWorkloads(config, runningSpec, privateIp));
  const refreshNodes = maintainNodesFile(nodesFilePath(config.stateDir), currentNodes, log.write, shutdown);
  const recordedPins = () => versionToPin(targets.host?.state ?? initialState)?.pins ?? {};
  const { workloads, workloadLogs } = setUpWorkloads({ agent, spec: driverSpec, gpus, socket, targets, recordedPins });
  const host = new NodeHost({
    state: initialState,
    clock,
    cloud,
    socket,
    workloads,
    log,
    workloadLogs,
    refreshNodes,
    observe: (state) => targets.tasks?.observe(state),
    onExit,
  });
  targets.host = host;
  status.running = { host, gossip: socket.counters, tasks: () => targets.tasks?.host ?? null };
  status.startingStep = null;

  startPolling(agent, host, targets);
  const measure = meterUtilization(gpus.count > 0, shutdown);
  targets.utilization = new UtilizationReporter({ state: () => host.state, cloud, socket, clock, measure });
  targets.utilization.start(shutdown);
  return host;
}

/** Reads the spec, and works out which version of the workloads this node runs. */
async function loadSpec({ log, identity, cloud }: Agent, runStep: RunStep): Promise<LoadedSpec | null> {
  const spec = await runStep('spec', () => readSpec(cloud, identity));
  if (spec === null) return null;
  const release = await runStep('release', createReleaseReader(cloud, spec));
  if (release === null) return null;
  const runningSpec = specToRun(identity, spec, release.record);
  if (runningSpec !== spec) log.write('info', 'former-version', { specVersion: spec.version });
  const driverSpec = await runStep('variables', () => withStoredVariables(cloud, runningSpec));
  if (driverSpec === null) return null;
  return { spec, release: release.record, runningSpec, driverSpec };
}

/** Reads the gossip keys, and opens the socket that encrypts with them. */
async function openGossip(
  { config, log, clock, identity, cloud, closers, shutdown }: Agent,
  { gossip }: Spec,
  targets: EventTargets,
  runStep: RunStep,
): Promise<GossipSocket | null> {
  const read = () => readKeyring(() => readSecret(cloud, gossip.secretId));
  const initial = await runStep('keyring', read);
  if (initial === null) return null;
  const envelope = createEnvelope({ initial, cluster: identity.cluster, clock, read, log: log.write, shutdown });
  const socket = await runStep('gossip', () => tryListen(config, gossip.port, envelope, targets));
  if (socket !== null) closers.push(() => socket.close());
  return socket;
}

async function tryListen(
  { bindAddress, localPorts, tunnel }: Agent['config'],
  gossipPort: number,
  envelope: Envelope,
  targets: EventTargets,
): Promise<Result<GossipSocket>> {
  const port = tunnel === null ? gossipPort : (localPorts.get(gossipPort) ?? gossipPort);
  try {
    const socket = await openGossipSocket({
      bindAddress,
      port,
      route: tunnel === null ? DIRECT : throughTunnel(tunnel, gossipPort),
      envelope,
      onDatagram: (from, messages) => targets.host?.push({ type: 'datagram', from, messages }),
      onExchange: (connection, exchange) => targets.host?.push({ type: 'exchange', connection, exchange }),
      onPeerMessage: (connection, message) =>
        [targets.utilization, targets.tasks].some((target) => target?.handlePeerMessage(connection, message)),
    });
    return success(socket);
  } catch (error) {
    return failure(`Cannot listen on port ${port} of ${bindAddress}: ${messageOf(error)}`);
  }
}

/** Starts the loops that send interruption signals, full disks, and usage measurements to the controller. */
function startPolling(
  { config, log, clock, imds, cloud, shutdown }: Agent,
  host: NodeHost,
  targets: EventTargets,
): void {
  pollImds(
    imds,
    () => clock().nowMs,
    (signal, status, body) => host.push({ type: 'imds', signal, status, body }),
    shutdown,
    config.rehearsal.hasQuickNotices,
  );
  watchDisks(DISKS, (event) => host.push(event), shutdown);
  startUsageReports({
    metrics: () => host.state.spec.scaling?.targets.map(({ metric }) => metric) ?? [],
    openTasks() {
      const view = targets.tasks?.host?.view;
      return view === undefined ? null : openTasksIn(view);
    },
    messages: watchBacklog({ cloud, queueUrl: () => queueToWatch(host.state), log: log.write, shutdown }),
    report: (event) => host.push(event),
    shutdown,
  });
}
