/**
 * The driver for a single container, which is either a workload's main container or a sidecar. One run has these steps:
 *
 *     connect to Docker -> adopt a container with the same configuration, or pull and create -> start -> watch
 *
 * When a step fails or the container exits, supervise.ts begins another run after a growing delay. A stop can interrupt
 * any step.
 */
import { join } from 'node:path';
import { pause } from '@synkti/aws/pause';
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import { mustExist } from '@synkti/core/invariant';
import { failure, type Result, success } from '@synkti/core/result';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import { SECOND_MS } from '@synkti/core/units';
import { nodeMask } from '../base/node-mask.ts';
import { type Access, NO_ACCESS } from '../roles/access.ts';
import { containerConfig, LABEL, type NetworkConfig } from './container-config.ts';
import { adoptContainer, removeContainer } from './container-lifecycle.ts';
import { createOutputCopier } from './container-output.ts';
import { killInContainer } from './container-processes.ts';
import { createContainerStopper } from './container-stop.ts';
import type { Container } from './docker-containers.ts';
import type { DockerEngine } from './docker-engine.ts';
import type { Driver, DriverContext } from './driver.ts';
import { type CommandResult, describeCommandFailure } from './health-check.ts';
import { addSecondAddress } from './node-address.ts';
import { createPinning, type Pinning } from './pinned-container.ts';
import { countConnections, explainUnreachablePort } from './sockets.ts';
import { type Exit, supervise, type Variables } from './supervise.ts';

export interface ContainerNetwork {
  readonly config: NetworkConfig;
  /** Returns true once the network no longer exists. The container must then be replaced, even if it still runs. */
  readonly isLost?: () => boolean;
}

/** How a container depends on the other containers of its workload. */
export interface ContainerOptions {
  /** Prepares the network in which the container will run. */
  joinNetwork(access: Access): Promise<Result<ContainerNetwork>>;
  /** Returns the port on the node at which a container port is published. By default, the two are the same. */
  nodePort?(port: number): number | undefined;
  /** Resolves when the container may start, or when the signal aborts. */
  waitForDependencies?(signal: AbortSignal): Promise<void>;
  /** True if exit code 0 means that the container has done its job and must not be restarted. */
  readonly canComplete?: boolean;
}

/** A container that exists and is ready to start. An adopted container may already be running. */
interface PreparedContainer {
  readonly id: string;
  readonly isNetworkLost: () => boolean;
}

const INSPECT_INTERVAL_MS = SECOND_MS;
/**
 * A run ends after this many failed inspections in a row. A few are normal, as a container can outlive a Docker
 * restart.
 */
const MAX_FAILED_INSPECTIONS = 30;
/** These two limit how much of a container's output a log message quotes. */
const MAX_OUTPUT_LINES = 200;
const MAX_OUTPUT_LENGTH = 2_000;
/**
 * How long a container can be starting before the first warning. Each later warning comes at twice the elapsed time.
 */
const FIRST_WARNING_MS = 30 * SECOND_MS;

const STOPPED: Exit = { why: 'stopped' };
const COMPLETED: Exit = { why: 'the container exited with code 0', isFinal: true };

