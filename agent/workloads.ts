import type { WorkloadHealth } from '../core/gossip/member.js';
import type { WorkloadStatus } from '../core/node/port.js';
import type { Driver, RequestCounts } from './drivers/driver.js';

export type Workloads = ReturnType<typeof createWorkloads>;

/**
 * Interval of the reports in ms. Changes of health are reported immediately. Lower it, and an idle node uses more CPU
 * time.
 */
const REPORT_MS = 2_000;
const ATTENTIVE_REPORT_MS = 250;

interface WorkloadsOptions {
  readonly names: readonly string[];
  readonly createDriver: (name: string, onHealth: (health: WorkloadHealth) => void) => Driver;
  /** Returns the end of a workload's log file. Absent: there are no files. */
  readonly readLog?: (name: string) => Promise<string>;
  readonly onStatus: (name: string, status: WorkloadStatus) => void;
}

interface Entry {
  readonly driver: Driver;
  /** The latest report, without what the driver keeps. */
  status: Omit<WorkloadStatus, 'exits' | 'lastExit' | 'failedCheck'>;
  /** A new driver follows when this one has stopped. */
  isRestarting: boolean;
  timer: NodeJS.Timeout | undefined;
  /** The total number of requests at the last measurement, and its time. */
  counted: { readonly total: number; readonly atMs: number } | null;
}

/** Starts and stops the workloads of the node, and reports their state at a regular interval. */
export function createWorkloads({ names, createDriver, readLog, onStatus }: WorkloadsOptions) {
  const entries = new Map<string, Entry>();
  let attentive = false;
  let closed = false;

  function report(name: string, entry: Entry, status: Entry['status']): void {
    entry.status = status;
    const { exits = 0, lastExit, failedCheck } = entry.driver;
    onStatus(name, {
      ...status,
      ...(exits === 0 ? {} : { exits, ...(lastExit === undefined ? {} : { lastExit }) }),
      ...(failedCheck === undefined ? {} : { failedCheck }),
    });
  }

  function schedule(name: string, entry: Entry): void {
    clearTimeout(entry.timer);
    if (closed || entry.status.health === 'stopped') return;
    entry.timer = setTimeout(() => void measure(name, entry), attentive ? ATTENTIVE_REPORT_MS : REPORT_MS);
  }

  async function measure(name: string, entry: Entry): Promise<void> {
    const {
      inFlight,
      total = null,
      answers,
    } = await entry.driver.requests().catch((): RequestCounts => ({ inFlight: null }));
    const { health } = entry.status;
    // If the workload stopped in the meantime, `stopped` must stay the last report.
    if (closed || health === 'stopped' || entries.get(name) !== entry) return;
    const requestsPerSecond = rateOf(entry, total);
    report(name, entry, {
      health,
      inFlight,
      ...(requestsPerSecond === null ? {} : { requestsPerSecond }),
      ...(answers === undefined ? {} : { answers }),
    });
    schedule(name, entry);
  }

  /** Each start creates a driver, and the stop deletes it. */
  function renew(name: string, inFlight: number | null, first: 'starting' | 'unhealthy' = 'starting'): Entry {
    const driver = createDriver(name, (health) => {
      if (closed || entries.get(name) !== entry) return;
      if (health !== 'stopped')
        report(name, entry, { ...entry.status, health: health === 'starting' ? first : health });
      else if (entry.isRestarting) begin(name, renew(name, 0, 'unhealthy'));
      else report(name, entry, { health, inFlight: 0 });
    });
    clearTimeout(entries.get(name)?.timer);
    const status = { health: first, inFlight };
    const entry: Entry = { driver, status, isRestarting: false, timer: undefined, counted: null };
    entries.set(name, entry);
    return entry;
  }

  function begin(name: string, entry: Entry): void {
    entry.driver.start();
    schedule(name, entry);
  }

  for (const name of names) renew(name, null);

  return {
    start(name: string): void {
      const known = entries.get(name);
      if (known !== undefined) begin(name, known.status.health === 'stopped' ? renew(name, 0) : known);
    },

    stop(name: string, timeoutMs: number): void {
      const entry = entries.get(name);
      // No workload with this name runs.
      if (entry === undefined) onStatus(name, { health: 'stopped', inFlight: 0 });
      else {
        entry.isRestarting = false;
        entry.driver.stop(timeoutMs);
      }
    },

    /** Replaces the program with a new one. A container gets a new file system, too. */
    restart(name: string, timeoutMs: number): void {
      const entry = entries.get(name);
      if (entry === undefined || entry.status.health === 'stopped') return;
      entry.isRestarting = true;
      report(name, entry, { ...entry.status, health: 'unhealthy' });
      entry.driver.stop(timeoutMs);
    },

    /** Returns the end of a workload's output, or an empty text. */
    lastOutput: async (name: string): Promise<string> =>
      (await entries.get(name)?.driver.lastOutput?.()) || ((await readLog?.(name)) ?? ''),

    /** Counts requests in flight more often. Used while the node drains. */
    setAttentive(next: boolean): void {
      if (next === attentive) return;
      attentive = next;
      for (const [name, entry] of entries) if (entry.timer !== undefined) schedule(name, entry);
    },

    /** Ends all workloads that still run. */
    async close(): Promise<void> {
      closed = true;
      for (const { timer } of entries.values()) clearTimeout(timer);
      await Promise.all([...entries.values()].map(({ driver }) => driver.close()));
    },
  };
}

/** Requests per second since the last measurement. Null: unknown, or the workload has restarted. */
function rateOf(entry: Entry, total: number | null): number | null {
  const before = entry.counted;
  const atMs = performance.now();
  entry.counted = total === null ? null : { total, atMs };
  if (before === null || total === null || total < before.total || atMs <= before.atMs) return null;
  return (1_000 * (total - before.total)) / (atMs - before.atMs);
}
