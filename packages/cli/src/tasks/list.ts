/** Lists the tasks of a cluster. */

import type { Snapshot } from '@synkti/aws/tasks/reader';
import { endedMs, isStuck, nodeOf, STATES, type State, type TaskView } from '@synkti/aws/tasks/view';
import { columns, wrap } from '@synkti/client/terminal';
import { blockageNote } from '@synkti/core/tasks/gates/blockage';
import { valuesText } from '@synkti/core/tasks/queue/arrays/each';
import { splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { countText, several, showPercent, showSpan } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import { endCause, fieldNames, fieldText, type ResultFields, type ResultRow } from '@synkti/jobs/reports';
import { commitText, type Labels } from '@synkti/jobs/submit';
import type { Colors } from '../flags.ts';

/** Maximum number of lines without `--all`. */
const MOST = 50;

type Rows = readonly (readonly string[])[];

/** The columns that make room for results, in this order. */
const DISPENSABLE = ['EXECUTIONS', 'NODE', 'AGE', 'PROGRESS', 'COMMIT', 'USER'];
const GAP = 2;

/** Reads `--state waiting,running`. @throws UserError */
export function readStates(text: string | undefined): ReadonlySet<State> | null {
  if (text === undefined) return null;
  const states = text.split(',').map((word) => word.trim());
  for (const state of states) {
    if (!(STATES as readonly string[]).includes(state)) {
      throw new UserError(`Invalid --state "${state.slice(0, 40)}". Use ${STATES.join(', ')}, separated by commas.`);
    }
  }
  return new Set(states as State[]);
}

/** Sorts running tasks first, then the queue in its order, then ended tasks from newest to oldest. */
export function inOrder(tasks: readonly TaskView[]): TaskView[] {
  const rank = (task: TaskView): number => (task.state === 'running' ? 0 : task.state === 'waiting' ? 1 : 2);
  const within = (a: TaskView, b: TaskView): number => {
    if (rank(a) === 1) return b.priority - a.priority || a.submittedMs - b.submittedMs;
    if (rank(a) === 2) return (endedMs(b) ?? b.submittedMs) - (endedMs(a) ?? a.submittedMs);
    return a.submittedMs - b.submittedMs;
  };
  return [...tasks].sort((a, b) => rank(a) - rank(b) || within(a, b) || (a.key < b.key ? -1 : 1));
}

/** Sorts the members of an array by their indexes, so that 2 comes before 10. */
export const byIndex = (a: TaskView, b: TaskView): number =>
  (splitMemberId(a.id)?.index ?? 0) - (splitMemberId(b.id)?.index ?? 0);

/** Sorts the tasks of each sweep by their indexes, and keeps the order of the rest. */
export const inIndexOrder = (tasks: readonly TaskView[]): TaskView[] =>
  groupsOf(tasks, ({ values }) => values !== undefined).flatMap((group) => group.toSorted(byIndex));

export function countsOf(tasks: readonly TaskView[]): Record<State, number> {
  const counts = { waiting: 0, running: 0, done: 0, failed: 0, canceled: 0 };
  for (const { state } of tasks) counts[state] += 1;
  return counts;
}

export const countsText = (counts: Record<State, number>): string =>
  STATES.filter((state) => counts[state] > 0)
    .map((state) => `${counts[state]} ${state}`)
    .join(', ');

interface ListOptions {
  /** Whether each task of a sweep gets a line, as all tasks do with `all`. */
  readonly unfoldsSweeps?: boolean;
  /** The results by `id.run`. Only the tasks of {@link tasksWithLines} need one. */
  readonly results?: ReadonlyMap<string, ResultRow>;
  /** The labels by `id.run`. Without them, the table has no columns for the user and the commit. */
  readonly labels?: ReadonlyMap<string, Labels> | undefined;
  /** A narrow table keeps this column. If it is a field of the results, it comes before the other fields. */
  readonly firstField?: string | undefined;
  /** A table with results leaves out columns to stay within this width. */
  readonly width?: number;
}

type Listed = Pick<Snapshot, 'tasks' | 'nowMs'>;

/** Returns the tasks of each line, and those that the first line counts. */
function linesOf(snapshot: Listed, shown: readonly TaskView[], all: boolean, unfoldsSweeps: boolean) {
  const counted = all ? snapshot.tasks : withArrays(snapshot.tasks).flat();
  const keys = new Set(counted.map(({ key }) => key));
  const listed = all
    ? shown.map((task) => [task])
    : withArrays(
        shown.filter(({ key }) => keys.has(key)),
        unfoldsSweeps,
      );
  return { counted, listed, some: all ? listed : listed.slice(0, MOST) };
}

/** Returns the tasks that get a line of their own. */
export const tasksWithLines = (...list: Parameters<typeof linesOf>): TaskView[] =>
  linesOf(...list).some.flatMap((tasks) => (tasks.length === 1 ? tasks : []));

/** Returns the tasks that appear in the table, also as a part of their array's line. */
export const tasksInTable = (...list: Parameters<typeof linesOf>): TaskView[] => linesOf(...list).some.flat();

export function listText(
  cluster: string,
  snapshot: Listed,
  shown: readonly TaskView[],
  all: boolean,
  c: Colors,
  {
    unfoldsSweeps = false,
    results = new Map(),
    labels,
    firstField,
    width = Number.POSITIVE_INFINITY,
  }: ListOptions = {},
): string {
  if (snapshot.tasks.length === 0)
    return `Cluster ${cluster} has no tasks. To submit tasks:\n  synkti submit --cluster ${cluster} tasks.jsonl\n`;
  const { counted, listed, some } = linesOf(snapshot, shown, all, unfoldsSweeps);
  const lines = [`${countText(counted.length, 'task')}: ${countsText(countsOf(counted))}`, ''];
  if (listed.length === 0) return `${lines[0]}\nNo task is in the selected states.\n`;
  const ownResults = some.map(([task, other]) => (task && !other ? results.get(task.key)?.fields : undefined));
  const { rows, omitted } = withResultColumns(tableOf(some, snapshot.nowMs), ownResults, width, {
    labels: labelColumns(some, labels),
    firstField,
  });
  columns(rows)
    .split('\n')
    .forEach((line, i) => {
      const state = stateOf(some[i - 1] ?? []);
      lines.push(
        i === 0 ? c.bold(line) : state === 'failed' ? c.red(line) : state === 'running' ? c.green(line) : line,
      );
    });
  if (some.length < listed.length) lines.push(`... and ${listed.length - some.length} more (show with --all)`);
  if (some.flat().some(isCarried)) lines.push('* Carried over by --continue: it ran with the old files.');
  if (omitted.length > 0) lines.push(...wrap(`More fields (show with --json): ${several(omitted)}`, width));
  lines.push(...problemTexts(some.flat(), results).flatMap((text) => wrap(text, width)));
  return `${lines.join('\n')}\n`;
}

/** Returns each column with its header. The members of an array can come from several submissions. */
function labelColumns(groups: readonly (readonly TaskView[])[], labels: ListOptions['labels']): string[][] {
  const cells = (textOf: (one: Labels) => string | null): string[] =>
    groups.map((tasks) => {
      const [text = '-', other] = new Set(
        tasks.flatMap(({ key }) => labels?.get(key) ?? []).flatMap((one) => textOf(one) ?? []),
      );
      return other === undefined ? text : 'several';
    });
  return [
    ['USER', ...cells(({ user }) => user)],
    ['COMMIT', ...cells(commitText)],
  ].filter((column) => column.slice(1).some((text) => text !== '-'));
}

/** Without these lines, the best task of a sweep could be missing from the comparison unnoticed. */
function problemTexts(tasks: readonly TaskView[], results: ReadonlyMap<string, ResultRow>): string[] {
  const problemOf = ({ key }: TaskView): string | undefined => results.get(key)?.problem;
  return [...new Set(tasks.flatMap((task) => problemOf(task) ?? []))].map((problem) => {
    const names = tasks.filter((task) => problemOf(task) === problem).map(nameOf);
    return `No result for ${several(names)}: ${problem}.`;
  });
}

const nameOf = ({ id, run, key }: TaskView): string => (run === 1 ? id : key);

/** If all rows have values, those take the place of the node, so that the table stays narrow. */
function tableOf(groups: readonly (readonly TaskView[])[], nowMs: number): string[][] {
  const head = ['TASK', 'STATE', 'PROGRESS', 'EXECUTIONS', 'AGE', 'NODE'];
  const rows = [head, ...groups.map((tasks) => row(tasks, nowMs))];
  const values = [
    'VALUES',
    ...groups.map((tasks) => (tasks.length > 1 ? '' : printable(valuesText(tasks[0]?.values)))),
  ];
  if (values.slice(1).every((text) => text === '')) return rows;
  const kept = values.includes('') ? head.length : head.length - 1;
  return rows.map((cells, at) => [...cells.slice(0, kept), values[at] ?? '']);
}

/** Names the IDs that `--ignore-unknown` has left out. */
export const unknownText = (unknown: readonly string[]): string =>
  unknown.length === 0 ? '' : `Not found: ${several(unknown.map((id) => printable(id.slice(0, 70))))}\n`;

/** Puts the selected tasks of each array together, at the place of the first one. */
function groupsOf(tasks: readonly TaskView[], isSelected: (task: TaskView) => boolean): TaskView[][] {
  // The key of a task has a dot, which an ID cannot contain, so it never collides with the ID of an array.
  const groupOf = (task: TaskView): string => (isSelected(task) ? task.array : null) ?? task.key;
  const groups = new Map(tasks.map((task) => [groupOf(task), [] as TaskView[]]));
  for (const task of tasks) groups.get(groupOf(task))?.push(task);
  return [...groups.values()];
}

const withArrays = (tasks: readonly TaskView[], unfoldsSweeps = false): readonly (readonly TaskView[])[] =>
  groupsOf(tasks, ({ values }) => !unfoldsSweeps || values === undefined).map(latestRuns);

/** Keeps the latest run of each task. Otherwise, an array would still show as failed after a successful retry. */
export function latestRuns(tasks: readonly TaskView[]): readonly TaskView[] {
  const latest = new Map(tasks.toSorted((a, b) => a.run - b.run).map(({ id, run }) => [id, run]));
  return tasks.filter(({ id, run }) => latest.get(id) === run);
}

/** An array has the state in which most remains to be done. */
const stateOf = (tasks: readonly TaskView[]): State | undefined =>
  (['running', 'waiting', 'failed', 'canceled', 'done'] as const).find((state) =>
    tasks.some((task) => task.state === state),
  );

const isCarried = ({ carriedFrom }: TaskView): boolean => carriedFrom !== undefined;

function row(tasks: readonly TaskView[], nowMs: number): string[] {
  const [task] = tasks;
  if (task === undefined) return [];
  if (tasks.length > 1) {
    const { done, failed, running } = countsOf(tasks);
    const notes = [running > 0 ? `${running} running` : '', failed > 0 ? `${failed} failed` : ''];
    if (tasks.some(isCarried)) notes.push(`${tasks.filter(isCarried).length} carried over*`);
    const blocked = (tasks.find(isStuck) ?? tasks.find((one) => one.blocked !== undefined))?.blocked;
    if (blocked !== undefined) notes.push(blockageNote(blocked));
    return [
      `${task.array} (${countText(tasks.length, 'task')})`,
      stateOf(tasks) ?? '',
      showPercent(done / tasks.length),
      '-',
      showSpan(nowMs - task.submittedMs),
      notes.filter((note) => note !== '').join(', ') || '-',
    ];
  }
  const { lease } = task;
  const attempts = lease?.attempts.length ?? 0;
  const cause = task.blocked === undefined ? endCause(task) : blockageNote(task.blocked);
  return [
    nameOf(task),
    task.overdue
      ? 'waiting (node not responding)'
      : `${task.state}${isCarried(task) ? '*' : ''}${cause === null ? '' : ` (${cause})`}`,
    task.state === 'done' ? '100%' : showPercent(lease?.progress ?? lease?.checkpoint?.progress ?? null),
    attempts === 0 ? '-' : String(attempts),
    showSpan(nowMs - task.submittedMs),
    nodeOf(task) ?? '-',
  ];
}

/**
 * Adds the results of tasks to their table, with one column for each field. Lines that wrap make a table unreadable, so
 * it leaves out other columns first, and then the last fields. The first field always stays.
 * @param rows the header, and then one row for each result
 * @param labels further columns, each with its header. One that is the same in all rows is the first to be left out.
 * @returns the new rows, and the names of the fields that they lack
 */
function withResultColumns(
  rows: Rows,
  fields: readonly (ResultFields | undefined)[],
  width: number,
  { labels = [], firstField }: { readonly labels?: Rows; readonly firstField?: string | undefined } = {},
): { readonly rows: Rows; readonly omitted: readonly string[] } {
  const names = fieldNames(fields).sort((a, b) => Number(b === firstField) - Number(a === firstField));
  let others = [...(rows[0] ?? []).map((_, at) => rows.map((row) => row[at] ?? '')), ...labels];
  const added = names.map((name) => [name, ...fields.map((one) => (one?.has(name) ? fieldText(one.get(name)) : '-'))]);
  const isTooWide = (): boolean =>
    [...others, ...added].reduce((sum, cells) => sum + widthOf(cells) + GAP, -GAP) > width;
  const uniform = labels.filter((cells) => new Set(cells.slice(1)).size === 1).map(([head]) => head);
  const sorted = firstField?.toUpperCase();
  const needsRoom = names.length > 0 || labels.some(([head]) => !uniform.includes(head) || head === sorted);
  for (const head of [...uniform, ...(needsRoom ? DISPENSABLE : [])])
    if (isTooWide() && head !== sorted) others = others.filter((cells) => cells[0] !== head || isNeeded(cells));
  while (added.length > 1 && isTooWide()) added.pop();
  const shown = [...others, ...added];
  return { rows: rows.map((_, at) => shown.map((cells) => cells[at] ?? '')), omitted: names.slice(added.length) };
}

const widthOf = (cells: readonly string[]): number => cells.reduce((most, { length }) => Math.max(most, length), 0);

/** The progress of unfinished tasks, and the failures of a folded array, appear nowhere else in the table. */
const isNeeded = ([head, ...cells]: readonly string[]): boolean =>
  (head === 'PROGRESS' && cells.some((cell) => cell !== '100%' && cell !== '-')) ||
  (head === 'NODE' && cells.some((cell) => cell.includes(' ')));
