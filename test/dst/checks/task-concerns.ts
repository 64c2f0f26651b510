/** Progress, waste, and silence of tasks: each one starts if it can, and no node stays without work. */

import type { Issue } from '@synkti/client/view';
import { findRefusal } from '@synkti/core/scaling/refused-sizes';
import { slotRange } from '@synkti/core/scaling/scaler';
import { sizedSpec } from '@synkti/core/scaling/size';
import { assignDevices, needsGpu } from '@synkti/core/sizes/gpus';
import { DISTRUST_MS } from '@synkti/core/spec/obstacles';
import type { PoolSpec } from '@synkti/core/spec/spec';
import { taskNeed } from '@synkti/core/tasks/need';
import { BLOCKED, ENDED, LEASES, OPEN } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { SAVE_WAIT_MS } from '@synkti/core/tasks/worker/drain/stop-times';
import { poolKey } from '@synkti/emulator/test/internals';
import { takesNoTasks } from '../world/bridge.ts';
import { type Node, names } from '../world/node.ts';
import { behaviorOf } from '../world/program.ts';
import { priceOf, sizeOf } from '../world/setup.ts';
import { hasEnded, type Task } from '../world/tasks.ts';
import { capacityOf } from '../world/worker.ts';
import type { World } from '../world/world.ts';
import { causeIf, lackingSlots, pause, troubleIn } from './causes.ts';
import type { Cause, Concern, Situation } from './concern.ts';
import { acceptsModel } from './requests.ts';
import { askedForWait, standsIn } from './service-concerns.ts';
import { hasCapacity, isAllBase, isPausedNow, wouldLaunch } from './supply.ts';

const isBusy = ({ machine }: Node): boolean => (machine?.bridge?.worker.state.tasks.size ?? 0) > 0;
/** A lease that has expired still names its node, which may run other tasks by now. */
const hasTask = ({ machine }: Node, id: string): boolean =>
  [...(machine?.bridge?.worker.state.tasks.values() ?? [])].some(({ spec }) => spec.id === id);
const isStoppingSlowly = ({ machine }: Node): boolean =>
  machine?.isLeaving === true &&
  [...(machine.bridge?.worker.state.tasks.values() ?? [])].some(({ spec }) => spec.stopTimeoutMs > SAVE_WAIT_MS);
const vCpusOf = (nodes: readonly Node[]): number => nodes.reduce((sum, { vCpus }) => sum + vCpus, 0);
const leastVCpus = ({ spec }: World): number =>
  Math.min(...spec.launch.pools.map(({ instanceType }) => sizeOf(instanceType).vCpus));

export function* taskConcerns(situation: Situation): Iterable<Concern> {
  if (situation.world.setup.maxTasks === 0) return;
  yield* openTasks(situation);
  yield* leftovers(situation);
  if (situation.world.setup.scale !== 'tasks') return;
  yield* limits(situation);
  if (!isPausedNow(situation.world)) yield* idleNodes(situation);
}

/** @param diskGiB that of a running node. A new one can have up to the limit. */
export function fits(spec: TaskSpec, instanceType: string, { setup }: World, diskGiB = setup.maxDiskGiB ?? 0): boolean {
  const { cpus, memoryMiB, devices } = capacityOf(instanceType, setup);
  const request = taskNeed(spec);
  const hasGpus = !needsGpu(request) || (devices.length > 0 && assignDevices(request, devices) !== null);
  const canSuspend = spec.suspend !== true || setup.criu === 'works';
  const meetsRequests = acceptsModel(spec, instanceType) && (spec.diskGiB ?? 0) <= diskGiB;
  return (spec.cpus ?? 0) <= cpus && spec.memoryMiB <= memoryMiB && hasGpus && canSuspend && meetsRequests;
}

/** The manual promises that a task without GPUs causes no GPU node, unless no other type holds it. */
function mayLaunchFor(spec: TaskSpec, { instanceType }: PoolSpec, world: World): boolean {
  const isOther = ({ instanceType: type }: PoolSpec): boolean =>
    sizeOf(type).gpus === 0 &&
    sizeOf(type).vCpus <= (world.setup.totalVCpuMax ?? Number.POSITIVE_INFINITY) &&
    fits(spec, type, world);
  return fits(spec, instanceType, world) && (sizeOf(instanceType).gpus === 0 || !world.spec.launch.pools.some(isOther));
}

