/** Fills in what neither the flags nor the continued task have set, from the project's settings. */
import { relative, resolve } from 'node:path';
import { isLocalPath } from '../../../../core/tasks/queue/data/data-urls.js';
import { shellWord } from '../../../../core/text/split-command.js';
import { ALL_OPTIONS, flagKey, flagName, lineOfFlags, type TaskFlags } from '../../tasks/task-flags.js';
import { type Table, tableAt, textsAt, valueAt } from '../own-package.js';
import { replacedBy, without } from '../settings.js';
import { checkData } from './data.js';
import { findSettings, type SettingsFile } from './file.js';
import type { Setting } from './keys.js';

export interface Defaults {
  /** The path of the file. */
  readonly source: string;
  /** The settings that take effect. */
  readonly flags: TaskFlags;
  /** The same as text. A variable has only its name, because its value can be a secret. */
  readonly used: readonly string[];
  /** The flags whose settings have lost against the command line or the continued task. */
  readonly overridden: readonly string[];
}

/** Each flag, with its option and the place of its value in the fields of a task. */
const PLACES = ALL_OPTIONS.flatMap(([option, { flag, parts }]) => {
  if (flag === undefined) return [];
  if (parts === undefined) return { option, flag, place: option };
  return Object.entries({ folder: flag, ...parts }).map(([part, one]) => ({
    option,
    flag: one,
    place: `${option}.${part}`,
  }));
});

const nameOf = (variable: string): string => variable.replace(/=.*/s, '');
const textsOf = (setting: Setting): string[] => [setting].flat().map(String);

/** Returns null if the project has no settings. @param fields what has precedence. @throws UserError */
export function readDefaults(fields: Table, onNote: (text: string) => void): Defaults | null {
  const current = String(fields.workdir ?? '.');
  const file = findSettings(current, String(fields.project ?? current), onNote);
  if (file === null) return null;
  const variables = ['env', 'secrets', 'each'].flatMap((key) => Object.keys(tableAt(fields, key)));
  const flags: Record<string, Setting> = {};
  const [used, overridden]: [string[], string[]] = [[], []];
  for (const { option, flag, place } of PLACES) {
    const name = flagName(flag);
    const setting = file.settings.get(name.slice(2));
    if (setting === undefined) continue;
    if (option === 'env' || option === 'secrets') {
      const free = textsOf(setting).filter((one) => !variables.includes(nameOf(one)));
      for (const one of textsOf(setting)) (free.includes(one) ? used : overridden).push(`${name} ${nameOf(one)}`);
      if (free.length > 0) flags[flagKey(flag)] = free;
    } else if (valueAt(fields, place) !== undefined || isExcluded(option, fields)) {
      overridden.push(name);
    } else {
      const value = option === 'data' ? textsOf(setting).map((entry) => dataOf(file, entry)) : setting;
      flags[flagKey(flag)] = value;
      used.push(...(value === true ? [name] : textsOf(value).map((one) => `${name} ${shellWord(one)}`)));
    }
  }
  return { source: file.name, flags, used, overridden };
}

function isExcluded(option: string, fields: Table): boolean {
  if (Object.keys(fields).flatMap(replacedBy).includes(option)) return true;
  // These describe the file's own setup and GPUs.
  if (option === 'setupFiles' && fields.setup !== undefined) return true;
  if (option === 'gpuMemory' && fields.gpus === '0') return true;
  if (option === 'image' && fields.active === true) return true;
  return fields.continue !== undefined && replacedBy(option).some((other) => fields[other] !== undefined);
}

/** Returns the entry as the user would type it in the current folder. @throws UserError */
function dataOf(file: SettingsFile, entry: string): string {
  if (!isLocalPath(entry)) return entry;
  const plain = relative('.', resolve(file.folder, entry)) || '.';
  const path = isLocalPath(plain) ? plain : `./${plain}`;
  checkData(file, path);
  return path;
}

export function withDefaultFields(fields: Table, defaults: Defaults | null): Table {
  const added = lineOfFlags(defaults?.flags ?? {}, true);
  // Only variables and the parts of a checkpoint can come from both sides.
  const shared = Object.keys(added).filter((key) => fields[key] !== undefined);
  const merged = shared.map((key) => [key, { ...tableAt(added, key), ...without(tableAt(fields, key), []) }]);
  return { ...added, ...fields, ...Object.fromEntries(merged) };
}

export function withDefaultFlags(flags: TaskFlags, defaults: Defaults | null): TaskFlags {
  const added = Object.entries(defaults?.flags ?? {}).map(([key, value]) => [
    key,
    Array.isArray(value) ? [...value, ...textsAt(flags, key)] : value,
  ]);
  return { ...flags, ...Object.fromEntries(added) };
}
