/**
 * This node's share of the cluster's CloudWatch metrics, for users who monitor with Prometheus. The names follow
 * Prometheus conventions: `DeregistrationTime` becomes `synkti_deregistration_time_milliseconds`. docs/events.md
 * describes each metric.
 */
import type { CloudErrorKind } from '@synkti/core/cloud/calls';
import { drainMetrics } from '@synkti/core/drain/steps';
import { classifyError, ERROR_CLASSES, ERROR_METRICS, type ErrorClass } from '@synkti/core/fallback/outcome';
import { type MetricName, prometheusName } from '@synkti/core/metrics';
import type { NodeState } from '@synkti/core/node/state';
import { type Sample, sample } from '../base/metrics.ts';

/** @param calls the number of AWS calls under keys such as `launch capacity`, as host.ts counts them */
export function monitoringSamples(state: NodeState, calls: Readonly<Record<string, number>>): Sample[] {
  const { interruption, partition, vacancies, counters } = state;
  const drain = state.drain === null ? null : drainMetrics(state.drain.drainSteps);
  const hasNotice = interruption.interruption !== null;
  return [
    metric('InterruptionNotices', 'Number of interruption notices for this node', hasNotice ? 1 : 0),
    metric('DrainTimeouts', 'Number of drains that timed out', drain?.cut ? 1 : 0),
    metric('DroppedRequests', 'Number of requests in flight when the workloads stopped', drain?.requestsLost ?? 0),
    metric('NodesLaunched', 'Number of nodes that this node launched', counters.replacementsLaunched),
    metric(
      'PartitionedNodes',
      '1 if this node has reached at most half of its peers for 30 seconds',
      partition.detected ? 1 : 0,
    ),
    metric('EmptySlots', 'Number of slots without a node, according to this node', vacancies.size),
    ...duration('DetectionDelay', 'Time from the interruption notice to its detection', drain?.detectionMs),
    ...duration(
      'DeregistrationTime',
      'Time from the detection to the deregistration from all target groups',
      drain?.failoverMs,
    ),
    ...duration(
      'ReplacementLaunchTime',
      'Time from the detection to the launch of the replacement',
      drain?.replacementMs,
    ),
    ...duration('DrainTime', 'Time from the detection to the stop of the workloads', drain?.drainMs),
    ...launchFailures(calls),
  ];
}

const metric = (name: MetricName, help: string, value: number): Sample => sample(prometheusName(name), help, value);

/** A duration that is not known yet produces no sample. */
const duration = (name: MetricName, help: string, ms: number | null | undefined): Sample[] =>
  ms === null || ms === undefined ? [] : [metric(name, help, ms)];

/** Groups failed launches into the same error classes that the fallback functions use. */
function launchFailures(calls: Readonly<Record<string, number>>): Sample[] {
  const counts: Record<ErrorClass, number> = { capacity: 0, quota: 0, throttle: 0, configuration: 0, other: 0 };
  for (const [key, count] of Object.entries(calls)) {
    const [op, label] = key.split(' ');
    if (op === 'launch' && label !== undefined && label !== 'ok')
      counts[classifyError(label as CloudErrorKind)] += count;
  }
  return ERROR_CLASSES.map((name) => metric(ERROR_METRICS[name], `Number of failed launches: ${name}`, counts[name]));
}
