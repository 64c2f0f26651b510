/**
 * A sweep is an array whose members get all combinations of some variables. The array's spec lists the values of each
 * variable in `each`, and a member's index selects a combination. The last variable changes fastest, as in nested loops.
 *
 * A member's spec keeps only its own combination, because each record would otherwise repeat the values of all members.
 */
import { type Field, Problem } from '../../../spec/field.ts';
import { VARIABLE } from '../../../spec/secrets.ts';
import { show } from '../../../text/format.ts';
import { argument, BOUNDS } from '../fields.ts';
import { splitMemberId } from './member-id.ts';

/** The values of each variable of a sweep. */
export type Each = Readonly<Record<string, readonly string[]>>;
/** The value that one task has for each variable of its sweep. */
export type Values = Readonly<Record<string, string>>;

export function storedEach(field: Field): Each {
  const { keys } = field;
  if (keys.length > BOUNDS.variables) throw new Problem(`${field.name} has more than ${BOUNDS.variables} variables.`);
  return Object.fromEntries(
    keys.map((name) => {
      if (!VARIABLE.test(name)) throw new Problem(`${field.name}: ${show(name)} is not a valid variable name.`);
      const values = field.at(name).list(1, BOUNDS.arrayIndex + 1);
      return [name, values.map(argument)];
    }),
  );
}

export const countCombinations = (each: Each): number =>
  Object.values(each).reduce((product, { length }) => product * length, 1);

/**
 * Returns the values of a task, or undefined if the task is not part of a sweep.
 * @param spec the spec of the task, or of its array
 */
export function taskValues(spec: { readonly id: string; readonly each?: Each }, id = spec.id): Values | undefined {
  if (spec.each === undefined) return undefined;
  const variables = Object.entries(spec.each);
  let rest = splitMemberId(id)?.index ?? 0;
  const reversed = variables.toReversed().map(([name, values]) => {
    const value = values[rest % values.length] ?? '';
    rest = Math.floor(rest / values.length);
    return [name, value] as const;
  });
  return Object.fromEntries(reversed.reverse());
}

/** Returns the sweep that has only this combination. */
export const eachOf = (values: Values): Each =>
  Object.fromEntries(Object.entries(values).map(([name, value]) => [name, [value]]));

/** Returns `LR=0.1 NAME="a b"`. A value that is not one plain word is quoted as in JSON, so the text has one line. */
export const valuesText = (values: Values = {}): string =>
  Object.entries(values)
    .map(([name, value]) => `${name}=${/^[\w@%+=:,./-]+$/.test(value) ? value : JSON.stringify(value)}`)
    .join(' ');
