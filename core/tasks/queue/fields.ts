/** The limits and field readers that the stored formats (task.ts) and user input (submission.ts) have in common. */

import { failure, type Result } from '../../result.ts';
import { type Field, Problem, read } from '../../spec/field.ts';
import { VARIABLE } from '../../spec/secrets.ts';
import { type WallMs, wallMs } from '../../time.ts';
import { DAY_MS, HOUR_MS, MIB } from '../../units.ts';

export const TASK_ID = /^[a-z0-9][a-z0-9-]{0,62}$/;
/** Matches `<id>.<run>`. */
export const TASK_KEY = /^[a-z0-9][a-z0-9-]{0,62}\.[1-9][0-9]{0,5}$/;
/** Matches an S3 URL, or `task:<id>` for the output of a task or an array. */
export const DATA_URL =
  /^(s3:\/\/[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](\/[\x21-\x7e]{0,1000})?|task:[a-z0-9][a-z0-9-]{0,62})$/;
export const HOOK_URL = /^http:\/\/(127\.0\.0\.1|localhost):[1-9][0-9]{0,4}(\/[\x21-\x7e]{0,1000})?$/;
export const IMAGE = /^[\x21-\x7e]{1,500}$/;

// These patterns match keys in the bucket. keys.ts describes the layout.
export const ARRAY_KEY = /^(tasks\/open\/[0-9]-[0-9a-z]{9}-[a-z0-9-]{1,63}\.[0-9]{1,6})\+([0-9]{1,5})-([0-9]{1,5})$/;
export const GATE_KEY = /^tasks\/blocked\/([a-z0-9-]{1,63})\.([0-9]{1,6})\.[0-9a-z]{9}((?:\.[a-z0-9-]{1,63}){0,400})$/;
export const MANIFEST_KEY =
  /^tasks\/checkpoints\/[a-z0-9][a-z0-9-]{0,62}\.[1-9][0-9]{0,5}\/([1-9][0-9]{0,9})\/([1-9][0-9]{0,9})\.json$/;
export const CONTENT_KEY =
  /^tasks\/checkpoints\/[a-z0-9][a-z0-9-]{0,62}\.[1-9][0-9]{0,5}\/[1-9][0-9]{0,9}\/files\/[1-9][0-9]{0,9}-([0-9a-f]{64})$/;
export const PACK_KEY =
  /^tasks\/checkpoints\/[a-z0-9][a-z0-9-]{0,62}\.[1-9][0-9]{0,5}\/[1-9][0-9]{0,9}\/packs\/[1-9][0-9]{0,9}-[0-9a-f]{16}$/;

/** Limits for user input and for objects in the bucket. */
export const BOUNDS = {
  run: 999_999,
  memoryMiB: 100_000_000,
  retries: 100,
  priority: 9,
  arguments: 1_000,
  argumentLength: 32_768,
  variables: 200,
  data: 20,
  after: 1_000,
  /** Each running member of a throttled array has an open object of its own, which all nodes read. */
  maxRunning: 1_000,
  setupFiles: 100,
  links: 100,
  cpus: 4_096,
  gpus: 64,
  arrayIndex: 99_999,
  /** The total size of the files in a working folder. */
  workdirBytes: 200 * MIB,
  durationMs: 366 * DAY_MS,
  timeoutMs: HOUR_MS,
  fencingToken: 1_000_000_000,
} as const;

/** The latest valid time, which is the end of the year 2199. */
const LATEST_MS = 7_258_118_400_000;

/** Nodes write unknown fields back, and `JSON.stringify` overflows the stack for a value with thousands of levels. */
const MAX_DEPTH = 32;

/** Like `read`, but rejects text that is too long or too deeply nested before parsing it. */
export function readBounded<T>(name: string, text: string, maxLength: number, reader: (field: Field) => T): Result<T> {
  if (text.length > maxLength)
    return failure(`The ${name} has ${text.length} characters. The maximum is ${maxLength}.`);
  if (nestingDepth(text) > MAX_DEPTH) return failure(`The ${name} has more than ${MAX_DEPTH} levels.`);
  return read(name, text, reader);
}

/** Measures how deeply JSON text nests its objects and arrays, without parsing it. */
export function nestingDepth(json: string): number {
  let depth = 0;
  let maxDepth = 0;
  for (let i = 0; i < json.length; i++) {
    const char = json[i];
    if (char === '"') i = endOfString(json, i);
    else if (char === '[' || char === '{') maxDepth = Math.max(maxDepth, ++depth);
    else if (char === ']' || char === '}') depth--;
  }
  return maxDepth;
}

/** Returns the position of the closing quote. A search is much faster than a loop, and a manifest has megabytes of strings. */
function endOfString(json: string, start: number): number {
  for (let end = json.indexOf('"', start + 1); end >= 0; end = json.indexOf('"', end + 1)) {
    let backslashes = 0;
    while (json[end - 1 - backslashes] === '\\') backslashes++;
    if (backslashes % 2 === 0) return end;
  }
  return json.length;
}

/** Checks a relative path that must stay inside its folder. Returns what is wrong with it, or null if it is valid. */
export function pathProblem(path: string): string | null {
  if (path === '') return 'is empty';
  if (path.length > 1_024) return 'is longer than 1,024 characters';
  if (/[\p{Cc}\\]/u.test(path)) return 'has a control character or a backslash';
  if (path.startsWith('/')) return "is absolute, but must be inside the task's working folder";
  const segments = path.split('/');
  if (segments.includes('..')) return "leaves the task's working folder";
  if (segments.includes('') || segments.includes('.')) return 'has an empty segment or a segment "."';
  return null;
}

/** Reads a relative path that stays inside its folder. */
export function innerPath(field: Field): string {
  const path = field.text(/^[\s\S]{0,2000}$/, 'a relative path');
  const problem = pathProblem(path);
  if (problem !== null) throw new Problem(`${field.name} ${problem}.`);
  return path;
}

export const taskId = (field: Field): string =>
  field.text(TASK_ID, 'at most 63 lowercase letters, digits, and hyphens, with a letter or digit first');

/** Returns the ID in a `data` entry that names the output of a task or an array, or null for an S3 URL. */
export const producerOf = (url: string): string | null => (url.startsWith('task:') ? url.slice('task:'.length) : null);

export const wallTime = (field: Field): WallMs => wallMs(field.integer(0, LATEST_MS));

export const duration = (field: Field): number => field.integer(0, BOUNDS.durationMs);

/** Reads a command-line argument, or the value of an environment variable. */
export const argument = (field: Field): string =>
  field.text(/^[^\0]{0,32768}$/, 'text without NUL, at most 32,768 characters');

/** Reads environment variables. */
export function variables(field: Field): Readonly<Record<string, string>> {
  const map = field.textMap();
  const names = Object.keys(map);
  if (names.length > BOUNDS.variables) throw new Problem(`${field.name} has more than ${BOUNDS.variables} variables.`);
  for (const name of names) {
    if (!VARIABLE.test(name)) {
      throw new Problem(`${field.name}: ${JSON.stringify(name.slice(0, 60))} is not a valid variable name.`);
    }
    argument(field.at(name));
  }
  return map;
}

export const fencingToken = (field: Field): number => field.integer(1, BOUNDS.fencingToken);
export const bytes = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);
export const sha256 = (field: Field): string => field.text(/^[0-9a-f]{64}$/, 'a SHA-256 digest in hexadecimal');

export const fileMode = (field: Field): number => field.integer(0, 0o777);
