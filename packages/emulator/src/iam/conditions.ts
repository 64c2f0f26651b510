import { BlockList, isIP } from 'node:net';
import { compile, type Values } from './match.ts';

/** One line of a statement's condition block. All lines must match. */
export interface Condition {
  /** As in the policy, for example `ForAllValues:StringLikeIfExists`. */
  readonly operator: string;
  readonly key: string;
  readonly wanted: readonly string[];
}

/**
 * Null when the expected value contains a variable without a value. Then neither an operator nor its negation matches.
 */
type Test = (actual: string, wanted: string, variables: Values | null) => boolean | null;

const pattern =
  (wildcards: boolean, arn: boolean, ignoreCase: boolean): Test =>
  (actual, wanted, variables) =>
    compile(wanted, { wildcards, arn, ignoreCase, variables })?.test(actual) ?? null;

/** Comparisons of numbers and dates. */
const COMPARISONS: Readonly<Record<string, (a: number, b: number) => boolean>> = {
  equals: (a, b) => a === b,
  lessthan: (a, b) => a < b,
  lessthanequals: (a, b) => a <= b,
  greaterthan: (a, b) => a > b,
  greaterthanequals: (a, b) => a >= b,
};

const numberOf = (text: string): number => (text.trim() === '' ? Number.NaN : Number(text));

const timeOf = (text: string): number => (/^\d+(\.\d+)?$/.test(text) ? Number(text) * 1000 : Date.parse(text));

/** Positive operators. The others are their negations. */
const TESTS: Readonly<Record<string, Test>> = {
  stringequals: pattern(false, false, false),
  stringequalsignorecase: pattern(false, false, true),
  stringlike: pattern(true, false, false),
  arnequals: pattern(true, true, false),
  arnlike: pattern(true, true, false),
  ...Object.fromEntries(
    Object.entries(COMPARISONS).flatMap(([name, holds]): [string, Test][] => [
      [`numeric${name}`, (actual, wanted) => holds(numberOf(actual), numberOf(wanted))],
      [`date${name}`, (actual, wanted) => holds(timeOf(actual), timeOf(wanted))],
    ]),
  ),
  bool: (actual, wanted) => actual.toLowerCase() === wanted.toLowerCase(),
  binaryequals: (actual, wanted) => actual === wanted,
  ipaddress: (actual, wanted) => inside(actual, wanted),
};

const NEGATED: Readonly<Record<string, string>> = {
  stringnotequals: 'stringequals',
  stringnotequalsignorecase: 'stringequalsignorecase',
  stringnotlike: 'stringlike',
  arnnotequals: 'arnequals',
  arnnotlike: 'arnlike',
  numericnotequals: 'numericequals',
  datenotequals: 'dateequals',
  notipaddress: 'ipaddress',
};

interface Operator {
  readonly set: 'all' | 'any' | null;
  readonly test: Test | 'null';
  readonly negated: boolean;
  readonly ifExists: boolean;
}

/** Null for an operator that IAM lacks. */
export function operatorOf(name: string): Operator | null {
  const match = /^(?:(ForAllValues|ForAnyValue):)?(\w+?)(IfExists)?$/i.exec(name);
  const base = (match?.[2] ?? '').toLowerCase();
  const positive = NEGATED[base];
  const test = base === 'null' ? 'null' : TESTS[positive ?? base];
  if (match === null || test === undefined) return null;
  const prefix = match[1]?.toLowerCase();
  return {
    set: prefix === undefined ? null : prefix === 'forallvalues' ? 'all' : 'any',
    test,
    negated: positive !== undefined,
    ifExists: match[3] !== undefined,
  };
}

/** @see https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_multi-key-or-value-conditions.html */
export function holds({ operator: name, key, wanted }: Condition, values: Values, variables: Values | null): boolean {
  const operator = operatorOf(name);
  if (operator === null) return false;
  const { set, test, negated, ifExists } = operator;
  const actual = values.get(key.toLowerCase()) ?? [];
  if (test === 'null') return wanted.some((one) => (one.toLowerCase() === 'true') === (actual.length === 0));
  if (actual.length === 0) return ifExists || set === 'all' || (negated && set === null);
  const fits = (one: string): boolean => {
    const found = wanted.map((text) => test(one, text, variables));
    return negated ? found.every((is) => is === false) : found.includes(true);
  };
  if (set === 'all') return actual.every(fits);
  // For a key with several values, a negated operator matches only if none of the values is excluded.
  return set === null && negated ? actual.every(fits) : actual.some(fits);
}

function inside(address: string, range: string): boolean {
  const [base = '', bits] = range.split('/');
  const family = isIP(base);
  if (family === 0 || isIP(address) !== family) return false;
  const list = new BlockList();
  const type = family === 4 ? 'ipv4' : 'ipv6';
  const prefix = bits === undefined ? (family === 4 ? 32 : 128) : Number(bits);
  if (!Number.isInteger(prefix) || prefix < 0 || prefix > (family === 4 ? 32 : 128)) return false;
  list.addSubnet(base, prefix, type);
  return list.check(address, type);
}
