/** Summarizes the results of a function's actions for its metrics, and decides whether its event must be retried. */
import { type CloudError, type CloudErrorKind, isPendingVerification } from '../cloud/calls.ts';
import type { MetricName } from '../metrics.ts';
import type { ActionResults } from './carry-out.ts';

export interface Assessment {
  /** Whether at least one action succeeded. */
  readonly acted: boolean;
  /** The number of `fill` actions that ended with a node. */
  readonly launched: number;
  /** The number of `fill` actions that ended without one. */
  readonly unfilled: number;
  /**
   * The error for which SQS should deliver the event again, or null. A temporary error then gets another chance, and a
   * permanent one ends up in the dead-letter queue, where an operator sees it.
   */
  readonly retryError: CloudError | null;
  readonly errorCounts: Readonly<Record<ErrorClass, number>>;
}

/** The metric that counts failed AWS calls, for each class of error. */
export const ERROR_METRICS = {
  capacity: 'InsufficientCapacity',
  quota: 'QuotaExceeded',
  throttle: 'Throttled',
  configuration: 'ConfigurationError',
  other: 'OtherError',
} as const satisfies Readonly<Record<string, MetricName<'Sum'>>>;

export type ErrorClass = keyof typeof ERROR_METRICS;
export const ERROR_CLASSES = Object.keys(ERROR_METRICS) as readonly ErrorClass[];

export const classifyError = (kind: CloudErrorKind): ErrorClass =>
  ERROR_CLASSES.find((errorClass) => errorClass === kind) ?? 'other';

const OUT_OF_TIME: CloudError = { kind: 'unknown', code: 'OutOfTime', message: 'The slot was not filled in time.' };

export function assess({ successes, failures, filled }: ActionResults): Assessment {
  const errorCounts = { capacity: 0, quota: 0, throttle: 0, configuration: 0, other: 0 };
  let retryError: CloudError | null = null;
  for (const { op, error } of failures) {
    errorCounts[classifyError(error.kind)]++;
    // A node that stays registered loses requests. All other failed calls can wait for the reconciler.
    if (op === 'deregisterTarget') retryError ??= error;
  }
  const unfilled = filled.filter(({ instanceId }) => instanceId === null);
  for (const { error, optional } of unfilled) {
    if (error !== null) errorCounts[classifyError(error.kind)]++;
    // The reconciler keeps trying until a shortage or a verification ends, so retrying the event would add nothing.
    const isShortage =
      error !== null && (error.kind === 'capacity' || error.kind === 'quota' || isPendingVerification(error));
    if (!optional && !isShortage) retryError ??= error ?? OUT_OF_TIME;
  }
  const launched = filled.length - unfilled.length;
  return { acted: successes + launched > 0, launched, unfilled: unfilled.length, retryError, errorCounts };
}
