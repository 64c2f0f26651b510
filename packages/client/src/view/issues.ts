/** Finds the issues of a cluster. Each is a sentence, and the most severe ones come first. */

import { slotLabel } from '@synkti/core/cloud/slot-generation';
import { LIMIT_REASON, PAUSED_REBALANCE, STOPPED_UPDATE } from '@synkti/core/cloud/tags';
import { isLocalType } from '@synkti/core/hardware/instance-sizes';
import { NODE_TIMINGS } from '@synkti/core/node/timings';
import { surgeWithinLimits } from '@synkti/core/release/surge';
import { neededAfterLoss, poolName, possibleLossesOf } from '@synkti/core/safety/check';
import { slotRange } from '@synkti/core/scaling/scaler';
import { scaledTasks } from '@synkti/core/sizes/node-sizes';
import { attemptCapacityType } from '@synkti/core/slots/launch';
import { hasFailedToBoot, isInterrupted, partitionedNodes } from '@synkti/core/slots/nodes';
import { refusalProblem, refusalSummary } from '@synkti/core/slots/refusal';
import { launchedForTask } from '@synkti/core/slots/task-launch';
import { isOnDemandSlot } from '@synkti/core/spec/on-demand';
import { isPaused, runsOnlyTasks, type Spec, slotsOf } from '@synkti/core/spec/spec';
import { waitsForLaunchLimit } from '@synkti/core/stored/cloud/tags';
import { countText, elapsedText, timeText } from '@synkti/core/text/format';
import { wallMs } from '@synkti/core/time';
import { findAffinityIssues } from './affinity.ts';
import type { Answers, OpsNode } from './answers.ts';
import { findCanaryIssues } from './canary-issues.ts';
import { findDrainIssues } from './drain-issues.ts';
import { findHeldSlots, findLaunchIssues, heldSlotsIssue } from './launch-issues.ts';
import { findNodeIssues } from './node-issues.ts';
import { findPinIssues } from './pin-issues.ts';
import { findReleaseIssues } from './release-issues.ts';
import { findReplicaIssues } from './replica-issues.ts';
import { findRolloutIssues } from './rollout.ts';
import { safetyView } from './safety.ts';
import { delayedRollbackText, isRollingBack } from './versions.ts';
import {
  awaitedSpec,
  type Issue,
  isReplacement,
  issueOf,
  LEVELS,
  logCommand,
  type NodeRow,
  type Observed,
  type SlotRow,
  surplusNodes,
} from './view.ts';
import { findZoneIssues } from './zone-issues.ts';
import { lackOfSpotText, lacksSpotQuota, rowsOnDemandForShare, successorOnProbation } from './zone-share.ts';

/** With fewer capacity pools than this, a shortage is likely to affect the cluster. */
const FEW_POOLS = 3;

export function findIssues(
  view: Observed,
  answers: Pick<Answers, 'groups' | 'specChangedMs' | 'bootFailures'>,
): Issue[] {
  const found = [
    ...slotIssues(view),
    ...view.nodes.flatMap((row) => findNodeIssues(row, view.spec)),
    ...findCanaryIssues(view),
    ...partitions(view),
    ...findAffinityIssues(view.nodes),
    ...findReplicaIssues(view, answers),
    ...capacity(view),
    ...belowMinimum(view),
    ...findZoneIssues(view),
    ...waiting(view, answers),
    ...findRolloutIssues(view),
    ...bootFailures(answers),
    ...findLaunchIssues(view),
  ];
  found.push(...findDrainIssues(view, found, answers.specChangedMs ?? null));
  return found.sort((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level));
}

const bootFailures = ({ bootFailures: failures = [] }: Pick<Answers, 'bootFailures'>): Issue[] =>
  failures.map(({ slot, count, instanceId, reason, isUnstarted = false }) => {
    const what = count === 1 ? 'The last node' : `The last ${count} nodes`;
    const why = reason === null ? `For its console: aws ec2 get-console-output --instance-id ${instanceId}` : reason;
    const text = `${what} of slot ${slot} ended before ${count === 1 ? 'it' : 'they'} served. ${why}`;
    const cause = `A new node ended before it served.${reason === null ? '' : ` ${reason}`}`;
    const command = `aws ec2 get-console-output --instance-id ${instanceId} --output text`;
    return {
      ...issueOf('boot-failure', text),
      slots: [slot],
      nodes: [instanceId],
      cause,
      ...(!isUnstarted && { command }),
    };
  });

/** Such a cluster has only the nodes that its tasks need now, and nobody waits for a response from them. */
const isBatch = (spec: Spec): boolean => scaledTasks(spec) !== null && runsOnlyTasks(spec);

