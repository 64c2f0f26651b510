/**
 * Builds the EventBridge events that tell users what happened in their cluster. publish.ts sends them, and
 * docs/events.md describes them.
 *
 * Agents are not allowed to publish, so the fallback functions derive every event from EC2, S3, or the nodes' tags. To
 * add an event, add a function here, its name in lib/events.ts, and a section in docs/events.md. The events of
 * deployments are in release/deployment-events.ts.
 */

import type { NodeView } from '../cloud/calls.ts';
import type { ClusterEvent, SpotPrice } from '../cloud/fallback-calls.ts';
import { repairText } from '../cloud/repair-tag.ts';
import { STOPPED_UPDATE } from '../cloud/tags.ts';
import { CAUSES, type DrainCause } from '../interruption/causes.ts';
import type { FillResult } from '../launches/fill.ts';
import { bySlot, isLiveNode, launchLoop, partitionedNodes } from '../slots/nodes.ts';
import { REPLACEMENT_REASONS, type ReplacementReason } from '../slots/replacement-reasons.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import type { UnsavedReport } from '../tasks/queue/checkpoints/unsaved.ts';
import { failureCause } from '../tasks/queue/reports/failure-cause.ts';
import { type IdleExecution, idleText } from '../tasks/queue/reports/idleness.ts';
import { type TaskRecord, taskKey } from '../tasks/queue/task.ts';
import { timeText } from '../text/format.ts';
import type { WallMs } from '../time.ts';
import { type FailedCall, isRefusedTermination } from './carry-out.ts';
import type { RefusedRollback } from './delayed-rollback.ts';
import type { TerminationMetrics } from './termination-metrics.ts';

export const EVENTS = [
  'NodeInterrupted',
  'NodeReplaced',
  'SlotEmpty',
  'OperatorActionRequired',
  'TaskCompleted',
  'TaskFailed',
  'WorkloadRestarted',
  'TaskCheckpointMissed',
  'TaskIdle',
  'DeploymentStarted',
  'DeploymentCompleted',
  'DeploymentFailed',
] as const;

/** @param deduplicationKey identifies the occurrence, so that every function that notices it builds the same ID */
const createEvent = (
  name: (typeof EVENTS)[number],
  deduplicationKey: string,
  message: string,
  detail: ClusterEvent['detail'],
): ClusterEvent => ({ name, id: `${name}-${deduplicationKey}`, detail: { message, ...detail } });

export function nodeInterrupted(node: NodeView, noticeMs: WallMs): ClusterEvent {
  const { instanceId } = node;
  const message = `EC2 interrupts node ${instanceId}${inSlotText(node)}.`;
  return createEvent('NodeInterrupted', instanceId, message, { node: nodeDetail(node), noticeTime: isoTime(noticeMs) });
}

/**
 * @param metrics from the lost node's incident report, or null if there is no readable report
 * @param reason from the launch record of a replacement that took over from a running node
 */
export function nodeReplaced(
  lost: NodeView,
  replacement: NodeView,
  metrics: TerminationMetrics | null,
  prices: readonly SpotPrice[],
  reason: ReplacementReason | null = null,
): ClusterEvent {
  const cause = lossCause(metrics);
  const title = cause === 'failure' ? 'node failure' : (reason ? REPLACEMENT_REASONS[reason] : CAUSES[cause]).title;
  const detailWithPrice = (node: NodeView) => ({ ...nodeDetail(node), spotUsdPerHour: spotPrice(node, prices) });
  return createEvent(
    'NodeReplaced',
    lost.instanceId,
    `Node ${replacement.instanceId} replaced ${lost.instanceId}${inSlotText(lost)}. Cause: ${title}.`,
    {
      cause,
      ...(reason && { reason }),
      node: detailWithPrice(lost),
      replacement: { ...detailWithPrice(replacement), isServing: replacement.phase === 'serving' },
      deregisteredAfterMs: metrics?.failoverMs ?? null,
      replacementLaunchedAfterMs: metrics?.replacementMs ?? null,
      drainedAfterMs: metrics?.drainMs ?? null,
      droppedRequests: metrics?.requestsLost ?? null,
    },
  );
}

/** A node that did not write its own report counts as failed, unless EC2 says that it was interrupted. */
function lossCause(metrics: TerminationMetrics | null): DrainCause | 'failure' {
  if (metrics === null || !Object.hasOwn(CAUSES, metrics.cause)) return 'failure';
  return metrics.withoutNotice && metrics.cause === 'stop' ? 'failure' : (metrics.cause as DrainCause);
}

/** Returns an event for each node whose tag reports a workload restart. The tag only has the latest restart. */
export const workloadRestarts = (nodes: readonly NodeView[]): readonly ClusterEvent[] =>
  nodes.flatMap((node) => {
    const { instanceId, repair = null } = node;
    if (repair === null || repair.restarts === 0) return [];
    const { workload, restarts, atMs } = repair;
    const message = `Node ${instanceId}${inSlotText(node)}: ${repairText({ ...repair, action: 'restarted' })}`;
    const detail = { node: nodeDetail(node), workload, restarts, restartTime: isoTime(atMs) };
    return createEvent('WorkloadRestarted', `${instanceId}-${workload}-${atMs}`, message, detail);
  });

