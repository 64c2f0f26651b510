/**
 * Reads a cluster: its nodes, one call for each target group, spot prices, the list of incident reports, and the slot
 * records of slots that are empty, on-demand, or due for a replacement. Only the nodes are required. Other data that
 * cannot be read is listed, so that status works with few permissions.
 */

import { GetConsoleOutputCommand, type Instance } from '@aws-sdk/client-ec2';
import { ListObjectsV2Command } from '@aws-sdk/client-s3';
import { describeInstances, type SpotPrice } from '@synkti/aws/describe';
import { nodeView } from '@synkti/aws/ec2';
import { inParallel } from '@synkti/aws/parallel';
import { s3Calls } from '@synkti/aws/s3';
import type { NodeView, SlotRecord } from '@synkti/core/cloud/calls';
import type { SlotLaunch } from '@synkti/core/cloud/slot-generation';
import { TAG } from '@synkti/core/cloud/tags';
import { isShutdown } from '@synkti/core/fallback/consoles';
import { ADVICE_BY_END_REASON } from '@synkti/core/fallback/deployment';
import { agedNodes, isOutdated, nodesInAvoidedZones, nodesWithOldImage } from '@synkti/core/launches/candidates';
import { parseReleaseOrNull, type ReleaseRecord } from '@synkti/core/release/record';
import { failedBoots, inSlot, isHolder, needsRepair } from '@synkti/core/slots/nodes';
import { refusalFor } from '@synkti/core/slots/refusal';
import { type Spec, slotsOf } from '@synkti/core/spec/spec';
import { bootReportIn } from '@synkti/core/text/boot-report';
import { wallMs } from '@synkti/core/time';
import type { Session } from '../account/session.ts';
import {
  type Answers,
  type BootFailure,
  groupText,
  type OpsNode,
  REPORTS,
  type ReportHead,
  type SlotRefusal,
  type TargetGroupAnswer,
  targetGroupsOf,
  type Unseen,
} from './answers.ts';
import { describeTargetsWithChecks } from './failed-checks.ts';
import { readSpotPrices } from './prices.ts';

const PAGE = 1_000;
/** Maximum number of slot records that are read. */
const MAX_SLOT_RECORDS = 20;
/** Maximum time to list the incident reports. S3 returns about 10,000 per second. */
const REPORTS_MS = 10_000;

/** Options for callers that read a cluster repeatedly. */
export interface Known {
  /** Data that is still valid and not read again. Null: read it. */
  readonly prices?: readonly SpotPrice[] | null;
  readonly reports?: readonly ReportHead[] | null;
  /** Called for each part that could not be read. */
  readonly failed?: (error: unknown) => void;
}

/** Returns a function that waits for optional data. If it cannot be read, the function adds the reason to `unseen`. */
export const optional =
  (session: Session, unseen: Unseen[], failed?: (error: unknown) => void) =>
  <T>(what: string, work: Promise<T>, none: T): Promise<T> =>
    work.catch((error: unknown) => {
      failed?.(error);
      unseen.push({ what, why: session.explain(error).message });
      return none;
    });

export async function readAnswers(session: Session, spec: Spec, known: Known = {}): Promise<Answers> {
  const unseen: Unseen[] = [];
  const orElse = optional(session, unseen, known.failed);
  const arns = targetGroupsOf(spec.workloads);
  const reading = readNodes(session, spec);
  const [nodes, groups, prices, reports, release] = await Promise.all([
    reading,
    inParallel(arns, (arn) => orElse(groupText(arn), readTargets(session, arn), null)),
    known.prices ??
      reading.then((all) => orElse('spot prices', readSpotPrices(session, [...spec.launch.pools, ...all]), [])),
    known.reports ?? orElse(REPORTS, readReports(session, spec.bucket, unseen), []),
    orElse('the release record', readRelease(session, spec), undefined),
  ]);
  const due = dueNodes(spec, nodes, release);
  const records = await orElse('slot records', readSlotRecords(session, spec, nodes, due), { slotRecords: new Map() });
  const bootFailures = await orElse('console output', readBootFailures(session, spec, nodes), []);
  const answered = groups.filter((group) => group !== null);
  return { atMs: Date.now(), nodes, groups: answered, prices, reports, ...records, release, bootFailures, unseen };
}

