import { UserError } from './user-error.ts';

/** Parses values from the command line. Error messages name the option. */
const UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  min: 60_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};
/** A flag that allows longer times requires a unit, because `--older-than 30` could mean days. */
const LONGEST_IN_SECONDS_MS = 2 * 86_400_000;

/** Parses `20s`, `1500ms`, `2m`, `1h30m`, `2d`, or `20` for seconds. Returns milliseconds. @throws UserError */
export function readDuration(text: string, option: string, lowMs: number, highMs: number): number {
  const ms = highMs > LONGEST_IN_SECONDS_MS && Number(text) > 0 ? null : durationMs(text);
  if (ms === null)
    throw new UserError(`${option} must be a duration such as 20s, 1500ms, 2m, or 1h30m, not "${text}".`);
  if (ms < lowMs || ms > highMs) {
    throw new UserError(`${option} must be from ${showDuration(lowMs)} to ${showDuration(highMs)}, not "${text}".`);
  }
  return ms;
}

/** A number without a unit means seconds. Returns null when the text is not a duration. */
export function durationMs(text: string): number | null {
  if (/^\d{1,9}(\.\d{1,6})?$/.test(text)) return Math.round(Number(text) * 1_000);
  if (!/^(\d{1,9}(\.\d{1,6})? ?(ms|s|min|m|h|d) ?){1,5}$/.test(text)) return null;
  let ms = 0;
  for (const [, number, unit] of text.matchAll(/(\d+(?:\.\d+)?) ?(ms|s|min|m|h|d)/g)) {
    ms += Number(number) * (UNITS_MS[unit ?? ''] ?? 0);
  }
  return Math.round(ms);
}

/** The shortest exact form: `90s`, `1500ms`, `2h`. */
export function showDuration(ms: number): string {
  for (const unit of ['d', 'h', 'm', 's'] as const) {
    const size = UNITS_MS[unit] ?? 1;
    if (ms >= size && ms % size === 0) return `${ms / size}${unit}`;
  }
  return `${ms}ms`;
}

/** Parses an `--env` option: `NAME=VALUE`, or `NAME` for the value in the user's shell (null). @throws UserError */
export function readVariable(text: string): readonly [name: string, value: string | null] {
  const [, name, value = null] = /^([A-Za-z_]\w*)(?:=([\s\S]*))?$/.exec(text) ?? [];
  if (name === undefined)
    throw new UserError(
      `Invalid --env "${text.replace(/(?<=^\w{0,60}\b\W|^.{60}).+/s, '...')}". Use NAME or NAME=VALUE.`,
    );
  return [name, value];
}

/** Parses an integer. @throws UserError */
export function readWhole(text: string, option: string, low: number, high: number): number {
  const value = /^-?\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
  if (value >= low && value <= high) return value;
  throw new UserError(`${option} must be a whole number from ${low} to ${high}, not "${text}".`);
}

/** Parses a number, with or without a fraction. @throws UserError */
export function readNumber(text: string, option: string, low: number, high: number): number {
  const value = /^-?\d{1,12}(\.\d{1,9})?$/.test(text) ? Number(text) : Number.NaN;
  if (value >= low && value <= high) return value;
  throw new UserError(`${option} must be a number from ${low} to ${high}, not "${text}".`);
}

/** Parses `10%` or `0.1` as a share from 0 to `high`. @throws UserError */
export function readShare(text: string, option: string, high = 1): number {
  const match = /^(\d{1,3}(?:\.\d{1,6})?)(%?)$/.exec(text);
  const value = match === null ? Number.NaN : Number(match[1]) / (match[2] === '%' ? 100 : 1);
  if (value >= 0 && value <= high) return value;
  throw new UserError(`${option} must be a share from 0% to ${high * 100}%, such as 5%, not "${text}".`);
}
