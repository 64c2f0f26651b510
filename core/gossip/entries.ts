/**
 * The fields that a member has gained since the layout of codec.ts was fixed. Each travels as an entry such as `disk=100` at
 * the end of the list of cached data, where a node that does not know it ignores it and passes it on. Digests contain no `=`.
 */
import { type LaterFields, MAX_CACHED_DATA, type Meta, S3_LACKS, TURN_PHASES } from './member.ts';

type Values = { [Name in keyof LaterFields]-?: NonNullable<LaterFields[Name]> };
type Name = keyof Values;
type Listed = LaterFields & Pick<Meta, 'cachedData'>;

interface Entry<T> {
  readonly prefix: string;
  readonly write: (value: T) => string;
  /** Returns undefined for a value that this release does not know. */
  readonly read: (text: string) => T | undefined;
}

const amount = (text: string): number | undefined => (/^[1-9]\d{0,9}$/.test(text) ? Number(text) : undefined);

/** The entries are sent in this order. */
const ENTRIES: { readonly [N in Name]: Entry<Values[N]> } = {
  turn: {
    prefix: 'canary=',
    write: ({ phase, failures }) => `${phase}:${failures}`,
    read(text) {
      const [, word, failures] = /^(\w+):(\d{1,2})$/.exec(text) ?? [];
      const phase = TURN_PHASES.find((known) => known === word);
      return phase && { phase, failures: Number(failures) };
    },
  },
  batchLimit: { prefix: 'batch=', write: String, read: amount },
  diskGiB: { prefix: 'disk=', write: String, read: amount },
  s3: { prefix: 's3=', write: String, read: (text) => S3_LACKS.find((known) => known === text) },
  urgentTasks: { prefix: 'urgent=', write: String, read: (text) => (text === '0' ? 0 : amount(text)) },
};

const NAMES = Object.keys(ENTRIES) as Name[];

const entryOf = <N extends Name>(name: N, value: Values[N] | undefined): string[] =>
  value === undefined ? [] : [ENTRIES[name].prefix + ENTRIES[name].write(value)];

/** Digests only save downloads, so they make room for the fields. */
export function toEntries(meta: Listed): string[] {
  const fields = NAMES.flatMap((name) => entryOf(name, meta[name]));
  return [...meta.cachedData.slice(0, MAX_CACHED_DATA - fields.length), ...fields];
}

/** An entry of a later release stays among the digests, so that this node passes it on. */
export function fromEntries(entries: readonly string[]): Listed {
  const fields: Partial<Record<Name, unknown>> = {};
  const cachedData: string[] = [];
  for (const entry of entries) {
    const name = NAMES.find((one) => entry.startsWith(ENTRIES[one].prefix) && !(one in fields));
    const value = name && ENTRIES[name].read(entry.slice(ENTRIES[name].prefix.length));
    if (name === undefined || value === undefined) cachedData.push(entry);
    else fields[name] = value;
  }
  return { cachedData, ...(fields as LaterFields) };
}
