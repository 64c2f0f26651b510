/**
 * Compares the outcomes of the two stories of a pair (story/pairs.ts). The second one must not end worse than the first.
 * Only a rule of the manual excuses a difference, and only if the faults and commands of the story have made it apply.
 */
import { behaviorOf } from '../world/program.ts';
import { flawIn } from '../world/services.ts';
import type { Task } from '../world/tasks.ts';
import type { World } from '../world/world.ts';
import { runs, versionOf } from './deployments.ts';
import { isLate } from './on-demand.ts';
import { hasCapacity, isPausedNow } from './supply.ts';
import { Violation } from './violation.ts';

/** What the second story adds: a fault that passes, a task that may get On-Demand, or a larger cluster or surge. */
export type Addition = 'fault' | 'task' | 'size';

interface Worlds {
  readonly first: World;
  readonly second: World;
}

const commandsOf = ({ timeline }: World): string =>
  timeline.flatMap((line) => />> (?:deploy|redeploy|rollback|scale|fix-size|update)\b.*/.exec(line) ?? []).join();

const hasFlaw = (world: World, { spec }: World['stack']['history'][number]): boolean =>
  !world.isSound(spec) || spec.workloads.some(flawIn);

/** True if the version is new, and has a defect or has met a fault. A version that has come back is tried until it runs. */
function mayFail(world: World, deployment: World['stack']['history'][number]): boolean {
  const { nodes, checks, alarms, stack } = world;
  const { spec, startedMs } = deployment;
  if (hasFlaw(world, deployment)) return true;
  if (deployment === stack.history.at(-1) && checks.hasRollbackBegun) return false;
  const isHit = [...nodes.values()].some(
    (node) => (node.machine === null ? node.launchedMs >= startedMs : runs(node, spec)) && checks.wasHarmed(node),
  );
  return isHit || alarms.firings.some(({ untilMs }) => (untilMs ?? startedMs) >= startedMs);
}

/** Each rule starts with its page in docs/. */
const RULES = {
  'updates.md: a version that fails its trial or its rollout stays failed until the next deployment': ({ second }) =>
    second.stack.history.slice(-1).some((last) => mayFail(second, last)),
  'updates.md: CloudFormation rolls back a deployment that fails': ({ first, second }) =>
    [first, second].some(
      (world) =>
        world.stack.history.some(({ isRollback }) => isRollback) &&
        world.stack.history.some((one) => mayFail(world, one)),
    ),
  'updates.md: the last command decides, and these commands waited for moments that came differently': (worlds) =>
    commandsOf(worlds.first) !== commandsOf(worlds.second),
  'concepts.md: a launch waits while EC2 has no capacity or quota for it': ({ second }) =>
    second.spec.launch.pools.some((pool) =>
      (['spot', 'on-demand'] as const).some((kind) => !hasCapacity(second, pool, kind, second.live)),
    ),
  'design/failover.md: a cluster whose new nodes never become healthy keeps trying until the cause is gone': ({
    second,
  }) =>
    [...second.breakages].some(({ templateDigest }) => templateDigest === undefined) ||
    second.isDatabaseDown ||
    second.stack.revoked !== null ||
    second.cloud.refusesTerminations,
  'updates.md: a paused cluster replaces and removes no node': ({ second }) => isPausedNow(second),
  'runbook.md: without repairs, a sick node stays': ({ second }) =>
    !second.spec.policy.repair && second.live.some(({ isIll }) => isIll),
  'scaling.md: the size follows the time of day, and a load can suit several sizes': ({ second: { setup } }) =>
    setup.scale === 'load' || setup.schedule.length > 0,
  'scaling.md: a cluster for tasks keeps slots for the tasks that wait': ({ first, second }) =>
    second.setup.scale === 'tasks' && first.tasks.open.size + second.tasks.open.size > 0,
  'concepts.md: a launch falls back to On-Demand if Spot has no capacity or quota': ({ second }) =>
    second.checks.launches.hasRefusedSpot && second.spec.launch.onDemandAfter !== null,
} satisfies Record<string, (worlds: Worlds) => boolean>;

type Rule = keyof typeof RULES;
const rulesAbout = (...texts: readonly string[]): Rule[] =>
  (Object.keys(RULES) as Rule[]).filter((rule) => texts.some((text) => rule.includes(text)));

const LASTING = rulesAbout('fails its trial', 'a launch waits', 'never become healthy', 'paused', 'without repairs');
const OTHER_SPEC = rulesAbout('rolls back', 'last command');

