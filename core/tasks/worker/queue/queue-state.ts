/** What a node knows about the task queue in S3. poll.ts refreshes this view, and choose.ts claims tasks from it. */

import type { Resources } from '../../../hardware/resources.ts';
import type { TaskDemand } from '../../../scaling/demand.ts';
import type { MonoMs, WallMs } from '../../../time.ts';
import type { ArrayPart } from '../../queue/arrays/arrays.ts';
import type { ArrayEntry, OpenEntry } from '../../queue/keys.ts';
import type { Attempt, Lease, TaskSpec } from '../../queue/task.ts';

export const KEYS_PER_PAGE = 1_000;

export interface QueueView {
  /** The open tasks that the last poll found, in queue order. Running tasks are still open. */
  entries: readonly OpenEntry[];
  /** How many tasks the last poll skipped in array parts that it listed but did not read. Some may have ended. */
  unreadTasks: number;
  /** True if the last poll's listing reached the end of the queue. */
  isComplete: boolean;
  /** True if the last poll looked only for new tasks, so that `entries` and `leases` have only those: see partial-poll.ts. */
  isPartial: boolean;
  /** The leases that were listed or read, by task key. */
  readonly leases: Map<string, ObservedLease>;
  /** The specs that were read, by task key. The specs of array members are in `parts` instead. */
  readonly specs: Map<string, ObservedSpec>;
  /** The array parts that were read, by object key. */
  parts: Map<string, ObservedPart>;
  /** The leases that have no open object, by task key, with the start times of the polls that showed them. */
  orphans: Map<string, { readonly firstSeenMs: MonoMs; readonly lastSeenMs: MonoMs }>;

  /** The tasks that this node may claim, in queue order: see assign.ts. */
  candidates: ClaimCandidate[];
  /** Tasks of other nodes' lines that become candidates if their specs show that a gate has released them. */
  possiblyReleased: OpenEntry[];
  /** How long each claimable task has been waiting, by task key. */
  waiting: Map<string, WaitingTask>;
  /** Among nodes of different sizes, the first task that this node could hold, or null before there was one. */
  head: { readonly key: string; readonly sinceMs: MonoMs } | null;
  /** When polls began to assign no tasks to this node, or null if the last poll assigned it some. */
  idleSinceMs: MonoMs | null;
  /** True if something has changed that may allow a claim, so that choose.ts must look at the candidates again. */
  needsSelection: boolean;
  /** When choose.ts must look again even without a change, for example because a backoff ends. */
  nextSelectionMs: MonoMs;

  /** True if this node has added tasks to the queue since the last poll started. */
  isOutdated: boolean;
  /** The poll in progress, or null if there is none. */
  poll: QueuePoll | null;
  nextPollMs: MonoMs;
  /** A poll that starts before this time may be a partial one. */
  nextFullPollMs: MonoMs;
  /** When the last full poll started, how many pages it listed, and how many open tasks it found. */
  lastFullPoll: { readonly startedMs: MonoMs | null; readonly pages: number; readonly tasks: number };
  /** The times, in seconds, that peers have announced since the last poll started. */
  readonly announced: number[];
  /** The time of S3 at the first page of the last finished poll. */
  listedMs: number;
  /** When the last finished poll started, or null before the first one. */
  lastPollStartMs: MonoMs | null;
  /** False until the first poll has finished, and again after a poll that was abandoned. */
  hasListed: boolean;
  /** When the last finished poll ended. The view's age counts from here, or a slow poll would be outdated as soon as it ended. */
  lastPollEndMs: MonoMs;
  /** The end of the last poll that found a new open object. */
  lastArrivalMs: MonoMs;
  /** How many pages of open tasks the current or last poll may list. */
  pageLimit: number;
  /** The value of the `claims` counter when that poll started. It shows whether the poll led to a claim. */
  claimsAtPollStart: number;
  /** The value of the `claimsLost` counter when the last poll ended. Later losses show that the view is outdated. */
  claimsLostAtPollEnd: number;
  /** How many polls in a row found no candidates. The poll interval grows with this number. */
  emptyPolls: number;
  /** The array whose next member may come at any moment: see follow-up.ts. */
  followUp: { readonly array: string; readonly sinceMs: MonoMs } | null;
  /** When the next scan for orphaned leases is due. */
  nextOrphanScanMs: MonoMs;
}

export interface ClaimCandidate {
  readonly entry: OpenEntry;
  /** When the permission to claim lapses. Only tasks that are assigned to other nodes have such a limit. */
  readonly expiresMs: MonoMs;
  /** True if the task has waited so long that the node holds back resources for it: see starvation.ts. */
  readonly isStarving: boolean;
}

export interface WaitingTask {
  /** The start of the unbroken series of polls that found the task claimable. */
  readonly claimableSinceMs: MonoMs;
  /** When the task first headed the line of the node that it is assigned to, or null if it never has. */
  readonly firstInLineSinceMs: MonoMs | null;
}

