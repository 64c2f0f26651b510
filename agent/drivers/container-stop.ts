/**
 * Stops a service's container before a deadline, and reports how the stop went.
 *
 * Normally, the agent can see the container's processes and signals the right ones itself (see program-signals.ts). If
 * it cannot, as with Docker Desktop, it asks Docker to stop the container, which signals only the first process.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { killedAfterTimeout, killedWithoutDocker, type StopOutcome } from '@synkti/core/stop/outcome';
import { SECOND_MS } from '@synkti/core/units';
import { findContainerProcesses } from './container-processes.ts';
import type { DockerEngine } from './docker-engine.ts';
import { exitedWith } from './exit-status.ts';
import { signalName } from './process-group.ts';
import { ProgramSignals, type SignalTarget } from './program-signals.ts';

/** The exit code of a container that SIGKILL has ended. */
const SIGKILL_EXIT_CODE = 137;
const POLL_INTERVAL_MS = 50;
/** How long to wait for the exit code. Docker learns of an exit a moment later than the agent does. */
const EXIT_CODE_TIMEOUT_MS = 2 * SECOND_MS;

/**
 * Returns a function that stops the container, and kills it after `timeoutMs`. The function can be called again to
 * shorten the timeout: the earliest deadline applies, and all calls return the same outcome.
 *
 * @param findContainerId returns the container's ID, or null if there is nothing to stop
 */
export function createContainerStopper(
  engine: DockerEngine,
  findContainerId: () => Promise<string | null>,
): (timeoutMs: number) => Promise<StopOutcome> {
  let killAtMs = Number.POSITIVE_INFINITY;
  let stopping: Promise<StopOutcome> | null = null;
  /** Passes the remaining time to the phase of the stop that is in progress. */
  let applyTimeout: (timeoutMs: number) => void = () => {};
  const remainingMs = (): number => Math.max(0, killAtMs - performance.now());

  async function stop(): Promise<StopOutcome> {
    const id = await findContainerId();
    if (id === null) return {};
    let timer: NodeJS.Timeout | undefined;
    const deadline = new Promise<'expired'>((resolve) => {
      applyTimeout = (timeoutMs) => {
        clearTimeout(timer);
        timer = setTimeout(resolve, timeoutMs, 'expired');
      };
    });
    applyTimeout(remainingMs());
    // The deadline must hold even if Docker is slow to respond.
    const processes = await Promise.race([findContainerProcesses(engine, id), deadline]);
    if (processes === null || processes === 'expired') {
      return stopThroughDocker(engine, id, remainingMs(), deadline).finally(() => clearTimeout(timer));
    }
    clearTimeout(timer);
    return stopWithSignals(id, processes);
  }

  async function stopWithSignals(id: string, processes: SignalTarget): Promise<StopOutcome> {
    const root = processes.list().find(({ pid }) => pid === processes.root);
    const signals = new ProgramSignals(processes, 'service');
    applyTimeout = (timeoutMs) => signals.stop(timeoutMs);
    applyTimeout(remainingMs());
    while (root !== undefined && processes.isRunning(root) && !signals.isKilled) await sleep(POLL_INTERVAL_MS);
    const wasInterrupted = await signals.afterRootEnded();
    if (wasInterrupted || signals.outcome.killed !== undefined) return signals.outcome;
    const exitCode = await waitForExitCode(engine, id);
    if (exitCode !== null) signals.recordRootExit(exitedWith(exitCode));
    return signals.outcome;
  }

  return (timeoutMs) => {
    killAtMs = Math.min(killAtMs, performance.now() + timeoutMs);
    applyTimeout(remainingMs());
    stopping ??= stop().finally(() => {
      applyTimeout = () => {};
    });
    return stopping;
  };
}

/** Returns the container's exit code, or null if Docker does not report it in time. */
async function waitForExitCode(engine: DockerEngine, id: string): Promise<number | null> {
  const inspection = engine.wait(id).then(() => engine.inspect(id));
  const inspected = await Promise.race([inspection, sleep(EXIT_CODE_TIMEOUT_MS, null, { ref: false })]);
  return inspected?.ok ? (inspected.value?.exitCode ?? null) : null;
}

async function stopThroughDocker(
  engine: DockerEngine,
  id: string,
  timeoutMs: number,
  deadline: Promise<'expired'>,
): Promise<StopOutcome> {
  const before = await Promise.race([engine.inspect(id), deadline]);
  // The container is null if it is gone, and undefined if Docker did not say.
  const container = before !== 'expired' && before.ok ? before.value : undefined;
  if (container === null || container?.running === false) return {};

  const killed = killedAfterTimeout('the container', container ? signalName(container.stopSignal) : 'its stop signal');
  const stopped = await Promise.race([engine.stop(id, Math.ceil(timeoutMs / SECOND_MS)), deadline]);
  if (stopped === 'expired') {
    await engine.kill(id);
    return killed;
  }
  const after = await engine.inspect(id);
  if (!stopped.ok && !after.ok) return killedWithoutDocker(stopped.error.message);
  const exitCode = after.ok ? (after.value?.exitCode ?? null) : null;
  return exitCode === null || exitCode === SIGKILL_EXIT_CODE ? killed : { exitCode };
}
