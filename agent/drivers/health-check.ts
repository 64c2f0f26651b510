import { pause } from '../../aws/parallel.js';
import type { HealthSpec } from '../../core/spec/spec.js';
import { exchange } from '../http-client.js';

/**
 * Checks the health of a container or process over HTTP, until the signal aborts. The checks have a regular interval and
 * do not overlap.
 *
 * @param health the health before the first check: `starting`, or `unhealthy` after an exit
 * @param onResult called after each check. `problem` names the request and its result, or is null if the check was
 * successful
 */
export async function checkHealth(
  target: { readonly host: string; readonly port: number },
  spec: HealthSpec,
  health: HealthState['health'],
  signal: AbortSignal,
  onResult: (health: HealthState['health'], problem: string | null) => void,
): Promise<void> {
  let state = firstState(health);
  while (!signal.aborted) {
    const begun = performance.now();
    const { status, problem } = await exchange({
      ...target,
      path: spec.path,
      headers: { 'user-agent': 'synkti-health' },
      timeoutMs: spec.timeoutMs,
      maxBytes: MAX_BODY_BYTES,
      // A server that accepts no new connection is not healthy.
      agent: false,
      signal,
    });
    if (signal.aborted) return;
    const ok = status >= 200 && status < 400;
    state = checked(state, ok, spec);
    onResult(state.health, ok ? null : `GET ${spec.path} on port ${target.port}: ${problem ?? `status ${status}`}`);
    await pause(Math.max(0, begun + spec.intervalMs - performance.now()), signal);
  }
}

const MAX_BODY_BYTES = 1_048_576;

/** Remembers why the checks of a workload fail. @param onChange called when a check fails in another way than the one before */
export function trackFailedChecks(onChange: (problem: string) => void) {
  let last: string | null = null;
  let count = 0;
  let lasting: string | undefined;
  return {
    note(problem: string | null, { unhealthyAfter }: Pick<HealthSpec, 'unhealthyAfter'>): void {
      if (problem !== null && problem !== last) onChange(problem);
      last = problem;
      count = problem === null ? 0 : count + 1;
      lasting = problem !== null && count >= unhealthyAfter ? problem : undefined;
    },
    /** The last failed check, after `unhealthyAfter` failures in a row. Single failures are normal at each start. */
    get lasting(): string | undefined {
      return lasting;
    },
  };
}

/**
 * Health thresholds. A number of successful checks in a row makes a workload healthy, and a number of failures makes it
 * unhealthy. Before its first success, a workload is `starting`, because it can load a model for several minutes. Pure.
 */
interface HealthState {
  readonly health: 'starting' | 'healthy' | 'unhealthy';
  /** Number of equal results in a row. */
  readonly streak: number;
  readonly lastOk: boolean | null;
}

export const firstState = (health: HealthState['health']): HealthState => ({ health, streak: 0, lastOk: null });

export function checked(
  state: HealthState,
  ok: boolean,
  spec: Pick<HealthSpec, 'healthyAfter' | 'unhealthyAfter'>,
): HealthState {
  const streak = state.lastOk === ok ? state.streak + 1 : 1;
  let { health } = state;
  if (ok && streak >= spec.healthyAfter) health = 'healthy';
  if (!ok && streak >= spec.unhealthyAfter && health !== 'starting') health = 'unhealthy';
  return { health, streak, lastOk: ok };
}
