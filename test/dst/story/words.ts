/** Reads the words of a line of a story, such as `zone=a for=2m silent`. */
import { HOUR_MS, MINUTE_MS, SECOND_MS } from '@synkti/core/units';

const UNITS: Readonly<Record<string, number>> = { h: HOUR_MS, m: MINUTE_MS, s: SECOND_MS, ms: 1 };

/** Reads a duration such as `90s` or `4m30s`. */
export function timeIn(text: string): number {
  if (!/^(\d+(\.\d+)?(h|ms|m|s))+$/.test(text)) throw new Error(`"${text}" is not a time such as 4m30s.`);
  const parts = [...text.matchAll(/([\d.]+)(h|ms|m|s)/g)];
  return Math.round(parts.reduce((sum, [, amount, unit = '']) => sum + Number(amount) * (UNITS[unit] ?? 0), 0));
}

export function timeText(ms: number): string {
  const [minutes, seconds] = [Math.floor(ms / MINUTE_MS), (Math.round(ms) % MINUTE_MS) / SECOND_MS];
  return minutes === 0 ? `${seconds}s` : `${minutes}m${seconds === 0 ? '' : `${seconds}s`}`;
}

export class Words {
  readonly #values: ReadonlyMap<string, string>;
  readonly #read = new Set<string>();

  constructor(words: readonly string[]) {
    this.#values = new Map(words.map((word) => [word.replace(/=.*/, ''), word.replace(/^[^=]*=?/, '')]));
  }

  has(name: string): boolean {
    this.#read.add(name);
    return this.#values.has(name);
  }

  text(name: string): string | undefined {
    return this.has(name) ? this.#values.get(name) : undefined;
  }

  list(name: string): string[] | undefined {
    return this.text(name)?.split(',');
  }

  number(name: string): number | undefined {
    const text = this.text(name);
    if (text === '' || Number.isNaN(Number(text ?? 0))) throw new Error(`${name} must be a number, not "${text}".`);
    return text === undefined ? undefined : Number(text);
  }

  time(name: string): number | undefined {
    const text = this.text(name);
    return text === undefined ? undefined : timeIn(text);
  }

  /** The first choice is the default. */
  choice<const T extends string>(name: string, ...choices: readonly [T, ...T[]]): T {
    const text = this.text(name) || choices[0];
    const found = choices.find((choice) => choice === text);
    if (found === undefined) throw new Error(`${name} must be one of ${choices.join(', ')}, not "${text}".`);
    return found;
  }

  /** A misspelled word would otherwise leave a story without its point. */
  rejectUnread(): void {
    const unread = [...this.#values.keys()].filter((name) => !this.#read.has(name));
    if (unread.length > 0) throw new Error(`Unknown words: ${unread.join(' ')}. Known: ${[...this.#read].join(' ')}.`);
  }
}
