import type { ScalingMetric, ScalingSpec, ScheduledMinimum } from '@synkti/core/spec/spec';
import { Duration, type aws_iam as iam, type aws_sqs as sqs } from 'aws-cdk-lib';
import type { Capacity } from './capacity.ts';
import type { FailoverOptions } from './failover.ts';
import { addPermissions, allow } from './policy.ts';
import { checkTypes, number, objectOf } from './validation/types.ts';
import { DEFAULT_TASKS_PER_NODE, type Workload } from './workload.ts';

/** Times between a change of the load and a change of the size. If targets differ, the longest times apply. */
export interface ScalingOptions {
  /**
   * Time that the load must be higher before the cluster grows. Raise it if short peaks add nodes.
   *
   * @default Duration.seconds(5)
   */
  readonly scaleOutCooldown?: Duration;
  /**
   * Time that the load must be lower before the cluster shrinks. Raise it if the load often returns. Lower it to save
   * money.
   *
   * @default Duration.minutes(5)
   */
  readonly scaleInCooldown?: Duration;
}

/** Options to scale with the task queue. */
export interface QueueScalingOptions {
  /**
   * Number of waiting and running tasks for each node.
   *
   * @default - `maxTasksPerNode` of `Workload.tasks`
   */
  readonly tasksPerNode?: number;
  /**
   * Time that a node must be unnecessary before it terminates.
   *
   * @default - 5 minutes; with several sizes and only tasks, 30 seconds to 20 minutes, depending on the node's price
   */
  readonly idleTimeout?: Duration;
}

/** Options to scale with an SQS queue. */
export interface SqsScalingOptions extends ScalingOptions {
  /**
   * Number of messages for each node, counting those that wait and those that are being processed. Divide the time that a
   * message may wait by the time that a node needs for one message.
   */
  readonly messagesPerNode: number;
}

/**
 * The load that each node should have. Synkti changes the number of nodes between `capacity.min` and `capacity.max` to
 * reach it (target tracking).
 *
 * @example
 * declare const vpc: ec2.IVpc;
 * new SynktiCluster(this, 'Web', {
 *   vpc,
 *   capacity: { min: 2, max: 20 },
 *   scaling: Scaling.concurrency(8),
 *   workload: Workload.container({ image: 'public.ecr.aws/nginx/nginx:1.29', port: 80 }),
 * });
 */
export class Scaling {
  /**
   * Number of requests per second for each node. The workload must report its requests at `inFlightPath`, as
   * `{"inFlight": 7, "requests": 1200}`, where `requests` is the total number since its start.
   */
  public static requestsPerNode(requestsPerSecond: number, options: ScalingOptions = {}): Scaling {
    return new Scaling('requests', requestsPerSecond, 'requestsPerNode', options);
  }

  /**
   * Number of requests in flight for each node. Without `inFlightPath`, it is the number of open connections to the
   * workload, and load balancers keep idle connections open for about a minute.
   */
  public static concurrency(requestsInFlight: number, options: ScalingOptions = {}): Scaling {
    return new Scaling('concurrency', requestsInFlight, 'concurrency', options);
  }

  /** CPU utilization of the nodes in percent. */
  public static cpu(percent: number, options: ScalingOptions = {}): Scaling {
    return new Scaling('cpu', percent, 'cpu', options);
  }

  /** GPU utilization of the nodes in percent. */
  public static gpu(percent: number, options: ScalingOptions = {}): Scaling {
    return new Scaling('gpu', percent, 'gpu', options);
  }

  /** Number of waiting and running tasks. With `capacity.min: 0`, a cluster without tasks has no nodes. */
  public static queue(options: QueueScalingOptions = {}): Scaling {
    checkTypes('Scaling.queue', options, objectOf({ tasksPerNode: number }));
    return new Scaling('tasks', options.tasksPerNode, 'queue', { scaleInCooldown: options.idleTimeout });
  }

  /**
   * Number of messages in an SQS queue, which can be in another Region. With `capacity.min: 0`, a cluster has no nodes while
   * the queue is empty. The workload needs its own permissions for the queue: see its `role`.
   */
  public static sqs(queue: sqs.IQueue, options: SqsScalingOptions): Scaling {
    // Apps can run without a check of their types.
    if (typeof queue?.queueUrl !== 'string') {
      throw new Error(
        'Scaling.sqs needs a queue as its first argument. Use new sqs.Queue(...) or sqs.Queue.fromQueueArn(...).',
      );
    }
    return new Scaling('sqs', options?.messagesPerNode, 'sqs', options ?? {}, queue);
  }

  /** @internal */
  public readonly _queue: sqs.IQueue | undefined;
  /** @internal */
  public readonly _metric: ScalingMetric;
  /** Undefined: as many tasks as a node can run.
   * @internal */
  public readonly _perNode: number | undefined;
  /** Name of the function that created it, for messages.
   * @internal */
  public readonly _name: string;
  /** @internal */
  public readonly _options: ScalingOptions;

