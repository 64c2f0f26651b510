/**
 * Decides after each poll which of the claimable tasks this node may claim. Each task is assigned to the node that
 * ranks first for it (ranking.ts), so nodes with the same view rarely compete for a task. The tasks that are assigned
 * to a node form its line, in queue order. If a task waits too long in another node's line, this node may steal it.
 */

import { MAX_PLANNED_TASKS } from '../../../scaling/demand.ts';
import { after, type MonoMs, NEVER } from '../../../time.ts';
import { SECOND_MS } from '../../../units.ts';
import type { OpenEntry } from '../../queue/keys.ts';
import { taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { freeResources } from '../resources.ts';
import { followUpsIn } from './follow-up.ts';
import { claimStatus, isForOtherNodes } from './observed.ts';
import type { ClaimCandidate } from './queue-state.ts';
import { assignedNode, rankingNodes, rankOf } from './ranking.ts';
import { isStarvingAtRank } from './starvation.ts';
import { takeUnclaimedSubmissions } from './submissions.ts';

/** The maximum number of tasks from other nodes' lines that become candidates in one poll. */
const MAX_STOLEN_TASKS = 32;
/** With each `stealDelayMs`, this many times more nodes may steal a task. */
const GROWTH_OF_THIEVES = 4;

/** A claimable task and its place in the line of its assigned node. */
interface AssignedTask {
  readonly entry: OpenEntry;
  readonly nodeId: string;
  /** How many tasks are ahead of it in the line. */
  readonly position: number;
  /** How long it has been claimable. */
  readonly waitedMs: number;
  /** How long ago it first headed a line, or 0 if it never has. */
  readonly firstInLineMs: number;
  /** The same for the task that heads its line now. A high value means that the line is not moving. */
  readonly lineStalledMs: number;
}

/**
 * Sets the queue's candidates from the result of the poll that started at `pollMs`. Returns the submission time, in
 * seconds, of the newest task that this node will not claim right away, or 0 if there is no such task.
 */
export function assignTasks(state: Writable<'queue'>, pollMs: MonoMs): number {
  const { queue, timings, options } = state;
  const assigned = formLines(state, pollMs);
  const own = assigned.filter(({ nodeId }) => nodeId === options.identity.id);
  const foreign = assigned.filter(({ nodeId }) => nodeId !== options.identity.id);
  // A task that this node can never run would otherwise keep it from the other lines for good.
  const ownNext = own.find(({ entry }) => !isForOtherNodes(state, entry));
  if (ownNext !== undefined) queue.idleSinceMs = null;
  else queue.idleSinceMs ??= pollMs;

  const ownCandidates = own.map(
    ({ entry, firstInLineMs }): ClaimCandidate => ({
      entry,
      expiresMs: NEVER,
      isStarving: isStarvingAtRank(0, firstInLineMs, timings.starvationMs),
    }),
  );
  const expiresMs = after(state.nowMs, timings.maxQueueAgeMs);
  const stolen = state.role.hasMixedSizes
    ? firstForThisNode(state, foreign).map((entry) => ({ entry, expiresMs, isStarving: false }))
    : selectTasksToSteal(state, foreign, ownNext?.entry.priority ?? null, pollMs);
  const spareSlots = state.role.hasMixedSizes ? 0 : Math.max(0, freeResources(state).slots - own.length);
  const unclaimed = takeUnclaimedSubmissions(state, foreign);
  const expected = [...new Set([...followUpsIn(state, foreign, spareSlots), ...unclaimed])]
    .filter((entry) => !stolen.some((one) => one.entry === entry))
    .map((entry) => ({ entry, expiresMs: after(state.nowMs, timings.stealWindowMs), isStarving: false }));
  queue.candidates = [...stolen, ...expected, ...ownCandidates].sort((a, b) => (a.entry.key < b.entry.key ? -1 : 1));
  queue.possiblyReleased = foreign.slice(0, spareSlots).map(({ entry }) => entry);
  return newestUnclaimedAt(state, assigned);
}

/** Returns as many tasks as the sizer plans for. by-size.ts reads further into them while the first ones do not fit. */
function firstForThisNode(state: ReadonlyState, tasks: readonly AssignedTask[]): OpenEntry[] {
  const entries: OpenEntry[] = [];
  for (const { entry } of tasks) {
    if (entries.length >= MAX_PLANNED_TASKS) break;
    if (!isForOtherNodes(state, entry)) entries.push(entry);
  }
  return entries;
}

/** Assigns each claimable task to a node, and updates the record of how long each one has been waiting. */
function formLines(state: Writable<'queue'>, pollMs: MonoMs): AssignedTask[] {
  const { queue } = state;
  const { self, peers } = rankingNodes(state);
  const nodes = [self, ...peers];
  const previouslyWaiting = queue.waiting;
  queue.waiting = new Map();
  const lastInLine = new Map<string, AssignedTask>();
  const assigned: AssignedTask[] = [];
  for (const entry of queue.entries) {
    const key = taskKey(entry);
    if (state.tasks.has(key)) continue;
    const status = claimStatus(state, key);
    if (status.type === 'unavailable' || status.type === 'invalid') continue;

    const nodeId = assignedNode(key, nodes) ?? self.id;
    const ahead = lastInLine.get(nodeId);
    const previous = previouslyWaiting.get(key);
    const claimableSinceMs = previous?.claimableSinceMs ?? pollMs;
    const firstInLineSinceMs = previous?.firstInLineSinceMs ?? (ahead === undefined ? pollMs : null);
    queue.waiting.set(key, { claimableSinceMs, firstInLineSinceMs });

    const firstInLineMs = pollMs - (firstInLineSinceMs ?? pollMs);
    const task: AssignedTask = {
      entry,
      nodeId,
      position: ahead === undefined ? 0 : ahead.position + 1,
      waitedMs: pollMs - claimableSinceMs,
      firstInLineMs,
      lineStalledMs: ahead?.lineStalledMs ?? firstInLineMs,
    };
    lastInLine.set(nodeId, task);
    assigned.push(task);
  }
  return assigned;
}

/**
 * Selects the tasks in other nodes' lines that this node may claim.
 * @param ownPriority the priority of the first task in its own line that this node can run, or null if there is none
 */
function selectTasksToSteal(
  state: ReadonlyState,
  foreign: readonly AssignedTask[],
  ownPriority: number | null,
  pollMs: MonoMs,
): ClaimCandidate[] {
  const { queue, timings, options } = state;
  const { self, peers } = rankingNodes(state);
  const idsWithMemory = new Set(state.peers.filter((peer) => peer.freeMemoryMiB > 0).map((peer) => peer.id));
  const peersWithMemory = peers.filter(({ id }) => idsWithMemory.has(id));
  const idleMs = pollMs - (queue.idleSinceMs ?? pollMs);
  const stolen: ClaimCandidate[] = [];
  for (const { entry, position, waitedMs, firstInLineMs, lineStalledMs } of foreign) {
    if (stolen.length >= MAX_STOLEN_TASKS) break;
    if (isForOtherNodes(state, entry)) continue;
    // A starving task is exempt from the rules below. The first comparison only saves the cost of the ranking.
    if (
      firstInLineMs >= timings.starvationMs &&
      isStarvingAtRank(rankOf(taskKey(entry), self, peers), firstInLineMs, timings.starvationMs)
    ) {
      stolen.push({ entry, expiresMs: after(state.nowMs, timings.maxQueueAgeMs), isStarving: true });
      continue;
    }
    // A node with a line of its own steals only more urgent tasks, and waits much longer than an idle node.
    if (ownPriority !== null && entry.priority <= ownPriority) continue;
    if (waitedMs < (ownPriority === null ? timings.stealDelayMs : timings.maxQueueAgeMs)) continue;
    // The assigned node is about to claim the first tasks in its line, unless that line has stalled.
    if (position < options.workload.maxTasks && lineStalledMs < 2 * timings.stealDelayMs) continue;
    // The nodes take turns by their rank. Gossip does not tell which of them are too full for the task, so each turn
    // admits several times more nodes than the last one. The wait then hardly grows with the cluster.
    const turns = Math.min(waitedMs / timings.stealDelayMs - 1, idleMs / timings.stealDelayMs);
    if (rankOf(taskKey(entry), self, peersWithMemory) >= 2 * GROWTH_OF_THIEVES ** turns) continue;
    stolen.push({ entry, expiresMs: after(state.nowMs, timings.stealWindowMs), isStarving: false });
  }
  return stolen;
}

/** Returns the submission time, in seconds, of the newest task that is not among those that fill the free slots. */
function newestUnclaimedAt(state: ReadonlyState, assigned: readonly AssignedTask[]): number {
  const freeSlots = Math.max(0, freeResources(state).slots);
  const claimedNext = new Set(state.queue.candidates.slice(0, freeSlots).map(({ entry }) => entry));
  let newestAt = 0;
  for (const { entry } of assigned) {
    if (!claimedNext.has(entry)) newestAt = Math.max(newestAt, Math.floor(entry.submittedMs / SECOND_MS));
  }
  return newestAt;
}
