/** Turns the flags of `synkti submit` into the keys of a line in a task file, by the table of task options. */

import type { Advice } from '@synkti/client/terminal';
import { VARIABLE } from '@synkti/core/spec/secrets';
import { type OptionFacts, TASK_OPTIONS, type TaskFlag } from '@synkti/core/tasks/queue/input/task-options';
import { show } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { readVariable } from '@synkti/core/text/values';
import { RUN_OPTIONS } from './run-options.ts';

type Value = string | readonly string[];

/** The values as the argument parser returns them, such as `checkpointInterval` for `--checkpoint-interval`. */
export type TaskFlags = Readonly<Record<string, unknown>>;

type OptionRows = readonly (readonly [name: string, option: OptionFacts])[];

/** The options of a task, and those that only `synkti run` has. */
export const ALL_OPTIONS: OptionRows = [...TASK_OPTIONS, ...Object.entries(RUN_OPTIONS)];

const flagsOf = (rows: OptionRows): readonly TaskFlag[] =>
  rows.flatMap(([, { flag, parts = {} }]) => (flag === undefined ? [] : [flag, ...Object.values(parts)]));

export const TASK_FLAGS = flagsOf(TASK_OPTIONS);
export const ALL_FLAGS = flagsOf(ALL_OPTIONS);

/** True if a flag can be given several times, and collects all its values. */
export const isRepeatable = ([, , form]: TaskFlag): boolean =>
  form !== undefined && form !== 'number' && form !== 'switch';

/** Returns a flag without its placeholder, such as `--memory`. */
export const flagName = ([usage]: TaskFlag): string => usage.replace(/ .*/, '');

/** Returns the name under which the argument parser stores a flag. */
export const flagKey = (flag: TaskFlag): string =>
  flagName(flag)
    .slice(2)
    .replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());

const givenValue = (flag: TaskFlag, flags: TaskFlags): Value | undefined => flags[flagKey(flag)] as Value | undefined;

/** Returns the name of the first of the candidates that the user gave, such as `--memory`. */
export const firstGivenFlag = (flags: TaskFlags, candidates: readonly TaskFlag[] = TASK_FLAGS): string | undefined =>
  candidates.filter((flag) => givenValue(flag, flags) !== undefined).map(flagName)[0];

/**
 * The flags of `submit` and `run` that are not options of the task. Those that select the cluster come first, so that
 * suggestions.ts finds them in a command whatever the later values contain.
 */
const OTHER_FLAGS = [
  'local',
  'cluster',
  'profile',
  'region',
  'endpoint',
  'json',
  'wait',
  'detach',
  'rehearse',
  'exclude',
  'task-limit',
].map((name): TaskFlag => [`--${name}`, '']);

/** Turns parsed flags back into the words of a command. */
export const flagWords = (flags: TaskFlags): string[] =>
  [...OTHER_FLAGS, ...ALL_FLAGS].flatMap((flag) =>
    [givenValue(flag, flags) ?? []]
      .flat()
      .flatMap((value) => (typeof value === 'string' ? [flagName(flag), value] : flagName(flag))),
  );

/**
 * Returns a note for each repeated flag that keeps only its last value. Users who know `--data` expect `--output a
 * --output b` to keep both.
 */
export function repeatedFlagNotes(argv: readonly string[]): Advice[] {
  const end = argv.indexOf('--');
  const given = (end < 0 ? argv : argv.slice(0, end)).map((word) => word.split('=')[0]);
  return ALL_FLAGS.filter((flag) => !isRepeatable(flag) && flag[2] !== 'switch')
    .map(flagName)
    .filter((name) => given.indexOf(name) !== given.lastIndexOf(name))
    .map((name) => ({ text: `${name} takes one value, so only the last one counts.` }));
}

/**
 * Turns parsed flags into a line of a task file.
 * @param hasFolder true if the caller supplies the checkpoint folder that the flags lack.
 * @throws UserError
 */
export function lineOfFlags(flags: TaskFlags, hasFolder = false): Record<string, unknown> {
  const line: Record<string, unknown> = {};
  for (const [name, { flag, parts }] of ALL_OPTIONS) {
    if (flag === undefined) continue;
    const value = readFlag(flag, flags);
    if (parts === undefined) {
      if (value !== undefined) line[name] = value;
    } else if (
      value !== undefined ||
      ((hasFolder || flags.resumeFrom !== undefined) && firstGivenFlag(flags, Object.values(parts)) !== undefined)
    ) {
      const others = Object.entries(parts).map(([key, part]) => [key, readFlag(part, flags)]);
      line[name] = { folder: value, ...Object.fromEntries(others) };
    } else {
      const partWithoutFolder = firstGivenFlag(flags, Object.values(parts));
      if (partWithoutFolder !== undefined)
        throw new UserError(`${partWithoutFolder} requires ${flagName(flag)} with a folder.`);
    }
  }
  return line;
}

function readFlag(flag: TaskFlag, flags: TaskFlags): unknown {
  const value = givenValue(flag, flags);
  if (value === undefined) return undefined;
  const list = typeof value === 'string' ? [value] : value;
  switch (flag[2]) {
    case 'list':
      return list;
    case 'variables':
      return Object.fromEntries(list.map(readVariable));
    case 'secrets':
      return Object.fromEntries(list.map(readSecret));
    case 'sweep':
      return readSweep(list);
    case 'number':
    case 'switch':
    case undefined:
      return value;
  }
}

/**
 * Parses the values of `--each`. Commas separate the values, and `\,` stands for a comma in a value. All other
 * characters are taken as they are.
 */
function readSweep(texts: readonly string[]): Record<string, readonly string[]> {
  const each = new Map<string, readonly string[]>();
  for (const text of texts) {
    const [, name, values = ''] = /^([^=]+)=(.+)$/s.exec(text) ?? [];
    if (name === undefined) throw new UserError(`Invalid --each ${show(text)}. Use NAME=VALUE,VALUE,...`);
    if (each.has(name)) {
      throw new UserError(`--each has ${show(name)} twice. List all its values at once, separated by commas.`);
    }
    const parts = values.split(/(?<!\\),/).map((value) => value.replaceAll('\\,', ','));
    each.set(name, parts);
  }
  return Object.fromEntries(each);
}

/** Parses `NAME` or `NAME=ARN` of `--secret`. The ARN is null for a secret of the cluster. @throws UserError */
function readSecret(pair: string): readonly [name: string, arn: string | null] {
  const cut = pair.indexOf('=');
  const name = cut < 0 ? pair : pair.slice(0, cut);
  // The user may have pasted the secret itself, so the message does not repeat the text.
  if (!VARIABLE.test(name)) {
    throw new UserError(
      '--secret requires the NAME of a variable, such as API_TOKEN, or NAME=ARN with the ARN of a secret in Secrets Manager.',
    );
  }
  return [name, cut < 0 ? null : pair.slice(cut + 1)];
}

const FLAG_BY_KEY = new Map(
  ALL_OPTIONS.flatMap(([key, { flag, parts = {} }]) => [
    [key, flag && flagName(flag)] as const,
    ...Object.entries(parts).map(([part, one]) => [`${key}.${part}`, flagName(one)] as const),
  ]),
);

/** Returns the flag for a key of a task file, such as `--memory` for `memory`. */
export const flagOf = (key: string): string | undefined => FLAG_BY_KEY.get(key);
