/**
 * Writes the engines' errors to CloudWatch, with the role of the relay's workload. The relay's other figures go through
 * the reconciler, which runs too rarely for the alarm of a deployment.
 */
import { CloudWatchClient, PutMetricDataCommand } from '@aws-sdk/client-cloudwatch';
import { type ClientConfig, clientOptions } from '@synkti/aws/client';
import type { ErrorReport } from '@synkti/core/relay/affinity/engine-errors';

const TIMEOUT_MS = 5_000;

/** The returned function throws the errors of the SDK. The alarm of lib/deployment.ts reads these names. */
export function errorPublisher(cluster: string, config: ClientConfig): (report: ErrorReport) => Promise<void> {
  const client = new CloudWatchClient(clientOptions(config, 1));
  const common = { Dimensions: [{ Name: 'cluster', Value: cluster }], Unit: 'Count' as const };
  return async ({ requests, errors }) => {
    const MetricData = [
      { ...common, MetricName: 'EngineRequests', Value: requests },
      { ...common, MetricName: 'EngineErrors', Value: errors },
    ];
    await client.send(new PutMetricDataCommand({ Namespace: 'Synkti/Relay', MetricData }), {
      abortSignal: AbortSignal.timeout(TIMEOUT_MS),
    });
  };
}
