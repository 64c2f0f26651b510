/** Progress, waste, and silence of slots: each one serves, with the version and in the place that the user has asked for. */
import { hasWorked } from '@synkti/core/release/versions';
import { slotRange } from '@synkti/core/scaling/scaler';
import { isCurrent } from '@synkti/core/spec/revision';
import type { Machine } from '../world/machine.ts';
import { type Node, names } from '../world/node.ts';
import { IN_FLIGHT_PER_NODE, MEMORY_MIB, targetGroupArn } from '../world/setup.ts';
import type { World } from '../world/world.ts';
import { causeIf, hasImmovableTask, lackingSlots, listedNodes, pause, troubleIn, waitForTasks } from './causes.ts';
import type { Cause, Concern, Situation } from './concern.ts';
import { replacementConcerns } from './replacement-concerns.ts';
import { isPausedNow, poolsOfSlot, wouldLaunch } from './supply.ts';
import { hasSoundVersion } from './versions.ts';

/**
 * A node may wait for its tasks beside its replacement if a user has asked for that replacement: with `synkti replace`, a deployment, or
 * `synkti avoid-zone`. A repair counts too, because the service needs the new node and the tasks need the old one. So does an
 * optional replacement that could not foresee a long task. That wait is documented, up to `taskWaitTime`, and the
 * status must name it.
 */
export function askedForWait(world: World, inSlot: readonly Node[]): Cause[] {
  const hasReason = (node: Node): boolean =>
    node.launchedBy === 'operator' || node.wasUnwanted || node.seemedFree || node.lastIllMs !== null;
  return inSlot.length > 1 && inSlot.some(hasReason) ? waitForTasks(world, inSlot) : [];
}

const hasStarted = ({ machine }: Node): boolean => machine !== null && machine.services.served.size > 0;

/** Only the reconciler ends a node that hangs. */
const nodesOf = ({ live, setup }: World): readonly Node[] =>
  setup.functions === 'all' ? live : live.filter(({ failedMs }) => failedMs === null);

export function* serviceConcerns(situation: Situation): Iterable<Concern> {
  const { world } = situation;
  // Only the functions can recover from the loss of all nodes.
  if (world.setup.functions !== 'all' && nodesOf(world).length === 0) return;
  if (world.setup.hasWeb || world.setup.scale !== 'tasks') yield* emptySlots(situation);
  yield* extraNodes(situation);
  yield* replacementConcerns(situation);
  yield* size(situation);
  if (world.setup.hasWeb && world.servingSlots === world.slots.size && world.slots.size > 0)
    yield* placement(situation);
}

