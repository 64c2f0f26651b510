/**
 * Reads what explains why tasks wait (see view/wait-reason.ts). The number of requests does not depend on the number
 * of waiting tasks.
 */

import { deniedAction } from '@synkti/aws/failure';
import { specOf } from '@synkti/aws/tasks/end';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import { type Room, roomOf, whyUnfit } from '@synkti/aws/tasks/room';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { findCluster, type Session, withSize } from '@synkti/client';
import {
  type Answers,
  type OpsNode,
  readNodes,
  readSlotRecords,
  type SlotFacts,
  type WaitFacts,
  type WaitingTask,
  type WaitReason,
  whyBlocked,
  whyWaiting,
} from '@synkti/client/view';
import { instanceSize } from '@synkti/core/hardware/instance-sizes';
import { requestsMetBy } from '@synkti/core/sizes/fit';
import { catalogOf, sizeOfSlot } from '@synkti/core/sizes/node-sizes';
import { slotsFailingToStart } from '@synkti/core/slots/failed-attempts';
import { inSlot, isHolder } from '@synkti/core/slots/nodes';
import { isOnDemandSlot } from '@synkti/core/spec/on-demand';
import { runsOnlyTasks, type Spec, slotsOf } from '@synkti/core/spec/spec';
import type { Blockage } from '@synkti/core/tasks/gates/blockage';
import { currentNeed, plannedNeed } from '@synkti/core/tasks/need';
import { isSuspect, runsAlone } from '@synkti/core/tasks/queue/nodes/crashes';
import { awaitsService, unservedLifeMs } from '@synkti/core/tasks/queue/nodes/unserved';
import type { Lease, TaskSpec } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { withContinuedObstacles } from '../continue/newer-work.ts';
import { readSupport } from '../submit/cluster-features.ts';
import { withoutOnDemand } from '../submit/on-demand.ts';
import { withLateness } from './lateness.ts';

/**
 * Returns the state and the node size of each slot, and why EC2 has refused to launch a node there.
 * @param spec the spec with the current number of slots
 */
export function slotFacts(
  spec: Spec,
  nodes: readonly OpsNode[],
  refusals: Answers['refusals'],
  atMs = Date.now(),
): SlotFacts[] {
  const catalog = catalogOf(spec);
  const failing = slotsFailingToStart(spec, nodes, wallMs(atMs));
  return [...slotsOf(spec)].map((slot): SlotFacts => {
    const failure = failing.has(slot) && { failsToStart: true };
    const holders = inSlot(slot, nodes).filter(isHolder);
    const node = holders.find(({ phase }) => phase === 'serving') ?? holders[0];
    if (node !== undefined) {
      const state = node.phase === 'serving' ? 'serving' : 'starting';
      const size = instanceSize(node.instanceType);
      return {
        state,
        size: size && { ...size, ...requestsMetBy(node) },
        refusal: null,
        ...failure,
        ...(node.lifecycle === 'on-demand' && { isOnDemand: true }),
      };
    }
    const refused = refusals?.get(slot);
    // EC2 lists a new node some seconds after the slot record names it.
    const refusal = refused === undefined || refused.hasLaunched ? null : refused.refusal;
    const isOnDemand = spec.launch.onDemandAfter === 0 || isOnDemandSlot(spec, slot);
    const empty = { state: 'empty', refusal, ...failure, ...(isOnDemand && { isOnDemand }) } as const;
    if (catalog === null) return { ...empty, size: spec.slotSizes?.[slot] ?? null };
    const { instance, capacity } = sizeOfSlot(catalog, spec, slot);
    const { gpuModels } = capacity;
    return { ...empty, size: { ...instance, ...(gpuModels && { gpuModels }) } };
  });
}

/** Returns the spec of a waiting task as nodes see it now. Until `--on-demand-after` takes effect, any node will do. */
export function asWaiting(spec: TaskSpec, lease: Lease | null): TaskSpec {
  return currentNeed(spec, lease).onDemand ? { ...spec, onDemandAfter: 0 } : withoutOnDemand(spec);
}

/** Returns what a waiting task needs now, and why the cluster can never give it that, if so. */
export const needAndFit = (
  task: TaskSpec | null,
  lease: Lease | null,
  cluster: Spec,
  room: Room | null,
): Pick<WaitingTask, 'need' | 'unfit'> => ({
  need: task && plannedNeed(task, currentNeed(task, lease)),
  unfit: task && room && whyUnfit(asWaiting(task, lease), cluster, room),
});

/** What a reason depends on, apart from the cluster's facts. */
export interface QueuePosition {
  /** This is null if the spec was not read. */
  readonly spec: TaskSpec | null;
  readonly waitedMs: number;
  readonly ahead: number;
  readonly suspend?: WaitingTask['suspend'];
  readonly isSuspect?: WaitingTask['isSuspect'];
  readonly lease?: Lease | null;
}

/** Returns why a task waits, from its place in the queue, its needs, and the state of the cluster. */
export function explainWait(
  { spec, lease = null, ...position }: QueuePosition,
  room: Room,
  facts: WaitFacts,
): WaitReason {
  const task = { ...position, ...needAndFit(spec, lease, facts.spec, room) };
  const usual = whyWaiting(task, facts);
  if (task.unfit !== null || runsOnlyTasks(facts.spec) || !awaitsService(lease, unservedLifeMs(facts.spec.policy)))
    return usual;
  // A service that only the load balancer checks can fail although its slot counts as serving.
  const hasUnservedSlot = facts.slots?.some(({ state }) => state !== 'serving') === true;
  return hasUnservedSlot ? AWAITS_SERVICE : { ...usual, text: `${ONLY_SERVING} ${usual.text}` };
}

