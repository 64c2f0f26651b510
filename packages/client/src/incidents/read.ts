/** Reads incidents: the newest reports, launch records, nodes that EC2 shows, prices, and lost work of tasks. */
import { GetObjectCommand } from '@aws-sdk/client-s3';
import { classify } from '@synkti/aws/errors';
import { inParallel } from '@synkti/aws/parallel';
import { queueReader } from '@synkti/aws/tasks/reader';
import { queueStore } from '@synkti/aws/tasks/store';
import type { Repair } from '@synkti/core/cloud/repair-tag';
import { nextGeneration, type SlotGeneration, slotLabel } from '@synkti/core/cloud/slot-generation';
import { measuredLoad } from '@synkti/core/scaling/measured';
import { type LaunchRecord, launchRecordKey } from '@synkti/core/slots/launch';
import { isLiveNode } from '@synkti/core/slots/nodes';
import type { MeasuredLoad, Spec } from '@synkti/core/spec/spec';
import type { Attempt } from '@synkti/core/tasks/queue/task';
import type { Session } from '../account/session.ts';
import type { OpsNode, ReportHead, Unseen } from '../view/answers.ts';
import { NO_PRICES, type PricePoint, readSpotHistory } from '../view/prices.ts';
import { optional, readNodes, readReports } from '../view/read.ts';
import { type Incident, type IncidentFacts, incidentOf, nodeFailureId, nodeFailureIncident } from './incident.ts';
import { parseLaunchRecord, parseReport, type Report } from './record.ts';

export interface Incidents {
  /** Newest first. */
  readonly incidents: readonly Incident[];
  readonly total: number;
  readonly unreadable: readonly string[];
  readonly unseen: readonly Unseen[];
  /** The recent repairs of nodes that still run. A node that a repair has replaced is an incident. */
  readonly repairs: readonly (Repair & { readonly instanceId: string })[];
  /** The measured load of a cluster that scales with it. Empty: unknown. */
  readonly load: readonly MeasuredLoad[];
}

export interface Wanted {
  readonly sinceMs: number;
  /** Maximum number of incidents. The newest ones are returned. */
  readonly limit: number;
  /** ID of an incident or a node. Null: all. */
  readonly id: string | null;
  readonly onDemand: ReadonlyMap<string, number>;
}

const MAX_BYTES = 64 * 1_024;

export async function readIncidents(session: Session, spec: Spec, wanted: Wanted): Promise<Incidents> {
  const unseen: Unseen[] = [];
  const orElse = optional(session, unseen);
  const [heads, nodes] = await Promise.all([
    readReports(session, spec.bucket, unseen),
    orElse<OpsNode[]>('nodes', readNodes(session, spec), []),
  ]);
  const fresh = heads.filter(({ writtenMs }) => writtenMs >= wanted.sinceMs);
  const chosen =
    wanted.id === null
      ? newestOf(fresh).slice(0, wanted.limit)
      : newestOf(heads.filter(({ key }) => key.startsWith(`incidents/${wanted.id}`)));
  const { reports, unreadable } = await readBodies(session, spec, chosen);
  const named = new Set(heads.map(({ instanceId }) => instanceId));
  const silent = nodes.filter(
    (node) =>
      (node.state === 'terminated' || node.state === 'stopped') &&
      !named.has(node.instanceId) &&
      (wanted.id === null || nodeFailureId(node).startsWith(wanted.id)),
  );
  const lost = [...reports, ...silent].flatMap(({ slotLaunch }) => slotLaunch ?? []);
  const superseded = reports.flatMap(({ cause, slotLaunch }) => (cause === 'superseded' ? slotLaunch : []));
  const asked = [...lost, ...lost.map(nextGeneration), ...superseded.flatMap(laterGenerations)];
  const launches = await orElse('launch records', readLaunches(session, spec.bucket, asked), new Map());
  const nowMs = Date.now();
  const spot =
    lost.length === 0 ? new Map() : await orElse('spot prices', readPrices(session, reports, nodes, nowMs), new Map());
  const prices = { ...NO_PRICES, spot, onDemand: wanted.onDemand };
  // Only for a single incident, because it reads the whole queue.
  const attempts = wanted.id === null ? [] : await orElse('work of tasks', readAttempts(session, spec), []);
  const facts: IncidentFacts = { nowMs, nodes, launches, prices, attempts };
  const incidents = [
    ...reports.map((report) => incidentOf(report, facts)),
    ...silent.flatMap((node) => nodeFailureIncident(node, facts) ?? []),
  ]
    .filter(({ atMs }) => wanted.id !== null || atMs >= wanted.sinceMs)
    .sort((a, b) => b.atMs - a.atMs || (a.id < b.id ? -1 : 1))
    .slice(0, wanted.limit);
  const total = new Set(heads.map(({ instanceId }) => instanceId)).size;
  const repairs = nodes
    .filter(isLiveNode)
    .flatMap(({ instanceId, repair }) => (repair == null ? [] : [{ instanceId, ...repair }]));
  return { incidents, total, unreadable, unseen, repairs, load: measuredLoad(nodes) };
}