export function createContainerDriver(
  workload: ContainerWorkload,
  context: DriverContext,
  engine: DockerEngine,
  options: ContainerOptions,
): Driver {
  const { name } = workload;
  const { log } = context;
  /** The container of the current or latest run, or null before the first one exists. */
  let containerId: string | null = null;
  /** The ID that the container's first process has on the node, or 0 if none is known to be running. */
  let pid = 0;
  let warnAfterMs = FIRST_WARNING_MS;
  /** The port problem that the last warning named, so that the same one is not logged after every check. */
  let loggedPortProblem: string | null = null;
  const outputCopier = createOutputCopier(engine, join(context.logDir, `${name}.log`));
  const pinning = createPinning(engine, workload, context);

  async function run(variables: Variables, onStarted: () => void, signal: AbortSignal): Promise<Exit> {
    const prepared = await prepareContainer(engine, workload, variables, context, { ...options, pinning }, signal);
    if (!prepared.ok) return { why: prepared.error };
    const { id } = prepared.value;
    containerId = id;
    await options.waitForDependencies?.(signal);
    if (signal.aborted) return STOPPED;
    const started = await engine.start(id);
    if (!started.ok) {
      // The container itself may be the cause, so the next run must create a new one.
      await engine.remove(id);
      return { why: started.error.message };
    }
    warnAfterMs = FIRST_WARNING_MS;
    log('info', 'workload-started', { workload: name, container: id.slice(0, 12) });
    if (context.copiesOutput) outputCopier.follow(id);
    onStarted();
    return waitForExit(prepared.value, signal).finally(() => {
      pid = 0;
    });
  }

  async function waitForExit({ id, isNetworkLost }: PreparedContainer, signal: AbortSignal): Promise<Exit> {
    for (let failedInspections = 0; ;) {
      await pause(INSPECT_INTERVAL_MS, signal);
      if (signal.aborted) return STOPPED;
      const inspected = await engine.inspect(id);
      if (!inspected.ok) {
        failedInspections += 1;
        if (failedInspections >= MAX_FAILED_INSPECTIONS) return { why: inspected.error.message };
        continue;
      }
      failedInspections = 0;
      const container = inspected.value;
      if (container === null) return { why: 'the container was removed' };
      pid = container.pid;
      if (container.running && !isNetworkLost()) continue;
      await outputCopier.finish(id);
      if (container.running) return { why: 'the container has lost its network' };
      if (options.canComplete && container.exitCode === 0) return COMPLETED;
      const exit = await describeExit(engine, container);
      await pinning.onExit(id, exit.output);
      return exit;
    }
  }

  /** Warns when the next warning is due, or at once if the server turns out to listen on the wrong port or address. */
  async function warnAboutSlowStart(checkFailure: string, sinceMs: number): Promise<void> {
    const isDue = sinceMs >= warnAfterMs;
    const portProblem = await findPortProblem(workload, pid);
    const isNewPortProblem = portProblem !== null && portProblem !== loggedPortProblem;
    if (!mustExist(containerId, 'A container exists while its health is checked.')) return;
    if (!isDue && !isNewPortProblem) return;
    loggedPortProblem = portProblem;
    if (isDue) warnAfterMs = 2 * sinceMs;
    const output = await currentOutput(engine, containerId);
    const problem = portProblem === null ? { why: checkFailure } : { why: portProblem, isWrongPort: true };
    log('warn', 'workload-not-healthy', { workload: name, ...problem, sinceMs, output });
  }

  const stop = createContainerStopper(engine, async () => {
    // The previous agent's container must get its stop signal too, even if this agent has not adopted it yet.
    const found = containerId === null ? await engine.find(`${LABEL.workload}=${name}`) : null;
    if (found?.ok) containerId ??= found.value[0] ?? null;
    return containerId;
  });

  function onHealth(health: WorkloadHealth): void {
    if (health === 'healthy' && containerId !== null) void pinning.onHealthy(containerId);
    context.onHealth(health);
  }

  return supervise(
    workload,
    { ...context, onHealth },
    {
      run,
      stop: (timeoutMs, isStarted) => (isStarted ? stop(timeoutMs) : null),
      async remove(isClosed) {
        if (containerId !== null) await outputCopier.finish(containerId);
        // Only a singleton is worth a wait for a container that this driver has never seen.
        if (containerId !== null || workload.singleton)
          await removeContainer(engine, containerId, name, context, isClosed);
        outputCopier.close();
      },
      output: () => currentOutput(engine, containerId),
      runCommand: (command, timeoutMs, signal) =>
        runHealthCommand(engine, containerId ?? '', command, timeoutMs, signal),
      nodePort: (port) => options.nodePort?.(port),
      isRunning: () => containerId !== null,
      connections: async () => (pid === 0 ? null : countConnections(workload.port ?? 0, '0.0.0.0', pid)),
      settleMs: () => 0,
      onUnhealthy(checkFailure, health, sinceMs) {
        if (health === 'starting') void warnAboutSlowStart(checkFailure, sinceMs);
      },
    },
  );
}

