/** Names the tasks that will miss their deadlines, or have missed them, whether they run, or wait for a node or for other tasks. */
import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { type Issue, issueOf } from '@synkti/client/view';
import { type Batch, blockedRuns } from '@synkti/core/tasks/gates/gate';
import { arrayMemberSpec, expandOpenKey, parseArrayPart } from '@synkti/core/tasks/queue/arrays/arrays';
import { leaseKey, parseArrayKey } from '@synkti/core/tasks/queue/keys';
import { parseLease, parseTaskSpec } from '@synkti/core/tasks/queue/parse';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { showSpan } from '@synkti/core/text/format';
import { lateMs } from '../tasks/reports/lateness.ts';

/** The most open objects that are read, and the most leases. A listing does not show deadlines. */
const MAX_READS = 100;
const MAX_NAMED = 3;

interface Queue {
  readonly openKeys: readonly string[];
  /** The keys of all leases, and those of the running tasks. */
  readonly leaseKeys: ReadonlySet<string>;
  readonly held: readonly { readonly key: string }[];
  readonly nowMs: number;
}

export async function lateTaskIssues(
  store: Pick<QueueStore, 'get'>,
  queue: Queue,
  blocked: readonly Batch[],
): Promise<Issue[]> {
  const { openKeys, leaseKeys, nowMs } = queue;
  // The first tasks are those that run, and the last ones have the longest wait ahead of them.
  const keys = new Set([...openKeys.slice(0, MAX_READS / 2), ...openKeys.slice(-MAX_READS / 2)]);
  const open = await inParallel([...keys], (key) => readDeadlineTasks(store, key));
  const specs = [...open.flat(), ...blocked.flatMap(blockedDeadlineTasks)];
  // A task that could still do all of its work in time needs no further request.
  const doubtful = specs.filter((spec) => lateMs({ state: 'waiting', lease: null }, { ...spec, resume: null }, nowMs));
  const held = new Set(queue.held.map(({ key }) => key));
  const judged = await inParallel(doubtful.slice(0, MAX_READS), async (spec) => {
    const key = leaseKey(spec);
    const parsed = leaseKeys.has(key) ? parseLease((await store.get(key))?.body ?? '') : null;
    const lease = parsed?.ok ? parsed.value : null;
    if (parsed !== null && lease?.state !== 'held' && lease?.state !== 'free') return [];
    const ms = lateMs({ state: held.has(key) ? 'running' : 'waiting', lease }, spec, nowMs);
    return ms === null ? [] : [{ id: spec.id, ms }];
  });
  const late = judged.flat().sort((a, b) => b.ms - a.ms);
  return late.slice(0, MAX_NAMED).map(({ id, ms }, index) => {
    const more = index === MAX_NAMED - 1 && late.length > MAX_NAMED ? ' More tasks will be late too.' : '';
    const text = `The task ${id} will miss its deadline by about ${showSpan(ms)}, if it runs from now on and takes as long as expected.`;
    return issueOf('late-task', `${text}${more} For details: synkti tasks show ${id}`);
  });
}

const blockedDeadlineTasks = (batch: Batch): TaskSpec[] =>
  batch.task.deadline === null ? [] : blockedRuns(batch).map((run) => ({ ...batch.task, ...run }));

async function readDeadlineTasks(store: Pick<QueueStore, 'get'>, key: string): Promise<TaskSpec[]> {
  const body = (await store.get(key))?.body ?? '';
  if (parseArrayKey(key) === null) {
    const task = parseTaskSpec(body);
    return task.ok && task.value.deadline !== null ? [task.value] : [];
  }
  const part = parseArrayPart(body);
  if (!part.ok || part.value.task.deadline === null) return [];
  return expandOpenKey(key, part.value.open).flatMap(({ id }) => arrayMemberSpec(part.value, id, key) ?? []);
}