/** Returns the first nodes that an update, an avoided zone, a new AMI, or their age replaces. */
function dueNodes(spec: Spec, nodes: readonly OpsNode[], release: Answers['release']): NodeView[] {
  const live = nodes.filter(isHolder);
  const facts = { spec, nodes, live, release, wallMs: wallMs(Date.now()), specChangedMs: wallMs(0) };
  const outdated = live.filter((node) => isOutdated(node, spec, release));
  outdated.sort((a, b) => (a.slotLaunch?.slot ?? 0) - (b.slotLaunch?.slot ?? 0));
  const others = [nodesInAvoidedZones(facts), agedNodes(facts), nodesWithOldImage(facts)].flatMap(
    ([first]) => first?.node ?? [],
  );
  return [...outdated.slice(0, 1), ...others, ...live.filter(needsRepair)];
}

async function readRelease(session: Session, { bucket }: Spec): Promise<ReleaseRecord | null> {
  const client = await session.client('s3');
  return parseReleaseOrNull(
    await s3Calls(() => client).readRelease({ bucket }, { abortSignal: AbortSignal.timeout(10_000) }),
  );
}

export async function readNodes(session: Session, spec: Pick<Spec, 'cluster' | 'clusterUid'>): Promise<OpsNode[]> {
  const input = {
    Filters: [
      { Name: `tag:${TAG.cluster}`, Values: [spec.cluster] },
      { Name: `tag:${TAG.clusterUid}`, Values: [spec.clusterUid] },
    ],
    MaxResults: PAGE,
  };
  const instances = await describeInstances(await session.client('ec2'), input);
  return instances.flatMap((instance) => opsNode(instance) ?? []);
}

export function opsNode(instance: Instance): OpsNode | null {
  const view = nodeView(instance, null);
  if (view === null) return null;
  return {
    ...view,
    templateVersion: view.templateVersion ?? null,
    templateDigest: view.templateDigest ?? null,
    subnetId: instance.SubnetId ?? null,
    imageId: instance.ImageId ?? null,
    architecture: instance.Architecture ?? null,
    securityGroupIds: (instance.SecurityGroups ?? []).flatMap(({ GroupId }) => GroupId ?? []),
    endedMs: transitionMs(instance.StateTransitionReason),
  };
}

/** `User initiated (2026-01-17 10:30:00 GMT)` */
function transitionMs(reason: string | undefined): number | null {
  const found = /\((\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) GMT\)/.exec(reason ?? '');
  return found === null ? null : Date.parse(`${found[1]}T${found[2]}Z`);
}

async function readTargets(session: Session, arn: string): Promise<TargetGroupAnswer> {
  return { arn, targets: await describeTargetsWithChecks(await session.client('elbv2'), arn) };
}

/**
 * Returns the newest reports first. S3 sorts them by instance ID, so an incomplete list can lack the newest ones.
 *
 * @param unseen receives an entry if the list is incomplete
 */
export async function readReports(
  session: Session,
  bucket: string,
  unseen: Unseen[] = [],
  maxMs = REPORTS_MS,
): Promise<ReportHead[]> {
  const s3 = await session.client('s3');
  const reports: ReportHead[] = [];
  let ContinuationToken: string | undefined;
  const untilMs = performance.now() + maxMs;
  do {
    const answer = await s3.send(
      new ListObjectsV2Command({ Bucket: bucket, Prefix: 'incidents/', MaxKeys: PAGE, ContinuationToken }),
    );
    for (const { Key, LastModified } of answer.Contents ?? []) {
      const instanceId = /^incidents\/(i-[0-9a-f]{8,17})-[0-9a-z]+\.json$/.exec(Key ?? '')?.[1];
      if (Key === undefined || instanceId === undefined) continue;
      reports.push({ key: Key, instanceId, writtenMs: LastModified?.getTime() ?? 0 });
    }
    ContinuationToken = answer.NextContinuationToken;
  } while (ContinuationToken !== undefined && performance.now() < untilMs);
  if (ContinuationToken !== undefined) {
    const why = `S3 listed only ${reports.length} in ${maxMs / 1_000} s, so the newest incidents may be missing.`;
    unseen.push({ what: `all ${REPORTS}`, why });
  }
  return reports.sort((a, b) => b.writtenMs - a.writtenMs || (a.key < b.key ? -1 : 1));
}

