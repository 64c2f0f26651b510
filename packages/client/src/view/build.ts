/** Builds the view of a cluster from the responses of AWS. Pure. */

import type { TargetAnswer } from '@synkti/aws/describe';
import { volumeUsdPerHour } from '@synkti/core/billing';
import { isMachineCurrent } from '@synkti/core/release/drift';
import { hasWorkedBefore, releaseState } from '@synkti/core/release/record';
import { describeRollout, isRestored } from '@synkti/core/release/rollout';
import { addedSubnets } from '@synkti/core/release/subnets';
import { acceptedVersions } from '@synkti/core/release/verdicts';
import { measuredLoad } from '@synkti/core/scaling/measured';
import { inSlot, isHolder, isLiveNode, reportsFailure } from '@synkti/core/slots/nodes';
import { findFailedZones } from '@synkti/core/slots/pool-facts';
import { volumeFor } from '@synkti/core/slots/volume';
import { workloadsDigest } from '@synkti/core/spec/revision';
import { type Spec, slotsOf } from '@synkti/core/spec/spec';
import { sumOf } from '@synkti/core/sum';
import { wallMs } from '@synkti/core/time';
import {
  type Answers,
  groupText,
  isHealthyIn,
  type OpsNode,
  poolName,
  type TargetGroupAnswer,
  targetGroupsOf,
} from './answers.ts';
import { findIssues } from './issues.ts';
import { replicaHolders } from './replica-issues.ts';
import {
  type ClusterView,
  isReplacement,
  type NodeCondition,
  type NodeRow,
  type PoolRow,
  type SlotRow,
  type SlotState,
  type WorkloadRow,
  type ZoneRow,
} from './view.ts';

/** This exceeds the slots of the largest cluster, so adding it sorts surplus nodes after all others. */
const MAX_SLOTS = 1e6;

export function viewOf(spec: Spec, region: string, answers: Answers): ClusterView {
  const prices = new Map(answers.prices.map((p) => [poolName(p.instanceType, p.zone), p.usdPerHour]));
  const gone = (node: OpsNode): boolean => node.state === 'terminated' || node.state === 'stopped';
  // A node without a replica of a workload is not in its target groups, which is correct.
  const everywhere = spec.workloads.filter((one) => one.kind === 'tasks' || one.replicas === undefined);
  const arns = targetGroupsOf(everywhere);
  const rows = answers.nodes
    .filter((node) => !gone(node))
    .map((node) => rowOf(node, spec, arns, prices, answers))
    .map((row, _, all) => withHandover(row, all))
    .sort((a, b) => placeOf(a, spec) - placeOf(b, spec) || compareRows(a, b));
  const slots = [...slotsOf(spec)].map((slot) => slotOf(slot, rows, answers));
  const live = rows.filter(({ condition }) => condition !== 'ending');
  const base = {
    atMs: answers.atMs,
    region,
    spec,
    release: answers.release == null ? null : releaseState(spec, answers.release),
    rollout: describeRollout(spec, answers.release ?? null),
    ...(isRestored(spec, answers.release ?? null) && { isRestored: true }),
    ...(hasWorkedBefore(spec, answers.release ?? null) && { hasWorkedBefore: true }),
    ...(answers.release && {
      provenVersions: acceptedVersions(answers.release),
    }),
    slots,
    nodes: rows,
    pools: poolsOf(spec, live, prices),
    zones: zonesOf(spec, slots, answers),
    workloads: workloadsOf(spec, live, answers),
    spot: live.filter(({ node }) => node.lifecycle === 'spot').length,
    onDemand: live.filter(({ node }) => node.lifecycle === 'on-demand').length,
    spotUsdPerHour: sumOf(live, ({ usdPerHour }) => usdPerHour ?? 0),
    spotVolumesUsdPerHour: sumOf(live, (row) => (row.usdPerHour === null ? 0 : (row.volumeUsdPerHour ?? 0))),
    ended: answers.nodes.filter(gone).sort((a, b) => endOf(b) - endOf(a) || (a.instanceId < b.instanceId ? -1 : 1)),
    load: measuredLoad(answers.nodes),
    refusals: answers.refusals,
    reports: answers.reports,
    prices: answers.prices,
    unseen: answers.unseen,
    unknownHealth: unknownHealthOf(spec, rows, answers),
  };
  return { ...base, issues: findIssues(base, answers) };
}

