/** Keeps the fields of the results that the page shows. A poll reads only a few of the logs that have long results. */
import { inParallel } from '@synkti/aws/parallel';
import { isLogDue, longResultText, resultIn } from '@synkti/aws/tasks/result';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import {
  type EndedTask,
  type ResultFields,
  type ResultSummary,
  resultFields,
  summarizeResult,
} from '@synkti/jobs/reports';

const LOGS_PER_POLL = 8;

export class BoardResults {
  /** By `id.run`. */
  #results = new Map<string, ResultSummary>();

  fieldsOf({ key }: TaskView): ResultFields | undefined {
    return this.#results.get(key)?.fields;
  }

  /** Forgets the results of all other tasks. Throws errors of the store. */
  async update(store: QueueStore, tasks: Iterable<TaskView | EndedTask>, nowMs: number): Promise<void> {
    const results = new Map<string, ResultSummary>();
    const unread: TaskView[] = [];
    for (const task of tasks) {
      const result = this.#results.get(task.key) ?? ('journal' in task ? task.result : summarizeResult(task));
      if (result !== undefined) results.set(task.key, result);
      if (result?.isLong === true) unread.push(task);
    }
    this.#results = results;
    await inParallel(unread.slice(0, LOGS_PER_POLL), async ({ key, lease }) => {
      const text = lease && (await longResultText(store, lease));
      // The log arrives after the end of the task. Until then, the result stays unread, so that a later poll tries
      // again.
      if (text === null && lease !== null && isLogDue(lease, nowMs)) return;
      const fields = text === null ? results.get(key)?.fields : resultFields(resultIn(text).result);
      results.set(key, { fields: fields ?? new Map(), isLong: false });
    });
  }
}
