import { Duration } from 'aws-cdk-lib';
import type { Workload } from './workload.ts';

/**
 * The response to a rebalance recommendation. AWS sends it when the risk of an interruption is higher, often without an
 * interruption afterwards.
 */
export class RebalancePolicy {
  /** Do nothing. */
  public static readonly IGNORE = new RebalancePolicy('ignore');
  /** Launch a standby node. Terminate it if no interruption follows. */
  public static readonly STANDBY = new RebalancePolicy('standby');
  /** Replace the node, as after an interruption notice. */
  public static readonly REPLACE = new RebalancePolicy('replace');

  /** Name of the policy in the spec. */
  public readonly name: string;
  /** @internal */
  public readonly _inSpec: 'ignore' | 'standby' | 'replace';

  private constructor(name: 'ignore' | 'standby' | 'replace') {
    this.name = name;
    this._inSpec = name;
  }
}

/** Timeouts and policies for interruptions, failures, and drains. */
export interface FailoverOptions {
  /**
   * The response to a rebalance recommendation.
   *
   * @default RebalancePolicy.STANDBY
   */
  readonly rebalance?: RebalancePolicy;
  /**
   * Time limit for a drain without an interruption notice, such as in a rolling update. After a notice, the time of the
   * interruption is the limit. Raise it if requests take longer.
   *
   * @default - 2 minutes; 10 minutes with `longRequests`, except for a sick node, a rejected version, and a deletion
   */
  readonly drainTime?: Duration;
  /**
   * How long a scale-in or a rolling update waits for the tasks of a node that have not shown that they can save,
   * and could start from the beginning on another node. Meanwhile, the node takes no new tasks. At most 24 hours.
   * With `Scaling.queue` and either several sizes of instance types or `capacity.totalVCpuMax`, a scale-in waits
   * without a limit. It also limits how long a planned move waits for a package index that is down.
   *
   * @default Duration.hours(12)
   */
  readonly taskWaitTime?: Duration;
  /**
   * Minimum time that a node continues to serve after its deregistration, because load balancers still send requests
   * for some seconds. Raise it if requests fail during drains. Lower it to drain faster.
   *
   * @default Duration.seconds(25)
   */
  readonly keepServing?: Duration;
  /**
   * Time that a new node has to join the cluster and become healthy. The time starts again whenever the node reports
   * progress, such as a download of images and files. When the time is over, Synkti replaces the node. Raise it if your
   * workload starts slowly, for example because it loads a model. A new version that is not healthy by then has failed.
   *
   * @default - the longest `startTimeout` of the workloads plus one minute, or 10 minutes without a `startTimeout`
   */
  readonly bootTimeout?: Duration;
  /**
   * Restart a workload that was healthy and has been unhealthy for 90 seconds, and replace its node if restarts do not
   * help. While most nodes are unhealthy, one is replaced at a time, and only by a node that has stayed healthy under
   * load. Turn it off to inspect a hung process.
   *
   * @default true
   */
  readonly repair?: boolean;
  /**
   * Interval of the reconciler's runs, and of voluntary replacements such as a return to Spot. It limits the delay if an
   * event is lost.
   * Use one to five whole minutes. One minute costs a few cents more per month.
   *
   * @default - 5 minutes; one minute if `capacity.min` is 0 and `scaling` is `Scaling.sqs`, or if only a schedule
   * starts the cluster
   */
  readonly reconcileInterval?: Duration;
}

/** Adds the boot timeout that the workloads need, if the app sets none. */
export function withStartTimeouts(options: FailoverOptions, workloads: readonly Workload[]): FailoverOptions {
  const needed = workloads.flatMap(({ _options: { startTimeout } }) => startTimeout?.toMilliseconds() ?? []);
  if (options.bootTimeout !== undefined || needed.length === 0) return options;
  // The extra minute lets the workload reach its own timeout and report the cause before its node is replaced.
  return { ...options, bootTimeout: Duration.millis(Math.max(...needed)).plus(Duration.minutes(1)) };
}

const DRAIN_TIME = Duration.minutes(2);
/** With `longRequests`, this is the default for how long a request may be silent, and for how long a planned drain waits. */
export const LONG_REQUEST_TIME = Duration.minutes(10);

/** @returns `hurried` is for the drains that need not wait for long requests, and is undefined if it equals `planned` */
export function drainTimes(
  { drainTime }: FailoverOptions,
  workloads: readonly Workload[],
): { readonly planned: Duration; readonly hurried?: Duration } {
  const isLong = workloads.some(({ _options }) => _options.longRequests === true);
  if (drainTime !== undefined || !isLong) return { planned: drainTime ?? DRAIN_TIME };
  return { planned: LONG_REQUEST_TIME, hurried: DRAIN_TIME };
}

const RECONCILE_INTERVAL = Duration.minutes(5);

/** EventBridge requires whole minutes, and the metrics have periods of five minutes. */
export function isReconcileInterval(period: Duration): boolean {
  const minutes = period.toMinutes({ integral: false });
  return Number.isInteger(minutes) && minutes >= 1 && minutes <= 5;
}

/** Replaces an invalid interval with the default. Validation reports the error. */
export const reconcileInterval = ({ reconcileInterval: given = RECONCILE_INTERVAL }: FailoverOptions): Duration =>
  isReconcileInterval(given) ? given : RECONCILE_INTERVAL;
