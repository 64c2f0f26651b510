/**
 * Collects the figures that only a cluster with a dashboard has: its versions, how busy its nodes are, and its queue.
 * The reconciler also runs after submissions, and in some clusters every minute. So an object in the bucket remembers
 * the last sample, which bounds the cost. That object also asks the nodes for their figures: see utilization.ts.
 */

import type { ListedObject } from '../cloud/fallback-calls.ts';
import { call, now, type Script } from '../cloud/script.ts';
import { FORMAT } from '../formats.ts';
import type { MetricValues } from '../metrics.ts';
import { NODE_TIMINGS } from '../node/timings.ts';
import { isOutdatedNode, versionName, workloadsOfNode } from '../release/node-versions.ts';
import type { ReleaseRecord } from '../release/record.ts';
import { isLiveNode } from '../slots/nodes.ts';
import { expandOpenKey, parseArrayPart } from '../tasks/queue/arrays/arrays.ts';
import { classifyTask, isFinal, type QueueState } from '../tasks/queue/classify.ts';
import { LEASES, leaseKey, OPEN, parseArrayKey } from '../tasks/queue/keys.ts';
import { parseLease } from '../tasks/queue/parse.ts';
import { countText } from '../text/format.ts';
import type { WallMs } from '../time.ts';
import { DAY_MS, MIB, SECOND_MS } from '../units.ts';
import { DASHBOARD_KEY, freshObjectIn, reportIn, UTILIZATION_KEY } from '../utilization.ts';
import type { ClusterSnapshot } from './action.ts';
import { readWithin } from './read-budget.ts';

/** The shortest time between two samples, in polls of the spec. On AWS, that is four minutes. */
const SAMPLE_POLLS = 4;
const MAX_BYTES = 16_384;
const MAX_VERSIONS = 6;

export interface DashboardSample {
  readonly metrics: MetricValues;
  /** The nodes of each version, and the time of the first sample that found them so. */
  readonly versions: { readonly versions: string; readonly since: string };
}

const PAGE_SIZE = 1_000;
/** These two limits are part of the dashboard's price in docs/cost.md. The second applies to parts and to leases. */
const MAX_PAGES = 2;
const MAX_READS = 10;

interface QueueFigures {
  readonly waiting: number;
  readonly running: number;
  /** It is 0 if no task waits. */
  readonly oldestWaitMs: number;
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

/**
 * Counts the waiting and running tasks for the dashboard. It needs no node, because a queue without nodes is the one
 * that an operator most wants to see. Listings tell almost everything, and their limits bound the cost.
 *
 * Returns null if the queue cannot be listed.
 */
export function* readQueueFigures(bucket: string, leaseMs: number, wallMs: WallMs): Script<QueueFigures | null> {
  const open = yield* list(bucket, OPEN);
  const leases = open?.length ? yield* list(bucket, LEASES) : [];
  if (open === null || leases === null) return null;
  const stateOf = (listed: ListedObject | undefined, text = ''): QueueState => {
    const read = text === '' ? null : parseLease(text);
    const lease = read?.ok ? read.value : null;
    return classifyTask(listed && { bytes: listed.bytes, ageMs: wallMs - listed.modifiedMs, lease }, leaseMs);
  };
  // A key does not tell which members of a part have ended, or whether a silent lease has ended or lost its node.
  const parts = open.filter(({ key }) => parseArrayKey(key) !== null).slice(0, MAX_READS);
  const silent = leases.filter((lease) => stateOf(lease) === 'silent').slice(0, MAX_READS);
  const texts = yield* readWithin({ bytesLeft: 4 * MIB }, bucket, [...parts, ...silent], MIB);
  const leaseByKey = new Map(leases.map((lease) => [lease.key, lease]));
  const figures = { waiting: 0, running: 0, oldestWaitMs: 0 };
  for (const { key, modifiedMs } of open) {
    const part = parseArrayPart(texts.get(key) ?? '');
    // A single task enters the queue when its dependencies are done. Parts are rewritten as their members end.
    const queuedMs = parseArrayKey(key)?.submittedMs ?? modifiedMs;
    for (const task of expandOpenKey(key, part.ok ? part.value.open : undefined)) {
      const lease = leaseByKey.get(leaseKey(task));
      const state = stateOf(lease, texts.get(leaseKey(task)));
      if (state === 'running') figures.running++;
      else if (!isFinal(state)) {
        figures.waiting++;
        figures.oldestWaitMs = Math.max(figures.oldestWaitMs, wallMs - (lease?.modifiedMs ?? queuedMs));
      }
    }
  }
  return figures;
}

function* list(bucket: string, prefix: string): Script<readonly ListedObject[] | null> {
  const found: ListedObject[] = [];
  for (let pages = 0; pages < MAX_PAGES; pages++) {
    const page = yield* call({
      op: 'findObjects',
      bucket,
      prefix,
      after: found.at(-1)?.key ?? prefix,
      limit: PAGE_SIZE,
    });
    if (!page.ok) return null;
    found.push(...page.value.objects);
    if (!page.value.more) break;
  }
  return found;
}
