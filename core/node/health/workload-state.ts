/** What a node knows about its workloads, and about their registrations with the load balancer. */
import type { CloudError, TargetHealth } from '../../cloud/calls.ts';
import type { WorkloadSpec } from '../../spec/spec.ts';
import type { MonoMs } from '../../time.ts';
import type { WorkloadStatus } from '../port.ts';

export interface WorkloadState {
  /** The workload's port when the agent started, or null if it has none. A later spec does not change it. */
  readonly port: number | null;
  /** True if the agent checks the workload's health itself, instead of relying on the load balancer. */
  readonly hasHealthCheck: boolean;
  /** False for the task worker, which is part of the agent. */
  readonly isRestartable: boolean;
  /** When the node last started this replica. For a workload that runs on every node, it is when the agent started. */
  readonly startedMs: MonoMs;
  /** The host's latest report. */
  readonly status: WorkloadStatus;
  /** When that report arrived. */
  readonly reportedMs: MonoMs;
  /** When the workload became unhealthy, or null if it is healthy. A new workload counts as unhealthy. */
  readonly unhealthySinceMs: MonoMs | null;
  /**
   * The last count of in-flight requests while the workload ran, or null if only connections were counted, or nothing.
   * It is kept because a stopping workload reports no usable count.
   */
  readonly lastInFlight: number | null;
  /** True once the node has told the host to start the workload. */
  readonly started: boolean;
  /** True once the node has told the host to stop it. */
  readonly stopRequested: boolean;
}

/** The fields of a workload that has not started yet, or that has ended and may start again. */
export const NOT_STARTED = {
  status: { health: 'starting', inFlight: null },
  lastInFlight: null,
  started: false,
  stopRequested: false,
} as const;

export function initialWorkloadState({ port, health, kind }: WorkloadSpec, nowMs: MonoMs): WorkloadState {
  return {
    ...NOT_STARTED,
    port,
    hasHealthCheck: health !== null,
    isRestartable: kind !== 'tasks',
    startedMs: nowMs,
    unhealthySinceMs: nowMs,
    reportedMs: nowMs,
  };
}

/** True if the workload has been started, and has neither ended nor been told to stop. */
export const isRunning = ({ started, stopRequested, status }: WorkloadState): boolean =>
  started && !stopRequested && status.health !== 'stopped';

/** One registration of this node in a target group: see targets.ts. */
export interface Target {
  /** The target group's ARN. */
  readonly arn: string;
  readonly port: number;
  /** The name of the workload that listens on the port. */
  readonly workload: string;
  /**
   * It starts as `unknown`, because an earlier agent process may have registered the node. It also becomes `unknown`
   * with each call, until a response confirms the result.
   */
  state: 'unknown' | 'registered' | 'removed';
  /** When the next call to register or deregister may be sent. */
  dueMs: MonoMs;
  /** The number of such calls that have failed in a row. */
  retries: number;
  /** Why the last of them failed. It is null after a success. */
  lastError: CloudError | null;
  /** When a draining node can rely on a peer to take this target's requests, or `NEVER` while no peer serves them. */
  handOverMs: MonoMs;
  /** When the service has its full size without this target, or `NEVER` while the node's replacement does not serve. */
  replacedMs: MonoMs;
  /** The load balancer's latest verdict, or null if there is none: see target-health.ts. */
  health: TargetHealth | null;
  /** When the node may next ask for that verdict. */
  healthDueMs: MonoMs;
  /** True once the target has passed the load balancer's health check. */
  wasHealthy: boolean;
  /** True if its workload has passed no such check within the boot timeout, although its version has worked elsewhere. */
  isOverdue: boolean;
}
