/**
 * Adds the tasks that wait to the issues of a cluster. It counts them from listings, and reads only the oldest ones,
 * because a task that cannot start soon becomes one of those.
 */

import { inParallel } from '@synkti/aws/parallel';
import { explainBatches, sampleBatches } from '@synkti/aws/tasks/blocked';
import { queueReader } from '@synkti/aws/tasks/reader';
import { roomOf, tasksOf } from '@synkti/aws/tasks/room';
import { type QueueStore, queueStore } from '@synkti/aws/tasks/store';
import type { Session } from '@synkti/client';
import {
  type ClusterView,
  type Issue,
  issueOf,
  LEVELS,
  optional,
  type WaitReason,
  whyBlocked,
} from '@synkti/client/view';
import type { StoreEntry } from '@synkti/core/cloud/store-calls';
import { isHolder } from '@synkti/core/slots/nodes';
import { obstacleAdvice } from '@synkti/core/tasks/gates/blockage';
import { blockedRuns } from '@synkti/core/tasks/gates/gate';
import {
  arrayMemberSpec,
  countInOpenKey,
  coversTask,
  expandOpenKey,
  MAX_TASKS_PER_PART,
  parseArrayPart,
} from '@synkti/core/tasks/queue/arrays/arrays';
import { classifyTask, isFinal, type QueueState } from '@synkti/core/tasks/queue/classify';
import { LEASES, leaseKey, OPEN, type OpenEntry, parseArrayKey, parseLeaseKey } from '@synkti/core/tasks/queue/keys';
import { isSuspect } from '@synkti/core/tasks/queue/nodes/crashes';
import { parseLease, parseTaskSpec } from '@synkti/core/tasks/queue/parse';
import type { Lease, TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, elapsedText, several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { withContinuedObstacles } from '../tasks/continue/newer-work.ts';
import { asWaiting, explainWait, slotFacts, whyUnsupported } from '../tasks/reports/waiting.ts';
import { crashingTaskIssues, type HeldLease } from './crashing-tasks.ts';
import { criuIssues } from './criu-issues.ts';
import { idleTaskIssues } from './idle-tasks.ts';
import { lateTaskIssues } from './late-tasks.ts';

/** The most open objects that are read. Each has one task, or up to 500 of an array. */
const MAX_READS = 20;
/** The most expired or free leases that are read. A cancellation writes this many before it archives their tasks. */
const MAX_LEASE_READS = 500;
/** Each page of a listing has 1,000 keys. */
const MAX_PAGES = 5;

const WITHOUT_CRIU: WaitReason = {
  kind: 'cannot-run',
  text: 'It has suspend, but CRIU works on no node.',
  needsAction: true,
};

export async function withWaitingTasks(session: Session, view: ClusterView): Promise<ClusterView> {
  if (!view.spec.workloads.some(({ kind }) => kind === 'tasks')) return view;
  const unseen = [...view.unseen];
  const found = await optional(session, unseen)('the task queue', readIssues(session, view), []);
  const issues = [...view.issues, ...found].sort((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level));
  return { ...view, issues, unseen };
}

async function readIssues(session: Session, view: ClusterView): Promise<Issue[]> {
  const { spec } = view;
  const store = queueStore(await session.client('s3'), spec.bucket);
  const { leaseMs, suspend } = tasksOf(spec);
  const withoutCriu = suspend ? await criuIssues(store, view.nodes) : [];
  const gates = await sampleBatches(store);
  const blocked = await blockedIssues(store, leaseMs, gates);
  const queue = await readWaiting(store, leaseMs);
  const crashing = await crashingTaskIssues(store, queue.held, queue.nowMs);
  const idle = await idleTaskIssues(store, queue.held, queue.nowMs);
  const others = [
    ...blocked,
    ...withoutCriu,
    ...crashing,
    ...idle,
    ...(await lateTaskIssues(store, queue, gates.batches)),
  ];
  if (queue.groups.length === 0) return others;
  const room = await roomOf(session, spec);
  const nodes = view.nodes.map(({ node }) => node);
  const slots = slotFacts(spec, [...nodes, ...view.ended], view.refusals, view.atMs);
  const facts = { spec, slots, running: queue.held.length, busyNodes: null, nowMs: queue.nowMs };
  // Many tasks require the same features, so a few requests are enough.
  const featuresOf = ({ spec: task }: WaitingGroup): string => task?.requires?.join() ?? '';
  const examples = new Map(queue.groups.map((group) => [featuresOf(group), group.spec]));
  const unsupported = new Map<string, WaitReason | null>();
  for (const [features, task] of examples) unsupported.set(features, await whyUnsupported(session, spec, task));
  const failing = withoutCriu.flatMap((issue) => issue.nodes);
  const failsEverywhere = failing.length > 0 && failing.length === nodes.filter(isHolder).length;
  const explain = (group: WaitingGroup): WaitReason => {
    const suspend = group.spec?.suspend === true && spec.criuFailure !== undefined ? { imageType: null } : undefined;
    const reason = unsupported.get(featuresOf(group)) ?? explainWait({ ...group, ahead: 0, suspend }, room, facts);
    return group.spec?.suspend === true && failsEverywhere && !reason.needsAction ? WITHOUT_CRIU : reason;
  };
  return [...waitingIssues(queue, explain), ...others];
}

/** A long pipeline has a different reason for each task, so the tasks with the same way out share an issue. */
export async function blockedIssues(
  store: QueueStore,
  leaseMs: number,
  { batches, hasMore, nowMs }: Awaited<ReturnType<typeof sampleBatches>>,
): Promise<Issue[]> {
  const reader = queueReader(store, leaseMs);
  const blockages = await explainBatches(batches, reader.outcomes, nowMs);
  const groups = [...blockages]
    .map(([batch, blockage]) => {
      const ids = blockedRuns(batch).map(({ id }) => id);
      return { ids, spec: null, waitedMs: nowMs - batch.task.submittedMs, blocked: blockage };
    })
    .sort((a, b) => b.waitedMs - a.waitedMs);
  const advised = await withContinuedObstacles({ store, reader }, groups);
  return waitingIssues({ groups: advised, hasMore }, ({ blocked: blockage }) => {
    const reason = whyBlocked(blockage);
    if (blockage.obstacle !== null) return { ...reason, text: obstacleAdvice(blockage.obstacle) };
    return reason.kind === 'after' ? { ...reason, text: 'Other tasks must be done first.' } : reason;
  });
}

/** The waiting tasks of one open object. */
interface WaitingGroup {
  readonly ids: readonly string[];
  /** Null if the object was not read, or is invalid. */
  readonly spec: TaskSpec | null;
  /** Why this release cannot read the object, for example after a rollback. */
  readonly error?: string;
  readonly waitedMs: number;
  /** True if each of these tasks needs a node of its own: see core/tasks/queue/nodes/crashes.ts. */
  readonly isSuspect?: true;
  /** The lease of the first of these tasks, if it has one that was read. */
  readonly lease?: Lease;
}

interface WaitingQueue {
  /** The oldest come first. */
  readonly groups: readonly WaitingGroup[];
  /** True if more tasks may wait than the groups contain. */
  readonly hasMore: boolean;
  /** The leases of the running tasks. */
  readonly held: readonly HeldLease[];
  /** The keys of all open objects, and of all leases. */
  readonly openKeys: readonly string[];
  readonly leaseKeys: ReadonlySet<string>;
  readonly nowMs: number;
}

/** This takes a task as running if its lease was renewed in time and is not free. */
export async function readWaiting(store: QueueStore, leaseMs: number): Promise<WaitingQueue> {
  const open = await store.listSome(OPEN, { pages: MAX_PAGES });
  const { nowMs } = open;
  if (open.entries.length === 0)
    return { groups: [], hasMore: false, held: [], openKeys: [], leaseKeys: new Set(), nowMs };
  const leases = await store.listSome(LEASES, { pages: MAX_PAGES });
  const stateOf = ({ bytes, modifiedMs }: StoreEntry): QueueState =>
    classifyTask({ bytes, ageMs: leases.nowMs - modifiedMs }, leaseMs);
  const renewed = leases.entries.filter((lease) => stateOf(lease) === 'running');
  const held = new Set(renewed.map(({ key }) => key));
  const openKeys = new Set(open.entries.flatMap(({ key }) => expandOpenKey(key).map(leaseKey)));
  // The range of a part with gaps can be longer than what `expandOpenKey` returns without the part's body.
  const sparse = open.entries
    .flatMap(({ key }) => parseArrayKey(key) ?? [])
    .filter(({ from, to }) => to - from >= MAX_TASKS_PER_PART);
  const mayBeOpen = (key: string): boolean => {
    const run = parseLeaseKey(key);
    return openKeys.has(key) || (run !== null && sparse.some((part) => coversTask(part, run)));
  };
  // Free leases come last, because only the others can belong to ended tasks, which would count as waiting if unread.
  const unheld = leases.entries
    .filter(({ key }) => !held.has(key) && mayBeOpen(key))
    .sort((a, b) => Number(stateOf(b) === 'silent') - Number(stateOf(a) === 'silent'));
  const { ended, suspects, waiting } = await readLeases(
    store,
    unheld.slice(0, MAX_LEASE_READS).map(({ key }) => key),
  );
  const waits = (entry: OpenEntry): boolean => !held.has(leaseKey(entry)) && !ended.has(leaseKey(entry));
  const candidates = open.entries
    .flatMap(({ key }) => expandOpenKey(key).find(waits) ?? sparse.find((part) => part.key === key) ?? [])
    .sort((a, b) => a.submittedMs - b.submittedMs);
  // Some members of an array can have lost enough nodes to need On-Demand, while the others have not.
  const groupOf = (entries: readonly OpenEntry[], spec: TaskSpec | null): WaitingGroup[] => {
    if (!spec?.onDemandAfter) return bySuspicion(entries, spec);
    const leaseOf = (entry: OpenEntry): Lease | null => waiting.get(leaseKey(entry)) ?? null;
    const hasSwitched = (entry: OpenEntry): boolean => asWaiting(spec, leaseOf(entry)).onDemandAfter === 0;
    return [entries.filter(hasSwitched), entries.filter((entry) => !hasSwitched(entry))].flatMap((alike) =>
      alike[0] === undefined ? [] : bySuspicion(alike, asWaiting(spec, leaseOf(alike[0]))),
    );
  };
  const bySuspicion = (entries: readonly OpenEntry[], spec: TaskSpec | null): WaitingGroup[] =>
    [true, false].flatMap((areSuspects) => {
      const alike = entries.filter((entry) => suspects.has(leaseKey(entry)) === areSuspects);
      if (alike[0] === undefined) return [];
      const waitedMs = nowMs - alike[0].submittedMs;
      const lease = waiting.get(leaseKey(alike[0]));
      return {
        ids: alike.map(({ id }) => id),
        spec,
        waitedMs,
        ...(areSuspects && { isSuspect: true }),
        ...(lease && { lease }),
      };
    });
  const unreadable = (entries: readonly OpenEntry[], error: string): WaitingGroup[] =>
    groupOf(entries, null).map((group) => ({ ...group, error }));
  const read = await inParallel(candidates.slice(0, MAX_READS), async (entry) => {
    const { key, id } = entry;
    const stored = await store.get(key);
    if (stored === null) return [];
    if (parseArrayKey(key) === null) {
      const task = parseTaskSpec(stored.body);
      return task.ok ? groupOf([entry], task.value) : unreadable([entry], task.error);
    }
    const part = parseArrayPart(stored.body);
    if (!part.ok) return unreadable(expandOpenKey(key).filter(waits), part.error);
    return groupOf(expandOpenKey(key, part.value.open).filter(waits), arrayMemberSpec(part.value, id, key));
  });
  // The key of a part with several tasks does not tell which of them exist.
  const unread = candidates.slice(MAX_READS);
  const singles = unread.filter(({ key }) => countInOpenKey(key) === 1);
  const groups = [...read.flat(), ...singles.flatMap((entry) => groupOf([entry], null))];
  const keys = {
    openKeys: open.entries.map(({ key }) => key),
    leaseKeys: new Set(leases.entries.map(({ key }) => key)),
  };
  return { groups, hasMore: open.more || singles.length < unread.length, held: renewed, ...keys, nowMs };
}

/**
 * Returns the keys of the leases of ended tasks and of suspects, and the leases of the tasks that wait. A task that has
 * ended stays in the queue until a node archives it, for example after an interrupted cancellation.
 */
async function readLeases(
  store: QueueStore,
  keys: readonly string[],
): Promise<Record<'ended' | 'suspects', Set<string>> & { readonly waiting: Map<string, Lease> }> {
  const found = { ended: new Set<string>(), suspects: new Set<string>(), waiting: new Map<string, Lease>() };
  await inParallel(keys, async (key) => {
    const lease = parseLease((await store.get(key))?.body ?? '');
    if (lease.ok && isFinal(lease.value.state)) found.ended.add(key);
    else if (lease.ok && isSuspect(lease.value)) found.suspects.add(key);
    if (lease.ok && !found.ended.has(key)) found.waiting.set(key, lease.value);
  });
  return found;
}

const whyUnreadable = (error: string): WaitReason => ({
  kind: 'cannot-run',
  text: `No node takes it. ${printable(error)}`,
  needsAction: true,
});

/** Returns one issue for each reason. */
export function waitingIssues<G extends WaitingGroup>(
  { groups, hasMore }: { readonly groups: readonly G[]; readonly hasMore: boolean },
  explain: (group: G) => WaitReason,
): Issue[] {
  const byText = new Map<string, { reason: WaitReason; waitedMs: number; ids: string[] }>();
  for (const group of groups) {
    const reason = group.error === undefined ? explain(group) : whyUnreadable(group.error);
    const same = byText.get(reason.text) ?? { reason, waitedMs: group.waitedMs, ids: [] };
    for (const id of group.ids) same.ids.push(id);
    byText.set(reason.text, same);
  }
  return [...byText.values()].map(({ reason, waitedMs, ids }) => {
    const count = `${hasMore ? 'At least ' : ''}${countText(ids.length, 'task waits', 'tasks wait')}`;
    // A reason speaks of one task.
    const oldest = ids.length > 1 ? '. The oldest was' : ',';
    const text = `${count} (${several(ids, 3)})${oldest} submitted ${elapsedText(Math.max(0, waitedMs))} ago. ${reason.text}`;
    return { ...issueOf(reason.needsAction ? 'tasks-blocked' : 'tasks-waiting', text), reason: reason.kind };
  });
}
