/**
 * Starts a cluster that has scaled to zero. Such a cluster has no agent that could scale it out, so the reconciler does
 * it, both after a task submission and on its schedule. SQS does not notify anyone about new messages, so only a
 * scheduled run finds those.
 *
 * Tasks can also arrive just as the last nodes are about to leave. To close that race, every submission rewrites the
 * size record, even in a running cluster. The conditional write of the node that wanted to scale to zero then fails,
 * and that node has to read the record and the queue again.
 */
import type { CloudError, CloudResult } from '../cloud.js';
import { invariant } from '../invariant.js';
import { success } from '../result.js';
import { catalogOf } from '../scaling/node-sizes.js';
import { type Resize, sizeFromZero } from '../scaling/scaler.js';
import { resized, sizedSpec, sizeText } from '../scaling/size.js';
import { withoutPlan } from '../scaling/slot-plan.js';
import type { Spec } from '../spec/spec.js';
import type { WallMs } from '../time.js';
import { readSize } from './cluster-snapshot.js';
import { isHopeless, planFirstSlots, readQueueHead, UNREAD_QUEUE } from './first-slots.js';
import { call, now, type Script } from './script.js';

/** Concurrent writers are rare, so if the write keeps conflicting, something else is wrong. */
const MAX_WRITE_ATTEMPTS = 5;

export interface StartResult {
  /** The spec with the cluster's size after this script. */
  readonly spec: Spec;
  /** The new size and its cause, or null if the size did not change. */
  readonly resize: Resize | null;
  /** Set if the cluster stays at zero and its SQS queue could not be read. That would otherwise go unnoticed. */
  readonly queueError?: CloudError;
}

/** @param isSubmission whether a task submission triggered this run, rather than the schedule */
export function* startFromZero(spec: Spec, isSubmission: boolean): Script<StartResult> {
  const { scaling, bucket } = spec;
  const unchanged: StartResult = { spec, resize: null };
  if (scaling === undefined || (spec.desired > 0 && !isSubmission)) return unchanged;
  for (let attempt = 0; attempt < MAX_WRITE_ATTEMPTS; attempt++) {
    const stored = yield* readSize(spec);
    if (!stored.ok) return unchanged;
    const { record, etag } = stored.value;
    const { wallMs } = yield* now();
    const current = sizedSpec(spec, record);
    let next = record;
    let resize: Resize | null = null;
    if (current.desired === 0) {
      const count = yield* countTasks(scaling, bucket);
      const head = count > 0 && catalogOf(current) !== null ? yield* readQueueHead(bucket) : UNREAD_QUEUE;
      const needed = yield* sizeForBacklog(scaling, isHopeless(current, head) ? 0 : count, wallMs);
      if (!needed.ok) return { ...unchanged, queueError: needed.error };
      if (needed.value === null) return unchanged;
      const { desired, ...reason } = needed.value;
      invariant(desired > 0, 'A cluster that starts from zero gets at least one slot.');
      const plan = (yield* planFirstSlots(current, desired, head)) ?? resized(current, desired, []);
      if (plan.desired === 0) return unchanged;
      resize = { ...reason, desired: plan.desired };
      const change = { ...reason, from: 0, atMs: wallMs, by: 'reconciler' };
      next = { ...withoutPlan(record), revision: record?.revision ?? 0, ...plan, specVersion: spec.version, change };
    }
    // The cluster is running at its initial size and has no record to rewrite.
    if (next === null) return unchanged;
    // A new revision changes the ETag even if the size is the same.
    next = { ...next, revision: next.revision + 1 };
    const written = yield* call({ op: 'writeSize', bucket, body: sizeText(next), etag });
    if (written.ok) return { spec: sizedSpec(spec, next), resize };
    if (written.error.kind !== 'conflict') return unchanged;
  }
  return unchanged;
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

function* countTasks({ targets }: NonNullable<Spec['scaling']>, bucket: string): Script<number> {
  const tasks = targets.some(({ metric }) => metric === 'tasks') ? yield* call({ op: 'countOpenTasks', bucket }) : null;
  return tasks?.ok ? tasks.value : 0;
}