const ONLY_SERVING = 'It has lost so much work that it waits for room on a node whose service has started.';

const AWAITS_SERVICE: WaitReason = {
  kind: 'launch-failed',
  text: 'It waits for room on a node whose service has started. Any other node is terminated after failover.taskWaitTime, and the task has already lost that much work. Repair the service, or raise that time.',
  needsAction: true,
};

/**
 * Returns a reason if the task needs a feature that the cluster lacks, and otherwise null. After a rollback, the queue
 * can have such tasks.
 */
export async function whyUnsupported(session: Session, spec: Spec, task: TaskSpec | null): Promise<WaitReason | null> {
  const problem = task?.requires && (await readSupport(session, spec.cluster)).whyUnsupported(task);
  return problem ? { kind: 'cannot-run', text: `No node takes it: it ${problem}`, needsAction: true } : null;
}

/**
 * Finds out why a task waits, or returns null if it does not. Users who may only submit tasks get what the queue alone
 * shows.
 */
export async function readWaitReason(
  { session, spec, store, reader }: Omit<FollowedQueue, 'cluster'> & { readonly session: Session; readonly spec: Spec },
  task: TaskView,
  taskSpec: TaskSpec | null,
): Promise<WaitReason | null> {
  if (task.state !== 'waiting') return null;
  const unsupported = await whyUnsupported(session, spec, taskSpec);
  if (unsupported !== null) return unsupported;
  if (task.blocked !== undefined) {
    return withLateness(await readBlockedReason({ store, reader }, task, task.blocked), task, taskSpec, Date.now());
  }
  const [room, cluster, { tasks, nowMs }] = await Promise.all([
    roomOf(session, spec),
    readSlots(session, spec),
    reader.readOpen(),
  ]);
  const holders = tasks.flatMap(({ state, lease }) => (state === 'running' ? [lease?.holder] : []));
  const runningAlone = tasks.filter(({ state, lease }) => state === 'running' && lease && runsAlone(lease)).length;
  const facts = { ...cluster, running: holders.length, runningAlone, busyNodes: new Set(holders).size, nowMs };
  const waitedMs = nowMs - (task.lease?.attempts.at(-1)?.endedMs ?? task.submittedMs);
  const ahead = tasks.filter((other) => isAhead(other, task)).length;
  const position = {
    spec: taskSpec,
    suspend: suspendFacts(task, taskSpec),
    waitedMs,
    ahead,
    lease: task.lease,
  };
  const reason = explainWait({ ...position, isSuspect: task.lease != null && isSuspect(task.lease) }, room, facts);
  return withLateness(reason, task, taskSpec, nowMs);
}

async function readBlockedReason(
  queue: Omit<FollowedQueue, 'cluster'>,
  task: TaskView,
  known: Blockage,
): Promise<WaitReason> {
  const blocked = (await withContinuedObstacles(queue, [task]))[0]?.blocked ?? known;
  const reason = whyBlocked(blocked);
  if (blocked.obstacle?.continuedBy === undefined) return reason;
  return { ...reason, text: `${reason.text} To cancel this one: synkti tasks cancel ${task.array ?? task.id}` };
}

/** True if the first task is ready to start, and comes before the other one in the queue. */
export const isAhead = ({ state, priority, submittedMs, blocked }: TaskView, of: TaskView): boolean =>
  state === 'waiting' &&
  blocked === undefined &&
  (priority === of.priority ? submittedMs < of.submittedMs : priority > of.priority);

/**
 * Returns the instance type on which the memory of a task with `suspend` was last saved. It is undefined for other
 * tasks.
 */
export function suspendFacts({ lease }: TaskView, spec: TaskSpec | null): WaitingTask['suspend'] {
  if (spec?.suspend !== true) return undefined;
  const maker = lease?.attempts.find(({ fencingToken }) => fencingToken === lease.checkpoint?.fencingToken);
  return { imageType: maker?.instanceType ?? null };
}

export interface FollowedQueue {
  readonly cluster: string;
  readonly store: QueueStore;
  readonly reader: QueueReader;
}

/**
 * Finds out why a task waits, for commands that run for long. It reads the spec again, because a deployment may have
 * changed the reason. It returns null if the task does not wait, or if a new cluster has taken the name.
 */
export async function readCurrentWaitReason(
  session: Session,
  { cluster, store, reader }: FollowedQueue,
  task: TaskView,
): Promise<WaitReason | null> {
  const [{ spec }, taskSpec] = await Promise.all([
    findCluster(session, { cluster }, { needsSize: false }),
    specOf(store, task),
  ]);
  // A new cluster of the same name has another queue.
  if (spec.bucket !== store.bucket) return null;
  return readWaitReason({ session, spec, store, reader }, task, taskSpec);
}

/** Reads the state of each slot. The slots are null if the user lacks a permission for that. */
async function readSlots(session: Session, spec: Spec): Promise<Pick<WaitFacts, 'spec' | 'slots'>> {
  try {
    const [nodes, sized] = await Promise.all([readNodes(session, spec), withSize(session, spec)]);
    const { refusals } = await readSlotRecords(session, sized, nodes);
    return { spec: sized, slots: slotFacts(sized, nodes, refusals) };
  } catch (error) {
    if (deniedAction(error) === null) throw error;
    return { spec, slots: null };
  }
}
