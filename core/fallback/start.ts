/**
 * Starts a cluster that has scaled to zero. Such a cluster has no agent that could scale it out, so the reconciler does
 * it, both after a task submission and on its schedule. SQS does not notify anyone about new messages, so only a
 * scheduled run finds those. For as long as no node serves, the reconciler also plans the empty slots again: EC2 may
 * refuse their sizes, and their tasks may be canceled. If no node works, it also scales to zero at a schedule's end.
 *
 * Tasks can also arrive just as the last nodes are about to leave. To close that race, every submission rewrites the
 * size record, even in a running cluster. The conditional write of the node that wanted to scale to zero then fails,
 * and that node has to read the record and the queue again.
 */
import type { CloudError, CloudResult, NodeView } from '../cloud/calls.ts';
import type { AnyCall } from '../cloud/fallback-calls.ts';
import { call, conditionalUpdate, type Decision, now, type Script } from '../cloud/script.ts';
import { invariant } from '../invariant.ts';
import { success } from '../result.ts';
import { limitsAt, type Resize, sizeFromZero, slotRange } from '../scaling/scaler.ts';
import { resized, sizedSpec, sizeText } from '../scaling/size.ts';
import { isSamePlan, type SlotPlan, withoutPlan } from '../scaling/slot-plan.ts';
import { readSize } from '../scaling/stored-size.ts';
import { catalogOf } from '../sizes/node-sizes.ts';
import { inSlot, isServing, reportsFailure } from '../slots/nodes.ts';
import { isPaused, type SizeReason, type Spec, slotsOf } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { EMPTY_QUEUE, hopelessIn, planSlots, readQueueHead, UNREAD_QUEUE, usableNodes } from './first-slots.ts';

export interface StartResult {
  /** The spec with the cluster's size after this script. */
  readonly spec: Spec;
  /** The new size and its cause, or null if the size did not change. */
  readonly resize: Resize | null;
  /** Set if the cluster stays at zero and its SQS queue could not be read. That would otherwise go unnoticed. */
  readonly queueError?: CloudError;
}

/** True if the cluster sizes its slots, some are empty, and no node serves that could plan them. */
export function isUnattended(spec: Spec, nodes: readonly NodeView[], wallMs: WallMs): boolean {
  const holders = usableNodes(spec, nodes, wallMs);
  const isEmpty = (slot: number): boolean => inSlot(slot, holders).length === 0;
  return catalogOf(spec) !== null && !holders.some(isServing) && [...slotsOf(spec)].some(isEmpty);
}

/** True if the schedule or a user has turned the cluster off, and no node works that could remove its slots. */
function isLeftOn({ scaling, desired, policy }: Spec, nodes: readonly NodeView[], wallMs: WallMs): boolean {
  if (scaling === undefined || desired === 0 || isPaused(policy, wallMs)) return false;
  return slotRange(scaling, wallMs).max === 0 && !nodes.some((node) => isServing(node) && !reportsFailure(node));
}

/**
 * @param isSubmission whether a task submission triggered this run, rather than the schedule
 * @param nodes the cluster's nodes. Without them, only a cluster without slots is planned.
 */
export function* startFromZero(spec: Spec, isSubmission: boolean, nodes?: readonly NodeView[]): Script<StartResult> {
  const { scaling, bucket } = spec;
  const { wallMs } = yield* now();
  const needsPlan = (sized: Spec): boolean =>
    sized.desired === 0 ||
    (nodes !== undefined && (isUnattended(sized, nodes, wallMs) || isLeftOn(sized, nodes, wallMs)));
  let unchanged: StartResult = { spec, resize: null };
  if (scaling === undefined || (!needsPlan(spec) && !isSubmission)) return unchanged;
  const started = yield* conditionalUpdate(function* (): Script<Decision<StartResult, AnyCall> | null> {
    const stored = yield* readSize(spec);
    if (!stored.ok) return null;
    const { record, etag } = stored.value;
    const current = sizedSpec(spec, record);
    // Another run may have dropped the slots that this one was about to fill.
    if (record !== null && nodes !== undefined && isUnattended(spec, nodes, wallMs))
      unchanged = { spec: current, resize: null };
    let next = record;
    let resize: Resize | null = null;
    const decision = needsPlan(current) ? yield* decide(current, scaling, nodes ?? []) : success(null);
    if (!decision.ok) return { result: { ...unchanged, queueError: decision.error } };
    if (decision.value !== null && (record === null || !isSamePlan(decision.value.plan, record))) {
      const { plan, reason } = decision.value;
      const from = record?.desired ?? current.desired;
      const isResized = record === null || plan.desired !== from;
      const change = isResized ? { ...reason, from, atMs: wallMs, by: 'reconciler' } : record.change;
      if (current.desired === 0) resize = { ...reason, desired: plan.desired };
      next = { ...withoutPlan(record), revision: record?.revision ?? 0, ...plan, specVersion: spec.version, change };
    } else if (current.desired === 0 || !isSubmission) return { result: unchanged };
    // The cluster is running at its initial size and has no record to rewrite.
    if (next === null) return { result: unchanged };
    // A new revision changes the ETag even if the size is the same.
    next = { ...next, revision: next.revision + 1 };
    const write = { op: 'writeSize', bucket, body: sizeText(next), etag } as const;
    return { write, result: { spec: sizedSpec(spec, next), resize } };
  });
  return started ?? unchanged;
}

