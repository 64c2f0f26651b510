/**
 * Checks the types of options at run time, because `tsx` and JavaScript run an app without checking them. A value of the
 * wrong type throws before the construct uses it. An unknown property only gets advice, because TypeScript allows it
 * in an object that is not a literal.
 */
import type { Finding } from './finding.ts';

/** The type of an option. */
export interface Type {
  /** Completes the sentence "It must be". */
  readonly what: string;
  readonly accepts: (value: unknown) => boolean;
  readonly isRequired?: boolean;
  /** The type of each entry of a list or a map. */
  readonly entries?: Type;
  /** The properties of an object. */
  readonly properties?: Readonly<Record<string, Type>>;
  /** Advice for properties that other constructs have, by their name. */
  readonly advice?: Readonly<Record<string, string>>;
}

/** A type for each property of an interface. A new option does not compile until it is in the table of its interface. */
export type Properties<T> = { readonly [K in keyof T]-?: Type };

export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export const text: Type = { what: 'a string', accepts: (value) => typeof value === 'string' };
export const number: Type = { what: 'a number', accepts: (value) => typeof value === 'number' };
export const boolean: Type = { what: 'true or false', accepts: (value) => typeof value === 'boolean' };

/** An object with this member. `instanceof` would reject imported resources, and objects of a second copy of the CDK. */
export const having = (member: string, what: string): Type => ({
  what,
  accepts: (value) => isObject(value) && member in value,
});

export const required = (type: Type): Type => ({ ...type, isRequired: true });

export const listOf = (entries: Type, what: string = 'an array'): Type => ({
  what,
  accepts: Array.isArray,
  entries: required(entries),
});

export const mapOf = (entries: Type): Type => ({
  what: 'an object, such as { NAME: value }',
  accepts: isObject,
  entries,
});

export const objectOf = <T>(properties: Properties<T>, advice: Readonly<Record<string, string>> = {}): Type => ({
  what: `an object with properties such as ${Object.keys(properties)[0]}`,
  accepts: isObject,
  properties,
  advice,
});

/**
 * Returns the advice about unknown properties.
 *
 * @param subject the function or construct that got the value
 * @throws Error that names each value of a wrong type
 */
export function checkTypes(subject: string, value: unknown, type: Type, name: string = ''): readonly Finding[] {
  const findings = [...problems(value, required(type), name)];
  const errors = findings.filter((finding) => typeof finding === 'string');
  if (errors.length > 0) throw new Error(`${subject}: ${errors.join(' ')}`);
  return findings;
}

function* problems(value: unknown, type: Type, path: string): Generator<Finding> {
  const name = path === '' ? 'The argument' : path;
  if (value === undefined || value === null) {
    if (type.isRequired === true) yield `${name} is missing. It must be ${type.what}.`;
    return;
  }
  if (!type.accepts(value)) {
    yield `${name} is ${describe(value)}, but it must be ${type.what}.`;
    return;
  }
  const { entries, properties } = type;
  const pathOf = (key: string): string =>
    Array.isArray(value) ? `${path}[${key}]` : path === '' ? key : `${path}.${key}`;
  if (entries !== undefined) {
    for (const [key, entry] of Object.entries(value)) yield* problems(entry, entries, pathOf(key));
  }
  if (properties === undefined || !isObject(value)) return;
  for (const [key, one] of Object.entries(properties)) yield* problems(value[key], one, pathOf(key));
  for (const key of Object.keys(value).filter((one) => !Object.hasOwn(properties, one) && value[one] !== undefined)) {
    // The CDK keeps only one message per ID and construct.
    yield [
      `synkti:unknownProperty:${pathOf(key)}`,
      `${pathOf(key)} is not an option, so it has no effect. ${adviceFor(key, type)}`,
    ];
  }
}

function adviceFor(key: string, { advice = {}, properties = {} }: Type): string {
  if (Object.hasOwn(advice, key)) return `${advice[key]}`;
  const similar = nearest(key, Object.keys(properties));
  return similar === undefined ? 'Remove it.' : `Did you mean ${similar}?`;
}

/** Never shows a string, because it can be a secret in the wrong place. */
function describe(value: unknown): string {
  if (typeof value === 'number' || typeof value === 'boolean') return `the ${typeof value} ${value}`;
  if (Array.isArray(value)) return 'an array';
  if (typeof value !== 'object') return `a ${typeof value}`;
  const name = value?.constructor?.name.replace(/\d+$/, '') ?? 'Object';
  return name === 'Object' ? 'a plain object' : `an instance of ${name}`;
}

/** Returns the choice that differs from the word by a typing error, if there is one. */
export function nearest(word: string, choices: readonly string[]): string | undefined {
  const distances = choices.map((choice) => distance(word.toLowerCase(), choice.toLowerCase()));
  const least = Math.min(...distances);
  return least <= Math.min(2, word.length / 3) ? choices[distances.indexOf(least)] : undefined;
}

/** The Levenshtein distance. jsii compiles this folder without a bundler, so it cannot use a library. */
function distance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j++) {
      next.push(Math.min((next[j] ?? 0) + 1, (row[j + 1] ?? 0) + 1, (row[j] ?? 0) + (a[i] === b[j] ? 0 : 1)));
    }
    row = next;
  }
  return row[b.length] ?? 0;
}
