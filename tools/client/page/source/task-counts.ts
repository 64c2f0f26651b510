/**
 * Counts the tasks of a cluster for the live page with three listings every half minute. It reads each journal once.
 * Without permission to list the tasks, the page shows the reason instead of the counts.
 */

import { callOf } from '../../../../aws/failed-call.js';
import { deniedAction } from '../../../../aws/failure.js';
import { sampleBatches } from '../../../../aws/tasks/blocked.js';
import { type QueueStore, queueStore } from '../../../../aws/tasks/store.js';
import type { Spec } from '../../../../core/spec/spec.js';
import { countBlocked } from '../../../../core/tasks/gates/gate.js';
import { LEASES, OPEN } from '../../../../core/tasks/queue/keys.js';
import type { Session } from '../../session.js';
import { EndedTasks } from '../../tasks/ended.js';
import { type Tally, tallyOf } from '../../tasks/tally.js';
import type { Unseen } from '../../view/answers.js';
import type { TasksCard } from '../picture.js';

const EVERY_MS = 30_000;
/** Missing permissions rarely change soon. */
const DENIED_MS = 300_000;
/** Pages of 1,000 keys. */
const PAGES = 5;

interface TasksSeen {
  /** Null: the cluster has no tasks, or they are not readable. */
  readonly card: TasksCard | null;
  /** Why the tasks are not readable. */
  readonly unseen: Unseen | null;
}

const NOTHING: TasksSeen = { card: null, unseen: null };

export class TaskCounts {
  #bucket: string | null = null;
  #ended = new EndedTasks();
  #seen = NOTHING;
  #nextMs = 0;

  /** Never rejects. @param failed called with errors of AWS */
  async poll(session: Session, spec: Spec, nowMs: number, failed: (error: unknown) => void): Promise<TasksSeen> {
    const workload = spec.workloads.find(({ kind }) => kind === 'tasks');
    if (workload?.kind !== 'tasks') return NOTHING;
    if (this.#bucket !== spec.bucket) {
      this.#bucket = spec.bucket;
      this.#ended = new EndedTasks();
      this.#seen = NOTHING;
      this.#nextMs = 0;
    }
    if (nowMs < this.#nextMs) return this.#seen;
    try {
      const store = queueStore(await session.client('s3'), spec.bucket);
      this.#seen = { card: tasksCard(await readTally(store, this.#ended, workload.leaseMs)), unseen: null };
      this.#nextMs = nowMs + EVERY_MS;
    } catch (error) {
      failed(error);
      const denied = deniedAction(error, callOf(error)) !== null;
      // After a temporary error, the last counts are still useful.
      const card = denied ? null : this.#seen.card;
      this.#seen = { card, unseen: { what: 'tasks', why: session.explain(error).message } };
      if (denied) this.#nextMs = nowMs + DENIED_MS;
    }
    return this.#seen;
  }
}

/** Reads in the order in which tasks move, so that no task is missed. */
async function readTally(store: QueueStore, ended: EndedTasks, leaseMs: number): Promise<Tally> {
  const gates = await sampleBatches(store);
  const open = await store.listSome(OPEN, { pages: PAGES });
  const leases = await store.listSome(LEASES, { pages: PAGES });
  await ended.poll(store);
  const tally = tallyOf({ open, leases, ended: ended.tasks, endedMore: ended.more }, leaseMs);
  const least = { ...tally.least, open: tally.least.open || gates.hasMore };
  return { ...tally, waiting: tally.waiting + countBlocked(gates), least };
}

export function tasksCard({ waiting, running, done, failed, canceled, least }: Tally): TasksCard {
  const ended = failed + canceled;
  const atLeast = [
    ...(least.open || least.ended ? (['submitted'] as const) : []),
    ...(least.open ? (['waiting', 'running'] as const) : []),
    ...(least.ended ? (['done', 'ended'] as const) : []),
  ];
  return {
    submitted: waiting + running + done + ended,
    waiting,
    running,
    done,
    ended,
    ...(atLeast.length === 0 ? {} : { atLeast }),
  };
}