/** Returns an event for each required launch that failed with an error. */
export const emptySlots = (filled: readonly FillResult[]): readonly ClusterEvent[] =>
  filled.flatMap(({ slotLaunch: { slot, generation }, instanceId, error, optional }) => {
    if (instanceId !== null || error === null || optional) return [];
    const message = `Slot ${slot} has no node: ${error.code}.`;
    return createEvent('SlotEmpty', `${slot}.${generation}`, message, { slot, generation, reason: error.code });
  });

/** A problem that only an operator can fix. It exists if it has at least one node or cause. */
interface OperatorProblem {
  readonly kind: string;
  readonly summary: string;
  readonly nodes: readonly NodeView[];
  /** Error codes or workload names, separated by spaces. */
  readonly causes: readonly (string | null | undefined)[];
}

/** Returns an event for each kind of problem that currently needs an operator. */
export function operatorActions(
  spec: Spec,
  nodes: readonly NodeView[],
  filled: readonly FillResult[],
  nowMs: WallMs,
): readonly ClusterEvent[] {
  const live = nodes.filter(isLiveNode);
  const denied = nodes.filter(wasDeniedLaunch);
  const crashing = live.filter(hasCrashLoop);
  const unhealthy = live.filter(hasSharedFailure);
  const rejectionCodes = filled.flatMap(({ error }) =>
    error?.kind === 'configuration' || error?.kind === 'quota' ? error.code : [],
  );
  const problems: readonly OperatorProblem[] = [
    { kind: 'launch-rejected', summary: 'EC2 rejects launches', nodes: [], causes: rejectionCodes },
    {
      kind: 'node-launch-denied',
      summary: 'EC2 denies launches by nodes',
      nodes: denied,
      causes: denied.map((node) => node.launchDenied),
    },
    {
      kind: 'crash-loop',
      summary: 'Workloads exit repeatedly',
      nodes: crashing,
      causes: crashing.map((node) => node.crashLoop),
    },
    {
      kind: 'shared-failure',
      summary: 'Most nodes are unhealthy, so none is replaced until a new one works',
      nodes: unhealthy,
      causes: unhealthy.map((node) => node.repair?.workload),
    },
    {
      kind: 'update-stopped',
      summary: 'A rolling update has stopped',
      nodes: live.filter(hasStoppedUpdate),
      causes: [],
    },
    {
      kind: 'launch-loop',
      summary: 'New nodes leave again before they serve',
      nodes: findLaunchLoops(spec, nodes).flat(),
      causes: [],
    },
    { kind: 'network-partition', summary: 'Nodes cannot reach each other', nodes: partitionedNodes(nodes), causes: [] },
  ];
  return problems
    .filter((problem) => problem.nodes.length > 0 || problem.causes.length > 0)
    .map((problem) => operatorActionRequired(problem, nowMs));
}

/** Returns an event if EC2 refuses to terminate nodes. They keep costing money, and use up the limit on launches. */
export function nodesNotTerminated(
  failures: readonly FailedCall[],
  nodes: readonly NodeView[],
  nowMs: WallMs,
): readonly ClusterEvent[] {
  const refusals = failures.filter(isRefusedTermination);
  if (refusals.length === 0) return [];
  const problem = {
    kind: 'termination-refused',
    summary: 'EC2 refuses to terminate nodes that the cluster no longer uses',
    nodes: nodes.filter((node) => refusals.some(({ instanceId }) => instanceId === node.instanceId)),
    causes: refusals.map(({ error }) => error.code),
  };
  return [operatorActionRequired(problem, nowMs)];
}

export function rollbackDelayed(refused: readonly RefusedRollback[], nowMs: WallMs): readonly ClusterEvent[] {
  const problem = {
    kind: 'rollback-delayed',
    summary: 'Nodes keep running a rejected version, because EC2 refuses to launch their replacements',
    nodes: refused.map(({ node }) => node),
    causes: refused.map(({ code }) => code),
  };
  return refused.length === 0 ? [] : [operatorActionRequired(problem, nowMs)];
}

/** @param causes the names of the workloads whose image is missing */
export function imagesMissing(causes: readonly string[], nowMs: WallMs): readonly ClusterEvent[] {
  const summary = 'New nodes cannot start, or start untried code, because a registry lacks the image of a workload';
  return causes.length === 0
    ? []
    : [operatorActionRequired({ kind: 'image-missing', summary, nodes: [], causes }, nowMs)];
}

const MAX_NODES_PER_EVENT = 20;
/** Matches an error code or a workload name. Most causes come from tags that nodes write, so they are validated. */
const VALID_CAUSE = /^[\w.-]{1,100}$/;

