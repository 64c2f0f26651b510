/**
 * Finds out what the open tasks need and where they run, for the node that sizes the cluster (scaling/sizer.ts). After
 * each poll, that node's worker reads the specs that it does not know yet, and the leases whose holders may have changed.
 */

import type { Resources } from '../../../hardware/resources.ts';
import { MAX_PLANNED_TASKS, type Need, type PlacedTask, type TaskDemand } from '../../../scaling/demand.ts';
import { after, earliest } from '../../../time.ts';
import { MINUTE_MS, SECOND_MS } from '../../../units.ts';
import { currentNeed, taskNeed } from '../../need.ts';
import type { OpenEntry } from '../../queue/keys.ts';
import { isSuspect, runsAlone } from '../../queue/nodes/crashes.ts';
import { isMovable } from '../../queue/nodes/movable.ts';
import { type Lease, type TaskSpec, taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { acceptsTasks, couldRun, isAloneHere, totalResources } from '../resources.ts';
import { canSuspend } from '../running/suspend.ts';
import { scheduleIfFuture } from '../step.ts';
import { readLease, readSpec } from './choose.ts';
import { isUrgentWhileWaiting } from './deadline-policy.ts';
import { waitingNeed } from './lost-holder.ts';
import { claimStatus, findSpec, observedLease } from './observed.ts';
import { needOf } from './oversized.ts';
import type { TaskPlacement } from './queue-state.ts';

/** A lease is read again after this many times `pollMs`, in case its task has moved between two polls. */
const POLLS_PER_READ = 10;
/** Leaves some of the worker's reads for the tasks that it may claim. */
const MAX_READS_PER_STEP = 8;
/**
 * The first tasks may all be of a size that EC2 refuses. So the survey looks beyond them until it has this many that fit
 * this node. It uses the specs that the node has read in its own search for work.
 */
const MIN_SMALL_TASKS = 200;
/**
 * Submissions that are further apart than this are not one batch. Another task is then likely, so small nodes stay idle
 * for longer: see scaling/idle-time.ts.
 */
const STREAM_MS = MINUTE_MS;

export function reconcileSurvey(state: Writable<'gossip' | 'onDemand' | 'queue' | 'survey'>): void {
  const { survey, queue, timings } = state;
  noteSubmissions(state);
  if (!state.role.surveysDemand || !acceptsTasks(state) || queue.lastPollStartMs === null) return;
  // The sizer needs a current survey, so this node's polls do not back off beyond `pollMs`.
  if (queue.poll === null) queue.nextPollMs = earliest(queue.nextPollMs, after(queue.lastPollEndMs, timings.pollMs));
  // A partial view, from before this node got its role, lacks the older tasks. The sizer would take their nodes for
  // idle.
  if (queue.isPartial) return;
  if (survey.result?.seenMs === queue.lastPollStartMs || scheduleIfFuture(state, survey.dueMs)) return;
  const demand = collectDemand(state);
  if (demand !== null) {
    const { firstMs = 0, lastMs = 0 } = survey.submissions ?? {};
    survey.result = {
      demand: lastMs - firstMs > STREAM_MS ? { ...demand, isStream: true } : demand,
      seenMs: queue.lastPollStartMs,
    };
    return;
  }
  survey.dueMs = after(state.nowMs, timings.retryMs / 10);
  scheduleIfFuture(state, survey.dueMs);
}

/** Every node does this, because it may become the deciding node. */
function noteSubmissions({ survey, queue: { entries, lastPollStartMs: pollMs } }: Writable<'survey'>): void {
  if (entries.length === 0 || survey.submissions?.pollMs === pollMs) return;
  let { firstMs = Number.POSITIVE_INFINITY, lastMs = 0 } = survey.submissions ?? {};
  for (const { submittedMs } of entries)
    [firstMs, lastMs] = [Math.min(firstMs, submittedMs), Math.max(lastMs, submittedMs)];
  survey.submissions = { firstMs, lastMs, pollMs };
}

/** Returns null while reads are missing, and starts some of them. */
function collectDemand(state: Writable<'gossip' | 'onDemand' | 'queue' | 'survey'>): TaskDemand | null {
  const { queue, survey } = state;
  const waiting: Need[] = [];
  const running: PlacedTask[] = [];
  const needingCriu: Resources[] = [];
  const staying = new Set(state.peers.flatMap(({ id, leaving }) => (leaving ? [] : id)));
  let reads = 0;
  let small = 0;
  let newestMs = 0;
  let hasCriuElsewhere = false;
  for (const entry of queue.entries) {
    const place = findPlace(state, entry, staying);
    const isBeyond = place === 'waiting' && waiting.length >= MAX_PLANNED_TASKS;
    if (place === 'nowhere' || (isBeyond && small >= MIN_SMALL_TASKS)) continue;
    const observed = findSpec(queue, entry);
    if (observed === undefined && isBeyond) continue;
    if (observed === undefined || place === 'unknown') {
      if (observed === undefined) readSpec(state, entry);
      if (place === 'unknown') readLease(state, entry);
      if (++reads >= MAX_READS_PER_STEP) return null;
      continue;
    }
    const { spec } = observed;
    if (spec === null) continue;
    if (place !== 'waiting') {
      running.push({
        id: spec.id,
        need: withRoom(needOf(state, spec, place.need), place.isAlone),
        node: place.node,
        isMovable: place.isMovable,
      });
      hasCriuElsewhere ||= spec.suspend === true;
    } else if (!canSuspend(state, spec)) {
      needingCriu.push(taskNeed(spec));
    } else {
      const resources = waitingNeed(state, spec, observedLease(queue, taskKey(entry)));
      const isSmall = couldRun(state, spec, resources);
      if (isSmall) small++;
      newestMs = Math.max(newestMs, entry.submittedMs);
      if (isBeyond && !isSmall) continue;
      const need = withRoom(needOf(state, spec, resources), isWaitingSuspect(state, entry));
      waiting.push(isUrgentWhileWaiting(state, spec) ? { ...need, isUrgent: true } : need);
    }
  }
  if (reads > 0) return null;
  // These tasks have not started here, so a node of another size should not wait for its next regular poll.
  if (state.role.hasMixedSizes) state.newestTaskAt = Math.max(state.newestTaskAt, Math.floor(newestMs / SECOND_MS));
  const open = new Set(queue.entries.map(taskKey));
  survey.holders = new Map([...survey.holders].filter(([key]) => open.has(key)));
  const { slots: _, ...capacity } = totalResources(state);
  const nodeCapacity = { ...capacity, gpus: capacity.devices?.length || capacity.gpus };
  // All nodes of a version have the same CRIU and the same kernel, so only a running task shows that some node differs.
  if (!hasCriuElsewhere && needingCriu.length > 0) {
    return { waiting, running, nodeCapacity, withoutCriu: needingCriu.length };
  }
  return {
    waiting: [...waiting, ...needingCriu.slice(0, Math.max(0, MAX_PLANNED_TASKS - waiting.length))],
    running,
    nodeCapacity,
  };
}

/**
 * The sizer lets short tasks take turns in the room of others. A suspect needs an empty node, so it never counts as
 * short.
 */
function withRoom(need: Need, isAlone: boolean): Need {
  const { shortRunMs: _, ...rest } = need;
  return isAlone ? { ...rest, isAlone } : need;
}

function isWaitingSuspect({ queue }: ReadonlyState, entry: OpenEntry): boolean {
  const lease = observedLease(queue, taskKey(entry));
  return lease !== null && isSuspect(lease);
}

function describeHeld(
  spec: TaskSpec | null | undefined,
  lease: Lease | null,
  canSave = false,
): Pick<TaskPlacement, 'isMovable' | 'need'> {
  if (spec == null) return { isMovable: false };
  // An On-Demand node may refuse to move a task with a deadline: see publish.ts.
  const mayBePinned = spec.deadline !== null && lease?.attempts.at(-1)?.lifecycle === 'on-demand';
  return {
    isMovable: !mayBePinned && isMovable(spec, lease, canSave),
    need: currentNeed(spec, lease, false),
  };
}

/** A task that is over or invalid is `nowhere`. The place is `unknown` until the task's lease has been read. */
function findPlace(
  state: Writable<'survey'>,
  entry: OpenEntry,
  staying: ReadonlySet<string>,
): TaskPlacement | 'waiting' | 'nowhere' | 'unknown' {
  const { queue, survey, timings, nowMs } = state;
  const key = taskKey(entry);
  const own = state.tasks.get(key);
  if (own !== undefined) {
    const node = state.options.identity.id;
    return { ...describeHeld(own.spec, own.leaseState.lease, own.canSave), node, isAlone: isAloneHere(own) };
  }
  const observed = queue.leases.get(key);
  if (observed === undefined) return 'waiting';
  const { lease, looksFree } = observed;
  if (lease === 'invalid') return 'nowhere';
  if (lease === null) {
    const known = survey.holders.get(key);
    const isCurrent =
      known !== undefined && staying.has(known.node) && nowMs - known.readMs < POLLS_PER_READ * timings.pollMs;
    return isCurrent && looksFree !== true && claimStatus(state, key).type === 'unavailable' ? known : 'unknown';
  }
  survey.holders.delete(key);
  if (lease.state === 'free' || claimStatus(state, key).type === 'reclaimable') return 'waiting';
  if (lease.holder === null) return 'nowhere';
  const spec = findSpec(queue, entry)?.spec;
  const place = { ...describeHeld(spec, lease), node: lease.holder, isAlone: runsAlone(lease) };
  // Without its spec, the task would count as unable to move until the next read of its lease.
  if (spec != null) survey.holders.set(key, { ...place, readMs: nowMs });
  return place;
}
