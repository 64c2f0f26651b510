/**
 * The events that the fallback functions publish for users. docs/events.md describes them.
 *
 * Agents have no permission to publish, and the functions learn every fact from EC2, S3, or the tags of the nodes. To
 * add an event, add a function here, its name in `lib/events.ts`, and its section in the page.
 */
import type { NodeView } from '../cloud.js';
import { CAUSES, type DrainCause } from '../interruption/causes.js';
import { repairText } from '../release/repair-tag.js';
import { isLiveNode, partitionedNodes } from '../slots/nodes.js';
import { STOPPED_UPDATE } from '../slots/tags.js';
import { type TaskRecord, taskKey } from '../tasks/queue/task.js';
import type { WallMs } from '../time.js';
import type { Filled } from './fill.js';
import type { ClusterEvent, SpotPrice } from './port.js';
import type { TerminationMetrics } from './termination-metrics.js';

export const EVENTS = [
  'NodeInterrupted',
  'NodeReplaced',
  'SlotEmpty',
  'OperatorActionRequired',
  'TaskCompleted',
  'TaskFailed',
  'WorkloadRestarted',
] as const;

const event = (
  name: (typeof EVENTS)[number],
  fact: string,
  message: string,
  detail: ClusterEvent['detail'],
): ClusterEvent => ({ name, id: `${name}-${fact}`, detail: { message, ...detail } });

export function nodeInterrupted(node: NodeView, noticeMs: WallMs): ClusterEvent {
  const { instanceId } = node;
  const message = `EC2 interrupts node ${instanceId}${slotText(node)}.`;
  return event('NodeInterrupted', instanceId, message, { node: nodeOf(node), noticeTime: timeOf(noticeMs) });
}

export function nodeReplaced(
  lost: NodeView,
  replacement: NodeView,
  metrics: TerminationMetrics | null,
  prices: readonly SpotPrice[],
): ClusterEvent {
  const cause = causeOf(metrics);
  const title = cause === 'failure' ? 'node failure' : CAUSES[cause].title;
  const priced = (node: NodeView) => ({ ...nodeOf(node), spotUsdPerHour: priceOf(node, prices) });
  return event(
    'NodeReplaced',
    lost.instanceId,
    `Node ${replacement.instanceId} replaced ${lost.instanceId}${slotText(lost)}. Cause: ${title}.`,
    {
      cause,
      node: priced(lost),
      replacement: { ...priced(replacement), isServing: replacement.phase === 'serving' },
      deregisteredAfterMs: metrics?.failoverMs ?? null,
      replacementLaunchedAfterMs: metrics?.replacementMs ?? null,
      drainedAfterMs: metrics?.drainMs ?? null,
      droppedRequests: metrics?.requestsLost ?? null,
    },
  );
}

/** A node without its own report failed, unless EC2 reports an interruption. */
function causeOf(metrics: TerminationMetrics | null): DrainCause | 'failure' {
  if (metrics === null || !Object.hasOwn(CAUSES, metrics.cause)) return 'failure';
  return metrics.withoutNotice && metrics.cause === 'stop' ? 'failure' : (metrics.cause as DrainCause);
}

/** Returns an event for the last restart that each node reports in its tag. */
export const workloadRestarts = (nodes: readonly NodeView[]): readonly ClusterEvent[] =>
  nodes.flatMap((node) => {
    const { instanceId, repair = null } = node;
    if (repair === null || repair.restarts === 0) return [];
    const { workload, restarts, atMs } = repair;
    const message = `Node ${instanceId}${slotText(node)}: ${repairText({ ...repair, action: 'restarted' })}`;
    const detail = { node: nodeOf(node), workload, restarts, restartTime: timeOf(atMs) };
    return event('WorkloadRestarted', `${instanceId}-${workload}-${atMs}`, message, detail);
  });

/** Returns an event for each slot that a function could not fill. */
export const emptySlots = (filled: readonly Filled[]): readonly ClusterEvent[] =>
  filled.flatMap(({ slotLaunch: { slot, generation }, instanceId, error, optional }) =>
    instanceId !== null || error === null || optional
      ? []
      : event('SlotEmpty', `${slot}.${generation}`, `Slot ${slot} has no node: ${error.code}.`, {
          slot,
          generation,
          reason: error.code,
        }),
  );

/** The maximum number of nodes in an event. */
const MAX_NODES = 20;

/**
 * Returns an event for each kind of problem that only an operator can fix. A problem can last, so its ID contains the
 * date.
 */
