/** The time that parts of a rehearsal have lost because its machine was busy. Pure. */

/** Between two times, something was ready to run for `ms`, but did not. */
export interface Wait {
  readonly who: string;
  readonly fromMs: number;
  readonly toMs: number;
  readonly ms: number;
}

export interface LagFacts {
  readonly waits: readonly Wait[];
  /** True if the waits of the user's programs were measured. That needs Linux, and programs outside of containers. */
  readonly seesPrograms: boolean;
}

export const REHEARSAL = 'the rehearsal';
export const agentOf = (instanceId: string): string => `the agent of ${instanceId}`;
export const workloadsOf = (instanceId: string): string => `a workload of ${instanceId}`;
export const taskOf = (id: string, instanceId: string): string => `the task ${id} on ${instanceId}`;

/** Sums the waits between two times. One that reaches beyond them counts in proportion. */
export const waitedMs = (waits: readonly Wait[], who: string, fromMs: number, toMs: number): number =>
  waits.reduce((sum, wait) => {
    const overlapMs = Math.min(toMs, wait.toMs) - Math.max(fromMs, wait.fromMs);
    return wait.who === who && overlapMs > 0 ? sum + (wait.ms * overlapMs) / (wait.toMs - wait.fromMs) : sum;
  }, 0);
