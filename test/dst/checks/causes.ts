/**
 * The excuses that the checks accept. Each function returns a cause only if the faults and commands of the story have made
 * it true, and says which issues of `synkti status` name it. So an issue alone excuses nothing.
 */

import type { Issue } from '@synkti/client/view';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { MINUTE_MS } from '@synkti/core/units';
import { type Node, names } from '../world/node.ts';
import { behaviorOf, neverSaves, restoredSteps } from '../world/program.ts';
import type { Task } from '../world/tasks.ts';
import type { World } from '../world/world.ts';
import type { Cause, Situation } from './concern.ts';
import { hasCapacity, isPausedNow } from './supply.ts';
import { hasVersion } from './versions.ts';

type Kinds = readonly Issue['kind'][];

export const ILLNESSES: Kinds = [
  ...(['unhealthy', 'crash-loop', 'repair', 'shared-failure', 'full-disk'] as const),
  ...(['starting', 'stuck-boot', 'boot-failure', 'launch-loop'] as const),
];
const REFUSALS: Kinds = ['empty-slot', 'replacement-refused'];
/** Without a `cause`, these only say that something is missing or in progress. */
const SYMPTOMS: Kinds = ['empty-slot', 'starting'];
const FAILED_RELEASE: Kinds = ['version-failed', 'update-stopped'];
const DELAYS: Kinds = ['unsafe', 'replacement-delayed', 'kept-node'];

/** EC2 lists a node for a moment after its end, and the status is read only every other minute. */
const SLACK_MS = 3 * MINUTE_MS;

const isIn = (slots: readonly number[], kinds: Kinds, issue: Issue): boolean =>
  kinds.includes(issue.kind) &&
  (issue.cause !== undefined || !SYMPTOMS.includes(issue.kind)) &&
  issue.slots.some((slot) => slots.includes(slot));

export const causeIf = (isTrue: boolean, text: string, isNamedBy: Cause['isNamedBy']): Cause[] =>
  isTrue ? [{ text, isNamedBy }] : [];

/** The slots without a serving node. */
export const lackingSlots = ({ slots, live }: World): number[] =>
  [...slots].filter((slot) => !live.some((node) => node.slot === slot && node.machine?.isServing));

/** The nodes that EC2 lists, which is all that Synkti can know of. */
export const listedNodes = ({ nodes, queue, setup }: World): Node[] =>
  [...nodes.values()].filter(({ endedMs }) => queue.nowMs - (endedMs ?? queue.nowMs) < setup.visibleMs + SLACK_MS);

export const pause = (world: World): Cause[] =>
  causeIf(isPausedNow(world), 'the cluster is paused', ({ kind }) => kind === 'paused');

/** What has gone wrong in these slots: EC2 refuses launches, or faults have kept their nodes from working. */
export function troubleIn({ world, pools }: Situation, slots: readonly number[]): Cause[] {
  if (slots.length === 0) return [];
  const { spec } = world;
  const isRefused = spec.launch.pools.some(
    (pool) => !hasCapacity(world, pool, 'spot', world.live) || !hasCapacity(world, pool, 'on-demand', world.live),
  );
  const ill = listedNodes(world).filter(({ slot, lastIllMs }) => slots.includes(slot) && lastIllMs !== null);
  const illSlots = ill.map(({ slot }) => slot);
  const hasFailedStarts = listedNodes(world).some((node) => node.lastIllMs !== null && !node.hasBeenWell);
  // A failed version is why a slot stays empty only if no other version would work either.
  const hasNoVersion = pools.length === 0 || ill.some((node) => node.endedMs === null && hasVersion(node, spec));
  return [
    ...causeIf(isRefused, 'EC2 refuses launches', (issue) => isIn(slots, REFUSALS, issue)),
    ...causeIf(ill.length > 0, `faults have hit ${names(ill)}`, (issue) => isIn(illSlots, ILLNESSES, issue)),
    ...brokenZones(ill).map((cause) => ({
      ...cause,
      isNamedBy: (issue: Issue): boolean => issue.kind === 'broken-subnet' && cause.isNamedBy(issue),
    })),
    ...causeIf(hasFailedStarts, 'new nodes have failed', (issue) => isIn(slots, ['awaits-probes'], issue)),
    ...(hasNoVersion ? failedRelease(world) : []),
  ];
}

/** Synkti cannot tell the fault of a node from that of its zone, so it avoids the zone for a while. */
export const brokenZones = (ill: readonly Node[]): Cause[] =>
  [...new Set(ill.map(({ record }) => record.zone))].map((zone) => ({
    text: `a node has failed in ${zone}`,
    isNamedBy: ({ kind, text }) => (kind === 'broken-zone' || kind === 'broken-subnet') && text.includes(zone),
  }));