/** True if the task could start on a running node that is not in `busy`. */
function hasFreeNode(spec: TaskSpec, busy: readonly Node[], world: World): boolean {
  const isTaking = (node: Node): boolean =>
    node.machine?.isWorking === true &&
    !world.cutOff.has(node.id) &&
    node.isStaying &&
    world.slots.has(node.slot) &&
    !busy.includes(node);
  const isOpen = ({ machine }: Node): boolean => machine !== null && !takesNoTasks(machine.controller);
  return world.live.some(
    (node) =>
      isTaking(node) &&
      isOpen(node) &&
      (spec.onDemandAfter !== 0 || node.record.lifecycle === 'on-demand') &&
      fits(spec, node.record.instanceType, world, node.diskGiB),
  );
}

/** Synkti learns of a quota or a shortage only from a launch, and forgets it after a while. */
function seemsAvailable(
  { diskGiB, gpuModels, onDemandAfter }: TaskSpec,
  world: World,
  { instanceType }: PoolSpec,
): boolean {
  const known = sizedSpec(world.spec, world.sizes.at(-1) ?? null);
  const size = { ...sizeOf(instanceType), diskGiB, gpuModels, onDemand: onDemandAfter === 0 || undefined };
  return findRefusal(known, size, DISTRUST_MS, world.context().wallMs) === undefined;
}

/** True if the task could start while the nodes in `busy` keep their tasks. */
function hasRoom(spec: TaskSpec, busy: readonly Node[], { world, pools }: Situation, launches = wouldLaunch): boolean {
  if (hasFreeNode(spec, busy, world)) return true;
  const { scaling } = world.spec;
  const isPaused = isPausedNow(world);
  if (world.setup.scale !== 'tasks' || scaling === undefined) return false;
  const { onDemandAfter, onDemandBase = 0 } = world.spec.launch;
  const isOnDemand = spec.onDemandAfter === 0;
  // Without the fallback, such a task has only the slots of the base.
  const base = (isPaused ? [...world.slots] : busy.map(({ slot }) => slot)).filter((slot) => slot < onDemandBase);
  if (isOnDemand && onDemandAfter === null && !isAllBase(world) && new Set(base).size >= onDemandBase) return false;
  const { min, max } = slotRange(scaling, world.context().wallMs);
  // A paused cluster gives up no node and no slot.
  const kept = isPaused ? world.live : busy;
  const keptSlots = isPaused ? Math.max(world.slots.size, kept.length) : kept.length;
  const sizes = world.sizes.at(-1)?.sizes ?? {};
  const emptySlots = isPaused ? [...world.slots].filter((slot) => !kept.some((node) => node.slot === slot)) : [];
  const keptVCpus =
    emptySlots.reduce((sum, slot) => sum + (sizes[slot]?.vCpus ?? leastVCpus(world)), vCpusOf(kept)) +
    leastVCpus(world) * Math.max(0, min - keptSlots - 1);
  // The nodes of the minimum hold their share of the quota until a successor runs.
  const inQuota = min > 0 ? world.live : kept;
  return pools.some(
    (pool) =>
      keptSlots < max &&
      keptVCpus + sizeOf(pool.instanceType).vCpus <= (scaling.totalVCpuMax ?? Number.POSITIVE_INFINITY) &&
      mayLaunchFor(spec, pool, world) &&
      (isOnDemand && launches === wouldLaunch
        ? hasCapacity(world, pool, 'on-demand', inQuota)
        : launches(world, pool, inQuota)),
  );
}

