/** Reads where the user's uv gets its packages, by the rules of https://docs.astral.sh/uv/concepts/configuration-files/. */
import { existsSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { isObject } from '@synkti/core/text/json';
import { parse } from 'smol-toml';
import { absolute, textOf } from './pip-settings.ts';

export type UvTable = Readonly<Record<string, unknown>>;

/** Other options, such as `required-version` or `python-preference`, are meant for the user's own uv. */
const PLACES = /^(index|(extra-)?index-url|find-links)$/;
const OTHERS =
  /^(no-index|index-strategy|keyring-provider|allow-insecure-host|native-tls|system-certs|(https?|no)-proxy)$/;

export const isUrl = (place: string): boolean => /^[a-z+]+:/i.test(place);

/**
 * Returns only the settings that say where packages come from.
 * @param locate returns the new URL or path of an index, or undefined to leave that index out
 */
export function indexSettings(table: UvTable, locate: (place: string) => string | undefined): UvTable {
  const located = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.flatMap((one) => located(one) ?? []);
    const url = locate(String(isObject(value) ? value.url : value));
    return url !== undefined && isObject(value) ? { ...value, url } : url;
  };
  return Object.fromEntries(
    Object.entries(table).flatMap(([key, value]) => {
      if (value === undefined) return [];
      if (key === 'pip' && isObject(value)) return [[key, indexSettings(value, locate)]];
      return PLACES.test(key) ? [[key, located(value)]] : OTHERS.test(key) ? [[key, value]] : [];
    }),
  );
}

/** Returns the URL or the path of each index in these settings. */
export function indexPlaces(table: UvTable): string[] {
  const places: string[] = [];
  indexSettings(table, (place) => void places.push(place));
  return places;
}

/** Lists are joined, and otherwise the first value counts. */
function merged(first: unknown, second: unknown): unknown {
  if (Array.isArray(first) && Array.isArray(second)) return [...first, ...second];
  if (!isObject(first) || !isObject(second)) return first ?? second;
  return Object.fromEntries(Object.keys({ ...first, ...second }).map((key) => [key, merged(first[key], second[key])]));
}

export function uvTable(env: NodeJS.ProcessEnv, home: string, onNote?: (text: string) => void): UvTable {
  const read = (path = ''): UvTable => {
    try {
      return indexSettings(parse(textOf(path)), (place) => absolute(place, home, dirname(path)));
    } catch {
      // The parser's message quotes the line, which can have a password.
      onNote?.(`${path} is not valid TOML, so tasks do not get its package indexes.`);
      return {};
    }
  };
  if (env.UV_CONFIG_FILE) return read(env.UV_CONFIG_FILE);
  if (/^(1|true|yes|on)$/i.test(env.UV_NO_CONFIG ?? '')) return {};
  const fileIn = (folder: string): string => join(folder, 'uv', 'uv.toml');
  const system = [...(env.XDG_CONFIG_DIRS || '/etc/xdg').split(delimiter), '/etc']
    .map(fileIn)
    .find((one) => existsSync(one));
  return merged(read(fileIn(env.XDG_CONFIG_HOME || join(home, '.config'))), read(system)) as UvTable;
}

interface UvIndexes {
  /** The index that replaces PyPI, or null. */
  readonly defaultIndex: string | null;
  /** True if there is a further index from which any package can come. */
  readonly hasExtras: boolean;
  readonly hasStrategy: boolean;
}

export function uvIndexes(table: UvTable, env: NodeJS.ProcessEnv): UvIndexes {
  const all = merged(table.pip, table) as UvTable;
  const indexes = [all.index]
    .flat()
    .filter(isObject)
    .filter(({ explicit }) => explicit !== true);
  const first = env.UV_DEFAULT_INDEX ?? env.UV_INDEX_URL ?? indexes.find((one) => one.default)?.url ?? all['index-url'];
  return {
    defaultIndex: typeof first === 'string' ? first.replace(/^[\w.-]+=/, '') : null,
    hasExtras:
      Boolean(env.UV_INDEX ?? env.UV_EXTRA_INDEX_URL ?? all['extra-index-url']) || indexes.some((one) => !one.default),
    hasStrategy: Boolean(env.UV_INDEX_STRATEGY ?? all['index-strategy']),
  };
}
