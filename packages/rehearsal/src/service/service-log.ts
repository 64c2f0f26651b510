/** Reads from the logs of the nodes how the service started, exited, and what it printed. */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import type { TimelineEvent } from '@synkti/client/checks';
import { failedCheckText, statusIn } from '@synkti/client/view';
import { countText } from '@synkti/core/text/format';
import { isObject, jsonIn } from '@synkti/core/text/json';
import { MIB } from '@synkti/core/units';
import type { AwsEmulator } from '@synkti/emulator';
import type { WorkloadStop } from '../checks/stops.ts';

export interface ServiceState {
  /** Longest time for which a service has run without a successful health check. Null: none runs. */
  readonly runningMs: number | null;
  /** Number of times that services exited by themselves. */
  readonly exits: number;
  /** The reason for the last exit. */
  readonly exit: string | null;
  /** The last failed health check of an agent or of the load balancer, with its port, path, and result. */
  readonly problem: FailedCheck | null;
}

export interface FailedCheck {
  readonly text: string;
  readonly status?: number | undefined;
  /** The code of a request that got no response, such as `ECONNREFUSED`. */
  readonly errorCode?: string | undefined;
  /** True if the server listens in the wrong place. The text then has the remedy. */
  readonly isWrongPort?: boolean;
}

interface LogEntry {
  readonly atMs: number;
  readonly code: string;
  readonly workload: string;
  readonly why: string;
  readonly timeoutMs: number;
  readonly sidecar: string | null;
  /** The cause of a kill, or ''. */
  readonly cause: string;
  readonly exitCode: number | null;
  readonly check: Omit<FailedCheck, 'text'>;
}

const LOG_LINES = 12;
const LOG_BYTES = 8_192;
const MAX_LOG_BYTES = 4 * MIB;

/** The exits of workloads on all nodes, as timeline events. */
export const readExits = (cloud: AwsEmulator): TimelineEvent[] =>
  cloud.instances().flatMap(({ instanceId }) =>
    entriesOf(cloud, instanceId).flatMap(({ atMs, code, workload, why }, n, entries): TimelineEvent[] => {
      if (code !== 'workload-exited') return [];
      const restarted = entries.slice(n).some((later) => later.code === 'workload-started');
      const logLine = causeIn(tail(workloadLog(cloud, instanceId, workload), MAX_LOG_BYTES), restarted);
      return [{ atMs, type: 'workload-exit', instanceId, why, logLine }];
    }),
  );

/** The stops of workloads on all nodes. */
export const readStops = (cloud: AwsEmulator): WorkloadStop[] =>
  idsOf(cloud).flatMap((instanceId) => stopsIn(entriesOf(cloud, instanceId), instanceId));

function stopsIn(entries: readonly LogEntry[], instanceId: string): WorkloadStop[] {
  const begun = new Map<string, LogEntry>();
  const stops: WorkloadStop[] = [];
  for (const entry of entries) {
    const { code, workload, sidecar, atMs, cause, exitCode } = entry;
    const key = `${workload}/${sidecar ?? ''}`;
    const start = begun.get(key);
    if (code === 'workload-stopping') begun.set(key, entry);
    const isKilled = code === 'workload-killed';
    if (!isKilled && (code !== 'workload-stopped' || start === undefined)) continue;
    begun.delete(key);
    const { timeoutMs } = isKilled ? entry : (start ?? entry);
    const tookMs = start === undefined ? timeoutMs : atMs - start.atMs;
    const why = entry.why === '' ? null : entry.why;
    const hasHandler = isKilled ? cause !== 'no-handler' : why === null;
    const stop = { instanceId, workload, sidecar, atMs, timeoutMs, tookMs, isKilled, hasHandler, why, exitCode };
    stops.push(cause === 'no-docker' ? { ...stop, isDockerDown: true } : stop);
  }
  const open = { instanceId, tookMs: null, isKilled: false, hasHandler: true, why: null, exitCode: null };
  const unfinished = [...begun.values()].map(({ workload, sidecar, atMs, timeoutMs }) => ({
    ...open,
    workload,
    sidecar,
    atMs,
    timeoutMs,
  }));
  return [...stops, ...unfinished];
}

/** `TypeError: ...`, `psycopg2.OperationalError: ...`, `panic: ...`, `thread 'main' panicked at ...` */
const ERROR = /^([\w.$]*(error|exception)\b|panic|fatal\b|thread .* panicked).*:/i;

/**
 * Returns the line that probably explains an exit, or ''. After a restart, the end of the log is the output of the next
 * process. Exported for its tests.
 */
export const causeIn = (lines: readonly string[], restarted: boolean): string =>
  lines.findLast((line) => ERROR.test(line)) ?? (restarted ? '' : (lines.at(-1) ?? ''));