/** @param due the nodes that need a replacement, whose launch EC2 may refuse */
export async function readSlotRecords(
  session: Session,
  spec: Spec,
  nodes: readonly OpsNode[],
  due: readonly NodeView[] = [],
): Promise<Pick<Answers, 'slotRecords' | 'refusals'>> {
  const holders = nodes.filter(isHolder);
  const held = new Set(holders.map(({ slotLaunch }) => slotLaunch?.slot));
  const empty = [...slotsOf(spec)].filter((slot) => !held.has(slot));
  // Only a later attempt can have fallen back from spot.
  const fallbacks = holders.flatMap(({ lifecycle, slotLaunch }) =>
    lifecycle === 'on-demand' && slotLaunch !== null && slotLaunch.attempt > 0 ? slotLaunch.slot : [],
  );
  const slots = [
    ...new Set([...empty, ...fallbacks, ...due.flatMap(({ slotLaunch }) => slotLaunch?.slot ?? [])]),
  ].slice(0, MAX_SLOT_RECORDS);
  const slotRecords = new Map<number, SlotLaunch>();
  const refusals = new Map<number, SlotRefusal>();
  if (slots.length === 0) return { slotRecords, refusals };
  const client = await session.client('s3');
  const s3 = s3Calls(() => client);
  const options = { abortSignal: AbortSignal.timeout(10_000) };
  for (const record of await inParallel(slots, (slot) => s3.readSlotRecord({ bucket: spec.bucket, slot }, options))) {
    if (record === null) continue;
    const { slotLaunch, launched }: SlotRecord = record;
    if (!held.has(slotLaunch.slot)) slotRecords.set(slotLaunch.slot, slotLaunch);
    const refusal = refusalFor(record.refusal, slotLaunch);
    if (refusal !== null) refusals.set(slotLaunch.slot, { refusal, hasLaunched: launched !== undefined });
  }
  return { slotRecords, refusals };
}

/** Limits the calls. Most slots fail for the same reason. */
const MAX_CONSOLES = 3;

/** Returns one entry for each slot whose last node could not boot. */
export async function readBootFailures(
  session: Session,
  spec: Spec,
  nodes: readonly OpsNode[],
): Promise<readonly BootFailure[]> {
  const failed = [...slotsOf(spec)].flatMap((slot): BootFailure[] => {
    const found = failedBoots(inSlot(slot, nodes));
    if (found[0] === undefined) return [];
    const { instanceId, endReason = null } = found[0];
    const failure = { slot, count: found.length, instanceId, reason: null };
    if (endReason === null || isShutdown(endReason)) return [failure];
    const reason = `EC2's reason is ${endReason}. ${ADVICE_BY_END_REASON[endReason] ?? ''}`.trimEnd();
    return [{ ...failure, reason, isUnstarted: endReason in ADVICE_BY_END_REASON }];
  });
  return inParallel([...failed.entries()], async ([index, failure]) => {
    if (index >= MAX_CONSOLES || failure.isUnstarted === true) return failure;
    const ec2 = await session.client('ec2');
    const { Output = '' } = await ec2.send(new GetConsoleOutputCommand({ InstanceId: failure.instanceId }));
    return { ...failure, reason: bootReportIn(Buffer.from(Output, 'base64').toString('utf8')) ?? failure.reason };
  });
}