/** True if a slot of a batch cluster is on its usual way to a node, which is no outage. */
function isFilling({ slot, state, hint, emptySinceMs }: SlotRow, { spec, atMs, refusals }: Observed): boolean {
  // An error of the whole call does not advance the attempt.
  const refused = refusals?.get(slot);
  const isRejected = refused?.hasLaunched === false && refused.refusal.kind === 'configuration';
  if (!isBatch(spec) || (hint?.attempt ?? 0) > 0 || isRejected) return false;
  if (state !== 'empty') return state === 'starting' || state === 'leaving';
  return atMs - Math.max(emptySinceMs ?? 0, spec.sizeChange?.atMs ?? 0) < spec.policy.bootTimeoutMs;
}

function slotIssues(view: Observed): Issue[] {
  const { slots, atMs, spec } = view;
  const nothing = spec.desired > 0 && !slots.some((row) => row.state === 'serving' || isFilling(row, view));
  const text = spec.desired === 1 ? 'The only slot does not serve.' : `None of the ${spec.desired} slots serves.`;
  // EC2's message and the way out are long, so only the first slot with an error code has them.
  const codeOf = ({ slot, state }: SlotRow): string | undefined => {
    const refused = view.refusals?.get(slot);
    return refused?.hasLaunched === false && (state === 'empty' || state === 'leaving')
      ? refused.refusal.code
      : undefined;
  };
  const record = (row: SlotRow): string =>
    slotRecordText(
      row,
      view,
      slots.find((one) => codeOf(one) === codeOf(row)) === row ? refusalSummary : refusalProblem,
    );
  // The tasks that wait for a refused size have an issue of their own.
  const awaited = slotsOf(awaitedSpec(view));
  const held = findHeldSlots(view);
  return [
    ...(nothing ? [issueOf('nothing-serves', text)] : []),
    ...heldSlotsIssue(held),
    ...slots.flatMap((row) => {
      const found = duplicates(row, spec);
      const level =
        isFilling(row, view) || (row.state === 'empty' && !awaited.has(row.slot))
          ? ({ level: 'waiting' } as const)
          : {};
      if (row.state === 'empty' && !held.includes(row.slot)) {
        const since = row.emptySinceMs === null ? '' : ` for ${elapsedText(atMs - row.emptySinceMs)}`;
        const text = `Slot ${row.slot} is empty${since}${record(row)}.`;
        // Most empty slots are filled within seconds.
        const isStuck = (row.hint?.attempt ?? 0) > 0 || view.refusals?.get(row.slot)?.hasLaunched === false;
        const why = isStuck
          ? { cause: `No node${slotRecordText(row, view, refusalSummary)}.`, command: 'synkti doctor' }
          : {};
        found.push({ ...issueOf('empty-slot', text), slots: [row.slot], ...why, ...level });
      }
      if (row.state === 'leaving') {
        const text = `Slot ${row.slot} will be empty soon: ${row.nodes.map(idOf).join(', ')} drains and has no replacement yet${record(row)}.`;
        found.push({ ...issueOf('leaving', text, row.nodes), ...level });
      }
      return found;
    }),
  ];
}

/** Several nodes of a generation, or a node beside its replacement. */
function duplicates({ slot, nodes }: SlotRow, spec: Spec): Issue[] {
  for (const [i, { node }] of nodes.entries()) {
    const generation = node.slotLaunch?.generation;
    const same = nodes.filter((one) => one.node.slotLaunch?.generation === generation);
    if (node.slotLaunch === null || same.length < 2 || same[0] === nodes[i]) continue;
    const text = `Slot ${slotLabel(node.slotLaunch)} has duplicate nodes: ${same.map(idOf).join(' and ')}. One of them terminates itself before it serves.`;
    return [issueOf('duplicates', text, same)];
  }
  const [first, second] = nodes;
  if (first === undefined || second === undefined || !nodes.every(isServing)) return [];
  if (successorOnProbation(second, { nodes, spec }) === first) return [];
  // The issue `update` covers the slots of a batch, which would fill the screen.
  if (second.old === true && first.old === false && surgeWithinLimits(spec) > 1) return [];
  return [issueOf('standby', `Slot ${slot} has a standby node: ${idOf(first)} beside ${idOf(second)}.`, nodes)];
}

