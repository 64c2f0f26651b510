/**
 * Stores and restores the settings that `synkti run --continue` takes over. A spec cannot tell a default from a choice,
 * or the path of uploaded data, so it carries the fields as the user gave them.
 */
import { specOf } from '@synkti/aws/tasks/end';
import { secretsOfTask } from '@synkti/core/tasks/cluster-secrets';
import { sharedEnvironment } from '@synkti/core/tasks/queue/arrays/arrays';
import { withValues } from '@synkti/core/tasks/queue/arrays/placeholders';
import { withoutContinuation } from '@synkti/core/tasks/queue/continuation/continuation';
import { commandOf } from '@synkti/core/tasks/queue/files/run-layout';
import type { TaskFlag, TaskInput } from '@synkti/core/tasks/queue/input/task-options';
import { metadataOf, withMetadata } from '@synkti/core/tasks/queue/metadata';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { findTasks, type TaskQueue } from '../tasks/named-tasks.ts';
import type { RunOptions } from '../tasks/submit/run-options.ts';
import { ALL_OPTIONS } from '../tasks/submit/task-flags.ts';
import { type Table, tableAt, valueAt } from './tables.ts';

type Key = keyof TaskInput | keyof RunOptions;

/**
 * The options that are not stored, because they belong to one submission. The spec itself has the variables, with the
 * values that they had in the shell.
 */
const NOT_STORED = ALL_OPTIONS.flatMap(([name, { rules }]) => (rules.isInherited ? [] : name));
const ARRAY_OPTIONS: readonly Key[] = ['each', 'array', 'count'];
/**
 * A sweep whose JSON is longer than this is not stored, because the record of each member repeats the settings. The
 * user is asked to repeat it.
 */
const MAX_SWEEP_TEXT = 8_192;

/** Returns the options that this one replaces, because a task cannot have both. */
export const replacedBy = (key: string): readonly string[] =>
  ALL_OPTIONS.find(([name]) => name === key)?.[1].rules.replaces ?? [];

/** Returns a table without these keys, and without undefined values. */
export const withoutKeys = (table: Table, keys: readonly string[]): Table =>
  Object.fromEntries(Object.entries(table).filter(([key, value]) => value !== undefined && !keys.includes(key)));

/**
 * Stores the fields that the user gave in the task's metadata. It leaves out those that belong to one submission, and a
 * sweep that is too long.
 *
 * @param root the absolute path of the folder in which the program runs
 */
export function withSettings(task: TaskSpec, fields: Table, root: string): TaskSpec {
  const isLong = JSON.stringify([fields.each, fields.array]).length > MAX_SWEEP_TEXT;
  const stored = withoutKeys(fields, [...NOT_STORED, ...(isLong ? ARRAY_OPTIONS : [])]);
  return withMetadata(task, { runSettings: { ...stored, root } });
}

/** Returns the task with these options in its stored settings, in place of those that they replace. Undefined removes one. */
export function withChangedSettings(task: TaskSpec, changes: Partial<Record<Key, unknown>>): TaskSpec {
  const { runSettings } = metadataOf(task);
  if (runSettings === undefined) return task;
  const kept = withoutKeys(runSettings, Object.keys(changes).flatMap(replacedBy));
  return withMetadata(task, { runSettings: withoutKeys({ ...kept, ...changes }, []) });
}

export interface RunSettings {
  readonly command: readonly string[];
  readonly fields: Table;
}

export interface InheritedSettings extends RunSettings {
  /** What comes from the old task, as flags. A variable has only its name, because its value can be a secret. */
  readonly kept: readonly string[];
  /** The folder that the old task was sent from. */
  readonly oldRoot?: string | undefined;
  /** This is true if `data` is inherited, and first came from the project's settings. */
  readonly hasProjectData?: true;
  /** The file that the old task had as its input. It is empty if its path is unknown. */
  readonly oldInput?: string | undefined;
  /** The command of the old task, if the user has named another one. */
  readonly oldCommand?: readonly string[];
}

/**
 * Reads the settings of the task or array `name`, and applies those of the new command to them.
 * @throws UserError if `synkti run` did not start it
 */
export async function readInherited(queue: TaskQueue, name: string, named: RunSettings): Promise<InheritedSettings> {
  const { tasks } = await findTasks(queue, [name]);
  // A retry can have changed the settings of some members.
  const [view] = tasks.toSorted((a, b) => b.run - a.run || Number(a.state === 'done') - Number(b.state === 'done'));
  const spec = view === undefined ? null : await specOf(queue.store, view);
  if (spec !== null && metadataOf(spec).runSettings !== undefined) {
    return inheritSettings(withoutContinuation(spec), view?.array === name, named);
  }
  throw new UserError(
    `"${name}" was not started by "synkti run", so its paths and settings are unknown.\nRepeat its submission with --continue ${name}`,
  );
}

/**
 * Merges the stored settings of an old task with those that the new command names, which win.
 * @param isArray false if the user continues a single task, or one member, which then keeps its values
 */
export function inheritSettings(old: TaskSpec, isArray: boolean, named: RunSettings): InheritedSettings {
  const { runSettings = {} } = metadataOf(old);
  const given = withoutKeys(named.fields, []);
  const variables = ['env', 'secrets', 'each'].flatMap((key) => Object.keys(tableAt(given, key)));
  const shared = { ...sharedEnvironment(old), ...(!isArray && sharedEnvironment({ ...old, each: {} })) };
  const replaced = Object.keys(given).flatMap(replacedBy);
  const before = {
    ...withoutKeys(runSettings, [...replaced, ...(isArray ? [] : ARRAY_OPTIONS)]),
    env: withoutKeys(shared, variables),
    secrets: withoutKeys(secretsOfTask(old), variables),
  };
  const fields: Record<string, unknown> = { ...given };
  const kept = named.command.length === 0 ? ['the program'] : [];
  for (const [key, { flag, parts = {} }] of ALL_OPTIONS) {
    const value = valueAt(before, key);
    if (value == null || flag === undefined) continue;
    if (typeof value === 'object' && !Array.isArray(value)) {
      const own = withoutKeys(tableAt(given, key), []);
      const merged = { ...value, ...own };
      if (Object.keys(merged).length > 0) fields[key] = merged;
      for (const [name, inner] of Object.entries(withoutKeys(value as Table, Object.keys(own)))) {
        if (key === 'checkpoint') kept.push(flagText(parts[name] ?? flag, inner));
        else kept.push(flagText(flag, key === 'each' ? `${name}=${inner}` : name));
      }
    } else if (given[key] === undefined) {
      fields[key] = value;
      kept.push(...[value].flat().map((one) => flagText(flag, one)));
    }
  }
  const words = named.command.length === 0 ? commandOf(old) : named.command;
  // A single member is no sweep any longer, so no node would put its values into the arguments.
  const names = isArray ? [] : Object.keys(withoutKeys(old.each ?? {}, Object.keys(tableAt(given, 'each'))));
  return {
    command: withValues(words, names, tableAt(fields, 'env')),
    fields,
    kept,
    oldRoot: runSettings.root,
    oldInput: metadataOf(old).runStreams?.stdin,
    ...(given.data === undefined && runSettings.hasProjectData === true && { hasProjectData: true }),
    ...(named.command.length > 0 && { oldCommand: commandOf(old) }),
  };
}

const flagText = ([usage]: TaskFlag, value: unknown): string =>
  `${usage.split(' ')[0]}${value === true ? '' : ` ${shellWord(String(value))}`}`;
