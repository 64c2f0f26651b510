/**
 * Decides the state of an alarm from its latest data points.
 *
 * @see https://docs.aws.amazon.com/AmazonCloudWatch/latest/monitoring/alarms-and-missing-data.html
 */

export const ALARM_STATES = ['OK', 'ALARM', 'INSUFFICIENT_DATA'] as const;
export type AlarmState = (typeof ALARM_STATES)[number];

/** CloudWatch looks this many periods further back to replace missing points. AWS gives the number only in examples. */
export const EXTRA_PERIODS = 2;

export interface Rule {
  readonly EvaluationPeriods: number;
  readonly DatapointsToAlarm?: number | undefined;
  readonly TreatMissingData?: string | undefined;
}

/**
 * Returns null if the alarm keeps its state.
 *
 * @param breaches for each period, the newest first: whether its value breaches the threshold, or null if it has none
 */
export function stateOf(breaches: readonly (boolean | null)[], rule: Rule): AlarmState | null {
  const { EvaluationPeriods: periods, DatapointsToAlarm: needed = periods, TreatMissingData = 'missing' } = rule;
  const known = breaches.filter((breach) => breach !== null).slice(0, periods);
  const filled = TreatMissingData === 'breaching' ? periods - known.length : 0;
  if (known.filter(Boolean).length + filled >= needed) return 'ALARM';
  if (known.includes(false) || TreatMissingData === 'breaching' || TreatMissingData === 'notBreaching') return 'OK';
  if (TreatMissingData === 'ignore') return null;
  // Too few points exist, and all of them breach. That is enough once the oldest of them is old enough.
  return breaches.slice(0, periods).lastIndexOf(true) + 1 >= needed ? 'ALARM' : 'INSUFFICIENT_DATA';
}
