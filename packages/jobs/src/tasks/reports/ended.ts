/**
 * Caches completed tasks for callers that poll the queue. It reads each journal once, the newest first, and a limited
 * number on each poll. After the first complete listing, it lists only the newest journals. From time to time, it lists
 * all journals again to find those that the bucket has deleted.
 */

import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { moreRecent, readJournal, type TaskView } from '@synkti/aws/tasks/view';
import { ENDED, timeDigits } from '@synkti/core/tasks/queue/keys';
import { excerptOf, withoutSecrets } from '@synkti/core/tasks/queue/reports/excerpt';
import { failureCause } from '@synkti/core/tasks/queue/reports/failure-cause';
import { describeTail } from '@synkti/core/tasks/queue/reports/tail-facts';
import { MIB } from '@synkti/core/units';
import { type ResultSummary, summarizeResult } from './results.ts';

/**
 * A completed task in the cache. To save memory, it has no spec, only the last lines of a failure, and only the fields
 * of a result.
 */
export interface EndedTask extends TaskView {
  /** The key of the journal that has the whole record. */
  readonly journal: string;
  readonly result: ResultSummary | undefined;
}

interface EndedBounds {
  /** Pages of 1,000 journals that one poll lists. */
  readonly pages: number;
  /** Journals that one poll reads, and their total size. */
  readonly reads: number;
  readonly bytes: number;
  /** Maximum number of cached journals and records. */
  readonly journals: number;
  readonly records: number;
}

export const ENDED_BOUNDS: EndedBounds = {
  pages: 20,
  reads: 1_000,
  bytes: 16 * MIB,
  journals: 100_000,
  records: 100_000,
};

/**
 * A journal can appear this much later than the time in its key, because of clock skew and retries. A listing that
 * started at the newest known key would miss it.
 */
const MAX_JOURNAL_DELAY_MS = 900_000;
/** The time between two complete listings. */
const FULL_LISTING_INTERVAL_MS = 3_600_000;
const FAILURE_CHARS = 600;

/**
 * Reduces an ended task to what the cache keeps: no spec, only the end of a failure's log, and the fields of its
 * result.
 */
function summaryOf(view: TaskView, journal: string): EndedTask {
  // A slice would keep its whole text in memory, so this makes a copy.
  const tail = view.state === 'failed' ? Buffer.from(excerptOf(view.lease).slice(-FAILURE_CHARS)).toString() : '';
  const cause = failureCause(view.lease);
  const lease = view.lease && {
    ...withoutSecrets(view.lease),
    ...(view.state === 'failed' ? describeTail(tail, tail, cause === null ? {} : { cause }) : { tail }),
    ...(view.lease.resultFile?.text && { resultFile: { text: '' } }),
  };
  return { ...view, spec: null, lease, journal, result: summarizeResult(view) };
}

export class EndedTasks {
  readonly #bounds: EndedBounds;
  /** By journal, in the order of discovery. */
  readonly #journals = new Map<string, readonly EndedTask[]>();
  /** Journals that are not read yet, with their sizes. */
  readonly #unread = new Map<string, number>();
  /** Keys that the current complete listing has returned so far. Null: no complete listing is in progress. */
  #listed: Set<string> | null = new Set();
  #after: string | undefined;
  #wholeMs = 0;
  /** The last listing was incomplete, or some journals are unreadable or exceed the cache. */
  #more = false;
  #lost = false;
  /** The last poll has read journals, and has left others for the next one. */
  #isReading = false;

  constructor(bounds = ENDED_BOUNDS) {
    this.#bounds = bounds;
  }

  /** True if there are more completed tasks than cached ones. */
  get more(): boolean {
    return this.#more || this.#lost || this.#unread.size > 0;
  }

  /** True if the next poll will add tasks that had already ended before the last one. */
  get isBehind(): boolean {
    return this.#more || this.#isReading;
  }

  /** The cached tasks by `id.run`. If two nodes have archived the same task, the more recent record counts. */
  get tasks(): ReadonlyMap<string, EndedTask> {
    const tasks = new Map<string, EndedTask>();
    for (const records of this.#journals.values()) {
      for (const record of records) {
        const other = tasks.get(record.key);
        tasks.set(record.key, other === undefined ? record : moreRecent(other, record));
      }
    }
    return tasks;
  }

  /** Lists new journals, and reads some of them. It throws the errors of the store, and then keeps the cached tasks. */
  async poll(store: QueueStore): Promise<void> {
    await this.#list(store);
    await this.#read(store);
  }

  async #list(store: QueueStore): Promise<void> {
    const { entries, nowMs, more } = await store.listSome(ENDED, { pages: this.#bounds.pages, after: this.#after });
    for (const { key, bytes } of entries) {
      this.#listed?.add(key);
      if (this.#journals.has(key) || this.#unread.has(key)) continue;
      const full = this.#journals.size + this.#unread.size >= this.#bounds.journals;
      if (full || bytes > this.#bounds.bytes) this.#lost = true;
      else this.#unread.set(key, bytes);
    }
    this.#more = more;
    if (more) {
      this.#after = entries.at(-1)?.key;
      return;
    }
    if (this.#listed !== null) {
      for (const map of [this.#journals, this.#unread]) {
        for (const key of map.keys()) if (!this.#listed.has(key)) map.delete(key);
      }
      this.#listed = null;
      this.#wholeMs = nowMs;
    }
    if (nowMs - this.#wholeMs < FULL_LISTING_INTERVAL_MS)
      this.#after = `${ENDED}${timeDigits(Math.max(0, nowMs - MAX_JOURNAL_DELAY_MS))}`;
    else {
      this.#after = undefined;
      this.#listed = new Set();
    }
  }

  async #read(store: QueueStore): Promise<void> {
    let records = 0;
    for (const kept of this.#journals.values()) records += kept.length;
    const chosen: string[] = [];
    let bytes = 0;
    for (const [key, size] of [...this.#unread].reverse()) {
      bytes += size;
      const enough = chosen.length >= this.#bounds.reads || bytes > this.#bounds.bytes;
      if (enough || records >= this.#bounds.records) break;
      chosen.push(key);
    }
    await inParallel(chosen, async (key) => {
      const stored = await store.get(key);
      this.#unread.delete(key);
      if (stored === null) return;
      const problems: string[] = [];
      const found = readJournal(stored.body, problems).map((view) => summaryOf(view, key));
      const room = Math.max(0, this.#bounds.records - records);
      if (problems.length > 0 || found.length > room) this.#lost = true;
      records += Math.min(found.length, room);
      this.#journals.set(key, found.slice(0, room));
    });
    this.#isReading = chosen.length > 0 && this.#unread.size > 0;
  }
}