function slotRecordText(
  { slot, hint }: SlotRow,
  { spec, refusals }: Observed,
  describe: typeof refusalSummary,
): string {
  if (hint === null) return '';
  const refused = refusals?.get(slot);
  if (refused?.hasLaunched === false) return `. ${describe(refused.refusal).replace(/\.$/, '')}`;
  // Narrow requests skip attempt numbers, so the number is not a count.
  const failed = hint.attempt === 0 ? 'No launch attempt has failed' : 'Its launch attempts have failed';
  const next = isOnDemandSlot(spec, slot) ? 'on-demand' : attemptCapacityType(hint.attempt, spec.launch.onDemandAfter);
  return `. ${failed}, and the next one requests ${next} capacity`;
}

export const usesSpot = ({
  launch,
  desired,
}: {
  launch: Pick<Spec['launch'], 'onDemandAfter' | 'onDemandBase'>;
  desired: number;
}): boolean => launch.onDemandAfter !== 0 && (launch.onDemandBase ?? 0) < desired;

function capacity(view: Observed): Issue[] {
  const { pools, nodes, spec, slots } = view;
  const found: Issue[] = [];
  const serving = nodes.filter(isServing);
  const must = neededAfterLoss(spec.desired);
  const [worst, ...others] = possibleLossesOf(safetyView(view))
    .filter(({ missing }) => missing > 0)
    .sort((a, b) => b.missing - a.missing || (a.pool < b.pool ? -1 : 1));
  if (worst !== undefined && serving.length > 1 && !isBatch(spec)) {
    const rows = serving.filter(({ node }) => node.lifecycle === 'spot' && poolName(node) === worst.pool);
    const more = others.length === 0 ? '' : ` The same applies to ${countText(others.length, 'other pool')}.`;
    const what = `If EC2 interrupts the ${countText(rows.length, 'spot node')} in ${worst.pool}`;
    const text = `${what}, only ${worst.served} of ${countText(spec.desired, 'slot')} would serve, and the minimum is ${must}.${more}`;
    found.push({ ...issueOf('largest-pool', text, rows), slots: [] });
  }
  if (!usesSpot(spec)) return found;
  const wanted = pools.filter((pool) => pool.wanted);
  if (wanted.length < FEW_POOLS && !isLocalType(wanted[0]?.instanceType)) {
    const zones = countText(new Set(wanted.map(({ zone }) => zone)).size, 'zone');
    const types = countText(new Set(wanted.map(({ instanceType }) => instanceType)).size, 'instance type');
    const text = `The spec has only ${countText(wanted.length, 'capacity pool')} (${types}, ${zones}), so a capacity shortage can leave slots empty.`;
    found.push(issueOf('few-pools', text));
  }
  const extra = nodes.filter(
    ({ node, condition }) =>
      node.lifecycle === 'on-demand' &&
      condition !== 'ending' &&
      !node.onDemandWish &&
      !isOnDemandSlot(spec, node.slotLaunch?.slot ?? 0),
  );
  const overQuota = extra.filter((row) => lacksSpotQuota(row, view));
  if (overQuota.length > 0) {
    const text = `${countText(overQuota.length, 'node')} on-demand because the account has reached its spot quota. On-demand nodes cost more. Request an increase in Service Quotas. To see the quota, run: synkti doctor`;
    found.push(issueOf('spot-quota', text, overQuota));
  }
  const forShare = rowsOnDemandForShare(view);
  const withoutSpot = extra.filter((row) => !overQuota.includes(row) && !forShare.includes(row));
  if (withoutSpot.length > 0 && slots.length > 0) {
    const hasTasks = spec.workloads.some(({ kind }) => kind === 'tasks');
    const texts = { ...ON_DEMAND_CAUSES, spot: lackOfSpotText(view) };
    const causes = new Set(withoutSpot.map(({ node }) => texts[(hasTasks && launchedForTask(spec, node)) || 'spot']));
    const text = `${countText(withoutSpot.length, 'node')} on-demand because ${[...causes].sort().join(', or because ')}. The cluster returns to spot when capacity is available.`;
    found.push(issueOf('on-demand', text, withoutSpot));
  }
  return found;
}

const ON_DEMAND_CAUSES = {
  deadline: 'the deadline of a task was at risk',
  'deadline-or-flag': 'the deadline or the On-Demand option of a task required that',
} as const;

function belowMinimum({ spec: { scaling, sizeLimit, desired }, atMs }: Observed): Issue[] {
  if (scaling?.totalVCpuMax === undefined || sizeLimit !== 'totalVCpuMax') return [];
  const { min } = slotRange(scaling, wallMs(atMs));
  const text = `The cluster has ${countText(desired, 'slot')} instead of at least ${min}, because another node would exceed the limit of ${scaling.totalVCpuMax} vCPUs. Large nodes make way when their tasks have ended. To allow more, raise capacity.totalVCpuMax.`;
  return desired < min ? [issueOf('below-minimum', text)] : [];
}

