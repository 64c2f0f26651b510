import type { DockerEngine } from '../drivers/docker-engine.js';
import { procFile, signal } from '../drivers/process-group.js';
import { processTreeOf } from '../drivers/process-tree.js';
import type { ControlSignal, SignalTarget } from '../drivers/program-signals.js';

/** Docker's own time limit of a stop in seconds. The agent ends the container earlier. */
const STOP_TIMEOUT_S = 86_400;

/**
 * Returns the processes of a running container. Null if the agent cannot see them, because Docker runs in a virtual
 * machine or in another PID namespace.
 */
export async function processesOf(engine: DockerEngine, id: string): Promise<SignalTarget | null> {
  const seen = await engine.inspect(id);
  const root = seen.ok ? (seen.value?.pid ?? 0) : 0;
  if (!procFile(root, 'cgroup').includes(id)) return null;
  let isRootPaused = false;

  async function sendToRoot(name: ControlSignal): Promise<boolean> {
    isRootPaused ||= name === 'SIGSTOP';
    if (name !== 'SIGTERM' || isRootPaused) return signal(root, name, false) || (await engine.kill(id, name)).ok;
    // Only a stop uses the STOPSIGNAL of the image. It returns after the exit.
    void engine.stop(id, STOP_TIMEOUT_S);
    return true;
  }

  /** The agent cannot send signals to the processes of another user, but a shell in the container can. */
  async function sendInside(pid: number, name: ControlSignal): Promise<boolean> {
    const status = procFile(pid, 'status');
    const inner = /^NSpid:.*\s(\d+)$/m.exec(status)?.[1];
    const user = /^Uid:\s+(\d+)/m.exec(status)?.[1];
    if (inner === undefined || user === undefined) return false;
    const sent = await engine.exec(id, user, ['/bin/sh', '-c', `kill -s ${name.slice('SIG'.length)} ${inner}`]);
    return sent.ok && sent.value === 0;
  }

  return {
    ...processTreeOf(root),
    send: async (pid, name) => (pid === root ? sendToRoot(name) : signal(pid, name, false) || sendInside(pid, name)),
    kill: () => void engine.kill(id),
  };
}