/** The node that took over a slot can follow replacements that failed or were not needed. */
const LATER_GENERATIONS = 6;

const laterGenerations = ({ slot, generation }: SlotGeneration): SlotGeneration[] =>
  Array.from({ length: LATER_GENERATIONS }, (_, index) => ({ slot, generation: generation + 1 + index }));

/** Returns one report for each node. The node's own report takes precedence over that of the fallback functions. */
export function newestOf(heads: readonly ReportHead[]): ReportHead[] {
  const best = new Map<string, ReportHead>();
  for (const head of heads) {
    const known = best.get(head.instanceId);
    if (known === undefined || known.key.endsWith('-ended.json')) best.set(head.instanceId, head);
  }
  return [...best.values()];
}

/** Reads incident reports. `unreadable` has the keys of those that are not valid. */
export async function readBodies(
  session: Session,
  { bucket, workloads }: Pick<Spec, 'bucket' | 'workloads'>,
  heads: readonly ReportHead[],
): Promise<{ readonly reports: readonly Report[]; readonly unreadable: readonly string[] }> {
  const found = await inParallel(heads, async ({ key }) =>
    parseReport((await readText(session, bucket, key)) ?? '', workloads),
  );
  const unreadable = heads.flatMap(({ key }, i) => (found[i] === null ? [key] : []));
  return { reports: found.filter((report) => report !== null), unreadable };
}

/** Reads the launch records that exist, by {@link slotLabel}. */
export async function readLaunches(
  session: Session,
  bucket: string,
  generations: readonly SlotGeneration[],
): Promise<ReadonlyMap<string, LaunchRecord>> {
  const asked = new Map(generations.map((one) => [slotLabel(one), one]));
  const found = await inParallel([...asked], async ([name, slotGeneration]) => {
    const text = await readText(session, bucket, launchRecordKey(slotGeneration));
    const record = text === null ? null : parseLaunchRecord(text, slotGeneration);
    return record === null ? [] : [[name, record] as const];
  });
  return new Map(found.flat());
}

function readPrices(
  session: Session,
  reports: readonly Report[],
  nodes: readonly OpsNode[],
  nowMs: number,
): Promise<Map<string, PricePoint[]>> {
  const launches = nodes.map(({ launchTimeMs }) => launchTimeMs).filter((ms) => ms > 0);
  const fromMs = Math.min(nowMs, ...launches, ...reports.map(({ detectedMs }) => detectedMs));
  return readSpotHistory(session, [...reports, ...nodes], fromMs, nowMs);
}

export async function readAttempts(session: Session, spec: Spec): Promise<readonly Attempt[]> {
  const tasks = spec.workloads.find((workload) => workload.kind === 'tasks');
  if (tasks === undefined) return [];
  const reader = queueReader(queueStore(await session.client('s3'), spec.bucket), tasks.leaseMs);
  return (await reader.read()).tasks.flatMap(({ lease }) => lease?.attempts ?? []);
}

/** Returns null if the object does not exist. */
export async function readText(session: Session, bucket: string, key: string): Promise<string | null> {
  const s3 = await session.client('s3');
  try {
    const answer = await s3.send(new GetObjectCommand({ Bucket: bucket, Key: key, Range: `bytes=0-${MAX_BYTES - 1}` }));
    return (await answer.Body?.transformToString()) ?? '';
  } catch (error) {
    if (classify(error).kind === 'not-found') return null;
    throw error;
  }
}