interface Difference {
  readonly text: string;
  readonly detail: string;
  /** The rule that excuses it, if one does. */
  readonly rule: string | undefined;
}

/** Returns the differences with the rules that excuse them. @throws Violation if one has no such rule */
export function compareOutcomes(addition: Addition, first: World, second: World): string[] {
  const worlds = { first, second };
  const differences =
    addition === 'task' ? [...onDemandNodes(worlds)] : [...versionAndSize(worlds, addition), ...tasks(worlds)];
  return differences.map(({ text, detail, rule }) => {
    if (rule === undefined) throw new Violation('Progress', `with the added ${addition}, ${text} (${detail})`);
    return `${text} (${detail}). See ${rule}.`;
  });
}

const firstOf = (rules: readonly Rule[], worlds: Worlds): Rule | undefined => rules.find((rule) => RULES[rule](worlds));

function* versionAndSize(worlds: Worlds, addition: Addition): Iterable<Difference> {
  const { first, second } = worlds;
  const outdated = ({ live, spec }: World): number => live.filter((node) => node.machine && !runs(node, spec)).length;
  const isSameSpec = versionOf(first.spec) === versionOf(second.spec);
  if (!isSameSpec)
    yield { text: 'another version is deployed', detail: versionOf(second.spec), rule: firstOf(OTHER_SPEC, worlds) };
  if (outdated(first) === 0 && outdated(second) > 0)
    yield { text: 'nodes keep another version', detail: `${outdated(second)} nodes`, rule: firstOf(LASTING, worlds) };
  const sizes = `${second.servingSlots} of ${second.slots.size} slots serve`;
  if (first.servingSlots === first.slots.size && second.servingSlots < second.slots.size)
    yield { text: 'slots do not serve', detail: sizes, rule: firstOf(LASTING, worlds) };
  const resizes = rulesAbout('last command', 'time of day', 'keeps slots', 'paused');
  if (addition === 'fault' && first.slots.size !== second.slots.size)
    yield { text: 'the size differs', detail: `${sizes}, not ${first.slots.size}`, rule: firstOf(resizes, worlds) };
}

function* tasks(worlds: Worlds): Iterable<Difference> {
  const { first, second } = worlds;
  for (const before of first.tasks.all.values()) {
    const task = second.tasks.all.get(before.id);
    if (before.doneMs === null || task === undefined) continue;
    if (task.doneMs === null)
      yield { text: 'a task is not done', detail: task.id, rule: whyNotDone(task, second) ?? firstOf(LASTING, worlds) };
    else if (isLate(task, second) && !isLate(before, first)) {
      const excuse = second.checks.deadlines.excuseOf(task);
      yield { text: 'a task is late', detail: task.id, rule: excuse && `hardware.md: ${excuse}` };
    }
  }
}

function whyNotDone(task: Task, world: World): string | undefined {
  const { spec, lease } = task;
  const { exit, deadly, reaction } = behaviorOf(spec);
  if (lease?.state === 'canceled' || world.timeline.some((line) => line.includes('>> cancel')))
    return 'tasks.md: a user has canceled the task, or one that it waits for';
  if (exit > 0 || deadly || reaction !== undefined)
    return 'task-reference.md: a task fails once its program has used up the retries';
  if (spec.timeLimitMs !== undefined && lease?.state === 'failed')
    return 'task-reference.md: lost work counts toward the time limit';
  if (world.tasks.predecessorsOf(task).some(({ doneMs }) => doneMs === null))
    return 'task-reference.md: a task waits for those in its `after`';
  return undefined;
}

function* onDemandNodes(worlds: Worlds): Iterable<Difference> {
  const [before, after] = [worlds.first.checks.onDemand.peak, worlds.second.checks.onDemand.peak];
  if (after <= before + 1) return;
  const { second } = worlds;
  const { onDemandAfter, onDemandBase = 0 } = second.spec.launch;
  const rule =
    firstOf(rulesAbout('falls back'), worlds) ??
    (onDemandAfter === 0 || after <= onDemandBase + 1 ? 'concepts.md: the On-Demand base is never Spot' : undefined) ??
    (after <= onDemandBase + second.checks.onDemand.mostForTasks && second.checks.onDemand.askingTasks > 1
      ? 'hardware.md: each other task with a deadline or a flag can have a node too'
      : undefined);
  yield { text: 'more than one more node is On-Demand', detail: `${after} instead of ${before}`, rule };
}