/** The state of the services that are not healthy. @param ids of their nodes */
export function serviceState(cloud: AwsEmulator, ids = idsOf(cloud)): ServiceState {
  const nowMs = Date.now();
  let runningMs: number | null = null;
  let exits = 0;
  let exit: string | null = null;
  const problems: (FailedCheck | null)[] = [];
  for (const instanceId of ids) {
    const entries = entriesOf(cloud, instanceId);
    const ended = entries.filter(({ code }) => code === 'workload-exited');
    exits += ended.length;
    exit = ended.at(-1)?.why ?? exit;
    problems.push(failedCheckOf(cloud, instanceId, entries));
    const last = entries.findLast(({ code }) => code === 'workload-started' || code === 'workload-exited');
    if (last?.code === 'workload-started') runningMs = Math.max(runningMs ?? 0, nowMs - last.atMs);
  }
  // A node that has just started, or did so before it became healthy, explains less than one that answered.
  const problem = problems.findLast((one) => one !== null && !isStarting(one)) ?? problems.findLast(Boolean) ?? null;
  return { runningMs, exits, exit, problem };
}

/** A node registers when its agent's check passes. So if it is a target, the check of the load balancer decides. */
function failedCheckOf(cloud: AwsEmulator, instanceId: string, entries: readonly LogEntry[]): FailedCheck | null {
  const targets = cloud.elb
    .targetGroups()
    .flatMap(({ healthCheck, targets }) =>
      targets.filter(({ id }) => id === instanceId).map((one) => ({ ...one, healthCheck })),
    );
  const failing = targets.find(({ state }) => state === 'unhealthy');
  if (failing !== undefined) {
    return {
      text: failedCheckText(failing.healthCheck, { ...failing, reason: failing.description }),
      status: Number(statusIn(failing.description)) || undefined,
      errorCode: failing.reason === 'Target.Timeout' ? 'ETIMEDOUT' : undefined,
    };
  }
  if (targets.length > 0) return null;
  const failed = entries.findLast(({ code }) => code === 'workload-check-failed');
  // A warning repeats the last failed check, unless it knows more.
  const last = entries.findLast((entry) => entry === failed || entry.code === 'workload-not-healthy');
  return last === undefined ? null : { ...(last.check.isWrongPort ? last : failed)?.check, text: last.why };
}

/** A server may answer 404 for a moment, while it still registers its routes. */
const STEADY_404_MS = 8_000;

/** Returns a function that says whether the health path has answered 404 in all calls of the last seconds. */
export function watchForMissingPage(): (service: Pick<ServiceState, 'problem'>, nowMs: number) => boolean {
  let sinceMs: number | null = null;
  return ({ problem }, nowMs) => {
    sinceMs = problem?.status === 404 ? (sinceMs ?? nowMs) : null;
    return sinceMs !== null && nowMs - sinceMs >= STEADY_404_MS;
  };
}

/** True if nothing listened on the port. Only then can it help to wait. */
const isStarting = ({ errorCode }: FailedCheck): boolean => errorCode === 'ECONNREFUSED' || errorCode === 'ECONNRESET';

/** `service exited 3 times by itself, last: ...`. Null: it did not. */
export const exitText = ({ exits, exit }: ServiceState): string | null =>
  exits === 0
    ? null
    : `service exited ${exits === 1 ? 'once' : `${exits} times`} by itself${exit === null ? '' : `, last: ${exit}`}`;

const MOST_PER_CORE = 6;

/** Null: this machine has enough cores, or the service itself has failed. */
export const crowdedHint = (
  { exits, problem = null }: Pick<ServiceState, 'exits'> & Partial<ServiceState>,
  nodes: number,
  cores: number,
): string | null =>
  nodes <= MOST_PER_CORE * cores || exits > 0 || problem?.status !== undefined
    ? null
    : ` This machine has only ${countText(cores, 'core')} for ${nodes} nodes. Use fewer --nodes, or a longer --wait.`;

/** Explains whether the service exited, answers wrongly, or needs more time. */
export function serviceHint(state: ServiceState, waitedMs: number): string {
  const { runningMs, problem } = state;
  const exits = exitText(state);
  const exited = exits === null ? '' : ` The ${exits}.`;
  if (runningMs === null) return exited;
  // The health check has found the cause.
  if (problem?.isWrongPort) return ` ${problem.text}`;
  const last = problem === null ? exited : `${exited} The last failed check was ${problem.text}.`;
  const wait = `If it needs more time to start, use --wait ${Math.ceil((2 * waitedMs) / 1_000)}s.`;
  if (problem === null || isStarting(problem))
    return `${last} The server has taken ${Math.round(runningMs / 1_000)} s so far. ${wait}`;
  if (problem.status === 404)
    return `${last} The server has no such page. Set healthCheck.path in your app, or without an app, for example --health /`;
  if (problem.errorCode === 'ETIMEDOUT')
    return `${last} Let the page respond sooner, or raise healthCheck.timeout in your app.`;
  // Servers answer 503 while they load a model or wait for a database.
  return problem.status === 503 ? `${last} ${wait}` : last;
}

