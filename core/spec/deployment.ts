/** How a new version replaces the nodes, and what it must pass afterwards: see release/rollout.ts. */
import { HOUR_MS } from '../units.js';
import { type Field, optional, type ReadBy, type Readers } from './field.js';

/** One call of DescribeAlarms takes this many names. */
export const MAX_ALARMS = 100;

export const alarmName = (field: Field): string => field.text(/^[\s\S]{1,255}$/, 'the name of a CloudWatch alarm');

export const DEPLOYMENT = {
  /** How long a version must serve on all nodes before its rollout is complete. Absent: 0. */
  bakeTimeMs: optional((field) => field.integer(0, 24 * HOUR_MS)),
  /** The names of the CloudWatch alarms that fail a rollout. Absent: none. */
  alarms: optional((field): readonly string[] => field.list(0, MAX_ALARMS).map(alarmName)),
  /** The share of the nodes that may be replaced at once. Absent: one node. */
  maxSurgePercent: optional((field) => field.integer(1, 100)),
} satisfies Readers;

export interface DeploymentSpec extends ReadBy<typeof DEPLOYMENT> {}

export const isWatched = ({ deployment }: { readonly deployment?: DeploymentSpec | undefined }): boolean =>
  deployment !== undefined && (deployment.bakeTimeMs !== undefined || (deployment.alarms?.length ?? 0) > 0);