function* emptySlots(situation: Situation): Iterable<Concern> {
  const { world, bounds, pools, hasOnlyLosses } = situation;
  const serving = world.live.filter(({ machine }) => machine?.isServing);
  // Beyond the minimum, a slot of a larger size is there for its tasks, and the checks of tasks cover it.
  const isForTasks = (slot: number): boolean =>
    world.sizes.at(-1)?.sizes?.[slot] !== undefined && serving.length >= Math.max(1, world.spec.scaling?.min ?? 0);
  const empty = [...world.slots].filter((slot) => !serving.some((node) => node.slot === slot) && !isForTasks(slot));
  if (empty.length === 0) return;
  const isPossible = (slot: number): boolean => {
    // A slot gets another size only if its node is given up, and a paused cluster gives up no node.
    const isFixed = isPausedNow(world) && world.live.some((node) => node.slot === slot);
    const usable = world.isDatabaseDown ? [] : isFixed ? poolsOfSlot(world, slot, pools) : pools;
    return usable.some((pool) => wouldLaunch(world, pool, world.live, slot));
  };
  // Only an update replaces a node whose version has never worked, and a pause stops updates.
  const awaitsUpdate = ({ controller: { revision } }: Machine): boolean =>
    !isCurrent(revision, world.spec) && !hasWorked(revision, world.spec, world.releaseRecord);
  const isHeldBack = (slot: number): boolean =>
    world.machines.some((one) => one.node.slot === slot && awaitsUpdate(one));
  // A task can crash 20 nodes in a row before it fails. Each of these is a new loss.
  const progress = [...world.nodes.values()].filter((node) => node.hasRunTask && node.failedMs !== null).length;
  const listed = listedNodes(world);
  // Sick nodes are replaced one at a time if there are several.
  const sick = listed.filter((node) => node.lastIllMs !== null && node.failedMs === null && hasStarted(node));
  const hasFailedCanary = listed.some(
    (node) =>
      node.lastIllMs !== null &&
      sick.some(({ slot, launchedMs }) => slot === node.slot && launchedMs < node.launchedMs),
  );
  const canaryMs = sick.length > 1 ? bounds.canaryMs(hasFailedCanary) : 0;
  const cured = sick.filter(({ endedMs, cause }) => endedMs !== null && cause === 'repair').length;
  for (const slot of empty) {
    const inSlot = listed.filter((node) => node.slot === slot);
    const lastServedMs = Math.max(0, ...inSlot.map((node) => node.lastServedMs ?? 0));
    const ill = inSlot.filter(({ lastIllMs }) => (lastIllMs ?? -1) >= lastServedMs);
    // If no node has outlived this slot's node, the reconciler refills all slots, and one of them serves first.
    const hasSurvivor = serving.some(({ launchedMs }) => lastServedMs === 0 || launchedMs <= lastServedMs);
    const lossMs = bounds.lossMs + (hasSurvivor ? 0 : world.setup.reconcileMs);
    // The reconciler replaces only nodes that have never served.
    const isKept = !world.spec.policy.repair && ill.some((node) => node.machine?.isRunning && hasStarted(node));
    const isStuck = isKept || !isPossible(slot);
    yield {
      check: isStuck ? 'No silence' : 'Progress',
      text: `slot ${slot} does not serve`,
      progress: progress + cured,
      boundMs: hasOnlyLosses ? lossMs : bounds.refillMs(ill.length) + (ill.some(hasStarted) ? canaryMs : 0),
      causes: isStuck ? troubleIn(situation, [slot]) : isHeldBack(slot) ? pause(world) : [],
    };
  }
}

const runsDeadlineTask = ({ tasks }: World, { id }: Node): boolean =>
  [...tasks.open].some(({ spec, lease }) => lease?.holder === id && spec.deadline !== null);

function* extraNodes(situation: Situation): Iterable<Concern> {
  const { world, bounds } = situation;
  const nodes = nodesOf(world);
  const boundMs = bounds.handoverMs;
  // An on-demand node for a task with a deadline stays on purpose.
  const isPressed = world.queue.nowMs < world.checks.disturbances.pressedUntilMs;
  for (const slot of new Set(nodes.map((node) => node.slot))) {
    const inSlot = nodes.filter((node) => node.slot === slot);
    if (isPausedNow(world) && inSlot.every(({ machine }) => machine?.isRunning) && !world.slots.has(slot)) continue;
    if (isPressed && inSlot.some(({ record }) => record.lifecycle === 'on-demand')) continue;
    const hasSpotSuccessor = inSlot.at(-1)?.record.lifecycle === 'spot';
    // In a mere return to Spot, a task that requires On-Demand makes the successor leave.
    const kept = inSlot.filter(
      (node) => hasSpotSuccessor && node.record.lifecycle === 'on-demand' && world.checks.onDemand.isKeptForTask(node),
    );
    if (kept.some((node) => node.wasUnwanted || world.checks.wasHarmed(node) || runsDeadlineTask(world, node)))
      continue;
    if (inSlot.length > 1) {
      const serves = inSlot.some(({ machine }) => machine?.isServing);
      const text = `${names(inSlot)} share a slot`;
      // Without repairs, a node that has fallen ill stays for inspection.
      const isKept = !world.spec.policy.repair && inSlot.some((node) => node.isIll && hasStarted(node));
      // Such a node must send its successor away, even if it seemed free when that was launched.
      const isMereReturn =
        kept.length > 0 && inSlot.every((one) => one.launchedBy !== 'operator' && one.lastIllMs === null);
      const waits = isMereReturn ? [] : askedForWait(world, inSlot);
      const causes = [...(serves && !isKept ? [] : troubleIn(situation, [slot])), ...waits];
      // A standby node stays for `atRiskMs`, and that period can be extended once.
      const isWarned = inSlot.some(({ record }) => record.rebalanceNoticeMs !== null);
      const standbyMs = isWarned && world.spec.policy.rebalance === 'standby' ? 2 * world.spec.policy.atRiskMs : 0;
      yield { check: 'No waste', text, progress: standbyMs, boundMs: boundMs + standbyMs, causes };
    } else if (!world.slots.has(slot)) {
      const causes = [...standsIn(situation), ...waitForTasks(world, inSlot)];
      yield { check: 'No waste', text: `${names(inSlot)} has no slot`, boundMs, causes };
    }
  }
}

