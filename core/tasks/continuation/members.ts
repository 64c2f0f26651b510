/** Finds for each member of a new array the member of the old one that had the same work. */
import type { Values } from '../queue/arrays/each.ts';

export interface Member {
  readonly index: number;
  /** This is absent if the array is not a sweep. */
  readonly values?: Values | undefined;
}

/** The variables are sorted, because a sweep that names them in another order has the same work under other indexes. */
const identityOf = ({ index, values }: Member): string =>
  values === undefined ? String(index) : JSON.stringify(Object.entries(values).sort(([a], [b]) => (a < b ? -1 : 1)));

/**
 * Matches the members of sweeps by their values, because an added value moves the indexes, and all others by their
 * indexes. Equal members are matched in their order.
 * @returns the old member for each new index that has one
 */
export function matchMembers<T extends Member>(old: readonly T[], members: readonly Member[]): Map<number, T> {
  const unmatched = new Map<string, T[]>();
  for (const member of old.toSorted((a, b) => b.index - a.index)) {
    const identity = identityOf(member);
    unmatched.get(identity)?.push(member) ?? unmatched.set(identity, [member]);
  }
  const matches = new Map<number, T>();
  for (const member of members) {
    const match = unmatched.get(identityOf(member))?.pop();
    if (match !== undefined) matches.set(member.index, match);
  }
  return matches;
}