/** Why no node could run the task, even if no other task ran. */
function whyNoRoom({ spec, group }: Task, situation: Situation): Cause[] {
  const { world } = situation;
  const { pools } = world.spec.launch;
  // An issue lists only its first three tasks. It speaks for the others if it lists one that needs the same.
  // A cluster that does not choose its sizes judges a task only by the nodes that it has.
  const offered = world.setup.scale === 'tasks' ? pools : world.live.map(({ record }) => record);
  const alike = [...world.tasks.open].filter((other) =>
    offered.every(({ instanceType }) => fits(other.spec, instanceType, world) === fits(spec, instanceType, world)),
  );
  const lists = (text: string, name: string): boolean => new RegExp(`[( ]${name}\\b`).test(text);
  const says =
    (...reasons: readonly Issue['reason'][]) =>
    ({ reason, text }: Issue): boolean =>
      reasons.includes(reason) &&
      (lists(text, group) || (/\d+ more\)/.test(text) && alike.some((other) => lists(text, other.group))));
  const fitting = pools.filter((pool) => mayLaunchFor(spec, pool, world));
  const isRefused = fitting.some(
    (pool) =>
      (spec.onDemandAfter === 0 && !hasCapacity(world, pool, 'on-demand', world.live)) ||
      !wouldLaunch(world, pool, world.live, 0) ||
      !wouldLaunch(world, pool, world.live),
  );
  const isLimited = fitting.length > 0 && !hasRoom(spec, [], { ...situation, pools }, () => true);
  // Only a cluster that scales with its tasks chooses the sizes of its nodes.
  const isTooLarge =
    world.setup.scale !== 'tasks' && !world.live.some(({ record }) => fits(spec, record.instanceType, world));
  // The service of a node can work although its task worker cannot reach S3.
  const cutOff = world.live.flatMap(({ id, slot }) => (world.cutOff.has(id) ? slot : []));
  const lacking = [...lackingSlots(world), ...cutOff];
  // Only a node that runs can find out that CRIU does not work.
  const isUnknown = spec.suspend === true && lacking.length > 0;
  return [
    ...causeIf(fitting.length === 0 || isTooLarge, 'no node can run it', says('cannot-run')),
    ...causeIf(isRefused, 'EC2 refuses its nodes', says('quota', 'no-capacity', 'launch-failed')),
    ...causeIf(isLimited, 'the limits leave no room for it', says('limit')),
    ...(fitting.length === 0 && !isUnknown ? [] : [...pause(world), ...troubleIn(situation, lacking)]),
  ];
}

/** A blocked task whose cancellation was interrupted is listed as waiting, until a node or the user completes that. */
const isHalfCanceled = ({ lease }: Task, { s3, live }: World): boolean =>
  lease?.state === 'canceled' &&
  !live.some(({ machine }) => machine?.isWorking) &&
  !s3.under(ENDED).some((key) => s3.objects.get(key)?.body.includes(lease.nonce));

/** A task that may have lost enough nodes is judged like one with `--on-demand`. */
const asPlaced = (task: Task, { checks }: World): Task =>
  checks.onDemand.mayBeRequired(task) ? { ...task, spec: { ...task.spec, onDemandAfter: 0 } } : task;

/** The task has started over beside a service that never started, and the service still fails on a node. */
function awaitsService({ starts }: Task, { setup, live }: World): Cause[] {
  const hasStartedOver = starts.some(({ node }) => node.firstServedMs === null && node.endedMs !== null);
  const isTrue = setup.hasWeb && hasStartedOver && live.some(({ isIll }) => isIll);
  return causeIf(isTrue, 'it waits for a service', ({ text }) => text.includes('a node whose service has started'));
}

function* openTasks(situation: Situation): Iterable<Concern> {
  const { world, bounds } = situation;
  const { tasks } = world;
  /** One waiting task of each array. */
  const waiting = new Map<string, Task>();
  const active = new Map<string, number>();
  for (const task of tasks.open) {
    const { id, group, lease, spec } = task;
    const holder = world.nodes.get(lease?.holder ?? '');
    if (lease !== null) active.set(group, (active.get(group) ?? 0) + 1);
    if (lease?.state === 'held' && holder !== undefined && hasTask(holder, id)) {
      const boundMs = behaviorOf(spec).workMs + bounds.taskEndMs;
      yield { check: 'Progress', text: `task ${id} does not end on ${holder.name}`, boundMs };
    } else if (lease !== null || !waiting.has(group)) waiting.set(group, task);
  }
  const ready: Task[] = [];
  for (const [group, task] of waiting) {
    const predecessors = tasks.predecessorsOf(task).filter(({ doneMs }) => doneMs === null);
    const hasTurn =
      task.lease !== null || (active.get(group) ?? 0) < (task.spec.maxRunning ?? Number.POSITIVE_INFINITY);
    if (predecessors.length === 0 && hasTurn) ready.push(asPlaced(task, world));
    if (!predecessors.some((one) => hasEnded(one) && !isHalfCanceled(one, world))) continue;
    const text = `task ${group} waits for one that has failed`;
    yield {
      check: 'No silence',
      text,
      boundMs: bounds.archiveMs,
      causes: causeIf(true, text, ({ kind, reason }) => kind === 'tasks-blocked' && reason === 'after'),
    };
  }
  if (ready.length === 0) return;

  const busy = world.live.filter(isBusy);
  const rooms = new Map<string, boolean>();
  const canStart = ({ spec }: Task, beside: readonly Node[]): boolean => {
    const need = JSON.stringify([taskNeed(spec), spec.suspend, beside.length]);
    if (!rooms.has(need)) rooms.set(need, hasRoom(spec, beside, situation));
    return rooms.get(need) === true;
  };
  // Small tasks may get no new node, so that a large one gets the room that running tasks leave.
  const isUntried = ({ spec }: Task): boolean =>
    !hasRoom(spec, busy, situation, () => true) &&
    hasRoom(spec, [], situation, (_, pool) => seemsAvailable(spec, world, pool));
  const needsRoom = (task: Task): boolean => !canStart(task, busy) && (canStart(task, []) || isUntried(task));
  const isHeldBack = busy.length > 0 && ready.some(needsRoom);
  const lasting = { progress: world.checks.leases.starts, boundMs: bounds.taskStartMs };
  for (const task of ready.filter(({ spec }) => !isHeldBack || hasFreeNode(spec, busy, world))) {
    const text = `task ${task.group} does not start`;
    if (canStart(task, busy)) yield { check: 'Progress', text, ...lasting, causes: awaitsService(task, world) };
    else if (busy.length === 0) yield { check: 'No silence', text, ...lasting, causes: whyNoRoom(task, situation) };
  }
}