/** A node without a slot may stay in place of one that another slot lacks. */
export const standsIn = (situation: Situation): Cause[] => troubleIn(situation, lackingSlots(situation.world));

function* size(situation: Situation): Iterable<Concern> {
  const { world, bounds } = situation;
  const { spec, slots, setup } = world;
  if (spec.scaling === undefined) return;
  const { min, max } = slotRange({ ...spec.scaling, heldUntilMs: world.size?.heldUntilMs }, world.context().wallMs);
  const boundMs = bounds.resizeMs;
  // A higher minimum waits for the tasks of nodes that use up the limit of vCPUs. Only a serving node adds slots.
  if (slots.size < min) {
    const isLimited = setup.totalVCpuMax !== undefined && world.live.some((node) => hasImmovableTask(world, node));
    const causes = [
      ...causeIf(
        isLimited || (setup.totalVCpuMax !== undefined && isPausedNow(world)),
        'the vCPUs are used up',
        ({ kind }) => kind === 'below-minimum',
      ),
      ...(world.servingSlots === 0 ? troubleIn(situation, [...slots]) : []),
    ];
    yield { check: 'Progress', text: `the cluster has fewer slots than ${min}`, boundMs, causes };
  }
  yield* onDemandBase(situation, min);
  // If no node works, the reconciler turns the cluster off. A restarted agent reports its failure after the boot timeout.
  if (max === 0 && slots.size > 0 && setup.functions === 'all' && !isPausedNow(world))
    yield { check: 'No waste', text: 'the cluster is not turned off', boundMs: boundMs + bounds.fillMs };
  // Without a node, nothing measures the load.
  if (setup.scale !== 'load' || world.servingSlots < Math.max(1, slots.size)) return;
  const countsRequests = setup.metric === 'concurrency' || setup.metric === 'requests';
  const others = world.machines.reduce((sum, { services }) => sum + (countsRequests ? services.otherInFlight : 0), 0);
  const needed = (world.load + others) / IN_FLIGHT_PER_NODE;
  // A cluster keeps spare nodes for an hour after it has lost a Spot node.
  const isLost = ({ record, failedMs, wasHit }: Node): boolean =>
    record.interruption !== null || failedMs !== null || wasHit;
  const spare = listedNodes(world).some(isLost) ? spec.scaling.overprovision : 0;
  // A node reports whole requests, so the sum can differ from the load.
  const [least, most] = [Math.floor(needed / 1.2), needed === 0 ? 0 : Math.ceil(1.3 * needed) + 1];
  const text = `the cluster has ${slots.size} slots for the load of ${needed.toFixed(1)} nodes`;
  if (slots.size < Math.min(least, max)) yield { check: 'Progress', text, boundMs };
  if (slots.size > Math.max(Math.min(most + spare, max), min) && !isPausedNow(world))
    yield { check: 'No waste', text, boundMs };
}