/** True if a rollback is deployed, and new nodes would work with its version. Its earlier failures then excuse nothing. */
export function canRollBack(world: World): boolean {
  const { pools, templateDigest = '' } = world.spec.launch;
  if (!world.checks.rollouts.isRollingBack || !world.isSound(world.spec) || world.isDatabaseDown) return false;
  return pools.every(({ zone, instanceType }) => world.defectAt(zone, instanceType, templateDigest) === undefined);
}

/** An update stops until the next deployment if nodes with its version do not work. */
export function failedRelease(world: World): Cause[] {
  if (canRollBack(world)) return [];
  const failed = world.checks.versions.harmedNodes();
  const text = `the new version has not worked on ${names(failed) || 'any node'}`;
  return causeIf(!world.isSound(world.spec) || failed.length > 0 || world.checks.rollouts.hasFailed, text, ({ kind }) =>
    FAILED_RELEASE.includes(kind),
  );
}

/** After a replacement that has not taken over, the next try comes when EC2 stops listing it. */
export function failedReplacements(situation: Situation, due: readonly Node[]): Cause[] {
  const { world } = situation;
  const isReplacement = (node: Node): boolean =>
    due.some(({ slot, launchedMs }) => slot === node.slot && launchedMs < node.launchedMs);
  // A task that requires On-Demand has started on the old node while this one booted.
  const wasSentAway = ({ slot, cause, record }: Node): boolean =>
    cause === 'surplus' &&
    record.lifecycle === 'spot' &&
    [...world.tasks.all.values()].some(
      ({ spec, starts }) =>
        spec.onDemandAfter !== undefined && starts.some(({ node }) => node.slot === slot && due.includes(node)),
    );
  const failed = listedNodes(world).filter(
    (node) => isReplacement(node) && (world.checks.wasHarmed(node) || wasSentAway(node)),
  );
  const slots = failed.map(({ slot }) => slot);
  const isNamedBy = (issue: Issue): boolean => isIn(slots, ['replacement-delayed'], issue);
  return [...causeIf(failed.length > 0, `faults have hit ${names(failed)}`, isNamedBy), ...troubleIn(situation, slots)];
}

/** The tasks of the node that would start over elsewhere. */
export const immovableTasks = ({ machine }: Node): TaskSpec[] =>
  [...(machine?.bridge?.worker.state.tasks.values() ?? [])]
    .map(({ spec }) => spec)
    .filter((spec) => spec.checkpoint === null || spec.suspend === true || neverSaves(behaviorOf(spec)));

/** How long the earlier executions of the task have run in vain. That is zero once its checkpoint in S3 holds any work. */
function unsavedWorkMs({ s3 }: World, { lease, starts }: Task): number {
  if (lease?.checkpoint != null && restoredSteps(s3, lease.checkpoint) !== 0) return 0;
  return starts.reduce((sum, { atMs, node }, index) => {
    const nextMs = starts[index + 1]?.atMs ?? atMs;
    return sum + Math.min(nextMs, node.endedMs ?? nextMs) - atMs;
  }, 0);
}

/** By the rule of the manual, that includes a task that has lost ten minutes of work, and has never saved any. */
export const hasImmovableTask = (world: World, node: Node): boolean =>
  immovableTasks(node).length > 0 ||
  [...world.tasks.open].some(
    (task) => task.starts.at(-1)?.node === node && unsavedWorkMs(world, task) >= 10 * MINUTE_MS,
  );

/** The manual gives a node 32 minutes to notice that the package index is back. A sick node does not wait for the index. */
const needsMissingIndex = ({ setup, queue }: World, { machine, isIll }: Node): boolean =>
  setup.indexDownMs > 0 &&
  !(isIll && machine?.isSick) &&
  queue.nowMs < setup.indexDownMs + 32 * MINUTE_MS &&
  (machine?.bridge?.worker.programs.running().length ?? 0) > 0;

/**
 * These nodes should go, but run tasks that cannot move. Once a node could drain, because its slot is gone or has another
 * node that serves, that counts for at most `taskWaitTime`.
 */
export function waitForTasks(world: World, nodes: readonly Node[]): Cause[] {
  const { spec, queue } = world;
  const waiting = nodes.filter(
    (node) =>
      (hasImmovableTask(world, node) || needsMissingIndex(world, node)) &&
      (node.dispensableMs === null || queue.nowMs - node.dispensableMs < spec.policy.taskWaitMs),
  );
  const isNamedBy = ({ kind, nodes: named }: Issue): boolean =>
    DELAYS.includes(kind) && waiting.some(({ id }) => named.includes(id));
  return causeIf(waiting.length > 0, `tasks of ${names(waiting)} cannot move`, isNamedBy);
}
