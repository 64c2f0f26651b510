/** Reads values from tables whose shape is not known, such as a parsed TOML, YAML, or JSON file of the user. */

import { UserError } from '@synkti/core/text/user-error';
import { parse, TomlError } from 'smol-toml';

export type Table = Readonly<Record<string, unknown>>;

/** Returns the value at a path of keys, such as `tool.uv.sources`. */
export const valueAt = (value: unknown, path: string): unknown =>
  path.split('.').reduce((inner, key) => (inner as Table | undefined)?.[key], value);
/**
 * Returns the value at a path of keys as a list. A single value becomes a list of one, and a missing one an empty list.
 */
export const listAt = (value: unknown, path: string): unknown[] => [valueAt(value, path) ?? []].flat();
/** Returns the value at a path of keys as a list, without the items that are not strings. */
export const textsAt = (value: unknown, path: string): string[] =>
  listAt(value, path).filter((one) => typeof one === 'string');
/** Returns a shallow copy of the table at a path of keys, or an empty table if it is missing. */
export const tableAt = (value: unknown, path: string): Table => ({ ...(valueAt(value, path) as Table) });

/** Parses the text of a TOML file. @param name how an error names the file. @throws UserError */
export function parseToml(text: string, name: string): Table {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    // The rest of the message quotes whole lines, which can have a credential.
    const [problem] = error.message.split('\n');
    throw new UserError(`Cannot read ${name} at line ${error.line}, column ${error.column}: ${problem}`);
  }
}
