/** Progress, waste, and silence of slots: each one serves, with the version and in the place that the user has asked for. */
import { hasWorked } from '../../../core/release/versions.js';
import { typesOfSlot } from '../../../core/scaling/node-sizes.js';
import { slotRange } from '../../../core/scaling/scaler.js';
import { sizedSpec } from '../../../core/scaling/size.js';
import { ofTypes } from '../../../core/slots/pools.js';
import { isCurrent } from '../../../core/spec/revision.js';
import type { PoolSpec } from '../../../core/spec/spec.js';
import type { Issue } from '../../../tools/client/view/view.js';
import { roomIn } from '../../../tools/emulator/ec2/model/pools.js';
import type { Machine } from '../world/machine.js';
import type { Node } from '../world/node.js';
import { IN_FLIGHT_PER_NODE, MEMORY_MIB, targetGroupArn } from '../world/setup.js';
import type { World } from '../world/world.js';
import type { Bounds } from './bounds.js';
import { type Concern, lackingSlots, namesCauseIn } from './concern.js';
import { isPausedNow, wouldLaunch } from './supply.js';

export interface Situation {
  readonly world: World;
  readonly bounds: Bounds;
  /** See `workingPools`. */
  readonly pools: readonly PoolSpec[];
  /** True if the only faults so far were lost nodes, messages, and calls. */
  readonly hasOnlyLosses: boolean;
}

export const names = (nodes: readonly Node[]): string => nodes.map(({ name }) => name).join(' and ');

/**
 * True if a user has asked for the replacement of a node that waits for its tasks: with `synkti replace`, a deployment, or
 * `synkti avoid-zone`. A repair counts too, because the service needs the new node and the tasks need the old one. So does an
 * optional replacement that could not foresee a long task. That wait is documented, up to `taskWaitTime`, and the
 * status must name it.
 */
export function isAskedFor(inSlot: readonly Node[]): boolean {
  const isWaiting = inSlot.some(({ machine }) => machine?.isRunning && machine.controller.taskWait !== null);
  const isRepaired = inSlot.some(({ machine }) => machine?.controller.repair?.isReplacing);
  const hasReason = (node: Node): boolean => node.launchedBy === 'operator' || node.wasUnwanted || node.seemedFree;
  return isWaiting && (isRepaired || inSlot.some(hasReason));
}

/** Only the reconciler ends a node that hangs. */
const nodesOf = ({ live, setup }: World): readonly Node[] =>
  setup.functions === 'all' ? live : live.filter(({ failedMs }) => failedMs === null);

export function* serviceConcerns(situation: Situation): Iterable<Concern> {
  const { world } = situation;
  // Only the functions can recover from the loss of all nodes.
  if (world.setup.functions !== 'all' && nodesOf(world).length === 0) return;
  if (world.setup.hasWeb || world.setup.scale !== 'tasks') yield* emptySlots(situation);
  yield* extraNodes(situation);
  yield* replacements(situation);
  yield* size(situation);
  if (world.setup.hasWeb && world.servingSlots === world.slots.size && world.slots.size > 0)
    yield* placement(situation);
}

function* emptySlots({ world, bounds, pools, hasOnlyLosses }: Situation): Iterable<Concern> {
  const serving = world.live.filter(({ machine }) => machine?.isServing);
  // Beyond the minimum, a slot of a larger size is there for its tasks, and the checks of tasks cover it.
  const isForTasks = (slot: number): boolean =>
    world.sizes.at(-1)?.sizes?.[slot] !== undefined && serving.length >= Math.max(1, world.spec.scaling?.min ?? 0);
  const empty = [...world.slots].filter((slot) => !serving.some((node) => node.slot === slot) && !isForTasks(slot));
  if (empty.length === 0) return;
  const available = world.isDatabaseDown ? [] : pools.filter((pool) => wouldLaunch(world, pool, world.live));
  // A slot gets another size only if its node is given up, and a paused cluster gives up no node.
  const fixedTypes = (slot: number): readonly string[] | undefined =>
    isPausedNow(world) && world.live.some((node) => node.slot === slot)
      ? typesOfSlot(sizedSpec(world.spec, world.sizes.at(-1) ?? null), slot)?.at(-1)
      : undefined;
  const lossMs = bounds.lossMs + (serving.length === 0 ? world.setup.reconcileMs : 0);
  // Only an update replaces a node whose version has never worked, and a pause stops updates.
  const awaitsUpdate = ({ controller: { revision } }: Machine): boolean =>
    !isCurrent(revision, world.spec) && !hasWorked(revision, world.spec, world.releaseRecord);
  const isHeldBack = (slot: number): boolean =>
    world.machines.some((one) => one.node.slot === slot && awaitsUpdate(one));
  // A task can crash 20 nodes in a row before it fails. Each of these is a new loss.
  const progress = [...world.nodes.values()].filter((node) => node.hasRunTask && node.failedMs !== null).length;
  for (const slot of empty) {
    const isPossible = ofTypes(available, fixedTypes(slot)).length > 0;
    yield {
      check: isPossible ? 'Progress' : 'No silence',
      text: `slot ${slot} does not serve`,
      progress,
      boundMs: hasOnlyLosses ? lossMs : bounds.fillMs,
      // If most nodes are sick, new ones would probably be sick too, so Synkti only reports that.
      isExplainedBy: isPossible
        ? ({ kind, slots }) =>
            (kind === 'shared-failure' && slots.includes(slot)) || (kind === 'paused' && isHeldBack(slot))
        : namesCauseIn([slot]),
    };
  }
}

