import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pause } from '../../aws/parallel.js';
import type { ContainerWorkload } from '../../core/spec/spec.js';
import type { Log } from '../log.js';
import { copyOutput } from './container-output.js';
import { type Container, createEngine, type DockerEngine, hostConfig, type Reply } from './docker-engine.js';
import type { Driver, DriverContext } from './driver.js';
import { countConnections, wrongPort } from './in-flight.js';
import { writeCredentials } from './role-credentials.js';
import { type Exit, supervise, type Variables } from './supervise.js';

/**
 * Runs a container with Docker.
 *
 * connect -> reuse an existing container with the same configuration, or pull and create -> start -> watch -> (exits)
 * -> start again. From each state: stopping -> stopped. The driver repeats failed steps, with increasing pauses.
 *
 * The container has its own network and a published port. So it cannot get the node's credentials, because IMDS has a
 * hop limit of 1. Only a workload that needs the credentials shares the node's network.
 */

/** Interval of the checks of a running container, in ms. */
const WATCH_MS = 1_000;
const PULL_TIMEOUT_MS = 1_800_000;
/** The last output of a container in a log message. */
const OUTPUT_LINES = 200;
const OUTPUT_LENGTH = 2_000;
/** Time until the first log message about a container that is not healthy yet, in ms. The time doubles each time. */
const FIRST_REPORT_MS = 30_000;
/** Path of the credentials in a container with a role. */
const CREDENTIALS = '/run/synkti/credentials';

const STOPPED = { why: 'stopped' };

const LABEL = { workload: 'synkti.workload', make: 'synkti.make' } as const;

export function createDockerDriver(
  workload: ContainerWorkload,
  context: DriverContext,
  engine: DockerEngine = createEngine(),
): Driver {
  const { name } = workload;
  const { log } = context;
  let containerId: string | null = null;
  let pid = 0;
  let reportAfterMs = FIRST_REPORT_MS;
  /** The wrong port in the last log message. */
  let reportedPort: string | null = null;
  const copy = copyOutput(engine, join(context.logDir, `${name}.log`));

  /** Runs the container until it exits. */
  async function run(variables: Variables, onStarted: () => void, signal: AbortSignal): Promise<Exit> {
    const connected = await engine.connect();
    if (!connected.ok) return { why: connected.problem };
    if (workload.roleArn !== undefined) {
      const written = await writeCredentials(context.cloud, workload.roleArn, credentialsPath(workload, context));
      if (!written.ok) return { why: written.problem };
    }
    const body = containerBody(workload, variables, context);
    const found = await containerToRun(engine, workload, body, log, signal);
    if (!found.ok) return { why: found.problem };
    containerId = found.value;
    if (signal.aborted) return STOPPED;
    const begun = await engine.start(containerId);
    if (!begun.ok) {
      // The configuration can be the cause, so the next run creates a new container.
      await engine.remove(containerId);
      return { why: begun.problem };
    }
    reportAfterMs = FIRST_REPORT_MS;
    log('info', 'workload-started', { workload: name, container: containerId.slice(0, 12) });
    if (context.copiesOutput) copy.follow(containerId);
    onStarted();
    return watch(containerId, signal).finally(() => {
      pid = 0;
    });
  }

  async function watch(id: string, signal: AbortSignal): Promise<Exit> {
    for (let lost = 0; ; ) {
      await pause(WATCH_MS, signal);
      if (signal.aborted) return STOPPED;
      const seen = await engine.inspect(id);
      if (!seen.ok) {
        // If Docker restarts, the container can continue to run.
        lost += 1;
        if (lost >= 30) return { why: seen.problem };
        continue;
      }
      lost = 0;
      if (seen.value === null) return { why: 'the container was removed' };
      pid = seen.value.pid;
      if (!seen.value.running) {
        await copy.finish(id);
        return exitOf(engine, seen.value);
      }
    }
  }

  /** Logs a container that runs but does not become healthy, with its last output. */
  async function reportUnhealthy(why: string, sinceMs: number): Promise<void> {
    const isLate = sinceMs >= reportAfterMs;
    const problem = pid === 0 || workload.needsInstanceMetadata ? null : await wrongPort(workload.port ?? 0, pid);
    if (containerId === null || (!isLate && (problem === null || problem === reportedPort))) return;
    reportedPort = problem;
    if (isLate) reportAfterMs = 2 * sinceMs;
    log('warn', 'workload-not-healthy', { workload: name, why: problem ?? why, sinceMs, output: await output() });
  }

  async function output(): Promise<string> {
    const seen = containerId === null ? null : await engine.inspect(containerId);
    return seen?.ok && seen.value !== null ? lastOutput(engine, seen.value) : '';
  }

  async function remove(): Promise<void> {
    if (containerId !== null) await copy.finish(containerId);
    // Docker can be unavailable for some time, but `stopped` must be true when it is reported.
    for (let attempt = 0; containerId !== null && attempt < 120; attempt++) {
      const removed = await engine.remove(containerId);
      if (removed.ok) break;
      if (attempt === 0) log('warn', 'container-not-removed', { workload: name, why: removed.problem });
      await sleep(1_000);
    }
    copy.close();
  }

  return supervise(workload, context, {
    run,
    end: (timeoutMs) => (containerId === null ? null : stop(engine, containerId, timeoutMs)),
    remove,
    output,
    isRunning: () => containerId !== null,
    connections: async () => (pid === 0 ? null : countConnections(workload.port ?? 0, '0.0.0.0', pid)),
    settleMs: () => 0,
    onUnhealthy(why, health, sinceMs) {
      if (health === 'starting') void reportUnhealthy(why, sinceMs);
    },
  });
}

