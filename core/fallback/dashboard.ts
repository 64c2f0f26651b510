/**
 * Collects the figures that only a cluster with a dashboard has: its versions, how busy its nodes are, and its queue.
 * The reconciler also runs after submissions, and in some clusters every minute. So an object in the bucket remembers
 * the last sample, which bounds the cost. That object also asks the nodes for their figures: see utilization.ts.
 */
import { call, now, type Script } from '../cloud/script.ts';
import { FORMAT } from '../formats.ts';
import type { MetricValues } from '../metrics.ts';
import { NODE_TIMINGS } from '../node/timings.ts';
import { isOutdatedNode, versionName, workloadsOfNode } from '../release/node-versions.ts';
import type { ReleaseRecord } from '../release/record.ts';
import { isLiveNode } from '../slots/nodes.ts';
import { countText } from '../text/format.ts';
import { DAY_MS, SECOND_MS } from '../units.ts';
import { DASHBOARD_KEY, freshObjectIn, reportIn, UTILIZATION_KEY } from '../utilization.ts';
import type { ClusterSnapshot } from './action.ts';
import { readQueueFigures } from './queue-figures.ts';

/** The shortest time between two samples, in polls of the spec. On AWS, that is four minutes. */
const SAMPLE_POLLS = 4;
const MAX_BYTES = 16_384;
const MAX_VERSIONS = 6;

export interface DashboardSample {
  readonly metrics: MetricValues;
  /** The nodes of each version, and the time of the first sample that found them so. */
  readonly versions: { readonly versions: string; readonly since: string };
}

/** Returns null if no sample is due, or if S3 cannot be read. */
export function* sampleDashboard(
  { spec, nodes }: ClusterSnapshot,
  record: ReleaseRecord | null | undefined,
): Script<DashboardSample | null> {
  const { bucket } = spec;
  const stored = yield* call({ op: 'readObject', bucket, key: DASHBOARD_KEY, maxBytes: MAX_BYTES });
  if (!stored.ok) return null;
  const { wallMs } = yield* now();
  const last = freshObjectIn(stored.value, wallMs, DAY_MS);
  if (Math.abs(wallMs - Number(last.atMs)) < SAMPLE_POLLS * NODE_TIMINGS[spec.gossip.preset].specPollMs) return null;

  const live = nodes.filter(isLiveNode);
  const names = live.map((node) => versionName(node.templateVersion, workloadsOfNode(node)));
  const counts = [...new Set(names)]
    .sort()
    .slice(0, MAX_VERSIONS)
    .map((name) => `${name}: ${countText(names.filter((one) => one === name).length, 'node')}`);
  const text = counts.join('; ') || 'no nodes';
  const versions = {
    versions: text,
    since: last.versions === text ? String(last.since) : new Date(wallMs).toISOString(),
  };
  const body = JSON.stringify({ format: FORMAT.dashboard, atMs: wallMs, ...versions });
  yield* call({ op: 'putObject', bucket, key: DASHBOARD_KEY, body });

  const report =
    live.length === 0 ? null : yield* call({ op: 'readObject', bucket, key: UTILIZATION_KEY, maxBytes: MAX_BYTES });
  const { cpu, memory, gpu } = reportIn(report?.ok ? report.value : null, wallMs);
  const worker = spec.workloads.find((workload) => workload.kind === 'tasks');
  const queue = worker && (yield* readQueueFigures(bucket, worker.leaseMs, wallMs));
  return {
    versions,
    metrics: {
      OutdatedNodes: live.filter((node) => isOutdatedNode(node, spec, record)).length,
      CpuPercent: cpu,
      MemoryPercent: memory,
      GpuPercent: gpu,
      ...(queue && {
        WaitingTasks: queue.waiting,
        RunningTasks: queue.running,
        OldestTaskWait: Math.round(queue.oldestWaitMs / SECOND_MS),
      }),
    },
  };
}
