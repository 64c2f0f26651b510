/**
 * Stores the fields that attempts have gained since 0.1.0, whose nodes and command line reject a lease with an unknown
 * field. Every task has such fields, and they must change together with its lease, so neither `requires` nor an object
 * of their own can hold them. They stand in front of the JSON text instead, under a name that the text has again:
 *
 *     {"attempts":{"extras":[{"usage":{...}}]},"format":1,...,"attempts":[{...}],...}
 *
 * ECMAScript defines that `JSON.parse` keeps the last member of a name, so earlier releases read the lease as they know
 * it. If they write it back, the extras are gone. Only fields that no decision depends on may therefore be stored here.
 */
import { type Field, optional, type ReadBy, type Readers, read } from '../../spec/field.js';

/** The maximum length of a lease's `saveProblem`. */
export const MAX_SAVE_PROBLEM = 200;

const USAGE = {
  /** The most memory that the program's processes held at one time. */
  peakMemoryMiB: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  /** The CPU time of all its processes and threads together. */
  cpuMs: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
} satisfies Readers;

/** What an execution has used, as far as the node's samples show. */
export interface Usage extends ReadBy<typeof USAGE> {}

export const saveProblem = (field: Field): string =>
  field.text(/^[\s\S]{0,200}$/, `text of at most ${MAX_SAVE_PROBLEM} characters`);

/** Nodes before 0.4 write none of these fields. */
export const ATTEMPT_EXTRAS = {
  /** This is absent if the node took no sample. */
  usage: optional((field): Usage => field.kept(USAGE)),
  /** Why the last checkpoint of the execution could not be saved, if that cost work. */
  saveProblem: optional(saveProblem),
} satisfies Readers;

/** The part of a lease that this file needs. */
interface WithAttempts {
  readonly attempts: readonly ReadBy<typeof ATTEMPT_EXTRAS>[];
}

const EXTRAS = /^\{"(?:attempts|lease)":\{"extras":(\[(?:[^"\]]|"(?:[^"\\]|\\.)*")*\])\},/;

/** @param around the other members of an object that has the lease as its member `lease`, or null for the lease alone */
export function leaseJson(lease: WithAttempts, around: object | null = null): string {
  const plain = { ...lease, attempts: lease.attempts.map(({ usage: _, saveProblem: __, ...attempt }) => attempt) };
  const json = JSON.stringify(around === null ? plain : { ...around, lease: plain });
  const extras = lease.attempts.map(({ usage, saveProblem }) => ({ usage, saveProblem }));
  if (extras.every(({ usage, saveProblem }) => usage === undefined && saveProblem === undefined)) return json;
  return `{"${around === null ? 'attempts' : 'lease'}":${JSON.stringify({ extras })},${json.slice(1)}`;
}

/** Adds the extras of a JSON text to the lease that was read from it. Damaged ones are left out. */
export function withExtras<T extends WithAttempts>(lease: T, json: string): T {
  const [, text] = EXTRAS.exec(json) ?? [];
  if (text === undefined) return lease;
  const count = lease.attempts.length;
  const extras = read('extras', text, (field) => field.list(count, count).map((one) => one.fields(ATTEMPT_EXTRAS)));
  if (!extras.ok) return lease;
  return { ...lease, attempts: lease.attempts.map((attempt, index) => ({ ...attempt, ...extras.value[index] })) };
}