/** Nodes that cannot reach most of their peers. Each side of the partition considers the other side failed. */
function partitions({ nodes, spec }: Observed): Issue[] {
  const partitioned = new Set(partitionedNodes(nodes.map(({ node }) => node)).map(({ instanceId }) => instanceId));
  const rows = nodes.filter(({ node }) => partitioned.has(node.instanceId));
  if (rows.length === 0) return [];
  const reached = rows.map((row) => `${idOf(row)} reaches ${countText((row.node.aliveMembers ?? 1) - 1, 'peer')}`);
  const fix = `Allow UDP and TCP port ${spec.gossip.port} between all nodes, and synchronize their clocks.`;
  return [issueOf('partition', `Network partition: ${listText(reached)}. ${fix}`, rows)];
}

function waiting(view: Observed, answers: Pick<Answers, 'specChangedMs'>): Issue[] {
  const { nodes, slots, spec, atMs } = view;
  const found: Issue[] = [];
  const named = (rows: readonly SlotRow[]): string => listText(rows.map(({ slot }) => `slot ${slot}`));
  const starting = slots.filter(({ state }) => state === 'starting');
  if (starting.length > 0) {
    const text = `${countText(starting.length, 'slot')} starting: ${named(starting)}.`;
    const rows = starting.flatMap((row) => row.nodes);
    found.push(issueOf('starting', text, rows));
  }
  const awaited = slotsOf(awaitedSpec(view));
  const notServing = slots.filter(({ slot, state }) => state !== 'serving' && awaited.has(slot));
  const hold = notServing.length === 0 ? '' : ` The agents wait until every slot serves (${named(notServing)}).`;
  const unproven = findReleaseIssues(view);
  found.push(...unproven, ...findPinIssues(view));
  // No update advances until its version has proved itself, so reporting it as stopped would name the wrong cause.
  if (unproven.length === 0) found.push(...findUpdateIssues(view, hold, answers.specChangedMs ?? null));
  const outside = surplusNodes(nodes, spec);
  if (outside.length > 0) {
    const text = `Scale-in in progress: ${countText(outside.length, 'surplus node')} beyond the desired ${spec.desired}.${hold}`;
    found.push(issueOf('scale-in', text, outside));
  }
  for (const row of nodes) {
    const why = row.node.blockedDisruption ?? null;
    if (why === null || why.startsWith(STOPPED_UPDATE)) continue;
    if (waitsForLaunchLimit(why)) {
      found.push(issueOf('replacement-delayed', `${idOf(row)} is due for its replacement. ${LIMIT_REASON}`, [row]));
      continue;
    }
    found.push(
      why.startsWith(PAUSED_REBALANCE)
        ? issueOf('replacement-delayed', `${idOf(row)} is at risk. ${why.slice(PAUSED_REBALANCE.length)}`, [row])
        : issueOf('unsafe', `The safety check blocks a disruption on ${idOf(row)}: ${why}`, [row]),
    );
  }
  if (isPaused(spec.policy, wallMs(atMs))) {
    const { pausedUntilMs } = spec.policy;
    const end = pausedUntilMs === null ? '' : `${timeText(pausedUntilMs)} UTC or `;
    const text = `The cluster is paused. No update, scale-in, or early drain starts until ${end}\`synkti resume\`.`;
    found.push(issueOf('paused', text));
  }
  return found;
}

const MAX_LISTED = 8;

function listText(names: readonly string[]): string {
  const shown = names.slice(0, MAX_LISTED).join(', ');
  return names.length > MAX_LISTED ? `${shown} and ${names.length - MAX_LISTED} more` : shown;
}

const isServing = ({ condition }: NodeRow): boolean => condition === 'serving';
const idOf = ({ node }: NodeRow): string => node.instanceId;

/**
 * Agents that stopped an update report it in a tag. An agent that hangs does not, so an update without
 * launches for this time counts as stopped, too.
 */
const QUIET_MS = 300_000;

