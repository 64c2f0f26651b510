/** Draws the headings of the table of tasks. Each sorts by its column: ascending, descending, and then not at all. */
import { COLUMNS, type Column, type Sort } from '../task-cards.ts';
import { append, appendButton, element, type ItemView, KeyedList } from './dom.ts';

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

export const focusHead = (): void => head.querySelector('button')?.focus();

export function drawHead(fields: readonly string[], sort: Sort | null, actions: HeadActions): void {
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
