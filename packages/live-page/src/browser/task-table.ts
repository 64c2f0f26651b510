/** Draws the table of tasks with its filters. The table is one tab stop, and the arrow keys move within it. */
import {
  COLUMNS,
  type Column,
  MAX_ROWS,
  type MoreRow,
  memberLimit,
  type Sort,
  TASK_STATES,
  type TableQuery,
  type TaskRow,
  type TaskState,
  type TaskTable,
} from '../task-cards.ts';
import { append, appendButton, element, type ItemView, KeyedList, setText } from './dom.ts';
import { numberText } from './format.ts';

interface TableActions {
  open(task: string): void;
  toggle(array: string): void;
  /** Shows further tasks of an array, or further rows of the table if the name is empty. */
  extend(array: string): void;
  filter(change: Partial<Pick<TableQuery, 'state' | 'search'>>): void;
  sort(sort: Sort | null): void;
}

interface Line {
  readonly id: string;
  readonly row: TaskRow | MoreRow;
  /** The number of rows that the query allows in the list that this row opens or ends. 0: the array is folded. */
  readonly limit: number;
  readonly fields: readonly string[];
}

const body = element('task-rows');
const lines = new KeyedList<Line>(body, (line) => (line.row.kind === 'more' ? createMore(line) : createRow(line)));
const filters = new Map<TaskState | null, HTMLButtonElement>();
let actions: TableActions;

interface HeadActions {
  sort(sort: Sort | null): void;
  /** Moves the focus to the first row. */
  leave(): void;
}

interface Heading extends Pick<Sort, 'column' | 'field'> {
  readonly id: string;
  readonly sort: Sort | null;
  readonly actions: HeadActions;
}

const TITLES: Readonly<Record<Column, string>> = {
  name: 'Task',
  state: 'State',
  progress: 'Progress',
  values: 'Values',
  duration: 'Duration',
  interruptions: 'Interruptions',
  cost: 'Cost',
  reason: 'Reason',
};

const head = element('task-head');
const headings = new KeyedList<Heading>(head, createHeading);

const buttons = (): HTMLButtonElement[] => [...body.querySelectorAll('button')];

export function installTable(given: TableActions): void {
  actions = given;
  for (const state of [null, ...TASK_STATES]) {
    const button = appendButton(element('states'), state ?? 'all');
    if (state !== null) button.dataset.s = state;
    button.addEventListener('click', () => actions.filter({ state }));
    filters.set(state, button);
  }
  const search = element<HTMLInputElement>('search');
  search.addEventListener('input', () => actions.filter({ search: search.value }));
  body.addEventListener('focusin', ({ target }) => setTabStop(target));
  body.addEventListener('keydown', handleKey);
}

function setTabStop(target: EventTarget | null | undefined): void {
  for (const button of buttons()) button.tabIndex = button === target ? 0 : -1;
}

function handleKey(event: KeyboardEvent): void {
  const all = buttons();
  const at = all.indexOf(event.target as HTMLButtonElement);
  const places: Record<string, number> = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: all.length - 1 };
  const expanded = all[at]?.getAttribute('aria-expanded');
  if (event.key === 'ArrowUp' && at === 0) focusHead();
  else if (event.key === 'Enter' && event.shiftKey && all[at]?.value) actions.open(all[at].value);
  else if (event.key in places) all[places[event.key] ?? at]?.focus();
  else if (event.key === (expanded === 'true' ? 'ArrowLeft' : 'ArrowRight') && expanded !== null) all[at]?.click();
  else return;
  event.preventDefault();
}

/** Returns the focus to the row of a task, or to the table if that row is gone. */
export function focusRow(name: string): void {
  const all = buttons();
  (all.find(({ value }) => value === name) ?? all[0] ?? element('search')).focus();
}

export function drawTable({ counts, fields, rows, note }: TaskTable, query: TableQuery): void {
  const total = TASK_STATES.reduce((sum, state) => sum + counts[state], 0);
  const title = `${numberText(counts.done)} of ${numberText(total)} ${total === 1 ? 'task' : 'tasks'} done`;
  setText(element('work-title'), total === 0 ? 'No tasks yet' : title);
  for (const [state, button] of filters) {
    setText(button, state === null ? 'all' : `${numberText(counts[state])} ${state}`);
    button.hidden = state !== null && counts[state] === 0 && state !== query.state;
    button.setAttribute('aria-pressed', String(state === query.state));
  }
  element('filters').hidden = total === 0;
  for (const id of ['task-table', 'keys-tasks']) element(id).hidden = rows.length === 0;
  const hasValues = rows.some((row) => row.kind !== 'more' && row.values !== '');
  element('task-table').classList.toggle('with-values', hasValues);
  element('task-table').classList.toggle('with-results', fields.length > 0);
  element('task-table').style.setProperty('--columns', String(COLUMNS.length + fields.length));
  drawHead(fields, query.sort, { sort: actions.sort, leave: () => buttons()[0]?.focus() });
  setText(element('task-note'), rows.length === 0 && total > 0 ? `No task matches. ${note}` : note);

  const focusedAt = buttons().indexOf(document.activeElement as HTMLButtonElement);
  const limitOf = (name: string): number => (name === '' ? query.rows : memberLimit(query, name));
  lines.draw(rows.map((row) => ({ id: `${row.kind} ${row.name}`, row, limit: limitOf(row.name), fields })));
  const all = buttons();
  if (focusedAt >= 0 && !body.contains(document.activeElement)) (all[focusedAt] ?? all.at(-1))?.focus();
  setTabStop(all.find(({ tabIndex }) => tabIndex === 0) ?? all[0]);
}

