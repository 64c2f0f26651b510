/**
 * Decides when to restart a node's main process, as systemd does with `Restart=on-failure`, `RestartSec=`, and
 * `StartLimitBurst=` (systemd.service(5), systemd.unit(5)). Pure.
 */
export interface RestartPolicy {
  /** Delay before a restart, in ms. */
  readonly restartAfterMs: number;
  /** Maximum number of starts within `startLimitIntervalMs`. */
  readonly startLimitBurst: number;
  /** After too many starts within this time, the unit stays failed. */
  readonly startLimitIntervalMs: number;
  /** Exit codes after which the unit stays failed (`RestartPreventExitStatus=`). */
  readonly finalExitCodes: readonly number[];
}

/** A high limit, so that a program can apply its own limit first. */
export const DEFAULT_RESTARTS: RestartPolicy = {
  restartAfterMs: 500,
  startLimitBurst: 10,
  startLimitIntervalMs: 300_000,
  finalExitCodes: [],
};

/** The exit of a process. */
export interface ProcessEnd {
  readonly exitCode: number | null;
  readonly signal: string | null;
}

export type RestartDecision =
  | { readonly restart: true; readonly afterMs: number }
  /**
   * `final-code`: the exit code prevents a restart. `stopped`: the unit was stopped. `stop-timeout`: the unit was killed
   * after its stop timeout.
   */
  | {
      readonly restart: false;
      readonly reason: 'clean-exit' | 'final-code' | 'start-limit' | 'stopped' | 'stop-timeout';
    };

/** Signals that systemd treats as a clean exit. */
const CLEAN_SIGNALS: ReadonlySet<string> = new Set(['SIGHUP', 'SIGINT', 'SIGTERM', 'SIGPIPE']);

const isCleanEnd = (end: ProcessEnd): boolean =>
  end.exitCode === 0 || (end.signal !== null && CLEAN_SIGNALS.has(end.signal));

/** `startsMs` contains the previous start times, latest last. */
export function afterExit(
  policy: RestartPolicy,
  startsMs: readonly number[],
  end: ProcessEnd,
  nowMs: number,
): RestartDecision {
  if (isCleanEnd(end)) return { restart: false, reason: 'clean-exit' };
  if (policy.finalExitCodes.includes(end.exitCode ?? 0)) return { restart: false, reason: 'final-code' };
  const recent = startsMs.filter((at) => at > nowMs - policy.startLimitIntervalMs).length;
  if (recent >= policy.startLimitBurst) return { restart: false, reason: 'start-limit' };
  return { restart: true, afterMs: policy.restartAfterMs };
}