function unknownHealthOf(spec: Spec, rows: readonly NodeRow[], { groups, unseen }: Answers): string | null {
  const arns = new Set(targetGroupsOf(spec.workloads));
  for (const { arn } of groups) arns.delete(arn);
  if (arns.size === 0 || !rows.some(({ condition }) => condition === 'serving')) return null;
  const names = [...arns].map(groupText);
  const whys = new Set(unseen.flatMap(({ what, why }) => (names.includes(what) ? [why] : [])));
  return [`It is unknown which nodes serve, because ${names.join(' and ')} cannot be read.`, ...whys].join(' ');
}

const endOf = (node: OpsNode): number => node.endedMs ?? node.launchTimeMs;

function placeOf({ node }: NodeRow, spec: Spec): number {
  if (node.slotLaunch === null) return Number.MAX_SAFE_INTEGER;
  return slotsOf(spec).has(node.slotLaunch.slot) ? node.slotLaunch.slot : MAX_SLOTS + node.slotLaunch.slot;
}

function compareRows(a: NodeRow, b: NodeRow): number {
  const generation = (row: NodeRow): number => row.node.slotLaunch?.generation ?? 0;
  return generation(b) - generation(a) || (a.node.instanceId < b.node.instanceId ? -1 : 1);
}

function rowOf(
  node: OpsNode,
  spec: Spec,
  arns: readonly string[],
  prices: ReadonlyMap<string, number>,
  answers: Answers,
): NodeRow {
  const old = isOld(node, spec, answers);
  const health = arns.flatMap((arn) => {
    const group = answers.groups.find((one) => one.arn === arn);
    // A group that did not answer has no information about the node.
    if (group === undefined) return [];
    const target = group.targets.find(({ instanceId }) => instanceId === node.instanceId);
    const isHealthy = isHealthyIn(group, target) || (old === true && lacksNewPath(node, group, target));
    const check = target?.failedCheck === undefined ? {} : { failedCheck: target.failedCheck };
    return [{ arn, state: target?.state ?? null, reason: target?.reason ?? null, isHealthy, ...check }];
  });
  const volume = volumeFor(spec.launch, node.instanceType, node.diskGiB ?? 0);
  return {
    node,
    condition: conditionOf(node, health),
    health,
    ageMs: Math.max(0, answers.atMs - node.launchTimeMs),
    usdPerHour: node.lifecycle === 'spot' ? (prices.get(poolName(node.instanceType, node.zone)) ?? null) : null,
    ...(volume && { volumeUsdPerHour: volumeUsdPerHour(volume) }),
    old,
  };
}

/**
 * A deployment changes the path of the load balancer's health check for the old nodes too. While no target passes that check,
 * the load balancer sends requests to all of them, so an old node that passes its own check still serves.
 */
const lacksNewPath = (node: OpsNode, { targets }: TargetGroupAnswer, target: TargetAnswer | undefined): boolean =>
  target?.failedCheck?.endsWith('status 404') === true &&
  node.phase === 'serving' &&
  !reportsFailure(node) &&
  targets.every(({ state }) => state !== 'healthy');

function isOld(node: OpsNode, spec: Spec, { release }: Answers): boolean | null {
  // A node that does not serve yet has not reported its workloads.
  const digest = node.workloads ?? node.trial ?? null;
  if (digest !== null && digest !== workloadsDigest(spec)) return true;
  return node.templateVersion === null ? null : !isMachineCurrent(node, spec, release);
}