function* extraNodes({ world, bounds }: Situation): Iterable<Concern> {
  const nodes = nodesOf(world);
  const boundMs = bounds.handoverMs;
  for (const slot of new Set(nodes.map((node) => node.slot))) {
    const inSlot = nodes.filter((node) => node.slot === slot);
    const states = inSlot.flatMap(({ machine }) => (machine?.isRunning ? machine.controller : []));
    if (isPausedNow(world) && states.length === inSlot.length && !world.slots.has(slot)) continue;
    // An on-demand node for a task with a deadline stays on purpose.
    if (states.some((one) => one.blockedDisruption?.cause === 'on-demand-request')) continue;
    if (inSlot.length > 1) {
      const serves = inSlot.some(({ machine }) => machine?.isServing);
      const text = `${names(inSlot)} share a slot`;
      const explained = (!serves || isAskedFor(inSlot)) && { isExplainedBy: namesCauseIn([slot]) };
      // A standby node stays for `atRiskMs`, and that period can be extended once.
      const standbyMs = states.some(({ standby }) => standby === 'keep') ? 2 * world.spec.policy.atRiskMs : 0;
      yield { check: 'No waste', text, progress: standbyMs, boundMs: boundMs + standbyMs, ...explained };
    } else if (!world.slots.has(slot) && !states.some(({ immovableTasks }) => immovableTasks > 0)) {
      // A node may stay in place of one that another slot lacks.
      const lacking = lackingSlots(world);
      const text = `${names(inSlot)} has no slot`;
      yield { check: 'No waste', text, boundMs, ...(lacking.length > 0 && { isExplainedBy: namesCauseIn(lacking) }) };
    }
  }
}

/** The reconciler starts no voluntary replacement while any agent holds back a disruption. */
const blockedSlots = ({ machines }: World): number[] =>
  machines.flatMap(({ node, controller }) => (controller.blockedDisruption === null ? [] : node.slot));

/** An update, a renewal, or the move out of a zone completes, or is reported as stuck. */
function* replacements({ world, bounds }: Situation): Iterable<Concern> {
  const { spec, setup, releaseRecord, machines } = world;
  const isOutdated = ({ machine }: Node): boolean => !isCurrent(machine?.controller.revision ?? '', spec);
  const isAvoided = ({ record }: Node): boolean => releaseRecord?.avoidedZones?.includes(record.zone) ?? false;
  for (const { node } of machines) node.wasUnwanted ||= isOutdated(node) || isAvoided(node);
  // A replacement waits for the tasks that would lose their work.
  if (machines.some(({ controller }) => controller.immovableTasks > 0)) return;
  const nodes = machines.filter(({ node }) => world.slots.has(node.slot)).map(({ node }) => node);
  const avoided = releaseRecord?.avoidedZones ?? [];
  const hasOtherZone = spec.launch.pools.some(({ zone }) => !avoided.includes(zone));
  const isPaused = isPausedNow(world);
  // Nodes keep reaching their age, so only those count that have done so by the last command.
  const oldestLaunchMs =
    Math.min(world.calmFromMs, world.queue.nowMs) - (setup.maxNodeAgeMs ?? Number.POSITIVE_INFINITY);
  const due = {
    'the update does not replace': nodes.filter((node) => !isPaused && isOutdated(node)),
    'the avoided zone keeps': nodes.filter((node) => hasOtherZone && isAvoided(node)),
    'no renewal replaces': nodes.filter(({ launchedMs }) => !isPaused && launchedMs <= oldestLaunchMs),
  };
  // One replacement can wait for those of another kind.
  const progress = Object.values(due).flat().length;
  const dueSlots = Object.values(due).flatMap((waiting) => waiting.map(({ slot }) => slot));
  const isExplainedBy = namesCauseIn([...dueSlots, ...lackingSlots(world), ...blockedSlots(world)]);
  for (const [what, waiting] of Object.entries(due)) {
    if (waiting.length === 0) continue;
    const text = `${what} ${names(waiting)}`;
    yield { check: 'Progress', text, progress, boundMs: bounds.replacementMs, isExplainedBy };
  }
}