/** Returns the slots that the cluster should have, or null if they stay as they are. */
function* decide(
  spec: Spec,
  scaling: NonNullable<Spec['scaling']>,
  nodes: readonly NodeView[],
): Script<CloudResult<{ readonly plan: SlotPlan; readonly reason: SizeReason } | null>> {
  const { wallMs } = yield* now();
  if (isLeftOn(spec, nodes, wallMs)) {
    const cause = limitsAt(scaling, wallMs).max === 0 ? 'schedule' : 'pin';
    return success({ plan: resized(spec, 0, [...slotsOf(spec)]), reason: { cause, load: null, headroom: 0 } });
  }
  const isAtZero = spec.desired === 0;
  const count = yield* countTasks(scaling, spec.bucket);
  const isRead = count !== null && (catalogOf(spec) !== null || spec.criuFailure !== undefined);
  const all = !isRead ? UNREAD_QUEUE : count === 0 ? EMPTY_QUEUE : yield* readQueueHead(spec, wallMs, nodes);
  const hopeless = new Set([...new Set(all.tasks)].filter(hopelessIn(spec, wallMs)));
  const head = { ...all, tasks: all.tasks.filter((task) => !hopeless.has(task)) };
  const others = Math.max(Math.min(1, count ?? 0), (count ?? 0) - (all.tasks.length - head.tasks.length));
  const needed = yield* sizeForBacklog(scaling, head.isComplete ? head.tasks.length : others, wallMs);
  if (!needed.ok) return isAtZero ? needed : success(null);
  if (isAtZero && needed.value === null) return success(null);
  const { desired, ...reason }: Resize = needed.value ?? { desired: 0, cause: 'tasks', load: 0, headroom: 0 };
  invariant(desired > 0 || !isAtZero, 'A cluster that starts from zero gets at least one slot.');
  // Without nodes, only queues can be measured. The slots that another load has asked for stay.
  const knowsLoad = isAtZero || (head.isComplete && scaling.targets.every(({ metric }) => metric === 'tasks'));
  const planned = yield* planSlots(spec, knowsLoad ? desired : Math.max(desired, spec.desired), head, nodes);
  const plan = planned ?? resized(spec, desired, []);
  const { criuFailure } = spec;
  return success(
    isAtZero && plan.desired === 0 ? null : { plan: { ...plan, ...(criuFailure && { criuFailure }) }, reason },
  );
}

/**
 * Returns the size that an empty cluster needs for its waiting tasks and messages, or null if it can stay empty. A
 * queue that cannot be read counts as empty. If that is the SQS queue and nothing else needs a node, this returns its
 * error.
 */
function* sizeForBacklog(
  scaling: NonNullable<Spec['scaling']>,
  tasks: number,
  wallMs: WallMs,
): Script<CloudResult<Resize | null>> {
  const queueUrl = scaling.sqs?.queueUrl;
  const messages = queueUrl === undefined ? null : yield* call({ op: 'countMessages', queueUrl });
  const resize = sizeFromZero(scaling, tasks, wallMs, messages?.ok ? messages.value : 0);
  return resize === null && messages?.ok === false ? messages : success(resize);
}

/** Returns null if the queue cannot be read. */
function* countTasks({ targets }: NonNullable<Spec['scaling']>, bucket: string): Script<number | null> {
  const tasks = targets.some(({ metric }) => metric === 'tasks') ? yield* call({ op: 'countOpenTasks', bucket }) : null;
  return tasks === null ? 0 : tasks.ok ? tasks.value : null;
}