function conditionOf(node: OpsNode, health: NodeRow['health']): NodeCondition {
  if (!isLiveNode(node)) return 'ending';
  if (node.phase === 'draining' || node.phase === 'drained') return node.phase;
  if (node.state === 'pending' || (node.phase ?? null) === null) return 'booting';
  // Without a load balancer, only the agent can tell that a workload has failed.
  if (health.length === 0 && reportsFailure(node)) return 'unhealthy';
  const bad = health.flatMap(({ isHealthy, state }) => (isHealthy ? [] : [state]));
  if (bad.length === 0) return 'serving';
  // A new target is `initial` until it passes its first health checks. Calling it unhealthy would report each launch as
  // an outage.
  return bad.includes('initial') && !bad.includes('unhealthy') ? 'booting' : 'unhealthy';
}

/** The load balancer can show a handover before EC2 lists the new tags of the two nodes. */
function withHandover(row: NodeRow, all: readonly NodeRow[]): NodeRow {
  if (row.condition === 'unhealthy' && all.some((next) => handsOver(row, next)))
    return { ...row, condition: 'draining' };
  if (row.condition === 'booting' && all.some((old) => handsOver(old, row))) return { ...row, condition: 'serving' };
  return row;
}

const handsOver = (old: NodeRow, next: NodeRow): boolean =>
  isReplacement(next.node.slotLaunch, old.node.slotLaunch) &&
  (old.condition === 'unhealthy' || old.node.drain?.cause === 'superseded') &&
  old.health.some(({ state }) => state === 'draining') &&
  isHolder(next.node) &&
  next.health.every(({ state }) => state === 'healthy');

function slotOf(slot: number, rows: readonly NodeRow[], answers: Answers): SlotRow {
  const nodes = rows.filter(({ node }) => node.slotLaunch?.slot === slot && isLiveNode(node));
  const holders = nodes.filter(({ node }) => isHolder(node));
  const state = stateOf(nodes, holders);
  const last = inSlot(slot, answers.nodes)
    .map((node) => (node as OpsNode).endedMs)
    .filter((ms) => ms !== null)
    .sort((a, b) => b - a)[0];
  return {
    slot,
    state,
    nodes,
    hint: state === 'empty' || state === 'leaving' ? (answers.slotRecords.get(slot) ?? null) : null,
    emptySinceMs: state === 'empty' ? (last ?? null) : null,
  };
}

function stateOf(nodes: readonly NodeRow[], holders: readonly NodeRow[]): SlotState {
  const has = (condition: NodeCondition): boolean => holders.some((row) => row.condition === condition);
  if (has('serving')) return 'serving';
  if (has('unhealthy')) return 'unhealthy';
  if (has('booting')) return 'starting';
  return nodes.length > 0 ? 'leaving' : 'empty';
}

function poolsOf(spec: Spec, live: readonly NodeRow[], prices: ReadonlyMap<string, number>): PoolRow[] {
  const pools = new Map<string, { -readonly [K in keyof PoolRow]: PoolRow[K] }>();
  const poolOf = (instanceType: string, zone: string, wanted: boolean) => {
    const name = poolName(instanceType, zone);
    let pool = pools.get(name);
    if (pool === undefined) {
      pool = { instanceType, zone, spot: 0, onDemand: 0, spotUsdPerHour: prices.get(name) ?? null, wanted };
      pools.set(name, pool);
    }
    return pool;
  };
  for (const { instanceType, zone } of spec.launch.pools) poolOf(instanceType, zone, true);
  for (const { node } of live) {
    const pool = poolOf(node.instanceType, node.zone, false);
    if (node.lifecycle === 'spot') pool.spot++;
    else pool.onDemand++;
  }
  const price = (pool: PoolRow): number => pool.spotUsdPerHour ?? Number.MAX_VALUE;
  return [...pools.values()].sort(
    (a, b) =>
      b.spot + b.onDemand - (a.spot + a.onDemand) ||
      price(a) - price(b) ||
      (poolName(a.instanceType, a.zone) < poolName(b.instanceType, b.zone) ? -1 : 1),
  );
}

