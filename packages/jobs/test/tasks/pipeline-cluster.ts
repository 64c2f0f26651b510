import { deepStrictEqual } from 'node:assert';
import { readSpec } from '@synkti/aws/tasks/end';
import { sweepGates } from '@synkti/aws/tasks/gates';
import { queueReader } from '@synkti/aws/tasks/reader';
import type { TaskView } from '@synkti/aws/tasks/view';
import { withoutMembers } from '@synkti/core/tasks/queue/arrays/arrays';
import { journalKey, OPEN } from '@synkti/core/tasks/queue/keys';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { findTasks } from '../../src/tasks/named-tasks.ts';
import { nextRun } from '../../src/tasks/repeat/retry.ts';
import { planTasks } from '../../src/tasks/submit/after.ts';
import { putTasks } from '../../src/tasks/submit/put.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { FakeQueue, leaseOf } from './fake-queue.ts';

const { signal } = new AbortController();

/** A cluster whose nodes know no gates, so the client and the reconciler must release all tasks. */
export class Cluster {
  readonly cluster = 'training';
  readonly store = new FakeQueue();
  readonly reader = queueReader(this.store, 60_000);
  #journals = 0;

  constructor() {
    this.store.nowMs = Date.now();
  }

  async submit(...lines: readonly object[]) {
    const { tasks, arrays } = submissionOf(lines.map((line) => ({ command: ['true'], ...line })));
    const plan = await planTasks(this, tasks, { arrays, subjectOf: (index) => `${tasks[index]?.id}` });
    return putTasks(this.store, tasks, { signal, checkIds: true, now: Date.now, arrays, plan });
  }

  async retry(...ids: readonly string[]): Promise<void> {
    const { tasks } = await findTasks(this, ids);
    // As in `tasks retry`, all runs get the same time. Otherwise, the tasks of an array would not share an object.
    const nowMs = Date.now();
    const runs = await Promise.all(
      tasks.map((task) => nextRun(this.store, task, { fromStart: task.state === 'done', nowMs })),
    );
    const plan = await planTasks(this, runs, { arrays: new Map(), subjectOf: String });
    deepStrictEqual(await putTasks(this.store, runs, { signal, checkIds: true, now: Date.now, plan, basis: tasks }), {
      type: 'put',
    });
  }

  view = async (id: string): Promise<TaskView> => (await findTasks(this, [id])).tasks[0] as TaskView;

  /** Ends and archives a task. */
  async end(id: string, state: 'done' | 'failed', more: Partial<Lease> = {}): Promise<void> {
    const { store } = this;
    const key = (await this.view(id)).openKey ?? '';
    const spec = await readSpec(store, key, id);
    if (spec === null) throw new Error(`${id} is not open.`);
    const record = { spec: { ...spec, array: undefined, gate: undefined }, lease: leaseOf(spec, state, more) };
    store.put(journalKey(wallMs(store.nowMs), 'i-0', ++this.#journals), JSON.stringify(record));
    const rest = spec.array === undefined ? null : withoutMembers(store.objects.get(key)?.body ?? '', new Set([id]));
    if (rest === null) store.delete(key);
    else store.put(key, rest);
  }

  /** Runs the reconciler, and returns the tasks that nodes can see. */
  async sweep(): Promise<string[]> {
    await sweepGates(this.store, this.reader, { hasTime: () => true, startAt: 0.5 });
    return this.open;
  }

  get open(): string[] {
    return this.store
      .keys(OPEN)
      .map((key) => key.split('-').slice(2).join('-'))
      .sort();
  }
}