/** Adopts an existing container that has the right configuration, or creates a new one. */
async function prepareContainer(
  engine: DockerEngine,
  workload: ContainerWorkload,
  variables: Variables,
  context: DriverContext,
  { pinning, joinNetwork }: ContainerOptions & { readonly pinning: Pinning },
  signal: AbortSignal,
): Promise<Result<PreparedContainer>> {
  const connected = await engine.connect();
  if (!connected.ok) return failure(connected.error.message);
  const networkMode = workload.needsInstanceMetadata ? 'host' : 'bridge';
  const access = (await context.access?.(networkMode, variables)) ?? success(NO_ACCESS);
  if (!access.ok) return access;
  const addressAdded = await addSecondAddress(context, engine);
  if (!addressAdded.ok) return addressAdded;
  const network = await joinNetwork(access.value);
  if (!network.ok) return network;
  const { isLost: isNetworkLost = () => false } = network.value;
  const config = containerConfig(workload, variables, context, access.value, network.value.config);

  const adopted = await adoptContainer(engine, config);
  if (!adopted.ok) return adopted;
  if (adopted.value !== null) {
    pinning.onContainer(adopted.value.labels);
    return success({ id: adopted.value.id, isNetworkLost });
  }

  const pinned = await pinning.configure(config, signal);
  if (!pinned.ok) return pinned;
  if (signal.aborted) return failure(STOPPED.why);
  pinning.onContainer(pinned.value.Labels);
  const created = await engine.create(`synkti-${workload.name}`, pinned.value);
  return created.ok ? success({ id: created.value, isNetworkLost }) : failure(created.error.message);
}

/** Returns an explanation if the server in the container does not listen where the HTTP health check expects it. */
async function findPortProblem(workload: ContainerWorkload, pid: number): Promise<string | null> {
  const port = workload.health === null ? null : (workload.health.port ?? workload.port);
  // In the node's network, the container's sockets cannot be told apart from those of other programs.
  if (pid === 0 || port === null || workload.needsInstanceMetadata) return null;
  return explainUnreachablePort(port, pid);
}

async function runHealthCommand(
  engine: DockerEngine,
  id: string,
  command: readonly string[],
  timeoutMs: number,
  signal: AbortSignal,
): Promise<CommandResult> {
  const result = await engine.exec(id, command, { timeoutMs, signal });
  if (!result.ok) return { problem: result.error.message, output: '' };
  const { exitCode, pid, output } = result.value;
  // Without this, every check that hangs would leave its processes behind in the container.
  if (exitCode === null && !signal.aborted) await killInContainer(engine, id, pid);
  return { problem: describeCommandFailure(exitCode, timeoutMs), output };
}

async function describeExit(engine: DockerEngine, container: Container): Promise<Exit> {
  const { exitCode, isOutOfMemory } = container;
  const reason = `the container ${isOutOfMemory ? 'ran out of memory and ' : ''}exited with code ${exitCode}`;
  const output = await readLastOutput(engine, container);
  return output === '' ? { why: reason, exitCode } : { why: reason, exitCode, output };
}

/** Returns the end of a container's output, or '' if there is no such container or it cannot be inspected. */
async function currentOutput(engine: DockerEngine, id: string | null): Promise<string> {
  const inspected = id === null ? null : await engine.inspect(id);
  return inspected?.ok && inspected.value !== null ? readLastOutput(engine, inspected.value) : '';
}

/** Returns the end of the output since the container last started, or the reason why it cannot be read. */
async function readLastOutput(engine: DockerEngine, { id, startedAtS }: Container): Promise<string> {
  // A program can write its first lines just before Docker records the start time.
  const since = (startedAtS - 0.1).toFixed(3);
  let text = '';
  const result = await engine.output(id, { since, tail: MAX_OUTPUT_LINES }, (part) => {
    text += part.text;
  });
  return result.ok ? nodeMask.hide(text.trimEnd(), MAX_OUTPUT_LENGTH) : result.error.message;
}