function zonesOf(spec: Spec, slots: readonly SlotRow[], answers: Answers): ZoneRow[] {
  const avoided = answers.release?.avoidedZones ?? [];
  const wanted = spec.launch.pools.map(({ zone }) => zone);
  const failed = findFailedZones(answers.nodes, spec, wallMs(answers.atMs));
  // If nodes have failed in all zones, the zones are not the cause, and launches avoid none.
  const hasWorkingZone = wanted.some((zone) => !failed.includes(zone) && !avoided.includes(zone));
  const isBroken = (zone: string): boolean => hasWorkingZone && wanted.includes(zone) && failed.includes(zone);
  const serving = slots.flatMap(({ nodes }) =>
    nodes.flatMap((row) => (row.condition === 'serving' ? row.node.zone : [])),
  );
  const used = slots.flatMap(({ nodes }) => {
    const row = nodes.find(({ condition }) => condition === 'serving') ?? nodes.find(({ node }) => isHolder(node));
    return row?.node.zone ?? [];
  });
  return [...new Set([...wanted, ...used, ...avoided])].sort().map((zone) => ({
    zone,
    nodes: used.filter((other) => other === zone).length,
    wanted: wanted.includes(zone),
    avoided: avoided.includes(zone),
    broken: isBroken(zone),
    ...(!serving.includes(zone) && !avoided.includes(zone) && brokenSubnetIn(zone, isBroken(zone), spec, answers)),
  }));
}

/** The reconciler records no broken subnet. EC2 shows the nodes that have failed there. */
function brokenSubnetIn(zone: string, isBroken: boolean, spec: Spec, answers: Answers): Pick<ZoneRow, 'brokenSubnet'> {
  const record = answers.release ?? null;
  const isHere = (subnetId: string): boolean =>
    spec.launch.pools.some((pool) => pool.zone === zone && pool.subnetId === subnetId);
  const recorded = record?.brokenSubnets?.find(({ subnetId }) => isHere(subnetId));
  const { subnetId } = recorded ?? addedSubnets(spec, record).find((subnet) => isBroken && subnet.zone === zone) ?? {};
  const isRecent = isBroken || recorded?.specVersion === spec.version;
  return subnetId === undefined ? {} : { brokenSubnet: { subnetId, isRecent } };
}

function workloadsOf(spec: Spec, live: readonly NodeRow[], answers: Answers): WorkloadRow[] {
  return spec.workloads.map((workload) => {
    const { name, kind, targetGroupArns } = workload;
    const hasTargets = targetGroupArns.length > 0;
    if (workload.kind !== 'tasks' && workload.replicas !== undefined) {
      const holders = replicaHolders(targetGroupArns, live, answers);
      const healthy = holders?.filter((holder) => holder.healthy).length ?? null;
      return { name, kind, replicas: workload.replicas, healthy, registered: holders?.length ?? null, hasTargets };
    }
    if (!hasTargets) {
      const serving = live.filter(({ condition }) => condition === 'serving').length;
      return { name, kind, replicas: null, healthy: serving, registered: live.length, hasTargets };
    }
    const groups = answers.groups.filter(({ arn }) => targetGroupArns.includes(arn));
    if (groups.length < new Set(targetGroupArns).size)
      return { name, kind, replicas: null, healthy: null, registered: null, hasTargets };
    const targets = groups.flatMap((group) => group.targets).filter(({ state }) => state !== 'draining');
    const healthy = targets.filter(({ state }) => state === 'healthy').length;
    return { name, kind, replicas: null, healthy, registered: targets.length, hasTargets };
  });
}
