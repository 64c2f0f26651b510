/** What differs between a submission and the task that it continues, and how users read that. */
import { several } from '../../text/format.ts';
import { printable } from '../../text/printable.ts';

const SUBJECTS = {
  option: 'Options',
  variable: 'Variables',
  secret: 'Secrets',
  file: 'Files',
  data: 'Data',
  predecessor: 'Predecessors',
  member: 'Members',
} as const;

const CHANGES = { removed: 'left out', changed: 'changed', added: 'new', unknown: 'not compared' } as const;

/** `submit --json` prints these objects. */
export interface Difference {
  readonly kind: keyof typeof SUBJECTS;
  /** This is a key of a task file, the name of a variable, a path, or an ID. */
  readonly name: string;
  /** It is `unknown` if the bucket has lost the old files. */
  readonly change: keyof typeof CHANGES;
  /** Only options and predecessors have values. Null stands for none. */
  readonly before?: string | null;
  readonly after?: string | null;
}

export const changeOf = (before: unknown, after: unknown): Difference['change'] =>
  before == null ? 'added' : after == null ? 'removed' : 'changed';

const MAX_SHOWN = 160;
const CONTEXT = 30;

/** Returns `new (was: old)`. Of a long command, it shows the part in which the difference begins. */
export function beforeAndAfter({ before, after }: Difference, isWhole = false): string {
  const [old, now] = [before ?? 'none', after ?? 'none'];
  let equal = 0;
  while (equal < old.length && old[equal] === now[equal]) equal++;
  const start = equal > MAX_SHOWN - CONTEXT ? equal - CONTEXT : 0;
  const shown = (text: string): string =>
    isWhole
      ? text
      : `${start > 0 ? '...' : ''}${text.slice(start, start + MAX_SHOWN)}${text.length > start + MAX_SHOWN ? '...' : ''}`;
  return printable(`${shown(now)} (was: ${shown(old)})`).replace(/\s+/g, ' ');
}

/** A forgotten option or variable is easy to miss, so a line names many of them, but only a few files. */
const MOST_NAMED: Partial<Record<string, number>> = { option: 40, variable: 20, secret: 20 };

/** Returns one line for each kind. @param isWhole whether to shorten no list and no value */
export function differenceLines(differences: readonly Difference[], isWhole = false): string[] {
  return Object.entries(SUBJECTS).flatMap(([kind, subject]) => {
    const own = differences.filter((one) => one.kind === kind);
    const list = (some: readonly Difference[]): string =>
      several(
        some.map((one) =>
          one.before === undefined
            ? printable(one.name).replace(/\s/g, ' ')
            : `${one.name} ${beforeAndAfter(one, isWhole)}`,
        ),
        isWhole ? some.length : MOST_NAMED[kind],
      );
    if (own.length === 0) return [];
    if (own[0]?.before !== undefined) return `${subject}: ${list(own)}`;
    const parts = Object.entries(CHANGES).flatMap(([change, word]) => {
      const some = own.filter((one) => one.change === change);
      return some.length === 0 ? [] : `${list(some)} (${word})`;
    });
    return `${subject}: ${parts.join('; ')}`;
  });
}