function createMore({ row: { name } }: Line): ItemView<Line> {
  const root = append(body, 'tr', '', name === '' ? 'more' : 'more member');
  const cell = append(root, 'td');
  const button = appendButton(cell);
  button.tabIndex = -1;
  button.addEventListener('click', () => actions.extend(name));
  return {
    root,
    update({ row, limit, fields }) {
      cell.colSpan = COLUMNS.length + fields.length;
      const count = numberText(row.kind === 'more' ? row.hidden : 0);
      setText(
        button,
        limit === MAX_ROWS ? `${count} more. Use the filters to find them.` : `Show more (${count} left)`,
      );
    },
  };
}

function createRow({ row: { kind, name } }: Line): ItemView<Line> {
  const root = append(body, 'tr', '', kind);
  const cell = (className: string): HTMLElement => append(root, 'td', '', className);
  const nameCell = cell('name');
  const button = appendButton(nameCell);
  button.value = name;
  button.tabIndex = -1;
  append(button, 'b', name);
  const aside = append(button, 'small');
  // The keyboard reaches this with Shift+Enter on the row, so that each row stays one stop.
  const link =
    kind === 'array' ? Object.assign(append(nameCell, 'a', 'Curves'), { href: `#task=${name}`, tabIndex: -1 }) : null;
  const state = append(cell('state'), 'span');
  const progress = cell('progress');
  const bar = append(progress, 'span', '', 'bar');
  const percent = append(progress, 'span');
  const [values, duration] = [append(cell('values'), 'span'), cell('duration')];
  const [interruptions, cost] = [cell('interruptions'), cell('cost')];
  const results: HTMLElement[] = [];
  const reason = append(cell('reason'), 'span');
  root.addEventListener('click', (event) => {
    const { target } = event;
    event.preventDefault();
    // Selecting text ends with a click, which must not take the user away from the text that they want to copy.
    if (!button.contains(target as Node) && getSelection()?.isCollapsed === false) return;
    if (kind === 'array' && target !== link) actions.toggle(name);
    else actions.open(name);
  });
  return {
    root,
    update({ row, limit, fields }) {
      if (row.kind === 'more') return;
      if (kind === 'array') button.setAttribute('aria-expanded', String(limit > 0));
      setText(aside, row.aside === '' ? '' : ` ${row.aside}`);
      drawState(state, row.state);
      drawBar(bar, row.bar);
      setText(percent, row.progress);
      setText(values, row.values);
      for (const surplus of results.splice(fields.length)) surplus.remove();
      for (const [at, field] of fields.entries()) {
        const result = results[at] ?? root.insertBefore(cell('result'), duration);
        results[at] = result;
        result.dataset.field = field;
        setText(result, row.results[at] ?? '');
      }
      setText(duration, row.duration);
      setText(interruptions, row.interruptions === 0 ? '' : numberText(row.interruptions));
      setText(cost, row.cost);
      setText(reason, row.reason);
      reason.title = row.reason;
    },
  };
}

export function drawState(target: HTMLElement, state: TaskState): void {
  target.dataset.s = state;
  setText(target, state);
}

function drawBar(bar: HTMLElement, shares: TaskRow['bar']): void {
  bar.replaceChildren();
  for (const [state, share] of shares.filter(([, one]) => one > 0)) {
    const part = append(bar, 'i');
    part.dataset.s = state;
    part.style.width = `${share * 100}%`;
  }
}

const focusHead = (): void => head.querySelector('button')?.focus();

/** Draws the headings of the table of tasks. Each sorts by its column: ascending, descending, and then not at all. */
function drawHead(fields: readonly string[], sort: Sort | null, actions: HeadActions): void {
  const columns = COLUMNS.flatMap((column): Pick<Sort, 'column' | 'field'>[] => [
    { column, field: '' },
    ...(column === 'values' ? fields.map((field) => ({ column: 'result' as const, field })) : []),
  ]);
  headings.draw(
    columns.map(({ column, field }) => {
      const isSorted = sort?.column === column && sort.field === field;
      return { id: `${column} ${field}`, column, field, sort: isSorted ? sort : null, actions };
    }),
  );
}

function createHeading({ column, field, actions }: Heading): ItemView<Heading> {
  const root = append(head, 'th', '', column);
  const button = appendButton(root, column === 'result' ? field : TITLES[column]);
  // The arrow keys lead here from the rows, so that the table stays one tab stop.
  button.tabIndex = -1;
  let current: Sort | null = null;
  button.addEventListener('click', () => {
    current = current?.isDescending === true ? null : { column, field, isDescending: current !== null };
    actions.sort(current);
  });
  button.addEventListener('keydown', (event) => {
    const visible = [...head.querySelectorAll('button')].filter(
      (one) => getComputedStyle(one).visibility === 'visible',
    );
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (step !== undefined) visible[visible.indexOf(button) + step]?.focus();
    else if (event.key === 'ArrowDown') actions.leave();
    else return;
    event.preventDefault();
  });
  return {
    root,
    update({ sort }) {
      current = sort;
      if (sort === null) root.removeAttribute('aria-sort');
      else root.setAttribute('aria-sort', sort.isDescending ? 'descending' : 'ascending');
    },
  };
}