  private constructor(
    metric: ScalingMetric,
    perNode: number | undefined,
    name: string,
    options: ScalingOptions,
    queue?: sqs.IQueue,
  ) {
    this._queue = queue;
    this._metric = metric;
    this._perNode = perNode;
    this._name = name;
    this._options = options;
  }
}

/** Lets the roles of these policies read the length of the target's SQS queue, but not its messages. */
export function allowQueueLength({ _queue: queue }: Scaling, policies: readonly iam.Policy[]): void {
  if (queue === undefined) return;
  for (const policy of policies) addPermissions(policy, allow(null, ['sqs:GetQueueAttributes'], [queue.queueArn]));
}

/** Only the reconciler starts a cluster without nodes for messages or a schedule, so it then runs every minute by default. */
export const failoverDefaults = (target: Scaling | undefined, { min, schedule }: Capacity): FailoverOptions =>
  min === 0 && (target?._queue !== undefined || (schedule.length > 0 && target?._metric !== 'tasks'))
    ? { reconcileInterval: Duration.minutes(1) }
    : {};

const DAYS: readonly string[] = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];

/** Returns the minutes since midnight, or NaN. */
export function minuteOf(time: string): number {
  const [, hours, minutes] = /^(\d\d):([0-5]\d)$/.exec(time) ?? [];
  const minute = Number(hours) * 60 + Number(minutes);
  return minute <= 1_440 ? minute : Number.NaN;
}

/** Returns the number of a day, where 0 is Sunday, or -1. */
export const dayOf = (day: string): number => DAYS.indexOf(day);

const perNodeOf = ({ _perNode }: Scaling, workloads: readonly Workload[]): number =>
  _perNode ?? workloads.find(({ _tasks }) => _tasks !== undefined)?._tasks?.maxTasksPerNode ?? DEFAULT_TASKS_PER_NODE;

/** For the dashboard. */
export function describeScaling(
  targets: readonly Scaling[],
  { min, max, totalVCpuMax }: Capacity,
  workloads: readonly Workload[],
): string {
  const limit = totalVCpuMax === undefined ? '' : `, with at most ${totalVCpuMax} vCPUs in total`;
  const perNode = targets.map((one) => `${one._name} ${perNodeOf(one, workloads)}`);
  return `From ${min} to ${max} nodes${limit}. Target per node: ${perNode.join(', ')}.`;
}

/** A field without a value has the default of the spec's parser. */
export type WrittenScaling = Pick<ScalingSpec, 'min' | 'max' | 'targets' | 'sqs' | 'totalVCpuMax'> & {
  readonly [K in 'scaleOutCooldownMs' | 'scaleInCooldownMs' | 'overprovision']?: number | undefined;
} & {
  readonly schedule?: readonly (Omit<ScheduledMinimum, 'days' | 'timeZone'> & {
    readonly days?: number[] | undefined;
    readonly timeZone?: string | undefined;
  })[];
};

/**
 * The stored list of targets cannot be empty, and does not hold the target for SQS. core/spec/spec.ts removes this.
 */
const PLACEHOLDER = { metric: 'gpu', perNode: 100, placeholder: true } as const;

/** Returns the field `scaling` of the spec, or undefined if the number of nodes is fixed. */
export function writtenScaling(
  targets: readonly Scaling[],
  capacity: Capacity,
  workloads: readonly Workload[],
): WrittenScaling | undefined {
  if (targets.length === 0) return undefined;
  const longest = (name: keyof ScalingOptions): number | undefined => {
    const given = targets.flatMap(({ _options }) => _options[name]?.toMilliseconds() ?? []);
    return given.length === 0 ? undefined : Math.max(...given);
  };
  const others = targets.filter(({ _queue }) => _queue === undefined);
  const ofSqs = targets.find(({ _queue }) => _queue !== undefined);
  return {
    min: capacity.min,
    max: capacity.max,
    ...(capacity.totalVCpuMax === undefined ? {} : { totalVCpuMax: capacity.totalVCpuMax }),
    targets:
      others.length === 0
        ? [PLACEHOLDER]
        : others.map((one) => ({ metric: one._metric, perNode: perNodeOf(one, workloads) })),
    ...(ofSqs?._queue === undefined
      ? {}
      : { sqs: { queueUrl: ofSqs._queue.queueUrl, perNode: perNodeOf(ofSqs, workloads) } }),
    scaleOutCooldownMs: longest('scaleOutCooldown'),
    scaleInCooldownMs: longest('scaleInCooldown'),
    overprovision: capacity.overprovision,
    schedule: capacity.schedule.map(({ min, start, end, days, timeZone }) => ({
      min,
      fromMinute: minuteOf(start),
      toMinute: minuteOf(end),
      days: days?.map(dayOf),
      timeZone,
    })),
  };
}