export function operatorActions(
  nodes: readonly NodeView[],
  filled: readonly Filled[],
  nowMs: WallMs,
): readonly ClusterEvent[] {
  const live = nodes.filter(isLiveNode);
  const problem = (
    kind: string,
    message: string,
    affected: readonly NodeView[],
    causes: readonly (string | null | undefined)[],
  ): readonly ClusterEvent[] => {
    if (affected.length === 0 && causes.length === 0) return [];
    // Nodes write some of these causes into their tags.
    const words = [...new Set(causes.flatMap((text) => text?.split(' ') ?? []))].filter((one) => WORD.test(one)).sort();
    const sentence = `${message}${words.length === 0 ? '' : `: ${words.join(', ')}`}.`;
    return [
      event('OperatorActionRequired', `${kind}-${timeOf(nowMs).slice(0, 10)}`, sentence, {
        problem: kind,
        causes: words,
        nodes: affected.slice(0, MAX_NODES).map(({ instanceId }) => instanceId),
      }),
    ];
  };
  const looping = live.filter(({ crashLoop }) => (crashLoop ?? null) !== null);
  const failing = live.filter(hasSharedFailure);
  const denied = nodes.filter(({ launchDenied }) => (launchDenied ?? null) !== null);
  const rejected = filled.flatMap(({ error }) =>
    error?.kind === 'configuration' || error?.kind === 'quota' ? error.code : [],
  );
  return [
    ...problem('launch-rejected', 'EC2 rejects launches', [], rejected),
    ...problem(
      'node-launch-denied',
      'EC2 denies launches by nodes',
      denied,
      denied.map((node) => node.launchDenied),
    ),
    ...problem(
      'crash-loop',
      'Workloads exit repeatedly',
      looping,
      looping.map((node) => node.crashLoop),
    ),
    ...problem(
      'shared-failure',
      'Most nodes are unhealthy, so none is replaced',
      failing,
      failing.map((node) => node.repair?.workload),
    ),
    ...problem('update-stopped', 'A rolling update has stopped', live.filter(hasStoppedUpdate), []),
    ...problem('network-partition', 'Nodes cannot reach each other', partitionedNodes(nodes), []),
  ];
}

/** The node tried to replace itself with a newer version, but its replacements did not become healthy. */
export const hasStoppedUpdate = ({ blockedDisruption }: NodeView): boolean =>
  blockedDisruption?.startsWith(STOPPED_UPDATE) === true;

/** The node is unhealthy together with most others. */
export const hasSharedFailure = ({ repair }: NodeView): boolean => repair?.action === 'shared';

/** An error code, or the name of a workload. */
const WORD = /^[\w.-]{1,100}$/;

/** Returns null for canceled tasks, because a user canceled them. */
export function taskEnded({ spec, lease }: TaskRecord): ClusterEvent | null {
  const { id, run, submittedMs } = spec;
  const isCompleted = lease.state === 'done';
  if (!isCompleted && lease.state !== 'failed') return null;
  const last = lease.attempts.at(-1);
  const exitCode = last?.exitCode ?? null;
  const endedMs = last?.endedMs ?? null;
  const message = isCompleted ? `Task ${id} completed.` : `Task ${id} failed with exit code ${exitCode ?? 'unknown'}.`;
  return event(isCompleted ? 'TaskCompleted' : 'TaskFailed', taskKey(spec), message, {
    task: id,
    run,
    exitCode,
    failures: lease.failures,
    submittedTime: timeOf(submittedMs),
    endedTime: endedMs === null ? null : timeOf(endedMs),
  });
}

const nodeOf = ({ instanceId, slotLaunch, instanceType, zone, lifecycle, launchTimeMs }: NodeView) => ({
  instanceId,
  slot: slotLaunch?.slot ?? null,
  generation: slotLaunch?.generation ?? null,
  instanceType,
  zone,
  capacityType: lifecycle,
  launchTime: timeOf(launchTimeMs),
});

const slotText = ({ slotLaunch }: NodeView): string => (slotLaunch === null ? '' : ` in slot ${slotLaunch.slot}`);

const timeOf = (ms: number): string => new Date(ms).toISOString();

const priceOf = ({ instanceType, zone, lifecycle }: NodeView, prices: readonly SpotPrice[]): number | null =>
  lifecycle === 'spot'
    ? (prices.find((price) => price.instanceType === instanceType && price.zone === zone)?.usdPerHour ?? null)
    : null;