/** All nodes, the ones whose service exited or is not healthy first. */
function failingFirst(cloud: AwsEmulator): string[] {
  const ids = idsOf(cloud);
  const failing = ids.filter((id) => entriesOf(cloud, id).some(({ code }) => FAILURES.has(code)));
  return [...new Set([...failing, ...ids])];
}
const idsOf = (cloud: AwsEmulator): string[] => cloud.instances().map(({ instanceId }) => instanceId);
const FAILURES = new Set(['workload-exited', 'workload-not-healthy', 'workload-unhealthy']);

/** Returns the first workload that has exited, or failed its health check, on one of these nodes. */
export const failingWorkload = (cloud: AwsEmulator, ids: readonly string[]): string | undefined =>
  ids.flatMap((id) => entriesOf(cloud, id)).find(({ code }) => FAILURES.has(code))?.workload;

/** Returns the end of the workload log of a node, or of its agent log, below a heading. @param ids in this order */
export function lastLog(
  cloud: AwsEmulator,
  workload: string,
  ids = failingFirst(cloud),
): { readonly ofWorkload: readonly string[]; readonly ofAgent: readonly string[] } {
  const endOf = (path: string): string[] => {
    const lines = tail(path).slice(-LOG_LINES);
    return lines.length === 0 ? [] : [`Last lines of ${path.slice(cloud.runDir.length + 1)}:`, ...lines];
  };
  for (const instanceId of ids) {
    const ofWorkload = endOf(workloadLog(cloud, instanceId, workload));
    const ofAgent = ofWorkload.length === 0 ? endOf(agentLog(cloud, instanceId)) : [];
    if (ofWorkload.length + ofAgent.length > 0) return { ofWorkload, ofAgent };
  }
  return { ofWorkload: [], ofAgent: [] };
}

export function lastLogLines(cloud: AwsEmulator, workload: string, ids?: string[]): string[] {
  const { ofWorkload, ofAgent } = lastLog(cloud, workload, ids);
  return [...ofWorkload, ...ofAgent];
}

/** True if an agent has stopped the rolling update since this time. */
export const isUpdateHalted = (cloud: AwsEmulator, sinceMs: number): boolean =>
  idsOf(cloud).some((id) => entriesOf(cloud, id, '"update-halted"').some(({ atMs }) => atMs >= sinceMs));

const agentLog = ({ runDir }: AwsEmulator, instanceId: string): string => join(runDir, instanceId, 'agent.log');
const workloadLog = ({ runDir }: AwsEmulator, instanceId: string, workload: string): string =>
  join(runDir, instanceId, 'state', 'logs', `${workload}.log`);

/** The lines of an agent with this text, by default about its workloads. Other lines are ignored. */
const entriesOf = (cloud: AwsEmulator, instanceId: string, text = '"workload-'): LogEntry[] =>
  tail(agentLog(cloud, instanceId), MAX_LOG_BYTES).flatMap((line) => {
    const entry = line.includes(text) ? jsonIn(line) : null;
    if (!isObject(entry)) return [];
    const { time, code, workload, sidecar, why, unhandled, cause, timeoutMs, status, errorCode } = entry;
    return [
      {
        atMs: Date.parse(String(time)),
        code: String(code),
        workload: String(workload),
        sidecar: typeof sidecar === 'string' ? sidecar : null,
        why: String(why ?? unhandled ?? ''),
        cause: String(cause ?? ''),
        exitCode: typeof entry.exitCode === 'number' ? entry.exitCode : null,
        timeoutMs: Number(timeoutMs ?? 0),
        check: {
          status: typeof status === 'number' ? status : undefined,
          errorCode: typeof errorCode === 'string' ? errorCode : undefined,
          isWrongPort: entry.isWrongPort === true,
        },
      },
    ];
  });

/** Returns the last lines of a file, or none if it does not exist. */
function tail(path: string, bytes = LOG_BYTES): string[] {
  try {
    const file = openSync(path, 'r');
    try {
      const { size } = fstatSync(file);
      const buffer = Buffer.alloc(Math.min(size, bytes));
      readSync(file, buffer, 0, buffer.length, size - buffer.length);
      return buffer
        .toString('utf8')
        .split(/\r*\n/)
        .filter((line) => line.trim() !== '');
    } finally {
      closeSync(file);
    }
  } catch {
    return [];
  }
}