/** The slots of the base go last. A cluster for tasks keeps only those within its minimum. */
function* onDemandBase({ world, bounds }: Situation, min: number): Iterable<Concern> {
  const { spec, slots, setup, tasks } = world;
  const base = Math.min(spec.launch.onDemandBase ?? 0, slots.size, setup.scale === 'tasks' ? min : slots.size);
  if ([...slots].filter((slot) => slot < (spec.launch.onDemandBase ?? 0)).length >= base) return;
  // The base makes way for a task that could never start beside it.
  const mayYield =
    setup.scale === 'tasks' &&
    (setup.totalVCpuMax !== undefined || (spec.scaling?.max ?? 0) <= (spec.launch.onDemandBase ?? 0));
  if (mayYield && tasks.open.size > 0) return;
  const boundMs = mayYield ? bounds.idleMs + bounds.handoverMs : bounds.resizeMs;
  yield { check: 'Redundancy', text: 'the On-Demand base lacks a slot', boundMs };
}

/** Where the replicas and the singleton are, once every slot serves. */
function* placement(situation: Situation): Iterable<Concern> {
  const { world, bounds, hasOnlyLosses } = situation;
  const { setup, machines, slots } = world;
  const boundMs = hasOnlyLosses ? bounds.lossMs + bounds.overLimitMs : bounds.fillMs;
  // The lock of a node that hangs is free only when EC2 has ended that node.
  const mayBeLocked = nodesOf(world).length < world.live.length;
  if (setup.singleton !== null && !mayBeLocked && !machines.some(({ services }) => services.serves('solo'))) {
    const hosts = machines.flatMap(({ node, services }) => (services.runs('solo') ? node : []));
    // A pause also holds back the update that would replace a defective version.
    const isDefective = hosts.some((node) => !hasSoundVersion(node, world));
    const hostSlots = hosts.map(({ slot }) => slot);
    yield {
      check: 'Progress',
      text: 'no node runs the singleton',
      boundMs: bounds.fillMs,
      causes: [...troubleIn(situation, hostSlots), ...(isDefective ? pause(world) : [])],
    };
  }
  if (nodesOf(world).length !== slots.size) return;
  const problem = setup.replicas.length === 0 ? null : replicaProblem(world);
  if (problem !== null) yield { check: 'Progress', text: problem, boundMs };
}

/** Each workload has its number of replicas as far as they fit, and exactly these are targets. */
function replicaProblem({ spec, machines, cloud, slots, setup }: World): string | null {
  let [total, failing, wanted] = [0, 0, 0];
  for (const workload of spec.workloads) {
    if (workload.kind === 'tasks' || workload.replicas === undefined || workload.name === 'solo') continue;
    const { name, replicas } = workload;
    const targets = cloud.targetsIn(targetGroupArn(name));
    const started = machines.filter(({ services }) => services.serves(name));
    // A replica that keeps exiting need not be a target, and another node may try to run one in its place.
    const serving = started.filter(({ services }) => !services.keepsExiting(name));
    const stray = machines.find((machine) => !started.includes(machine) && targets.has(machine.id));
    if (stray !== undefined) return `${stray.node.name} is a target of ${name}, which does not run there`;
    const hidden = serving.find(({ id }) => !targets.has(id));
    if (hidden !== undefined) return `${hidden.node.name} serves ${name}, but is not a target`;
    if (serving.length > replicas) return `${name} has ${serving.length} replicas instead of ${replicas}`;
    total += serving.length;
    failing += started.length - serving.length;
    wanted += Math.min(replicas, slots.size);
  }
  const fitting = Math.min(
    wanted,
    slots.size * Math.floor(MEMORY_MIB / Math.max(setup.replicaMiB, setup.replicaGpuMiB ?? 0)),
  );
  return total <= fitting && total + failing >= fitting ? null : `${total} replicas serve instead of ${fitting}`;
}