/** The event's ID contains the date, so a problem that persists is published once a day. */
function operatorActionRequired(problem: OperatorProblem, nowMs: WallMs): ClusterEvent {
  const distinctCauses = new Set(problem.causes.flatMap((text) => text?.split(' ') ?? []));
  const causes = [...distinctCauses].filter((cause) => VALID_CAUSE.test(cause)).sort();
  const message = `${problem.summary}${causes.length === 0 ? '' : `: ${causes.join(', ')}`}.`;
  const date = isoTime(nowMs).slice(0, 10);
  return createEvent('OperatorActionRequired', `${problem.kind}-${date}`, message, {
    problem: problem.kind,
    causes,
    nodes: problem.nodes.slice(0, MAX_NODES_PER_EVENT).map(({ instanceId }) => instanceId),
  });
}

/** Returns the nodes of each slot whose launches are a loop. */
export function findLaunchLoops(spec: Spec, nodes: readonly NodeView[]): readonly (readonly NodeView[])[] {
  const nodesIn = bySlot(nodes);
  return [...slotsOf(spec)].map((slot) => launchLoop(nodesIn(slot))).filter((loop) => loop.length > 0);
}

/** The node tried to launch another node, and EC2 denied the request. */
export const wasDeniedLaunch = ({ launchDenied = null }: NodeView): boolean => launchDenied !== null;

/** One of the node's workloads keeps exiting. */
export const hasCrashLoop = ({ crashLoop = null }: NodeView): boolean => crashLoop !== null;

/** The node tried to replace itself with a newer version, but its replacements did not become healthy. */
export const hasStoppedUpdate = ({ blockedDisruption }: NodeView): boolean =>
  blockedDisruption?.startsWith(STOPPED_UPDATE) === true;

/** The node is unhealthy, and so are most of the others. */
export const hasSharedFailure = ({ repair }: NodeView): boolean => repair?.action === 'shared';

/** Returns the event for a task that completed or failed. A canceled task has none, because the user already knows. */
export function taskEnded({ spec, lease }: TaskRecord): ClusterEvent | null {
  const { id, run, submittedMs } = spec;
  const isCompleted = lease.state === 'done';
  if (!isCompleted && lease.state !== 'failed') return null;
  const lastAttempt = lease.attempts.at(-1);
  const exitCode = lastAttempt?.exitCode ?? null;
  const endedMs = lastAttempt?.endedMs ?? null;
  const cause = failureCause(lease);
  const failure = `failed with exit code ${exitCode ?? 'unknown'}${cause === null ? '' : ` (${cause})`}`;
  const message = `Task ${id} ${isCompleted ? 'completed' : failure}.`;
  return createEvent(isCompleted ? 'TaskCompleted' : 'TaskFailed', taskKey(spec), message, {
    task: id,
    run,
    exitCode,
    cause,
    failures: lease.failures,
    memoryMiB: spec.memoryMiB || null,
    peakMemoryMiB: lastAttempt?.usage?.peakMemoryMiB ?? null,
    submittedTime: isoTime(submittedMs),
    endedTime: endedMs === null ? null : isoTime(endedMs),
  });
}

export function checkpointMissed(report: UnsavedReport): ClusterEvent {
  const { id, run, fencingToken, seq, unsavedMs, problem } = report;
  const message = `The checkpoint of task ${id} is not saved: ${problem}.`;
  const detail = { task: id, run, problem, unsavedMs };
  return createEvent('TaskCheckpointMissed', `${taskKey(report)}-${fencingToken}-${seq}`, message, detail);
}

/** The members of an array and the executions of a task share an ID, so each kind is published at most once for a date. */
export function taskIdle({ id, run, array, idle }: IdleExecution): ClusterEvent {
  const others = array === undefined ? '' : ` Other tasks of ${array} may be idle too.`;
  const message = `${idleText(`Task ${id}`, idle, `since ${timeText(idle.sinceMs)} UTC`)}${others}`;
  const idleSinceTime = isoTime(idle.sinceMs);
  const detail = { task: id, run, array: array ?? null, kind: idle.kind, idleSinceTime };
  return createEvent('TaskIdle', `${array ?? id}.${run}-${idle.kind}-${idleSinceTime.slice(0, 10)}`, message, detail);
}

const nodeDetail = ({ instanceId, slotLaunch, instanceType, zone, lifecycle, launchTimeMs }: NodeView) => ({
  instanceId,
  slot: slotLaunch?.slot ?? null,
  generation: slotLaunch?.generation ?? null,
  instanceType,
  zone,
  capacityType: lifecycle,
  launchTime: isoTime(launchTimeMs),
});

const inSlotText = ({ slotLaunch }: NodeView): string => (slotLaunch === null ? '' : ` in slot ${slotLaunch.slot}`);

const isoTime = (ms: number): string => new Date(ms).toISOString();

/** Returns the node's price in USD per hour, or null if the node is on-demand or the price is unknown. */
function spotPrice({ instanceType, zone, lifecycle }: NodeView, prices: readonly SpotPrice[]): number | null {
  if (lifecycle !== 'spot') return null;
  return prices.find((price) => price.instanceType === instanceType && price.zone === zone)?.usdPerHour ?? null;
}