function* size({ world, bounds }: Situation): Iterable<Concern> {
  const { spec, slots, setup } = world;
  if (spec.scaling === undefined) return;
  const { min, max } = slotRange(spec.scaling, world.context().wallMs);
  const boundMs = bounds.resizeMs;
  // A higher minimum waits for the tasks of nodes that use up the limit of vCPUs. Only a serving node adds slots.
  const isExplainedBy = (issue: Issue): boolean =>
    issue.kind === 'below-minimum' || (world.servingSlots === 0 && namesCauseIn([...slots])(issue));
  if (slots.size < min)
    yield { check: 'Progress', text: `the cluster has fewer slots than ${min}`, boundMs, isExplainedBy };
  // If no node works, the reconciler turns the cluster off. A restarted agent reports its failure after the boot timeout.
  if (max === 0 && slots.size > 0 && setup.functions === 'all' && !isPausedNow(world))
    yield { check: 'No waste', text: 'the cluster is not turned off', boundMs: boundMs + bounds.fillMs };
  // Without a node, nothing measures the load.
  if (setup.scale !== 'load' || world.servingSlots < Math.max(1, slots.size)) return;
  const needed =
    world.machines.reduce((sum, { services }) => sum + services.otherInFlight, world.load) / IN_FLIGHT_PER_NODE;
  // A node reports whole requests, so the sum can differ from the load.
  const [least, most] = [Math.floor(needed / 1.2), needed === 0 ? 0 : Math.ceil(1.3 * needed) + 1];
  const text = `the cluster has ${slots.size} slots for the load of ${needed.toFixed(1)} nodes`;
  if (slots.size < Math.min(least, max)) yield { check: 'Progress', text, boundMs };
  if (slots.size > Math.max(Math.min(most, max), min) && !isPausedNow(world))
    yield { check: 'No waste', text, boundMs };
}

/** Where the replicas, the singleton, and the nodes are, once every slot serves. */
function* placement({ world, bounds, pools, hasOnlyLosses }: Situation): Iterable<Concern> {
  const { spec, setup, machines, slots } = world;
  const boundMs = hasOnlyLosses ? bounds.lossMs + bounds.overLimitMs : bounds.fillMs;
  // The lock of a node that hangs is free only when EC2 has ended that node.
  const mayBeLocked = nodesOf(world).length < world.live.length;
  if (setup.singleton !== null && !mayBeLocked && !machines.some(({ services }) => services.serves('solo'))) {
    const hosts = machines.flatMap(({ node, services }) => (services.runs('solo') ? node.slot : []));
    yield {
      check: 'Progress',
      text: 'no node runs the singleton',
      boundMs: bounds.fillMs,
      isExplainedBy: namesCauseIn(hosts),
    };
  }
  if (nodesOf(world).length !== slots.size) return;
  const problem = setup.replicas.length === 0 ? null : replicaProblem(world);
  if (problem !== null) yield { check: 'Progress', text: problem, boundMs };

  const zones = [...new Set(spec.launch.pools.map(({ zone }) => zone))];
  const counts = zones.map((zone) => world.live.filter(({ record }) => record.zone === zone).length);
  const isFree = pools.length === spec.launch.pools.length && pools.every((one) => wouldLaunch(world, one, world.live));
  // A move between zones is not worth an on-demand node.
  const { ec2 } = world.cloud;
  const hasAllSpot = [...ec2.pools.values()].every((pool) => roomIn(ec2, pool, 'spot').count > 0);
  const mayMove = isFree && hasAllSpot && setup.functions === 'all' && !isPausedNow(world);
  if (
    mayMove &&
    Math.max(...counts) - Math.min(...counts) > 1 &&
    !machines.some((m) => m.controller.immovableTasks > 0)
  ) {
    const text = `the zones have ${counts} nodes`;
    const isExplainedBy = (issue: Issue): boolean =>
      issue.kind === 'broken-zone' || namesCauseIn(blockedSlots(world))(issue);
    yield { check: 'Progress', text, boundMs: bounds.balanceMs, isExplainedBy };
  }
}

/** Each workload has its number of replicas as far as they fit, and exactly these are targets. */
function replicaProblem({ spec, machines, cloud, slots, setup }: World): string | null {
  let [total, wanted] = [0, 0];
  for (const workload of spec.workloads) {
    if (workload.kind === 'tasks' || workload.replicas === undefined || workload.name === 'solo') continue;
    const { name, replicas } = workload;
    const targets = cloud.targetsIn(targetGroupArn(name));
    const serving = machines.filter(({ services }) => services.serves(name));
    const stray = machines.find((machine) => !serving.includes(machine) && targets.has(machine.id));
    if (stray !== undefined) return `${stray.node.name} is a target of ${name}, which does not run there`;
    const hidden = serving.find(({ id }) => !targets.has(id));
    if (hidden !== undefined) return `${hidden.node.name} serves ${name}, but is not a target`;
    if (serving.length > replicas) return `${name} has ${serving.length} replicas instead of ${replicas}`;
    total += serving.length;
    wanted += Math.min(replicas, slots.size);
  }
  const fitting = Math.min(wanted, slots.size * Math.floor(MEMORY_MIB / setup.replicaMiB));
  return total === fitting ? null : `${total} replicas serve instead of ${fitting}`;
}
