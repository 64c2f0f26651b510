/** Values of the request context, by lowercase key, because IAM's keys are case-insensitive. */
export type Values = ReadonlyMap<string, readonly string[]>;

export function valuesOf(context: Readonly<Record<string, string | readonly string[]>>): Values {
  const values = new Map<string, readonly string[]>();
  for (const [key, value] of Object.entries(context)) {
    values.set(key.toLowerCase(), typeof value === 'string' ? [value] : value);
  }
  return values;
}

interface PatternOptions {
  /** `*` and `?` are wildcards. */
  readonly wildcards: boolean;
  /** A wildcard matches only within its part of an ARN. The sixth part is the rest. */
  readonly arn: boolean;
  readonly ignoreCase: boolean;
  /** Null when the policy version does not support variables. */
  readonly variables: Values | null;
  /** Match of a variable without a value. With the default `nothing`, the whole pattern does not match. */
  readonly unresolved?: 'nothing' | 'anything';
}

/** Split a pattern into its wildcards, its variables, and the text between them. */
const WILDCARDS = /[*?]|[^*?]+/g;
const WILDCARDS_AND_VARIABLES = /\$\{[^}]*\}?|[*?$]|[^*?$]+/g;

/**
 * Compiles a policy's pattern to an expression that matches whole strings. Null when a variable has no value, so that
 * the pattern matches nothing. Values of variables are matched literally.
 *
 * @see https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_variables.html
 */
export function compile(pattern: string, options: PatternOptions): RegExp | null {
  let source = '';
  let colons = 0;
  const literal = (text: string): void => {
    source += text.replaceAll(/[\\^$.*+?()[\]{}|/-]/g, '\\$&');
    colons += text.split(':').length - 1;
  };
  for (const [part] of pattern.matchAll(options.variables === null ? WILDCARDS : WILDCARDS_AND_VARIABLES)) {
    if (options.variables !== null && part.startsWith('${')) {
      if (!part.endsWith('}')) return null;
      const value = variable(part.slice(2, -1), options.variables);
      if (value !== null) literal(value);
      else if (options.unresolved === 'anything') source += '.*';
      else return null;
    } else if (options.wildcards && (part === '*' || part === '?')) {
      const one = options.arn && colons < 5 ? '[^:]' : '.';
      source += part === '*' ? `${one}*` : one;
    } else literal(part);
  }
  return new RegExp(`^${source}$`, options.ignoreCase ? 'is' : 's');
}

/**
 * Resolves `key`, `key, 'default'`, or an escaped `*`, `?`, or `$`. A key with several values is invalid in a string.
 */
function variable(text: string, values: Values): string | null {
  if (text === '*' || text === '?' || text === '$') return text;
  const match = /^\s*([^,\s]+)\s*(?:,\s*'(.*)'\s*)?$/.exec(text);
  const found = values.get((match?.[1] ?? '').toLowerCase());
  return found?.length === 1 ? (found[0] ?? null) : (match?.[2] ?? null);
}
