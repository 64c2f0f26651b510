/**
 * Release 0.4.0 stored the extras of attempts (tasks/queue/reports/attempt-extras.ts) in front of the JSON text of a lease, a
 * record, or a note, under a name that the text has again. `JSON.parse` keeps only the last member of a name:
 *
 *     {"attempts":{"extras":[{"usage":{...}}]},"format":1,...,"attempts":[{...}],...}
 */
import { read } from '../../spec/field.ts';
import { ATTEMPT_EXTRAS, type AttemptExtras } from '../../tasks/queue/reports/attempt-extras.ts';

const EXTRAS = /^\{"(?:attempts|lease)":\{"extras":(\[(?:[^"\]]|"(?:[^"\\]|\\.)*")*\])\},/;

/** Adds the extras of a JSON text to the lease that was read from it. Damaged ones are left out. */
export function withExtras<T extends { readonly attempts: readonly AttemptExtras[] }>(lease: T, json: string): T {
  const [, text] = EXTRAS.exec(json) ?? [];
  if (text === undefined) return lease;
  const count = lease.attempts.length;
  const extras = read('extras', text, (field) => field.list(count, count).map((one) => one.fields(ATTEMPT_EXTRAS)));
  if (!extras.ok) return lease;
  return { ...lease, attempts: lease.attempts.map((attempt, index) => ({ ...attempt, ...extras.value[index] })) };
}
