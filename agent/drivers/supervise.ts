/**
 * The part of a driver that containers and processes have in common. It reads the workload's secrets, restarts the
 * program with exponential backoff, checks its health, and counts its requests. container.ts and process.ts each
 * provide a `Runner` for the rest.
 */
import { pause } from '@synkti/aws/pause';
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import { invariant } from '@synkti/core/invariant';
import type { ContainerWorkload, ProcessWorkload } from '@synkti/core/spec/spec';
import type { StopOutcome } from '@synkti/core/stop/outcome';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { nodeMask } from '../base/node-mask.ts';
import { withConsistentRegion } from '../base/region.ts';
import { waitForSecrets } from '../base/secrets.ts';
import type { Driver, DriverContext, RequestCounts } from './driver.ts';
import {
  commandProbe,
  describeFailedCheck,
  httpProbe,
  type Probe,
  type RunCommand,
  runHealthChecks,
  trackFailedChecks,
} from './health-check.ts';
import { fetchRequestCounts } from './in-flight.ts';
import { localHost } from './node-address.ts';
import { type VllmWatch, watchVllm } from './vllm-watch.ts';

/** Knows how to run and stop a workload's program, as either a process or a container. */
interface Runner {
  /**
   * Runs the program once. Calls `onStarted` when it is running, and resolves when it has exited or failed to start.
   *
   * @param variables the workload's environment variables, including its secrets
   */
  run(variables: Variables, onStarted: () => void, signal: AbortSignal): Promise<Exit>;
  /**
   * Stops the program, with SIGKILL after `timeoutMs`. Resolves when none of its processes is left, or returns null if
   * there is nothing to wait for. If it is called again, the earliest deadline applies.
   *
   * @param isStarted true if the driver was started, even if it is still waiting for the workload's secrets
   */
  stop(timeoutMs: number, isStarted: boolean): Promise<StopOutcome> | null;
  /** Runs a health check command in the same environment as the running program. */
  readonly runCommand: RunCommand;
  /**
   * Deletes what remains of the program after it has stopped, such as its container. It may give up only if the driver
   * is closed, because the report `stopped` that follows lets a singleton start on another node.
   */
  remove?(isClosed: () => boolean): Promise<void>;
  /** Returns false if there is certainly no program that could be serving requests. */
  isRunning(): boolean;
  /** Returns the port on the node that leads to one of the program's ports, if the two can differ. */
  nodePort?(port: number): number | undefined;
  /** Returns the end of the running program's output. It is needed only if the log file can lag behind. */
  output?(): Promise<string>;
  /** Returns the number of connections to the program, or null if it is unknown. */
  connections(): Promise<number | null>;
  /** Returns how long a program without a health check must run to count as healthy, after this many exits in a row. */
  settleMs(exits: number): number;
  /**
   * Called after each failed health check while the program is starting or unhealthy.
   *
   * @param sinceMs how long the program has been running
   */
  onUnhealthy(checkFailure: string, health: WorkloadHealth, sinceMs: number): void;
}

export type Variables = Readonly<Record<string, string>>;

/** How one run ended. The names of the fields appear in the log. */
export interface Exit {
  /** The reason why the program exited or failed to start. */
  readonly why: string;
  /** The end of the program's output. */
  readonly output?: string;
  /** It is absent or null if the program has not ended with an exit code. */
  readonly exitCode?: number | null;
  /** True if the program has done its job and must not be restarted. */
  readonly isFinal?: boolean;
}

const FIRST_RESTART_DELAY_MS = 500;
/** A higher limit reduces the load that a workload causes while it cannot start, but delays its recovery. */
export const MAX_RESTART_DELAY_MS = 30 * SECOND_MS;
/** A run that lasts this long resets the count of exits in a row. */
const STABLE_RUN_MS = MINUTE_MS;

/**
 * Returns the new number of exits in a row, and the delay before the restart. The delay doubles with each short run.
 */
export function restartBackoff(
  previousExits: number,
  runDurationMs: number,
): { readonly exits: number; readonly delayMs: number } {
  const recentExits = runDurationMs >= STABLE_RUN_MS ? 0 : previousExits;
  const delayMs = Math.min(MAX_RESTART_DELAY_MS, FIRST_RESTART_DELAY_MS * 2 ** Math.min(recentExits, 16));
  return { exits: recentExits + 1, delayMs };
}

