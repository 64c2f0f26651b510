/**
 * Reads and writes the fragment of the page's URL. It is `#TOKEN` as the terminal prints it, and afterwards the view, such
 * as `#state=failed&sort=-result.loss&unfold=sweep:25` or `#task=train`.
 */
import {
  COLUMNS,
  type DetailsQuery,
  MAX_ROWS,
  ROWS_PER_STEP,
  type Sort,
  TASK_STATES,
  type TableQuery,
} from '../task-cards.ts';

const TOKEN_KEY = 'synkti-token';

export interface View {
  readonly table: TableQuery;
  /** Null: the page shows the table. */
  readonly task: DetailsQuery | null;
}

export function addressOf({ table: { state, search, sort, rows, unfolded }, task }: View): string {
  const entries = [
    ['task', task?.id],
    ['execution', task?.execution],
    ['state', state],
    ['search', search],
    ['sort', sort && `${sort.isDescending ? '-' : ''}${sort.column}${sort.field && `.${sort.field}`}`],
    ['rows', rows !== ROWS_PER_STEP && rows],
    ...unfolded.map((array) => ['unfold', `${array.id}:${array.rows}`]),
  ];
  const fragment = new URLSearchParams(entries.filter(([, value]) => value).map((entry) => entry.map(String)));
  return String(fragment) === '' ? '/' : `/#${fragment}`;
}

export function viewInAddress(): View {
  const fragment = new URLSearchParams(location.hash.slice(1));
  const id = fragment.get('task');
  return {
    table: {
      state: TASK_STATES.find((state) => state === fragment.get('state')) ?? null,
      search: fragment.get('search') ?? '',
      sort: sortIn(fragment.get('sort') ?? ''),
      rows: rowsIn(fragment.get('rows') ?? '') || ROWS_PER_STEP,
      unfolded: fragment.getAll('unfold').map((text) => {
        const [array = '', rows = ''] = text.split(':');
        return { id: array, rows: rowsIn(rows) };
      }),
    },
    task: id === null ? null : { id, execution: Number(fragment.get('execution')) || null },
  };
}

const rowsIn = (text: string): number => (/^\d+$/.test(text) ? Math.min(MAX_ROWS, Number(text)) : ROWS_PER_STEP);

function sortIn(text: string): Sort | null {
  const [, minus, name, field = ''] = /^(-?)(\w+)(?:\.(.*))?$/s.exec(text) ?? [];
  const column = [...COLUMNS, 'result' as const].find((one) => one === name);
  return column === undefined ? null : { column, field, isDescending: minus === '-' };
}

/** Nothing else may replace the stored token, so this is the exact form in which ../server.ts creates it. */
export const hasTokenInAddress = (): boolean => /^#[\w-]{32}$/.test(location.hash);

/**
 * Moves the token from the URL to the local storage, so that it leaves the address bar, and the URL of a view also works
 * in a new tab. Only pages on this port can read the storage, and the token ends with the server that has the port.
 */
export function takeToken(): string {
  if (hasTokenInAddress()) {
    localStorage.setItem(TOKEN_KEY, location.hash.slice(1));
    history.replaceState(null, '', '/');
  }
  return localStorage.getItem(TOKEN_KEY) ?? '';
}
