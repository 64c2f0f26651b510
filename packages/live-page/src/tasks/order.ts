/** Sorts the rows of the page's table by the column that the user has selected. */
import { compareText } from '@synkti/core/text/format';

/** Lists compare entry by entry. Null: the cell is empty. */
export type SortKey = readonly (number | string)[] | null;

const NUMBER = /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i;
/** It puts `run-2` before `run-10`. */
const natural = new Intl.Collator('en', { numeric: true });

/** The values of a sweep are texts, in which `1e-4` would follow `0.1`. */
export const numberOrText = (text: string): number | string => (NUMBER.test(text) ? Number(text) : text);

/** Empty cells come last in both directions, and equal rows keep their order. */
export function sortedBy<T>(items: readonly T[], keyOf: (item: T) => SortKey, isDescending: boolean): T[] {
  const keyed = items.map((item) => ({ item, key: keyOf(item) }));
  keyed.sort(({ key: a }, { key: b }) =>
    a === null || b === null ? Number(a === null) - Number(b === null) : compareKeys(a, b, isDescending ? -1 : 1),
  );
  return keyed.map(({ item }) => item);
}

/** Numbers precede texts in both directions, so that a loss of "nan" never looks like the best one. */
function compareKeys(a: NonNullable<SortKey>, b: NonNullable<SortKey>, direction: number): number {
  for (const [at, one] of a.entries()) {
    const other = b[at];
    if (other === undefined) break;
    if (one === other) continue;
    if (typeof one !== typeof other) return typeof one === 'number' ? -1 : 1;
    if (typeof one === 'number') return direction * (one - Number(other));
    return direction * (natural.compare(one, String(other)) || compareText(one, String(other)));
  }
  return direction * (a.length - b.length);
}