type ServiceWorkload = ContainerWorkload | ProcessWorkload;

/** Returns a driver that keeps the runner's program running until it is stopped. */
export function supervise(workload: ServiceWorkload, context: DriverContext, runner: Runner): Driver {
  const { name } = workload;
  const { log } = context;
  const health = createHealthMonitor(workload, context, runner);
  /** Aborts when the stop begins. */
  const stopController = new AbortController();
  const { signal } = stopController;
  /** Resolves when the program will not be started again. It is null until `start` is called. */
  let restartLoop: Promise<void> | null = null;
  /** Resolves when the stop is complete. It is null until the stop begins. */
  let stopping: Promise<void> | null = null;
  /** Aborts when the running program exits or has to stop. It is null while no program is running. */
  let currentRun: AbortController | null = null;
  let isClosed = false;
  let exitsInARow = 0;
  /** When the program last started, or when the current attempt to start it began. It is 0 before the first attempt. */
  let startedAtMs = 0;
  let lastExit: Exit | null = null;
  let vllm: VllmWatch | null = null;

  async function keepRunning(): Promise<void> {
    while (!signal.aborted) {
      const secrets = workload.secrets === undefined ? {} : await waitForSecrets(workload, context, signal);
      if (signal.aborted) return;
      const variables = withConsistentRegion({ ...workload.environment, ...secrets });
      vllm = watchVllm(workload, variables, localHost(context));
      startedAtMs = performance.now();
      const exit = await runner.run(variables, onStarted, signal);
      currentRun?.abort();
      currentRun = null;
      if (signal.aborted) return;
      if (exit.isFinal === true) {
        log('info', 'workload-completed', { workload: name });
        health.report('healthy');
        return;
      }
      const { exits, delayMs } = restartBackoff(exitsInARow, performance.now() - startedAtMs);
      exitsInARow = exits;
      lastExit = withAdvice(nodeMask.hideInFields(exit));
      log('error', 'workload-exited', { workload: name, ...lastExit, exits, restartInMs: delayMs });
      health.report('unhealthy');
      await pause(delayMs, signal);
    }
  }

  function onStarted(): void {
    // The stop began while the program was starting.
    if (signal.aborted) return;
    invariant(currentRun === null, 'A program starts only after its previous run has ended.');
    startedAtMs = performance.now();
    currentRun = new AbortController();
    health.monitorRun(startedAtMs, exitsInARow, vllm, currentRun.signal);
  }

  async function stopAndCleanUp(timeoutMs: number): Promise<void> {
    const stopBeganAtMs = performance.now();
    stopController.abort();
    currentRun?.abort();
    const pendingOutcome = runner.stop(timeoutMs, restartLoop !== null);
    const { killed, ...details }: StopOutcome = pendingOutcome === null ? {} : await pendingOutcome;
    if (killed !== undefined) log('warn', 'workload-killed', { workload: name, timeoutMs, ...killed });
    const tookMs = Math.round(performance.now() - stopBeganAtMs);
    log('info', 'workload-stopped', { workload: name, tookMs, ...details });
    await restartLoop;
    if (restartLoop !== null) await runner.remove?.(() => isClosed);
    health.report('stopped');
  }

  return {
    start() {
      if (!signal.aborted) restartLoop ??= keepRunning();
    },

    stop(timeoutMs) {
      if (stopping !== null) return;
      log('info', 'workload-stopping', { workload: name, timeoutMs });
      stopping = stopAndCleanUp(timeoutMs);
    },

    async requests() {
      const counts = await countRequests(workload, localHost(context), runner);
      return vllm?.context === undefined ? counts : { ...counts, answers: vllm.context };
    },

    get exits() {
      const isStable = currentRun !== null && performance.now() - startedAtMs >= STABLE_RUN_MS;
      return isStable ? 0 : exitsInARow;
    },

    get lastExit() {
      return lastExit?.why;
    },

    async lastOutput() {
      const currentOutput = currentRun === null ? '' : await runner.output?.();
      return currentOutput || (lastExit?.output ?? '');
    },

    get failedCheck() {
      return health.failedCheck;
    },

    async close() {
      isClosed = true;
      if (stopping === null) stopping = stopAndCleanUp(0);
      // A stop that is in progress loses the rest of its time.
      else if (health.reported !== 'stopped') void runner.stop(0, restartLoop !== null);
      await stopping;
    },
  };
}

