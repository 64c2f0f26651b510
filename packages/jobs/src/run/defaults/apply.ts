/** Fills in what the flags have not set, from the project's settings. */
import { relative, resolve } from 'node:path';
import { isLocalPath } from '@synkti/core/tasks/queue/data/data-urls';
import { shellWord } from '@synkti/core/text/split-command';
import { ALL_OPTIONS, flagKey, flagName, lineOfFlags, type TaskFlags } from '../../tasks/submit/task-flags.ts';
import { replacedBy } from '../settings.ts';
import { type Table, tableAt, textsAt } from '../tables.ts';
import { checkData } from './data.ts';
import { findSettings, type SettingsFile } from './file.ts';
import type { Setting } from './keys.ts';

/** What a project's file of settings has contributed to a task. */
export interface Defaults {
  /** The path of the file. */
  readonly source: string;
  /** The folder of the file, without links. */
  readonly folder: string;
  /** The settings that take effect. */
  readonly flags: TaskFlags;
  /** The same as text. A variable has only its name, because its value can be a secret. */
  readonly used: readonly string[];
  /** The flags whose settings do not take effect. */
  readonly overridden: readonly string[];
  /** The task continues another one, so none of the settings apply. */
  readonly isContinued: boolean;
}

const RESUME_FLAG = /^--resume-/;

/** Each flag, with the option of a task that it belongs to. */
const FLAGS = ALL_OPTIONS.flatMap(([option, { flag, parts = {}, cli, rules }]) =>
  (flag === undefined ? [] : [flag, ...Object.values(parts)]).map((one) => ({
    option,
    name: flagName(one),
    key: flagKey(one),
    parent: rules.parent?.[0] ?? option,
    // For a part such as --notify, `none` turns the feature off, which its default would not do.
    none: one === flag ? cli?.none : one[2] === 'switch' ? 'drops' : RESUME_FLAG.test(flagName(one)) ? 'name' : 'value',
  })),
);

const variableName = (variable: string): string => variable.replace(/=.*/s, '');
const settingValues = (setting: Setting): string[] => [setting].flat().map(String);
const settingAsFlags = (name: string, setting: Setting): string[] =>
  setting === true ? [name] : settingValues(setting).map((one) => `${name} ${shellWord(one)}`);

/**
 * Reads the project's settings that apply to a command with these flags. Returns null if there are none.
 * @throws UserError
 */
export const settingsFor = (
  { workdir = '.', project }: TaskFlags,
  onNote: (text: string) => void,
): SettingsFile | null => findSettings(String(workdir), String(project ?? workdir), onNote);

/**
 * Adds the project's settings to the flags that the user has given. A flag wins, and its value `none` drops the
 * setting.
 * @param isUnmet tells whether the local cluster lacks what a setting asks for
 * @returns all flags of the task, and what the file has contributed, which is null without a file.
 * @throws UserError
 */
export function applyDefaults(
  given: TaskFlags,
  onNote: (text: string) => void,
  isUnmet?: (option: string, setting: Setting) => boolean,
): { readonly flags: TaskFlags; readonly defaults: Defaults | null } {
  const file = settingsFor(given, onNote);
  for (const { key, name, none } of FLAGS) {
    if (none === 'name' && textsAt(given, key).includes('none') && !file?.settings.has(name.slice(2)))
      onNote(
        `${name} none is taken literally, because the project has no setting "${name.slice(2)}" to drop. To go without, remove the flag.`,
      );
  }
  if (file === null) return { flags: given, defaults: null };
  const stored = FLAGS.flatMap((flag) => {
    const setting = file.settings.get(flag.name.slice(2));
    return setting === undefined ? [] : { ...flag, setting };
  });
  const isContinued = given.continue !== undefined;
  const flags = { ...given };
  const dropped = new Set<string>();
  for (const { key, name, none } of stored) {
    if (none === 'value' || !textsAt(given, key).includes('none')) continue;
    const others = textsAt(given, key).filter((one) => one !== 'none');
    flags[key] = others.length === 0 ? undefined : others;
    dropped.add(key);
    if (isContinued) onNote(`${name} none only drops a setting of ${file.name}, not one of ${given.continue}.`);
  }
  const fields = lineOfFlags(flags, true);
  const variables = ['env', 'secrets', 'each'].flatMap((key) => Object.keys(tableAt(fields, key)));
  const added: Record<string, Setting> = {};
  const [used, overridden, unmet]: [string[], string[], string[]] = [[], [], []];
  for (const { option, name, key, parent, setting } of stored) {
    if (isContinued || dropped.has(key) || dropped.has(parent)) {
      overridden.push(name);
    } else if (option === 'env' || option === 'secrets') {
      const notOverridden = settingValues(setting).filter((one) => !variables.includes(variableName(one)));
      for (const one of settingValues(setting))
        (notOverridden.includes(one) ? used : overridden).push(`${name} ${variableName(one)}`);
      if (notOverridden.length > 0)
        [added[key], flags[key]] = [notOverridden, [...notOverridden, ...textsAt(given, key)]];
    } else if (given[key] !== undefined || isReplacedByFlags(option, fields)) {
      overridden.push(name);
    } else if (isUnmet?.(option, setting)) {
      dropped.add(key);
      overridden.push(name);
      unmet.push(...settingAsFlags(name, setting));
    } else {
      const value = option === 'data' ? settingValues(setting).map((entry) => resolveDataEntry(file, entry)) : setting;
      [added[key], flags[key]] = [value, value];
      used.push(...settingAsFlags(name, value));
    }
  }
  if (unmet.length > 0)
    onNote(`the local cluster cannot meet these settings in ${file.name}, so they are skipped: ${unmet.join(', ')}.`);
  return { flags, defaults: { source: file.name, folder: file.folder, flags: added, used, overridden, isContinued } };
}

/** True if the options that the user has given take the place of this setting, or leave it without a meaning. */
function isReplacedByFlags(option: string, fields: Table): boolean {
  if (Object.keys(fields).flatMap(replacedBy).includes(option)) return true;
  // These describe the file's own setup and GPUs.
  if (option === 'setupFiles' && fields.setup !== undefined) return true;
  if (option === 'gpuMemory' && fields.gpus === '0') return true;
  return option === 'image' && fields.active === true;
}

/**
 * Checks an entry of the setting `data`, and returns it as the user would type it in the current folder.
 * @throws UserError
 */
function resolveDataEntry(file: SettingsFile, entry: string): string {
  if (!isLocalPath(entry)) return entry;
  const plain = relative('.', resolve(file.folder, entry)) || '.';
  const path = isLocalPath(plain) ? plain : `./${plain}`;
  checkData(file, path);
  return path;
}
