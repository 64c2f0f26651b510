/**
 * Reads JSON that programs write. Each error is one sentence that names the field.
 *
 * Nodes of two releases run side by side during an update and after a rollback. So a reader ignores fields that it does
 * not know, and a program that writes an object back keeps them: see `rest`. formats.ts has the rules for changes.
 */

import type { Result } from '../result.ts';
import { show } from '../text/format.ts';
import { parseJson } from '../text/json-syntax.ts';

/** An invalid value. `read` returns its message. */
export class Problem extends Error {}

/**
 * The readers of an object's fields, by name: a table that defines the checks, the defaults, and the type of a format.
 * A reader returns undefined for a field that must stay absent.
 */
export type Readers = Readonly<Record<string, (field: Field) => unknown>>;

/** The object that the readers of a table return. */
export type ReadBy<R extends Readers> = {
  readonly [K in keyof R as undefined extends ReturnType<R[K]> ? never : K]: Fixed<ReturnType<R[K]>>;
} & {
  readonly [K in keyof R as undefined extends ReturnType<R[K]> ? K : never]?: Fixed<
    Exclude<ReturnType<R[K]>, undefined>
  >;
};

type Fixed<T> = T extends (infer E)[] ? readonly E[] : T;

/** Keeps an absent field absent, so that a new field does not change objects without it. */
export const optional =
  <T>(from: (field: Field) => T) =>
  (field: Field): T | undefined =>
    field.absent ? undefined : from(field);

export const orNull =
  <T>(from: (field: Field) => T) =>
  (field: Field): T | null =>
    field.absent ? null : from(field);

/** @param name the name of the text in errors, such as `spec` */
export const read = <T>(name: string, text: string, from: (field: Field) => T): Result<T> =>
  parsed(() => from(new Field(name, jsonOf(`The ${name}`, text))));

/** Returns the message of a {@link Problem} as a result. */
export function parsed<T>(parse: () => T): Result<T> {
  try {
    return { ok: true, value: parse() };
  } catch (error) {
    if (error instanceof Problem) return { ok: false, error: error.message };
    throw error;
  }
}

/** @throws Problem that starts with `subject` */
export const jsonOf = (subject: string, text: string, firstLine = 1): unknown =>
  parseJson(text, subject, (message) => new Problem(message), firstLine);

/** A value with its path, so that errors can name it. */
export class Field {
  readonly name: string;
  readonly #value: unknown;

  constructor(name: string, value: unknown) {
    this.name = name;
    this.#value = value;
  }

  get absent(): boolean {
    return this.#value === undefined || this.#value === null;
  }

  /** The value without any check. */
  get json(): unknown {
    return this.#value;
  }

  /** @param what completes the sentence "<name> must be" */
  wrong(what: string): Problem {
    return new Problem(`${this.name} must be ${what}, not ${show(this.#value)}.`);
  }

  /** The names in an object. */
  get keys(): readonly string[] {
    return Object.keys(this.#object());
  }

  at(key: string): Field {
    return new Field(`${this.name}.${key}`, this.#object()[key]);
  }

  /** Reads an object with a table. Fields that are not in the table are ignored. */
  fields<R extends Readers>(readers: R): ReadBy<R> {
    return this.#read(readers, {});
  }

  /** Like `fields`, but keeps the other fields, for callers that write the object back. */
  kept<R extends Readers>(readers: R): ReadBy<R> {
    return this.#read(readers, { ...this.#object() });
  }

  #read<R extends Readers>(readers: R, found: Record<string, unknown>): ReadBy<R> {
    for (const [key, from] of Object.entries(readers)) {
      const value = from(this.at(key));
      if (value !== undefined) found[key] = value;
      else if (key in found) delete found[key];
    }
    return found as ReadBy<R>;
  }

  /**
   * All fields as they are, to spread into a result before the fields that the caller knows.
   * @param optional known fields that the result may not have
   */
  rest(...optional: readonly string[]): object {
    return Object.fromEntries(Object.entries(this.#object()).filter(([key]) => !optional.includes(key)));
  }

  /** The version of a format, which must be one of the known ones. */
  format<V extends number>(...known: readonly V[]): V {
    const { json } = this.at('format');
    if (known.includes(json as V)) return json as V;
    const isNewer = typeof json === 'number' && json > Math.max(...known);
    const newer = isNewer ? ', which only a newer release of Synkti can read' : '';
    throw new Problem(`${this.name}.format must be ${known.join(' or ')}, not ${show(json)}${newer}.`);
  }

  integer(low: number, high: number, fallback?: number): number {
    if (this.absent && fallback !== undefined) return fallback;
    const value = this.#value;
    if (typeof value === 'number' && Number.isSafeInteger(value) && value >= low && value <= high) return value;
    const range = low === high ? `${low}` : `a whole number from ${low} to ${high}`;
    throw this.wrong(range);
  }

  /** A finite number, with or without decimals. */
  number(low: number, high: number): number {
    const value = this.#value;
    if (typeof value === 'number' && value >= low && value <= high) return value;
    throw this.wrong(`a number from ${low} to ${high}`);
  }

  text(pattern: RegExp, meaning: string): string {
    if (typeof this.#value === 'string' && pattern.test(this.#value)) return this.#value;
    throw this.wrong(meaning);
  }

  boolean(fallback: boolean): boolean {
    if (this.absent) return fallback;
    if (typeof this.#value === 'boolean') return this.#value;
    throw this.wrong('true or false');
  }

  oneOf<T extends string>(...choices: readonly T[]): T {
    const found = choices.find((choice) => choice === this.#value);
    if (found !== undefined) return found;
    throw this.wrong(`one of ${choices.join(', ')}`);
  }

  /** One of the choices, or another word, which a later release may have written. Callers keep and show it. */
  word<T extends string>(): T {
    return this.text(/^[a-z][a-z0-9-]{0,39}$/, 'a word') as T;
  }

  /** An absent list is empty. */
  list(low: number, high: number): Field[] {
    const value = this.absent ? [] : this.#value;
    if (!Array.isArray(value) || value.length < low || value.length > high) {
      throw this.wrong(`a list of ${low} to ${high} entries`);
    }
    return value.map((entry, i) => new Field(`${this.name}[${i}]`, entry));
  }

  textMap(): Readonly<Record<string, string>> {
    if (this.absent) return {};
    const entries = Object.entries(this.#object());
    for (const [key, value] of entries) {
      if (typeof value !== 'string')
        throw new Problem(`${this.name}, field ${show(key)}, must be text, not ${show(value)}.`);
    }
    return Object.fromEntries(entries) as Record<string, string>;
  }

  #object(): Readonly<Record<string, unknown>> {
    if (typeof this.#value === 'object' && this.#value !== null && !Array.isArray(this.#value)) {
      return this.#value as Record<string, unknown>;
    }
    throw this.wrong('an object');
  }
}
