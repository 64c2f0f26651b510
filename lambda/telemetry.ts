/**
 * Logs and metrics for the Lambda functions. Metrics are written to the log in CloudWatch's embedded metric format
 * (EMF), so they need no API calls.
 */
import { Logger } from '@aws-lambda-powertools/logger';
import { Metrics } from '@aws-lambda-powertools/metrics';
import { type Assessment, ERROR_CLASSES, ERROR_METRICS } from '@synkti/core/fallback/outcome';
import type { TerminationMetrics } from '@synkti/core/fallback/termination-metrics';
import { METRICS, type MetricName, type MetricValues } from '@synkti/core/metrics';

export interface Telemetry {
  /** Writes a JSON log line. Users query the codes and the field names, so those must stay stable. */
  log(level: 'debug' | 'info' | 'warn' | 'error', code: string, fields: Readonly<Record<string, unknown>>): void;
  /** Adds the data points to their metrics. A metric whose value is null is skipped. */
  count(values: MetricValues): void;
}

/** Counts the failed calls by error class, and the launched nodes. Counts of zero are left out. */
export function countActionResults(telemetry: Telemetry, { errorCounts, launched }: Assessment): void {
  for (const errorClass of ERROR_CLASSES)
    telemetry.count({ [ERROR_METRICS[errorClass]]: errorCounts[errorClass] || null });
  telemetry.count({ NodesLaunched: launched || null });
}

/** Records how a lost node's drain went. */
export function countTermination(telemetry: Telemetry, metrics: TerminationMetrics): void {
  telemetry.count({
    NodeFailures: metrics.withoutNotice ? 1 : null,
    DrainTimeouts: metrics.cut ? 1 : null,
    DroppedRequests: metrics.requestsLost,
    DetectionDelay: metrics.detectionMs,
    DeregistrationTime: metrics.failoverMs,
    ReplacementLaunchTime: metrics.replacementMs,
    DrainTime: metrics.drainMs,
  });
}

/**
 * All functions use the same `service` dimension. Each distinct value would create separate metrics, and a metric costs
 * as much as three alarms. The log still shows which function wrote a line.
 */
const METRICS_SERVICE = 'synkti';

export function createTelemetry(service: string, cluster: string) {
  const logger = new Logger({ serviceName: service, persistentKeys: { cluster } });
  const metrics = new Metrics({
    namespace: process.env.POWERTOOLS_METRICS_NAMESPACE ?? 'Synkti',
    serviceName: METRICS_SERVICE,
    defaultDimensions: { cluster },
  });
  const telemetry: Telemetry = {
    log: (level, code, fields) => logger[level](code, { ...fields }),
    count(values) {
      for (const [name, value] of Object.entries(values)) {
        for (const one of [value ?? []].flat()) metrics.addMetric(name, METRICS[name as MetricName].unit, one);
      }
    },
  };
  return { logger, metrics, telemetry };
}
