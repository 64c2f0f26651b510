/** How a new version replaces the nodes, and what it must pass afterwards: see release/rollout.ts. */
import { HOUR_MS } from '../units.ts';
import { type Field, optional, type ReadBy, type Readers } from './field.ts';

/** One call of DescribeAlarms takes this many names. */
export const MAX_ALARMS = 100;

export const alarmName = (field: Field): string => field.text(/^[\s\S]{1,255}$/, 'the name of a CloudWatch alarm');

const alarmNames = (field: Field): readonly string[] => field.list(0, MAX_ALARMS).map(alarmName);

export const DEPLOYMENT = {
  /** How long a version must serve on all nodes before its rollout is complete. Absent: 0. */
  bakeTimeMs: optional((field) => field.integer(0, 24 * HOUR_MS)),
  /** True if the app has not asked for the bake time. A first version then needs none, and a deployment waits less patiently. */
  isBakeTimeDefault: optional((field) => field.boolean(false)),
  /** The names of the CloudWatch alarms that the app has asked for. They fail a rollout. Absent: none. */
  alarms: optional(alarmNames),
  /**
   * The construct's alarms on server errors. Only their metrics count, and not their states: see release/server-errors.ts.
   * Those that `alarms` lacks are defaults, which need not be readable.
   */
  errorAlarms: optional(alarmNames),
  /** The workloads behind a load balancer that is not the cluster's own. The nodes look up the metrics of their target groups. */
  sharedBalancers: optional((field) => field.list(0, 100).map((one) => one.text(/^.+$/, 'the name of a workload'))),
  /** True if server errors are counted, but fail nothing. */
  ignoresErrors: optional((field) => field.boolean(false)),
  /** The share of the nodes that may be replaced at once. Absent: one node. */
  maxSurgePercent: optional((field) => field.integer(1, 100)),
  /** True if a healthy node makes room for its replacement when the quota is full: see node/release/room.ts. */
  replacesInPlace: optional((field) => field.boolean(false)),
} satisfies Readers;

export interface DeploymentSpec extends ReadBy<typeof DEPLOYMENT> {}

interface Deployed {
  readonly deployment?: DeploymentSpec | undefined;
}

/** Returns the names of the alarms whose states can fail a rollout. */
export const alarmsOf = ({ deployment }: Deployed): readonly string[] =>
  (deployment?.alarms ?? []).filter((name) => !deployment?.errorAlarms?.includes(name));

export const countsErrors = ({ deployment }: Deployed): boolean =>
  deployment?.errorAlarms !== undefined || deployment?.sharedBalancers !== undefined;

/** True if too many server errors fail a version. */
export const rejectsErrors = (spec: Deployed): boolean => countsErrors(spec) && !spec.deployment?.ignoresErrors;

/** True if the app has asked for the alarm on server errors, so that a bake time only ends once their counts can be read. */
export const requiresErrorCounts = (spec: Deployed): boolean =>
  rejectsErrors(spec) && alarmsOf(spec).length < (spec.deployment?.alarms?.length ?? 0);

/** True if a bake time only advances while the alarms can be read. */
export const requiresAlarms = ({ deployment }: Deployed): boolean => (deployment?.alarms?.length ?? 0) > 0;

export const isWatched = (spec: Deployed): boolean => spec.deployment?.bakeTimeMs !== undefined || requiresAlarms(spec);
