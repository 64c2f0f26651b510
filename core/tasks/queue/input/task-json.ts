/** Recovers what `JSON.parse` loses of a task in a file: how its numbers are spelled, and which keys it repeats. */
import { several, show } from '../../../text/format.ts';
import { isObject } from '../../../text/json.ts';

type Note = (text: string) => void;

/** Matches the strings, numbers, braces, and colons of valid JSON. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*|[{}:]/g;

/** @param value the result of parsing `json` */
export function withSpellings(value: unknown, json: string, note: Note = () => {}): unknown {
  noteRepeatedKeys(json, note);
  if (!isObject(value)) return value;
  const { each, env } = value;
  const hasNumbers = isObject(env) && Object.values(env).some((one) => typeof one === 'number');
  if (!isObject(each) && !hasNumbers) return value;
  const quoted = json.replace(TOKENS, (token) => (/^[-\d]/.test(token) ? `"${token}"` : token));
  const spelled = JSON.parse(quoted) as { each: Record<string, readonly string[]>; env: Record<string, string> };
  const ofSweep = ([name, values]: [string, unknown]): [string, unknown] => [
    name,
    Array.isArray(values)
      ? readNumbers(`the sweep's variable ${name}`, values, spelled.each[name] ?? [], note)
      : values,
  ];
  const ofEnv = ([name, one]: [string, unknown]): [string, unknown] => [
    name,
    readNumbers(`the variable ${name}`, [one], [spelled.env[name] ?? ''], note)[0],
  ];
  return {
    ...value,
    ...(isObject(each) && { each: Object.fromEntries(Object.entries(each).map(ofSweep)) }),
    ...(hasNumbers && { env: Object.fromEntries(Object.entries(env).map(ofEnv)) }),
  };
}

/**
 * A variable is text. `3.10` keeps its zero, which changes no number, but makes it another version. Other numbers get
 * their shortest form, because a program that reads an integer would fail at `10.0` or `1e3`.
 */
function readNumbers(what: string, values: readonly unknown[], spellings: readonly string[], note: Note): unknown[] {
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
    note(`${what} gets the number ${several(readings)}. To choose the spelling, put numbers in quotes.`);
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
