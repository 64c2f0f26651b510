/**
 * Keeps small tasks from blocking the scale-in of a large node: see scaling/oversized.ts. The sizer launches a smaller node
 * for a task that is held back here, or exempts this one. If it does neither, the task would wait forever, so the rule
 * ends after `starvationMs`.
 * A large node that is well used also holds such a task back, for the few seconds in which a smaller peer can claim it.
 */

import type { Need } from '../../../scaling/demand.ts';
import { fitInOne } from '../../../scaling/oversized.ts';
import { holds } from '../../../sizes/fit.ts';
import { needsGpu } from '../../../sizes/gpus.ts';
import { after } from '../../../time.ts';
import { SECOND_MS } from '../../../units.ts';
import { plannedNeed, taskNeed } from '../../need.ts';
import { withoutIndex } from '../../queue/arrays/member-id.ts';
import { type TaskRecord, type TaskSpec, taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import type { PeerView } from '../port.ts';
import { type FreeResources, fits, subtractTask } from '../resources.ts';
import { selectAgainBy } from './observed.ts';

/** The number of arrays whose times a node remembers. */
const MAX_ARRAYS = 100;

/**
 * Remembers the longest time that a member of an array has taken. Without it, the other members would all count as long
 * unless the user gave their duration, and be kept off large nodes.
 */
export function noteRunTime({ survey: { arrayRunMs } }: Writable<'survey'>, { spec, lease }: TaskRecord): void {
  const last = lease.attempts.at(-1);
  if (spec.array === undefined || lease.state !== 'done' || last?.endedMs == null) return;
  // A carried member ran with other files, and its own attempt is only a copy.
  if (spec.continues?.carried !== undefined) return;
  const array = withoutIndex(spec.id);
  arrayRunMs.set(array, Math.max(arrayRunMs.get(array) ?? 0, last.endedMs - last.startedMs));
  for (const oldest of arrayRunMs.keys()) if (arrayRunMs.size > MAX_ARRAYS) arrayRunMs.delete(oldest);
}

/**
 * Returns what a task needs. After `starvationMs`, neither its time nor its size holds it back any more, because the
 * node that it was left for may never come.
 */
export function needOf({ queue, survey, timings, nowMs }: ReadonlyState, spec: TaskSpec, need = taskNeed(spec)): Need {
  const waitedMs = nowMs - (queue.waiting.get(taskKey(spec))?.claimableSinceMs ?? nowMs);
  if (waitedMs >= timings.starvationMs) return need;
  return plannedNeed(spec, need, spec.array === undefined ? undefined : survey.arrayRunMs.get(withoutIndex(spec.id)));
}

/** Leaves out the tasks that could keep this node running, if it is oversized, or while a smaller peer may take them. */
export function withoutBlockingTasks<T extends { readonly spec: TaskSpec }>(
  state: Writable<'gossip' | 'queue'>,
  candidates: T[],
  initiallyFree: FreeResources,
): T[] {
  const { smallerSizes = [] } = state.role;
  if (smallerSizes.length === 0 || candidates.length === 0) return candidates;
  const shortlist = state.options.capacity.devices?.length ? withoutCpuTasks(state, candidates) : candidates;
  let free = initiallyFree;
  const fitting = shortlist.filter(({ spec }) => {
    if (!fits(spec, free)) return false;
    free = subtractTask(free, spec);
    return true;
  });
  const needs = [...state.tasks.values(), ...fitting].map(({ spec }) => taskNeed(spec));
  const isOversized = fitInOne(smallerSizes, needs);
  const isHeldBack = ({ spec }: T): boolean =>
    needOf(state, spec).mayBlockScaleIn === true && (isOversized || yieldsToSmallerPeer(state, spec));
  const held = new Set((isOversized ? shortlist : fitting).filter(isHeldBack));
  if (held.size === 0) return shortlist;
  for (const { spec } of held) announce(state, spec);
  // If no peer takes a task, this node will. So less urgent tasks must not get its room.
  return (isOversized ? shortlist : fitting).filter((task) => !held.has(task));
}

/** Leaves out the tasks that could keep this GPU node running, although a smaller node without GPUs holds them. */
function withoutCpuTasks<T extends { readonly spec: TaskSpec }>(state: Writable<'gossip'>, candidates: T[]): T[] {
  const withoutGpus = state.role.smallerSizes?.filter(({ gpus }) => gpus === 0) ?? [];
  return candidates.filter(({ spec }) => {
    const need = needOf(state, spec);
    const isHeldBack = need.mayBlockScaleIn === true && !needsGpu(need) && fitInOne(withoutGpus, [need]);
    if (isHeldBack) announce(state, spec);
    return !isHeldBack;
  });
}

/** The smaller nodes and the deciding node should not wait for their next regular poll. */
function announce(state: Writable<'gossip'>, { submittedMs }: TaskSpec): void {
  state.newestTaskAt = Math.max(state.newestTaskAt, Math.floor(submittedMs / SECOND_MS));
}

/** Checks whether a smaller peer may have room for the task, and has not had the time to poll and claim it yet. */
function yieldsToSmallerPeer(state: Writable<'queue'>, spec: TaskSpec): boolean {
  const { queue, timings, peers, nowMs } = state;
  const sinceMs = queue.waiting.get(taskKey(spec))?.claimableSinceMs;
  if (sinceMs === undefined) return false;
  const untilMs = after(sinceMs, timings.minPollMs + timings.stealDelayMs);
  // Gossip tells only the free memory, so a peer's vCPUs may be in use.
  const need = taskNeed(spec);
  const mayTake = ({ smallerCapacity, freeMemoryMiB, freeGpuMemoryMiB }: PeerView): boolean =>
    smallerCapacity !== undefined &&
    holds(smallerCapacity, need) &&
    freeMemoryMiB >= Math.max(1, need.memoryMiB) &&
    freeGpuMemoryMiB >= Math.max(Math.sign(need.gpus), need.gpuMemoryMiB);
  if (untilMs <= nowMs || !peers.some(mayTake)) return false;
  selectAgainBy(state, untilMs);
  return true;
}