/** @param hold why the agents wait, or '' @param changedMs when the spec last changed. Null: unknown */
function findUpdateIssues(view: Observed, hold: string, changedMs: number | null): Issue[] {
  const { nodes, spec } = view;
  const live = nodes.filter(({ condition }) => condition !== 'ending');
  const stopped = live.find(({ node }) => node.blockedDisruption?.startsWith(STOPPED_UPDATE) === true);
  // A new proof ends the stop, but a node learns of it only at its next poll.
  const provenMs = view.release?.state === 'proven' ? view.release.version.atMs : 0;
  if (stopped !== undefined && view.atMs - provenMs > 1.5 * NODE_TIMINGS[spec.gossip.preset].specPollMs) {
    return [stopIssue(view, stopped, stopped.node.blockedDisruption?.slice(STOPPED_UPDATE.length) ?? '')];
  }
  const old = live.filter((row) => row.old === true);
  if (old.length === 0) return [];
  const quietMs = changedMs === null || hold !== '' ? 0 : quietTime(view, changedMs);
  const [next] = old.filter(({ node }) => slotsOf(spec).has(node.slotLaunch?.slot ?? -1));
  if (next !== undefined && quietMs > QUIET_MS) {
    const lost = replacementOf(next, view);
    const reason = lost === null ? '' : ` Its last replacement ${lost.instanceId} terminated.`;
    return [stopIssue(view, next, `No node was replaced for ${elapsedText(quietMs)}.${reason}`)];
  }
  const failed = isRollingBack(view) ? failedReplacement(view, old, changedMs ?? 0) : undefined;
  if (failed !== undefined) {
    const cause = `The new node ${failed.instanceId} has not become healthy.`;
    return [issueOf('update', delayedRollbackText(view, cause) + hold, old)];
  }
  const { templateVersion } = spec.launch;
  const sameTemplate = old.every(({ node }) => node.templateVersion === templateVersion);
  const wanted = sameTemplate ? 'the new workloads' : `template version ${templateVersion}`;
  const batch = surgeWithinLimits(spec) > 1 ? ` Up to ${surgeWithinLimits(spec)} are replaced at once.` : '';
  const share = `${old.length} of ${countText(nodes.length, 'node')}`;
  const text = isRollingBack(view)
    ? `Rollback in progress: ${share} not yet on the previous version.${batch}${hold}`
    : `Rolling update in progress: ${share} not yet on ${wanted}.${batch}${hold}`;
  return [issueOf('update', text, old)];
}

/** An agent halts its update only after two boot timeouts, which is too long to call a rollback in progress. */
const failedReplacement = ({ nodes, ended }: Observed, old: readonly NodeRow[], sinceMs: number): OpsNode | undefined =>
  [...nodes.map(({ node }) => node), ...ended].find(
    (node) =>
      node.launchTimeMs >= sinceMs &&
      ((node.crashLoop ?? node.failedCheck) != null ||
        hasFailedToBoot(node) ||
        (node.drain?.hasServed === false && !isInterrupted(node))) &&
      old.some((row) => isReplacement(node.slotLaunch, row.node.slotLaunch)),
  );

function stopIssue(view: Observed, row: NodeRow, reason: string): Issue {
  const { instanceId, slotLaunch, templateVersion } = row.node;
  const failed = /\bi-[0-9a-f]{8,17}\b/.exec(reason)?.[0] ?? null;
  const ended = view.ended.find((node) => node.instanceId === failed);
  const output = ended
    ? logCommand(ended, ' --workload')
    : `synkti logs ${failed === null ? instanceId : `${failed} --workload`}`;
  if (isRollingBack(view)) {
    const cause = `Slot ${slotLaunch?.slot}, ${instanceId}: ${reason}`;
    return issueOf('update-stopped', `${delayedRollbackText(view, cause)} For the cause: ${output}`, [row]);
  }
  const { cluster, launch } = view.spec;
  const back =
    templateVersion === null || templateVersion === launch.templateVersion
      ? 'deploy the former version'
      : `run: synkti update --to ${templateVersion} --cluster ${cluster}`;
  const text = `The update has stopped at slot ${slotLaunch?.slot}, ${instanceId}: ${reason} For the cause: ${output}. Then deploy a corrected version. To return to the former one, ${back}`;
  return issueOf('update-stopped', text, [row]);
}

/** Time since the last change of a node or the spec. 0 while nodes start or drain, or the cluster is paused. */
function quietTime({ nodes, ended, spec, atMs }: Observed, changedMs: number): number {
  const isBusy = ({ condition, node }: NodeRow): boolean =>
    (condition !== 'serving' && condition !== 'unhealthy') || (node.blockedDisruption ?? null) !== null;
  if (isPaused(spec.policy, wallMs(atMs)) || nodes.some(isBusy)) return 0;
  const all = [...nodes.map(({ node }) => node), ...ended];
  return atMs - Math.max(changedMs, ...all.map(({ launchTimeMs, endedMs }) => endedMs ?? launchTimeMs));
}

/** The newest ended node that was launched to replace this one. Null: EC2 shows none. */
const replacementOf = ({ node }: NodeRow, { ended }: Observed): OpsNode | null =>
  ended.find(({ slotLaunch }) => isReplacement(slotLaunch, node.slotLaunch)) ?? null;
