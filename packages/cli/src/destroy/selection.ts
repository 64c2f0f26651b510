/** Reads the arguments of `cdk destroy`, and selects the stacks that it would delete. Pure. */
import { parseArgs } from 'node:util';
import { UserError } from '@synkti/core/text/user-error';
import { matcherOf, type StackFile } from '@synkti/rehearsal/app';

const text = { type: 'string' } as const;
const flag = { type: 'boolean' } as const;
/** This must list each option of the CDK that takes a value, or that value would count as the name of a stack. */
const OPTIONS = {
  all: flag,
  exclusively: { ...flag, short: 'e' },
  app: { ...text, short: 'a' },
  output: { ...text, short: 'o' },
  profile: text,
  region: text,
  force: { ...flag, short: 'f' },
  concurrency: text,
  express: flag,
  context: { ...text, short: 'c' },
  plugin: { ...text, short: 'p' },
  'role-arn': { ...text, short: 'r' },
  build: text,
  proxy: text,
  'ca-bundle-path': text,
  unstable: text,
  'telemetry-file': text,
} as const;
/** The command passes its own values for these. */
const REPLACED = ['all', 'exclusively', 'app', 'output', 'profile', 'region'];
const ONLY_FOR_DELETION = ['force', 'concurrency', 'express'];

export type Request = ReturnType<typeof parseRequest>;

/** @throws UserError */
export function parseRequest(words: readonly string[]) {
  const { values, positionals, tokens } = parseArgs({
    args: [...words],
    options: OPTIONS,
    strict: false,
    tokens: true,
  });
  const options = tokens.filter((token) => token.kind === 'option');
  const without = (names: readonly string[]): string[] =>
    options
      .filter(({ name }) => !names.includes(name))
      .map(({ name, rawName, value }) => (value === undefined ? rawName : `--${name}=${value}`));
  const textOf = (name: string): string | undefined => {
    const value = values[name];
    if (typeof value === 'boolean') throw new UserError(`--${name} needs a value.`);
    return value;
  };
  const isSet = (name: string): boolean => values[name] === true || values[name] === 'true';
  return {
    patterns: positionals,
    all: isSet('all'),
    exclusively: isSet('exclusively'),
    app: textOf('app'),
    output: textOf('output'),
    profile: textOf('profile'),
    region: textOf('region'),
    forSynthesis: without([...REPLACED, ...ONLY_FOR_DELETION]),
    forDeletion: without([...REPLACED, 'build']),
  };
}

/**
 * Like the CDK, it adds the stacks that depend on a selected one. Unlike the CDK, it refuses a name that matches nothing.
 *
 * @param topLevel the stacks outside stages, which are the only ones that the CDK selects without a name
 * @throws UserError
 */
export function selectStacks(
  stacks: readonly StackFile[],
  topLevel: readonly StackFile[],
  { patterns, all, exclusively }: Request,
): StackFile[] {
  const names = stacks.map(({ path }) => path).join(', ');
  if (stacks.length === 0) throw new UserError('The app has no stack.');
  if (patterns.length === 0 && (topLevel.length === 0 || (topLevel.length > 1 && !all))) {
    throw new UserError(
      `Name the stacks to delete${topLevel.length === 0 ? '' : ', or add --all'}. The app has ${names}.`,
    );
  }
  const named = patterns.flatMap((pattern) => {
    const matches = stacks.filter(({ path }) => matcherOf(pattern).test(path));
    if (matches.length === 0) throw new UserError(`The app has no stack "${pattern}". It has ${names}.`);
    return matches;
  });
  const selected = new Set(patterns.length === 0 ? topLevel : named);
  // The loop also visits the stacks that it adds.
  for (const { id } of exclusively ? [] : selected) {
    for (const other of stacks) if (other.needs.includes(id)) selected.add(other);
  }
  return stacks.filter((stack) => selected.has(stack));
}
