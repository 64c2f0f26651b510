/** Recovers what `JSON.parse` loses of a task in a file: how its numbers are spelled, and which keys it repeats. */
import { several, show } from '../../text/format.js';
import { isObject } from '../../text/json.js';

type Note = (text: string) => void;

/** Matches the strings, numbers, braces, and colons of valid JSON. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*|[{}:]/g;

/** @param value the result of parsing `json` */
export function withSpellings(value: unknown, json: string, note: Note = () => {}): unknown {
  noteRepeatedKeys(json, note);
  if (!isObject(value) || !isObject(value.each)) return value;
  const quoted = json.replace(TOKENS, (token) => (/^[-\d]/.test(token) ? `"${token}"` : token));
  const spelled = (JSON.parse(quoted) as { each: Record<string, readonly string[]> }).each;
  const each = Object.entries(value.each).map(([name, values]) => [
    name,
    Array.isArray(values) ? readNumbers(name, values, spelled[name] ?? [], note) : values,
  ]);
  return { ...value, each: Object.fromEntries(each) };
}

/**
 * A variable is text. `3.10` keeps its zero, which changes no number, but makes it another version. Other numbers get
 * their shortest form, because a program that reads an integer would fail at `10.0` or `1e3`.
 */
function readNumbers(name: string, values: readonly unknown[], spellings: readonly string[], note: Note): unknown[] {
  const read = values.map((value, at) =>
    typeof value === 'number' && !Number.isInteger(value) && /\.\d*0$/.test(spellings[at] ?? '')
      ? spellings[at]
      : value,
  );
  const readings = values.flatMap((value, at) =>
    typeof value === 'number' && String(value) !== spellings[at]
      ? `${spellings[at]?.slice(0, 40)} as ${show(String(read[at]))}`
      : [],
  );
  if (readings.length > 0)
    note(
      `the sweep's variable ${name} gets the number ${several(readings)}. To choose the spelling, put numbers in quotes.`,
    );
  return read;
}

function noteRepeatedKeys(json: string, note: Note): void {
  const open: Set<string>[] = [];
  let previous = '';
  for (const [token] of json.matchAll(TOKENS)) {
    if (token === '{') open.push(new Set());
    else if (token === '}') open.pop();
    else if (token === ':') {
      if (open.at(-1)?.has(previous))
        note(`a task has the key ${show(JSON.parse(previous))} twice, and only the last one counts.`);
      open.at(-1)?.add(previous);
    }
    previous = token;
  }
}