/** Returns an existing container with the same configuration, or creates one. Removes other containers of the workload. */
async function containerToRun(
  engine: DockerEngine,
  { name, image }: ContainerWorkload,
  body: ReturnType<typeof containerBody>,
  log: Log['write'],
  signal: AbortSignal,
): Promise<Reply<string>> {
  const orphans = await engine.find(`${LABEL.workload}=${name}`);
  if (!orphans.ok) return orphans;
  let adopted: string | null = null;
  for (const id of orphans.value.slice(0, 20)) {
    const seen = await engine.inspect(id);
    if (adopted === null && seen.ok && seen.value?.labels[LABEL.make] === body.Labels[LABEL.make]) adopted = id;
    else await engine.remove(id);
  }
  if (adopted !== null) return { ok: true, value: adopted };
  const present = await engine.hasImage(image);
  if (!present.ok) return present;
  if (!present.value) {
    log('info', 'image-pulling', { workload: name, image });
    const pulled = await engine.pull(image, PULL_TIMEOUT_MS, signal);
    if (!pulled.ok) return pulled;
  }
  return engine.create(`synkti-${name}`, body);
}

async function exitOf(engine: DockerEngine, container: Container): Promise<Exit> {
  const { exitCode, isOutOfMemory } = container;
  const why = `the container ${isOutOfMemory ? 'ran out of memory and ' : ''}exited with code ${exitCode}`;
  const output = await lastOutput(engine, container);
  return output === '' ? { why } : { why, output };
}

/** Returns the last output since the start of the container, or the reason why it cannot be read. */
async function lastOutput(engine: DockerEngine, { id, startedS }: Container): Promise<string> {
  let text = '';
  // A program can write before Docker notes its start.
  const range = { since: (startedS - 0.1).toFixed(3), tail: OUTPUT_LINES };
  const read = await engine.output(id, range, (part) => {
    text += part.text;
  });
  return read.ok ? text.trimEnd().slice(-OUTPUT_LENGTH) : read.problem;
}

async function stop(engine: DockerEngine, id: string, timeoutMs: number): Promise<void> {
  let late: NodeJS.Timeout | undefined;
  const killed = new Promise((resolve) => {
    late = setTimeout(() => resolve(engine.kill(id)), timeoutMs);
  });
  await Promise.race([engine.stop(id, Math.floor(timeoutMs / 1_000)), killed]);
  clearTimeout(late);
}

/** Path on the node, outside the folders of Docker. */
const credentialsPath = ({ name }: ContainerWorkload, { stateDir }: DriverContext): string =>
  join(stateDir, 'credentials', name);

/** Replaces `$(NAME)` with the value of the variable. Other text stays, such as `$(date)` for a shell. */
const expanded = (argument: string, environment: Readonly<Record<string, string>>): string =>
  argument.replaceAll(/\$\((\w+)\)/g, (whole, name: string) => environment[name] ?? whole);

/** Returns the configuration of the container. Its hash identifies containers that the driver can reuse. */
function containerBody(workload: ContainerWorkload, variables: Variables, context: DriverContext) {
  const { port, gpus, needsInstanceMetadata = false, shmSizeMiB, roleArn, secrets = {} } = workload;
  const mounts = [
    ...(workload.mounts ?? []),
    ...(roleArn === undefined
      ? []
      : [{ source: credentialsPath(workload, context), target: CREDENTIALS, readOnly: true }]),
  ];
  const environment: Record<string, string> = {
    ...context.environment,
    ...(roleArn === undefined
      ? {}
      : { AWS_SHARED_CREDENTIALS_FILE: CREDENTIALS, AWS_REGION: context.environment.SYNKTI_REGION ?? '' }),
    HOST: needsInstanceMetadata ? context.bindAddress : '0.0.0.0',
    ...(port === null ? {} : { PORT: String(port) }),
    ...variables,
  };
  // The list of processes shows the arguments.
  const visible = Object.fromEntries(Object.entries(environment).filter(([key]) => !(key in secrets)));
  const publish = context.bindAddress === '0.0.0.0' ? '' : context.bindAddress;
  const network = needsInstanceMetadata
    ? { NetworkMode: 'host' }
    : port === null
      ? {}
      : { PortBindings: { [`${port}/tcp`]: [{ HostIp: publish, HostPort: String(port) }] } };
  const config = {
    Image: workload.image,
    ...(workload.args.length === 0 ? {} : { Cmd: workload.args.map((word) => expanded(word, visible)) }),
    Env: Object.entries(environment)
      .map(([key, value]) => `${key}=${value}`)
      .sort(),
    ...(port === null ? {} : { ExposedPorts: { [`${port}/tcp`]: {} } }),
    HostConfig: { ...network, ...hostConfig(mounts, { gpus, devices: context.devices }, shmSizeMiB) },
  };
  const make = createHash('sha256').update(JSON.stringify(config)).digest('hex').slice(0, 16);
  return { ...config, Labels: { [LABEL.workload]: workload.name, [LABEL.make]: make } };
}
