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
  /** The construct's alarms on server errors. Those that `alarms` lacks are defaults, which need not be readable. */
  errorAlarms: optional(alarmNames),
  /** The share of the nodes that may be replaced at once. Absent: one node. */
  maxSurgePercent: optional((field) => field.integer(1, 100)),
  /** True if a healthy node makes room for its replacement when the quota is full: see node/release/room.ts. */
  replacesInPlace: optional((field) => field.boolean(false)),
} satisfies Readers;

export interface DeploymentSpec extends ReadBy<typeof DEPLOYMENT> {}

interface Deployed {
  readonly deployment?: DeploymentSpec | undefined;
}

/** Returns the names of all alarms that can fail a rollout. */
export const alarmsOf = ({ deployment }: Deployed): readonly string[] => [
  ...new Set([...(deployment?.alarms ?? []), ...(deployment?.errorAlarms ?? [])]),
];

/** True if a bake time only advances while the alarms can be read. */
export const requiresAlarms = ({ deployment }: Deployed): boolean => (deployment?.alarms?.length ?? 0) > 0;

export const isWatched = (spec: Deployed): boolean => spec.deployment?.bakeTimeMs !== undefined || requiresAlarms(spec);
