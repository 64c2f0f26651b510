/**
 * Health checks for containers and processes. A probe makes one check, with an HTTP request or a command.
 * `runHealthChecks` repeats the probe and applies the thresholds from the spec. supervise.ts starts the checks each
 * time that the program starts.
 */
import { pause } from '@synkti/aws/pause';
import type { HealthCommandSpec, HealthSpec } from '@synkti/core/spec/spec';
import { DEFAULT_HEALTH } from '@synkti/core/spec/workloads';
import { MIB } from '@synkti/core/units';
import { sendHttpRequest } from '../base/http-client.ts';
import { nodeMask } from '../base/node-mask.ts';

/** Makes one health check. Returns null if it passed. */
export type Probe = (signal: AbortSignal) => Promise<FailedCheck | null>;

interface FailedCheck {
  /** What was checked, and how it failed. */
  readonly why: string;
  /** The last line that a command has printed. It can differ every time, for example by a timestamp. */
  readonly lastLine?: string;
  /** How an HTTP request has ended. The log has these fields, from which a rehearsal chooses its advice. */
  readonly cause?: { readonly status: number } | { readonly errorCode: string | null };
}

export const describeFailedCheck = ({ why, lastLine = '' }: FailedCheck): string =>
  lastLine === '' ? why : `${why}: ${lastLine}`;

/** The result of a health check command. */
export interface CommandResult {
  /** Why the command failed, such as `exit code 1`, or null if it succeeded. */
  readonly problem: string | null;
  readonly output: string;
}

export type RunCommand = (command: readonly string[], timeoutMs: number, signal: AbortSignal) => Promise<CommandResult>;

type Health = 'starting' | 'healthy' | 'unhealthy';

interface HealthState {
  readonly health: Health;
  /** How many checks in a row have had the same result as the last one. */
  readonly streak: number;
  /** Whether the last check passed, or null before the first check. */
  readonly lastPassed: boolean | null;
}

/** How much of a command, and of its last line of output, a message quotes. */
const MAX_QUOTED_LENGTH = 120;
/** The last line is looked for in this much of a command's output. */
const MAX_OUTPUT_LENGTH = 1_000;
const MAX_RESPONSE_BYTES = MIB;
const START_INTERVAL_MS = 1_000;

/** Returns how much of the end of its output a `RunCommand` keeps, so that no secret loses its start before it is masked. */
export const keptOutputLength = (): number => MAX_OUTPUT_LENGTH + nodeMask.margin;

/**
 * Runs the probe at a fixed interval until the signal aborts. Checks never overlap, so a slow one delays the next. A program
 * that is starting is probed each second, because its service may be a node short. Those additional probes report no failures.
 *
 * @param initialHealth `starting` for a program's first run, and `unhealthy` after a restart
 * @param onResult called after each check with the resulting health and the probe's result
 */
export async function runHealthChecks(
  probe: Probe,
  spec: Pick<HealthSpec, 'intervalMs' | 'healthyAfter' | 'unhealthyAfter'>,
  initialHealth: Health,
  signal: AbortSignal,
  onResult: (health: Health, failed: FailedCheck | null) => void,
): Promise<void> {
  let state = initialHealthState(initialHealth);
  let isEager = false;
  let reportedMs = 0;
  while (!signal.aborted) {
    const startedAtMs = performance.now();
    const failed = await probe(signal);
    if (signal.aborted) return;
    state = nextHealthState(state, failed === null, spec);
    if (!isEager || failed === null || startedAtMs - reportedMs >= spec.intervalMs) {
      reportedMs = startedAtMs;
      onResult(state.health, failed);
    }
    isEager = isProbedEagerly(state, spec);
    await pause(Math.max(0, startedAtMs + (isEager ? START_INTERVAL_MS : spec.intervalMs) - performance.now()), signal);
  }
}

