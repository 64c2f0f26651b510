/** The part of the release record that follows a version after its proof: see rollout.ts. */
import { alarmName, MAX_ALARMS } from '../spec/deployment.ts';
import { type Field, optional, type ReadBy, type Readers } from '../spec/field.ts';
import { POOL } from '../spec/spec.ts';
import { type WallMs, wallMs } from '../time.ts';

/** Maximum length of a reason, a check, and a line of the log. */
export const MAX_LINE_LENGTH = 500;
export const MAX_FAILURES = 100;

/** Reads a field as any text, and cuts it to `MAX_LINE_LENGTH`. */
export const line = (field: Field): string => field.text(/^[\s\S]*$/, 'text').slice(0, MAX_LINE_LENGTH);
/** Reads a field as an identifier of up to 64 letters, digits, underscores, dots, and hyphens. */
export const name = (field: Field): string => field.text(/^[\w.-]{1,64}$/, 'a name');
/** Reads a field as the version number of a spec. */
export const specVersion = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);
/** Reads a field as milliseconds since the epoch. */
export const time = (field: Field): WallMs => wallMs(field.integer(0, 8_640_000_000_000_000));
export const alarms = (field: Field): readonly string[] => field.list(0, MAX_ALARMS).map(alarmName);

const FAILURE = {
  instanceId: name,
  zone: POOL.zone,
  workload: name,
  /** How often a workload of the node has failed after it had been healthy. */
  count: (field) => field.integer(0, 1_000),
  /** True if it has failed repeatedly, or has stayed unhealthy. */
  keepsFailing: (field) => field.boolean(false),
} satisfies Readers;

/** What a node with the new version has reported about its own workloads. */
export interface NodeFailure extends ReadBy<typeof FAILURE> {}

/** With `dropped`, the cluster scaled to zero before the version had baked. */
export type RolloutResult = 'baked' | 'failed' | 'dropped';

const ROLLOUT = {
  revision: name,
  /** The version of the spec that the last writer knew. A node with an older spec leaves the rollout alone. */
  specVersion,
  /** When the spec with this version was written. */
  startedMs: time,
  /** When the version ran again after its bake time was cut short. Absent: this is its first try. */
  resumedMs: optional(time),
  /** True if no earlier version was serving, so that there is nothing with which an alarm could compare this one. */
  isFirst: (field) => field.boolean(false),
  /** True if no node was healthy at the start. */
  isInOutage: optional((field) => field.boolean(false)),
  /** When a node first served with the version. Only a cluster that counts server errors notes it. */
  servedMs: optional(time),
  /** Since when the first batch serves, its part of the nodes, and when its metrics passed: see first-batch.ts. */
  firstBatch: optional((field) =>
    field.kept({ sinceMs: time, percent: (one) => one.integer(1, 99), passedMs: optional(time) }),
  ),
  /** Why the counts of server errors cannot be read. It is absent if they can. */
  countsError: optional(line),
  /** What the user should know about the server errors of a version that has baked. */
  note: optional(line),
  /** The alarms that do not stop the rollout: see alarms.ts. They include those of the next two lists. */
  ignoredAlarms: alarms,
  /** The alarms that began to fire soon after a start in an outage. */
  outageAlarms: optional(alarms),
  /** The alarms that count when the bake time ends. */
  deferredAlarms: optional(alarms),
  /** The ignored alarms that were firing when they were last read. */
  firingAlarms: optional(alarms),
  /** The alarms that have failed this rollout or an earlier one, each with a time at which it was firing for that. */
  failedBy: optional((list) => list.list(0, MAX_ALARMS).map((one) => one.kept({ name: alarmName, atMs: time }))),
  /** The last times in which nodes had a version that is rejected. The end is absent while such nodes are left. */
  rejectedRuns: optional((list) => list.list(0, 100).map((one) => one.kept({ fromMs: time, untilMs: optional(time) }))),
  /** The alarms that CloudWatch does not know. */
  missingAlarms: alarms,
  /** Why the alarms cannot be read. It is absent if they can. */
  alarmError: optional(line),
  failures: (field): readonly NodeFailure[] => field.list(0, MAX_FAILURES).map((one) => one.kept(FAILURE)),
  /** Since when the version has served on all nodes. Absent: it does not yet. */
  bakingSinceMs: optional(time),
  /** The last time of the bake time at which a node saw the version serve, and could read the alarms. */
  observedMs: optional(time),
  /** For how long no node could do so. The bake time ends that much later. */
  unobservedMs: optional((field) => field.integer(0, Number.MAX_SAFE_INTEGER)),
  /** The last of those times. */
  gaps: optional((list) => list.list(0, 100).map((one) => one.kept({ fromMs: time, untilMs: time }))),
  /** How the rollout has ended. It is absent until then. */
  result: optional((field) => field.word<RolloutResult>()),
  endedMs: optional(time),
  /** Why the rollout has failed. */
  reason: optional(line),
  /** The alarm that has failed it, or the name of the metrics whose server errors have. */
  alarm: optional(alarmName),
  /** True once the spec has had another version, so that the same revision would get a new rollout. */
  isPast: optional((field) => field.boolean(false)),
} satisfies Readers;

export interface Rollout extends ReadBy<typeof ROLLOUT> {}

export const readRollout = (field: Field): Rollout => field.kept(ROLLOUT);
