/** Switches between the table of tasks and the view of one task, and keeps the one that is visible current. */
import { MAX_ROWS, MAX_UNFOLDED, memberLimit, ROWS_PER_STEP, type TableQuery } from '../task-cards.ts';
import { addressOf, type View, viewInAddress } from './address.ts';
import { queryTasks } from './connection.ts';
import { element, setText } from './dom.ts';
import { parts } from './state.ts';
import { clearTask, drawTask } from './task-details.ts';
import { drawTable, focusRow, installTable } from './task-table.ts';

/** The task on the page. Null: the page shows the table. The rest of the view is only in the address. */
let shownTask: string | null = null;
let isLoading = false;
let isOutdated = false;

/** Sends one query at a time, and draws a response only if the user has not asked for something else meanwhile. */
async function refresh(): Promise<void> {
  isOutdated = true;
  if (isLoading) return;
  isLoading = true;
  try {
    while (isOutdated) {
      isOutdated = false;
      await load();
    }
  } finally {
    isLoading = false;
  }
}

async function load(): Promise<void> {
  const { hash } = location;
  const { table, task } = viewInAddress();
  const response = await (task === null ? queryTasks('table', table) : queryTasks('task', task));
  if (location.hash !== hash) return;
  if (typeof response === 'string') setText(element(task === null ? 'task-note' : 'task-reason'), response);
  else if ('rows' in response) drawTable(response, table);
  else drawTask(response, (execution) => changeView({ task: { id: response.row.name, execution } }));
}

export function drawBoard(): void {
  const { board } = parts;
  const section = element('work');
  section.hidden = board === null;
  document.body.classList.toggle('batch', board?.isMain === true);
  if (board === null) return;
  // Beside a service, the tasks follow its timeline.
  const [first, second] = board.isMain ? [section, element('axis')] : [element('axis'), section];
  if (first.nextElementSibling !== second) second.before(first);
  followAddress();
}

function followAddress(): void {
  if (parts.board === null) return;
  const { table, task } = viewInAddress();
  const search = element<HTMLInputElement>('search');
  if (search.value !== table.search) search.value = table.search;
  showTask(task?.id ?? null);
  void refresh();
}

function showTask(id: string | null): void {
  const previous = shownTask;
  if (id === previous) return;
  shownTask = id;
  element('task-list').hidden = id !== null;
  element('task').hidden = id === null;
  if (id === null) focusRow(previous ?? '');
  else {
    clearTask(id);
    element('task-name').focus();
  }
}

function changeView(change: Partial<View>, step: 'pushState' | 'replaceState' = 'replaceState'): void {
  history[step](null, '', addressOf({ ...viewInAddress(), ...change }));
  followAddress();
}

/** Opens a task, or the table for null, as a step in the browser's history. */
const go = (id: string | null): void => changeView({ task: id === null ? null : { id, execution: null } }, 'pushState');

function changeTable(change: (table: TableQuery) => Partial<TableQuery>): void {
  const { table } = viewInAddress();
  changeView({ table: { ...table, ...change(table) } });
}

function changeMembers(id: string, change: (rows: number) => number): void {
  changeTable((table) => {
    const others = table.unfolded.filter((array) => array.id !== id);
    const rows = change(memberLimit(table, id));
    const isDefault = rows === memberLimit({ ...table, unfolded: others }, id);
    return { unfolded: isDefault ? others : [...others, { id, rows }].slice(-MAX_UNFOLDED) };
  });
}

const withMore = (rows: number): number => Math.min(MAX_ROWS, rows + 4 * ROWS_PER_STEP);

export function installTasks(): void {
  installTable({
    open: go,
    sort: (sort) => changeTable(() => ({ sort })),
    // An array that the user has folded under one filter shows its matches of the next one.
    filter: (change) =>
      changeTable(({ unfolded }) => ({ ...change, unfolded: unfolded.filter(({ rows }) => rows > 0) })),
    toggle: (id) => changeMembers(id, (rows) => (rows === 0 ? ROWS_PER_STEP : 0)),
    extend: (id) => (id === '' ? changeTable(({ rows }) => ({ rows: withMore(rows) })) : changeMembers(id, withMore)),
  });
  element('back').addEventListener('click', () => go(null));
  addEventListener('hashchange', followAddress);
  // Escape closes the details of a node first. This listener captures the event, or it would find them already closed,
  // and one key press would leave the task too.
  const goBack = ({ key }: KeyboardEvent): void => {
    if (key === 'Escape' && shownTask !== null && element('detail').hidden) go(null);
  };
  document.addEventListener('keydown', goBack, { capture: true });
}