/** A longer interval or a higher threshold can be a user's time to warm up, so then only the first success comes sooner. */
export function isProbedEagerly(
  { health, lastPassed }: HealthState,
  { intervalMs, healthyAfter }: Pick<HealthSpec, 'intervalMs' | 'healthyAfter'>,
): boolean {
  const isUsual = intervalMs <= DEFAULT_HEALTH.intervalMs && healthyAfter <= DEFAULT_HEALTH.healthyAfter;
  return health === 'starting' && intervalMs > START_INTERVAL_MS && (lastPassed !== true || isUsual);
}

export const initialHealthState = (health: Health): HealthState => ({ health, streak: 0, lastPassed: null });

/**
 * Applies the result of one check. Enough passed checks in a row make a workload healthy, and enough failed ones make
 * it unhealthy. Failures never end the `starting` state, because a workload may need several minutes to load a model.
 */
export function nextHealthState(
  state: HealthState,
  passed: boolean,
  spec: Pick<HealthSpec, 'healthyAfter' | 'unhealthyAfter'>,
): HealthState {
  const streak = state.lastPassed === passed ? state.streak + 1 : 1;
  let { health } = state;
  if (passed && streak >= spec.healthyAfter) health = 'healthy';
  if (!passed && streak >= spec.unhealthyAfter && health !== 'starting') health = 'unhealthy';
  return { health, streak, lastPassed: passed };
}

/** @param target returns where to connect. It is called for each check, because Docker can assign a different port. */
export function httpProbe(
  target: () => { readonly host: string; readonly port: number },
  { path, port, timeoutMs }: HealthSpec,
): Probe {
  return async (signal) => {
    const {
      status,
      problem,
      errorCode = null,
    } = await sendHttpRequest({
      ...target(),
      path,
      headers: { 'user-agent': 'synkti-health' },
      timeoutMs,
      maxBytes: MAX_RESPONSE_BYTES,
      // Each check opens a new connection, because a server that accepts none is not healthy.
      agent: false,
      signal,
    });
    if (status >= 200 && status < 400) return null;
    const why = `GET ${path} on port ${port}: ${problem ?? `status ${status}`}`;
    return { why, cause: problem === null ? { status } : { errorCode } };
  };
}

export function commandProbe(runCommand: RunCommand, { command, timeoutMs }: HealthCommandSpec): Probe {
  return async (signal) => {
    const { problem, output } = await runCommand(command, timeoutMs, signal);
    if (problem === null) return null;
    const commandLine = command.join(' ').slice(0, MAX_QUOTED_LENGTH);
    const end = nodeMask.hide(output, MAX_OUTPUT_LENGTH);
    const lastLine = end.trimEnd().split('\n').at(-1)?.slice(0, MAX_QUOTED_LENGTH) ?? '';
    return { why: `the command \`${commandLine}\`: ${problem}`, lastLine };
  };
}

/**
 * Returns why a health check command failed, or null if it succeeded.
 *
 * @param exitCode null if the command did not finish in time
 */
export function describeCommandFailure(exitCode: number | null, timeoutMs: number): string | null {
  if (exitCode === null) return `no result within ${timeoutMs} ms`;
  return exitCode === 0 ? null : `exit code ${exitCode}`;
}

/**
 * Remembers why a workload's checks fail, for the log and for the node's status.
 *
 * @param onNewProblem called when a check fails and the previous check did not fail in the same way
 */
export function trackFailedChecks(onNewProblem: (failed: FailedCheck) => void) {
  let last: FailedCheck | null = null;
  let failuresInARow = 0;
  let persistentProblem: string | undefined;
  return {
    record(failed: FailedCheck | null, { unhealthyAfter }: Pick<HealthSpec, 'unhealthyAfter'>): void {
      if (failed !== null && failed.why !== last?.why) onNewProblem(failed);
      last = failed;
      failuresInARow = failed === null ? 0 : failuresInARow + 1;
      persistentProblem = failed !== null && failuresInARow >= unhealthyAfter ? describeFailedCheck(failed) : undefined;
    },
    /**
     * The latest problem, once `unhealthyAfter` checks in a row have failed. A few failures are normal at any start.
     */
    get persistentProblem(): string | undefined {
      return persistentProblem;
    },
  };
}
