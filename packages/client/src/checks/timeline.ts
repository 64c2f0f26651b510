import type { SlotLaunch } from '@synkti/core/cloud/slot-generation';
import type { DrainSteps } from '@synkti/core/drain/steps';
import type { SizeRecord } from '@synkti/core/scaling/size';
import type { LaunchSpec } from '@synkti/core/spec/spec';

/** The recorded events of a rehearsal or a drill. The report depends only on them. All times are wall-clock ms. */
export interface Timeline {
  readonly desired: number;
  /** Numbers below the highest slot that have no slot. Absent: none. */
  readonly removedSlots?: readonly number[];
  /** The size records of a cluster that scales with its load, in order. */
  readonly sizes?: readonly SizeRecord[];
  /** The zones that an operator has avoided at some time. Absent: none. */
  readonly avoidedZones?: readonly string[];
  /** The pools and the maximum age of nodes in each spec that was deployed. Absent: unknown. */
  readonly launches?: readonly Pick<LaunchSpec, 'pools' | 'maxNodeAgeMs' | 'maxZoneSpotPercent'>[];
  /** When the scenario started. Displayed times are relative to it. */
  readonly startedMs: number;
  readonly endedMs: number;
  readonly events: readonly TimelineEvent[];
  /** Null: no requests were recorded. */
  readonly traffic: Traffic | null;
  /** True if the nodes are in a target group, even if no requests were recorded. */
  readonly hasTargets?: boolean;
  readonly limits: Limits;
  /** Resources that remain after the shutdown. Null: the cluster still runs. */
  readonly leftovers: Leftovers | null;
  /** The scenario deleted the stack, so some incidents have no end. */
  readonly cutShort?: boolean;
  /** EventBridge lost events on purpose. */
  readonly eventsLost?: boolean;
  /** The events come from reads of an AWS account, which show no calls of nodes and not the exact time of a notice. */
  readonly fromReads?: boolean;
}

export interface NodeInfo {
  readonly instanceId: string;
  /** Null: the instance has no slot of the cluster. */
  readonly slotLaunch: SlotLaunch | null;
  readonly zone: string;
  /** Absent: unknown. */
  readonly subnetId?: string;
  readonly instanceType: string;
  readonly capacityType: 'spot' | 'on-demand';
  /** Requested version of the launch template. Absent: unknown. */
  readonly templateVersion?: number;
  /** The digest of the workloads that the node runs, or absent if it is unknown. */
  readonly workloadsDigest?: string;
}

/** A call that the policies of the template do not allow. */
export interface DeniedCall {
  readonly role: string;
  readonly action: string;
  readonly resource: string;
  /** The missing policy statement as JSON. */
  readonly needed: string;
  readonly why: string;
  readonly count: number;
}

export type StackChange = 'update' | 'scale' | 'delete';

/** `absent`: not registered, or no longer registered. */
export type TargetState = 'initial' | 'healthy' | 'unhealthy' | 'draining' | 'absent';

export type TimelineEvent = { readonly atMs: number } & (
  | { readonly type: 'launched'; readonly node: NodeInfo }
  | { readonly type: 'running'; readonly instanceId: string }
  /** EC2 reports shutting-down, stopping, or a later state. */
  | { readonly type: 'ending'; readonly instanceId: string }
  | { readonly type: 'ended'; readonly instanceId: string }
  /** EC2 sent an interruption notice. */
  | { readonly type: 'notice'; readonly instanceId: string; readonly deadlineMs: number }
  | { readonly type: 'rebalance'; readonly instanceId: string }
  /** The instance failed without a notice. */
  | { readonly type: 'died'; readonly instanceId: string }
  /** Nodes that only run tasks count as healthy when they request tasks. */
  | { readonly type: 'target'; readonly instanceId: string; readonly state: TargetState }
  /** An AWS call that changes something. `caller` is the node that made it, or null for all other callers. */
  | { readonly type: 'call'; readonly action: string; readonly caller: string | null; readonly ok: boolean }
  /** A node's drain report, from its final log or its local endpoint. */
  | { readonly type: 'drain-report'; readonly drainSteps: DrainSteps }
  /** The workload exited by itself. `logLine`: the line of its log that probably explains it, or ''. */
  | { readonly type: 'workload-exit'; readonly instanceId: string; readonly why: string; readonly logLine: string }
  /** The agent of the node hangs, but its workload runs. */
  | { readonly type: 'agent-dead'; readonly instanceId: string }
  /** An operator has drained or terminated the node, or has launched it as a replacement. */
  | { readonly type: 'operator'; readonly instanceId: string; readonly did: 'drain' | 'terminate' | 'launch' }
  /** A role lacks a permission. Recorded once for each role, action, and resource. */
  | { readonly type: 'denied'; readonly denial: DeniedCall }
  /** A change of the stack starts. */
  | { readonly type: 'change'; readonly what: StackChange; readonly desired: number }
  /** Launches in some pools start to fail, or can succeed again. */
  | { readonly type: 'shortage'; readonly capacityType: 'spot' | 'on-demand' | null; readonly over: boolean }
  /** The scenario performed an action, or skipped it because it had no effect. */
  | { readonly type: 'act'; readonly text: string; readonly isSkipped?: true }
);

export interface Traffic {
  readonly sent: number;
  readonly failed: number;
  /** Failed requests whose response had started, for example a stream. */
  readonly interrupted: number;
  /** Successful requests that took longer than `slowMs`. */
  readonly slow: number;
  readonly slowMs: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** The first failed requests, at most {@link MAX_FAILURES}. */
  readonly failures: readonly FailedRequest[];
  /** Requests per second, if slow responses prevented the requested rate. */
  readonly perSecond?: number;
  /** Responses with the same status from 400 to 499 as the first one. They do not count as failed. */
  readonly rejected?: { readonly status: number; readonly count: number };
}

export const MAX_FAILURES = 10_000;

export interface FailedRequest {
  readonly startedMs: number;
  readonly endedMs: number;
  /** `502`, `timeout`, `ECONNRESET`, ... */
  readonly reason: string;
}

export interface Limits {
  /** From the notice to the first action of the node. */
  readonly firstActMs: number;
  /** From a node failure to the request for a replacement. */
  readonly failureMs: number;
  /** From a node failure until the load balancer sends no more requests to the node. */
  readonly outageMs: number;
  /** How long two nodes may run in one slot. */
  readonly surplusMs: number;
  /** How long a load balancer still sends requests to a deregistered target. Absent: it stops immediately. */
  readonly lagMs?: number;
}

export interface Leftovers {
  readonly processes: number;
  readonly containers: number;
  readonly files: number;
  readonly ports: number;
}
