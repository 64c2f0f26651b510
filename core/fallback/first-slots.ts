/** Runs the sizer for a cluster in which no node decides, from the tasks at the head of its queue. */
import type { NodeView, SlotRecord } from '../cloud/calls.ts';
import type { ListedObject } from '../cloud/fallback-calls.ts';
import { call, callAll, now, type Script } from '../cloud/script.ts';
import { IDLE } from '../deadline/policy.ts';
import { uniformProgress } from '../deadline/rules.ts';
import type { Resources } from '../hardware/resources.ts';
import { readReleaseRecord } from '../launches/versions.ts';
import { MAX_PLANNED_TASKS, type Need } from '../scaling/demand.ts';
import { type EmptySlots, hasRecentLaunch } from '../scaling/empty-slots.ts';
import { fitsNoSize } from '../scaling/packing.ts';
import { findRefusal } from '../scaling/refused-sizes.ts';
import { createSizer, stepSizer } from '../scaling/sizer.ts';
import { sizerTerms } from '../scaling/sizer-terms.ts';
import type { SlotPlan } from '../scaling/slot-plan.ts';
import { catalogOf, scaledTasks, sizesHolding, typesOfSlot } from '../sizes/node-sizes.ts';
import { failedBoots, inSlot, isBootOverdue, isHolder, isServing } from '../slots/nodes.ts';
import { CLAIM_TIMEOUT_MS } from '../slots/provisioning-state.ts';
import { CURRENT_MS } from '../slots/refusal.ts';
import { DISTRUST_MS } from '../spec/obstacles.ts';
import { runsTasks, type Spec, slotsOf } from '../spec/spec.ts';
import { deadlineView } from '../tasks/deadline-view.ts';
import { currentNeed, plannedNeed } from '../tasks/need.ts';
import { hasLaunch, hasType, launchable, namedTypes } from '../tasks/node-types.ts';
import { expandOpenKey, parseArrayPart } from '../tasks/queue/arrays/arrays.ts';
import { classifyTask, isFinal, type QueueState } from '../tasks/queue/classify.ts';
import { LEASES, leaseKey, OPEN, parseArrayKey } from '../tasks/queue/keys.ts';
import { resumePoint } from '../tasks/queue/leases.ts';
import { parseLease, parseTaskSpec } from '../tasks/queue/parse.ts';
import { EXECUTION_VARIABLE, type Lease, type TaskSpec } from '../tasks/queue/task.ts';
import { lacksCriu } from '../tasks/suspend/failure.ts';
import type { WallMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';
import type { FallbackAction } from './action.ts';
import { type ReadBudget, readWithin } from './read-budget.ts';

/** The first agent reads the rest of the queue, so this only has to be quick. */
const READS_PER_PAGE = 50;
/**
 * Further pages are read only while no task so far can get a node. Otherwise such tasks at the head of the queue would
 * hide those that can start.
 */
const MAX_PAGES = 20;
/** This applies once to the open tasks, and once to their leases. Parsed JSON can take twenty times its size. */
const MAX_BYTES = 6 * 1024 * 1024;
const MAX_OBJECT_BYTES = 1024 * 1024;
/** One page of a listing. A canceled task with a later lease gets a node, which then deletes the leases. */
const MAX_LEASES = 1_000;
/** This many records show whether a size is refused. The next plan reads others, once these slots are gone. */
const MAX_RECORD_READS = 200;
/** Each failed boot moves a slot to another zone, so after this many, the size is the likely cause. */
const MAX_FAILED_BOOTS = 2;
/** For this long after its end, a task that was not archived gets a node. If that is not enough, nodes do not start. */
const ARCHIVING_MS = 20 * MINUTE_MS;

/** A task as its next node would get it, with its saved work. Members of an array without a lease share one object. */
interface WaitingTask {
  readonly task: TaskSpec;
  readonly need: Resources;
}

/** The first open tasks. */
export interface QueueHead {
  readonly tasks: readonly WaitingTask[];
  /** False if the queue may have other tasks, which were not listed or could not be read. */
  readonly isComplete: boolean;
}

export const UNREAD_QUEUE: QueueHead = { tasks: [], isComplete: false };
export const EMPTY_QUEUE: QueueHead = { tasks: [], isComplete: true };

/** Returns a test for the tasks that no node of the cluster would run, so that a node would only cost money. */
export function hopelessIn(spec: Spec, wallMs: WallMs): (waiting: WaitingTask) => boolean {
  const types = namedTypes([...new Set(spec.launch.pools.map(({ instanceType }) => instanceType))]);
  const limits = { memoryMiB: scaledTasks(spec)?.memoryMiB ?? null, totalVCpuMax: spec.scaling?.totalVCpuMax };
  const isCriuBroken = lacksCriu(spec, wallMs);
  const isUnfit = fitsNoSize(catalogOf(spec));
  const offered = launchable(spec.launch);
  return ({ task, need }) =>
    isUnfit(need) ||
    !hasLaunch(task, offered) ||
    (isCriuBroken && task.suspend === true) ||
    (types !== null && !hasType(task, { types, ...limits }));
}

/** The time from the launch of a node until it works, as the workers assume it. */
const START_MS = 2 * MINUTE_MS;
/** The reconciler's default interval. Without the fallback to On-Demand, a refused launch waits for its next run. */
const NEXT_RUN_MS = 5 * MINUTE_MS;

/**
 * True if a new node for a waiting task should be On-Demand. The adaptive policy needs too much time and memory for a
 * function, so every task is judged by uniform progress here.
 */
function isUrgent(task: TaskSpec, { launch, refusedSizes = [] }: Spec, wallMs: WallMs): boolean {
  const doneMs = task.resume?.doneMs ?? 0;
  const tickMs = launch.onDemandAfter === null ? NEXT_RUN_MS : 0;
  const hasRefusal = refusedSizes.some(({ atMs }) => wallMs - atMs < CURRENT_MS);
  const hasSpot = launch.onDemandAfter !== null || !hasRefusal || task.deadline?.policy === 'adaptive';
  const view = deadlineView(task, { wallMs, doneMs, running: IDLE, hasSpot, startMs: START_MS, tickMs });
  return view !== null && uniformProgress().step(view).kind === 'on-demand';
}

/**
 * Gives each urgent task one of the slots that are about to be filled, if no node serves that could ask for that. In a
 * cluster that sizes its slots, the plan has done so already.
 */
export function* withUrgentSlots(
  spec: Spec,
  nodes: readonly NodeView[],
  actions: readonly FallbackAction[],
): Script<Spec> {
  const slots = actions.flatMap((action) => (action.type === 'fill' ? action.slotLaunch.slot : []));
  if (slots.length === 0 || !runsTasks(spec) || catalogOf(spec) !== null || nodes.some(isServing)) return spec;
  const { wallMs } = yield* now();
  const { tasks } = yield* readQueueHead(spec, wallMs, nodes);
  const booting = usableNodes(spec, nodes, wallMs).filter(({ lifecycle }) => lifecycle === 'on-demand');
  const lacking = tasks.filter(({ task }) => isUrgent(task, spec, wallMs)).length - booting.length;
  return { ...spec, urgentSlots: slots.slice(0, Math.max(0, lacking)) };
}

/** True if EC2 has lately refused every size that holds the task. */
function isRefused(spec: Spec, need: Resources, wallMs: WallMs): boolean {
  if (spec.refusedSizes === undefined) return false;
  const catalog = catalogOf(spec);
  const sizes = catalog === null ? [] : sizesHolding(catalog, need);
  return sizes.every(({ instance }) => findRefusal(spec, instance, DISTRUST_MS, wallMs) !== undefined);
}

/**
 * Returns null if the sizes of the cluster's types are unknown. Tasks that cannot be read count only by their number.
 * @param nodes none of them serves
 */
export function* planSlots(
  spec: Spec,
  scalerSlots: number,
  head: QueueHead,
  nodes: readonly NodeView[],
): Script<SlotPlan | null> {
  if (catalogOf(spec) === null) return null;
  const { wallMs: startMs } = yield* now();
  const booting = usableNodes(spec, nodes, startMs).flatMap(
    ({ instanceId: id, slotLaunch, instanceType, diskGiB, lifecycle }) =>
      slotLaunch === null ? [] : { id, slot: slotLaunch.slot, instanceType, diskGiB, lifecycle, isLeaving: false },
  );
  const held = new Set(booting.map(({ slot }) => slot));
  const unbootable = new Set([...slotsOf(spec)].filter((slot) => failsToBoot(spec, slot, nodes, startMs)));
  const emptySlots = { ...(yield* readEmptySlots(spec, held, nodes, head.isComplete)), unbootable };
  const release = (yield* readReleaseRecord(spec)) ?? null;
  const { nowMs, wallMs } = yield* now();
  // Tasks of a refused size must not use up the places of those that can start.
  const needs = new Map<WaitingTask, Need>(
    [...new Set(head.tasks)].map((waiting) => {
      const need = plannedNeed(waiting.task, waiting.need);
      return [waiting, isUrgent(waiting.task, spec, wallMs) ? { ...need, isUrgent: true } : need];
    }),
  );
  const stuck = new Set([...needs.values()].filter((need) => isRefused(spec, need, wallMs)));
  const all = head.tasks.flatMap((task) => needs.get(task) ?? []);
  const first = (isStuck: boolean): Need[] =>
    all.filter((need) => stuck.has(need) === isStuck).slice(0, MAX_PLANNED_TASKS);
  const waiting = [...first(false), ...first(true)];
  const terms = sizerTerms(spec, release, waiting, wallMs);
  if (terms === null) return null;
  // A task that cannot be read here still needs a node, whose agent then reads it.
  const slotRange = { ...terms.slotRange, min: Math.max(head.isComplete ? 0 : 1, terms.slotRange.min) };
  const view = { ...terms, spec, nodes: booting, slotRange, scalerSlots, emptySlots, removable: [] };
  return stepSizer(createSizer(), { ...view, demand: { waiting, running: [] }, demandSeenMs: nowMs }, nowMs);
}

/** Returns the nodes that serve, or may still come to. */
export const usableNodes = ({ policy }: Spec, nodes: readonly NodeView[], wallMs: WallMs): NodeView[] =>
  nodes.filter((node) => isHolder(node) && (isServing(node) || !isBootOverdue(node, policy, wallMs)));

function failsToBoot(spec: Spec, slot: number, nodes: readonly NodeView[], wallMs: WallMs): boolean {
  const types = typesOfSlot(spec, slot)?.at(-1) ?? [];
  const own = inSlot(slot, nodes);
  const overdue = own.filter((node) => isHolder(node) && !isServing(node) && isBootOverdue(node, spec.policy, wallMs));
  const failed = [...overdue, ...failedBoots(own)].filter(({ instanceType }) => types.includes(instanceType));
  return failed.length >= MAX_FAILED_BOOTS;
}

/** @param knowsDemand false if a slot may be needed by a task that was not read */
function* readEmptySlots(
  spec: Spec,
  held: ReadonlySet<number>,
  nodes: readonly NodeView[],
  knowsDemand: boolean,
): Script<EmptySlots> {
  const slots = [...slotsOf(spec)].filter((slot) => !held.has(slot)).slice(0, MAX_RECORD_READS);
  const responses = yield* callAll(slots.map((slot) => ({ op: 'readSlotRecord', bucket: spec.bucket, slot }) as const));
  const { wallMs } = yield* now();
  const records = new Map<number, SlotRecord>();
  const vacant = new Set<number>();
  for (const { call: read, outcome } of responses) {
    // A deployment may be about to launch the first node of a slot without a record.
    if (!outcome.ok || outcome.value === null) continue;
    const record = outcome.value;
    records.set(read.slot, record);
    const isClaimed = record.claim !== undefined && wallMs - record.claim.atMs < CLAIM_TIMEOUT_MS;
    // EC2 lists a new node only some seconds after its launch. A listed node that holds no slot will never serve.
    const isListed = nodes.some(({ instanceId }) => instanceId === record.launched?.instanceId);
    if (knowsDemand && !isClaimed && (isListed || !hasRecentLaunch(record, spec, wallMs))) vacant.add(read.slot);
  }
  return { wallMs, records, vacant };
}

export function* readQueueHead(spec: Spec, wallMs: WallMs, nodes: readonly NodeView[]): Script<QueueHead> {
  const { bucket } = spec;
  const isHopeless = hopelessIn(spec, wallMs);
  const isBlocked = (waiting: WaitingTask): boolean => isHopeless(waiting) || isRefused(spec, waiting.need, wallMs);
  const tasks: WaitingTask[] = [];
  const leases = yield* listLeases(bucket);
  const budget = { bytesLeft: MAX_BYTES };
  let after = OPEN;
  for (let pages = 0; pages < MAX_PAGES; pages++) {
    const page = yield* call({ op: 'findObjects', bucket, prefix: OPEN, after, limit: READS_PER_PAGE });
    if (!page.ok) break;
    const { objects, more } = page.value;
    const texts = yield* readWithin(budget, bucket, objects, MAX_OBJECT_BYTES);
    const found = objects.map(({ key }) => tasksIn(key, texts.get(key) ?? ''));
    const open = found.flatMap((some) => some ?? []);
    const read = yield* withoutEnded(open, leases, bucket, wallMs, nodes);
    for (const task of read) tasks.push(task);
    if (found.includes(null)) break;
    if (!more) return { tasks, isComplete: pages > 0 || open.length > 0 };
    if (![...new Set(read)].every(isBlocked)) break;
    after = objects.at(-1)?.key ?? after;
  }
  return { tasks, isComplete: false };
}

/** An open task, with the key of the lease that it may have. */
interface OpenTask {
  readonly task: TaskSpec;
  readonly lease: string;
}

/** Returns null if the object is invalid, or needs a feature that this release lacks. */
function tasksIn(key: string, body: string): OpenTask[] | null {
  if (parseArrayKey(key) === null) {
    const task = parseTaskSpec(body);
    return task.ok ? [{ task: task.value, lease: leaseKey(task.value) }] : null;
  }
  const part = parseArrayPart(body);
  if (!part.ok) return null;
  return expandOpenKey(key, part.value.open).map((member) => ({ task: part.value.task, lease: leaseKey(member) }));
}

/** The first leases. */
interface Leases extends ReadBudget {
  /** Those that have not been tried yet, by key. Many open objects can name the same task. */
  readonly unread: Map<string, ListedObject>;
  /** The keys of those whose tasks are not worth a node. */
  readonly ended: Set<string>;
}

function* listLeases(bucket: string): Script<Leases> {
  const page = yield* call({ op: 'findObjects', bucket, prefix: LEASES, after: LEASES, limit: MAX_LEASES });
  const leases = page.ok ? page.value.objects : [];
  return { bytesLeft: MAX_BYTES, unread: new Map(leases.map((lease) => [lease.key, lease])), ended: new Set() };
}

/**
 * A lost node or an interrupted cancellation leaves ended tasks in the queue until a node archives them. A canceled task
 * is not worth a node, and any other only for a while, unless a Step Functions execution waits for its record.
 * A task whose lease cannot be read counts as waiting.
 */
function* withoutEnded(
  open: readonly OpenTask[],
  leases: Leases,
  bucket: string,
  wallMs: WallMs,
  nodes: readonly NodeView[],
): Script<WaitingTask[]> {
  const { unread, ended } = leases;
  const isAwaited = ({ environment }: TaskSpec): boolean => EXECUTION_VARIABLE in environment;
  // This cluster has no nodes, so no lease is still renewed.
  const stateOf = ({ bytes, modifiedMs }: ListedObject, lease?: Lease): QueueState =>
    classifyTask({ bytes, ageMs: wallMs - modifiedMs, lease }, Number.NEGATIVE_INFINITY);
  const matters = (task: TaskSpec, listed: ListedObject): boolean =>
    dependsOnLease(task) || (!isAwaited(task) && stateOf(listed) === 'silent');
  const doubtful = new Set(
    open.flatMap(({ task, lease }) => [unread.get(lease) ?? []].flat().filter((one) => matters(task, one))),
  );
  const read = new Map<string, Lease>();
  const texts = yield* readWithin(leases, bucket, [...doubtful], MAX_OBJECT_BYTES);
  for (const listed of doubtful) {
    const { key, modifiedMs } = listed;
    unread.delete(key);
    const lease = parseLease(texts.get(key) ?? '');
    if (lease.ok) read.set(key, lease.value);
    const state = stateOf(listed, read.get(key));
    if (state === 'canceled' || (isFinal(state) && wallMs - modifiedMs > ARCHIVING_MS)) ended.add(key);
  }
  const specs = new Set(open.map(({ task }) => task));
  const unstarted = new Map([...specs].map((task) => [task, { task, need: currentNeed(task, null) }]));
  return open.flatMap(({ task, lease: key }) => {
    if (ended.has(key) && !isAwaited(task)) return [];
    const lease = read.get(key);
    if (lease === undefined || !dependsOnLease(task)) return unstarted.get(task) ?? [];
    // A new node can take a task before its tags say that it serves.
    const isHeld = nodes.some((node) => node.instanceId === lease.holder && isHolder(node));
    const need = currentNeed(task, lease, lease.state === 'held' && !isHeld);
    return { task: { ...task, resume: resumePoint(lease, task) }, need };
  });
}

const dependsOnLease = ({ deadline, onDemandAfter }: TaskSpec): boolean => deadline !== null || Boolean(onDemandAfter);
