/**
 * Starts, stops, and restarts the node's workloads through their drivers, and reports their status to the controller. A
 * change of health is reported at once, while request counts are polled. A driver cannot be reused after it has
 * stopped, so each new start of a workload gets a new one.
 */
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import type { WorkloadStatus } from '@synkti/core/node/port';
import { SECOND_MS } from '@synkti/core/units';
import type { Driver, RequestCounts } from '../drivers/driver.ts';

export type Workloads = ReturnType<typeof createWorkloads>;

/** How often request counts are polled. A lower value makes an idle node use more CPU time. */
const POLL_INTERVAL_MS = 2_000;
/** A drain waits for the requests in flight to finish, so it needs their count sooner. */
const DRAINING_POLL_INTERVAL_MS = 250;

interface WorkloadsOptions {
  readonly names: readonly string[];
  readonly createDriver: (name: string, onHealth: (health: WorkloadHealth) => void) => Driver;
  /** Returns the end of a workload's log file. It is absent if there are no log files. */
  readonly readLog?: (name: string) => Promise<string>;
  readonly onStatus: (name: string, status: WorkloadStatus) => void;
}

/** One run of a workload, from the creation of its driver until that driver has stopped. */
interface Run {
  readonly name: string;
  readonly driver: Driver;
  /** The last reported status, without the fields that `report` reads from the driver. */
  status: Omit<WorkloadStatus, 'exits' | 'lastExit' | 'failedCheck'>;
  /** Whether a new run starts as soon as this one has stopped. */
  isRestarting: boolean;
  pollTimer: NodeJS.Timeout | undefined;
  /** The workload's request counter at the last poll, or null if that poll did not return one. */
  lastCount: { readonly total: number; readonly atMs: number } | null;
}

export function createWorkloads({ names, createDriver, readLog, onStatus }: WorkloadsOptions) {
  /** The latest run of each workload. Late results from an earlier run are ignored. */
  const runs = new Map<string, Run>();
  let isDraining = false;
  let isClosed = false;

  const isCurrent = (run: Run): boolean => !isClosed && runs.get(run.name) === run;

  function report(run: Run, status: Run['status']): void {
    run.status = status;
    onStatus(run.name, { ...status, ...failureDetails(run.driver) });
  }

  function schedulePoll(run: Run): void {
    clearTimeout(run.pollTimer);
    if (isClosed || run.status.health === 'stopped') return;
    run.pollTimer = setTimeout(() => void poll(run), isDraining ? DRAINING_POLL_INTERVAL_MS : POLL_INTERVAL_MS);
  }

  async function poll(run: Run): Promise<void> {
    const counts = await run.driver.requests().catch((): RequestCounts => ({ inFlight: null }));
    // If the workload has stopped in the meantime, `stopped` must remain its last report.
    if (!isCurrent(run) || run.status.health === 'stopped') return;
    const requestsPerSecond = updateRequestRate(run, counts.total ?? null);
    report(run, {
      health: run.status.health,
      inFlight: counts.inFlight,
      ...(counts.total === undefined && (counts.inFlight ?? 0) > 0 ? { countsConnections: true } : {}),
      ...(requestsPerSecond === null ? {} : { requestsPerSecond }),
      ...(counts.answers === undefined ? {} : { answers: counts.answers }),
    });
    schedulePoll(run);
  }

  /** @param startingHealth what to report during the start. A restarted workload stays unhealthy until it is up. */
  function createRun(
    name: string,
    inFlight: number | null,
    startingHealth: 'starting' | 'unhealthy' = 'starting',
  ): Run {
    const driver = createDriver(name, (health) => {
      if (!isCurrent(run)) return;
      if (health !== 'stopped') report(run, { ...run.status, health: health === 'starting' ? startingHealth : health });
      else if (run.isRestarting) startRun(createRun(name, 0, 'unhealthy'));
      else report(run, { health, inFlight: 0 });
    });
    clearTimeout(runs.get(name)?.pollTimer);
    const status = { health: startingHealth, inFlight };
    const run: Run = { name, driver, status, isRestarting: false, pollTimer: undefined, lastCount: null };
    runs.set(name, run);
    return run;
  }

  function startRun(run: Run): void {
    run.driver.start();
    schedulePoll(run);
  }

  for (const name of names) createRun(name, null);

  return {
    start(name: string): void {
      const run = runs.get(name);
      if (run !== undefined) startRun(run.status.health === 'stopped' ? createRun(name, 0) : run);
    },

    /** Stops a workload, and cancels its restart. A workload that this node does not have is reported as stopped. */
    stop(name: string, timeoutMs: number): void {
      const run = runs.get(name);
      if (run === undefined) onStatus(name, { health: 'stopped', inFlight: 0 });
      else {
        run.isRestarting = false;
        run.driver.stop(timeoutMs);
      }
    },

    /** Stops a workload, and then starts it with a new driver. A container also gets a fresh file system. */
    restart(name: string, timeoutMs: number): void {
      const run = runs.get(name);
      if (run === undefined || run.status.health === 'stopped') return;
      run.isRestarting = true;
      report(run, { ...run.status, health: 'unhealthy' });
      run.driver.stop(timeoutMs);
    },

    /**
     * Returns the end of a workload's output from its driver, or else from its log file. It is empty if there is none.
     */
    lastOutput: async (name: string): Promise<string> =>
      (await runs.get(name)?.driver.lastOutput?.()) || ((await readLog?.(name)) ?? ''),

    /** While the node drains, request counts are polled more often. */
    setDraining(draining: boolean): void {
      if (draining === isDraining) return;
      isDraining = draining;
      for (const run of runs.values()) if (run.pollTimer !== undefined) schedulePoll(run);
    },

    /** Stops polling, and closes all drivers. */
    async close(): Promise<void> {
      isClosed = true;
      for (const { pollTimer } of runs.values()) clearTimeout(pollTimer);
      await Promise.all([...runs.values()].map(({ driver }) => driver.close()));
    },
  };
}

/** Returns what the driver knows about recent crashes and failed health checks. */
function failureDetails(driver: Driver): Pick<WorkloadStatus, 'exits' | 'lastExit' | 'failedCheck'> {
  const { exits = 0, lastExit, failedCheck } = driver;
  return {
    ...(exits === 0 ? {} : { exits, ...(lastExit === undefined ? {} : { lastExit }) }),
    ...(failedCheck === undefined ? {} : { failedCheck }),
  };
}

/**
 * Records the workload's request counter, and returns the requests per second since the previous poll. Returns null if
 * either count is unknown, or if the counter went down because the program was restarted.
 */
function updateRequestRate(run: Run, total: number | null): number | null {
  const previous = run.lastCount;
  const atMs = performance.now();
  run.lastCount = total === null ? null : { total, atMs };
  if (previous === null || total === null || total < previous.total || atMs <= previous.atMs) return null;
  return (SECOND_MS * (total - previous.total)) / (atMs - previous.atMs);
}
