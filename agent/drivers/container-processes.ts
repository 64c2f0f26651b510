/** Lists the processes inside a container and sends signals to them, so that program-signals.ts can stop containers. */
import { constants } from 'node:os';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { ExitStatus } from '@synkti/core/stop/state';
import { SECOND_MS } from '@synkti/core/units';
import type { DockerEngine } from './docker-engine.ts';
import { parseExitStatus, processOwner, readExitStatus } from './exit-status.ts';
import { readProcFile, sendSignal } from './process-group.ts';
import { trackProcessTree } from './process-tree.ts';
import type { SignalTarget } from './program-signals.ts';

/**
 * Returns a running container's processes. Returns null if the container is not running, or if the agent cannot see its
 * processes because Docker runs in a virtual machine or in another PID namespace.
 */
export async function findContainerProcesses(engine: DockerEngine, id: string): Promise<SignalTarget | null> {
  const inspected = await engine.inspect(id);
  if (!inspected.ok || inspected.value === null || !isInContainer(inspected.value.pid, id)) return null;
  const { pid: root, stopSignal } = inspected.value;
  const sendInContainer = createSignalSender(engine, id);
  return {
    ...trackProcessTree(root, true, stopSignal),
    endsWithRoot: true,
    async send(pid, name) {
      const number = typeof name === 'number' ? name : name === 'SIGTERM' ? stopSignal : constants.signals[name];
      if (pid !== root) return sendInContainer(pid, number);
      // If the agent may not signal the first process, Docker can do it.
      return sendSignal(root, number, false) || (await engine.kill(id, number)).ok;
    },
    kill: () => void engine.kill(id),
    exitStatus: async (pid) => readExitStatus(pid) ?? readExitStatusInContainer(engine, id, pid),
  };
}

/** The stop goes on without an exit status if Docker needs longer than this to read it. */
const EXIT_STATUS_TIMEOUT_MS = 2 * SECOND_MS;

/** Reads a zombie's exit status with a shell of the same user, to whom Linux shows it. Exported for its tests. */
export async function readExitStatusInContainer(
  engine: Pick<DockerEngine, 'exec'>,
  id: string,
  pid: number,
): Promise<ExitStatus | null> {
  const pidInContainer = parsePidInContainer(readProcFile(pid, 'status'));
  const user = processOwner(pid);
  if (pidInContainer === undefined || user === null) return null;
  const script = `read -r stat < /proc/${pidInContainer}/stat && echo "$stat"`;
  const reading = engine.exec(id, ['/bin/sh', '-c', script], { user });
  const result = await Promise.race([reading, sleep(EXIT_STATUS_TIMEOUT_MS, null, { ref: false })]);
  return result?.ok && result.value.exitCode === 0 ? parseExitStatus(result.value.output) : null;
}

const parsePidInContainer = (status: string): string | undefined => /^NSpid:.*\s(\d+)$/m.exec(status)?.[1];

/** Kills a process that `exec` has started in a container, together with its descendants. */
export async function killInContainer(engine: DockerEngine, id: string, pid: number): Promise<void> {
  if (!isInContainer(pid, id)) return;
  const send = createSignalSender(engine, id);
  const processes = trackProcessTree(pid).list();
  await Promise.all(processes.map((member) => send(member.pid, constants.signals.SIGKILL)));
}

const isInContainer = (pid: number, id: string): boolean => readProcFile(pid, 'cgroup').includes(id);

/** Processes of one user that are about to get the same signal from one shell. */
interface SignalBatch {
  /** The IDs that the processes have inside the container. */
  readonly pids: string[];
  /** Resolves to true if the signal reached at least one of the processes. */
  readonly sent: Promise<boolean>;
}

/**
 * Returns a function that sends a signal to a process in the container, and resolves to false if it could not.
 *
 * The agent may not signal another user's processes, but a shell that runs as that user in the container may. Docker
 * needs a tenth of a second or more to start the shell, so signals requested in one turn of the event loop share one.
 */
function createSignalSender(engine: DockerEngine, id: string): (pid: number, number: number) => Promise<boolean> {
  const batches = new Map<string, SignalBatch>();

  async function sendBatch(key: string, user: string, number: number, pids: readonly string[]): Promise<boolean> {
    await nextTurn();
    batches.delete(key);
    // One success is enough, because some of the processes may have exited in the meantime.
    const script = `failed=1; for pid in ${pids.join(' ')}; do kill -${number} $pid && failed=0; done; exit $failed`;
    const result = await engine.exec(id, ['/bin/sh', '-c', script], { user });
    return result.ok && result.value.exitCode === 0;
  }

  function openBatch(user: string, number: number): SignalBatch {
    const key = `${user} ${number}`;
    const existing = batches.get(key);
    if (existing !== undefined) return existing;
    const pids: string[] = [];
    const batch = { pids, sent: sendBatch(key, user, number, pids) };
    batches.set(key, batch);
    return batch;
  }

  return async (pid, number) => {
    if (sendSignal(pid, number, false)) return true;
    const status = readProcFile(pid, 'status');
    const pidInContainer = parsePidInContainer(status);
    const user = /^Uid:\s+(\d+)/m.exec(status)?.[1];
    // The process has exited.
    if (pidInContainer === undefined || user === undefined) return false;
    const batch = openBatch(user, number);
    batch.pids.push(pidInContainer);
    return batch.sent;
  };
}
