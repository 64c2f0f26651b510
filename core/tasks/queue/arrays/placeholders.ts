/** In a sweep of `synkti run` over `LR`, an argument `{LR}` or `key={LR}` gets the value. Other braces are the program's. */

/** A key has no spaces or quotes, so that no value becomes part of a script, as in `sh -c "echo x={LR}"`. */
const PLACEHOLDER = /^((?:[\w.:/@+~[\]-]+=)*)\{(\w+)\}$/;

export interface Placeholder {
  /** The text before the value. */
  readonly key: string;
  readonly name: string;
}

export function placeholderIn(word: string, names: readonly string[]): Placeholder | null {
  const [, key = '', name = ''] = PLACEHOLDER.exec(word) ?? [];
  return names.includes(name) ? { key, name } : null;
}

export const withValues = (
  words: readonly string[],
  names: readonly string[],
  values: Readonly<Record<string, unknown>>,
): string[] =>
  words.map((word) => {
    const found = placeholderIn(word, names);
    return found === null ? word : `${found.key}${values[found.name]}`;
  });
