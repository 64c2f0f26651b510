/**
 * The metrics of a cluster in CloudWatch. The fallback functions write them. Agents report some of them in the notation
 * of Prometheus. To add a metric, add it here, and count it in `lambda/`. scripts/tables.ts copies the comments into
 * docs/metrics.md.
 */

interface Metric {
  readonly unit: 'Count' | 'Milliseconds' | 'Seconds' | 'Percent' | 'None';
  /** How to combine the values of a period. A sum of states or durations has no meaning. */
  readonly statistic: 'Sum' | 'Maximum';
}

const EVENTS = { unit: 'Count', statistic: 'Sum' } as const;
const STATE = { unit: 'Count', statistic: 'Maximum' } as const;
const DURATION = { unit: 'Milliseconds', statistic: 'Maximum' } as const;
/** Each node contributes a value, so the average is that of the nodes. */
const OF_NODES = { unit: 'Percent', statistic: 'Maximum' } as const;

export const METRICS = {
  /** Invocations in which a function had to act. A start from zero does not count. */
  FallbackActions: EVENTS,
  /** Voluntary replacements, such as a return to Spot, that the reconciler started because no agent had. */
  StandIns: EVENTS,
  /** Invocations in which a function had nothing to do. */
  FallbackNotNeeded: EVENTS,
  /** Nodes that a function launched. */
  NodesLaunched: EVENTS,
  /** Nodes that a function terminated. */
  NodesTerminated: EVENTS,
  /** Messages that are not valid events. */
  InvalidMessages: EVENTS,
  /** Calls that failed for a lack of capacity. */
  InsufficientCapacity: EVENTS,
  /** Calls that failed because of a quota. */
  QuotaExceeded: EVENTS,
  /** Calls that AWS throttled. */
  Throttled: EVENTS,
  /** Calls that failed because of the configuration. */
  ConfigurationError: EVENTS,
  /** Calls that failed for another cause. */
  OtherError: EVENTS,
  /** Empty slots at each run of the reconciler. */
  EmptySlots: STATE,
  /** Serving slots at each run of the reconciler. A slot whose node is unhealthy does not serve. */
  ServingSlots: STATE,
  /** The number of slots, if the cluster [scales with its load](scaling.md). */
  DesiredSlots: STATE,
  /** The load in percent of the target, if the cluster scales with its load. */
  LoadPercent: { unit: 'None', statistic: 'Maximum' },
  /** On-Demand nodes at each run of the reconciler. */
  OnDemandNodes: STATE,
  /** Nodes beyond one per slot, such as standby nodes, booting replacements, and duplicates. */
  SurplusNodes: STATE,
  /** In a cluster with `maxZoneSpotPercent`, the surplus and On-Demand nodes that neither it nor `onDemandBase` explains. */
  ExcessNodes: STATE,
  /** Nodes that reach at most half of the serving nodes for 30 s or longer. */
  PartitionedNodes: STATE,
  /** Nodes to which EC2 denied a launch in the last 15 minutes. */
  NodeLaunchesDenied: STATE,
  /** Nodes with a workload that exits repeatedly. */
  CrashLoops: STATE,
  /** Unhealthy nodes that wait for a canary, because most nodes are unhealthy. */
  SharedFailures: STATE,
  /** Nodes whose rolling update has stopped, or whose rollback gets no node. It is at least 1 while the new version has failed. */
  StoppedUpdates: STATE,
  /** Workloads and sidecars whose image is not in its registry, or that have run another image or model than in their trial. */
  MissingImages: STATE,
  /** Slots whose last three nodes left before they served. */
  LaunchLoops: STATE,
  /** Responses of an [answer relay](llm.md#keep-answers-when-a-node-fails) in the last 15 minutes. */
  RelayedAnswers: STATE,
  /** Those of these responses that were interrupted. */
  InterruptedAnswers: STATE,
  /** Those that another node continued. */
  ContinuedAnswers: STATE,
  /** Those that no other node could continue. */
  RefusedContinuations: STATE,
  /** The longest time without text inside a response of the last 15 minutes. */
  AnswerSilence: DURATION,
  /** The share of the prompt tokens that vLLM had cached in the last 15 minutes, for a relay with [affinity](llm.md#route-a-conversation-to-the-same-node). */
  CacheHitPercent: { unit: 'None', statistic: 'Maximum' },
  /** The lease of the cluster expired, and its deletion started. */
  LeaseExpired: EVENTS,
  /** The current price of all Spot nodes, in USD. */
  SpotCostPerHour: { unit: 'None', statistic: 'Maximum' },
  /** Interruption notices for nodes of the cluster. */
  InterruptionNotices: EVENTS,
  /** Nodes that served and left no report. */
  NodeFailures: EVENTS,
  /** Nodes with requests or workloads that did not end in time. */
  DrainTimeouts: EVENTS,
  /** Requests in flight when a workload with `inFlightPath` stopped. Nodes that fail without notice do not count. */
  DroppedRequests: EVENTS,
  /** The time from the interruption notice until the node received it. */
  DetectionDelay: DURATION,
  /** The time from that receipt until all targets were deregistered. */
  DeregistrationTime: DURATION,
  /** The time from that receipt until EC2 launched the replacement. */
  ReplacementLaunchTime: DURATION,
  /** The time from that receipt until the workloads stopped. */
  DrainTime: DURATION,

  // Only a cluster with a dashboard has the following eight. docs/cost.md promises their price.
  /** Nodes with another version than the deployed one. If the deployed version has failed its trial, these are the good nodes. */
  OutdatedNodes: STATE,
  /** Each node's mean load over five minutes. Use the statistic `Maximum` for the busiest node, and `Average` for the cluster. */
  CpuPercent: OF_NODES,
  /** The same for the peak of each node's memory. Caches that the kernel can drop count as free. */
  MemoryPercent: OF_NODES,
  /** The same for the mean load of each node's GPUs. */
  GpuPercent: OF_NODES,
  /** Tasks that wait in the queue. Those that wait for other tasks, or for the limit of their array, don't count. */
  WaitingTasks: STATE,
  /** Tasks that are running. */
  RunningTasks: STATE,
  /** Tasks that have failed after their last retry. */
  FailedTasks: EVENTS,
  /** The time since the longest-waiting task was queued or lost its node. For a member of an array, it counts from the submission. */
  OldestTaskWait: { unit: 'Seconds', statistic: 'Maximum' },
} as const satisfies Readonly<Record<string, Metric>>;

/** The names of all metrics, or of those with one statistic. */
export type MetricName<S extends Metric['statistic'] = Metric['statistic']> = {
  [K in keyof typeof METRICS]: (typeof METRICS)[K]['statistic'] extends S ? K : never;
}[keyof typeof METRICS];

/** Data points by metric. Null stands for none. */
export type MetricValues = { readonly [M in MetricName]?: number | readonly number[] | null };

/** The name in Prometheus: `DrainTime` is `drain_time_milliseconds`, and `Throttled` is `throttled_total`. */
export function prometheusName(name: MetricName): string {
  const { unit, statistic } = METRICS[name];
  const suffix = unit === 'Milliseconds' ? '_milliseconds' : statistic === 'Sum' ? '_total' : '';
  return `${name.replaceAll(/\B[A-Z]/g, '_$&').toLowerCase()}${suffix}`;
}
