/** Reads the options that make a task an array: its indexes in the syntax of Slurm, and the variables of a sweep. */
import { type Field, Problem } from '../../../spec/field.ts';
import { countCombinations, type Each } from '../arrays/each.ts';
import { BOUNDS } from '../fields.ts';
import { readVariableNames, readVariableValue } from './task-input.ts';

export interface ArrayInput {
  /** The indexes in ascending order. They are null for a limit alone, such as `%5`. */
  readonly indexes: readonly number[] | null;
  readonly maxRunning?: number;
}

const MAX_TASKS = BOUNDS.arrayIndex + 1;

/** Parses `0-99`, `1,3,5`, `0-15:4`, and combinations of these, with an optional limit such as `%5`. */
export function readArray(field: Field): ArrayInput {
  const [, list = '', limit] = /^([^%]*)(?:%(.*))?$/.exec(typeof field.json === 'string' ? field.json : '') ?? [];
  const indexes = list === '' && limit !== undefined ? null : readIndexes(field, list);
  if (limit === undefined) return { indexes };
  if (/^[1-9][0-9]*$/.test(limit) && Number(limit) <= BOUNDS.maxRunning) return { indexes, maxRunning: Number(limit) };
  throw field.wrong(`a range with a limit from 1 to ${BOUNDS.maxRunning} after the %, such as "0-99%5"`);
}

function readIndexes(field: Field, list: string): readonly number[] {
  const isListed = new Uint8Array(MAX_TASKS);
  for (const range of new Set(list.split(','))) {
    const [, from, to = from, step = '1'] = /^(\d{1,5})(?:-(\d{1,5})(?::([1-9]\d{0,4}))?)?$/.exec(range) ?? [];
    if (from === undefined || Number(from) > Number(to)) {
      throw field.wrong(`a range of indexes up to ${BOUNDS.arrayIndex}, such as "0-99", "1,3,5", or "0-20:5"`);
    }
    for (let index = Number(from); index <= Number(to); index += Number(step)) isListed[index] = 1;
  }
  const indexes: number[] = [];
  for (let index = isListed.indexOf(1); index >= 0; index = isListed.indexOf(1, index + 1)) indexes.push(index);
  return indexes;
}

/** An object without variables is the same as none. */
export function readEach(field: Field): Each | undefined {
  const names = readVariableNames(field);
  const each = Object.fromEntries(names.map((name) => [name, readValues(field.at(name))]));
  if (countCombinations(each) > MAX_TASKS) {
    throw new Problem(`${field.name} has more than ${MAX_TASKS} combinations. Split the sweep.`);
  }
  return names.length === 0 ? undefined : each;
}

function readValues(field: Field): readonly string[] {
  if (!Array.isArray(field.json) || field.json.length === 0) throw field.wrong('a list such as ["0.1", "0.01"]');
  return field.list(1, MAX_TASKS).map(readVariableValue);
}

interface ArrayOptions {
  readonly count?: number;
  readonly array?: ArrayInput;
  readonly each?: Each;
}

/** Returns null if the task is not an array. In a sweep, `array` selects some of the combinations. */
export function arrayIndexes({ count, array, each }: ArrayOptions): readonly number[] | null {
  const length = each === undefined ? count : countCombinations(each);
  const indexes = array?.indexes ?? null;
  if (indexes === null) {
    if (length !== undefined) return Array.from({ length }, (_, index) => index);
    if (array === undefined) return null;
    throw new Problem(`"array" needs a range before the %, such as "0-99%${array.maxRunning}".`);
  }
  if (length === undefined || (indexes.at(-1) ?? 0) < length) return indexes;
  throw new Problem(
    `"array" selects among the combinations of "each", whose last index is ${length - 1}, not ${indexes.at(-1)}. To repeat each combination, add a variable such as SEED to "each".`,
  );
}