function* leftovers({ world, bounds }: Situation): Iterable<Concern> {
  const { s3, tasks, live, checks } = world;
  // No node is launched just to delete objects, and a node without room leaves them for later.
  if ((tasks.open.size > 0 && live.some(isBusy)) || !live.some(({ machine }) => machine?.isWorking)) return;
  const isLeft = (key: string): boolean => {
    if (tasks.open.size === 0) return true;
    const task = tasks.all.get(checks.leases.completed.get(key.slice(LEASES.length))?.id ?? '');
    // The leases of an array's members can stay for as long as the array is in the queue.
    return task !== undefined && tasks.named(task.group).every(hasEnded);
  };
  const left = [OPEN, LEASES, BLOCKED].filter((prefix) => s3.under(prefix).some(isLeft));
  if (left.length > 0) yield { check: 'No waste', text: `not deleted: ${left.join(', ')}`, boundMs: bounds.archiveMs };
}

/** Two nodes in one slot count once here, because the checks of a handover and of idle nodes apply to them. */
function* limits(situation: Situation): Iterable<Concern> {
  const { world, bounds } = situation;
  const { totalVCpuMax = Number.POSITIVE_INFINITY } = world.setup;
  const max = world.checks.largestMax;
  const excessOf = (nodes: readonly Node[]): string | null => {
    if (vCpusOf(nodes) > totalVCpuMax) return `the nodes exceed ${totalVCpuMax} vCPUs`;
    return nodes.length > max ? `the cluster exceeds ${max} nodes` : null;
  };
  const staying = [...new Map(world.live.filter((node) => node.isStaying).map((node) => [node.slot, node])).values()];
  const text = excessOf(staying);
  if (text === null) return;
  // A node that is given up runs until the one in its place serves, and a pause holds back its drain. The nodes that go
  // and those that come must each keep to the limits.
  const lacking = lackingSlots(world);
  const groups = [true, false].map((isKept) => staying.filter(({ slot }) => world.slots.has(slot) === isKept));
  // The successor of a sick node can serve while it is still being tested.
  const isRepairing = world.live.some(({ slot, isIll, isStaying }) => isIll && isStaying && world.slots.has(slot));
  if ((lacking.length > 0 || isRepairing || isPausedNow(world)) && groups.every((nodes) => excessOf(nodes) === null)) {
    const causes = [...pause(world), ...troubleIn(situation, lacking)];
    yield { check: 'No waste', text: `${text} in an exchange`, boundMs: bounds.handoverMs, causes };
  } else yield { check: 'No waste', text, boundMs: bounds.overLimitMs };
}

