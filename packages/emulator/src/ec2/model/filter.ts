import type { Filter } from '@aws-sdk/client-ec2';
import { wildcard } from '../../wildcard.ts';
import { AwsError, missingParameter, unsupportedValue } from '../../wire/error.ts';
import type { Tags } from './types.ts';

/** For each filter name, the values of an item. An item without values does not match. */
export type FilterFields<T> = Readonly<Record<string, (thing: T) => readonly string[]>>;

/**
 * All filters must match, each with at least one value. @throws AwsError for filters that the emulator does not
 * support.
 */
export function matcher<T extends object>(
  filters: readonly Filter[] = [],
  fields: FilterFields<T>,
): (thing: T) => boolean {
  const tests = filters.map(({ Name: name, Values: values = [] }) => {
    if (name === undefined) throw missingParameter('Filter.Name');
    if (values.length === 0)
      throw new AwsError('InvalidParameterValue', `The filter '${name.slice(0, 100)}' has no values`);
    const patterns = values.map(wildcard);
    const field = fieldOf(name, fields);
    return (thing: T): boolean => field(thing).some((value) => patterns.some((matches) => matches(value)));
  });
  return (thing) => tests.every((test) => test(thing));
}

function fieldOf<T extends object>(name: string, fields: FilterFields<T>): (thing: T) => readonly string[] {
  if (name.startsWith('tag:')) {
    const key = name.slice('tag:'.length);
    return (thing) => (Object.hasOwn(tagsOf(thing), key) ? [tagsOf(thing)[key] ?? ''] : []);
  }
  if (name === 'tag-key') return (thing) => Object.keys(tagsOf(thing));
  if (name === 'tag-value') return (thing) => Object.values(tagsOf(thing));
  const field = Object.hasOwn(fields, name) ? fields[name] : undefined;
  // AWS has many more filters, so this is rarely a mistake of the caller.
  if (field === undefined) throw unsupportedValue('Filter', name, ['tag:<key>', 'tag-key', ...Object.keys(fields)]);
  return field;
}

const tagsOf = (thing: object): Tags => ('tags' in thing ? (thing.tags as Tags) : {});