/** What a node knows about `tasks/submitted`: see submissions.ts. */
export interface SubmissionWatch {
  /** The ETag at the last read, or null if the node has not found the object yet. */
  etag: string | null;
  /** The earliest time of the next read. It is `NEVER` while one is in flight. */
  nextReadMs: MonoMs;
  /** A change is `noticed` and then `polled`. If its tasks wait for busy nodes, an idle node polls again, to `recheck`. */
  stage: 'none' | 'noticed' | 'polled' | 'recheck';
  /** When the poll for the last change started. */
  pollMs: MonoMs;
}

/** What a partial poll looks for. */
export interface News {
  /** Tasks that were submitted before this time are skipped. */
  readonly submittedSinceMs: number;
  /** The last poll has seen the objects that were written before this time of S3. */
  readonly writtenSinceMs: number;
  /** The open objects of the tasks that were claimable in the last poll. */
  readonly waitingKeys: ReadonlySet<string>;
  /** The times, in seconds, that peers have announced since then. */
  readonly announced: ReadonlySet<number>;
}

/** A poll in progress, with the results that it has collected so far. */
export interface QueuePoll {
  stage: 'open' | 'parts' | 'leases';
  readonly startedMs: MonoMs;
  /** True if the poll lists the whole queue and all leases, even if no task is open, in order to find orphans. */
  readonly isOrphanScan: boolean;
  /** This is null in a full poll. */
  readonly news: News | null;
  /** The time of S3 at the first page, or null before that has arrived. */
  listedMs: number | null;
  /** The prefixes that remain to be listed in this stage, starting with the current one. */
  prefixes: string[];
  readonly entries: OpenEntry[];
  /** The array parts in the listing. Only the first ones are read. */
  readonly parts: ListedPart[];
  readonly leases: Map<string, ObservedLease>;
  isComplete: boolean;
  unreadTasks: number;
  /** The key after which the current listing continues, or null for its first page. */
  cursor: string | null;
  /** How many pages of the current listing have arrived. */
  pages: number;
  /** How many pages of all listings have arrived. */
  totalPages: number;
  /** How many requests have failed since the last page arrived. */
  failures: number;
  retryMs: MonoMs;
}

export type ListedPart = ArrayEntry & { readonly etag: string };

/** A lease as a listing or a read showed it. Its current age is at least `ageMs` plus the time since `seenMs`. */
export interface ObservedLease {
  readonly etag: string;
  readonly ageMs: number;
  readonly seenMs: MonoMs;
  /** The content. It is null if the object has not been read, and `invalid` if it is not a valid lease. */
  readonly lease: Lease | null | 'invalid';
  /** True if the object's size suggests that the lease is free, which makes it worth reading. */
  readonly looksFree?: boolean;
}

export interface ObservedSpec {
  /** The spec, or null if the object is not a valid task. */
  readonly spec: TaskSpec | null;
  /** When the request that returned the object was sent. */
  readonly seenMs: MonoMs;
}

interface ObservedPart {
  readonly etag: string;
  readonly seenMs: MonoMs;
  /** The content, or null if the object is not a valid array part. */
  readonly part: ArrayPart | null;
}

/** Where a task runs, and what its lease says about sharing and leaving that node. */
export interface TaskPlacement {
  readonly node: string;
  readonly isAlone: boolean;
  readonly isMovable: boolean;
  /** What the task needs by now. It is absent if the spec has not been read. */
  readonly need?: Resources;
}

/** What this node has found out about the needs of all tasks: see survey.ts. */
export interface Survey {
  /** The result for the poll that started at `seenMs`, or null before the first one. */
  result: { readonly demand: TaskDemand; readonly seenMs: MonoMs } | null;
  /** The node that held each task's lease when it was last read, by task key. */
  holders: Map<string, TaskPlacement & { readonly readMs: MonoMs }>;
  /** The longest time of a finished member of each array, as far as this node has seen: see oversized.ts. */
  readonly arrayRunMs: Map<string, number>;
  /** When the oldest and the newest task that this node has seen were submitted, and the last poll that this includes. */
  submissions: { readonly firstMs: number; readonly lastMs: number; readonly pollMs: MonoMs | null } | null;
  /** When an incomplete survey continues. */
  dueMs: MonoMs;
}

/** What this node knows about nodes that were lost with their tasks: see suspects.ts. */
export interface Losses {
  /** An execution on this node from before this time belongs to an earlier agent process. */
  readonly agentStartedMs: WallMs;
  /** What EC2 has said, by instance ID. */
  readonly nodes: Map<string, { readonly askedMs: MonoMs; cause: Attempt['lossCause'] | 'pending' }>;
  /** The instance IDs of the nodes that were crashed by a task which this node has failed for that. */
  readonly blamedNodes: Set<string>;
}