function* idleNodes(situation: Situation): Iterable<Concern> {
  const { world, bounds, pools, hasOnlyLosses } = situation;
  const { spec, slots, tasks, live, setup } = world;
  if (spec.scaling === undefined) return;
  const { min } = slotRange(spec.scaling, world.context().wallMs);
  const boundMs = bounds.idleMs;
  const working = live.filter(({ machine }) => machine?.isWorking);
  // The replacement of a service serves requests, so it is not idle beside the node that it replaces.
  const hasService = spec.workloads.some(({ kind }) => kind !== 'tasks');
  const isAboveMinimum = (hasService ? new Set(working.map(({ slot }) => slot)).size : working.length) > min;
  // A closed slot is removed only after the nodes of those that were removed before it have drained.
  const waitingSlots = live.some(({ slot }) => !slots.has(slot)) ? (world.sizes.at(-1)?.closedSlots ?? []) : [];
  // The user has asked for these on-demand nodes, whether or not they have work.
  const isBase = ({ slot }: Node): boolean => slot < Math.min(min, setup.onDemandBase ?? 0) && slots.has(slot);
  for (const node of working.filter((one) => !isBusy(one) && !isBase(one))) {
    const progress = node.machine?.bridge?.worker.state.counters.claims ?? 0;
    // A service may keep a node that was given up in place of one that another slot lacks.
    const isGivenUp = !slots.has(node.slot) || waitingSlots.includes(node.slot);
    const isNeeded = setup.hasWeb && world.servingSlots < slots.size && isGivenUp;
    const inSlot = live.filter(({ slot }) => slot === node.slot);
    const causes = [...(isNeeded ? standsIn(situation) : []), ...(hasService ? askedForWait(world, inSlot) : [])];
    const lasting = { check: 'No waste', progress, boundMs, causes } as const;
    if (isAboveMinimum && live.some(isStoppingSlowly)) {
      yield { ...lasting, text: `${node.name} is idle during a drain`, boundMs: boundMs + bounds.slowStopMs };
    } else if (isAboveMinimum) yield { text: `${node.name} is idle`, ...lasting };
    else if (node.machine !== null && takesNoTasks(node.machine.controller)) {
      yield { text: `${node.name} is idle and cordoned`, ...lasting };
    }
  }
  if (tasks.open.size > 0) return;
  // A node that cannot boot decides nothing, so the slot may wait for the reconciler to give that node up.
  if (slots.size > min) yield { check: 'No waste', text: 'slots stay without tasks', boundMs: boundMs + bounds.fillMs };
  const isFree = pools.length === spec.launch.pools.length && pools.every((pool) => wouldLaunch(world, pool, live));
  // The manual promises an exchange only for a node that costs at most three quarters as much.
  const leastPrice = Math.min(...pools.map(({ instanceType }) => priceOf(instanceType, 'spot')));
  // Every launch asks for the three cheapest types, so an exchange could get any of them again.
  const prices = [...new Set(spec.launch.pools.map(({ instanceType }) => instanceType))].map((t) => priceOf(t, 'spot'));
  const isDear = (price: number): boolean => leastPrice <= 0.75 * price && prices.filter((p) => p < price).length >= 3;
  // With prices by name, all types cost the same on demand.
  const couldSave = (node: Node): boolean => !isBase(node) || setup.prices === 'by-size';
  const hasDearDisk = (node: Node): boolean =>
    leastPrice <= 0.75 * (priceOf(node.record.instanceType, 'spot') + (node.diskGiB * 0.08) / 730) && node.diskGiB > 0;
  const large = working.filter(
    (node) =>
      ((node.vCpus > leastVCpus(world) && isDear(priceOf(node.record.instanceType, 'spot'))) || hasDearDisk(node)) &&
      couldSave(node),
  );
  // A node of the base is replaced in its slot, like one that has reached `maxNodeAge`.
  const baseMs = large.some(isBase) ? bounds.distrustMs + large.length * bounds.replacementMs : 0;
  // A launch takes a larger type on spot before it falls back to on-demand capacity.
  const hasSmallSpot = pools.some(
    ({ instanceType, zone }) =>
      sizeOf(instanceType).vCpus === leastVCpus(world) &&
      world.cloud.ec2.pools.get(poolKey(instanceType, zone))?.capacity.spot !== 0,
  );
  if (isFree && hasSmallSpot && large.length > 0 && !isAboveMinimum) {
    yield {
      check: 'No waste',
      text: `the idle minimum keeps the large ${names(large)}`,
      boundMs: boundMs + baseMs + (hasOnlyLosses ? 0 : bounds.distrustMs),
    };
  }
}
