/**
 * Runs a task's program as a Docker container, and cleans up what containers leave behind.
 *
 * By default, a container runs as the agent's user, so that the agent can link, read, and delete its files. With
 * `useImageUser`, it runs as the image's user, which is often root. A container either shares the node's network or has
 * its own, from which IMDS is unreachable because of its hop limit of 1.
 */
import { existsSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { failure, success } from '@synkti/core/result';
import { installedName, isRuntime, knownProgram } from '@synkti/core/stop/known-programs';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { createOutputCopier } from '../../drivers/container-output.ts';
import { findContainerProcesses } from '../../drivers/container-processes.ts';
import type { DockerError, DockerResult } from '../../drivers/docker-call.ts';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import { hostConfig } from '../../drivers/docker-host-config.ts';
import { processOwner } from '../../drivers/exit-status.ts';
import { openTaskLogFile } from '../../drivers/log-file.ts';
import { ProgramSignals } from '../../drivers/program-signals.ts';
import { isCommandProcess } from './command-marks.ts';
import { Commands } from './commands.ts';
import { containerLauncher } from './launchers.ts';
import { SIGKILL_EXIT_CODE } from './out-of-memory.ts';
import { HIDDEN_WRITERS, withPauses } from './pause.ts';
import { INTERRUPTED, type Program, type ProgramExit, type StartResult } from './program.ts';
import { findResumingSessions } from './r-sessions.ts';
import { attachContainer, type OutputSink } from './streams.ts';
import { meterUsage } from './usage.ts';

export interface ContainerOptions {
  readonly name: string;
  /** The task's key, which becomes a label on the container. */
  readonly task: string;
  readonly image: string;
  readonly args: readonly string[];
  /** Overrides the image's entry point. */
  readonly entrypoint?: readonly string[];
  /** The user as `uid:gid`, or null for the image's user. */
  readonly user: string | null;
  /** Overrides the image's working directory, unless it is null or absent. */
  readonly workingDirectory?: string | null;
  readonly network: 'bridge' | 'host' | 'none';
  /** Additional entries for /etc/hosts, as `name:address`. */
  readonly hosts?: readonly string[];
  /** Additional capabilities to drop. */
  readonly capDrop?: readonly string[];
  /** The number of GPUs that the task asked for. */
  readonly gpus: number;
  /** The indexes of the GPUs that are assigned to the task. */
  readonly devices?: readonly number[];
  readonly memoryMiB: number;
  /** The size of /dev/shm. Without it, Docker's default applies. */
  readonly shmSizeMiB?: number | undefined;
  readonly environment: Readonly<Record<string, string>>;
  readonly mounts: readonly { readonly source: string; readonly target: string; readonly readOnly: boolean }[];
  readonly logPath: string;
  readonly input?: Readable | undefined;
  readonly output?: OutputSink | undefined;
  /** If this has already aborted, the container is not created. A later abort has no effect. */
  readonly signal: AbortSignal;
}

/** Every task container has this label, so that a restarted agent can find it. */
const TASK_LABEL = 'synkti.task';
const EXIT_POLL_MS = 500;
/** A container counts as lost only after this many consecutive failed inspections, because Docker may be restarting. */
const MAX_FAILED_INSPECTIONS = 60;
const MAX_ORPHANS = 1_000;

/** Converts a Docker error into a failed start. The node is to blame if Docker did not respond or its disk is full. */
export const startFailure = ({ message, status }: DockerError): StartResult =>
  failure({ reason: message, isNodeProblem: status === 0 || message.includes('no space left on device') });

/** Creates and starts a container. Its image must already be on the node. */
export async function startContainer(engine: DockerEngine, options: ContainerOptions): Promise<StartResult> {
  if (options.signal.aborted) return failure({ reason: 'the task was stopped before its start', isNodeProblem: false });
  const created = await engine.create(options.name, buildCreateRequest(options));
  if (!created.ok) return startFailure(created.error);
  const id = created.value;
  // The copier skips output that is older than the log file, to which the agent may add notes while the task runs.
  const outputCopy = options.output ? null : createOutputCopier(engine, options.logPath, openTaskLogFile);
  const bridgeIdAtStart = await engine.bridgeId();
  const giveUp = (error: DockerError): Promise<StartResult> => engine.remove(id).then(() => startFailure(error));
  const attached = await attachContainer(engine, id, options);
  if (!attached.ok) return giveUp(attached.error);
  const started = await engine.start(id);
  if (!started.ok) return giveUp(started.error);
  outputCopy?.follow(id);
  const processes = await findContainerProcesses(engine, id);
  const commands = processes === null ? undefined : new Commands(containerLauncher(engine, id, processes));
  // A process of a command that loses its parent becomes a child of the container's first process.
  const pausable =
    processes && withPauses({ ...processes, list: () => processes.list().filter(({ pid }) => !isCommandProcess(pid)) });
  const user = Number.parseInt(options.user ?? (processes && processOwner(processes.root)) ?? '0', 10);
  const signals = pausable === null ? signalsThroughDocker(engine, id) : new ProgramSignals(pausable.target);

  const exited = waitForExit(engine, id, options.memoryMiB, bridgeIdAtStart, commands).then(async (exit) => {
    void commands?.close();
    // If Docker stopped responding, the container may still be running.
    if (exit.isNodeProblem === true) signals.stop(0);
    const wasInterrupted = await signals.afterRootEnded();
    await Promise.all([outputCopy?.finish(id), attached.value()]);
    outputCopy?.close();
    return wasInterrupted && exit.problem === null ? INTERRUPTED : exit;
  });
  const removed = exited.then(() => engine.remove(id));

  return success<Program>({
    // After a problem of Docker, only the removal ensures that the container writes no more files.
    ended: exited.then((exit) => (exit.isNodeProblem === true ? removed.then(() => exit) : exit)),
    removed,
    user: user === 0 ? null : user,
    commands,
    writers: pausable?.writers ?? HIDDEN_WRITERS,
    notify: (runtimes) => signals.notify(findResumingSessions, runtimes),
    hasHandler: (isNotified) => signals.hasHandler(isNotified),
    notifiedNames: () => signals.notifiedNames,
    expectNotification: () => signals.expectNotification(),
    stop: (timeoutMs) => signals.stop(timeoutMs),
    async host() {
      if (options.network === 'host') return '127.0.0.1';
      const inspected = await engine.inspect(id);
      if (inspected.ok && inspected.value?.ip) return inspected.value.ip;
      // Falling back to loopback would be unsafe. The task chooses the port and path, and could reach the node's
      // services.
      throw new Error('the container has no address');
    },
    sampleUsage: processes === null ? () => null : meterUsage(processes.root, options.memoryMiB),
  });
}

/**
 * Waits until the container has stopped, and determines why.
 *
 * When Docker shuts down, it stops its containers. A task then saves and exits with code 0, although it has not
 * finished. Failed requests do not always reveal such a restart, because systemd holds requests until Docker is back.
 * The more reliable sign is that the default bridge network has a new ID.
 */
async function waitForExit(
  engine: DockerEngine,
  id: string,
  memoryMiB: number,
  bridgeIdAtStart: DockerResult<string>,
  commands: Commands | undefined,
): Promise<ProgramExit> {
  let failedInspections = 0;
  for (; ; await sleep(EXIT_POLL_MS)) {
    const waited = await engine.wait(id);
    const inspected = await engine.inspect(id);
    if (!inspected.ok) {
      failedInspections += 1;
      if (failedInspections >= MAX_FAILED_INSPECTIONS) return nodeFailure(inspected.error.message);
      continue;
    }
    if (inspected.value === null) return nodeFailure('the container was removed');
    if (inspected.value.running) {
      failedInspections = 0;
      continue;
    }
    const bridgeId = await engine.bridgeId();
    const sawOutage = failedInspections > 0 || isUnreachable(waited) || isUnreachable(bridgeId);
    const hasRestarted = bridgeIdAtStart.ok && bridgeId.ok ? bridgeIdAtStart.value !== bridgeId.value : sawOutage;
    if (hasRestarted) return nodeFailure('Docker restarted, and stopped the container');
    const { exitCode, isOutOfMemory } = inspected.value;
    // Docker reports a lack of memory also if the kernel has ended only a command.
    const mayBeOfCommand = commands?.hasRunAny === true && exitCode !== SIGKILL_EXIT_CODE;
    if (!isOutOfMemory || mayBeOfCommand) return { exitCode, signal: null, problem: null };
    const problem = `the task used more than its memory of ${memoryMiB} MiB`;
    return { exitCode, signal: null, problem, cause: 'out of memory' };
  }
}

const nodeFailure = (problem: string): ProgramExit => ({ exitCode: null, signal: null, problem, isNodeProblem: true });

const isUnreachable = (result: DockerResult<unknown>): boolean => !result.ok && result.error.status === 0;

type Signals = Pick<
  ProgramSignals,
  'notify' | 'hasHandler' | 'notifiedNames' | 'expectNotification' | 'stop' | 'afterRootEnded'
>;

/**
 * Sends signals through Docker's API, which reaches only the container's first process. This is the fallback when the
 * agent cannot see the container's processes, as with Docker Desktop.
 */
function signalsThroughDocker(engine: DockerEngine, id: string): Signals {
  let killTimer: NodeJS.Timeout | undefined;
  let killAtMs = Number.POSITIVE_INFINITY;
  const notifiedNames: string[] = [];
  return {
    notifiedNames,
    hasHandler: () => false,
    async notify(_, runtimes = []) {
      const inspected = await engine.inspect(id);
      const command = (inspected.ok && inspected.value?.command) || [];
      // The agent cannot read the code of R here, which may resume from its workspace.
      const hasOtherUse = knownProgram(command).hasOtherUse && installedName(command) !== 'R';
      // An entry point such as that of the image `node` starts the runtime in its own place.
      if (hasOtherUse || command.slice(0, 2).some((word) => isRuntime(word, runtimes))) {
        return 'the program has no handler for SIGUSR1';
      }
      const sent = await engine.kill(id, 'SIGUSR1');
      if (!sent.ok) return sent.error.message;
      notifiedNames.push('the container');
      return 'SIGUSR1 was sent, but the agent cannot see whether the container has a handler';
    },
    async expectNotification() {},
    stop(timeoutMs) {
      const isFirstRequest = killAtMs === Number.POSITIVE_INFINITY;
      if (isFirstRequest) void engine.stop(id, Math.ceil(timeoutMs / SECOND_MS));
      const deadlineMs = performance.now() + timeoutMs;
      if (deadlineMs >= killAtMs) return;
      killAtMs = deadlineMs;
      clearTimeout(killTimer);
      killTimer = setTimeout(() => void engine.kill(id), timeoutMs);
    },
    async afterRootEnded() {
      clearTimeout(killTimer);
      return false;
    },
  };
}

/** Removes the task containers that a previous agent left behind, and returns how many it found. */
export async function removeOrphanedContainers(engine: DockerEngine): Promise<number> {
  const connected = await engine.connect();
  if (!connected.ok) return 0;
  const found = await engine.find(TASK_LABEL);
  if (!found.ok) return 0;
  for (const id of found.value.slice(0, MAX_ORPHANS)) await engine.remove(id);
  return found.value.length;
}

/**
 * Deletes a folder that contains files owned by root, by running `rm` in a container. Any image on the node will do,
 * because the node's own programs and libraries are mounted into it. Returns null on success, and otherwise the reason.
 */
export async function removeAsRoot(engine: DockerEngine, folder: string): Promise<string | null> {
  const cannotDelete = (reason: string): string => `Cannot delete ${folder}, which uses disk space: ${reason}`;
  const connected = await engine.connect();
  if (!connected.ok) return cannotDelete(connected.error.message);
  const images = await engine.listImages();
  if (!images.ok) return cannotDelete(images.error.message);
  const [image] = images.value;
  if (image === undefined) return cannotDelete('there is no Docker image that can run `rm`');
  const systemFolders = ['/usr', '/lib', '/lib64'].filter((path) => existsSync(path));
  const started = await startContainer(engine, {
    name: `synkti-remove-${basename(folder)}`,
    task: basename(folder),
    image,
    entrypoint: ['/usr/bin/rm'],
    args: ['-rf', '--', `/synkti/tasks/${basename(folder)}`],
    user: '0:0',
    network: 'none',
    gpus: 0,
    memoryMiB: 64,
    environment: {},
    mounts: [
      ...systemFolders.map((path) => ({ source: path, target: path, readOnly: true })),
      { source: dirname(folder), target: '/synkti/tasks', readOnly: false },
    ],
    logPath: '/dev/null',
    signal: new AbortController().signal,
  });
  if (!started.ok) return cannotDelete(started.error.reason);
  const { exitCode, problem } = await started.value.ended;
  await started.value.removed;
  return exitCode === 0 ? null : cannotDelete(problem ?? `\`rm\` exited with code ${exitCode}`);
}

function buildCreateRequest(options: ContainerOptions) {
  return {
    Image: options.image,
    ...(options.entrypoint === undefined ? {} : { Entrypoint: options.entrypoint }),
    ...(options.user === null ? {} : { User: options.user }),
    ...(options.workingDirectory ? { WorkingDir: options.workingDirectory } : {}),
    ...(options.args.length === 0 ? {} : { Cmd: options.args }),
    ...(options.input && { OpenStdin: true, StdinOnce: true }),
    Env: Object.entries(options.environment).map(([key, value]) => `${key}=${value}`),
    Labels: { [TASK_LABEL]: options.task },
    HostConfig: {
      ...(options.network === 'bridge' ? {} : { NetworkMode: options.network }),
      // Without MKNOD, a task cannot create a device file that the agent might then open.
      CapDrop: ['MKNOD', ...(options.capDrop ?? [])],
      ...(options.hosts?.length ? { ExtraHosts: options.hosts } : {}),
      // This keeps a task from becoming root through `sudo` in its image.
      ...(options.user === null ? {} : { SecurityOpt: ['no-new-privileges'] }),
      Memory: options.memoryMiB * MIB,
      ...hostConfig(options),
    },
  };
}
