/** Folds tasks into their arrays, and builds the rows that a query asks for. */
import { endedMs, isStuck, OVERDUE_TEXT, type TaskView } from '@synkti/aws/tasks/view';
import { sumOf } from '@synkti/core/sum';
import { valuesText } from '@synkti/core/tasks/queue/arrays/each';
import { splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import { compareText, countText, several, showPercent, showSpan } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { type FieldValue, failureCause, fieldText, type ResultFields, readableLog } from '@synkti/jobs/reports';
import {
  MAX_RESULT_COLUMNS,
  type MoreRow,
  memberLimit,
  type Sort,
  type StateCounts,
  TASK_STATES,
  type TableQuery,
  type TaskRow,
  type TaskState,
  type TaskTable,
} from '../task-cards.ts';
import { numberOrText, type SortKey, sortedBy } from './order.ts';
import { busyMs, countInterruptions } from './timeline.ts';

/** A task that was submitted alone, or the tasks of an array. */
export interface TaskGroup {
  readonly array: string | null;
  /** Those that need attention come first, and the others follow by their index. */
  readonly tasks: readonly [TaskView, ...TaskView[]];
  readonly counts: StateCounts;
}

/** The parts of a row that need more than the task. */
export interface RowSources {
  readonly nowMs: number;
  resultOf(task: TaskView): ResultFields | undefined;
  /** Null: no price is known. */
  costUsd(tasks: readonly TaskView[]): number | null;
  costText(tasks: readonly TaskView[]): string;
  waitText(task: TaskView): Promise<string>;
}

const MEMBER_ORDER: readonly TaskState[] = ['failed', 'running', 'waiting', 'canceled', 'done'];
const MAX_LINE = 200;
/** The line of an exception, also after the rank that PyTorch puts before it, or the error of a command. */
const ERROR_LINE = /^(?:\[\w+\]: )?(?:[\w.]*(?:Error|Exception)|error|fatal|ERROR|FATAL)(?::|$)/;

export function countStates(tasks: Iterable<TaskView>): StateCounts {
  const counts = { running: 0, waiting: 0, failed: 0, canceled: 0, done: 0 };
  for (const { state } of tasks) counts[state] += 1;
  return counts;
}

/** An array has the state in which most remains to be done. */
const stateOf = ({ counts }: TaskGroup): TaskState => TASK_STATES.find((state) => counts[state] > 0) ?? 'done';

/** Sorts like `synkti tasks`: running tasks first, then the queue in its order, then ended tasks from newest to oldest. */
export function groupTasks(tasks: Iterable<TaskView>): TaskGroup[] {
  const members = new Map<string, [TaskView, ...TaskView[]]>();
  for (const task of tasks) {
    // A task's key has a dot, which an ID cannot have, so a task never joins an array of the same name.
    const name = task.array ?? task.key;
    const others = members.get(name);
    if (others === undefined) members.set(name, [task]);
    else others.push(task);
  }
  const placed = [...members.values()].map((list) => {
    if (list.length > 1) sortMembers(list);
    const group = { array: list[0].array, tasks: list, counts: countStates(list) };
    return { group, place: placeOf(group) };
  });
  placed.sort(
    ({ place: a, group: one }, { place: b, group: other }) =>
      a[0] - b[0] || a[1] - b[1] || a[2] - b[2] || compareText(one.tasks[0].id, other.tasks[0].id),
  );
  return placed.map(({ group }) => group);
}

function sortMembers(tasks: TaskView[]): void {
  const indexes = new Map(tasks.map((task) => [task, splitMemberId(task.id)?.index ?? 0]));
  const rank = ({ state }: TaskView): number => MEMBER_ORDER.indexOf(state);
  tasks.sort((a, b) => rank(a) - rank(b) || (indexes.get(a) ?? 0) - (indexes.get(b) ?? 0));
}

function placeOf(group: TaskGroup): readonly [number, number, number] {
  const [{ priority, submittedMs }] = group.tasks;
  const state = stateOf(group);
  if (state === 'running') return [0, 0, submittedMs];
  if (state === 'waiting') return [1, -priority, submittedMs];
  return [2, 0, -group.tasks.reduce((last, task) => Math.max(last, endedMs(task) ?? task.submittedMs), 0)];
}

export async function tableRows(
  groups: readonly TaskGroup[],
  query: TableQuery,
  sources: RowSources,
): Promise<Pick<TaskTable, 'fields' | 'rows' | 'note'>> {
  const matches = matcherOf(query);
  const limitOf = ({ array }: TaskGroup): number => (array === null ? 0 : memberLimit(query, array));
  const found = groups.filter(({ tasks }) => tasks.some(matches));
  const { fields, omitted } = resultColumns(
    [...found.filter((group) => limitOf(group) > 0), ...found.filter(({ array }) => array === null)],
    query.sort,
    sources,
  );
  const more = (name: string, hidden: number): MoreRow[] => (hidden > 0 ? [{ kind: 'more', name, hidden }] : []);
  const shown = sortedGroups(found, query.sort, sources).slice(0, query.rows);
  const rows = shown.flatMap((group): (Promise<TaskRow> | MoreRow)[] => {
    const { array, tasks } = group;
    if (array === null) return [taskRow(tasks[0], 'task', sources, fields)];
    const most = limitOf(group);
    if (most === 0) return [arrayRow(array, group, sources)];
    const members = sortedTasks(tasks.filter(matches), query.sort, sources);
    const memberRows = members.slice(0, most).map((task) => taskRow(task, 'member', sources, fields));
    return [arrayRow(array, group, sources), ...memberRows, ...more(array, members.length - most)];
  });
  const note = omitted.length === 0 ? '' : `Open a task to see its other fields: ${several(omitted)}.`;
  return { fields, note, rows: [...(await Promise.all(rows)), ...more('', found.length - query.rows)] };
}

/**
 * The columns depend neither on the order nor on the number of rows, so they stay in place when the user sorts. The first
 * fields of each task get one, so that a task with many fields does not take all columns.
 */
function resultColumns(groups: readonly TaskGroup[], sort: Sort | null, sources: RowSources) {
  const places = new Map<string, number>();
  for (const task of groups.flatMap(({ tasks }) => tasks)) {
    let at = 0;
    for (const name of sources.resultOf(task)?.keys() ?? []) places.set(name, Math.min(places.get(name) ?? at, at++));
  }
  const first = [...places].sort(([, a], [, b]) => a - b).slice(0, MAX_RESULT_COLUMNS);
  const names = [...places.keys()].filter((name) => first.some(([one]) => one === name));
  // Without its column, the user could neither see nor end the order.
  const fields = sort?.column === 'result' && !names.includes(sort.field) ? [...names, sort.field] : names;
  return { fields, omitted: [...places.keys()].filter((name) => !fields.includes(name)) };
}

const sortedTasks = (tasks: readonly TaskView[], sort: Sort | null, sources: RowSources): readonly TaskView[] =>
  sort === null ? tasks : sortedBy(tasks, (task) => sortKey(task, sort, sources), sort.isDescending);

const sortedGroups = (groups: readonly TaskGroup[], sort: Sort | null, sources: RowSources): readonly TaskGroup[] =>
  sort === null ? groups : sortedBy(groups, (group) => groupSortKey(group, sort, sources), sort.isDescending);

const keyOf = (value: number | string | null | undefined): SortKey => (value == null || value === '' ? null : [value]);

/** NaN sorts as a text, after all numbers. Of two long integers that round to one number, the remainder decides. */
function resultKeyOf(value: FieldValue | undefined): SortKey {
  if (typeof value === 'bigint') return [Number(value), Number(value - BigInt(Number(value)))];
  return keyOf(Number.isNaN(value) ? 'NaN' : value);
}

function sortKey(task: TaskView, { column, field }: Sort, sources: RowSources): SortKey {
  switch (column) {
    case 'name':
      return [task.id];
    case 'state':
      return [TASK_STATES.indexOf(task.state)];
    case 'progress':
      return keyOf(progressOf(task));
    case 'values':
      return task.values === undefined ? null : Object.values(task.values).map(numberOrText);
    case 'result':
      return resultKeyOf(sources.resultOf(task)?.get(field));
    case 'duration':
      return keyOf(durationOf([task], sources.nowMs));
    case 'interruptions':
      return [countInterruptions(task.lease)];
    case 'cost':
      return keyOf(sources.costUsd([task]));
    case 'reason':
      // The reason for a wait needs a request for each task, so waiting tasks only stay together.
      return keyOf(
        task.state === 'failed' ? failureText(task) : task.state === 'waiting' ? 'waiting' : troubleText(task),
      );
  }
}

/** An array counts with what its row shows. In the other columns, it counts with the task that comes first in it. */
function groupSortKey(group: TaskGroup, sort: Sort, sources: RowSources): SortKey {
  const { array, tasks, counts } = group;
  if (array === null) return sortKey(tasks[0], sort, sources);
  switch (sort.column) {
    case 'name':
      return [array];
    case 'state':
      return [TASK_STATES.indexOf(stateOf(group))];
    case 'progress':
      return [counts.done / tasks.length];
    case 'duration':
      return keyOf(durationOf(tasks, sources.nowMs));
    case 'interruptions':
      return [interruptionsOf(tasks)];
    case 'cost':
      return keyOf(sources.costUsd(tasks));
    case 'values':
    case 'result':
    case 'reason':
      return sortKey(sortedTasks(tasks, sort, sources)[0] ?? tasks[0], sort, sources);
  }
}

function matcherOf({ state, search }: TableQuery): (task: TaskView) => boolean {
  const words = search.toLowerCase().match(/\S+/g) ?? [];
  return (task) => {
    if (state !== null && task.state !== state) return false;
    if (words.length === 0) return true;
    const text = `${task.id} ${valuesOf(task)}`.toLowerCase();
    return words.every((word) => text.includes(word));
  };
}

export const valuesOf = ({ values }: TaskView): string => (values === undefined ? '' : printable(valuesText(values)));

const progressOf = ({ state, lease }: TaskView): number | null =>
  state === 'done' ? 1 : (lease?.progress ?? lease?.checkpoint?.progress ?? null);

const interruptionsOf = (tasks: readonly TaskView[]): number => sumOf(tasks, ({ lease }) => countInterruptions(lease));

/** Returns null if none of the tasks has started. */
const durationOf = (tasks: readonly TaskView[], nowMs: number): number | null =>
  tasks.some(({ lease }) => (lease?.attempts.length ?? 0) > 0) ? busyMs(tasks, nowMs) : null;

function durationText(tasks: readonly TaskView[], nowMs: number): string {
  const ms = durationOf(tasks, nowMs);
  return ms === null ? '' : showSpan(ms);
}

/** @param fields the fields of the result that the row shows */
export async function taskRow(
  task: TaskView,
  kind: 'task' | 'member',
  sources: RowSources,
  fields: readonly string[] = [],
): Promise<TaskRow> {
  const { id, run, state, lease } = task;
  const progress = progressOf(task);
  return {
    kind,
    name: id,
    aside: run === 1 ? '' : `run ${run}`,
    state,
    bar: progress === null ? [] : [[state, progress]],
    progress: progress === null ? '' : showPercent(progress),
    values: valuesOf(task),
    results: fields.map((name) => fieldText(sources.resultOf(task)?.get(name))),
    duration: durationText([task], sources.nowMs),
    interruptions: countInterruptions(lease),
    cost: sources.costText([task]),
    reason: await reasonOf(task, sources),
  };
}

export async function arrayRow(name: string, group: TaskGroup, sources: RowSources): Promise<TaskRow> {
  const { tasks, counts } = group;
  const [first] = tasks;
  const waiting = tasks.find(isStuck) ?? tasks.find(({ state }) => state === 'waiting');
  const others = (['failed', 'running', 'waiting', 'canceled'] as const).filter((state) => counts[state] > 0);
  const failure = first.state === 'failed' ? `${first.id}: ${failureText(first)}` : null;
  const reason = failure ?? (waiting === undefined ? '' : await sources.waitText(waiting));
  const numbers = others.map((state) => `${counts[state].toLocaleString('en')} ${state}`).join(', ');
  return {
    kind: 'array',
    name,
    aside: `${tasks.length.toLocaleString('en')} ${tasks.length === 1 ? 'task' : 'tasks'}`,
    state: stateOf(group),
    bar: (['done', 'failed', 'canceled'] as const).map((state) => [state, counts[state] / tasks.length]),
    progress: showPercent(counts.done / tasks.length),
    values: printable(Object.keys(first.values ?? {}).join(', ')),
    results: [],
    duration: durationText(tasks, sources.nowMs),
    interruptions: interruptionsOf(tasks),
    cost: sources.costText(tasks),
    reason: numbers === '' ? '' : `${numbers}. ${reason}`.trim(),
  };
}

async function reasonOf(task: TaskView, sources: RowSources): Promise<string> {
  if (task.state === 'failed') return failureText(task);
  if (task.carriedFrom !== undefined) return `Carried over from ${task.carriedFrom}. It ran with the old files.`;
  if (task.overdue) return OVERDUE_TEXT;
  return `${troubleText(task)} ${task.state === 'waiting' ? await sources.waitText(task) : ''}`.trim();
}

function troubleText({ state, lease }: TaskView): string {
  if (state !== 'running' && state !== 'waiting') return '';
  const failures = lease?.failures ?? 0;
  const parts = [
    failures === 0 ? '' : `It runs again after ${countText(failures, 'failure')}.`,
    lease?.saveProblem == null ? '' : `Its checkpoint is not saved: ${printable(lease.saveProblem)}`,
  ];
  return parts.join(' ').trim();
}

/**
 * Names the cause. If the program has exited by itself, its last error or its last line usually explains why. If they
 * differ, the text has both, because the program may have handled that error.
 */
function failureText({ lease }: TaskView): string {
  const cause = failureCause(lease);
  if (cause !== null) return cause;
  const exitCode = lease?.attempts.at(-1)?.exitCode ?? null;
  const lines = readableLog(excerptOf(lease))
    .split('\n')
    .filter((one) => one.trim() !== '' && !one.startsWith('synkti: '));
  const [error, last] = [lines.findLast((one) => ERROR_LINE.test(one)), lines.at(-1)].map((one) =>
    one?.trim().slice(0, MAX_LINE),
  );
  const quoted = error === undefined || error === last ? last : `${error} (last line: ${last})`;
  return [exitCode === null ? [] : `exit code ${exitCode}`, quoted ?? []].flat().join(': ');
}
