/** The metrics that load balancers and queues report to CloudWatch at the end of each minute. */
import type { TrafficMinute, TrafficSeries } from '../balancer/traffic.ts';
import type { Elbv2 } from '../elbv2/elbv2.ts';
import type { Queues } from '../sqs/queues.ts';
import { BALANCER_NAMESPACE, balancerName, COUNTERS, groupName } from './metrics.ts';
import type { MetricId, Samples } from './samples.ts';

const HOST_COUNTS = { HealthyHostCount: 'healthy', UnHealthyHostCount: 'unhealthy' } as const;
const MESSAGE_COUNTS = {
  ApproximateNumberOfMessagesVisible: 'visible',
  ApproximateNumberOfMessagesNotVisible: 'inFlight',
  ApproximateNumberOfMessagesDelayed: 'delayed',
} as const;

/** False for a metric that an AWS service would report, but the emulator does not. */
export function isEmulated({ Namespace, MetricName }: MetricId): boolean {
  if (Namespace === BALANCER_NAMESPACE) return Object.hasOwn({ ...COUNTERS, ...HOST_COUNTS }, MetricName);
  return Namespace === 'AWS/SQS' ? Object.hasOwn(MESSAGE_COUNTS, MetricName) : !Namespace.startsWith('AWS/');
}

export class ServiceMetrics {
  readonly #elb: Elbv2;
  readonly #queues: Queues;
  /** Load balancers count by the minute of the wall clock. This is what was already reported of each such minute. */
  readonly #reported = new WeakMap<TrafficMinute, Map<string, number>>();

  constructor(elb: Elbv2, queues: Queues) {
    this.#elb = elb;
    this.#queues = queues;
  }

  reportTo(samples: Samples): void {
    for (const series of this.#elb.traffic.all()) this.#reportTraffic(series, samples);
    for (const { name } of this.#queues.list()) {
      const counts = this.#queues.counts(name);
      const Dimensions = [{ Name: 'QueueName', Value: name }];
      for (const [MetricName, kind] of Object.entries(MESSAGE_COUNTS)) {
        samples.add({ Namespace: 'AWS/SQS', MetricName, Dimensions }, counts[kind]);
      }
    }
  }

  #reportTraffic({ balancerArn, groupArn, traffic }: TrafficSeries, samples: Samples): void {
    const Namespace = BALANCER_NAMESPACE;
    const ofBalancer = [{ Name: 'LoadBalancer', Value: balancerName(balancerArn) }];
    const ofGroup = [...ofBalancer, { Name: 'TargetGroup', Value: groupName(groupArn) }];
    let hasTraffic = false;
    for (const minute of traffic.minutes()) {
      const reported = this.#reported.get(minute) ?? new Map<string, number>();
      this.#reported.set(minute, reported);
      for (const [MetricName, { byGroup, count }] of Object.entries(COUNTERS)) {
        const added = count(minute) - (reported.get(MetricName) ?? 0);
        if (added === 0) continue;
        hasTraffic = true;
        reported.set(MetricName, count(minute));
        samples.add({ Namespace, MetricName, Dimensions: ofBalancer }, 1, added);
        if (byGroup) samples.add({ Namespace, MetricName, Dimensions: ofGroup }, 1, added);
      }
    }
    // AWS promises these metrics only while requests flow and targets are registered.
    const targets = this.#elb.targetGroups().find(({ arn }) => arn === groupArn)?.targets ?? [];
    if (!hasTraffic || targets.length === 0) return;
    for (const [MetricName, wanted] of Object.entries(HOST_COUNTS)) {
      const count = targets.filter(({ state }) => state === wanted).length;
      samples.add({ Namespace, MetricName, Dimensions: ofGroup }, count);
    }
  }
}
