import type { MetricName } from '@synkti/core/metrics';
import { aws_cloudwatch as cloudwatch, Duration, aws_elasticloadbalancingv2 as elbv2 } from 'aws-cdk-lib';
import type { Fallback } from '../fallback/fallback.ts';

/** Metrics of the load balancer. */
export class ClusterMetrics {
  readonly #targets: elbv2.ApplicationTargetGroup;

  constructor(targets: elbv2.ApplicationTargetGroup) {
    this.#targets = targets;
  }

  healthyNodes(options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return this.#targets.metrics.healthyHostCount({ statistic: 'Minimum', period: Duration.minutes(1), ...options });
  }

  requests(options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return this.#targets.metrics.requestCount({ statistic: 'Sum', period: Duration.minutes(1), ...options });
  }

  responseTime(options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return this.#targets.metrics.targetResponseTime({ statistic: 'p99', period: Duration.minutes(1), ...options });
  }

  /** Number of responses that the load balancer generated itself (502, 503, 504) because no node responded. */
  balancerErrors(options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return this.#balancerCount('HTTPCode_ELB_5XX_Count', options);
  }

  #balancerCount(metricName: string, options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return new cloudwatch.Metric({
      namespace: 'AWS/ApplicationELB',
      metricName,
      dimensionsMap: { LoadBalancer: this.#targets.firstLoadBalancerFullName },
      statistic: 'Sum',
      period: Duration.minutes(1),
      ...options,
    });
  }

  /** Percentage of the targets' responses with a 5xx status. It is 0 in a minute with fewer requests than the minimum. */
  serverErrors(minRequests: number): cloudwatch.MathExpression {
    const period = Duration.minutes(1);
    return new cloudwatch.MathExpression({
      label: '5xx responses of the targets, %',
      expression: `IF(requests >= ${minRequests}, 100 * FILL(errors, 0) / requests, 0)`,
      usingMetrics: {
        errors: this.#targets.metrics.httpCodeTarget(elbv2.HttpCodeTarget.TARGET_5XX_COUNT, {
          statistic: 'Sum',
          period,
        }),
        requests: this.requests(),
      },
      period,
    });
  }

  /** The same for requests whose target closed the connection (502) or stayed silent (504). CloudWatch counts these per load balancer. */
  unansweredRequests(minRequests: number): cloudwatch.MathExpression {
    return new cloudwatch.MathExpression({
      label: 'Requests without a response of their target, %',
      expression: `IF(requests >= ${minRequests}, 100 * (FILL(closed, 0) + FILL(silent, 0)) / requests, 0)`,
      usingMetrics: {
        closed: this.#balancerCount('HTTPCode_ELB_502_Count'),
        silent: this.#balancerCount('HTTPCode_ELB_504_Count'),
        requests: this.#balancerCount('RequestCount'),
      },
      period: Duration.minutes(1),
    });
  }

  /** Percentage of 5xx responses, from nodes and from the load balancer. */
  failedRequests(options: cloudwatch.MathExpressionOptions = {}): cloudwatch.MathExpression {
    const counted = { statistic: 'Sum', period: Duration.minutes(1) };
    return new cloudwatch.MathExpression({
      label: 'Failed requests, %',
      expression: '100 * (FILL(nodes, 0) + FILL(balancer, 0)) / (FILL(requests, 0) + FILL(balancer, 0))',
      usingMetrics: {
        nodes: this.#targets.metrics.httpCodeTarget(elbv2.HttpCodeTarget.TARGET_5XX_COUNT, counted),
        balancer: this.balancerErrors(),
        requests: this.requests(),
      },
      period: Duration.minutes(1),
      ...options,
    });
  }
}

/** agent/relay/error-metrics.ts writes here. With a namespace of its own, a relay cannot forge the functions' metrics. */
export const RELAY_NAMESPACE = 'Synkti/Relay';

/** Percentage of 5xx responses among the requests that relays send directly to the nodes of this cluster. */
export function relayedErrors(cluster: string, minRequests: number): cloudwatch.MathExpression {
  const period = Duration.minutes(1);
  const sum = (metricName: string): cloudwatch.Metric =>
    new cloudwatch.Metric({
      namespace: RELAY_NAMESPACE,
      metricName,
      dimensionsMap: { cluster },
      statistic: 'Sum',
      period,
    });
  return new cloudwatch.MathExpression({
    label: '5xx responses to the relays, %',
    expression: `IF(requests >= ${minRequests}, 100 * errors / requests, 0)`,
    usingMetrics: { errors: sum('EngineErrors'), requests: sum('EngineRequests') },
    period,
  });
}

/** Namespace of the functions' metrics. docs/events.md lists them. */
const NAMESPACE = 'Synkti';
/** All functions use the same dimension. */
const SERVICE = 'synkti';
/** Default interval of the reconciler. */
const PERIOD = Duration.minutes(5);

/** Metrics of the fallback functions. */
export class FallbackMetrics {
  readonly #cluster: string;

  constructor(cluster: string) {
    this.#cluster = cluster;
  }

  emptySlots(options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return this.most('EmptySlots', options);
  }

  servingSlots(options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return this.least('ServingSlots', options);
  }

  actions(options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return this.sum('FallbackActions', options);
  }

  sum(metricName: MetricName<'Sum'>, options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return this.#metric(metricName, { statistic: 'Sum', ...options });
  }

  most(metricName: MetricName<'Maximum'>, options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return this.#metric(metricName, { statistic: 'Maximum', ...options });
  }

  least(metricName: MetricName<'Maximum'>, options: cloudwatch.MetricOptions = {}): cloudwatch.Metric {
    return this.#metric(metricName, { statistic: 'Minimum', ...options });
  }

  #metric(metricName: MetricName, options: cloudwatch.MetricOptions): cloudwatch.Metric {
    return new cloudwatch.Metric({
      namespace: NAMESPACE,
      metricName,
      dimensionsMap: { service: SERVICE, cluster: this.#cluster },
      period: PERIOD,
      ...options,
    });
  }
}

/** Inputs for alarms and the dashboard. */
export interface Watched {
  /** Undefined if it changes with the load. */
  readonly desired: number | undefined;
  /** The limits and targets of a cluster that scales with its load. */
  readonly scaling: string | undefined;
  /** Minimum number of nodes. */
  readonly least: number;
  /** How long a new node may take to serve. Undefined: the default of ten minutes. */
  readonly bootTimeout: Duration | undefined;
  /** Desired number of on-demand nodes. */
  readonly onDemandBase: number;
  /** True if `capacity.maxZoneSpotPercent` can add On-Demand nodes to those. */
  readonly hasZoneShare: boolean;
  readonly functions: Fallback;
  readonly fallback: FallbackMetrics;
  /** Undefined if no load balancer provides metrics. */
  readonly balancer: ClusterMetrics | undefined;
}
