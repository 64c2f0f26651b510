/**
 * Keeps the latest run of each task of a cluster, and answers the page's queries. A poll lists the queue, and reads only
 * the objects that have changed. What only some rows need, such as specs and logs, is read when the page shows them.
 */

import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import { type QueueReader, queueReader } from '@synkti/aws/tasks/reader';
import { isLogDue, longResultText, resultIn } from '@synkti/aws/tasks/result';
import type { Room } from '@synkti/aws/tasks/room';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { moreRecent, type TaskView, withArraysOfRetries } from '@synkti/aws/tasks/view';
import { executionCost, NO_PRICES, type PriceBook } from '@synkti/client/prices';
import { type ClusterView, type WaitFacts, type WaitReason, whyBlocked, whyWaiting } from '@synkti/client/view';
import { runsOnlyTasks } from '@synkti/core/spec/spec';
import { isSuspect } from '@synkti/core/tasks/queue/nodes/crashes';
import type { Attempt, TaskSpec } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import {
  dollarText,
  type EndedTask,
  EndedTasks,
  isAhead,
  needAndFit,
  type ResultFields,
  type ResultSummary,
  resultFields,
  slotFacts,
  summarizeResult,
  suspendFacts,
  withLateness,
} from '@synkti/jobs/reports';
import type { PictureParts, TasksCard } from '../picture.ts';
import type { DetailsQuery, StateCounts, TableQuery, TaskDetails, TaskTable } from '../task-cards.ts';
import { BoardAdvice } from './advice.ts';
import type { CachedStore } from './cached-store.ts';
import { BoardCurves } from './curves.ts';
import { arrayDetailsOf, DetailsReader, detailsOf, drawnTasks } from './details.ts';
import { arrayRow, countStates, groupTasks, type RowSources, type TaskGroup, tableRows, taskRow } from './table.ts';

export interface BoardSource {
  readonly store: CachedStore;
  readonly leaseMs: number;
  /** Returns the prices that are known for these executions. It never rejects. */
  prices(attempts: readonly Attempt[], nowMs: number): Promise<PriceBook>;
  /** Returns null if the capacity of the nodes is unknown. It never rejects. */
  room(view: ClusterView): Promise<Room | null>;
  /** Says which feature of a task the cluster lacks. It never rejects. Absent: the cluster has all features. */
  unsupported?(view: ClusterView, task: TaskSpec): Promise<WaitReason | null>;
}

/** What a page can ask. @param complete adds the flags that select the cluster to the commands in a text */
export interface TaskAnswers {
  table(query: TableQuery, complete: (text: string) => string): Promise<TaskTable>;
  details(query: DetailsQuery, complete: (text: string) => string): Promise<TaskDetails>;
}

export interface TaskParts extends Pick<PictureParts, 'tasks' | 'board'> {
  /** When the tasks of a cluster were last read. */
  readonly tasksMs?: number;
}

export const NO_TASK_PARTS: TaskParts = { tasks: null, board: null };

interface Queue {
  /** By ID. */
  readonly tasks: ReadonlyMap<string, TaskView>;
  readonly groups: readonly TaskGroup[];
  readonly counts: StateCounts;
  readonly problems: readonly string[];
  readonly prices: PriceBook;
  readonly nowMs: number;
}

const EMPTY: Queue = {
  tasks: new Map(),
  groups: [],
  counts: countStates([]),
  problems: [],
  prices: NO_PRICES,
  nowMs: 0,
};

const STILL_READING = 'The page is still reading the tasks that have ended.';
const FIRST_TASK = 'To start a task, run: synkti run train.py';

const LOGS_PER_POLL = 8;

export class TaskBoard implements TaskAnswers {
  readonly #source: BoardSource;
  readonly #reader: QueueReader;
  readonly #details: DetailsReader;
  readonly #results = new BoardResults();
  readonly #ended = new EndedTasks();
  readonly #advice: BoardAdvice;
  readonly #curves: BoardCurves;
  #queue = EMPTY;
  #view: ClusterView | null = null;
  #polls = 0;

  constructor(source: BoardSource) {
    this.#source = source;
    this.#reader = queueReader(source.store, source.leaseMs);
    this.#advice = new BoardAdvice(source.store, source.leaseMs);
    this.#curves = new BoardCurves(source.store);
    this.#details = new DetailsReader(source.store);
  }

