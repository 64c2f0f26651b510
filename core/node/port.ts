/**
 * The interface between a node's decisions (`stepNode` in node.ts) and their host, which is the agent process or a
 * fault schedule. The host sends events, and carries out the effects that each step returns.
 */

import type { NodeCall, Outcome } from '../cloud/calls.ts';
import type { GossipEffect, GossipEvent } from '../gossip/gossip.ts';
import type { WorkloadHealth } from '../gossip/member.ts';
import type { Signal } from '../interruption/signals.ts';
import type { LogFields, LogLevel } from '../log.ts';
import type { Pins } from '../release/proven-version.ts';
import type { OpenTasks } from '../scaling/demand.ts';
import type { OnDemandWish } from '../spec/on-demand.ts';
import type { IndexOutage } from '../tasks/worker/port.ts';

export type NodeEvent =
  /** A `tick` says that `nextDeadlineMs` has passed. The other gossip events come from the network. */
  | Exclude<GossipEvent, { readonly type: 'join' | 'meta' | 'leave' }>
  /** One poll of the instance metadata service. A `status` of 0 means that it did not respond. */
  | { readonly type: 'imds'; readonly signal: Signal; readonly status: number; readonly body: string }
  /** The result of the `call` effect with the same ID. */
  | { readonly type: 'outcome'; readonly id: number; readonly outcome: Outcome }
  /** Sent whenever the health changes, and otherwise about once per second, or every 250 ms during a drain. */
  | { readonly type: 'workload'; readonly name: string; readonly status: WorkloadStatus }
  /** A disk has become full, which a path on it names, or none is full any longer. */
  | { readonly type: 'disk'; readonly fullDisk: string | null }
  /** The response to `read-output`. */
  | { readonly type: 'output'; readonly name: string; readonly text: string }
  /** What peers should know about this node's memory and tasks. The host can send it at any rate. */
  | ({ readonly type: 'publish' } & Publication)
  /** Measurements for scaling with the load. */
  | ({ readonly type: 'usage' } & MeasuredUsage)
  /** The host must stop, because of a signal or because the agent crashed too often. */
  | { readonly type: 'stop'; readonly reason: 'signal' | 'crash-loop' };

export interface Publication {
  readonly freeMemoryMiB: number;
  readonly freeGpuMemoryMiB: number;
  /** The digests of the task data in this node's cache. The node publishes the first valid ones that fit. */
  readonly cachedData: readonly string[];
  /** The time of the newest known task, in seconds since 1970. The name matches the task worker's `publish` effect. */
  readonly work: number;
  /** How many waiting tasks want On-Demand capacity for their deadlines. */
  readonly urgentTasks?: number | undefined;
  readonly onDemandWish?: OnDemandWish | null;
  /** True if the task worker's requests to S3 keep failing. It defaults to false. */
  readonly lacksS3?: boolean;
  /** The running tasks, for the safety check. Without them, it uses their number and assumes equal sizes. */
  readonly tasks?: readonly RunningTask[];
  /** The number of running tasks that cannot move (tasks/queue/nodes/movable.ts). It defaults to 0. */
  readonly immovableTasks?: number;
  /** The keys of those tasks, from which drain/long-tasks.ts learns how long each one runs. */
  readonly immovableKeys?: readonly string[];
  /** The number of tasks whose inputs a successor has yet to fetch (tasks/worker/drain/prepare-sender.ts). It defaults to 0. */
  readonly unpreparedTasks?: number;
  /** Present while the successor cannot download the packages of a task. */
  readonly indexOutage?: IndexOutage | undefined;
}

/** The host's measurements of the load. A value is null if it is unknown. */
export interface MeasuredUsage {
  readonly cpuPercent: number | null;
  readonly gpuPercent: number | null;
  readonly openTasks: OpenTasks | null;
  /** The number of messages in the SQS queue. Only the node that decides on the size knows it. */
  readonly messages?: number | null;
}

/** A task that runs on this node, with the memory that it has reserved. */
export interface RunningTask {
  readonly task: string;
  readonly memoryMiB: number;
  readonly gpuMemoryMiB: number;
}

export interface WorkloadStatus {
  /** It is `stopped` only if no process of the workload is left. */
  readonly health: WorkloadHealth;
  /** The number of requests in flight, or null if it is unknown. */
  readonly inFlight: number | null;
  /** True if `inFlight` is the number of open connections, which may be idle. */
  readonly countsConnections?: boolean;
  /** It is absent or null if the workload does not report its requests. */
  readonly requestsPerSecond?: number | null;
  /** How many times in a row the program has exited soon after its start. It defaults to 0. */
  readonly exits?: number;
  /** How the program last ended, such as `the process exited with code 1`, while `exits` is above 0. */
  readonly lastExit?: string;
  /** The last health check, such as `GET /health on port 80: status 500`, if several in a row have failed. */
  readonly failedCheck?: string;
  /** The recent figures of an answer relay (relay/recent.ts), or the context length of vLLM (engine/context.ts). */
  readonly answers?: string;
  /** The images and the model that the workload's containers run, as far as they are known. */
  readonly pins?: Pins;
}

export type NodeEffect =
  | Exclude<GossipEffect, { readonly type: 'member' }>
  /** The host must respond with an `outcome` event of the same ID within `timeoutMs`. */
  | { readonly type: 'call'; readonly id: number; readonly call: NodeCall; readonly timeoutMs: number }
  | { readonly type: 'start-workload'; readonly name: string }
  /** Send SIGTERM now, and SIGKILL after `timeoutMs`. A `workload` event with `stopped` must follow. */
  | { readonly type: 'stop-workload'; readonly name: string; readonly timeoutMs: number }
  /** Stop the program in the same way and start it again. The workload is `unhealthy` until the new one is healthy. */
  | { readonly type: 'restart-workload'; readonly name: string; readonly timeoutMs: number }
  /** Send the end of the workload's log in an `output` event. */
  | { readonly type: 'read-output'; readonly name: string }
  /** Upload the host's recent log to this key, if possible. */
  | { readonly type: 'save-log'; readonly bucket: string; readonly key: string }
  | { readonly type: 'log'; readonly level: LogLevel; readonly code: string; readonly fields: LogFields }
  /**
   * The node is done, so the host closes its sockets and exits. If `powersOff` is true, the node could not terminate
   * its instance through EC2, and the machine must power off. The launch template turns that into a termination.
   */
  | { readonly type: 'exit'; readonly powersOff: boolean };

/** The S3 key for a workload's last output on a terminated node. The agent's own log is `final-logs/<instance>.log`. */
export const workloadLogKey = (instanceId: string, workload: string): string =>
  `final-logs/workloads/${instanceId}/${workload}.log`;

/** systemd powers the machine off after this exit code. It is also in the agent's unit, in lib/node/user-data.ts. */
export const POWER_OFF_EXIT_CODE = 77;