/** Decides the workload's health while its program runs, and tells the agent about each change. */
function createHealthMonitor(workload: ServiceWorkload, context: DriverContext, runner: Runner) {
  const { name } = workload;
  const { log } = context;
  const check = selectHealthCheck(workload, localHost(context), runner);
  const failedChecks = trackFailedChecks((failed) =>
    log('info', 'workload-check-failed', { workload: name, why: describeFailedCheck(failed), ...failed.cause }),
  );
  let reported: WorkloadHealth | null = null;

  function report(health: WorkloadHealth): void {
    if (health === reported) return;
    invariant(reported !== 'stopped', 'A stopped workload reports no other health.');
    reported = health;
    context.onHealth(health);
  }

  /** Monitors a program that has just started, until `runEnded` aborts. */
  function monitorRun(startedAtMs: number, exitsInARow: number, vllm: VllmWatch | null, runEnded: AbortSignal): void {
    if (check === null) {
      void pause(runner.settleMs(exitsInARow), runEnded).then(() => {
        if (!runEnded.aborted) report('healthy');
      });
      return;
    }
    // If a restart counted as `starting`, a program that keeps exiting would look like one that starts slowly.
    const initialHealth = reported === null ? 'starting' : 'unhealthy';
    const probe: Probe = async (signal) => {
      const failed = await check.probe(signal);
      const why = failed?.why ?? (await vllm?.check(signal)) ?? null;
      return why === null ? null : { ...failed, why: nodeMask.hide(why) };
    };
    void runHealthChecks(probe, check.spec, initialHealth, runEnded, (health, failed) => {
      failedChecks.record(failed, check.spec);
      const problem = failed && describeFailedCheck(failed);
      if (health === 'unhealthy' && reported === 'healthy') {
        log('warn', 'workload-unhealthy', { workload: name, why: problem });
      }
      if (problem !== null && health !== 'healthy') {
        runner.onUnhealthy(problem, health, Math.round(performance.now() - startedAtMs));
      }
      report(health);
    });
  }

  return {
    report,
    monitorRun,
    /** The health that was last reported, or null before the first report. */
    get reported(): WorkloadHealth | null {
      return reported;
    },
    get failedCheck(): string | undefined {
      return failedChecks.persistentProblem;
    },
  };
}

/** Adds a hint if the program exited successfully, because it is then usually a one-time job such as a migration. */
function withAdvice({ exitCode, ...exit }: Exit): Exit {
  const advice = 'but a workload must keep running (for a one-time job, see "Migrate a database" in docs/recipes.md)';
  return exitCode === 0 ? { ...exit, why: `${exit.why}, ${advice}` } : exit;
}

/** Returns the workload's health check, or null if it has none. A command takes precedence over an HTTP check. */
function selectHealthCheck({ port, health, healthCommand }: ServiceWorkload, host: string, runner: Runner) {
  if (healthCommand !== undefined) {
    return { spec: healthCommand, probe: commandProbe(runner.runCommand, healthCommand) };
  }
  const healthPort = health?.port ?? port;
  if (health === null || healthPort === null) return null;
  const target = () => ({ host, port: runner.nodePort?.(healthPort) ?? healthPort });
  return { spec: health, probe: httpProbe(target, { ...health, port: healthPort }) };
}

/** Asks the workload for its requests, and counts its connections if it cannot say. */
async function countRequests(
  { port, inFlightPath }: ServiceWorkload,
  host: string,
  runner: Runner,
): Promise<RequestCounts> {
  if (port === null || !runner.isRunning()) return { inFlight: 0 };
  return (await fetchRequestCounts(host, port, inFlightPath)) ?? { inFlight: await runner.connections() };
}