  /** True if the next poll will find further tasks that have ended. */
  get isBehind(): boolean {
    return this.#ended.isBehind;
  }

  /**
   * Reads the open tasks before the ended ones. In the other order, a task that is archived between the two reads would
   * be in neither. After an error, the tasks of the last poll remain.
   */
  async poll(): Promise<void> {
    const { tasks: open, problems, nowMs } = await this.#reader.readOpen();
    await this.#ended.poll(this.#source.store);
    const tasks = new Map<string, TaskView>();
    for (const task of [...open, ...this.#ended.tasks.values()]) {
      tasks.set(task.id, latestOf(tasks.get(task.id) ?? task, task));
    }
    await this.#results.update(this.#source.store, tasks.values(), nowMs);
    await this.#curves.poll([...tasks.values()], nowMs);
    const attempts = [...tasks.values()].flatMap(({ lease }) => lease?.attempts ?? []);
    const prices = await this.#source.prices(attempts, nowMs);
    const [groups, counts] = [groupTasks(tasks.values()), countStates(tasks.values())];
    this.#queue = { tasks, groups, counts, problems, prices, nowMs };
    this.#polls++;
  }

  /** @param view the nodes, which explain why tasks wait */
  partsFor(view: ClusterView): TaskParts {
    this.#view = view;
    if (this.#polls === 0) return NO_TASK_PARTS;
    const board = { polls: this.#polls, isMain: runsOnlyTasks(view.spec) };
    return { tasks: tasksCard(this.#queue.counts, this.#ended.more), board };
  }

  async table(query: TableQuery, complete: (text: string) => string): Promise<TaskTable> {
    const { groups, counts, problems } = this.#queue;
    const gap = this.#ended.more ? 'Some tasks that have ended are missing. For all of them, run: synkti tasks' : '';
    const note = this.isBehind ? STILL_READING : complete(groups.length === 0 ? FIRST_TASK : gap);
    const { fields, rows, note: omitted } = await tableRows(groups, query, this.#rowSources(complete));
    return { counts, fields, rows, note: [problems[0], omitted, note].filter(Boolean).join(' ') };
  }

  /** @throws UserError if no task or array has the ID */
  async details({ id, execution }: DetailsQuery, complete: (text: string) => string): Promise<TaskDetails> {
    const { tasks, groups, nowMs } = this.#queue;
    const task = tasks.get(id);
    const sources = this.#rowSources(complete);
    const group = task === undefined ? groups.find(({ array }) => array === id) : undefined;
    if (group !== undefined) {
      const [row, curves] = await Promise.all([
        arrayRow(id, group, sources),
        this.#curves.charts(drawnTasks(group), nowMs),
      ]);
      return arrayDetailsOf(group, row, curves, sources.resultOf, complete);
    }
    if (task === undefined) {
      throw new UserError(this.isBehind ? STILL_READING : `The cluster has no task ${id}, or its record has expired.`);
    }
    const [read, row, curves] = await Promise.all([
      this.#details.read(task, execution, nowMs),
      taskRow(task, 'task', sources),
      this.#curves.charts([task], nowMs),
    ]);
    const next = await this.#advice.nextStep(task, read.spec, nowMs);
    return detailsOf(
      read,
      row,
      { nowMs, nodes: this.#view?.nodes ?? [], result: sources.resultOf(task), curves, next },
      complete,
    );
  }

  #rowSources(complete: (text: string) => string): RowSources {
    const { prices, nowMs } = this.#queue;
    let explain: ((task: TaskView) => Promise<string>) | undefined;
    return {
      nowMs,
      resultOf: (task) => this.#results.fieldsOf(task) ?? this.#curves.latestOf(task),
      costUsd: (tasks) => sumCosts(tasks, prices, nowMs).usd,
      costText: (tasks) => costText(tasks, prices, nowMs),
      waitText: async (task) => {
        if (task.blocked !== undefined)
          return complete(whyBlocked(await this.#advice.explain(task.blocked, this.#queue)).text);
        explain ??= this.#waitExplainer();
        return complete(await explain(task));
      },
    };
  }

  #waitExplainer(): (task: TaskView) => Promise<string> {
    const view = this.#view;
    if (view === null) return async () => '';
    const { tasks, nowMs } = this.#queue;
    const all = [...tasks.values()];
    const queued = all.filter(({ state, blocked }) => state === 'waiting' && blocked === undefined);
    const holders = all.flatMap(({ state, lease }) => (state === 'running' ? [lease?.holder] : []));
    const nodes = view.nodes.map(({ node }) => node);
    const slots = slotFacts(view.spec, [...nodes, ...view.ended], view.refusals, view.atMs);
    const facts: WaitFacts = {
      spec: view.spec,
      slots,
      running: holders.length,
      busyNodes: new Set(holders).size,
      nowMs,
    };
    const rooms = this.#source.room(view);
    // The tasks of an open object have the same needs and the same place in the queue, so one read serves all of them.
    const places = new Map<string | null, Promise<{ readonly spec: TaskSpec | null; readonly ahead: number }>>();
    const placeOf = async (task: TaskView) => ({
      spec: await specOf(this.#source.store, task).catch(() => null),
      ahead: queued.filter((other) => isAhead(other, task)).length,
    });
    // One request serves all tasks with the same features, or each row would cost one at each poll. Only a refusal is
    // read for each task, because its text can name the task.
    const refusals = new Map<string, Promise<WaitReason | null> | undefined>();
    const unsupported = async (spec: TaskSpec) => {
      const features = spec.requires?.join() ?? '';
      if (!refusals.has(features)) refusals.set(features, this.#source.unsupported?.(view, spec));
      return (await refusals.get(features)) && this.#source.unsupported?.(view, spec);
    };
    return async (task) => {
      const place = places.get(task.openKey) ?? placeOf(task);
      places.set(task.openKey, place);
      const [{ spec, ahead }, room] = await Promise.all([place, rooms]);
      // No node takes such a task, so a reason that counts idle nodes would promise a start that never comes.
      const refusal = spec && (await unsupported({ ...spec, id: task.id }));
      if (refusal) return refusal.text;
      const waitedMs = nowMs - (task.lease?.attempts.at(-1)?.endedMs ?? task.submittedMs);
      const waiting = {
        ...needAndFit(spec, task.lease, view.spec, room),
        waitedMs,
        ahead,
        suspend: suspendFacts(task, spec),
      };
      const reason = whyWaiting({ ...waiting, isSuspect: task.lease != null && isSuspect(task.lease) }, facts);
      return withLateness(reason, task, spec, nowMs).text;
    };
  }
}

function latestOf(a: TaskView, b: TaskView): TaskView {
  if (a.run === b.run) return moreRecent(a, b);
  const [earlier, later] = a.run < b.run ? [a, b] : [b, a];
  // A run that has ended shows its array by itself.
  return 'journal' in later ? later : (withArraysOfRetries([earlier, later])[1] ?? later);
}

export function tasksCard({ waiting, running, done, failed, canceled }: StateCounts, lacksEnded: boolean): TasksCard {
  const ended = failed + canceled;
  const card = { submitted: waiting + running + done + ended, waiting, running, done, ended };
  return lacksEnded ? { ...card, atLeast: ['submitted', 'done', 'ended'] } : card;
}

/** Computes the cost like `synkti tasks show`. `usd` is null if no execution has a known price. */
function sumCosts(tasks: readonly TaskView[], prices: PriceBook, nowMs: number) {
  let usd: number | null = null;
  let isIncomplete = false;
  for (const attempt of tasks.flatMap(({ lease }) => lease?.attempts ?? [])) {
    const cost = executionCost(attempt, nowMs, prices);
    if (cost === null) isIncomplete = true;
    else usd = (usd ?? 0) + cost;
  }
  return { usd, isIncomplete };
}

/** If a price is unknown, the sum is marked as a minimum. */
function costText(tasks: readonly TaskView[], prices: PriceBook, nowMs: number): string {
  const { usd, isIncomplete } = sumCosts(tasks, prices, nowMs);
  if (usd === null) return isIncomplete ? 'unknown' : '';
  return `${dollarText(usd, '<')}${isIncomplete ? '+' : ''}`;
}

/** Keeps the fields of the results that the page shows. A poll reads only a few of the logs that have long results. */
class BoardResults {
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
