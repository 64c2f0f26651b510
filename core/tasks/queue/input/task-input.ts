/** Validates the values that users can write in a task. task-options.ts has the table of the keys. */

import { Field, optional, Problem, type ReadBy, type Readers } from '../../../spec/field.ts';
import { parseSecret, SECRET_FORM, VARIABLE } from '../../../spec/secrets.ts';
import { show } from '../../../text/format.ts';
import { isObject } from '../../../text/json.ts';
import { FOREIGN_NAMES, nearest } from '../../../text/nearest.ts';
import { splitCommand, withVariables } from '../../../text/split-command.ts';
import type { WallMs } from '../../../time.ts';
import { MINUTE_MS, SECOND_MS } from '../../../units.ts';
import { isLocalPath } from '../data/data-urls.ts';
import { BOUNDS, DATA_URL, HOOK_URL, pathProblem, taskId } from '../fields.ts';
import { type CheckpointSpec, DEFAULT_STOP_TIMEOUT_MS, type TaskDeadline } from '../task.ts';
import { readDuration, readMiB, readPointInTime, sizeNote } from './units.ts';

/** The defaults for keys that a task leaves out. */
export const TASK_DEFAULTS = {
  memoryMiB: 512,
  retries: 2,
  priority: 5,
  stopTimeoutMs: DEFAULT_STOP_TIMEOUT_MS,
  checkpointIntervalMs: 10 * MINUTE_MS,
  suspendIntervalMs: 30 * MINUTE_MS,
  deadlinePolicy: 'uniform-progress',
} as const;

export interface InputContext {
  /** The time of the submission, from which a relative deadline counts. */
  readonly wallMs: WallMs;
  /** Returns the value of a variable in the user's environment. */
  variable(name: string): string | undefined;
  /** Receives a sentence about a value that is valid, but may not mean what the user expects. */
  note?(text: string): void;
}

export function readCommand(field: Field): readonly string[] {
  if (typeof field.json === 'string') {
    throw new Problem(
      `${field.name} must be a list such as ["python", "train.py"]. For a shell, use ["sh", "-c", "..."].`,
    );
  }
  const command = readArguments(field);
  if (command.length === 0 || command[0] === '') throw new Problem(`${field.name} has no program.`);
  return command;
}

export const readArguments = (field: Field): readonly string[] =>
  readList(field, BOUNDS.arguments, `a list of at most ${BOUNDS.arguments} strings`).map(readText);

/** A variable is text, but users may write a number. */
export function readVariableValue(value: Field): string {
  const { name, json } = value;
  if (typeof json !== 'number') return readText(value);
  // JSON has already rounded a larger integer, such as a seed of 64 bits.
  if (Math.abs(json) <= Number.MAX_SAFE_INTEGER) return readText(new Field(name, String(json)));
  throw new Problem(`${name} is too large for a number. Put it in quotes.`);
}

/** A variable whose value is null takes its value from the user's environment. */
export function readEnvironment(field: Field, ctx: InputContext): Readonly<Record<string, string>> {
  return Object.fromEntries(
    readVariableNames(field).map((name) => {
      const given = field.at(name);
      const value = given.json === null ? ctx.variable(name) : given.json;
      if (given.json === null && value === undefined) {
        throw new Problem(`${field.name}: the variable ${name} is not set here. Set it, or specify its value.`);
      }
      return [name, readVariableValue(new Field(given.name, value))];
    }),
  );
}

/** Maps each variable to an ARN, or to its own name for the cluster's secret. Users can write null for that name. */
export const readSecrets = (field: Field): Readonly<Record<string, string>> =>
  Object.fromEntries(
    readVariableNames(field).map((name) => {
      const { json } = field.at(name);
      // Any other name is refused, because many tokens look like names, and would be stored in the bucket.
      if (json === null || json === name) return [name, name];
      if (typeof json === 'string' && parseSecret(json) !== null) return [name, json];
      // The user may have pasted the secret itself, so the message does not repeat the value.
      throw new Problem(
        `${field.name}.${name} must be ${SECRET_FORM}. To pass a value, use --secret ${name} (or null in a task file) after storing it:\n  synkti secrets set ${name}`,
      );
    }),
  );

export function readVariableNames(field: Field): readonly string[] {
  const names = field.absent ? [] : field.keys;
  if (names.length > BOUNDS.variables) throw new Problem(`${field.name} has more than ${BOUNDS.variables} variables.`);
  for (const name of names) {
    if (!VARIABLE.test(name)) throw new Problem(`${field.name}: ${show(name)} is not a valid variable name.`);
    if (name.startsWith('SYNKTI_')) {
      throw new Problem(`${field.name}: the agent sets ${show(name)}. Use another name.`);
    }
  }
  return names;
}

const DEADLINE = {
  at: (field) => field,
  policy: optional((field) => field.oneOf('uniform-progress', 'adaptive')),
} satisfies Readers;

/** Accepts a time, or an object with a time and a policy. */
export function readDeadline(field: Field, nowMs: WallMs): TaskDeadline {
  const { at, policy } = typeof field.json === 'object' ? readStrictly(field, DEADLINE) : { at: field };
  const atMs = readPointInTime(at, nowMs);
  if (atMs <= nowMs) throw new Problem(`${at.name} ${show(at.json)} is in the past.`);
  return { atMs, policy: policy ?? TASK_DEFAULTS.deadlinePolicy };
}

/** Returns null for "none". */
export function readInterval(field: Field, defaultMs: number): number | null {
  if (field.json === 'none') return null;
  const ms = field.absent ? defaultMs : readDuration(field);
  if (ms < SECOND_MS) throw new Problem(`${field.name} must be at least one second, or "none".`);
  return ms;
}

const CHECKPOINT = {
  folder: readFolder,
  interval: (field) => readInterval(field, TASK_DEFAULTS.checkpointIntervalMs),
  notify: (field): CheckpointSpec['notify'] => {
    if (field.absent || field.json === 'signal') return { by: 'signal' };
    if (field.json === 'none') return { by: 'none' };
    const expected = '"signal", "none", or a URL of the task such as "http://localhost:8080/save"';
    return { by: 'http', url: field.text(HOOK_URL, expected) };
  },
  pause: (field) => field.boolean(false),
  resumeFrom: optional(readPattern),
  resumeArgs: optional(readResumeArguments),
} satisfies Readers;

/** Accepts a folder, or an object with a folder and more settings. */
export function readCheckpoint(field: Field): CheckpointSpec {
  const settings = typeof field.json === 'object' ? field : new Field(field.name, { folder: field.json });
  const withFolder = new Field(field.name, withImpliedFolder(settings.json));
  const {
    folder,
    interval,
    notify,
    pause,
    resumeFrom: pattern,
    resumeArgs: args,
  } = readStrictly(withFolder, CHECKPOINT);
  const checkpoint = { folder, intervalMs: interval, notify, ...(pause && { pause }) };
  if (pattern === undefined && args === undefined) return checkpoint;
  if (pattern === undefined || args === undefined) {
    throw new Problem(
      `--resume-from and --resume-args need each other, as in: --resume-from 'ckpt/*.pt' --resume-args '--resume {}'`,
    );
  }
  if (folder !== '.') throw new Problem('--resume-from saves the whole working folder. Leave out --checkpoint.');
  return { ...checkpoint, resume: { pattern, args } };
}

/** Returns the settings of a checkpoint with the folder `.`, if they have none and the program resumes by arguments. */
export function withImpliedFolder(settings: unknown): unknown {
  const resumes = isObject(settings) && (settings.resumeFrom ?? settings.resumeArgs) !== undefined;
  return resumes ? { ...settings, folder: settings.folder ?? '.' } : settings;
}

function readPattern(field: Field): string {
  const pattern = readSubfolder(field);
  if (/[{}]/.test(pattern)) throw new Problem(`${field.name} has braces. Use * for the part of the name that varies.`);
  return pattern;
}

/** Accepts a list, or a text that is split as a shell would. */
function readResumeArguments(field: Field): readonly string[] {
  const words = typeof field.json === 'string' ? splitCommand(readText(field), '--resume-args') : readArguments(field);
  if (words.length === 0) throw field.wrong('at least one argument');
  if (withVariables(words) !== words) throw new Problem(`${field.name} has a variable. Write its value instead.`);
  return words;
}

/** Like `readSubfolder`, but also accepts the working folder itself, and returns `.` for it. */
function readFolder(field: Field): string {
  return field.json === '.' || field.json === './' ? '.' : readSubfolder(field);
}

/** Endings that suggest that the user meant a file. Folders can have dots too, so not every ending counts. */
const FILE_ENDING =
  /\.(pt|pth|ckpt|safetensors|onnx|gguf|h5|hdf5|keras|pkl|pickle|joblib|npy|npz|bin|csv|tsv|json|jsonl|txt|log|parquet|db|sqlite|png|jpg|svg|pdf|html|ipynb|rds|bam|vcf|mp4|tar|gz|zip)$/i;

export function readOutput(field: Field, ctx: InputContext): string {
  const folder = readFolder(field);
  if (FILE_ENDING.test(folder) && !String(field.json).endsWith('/')) {
    ctx.note?.(
      `the output ${show(folder)} is a folder, which exists when the task starts. To keep a file with this name, use the output "." instead.`,
    );
  }
  return folder;
}

/** Reads a folder inside the task's working folder, and removes a leading `./` and a trailing `/`. */
function readSubfolder(field: Field): string {
  const folder = field.text(/^/, "a folder in the task's working folder");
  if (/^s3:\/\//i.test(folder)) {
    throw new Problem(
      `${field.name} must be a directory of the task, but ${show(folder)} is an S3 URL. To save results in your own bucket, give the cluster access with --write-bucket, and let the task upload them. See "Upload a program's results to S3" in docs/s3-to-s3.md.`,
    );
  }
  const trimmed = folder.replace(/^(\.\/)+/, '').replace(/\/+$/, '');
  const problem = pathProblem(trimmed);
  if (problem !== null) throw new Problem(`${field.name} ${show(folder)} ${problem}.`);
  return trimmed;
}

/** A flag cannot give an empty list, so the word "none" stands for it. */
export function readSetupFiles(field: Field): readonly string[] {
  const paths = readList(field, BOUNDS.setupFiles, `at most ${BOUNDS.setupFiles} paths in the working folder`);
  if (paths.length === 1 && paths[0]?.json === 'none') return [];
  return [...new Set(paths.map(readSubfolder))].sort();
}

/** Accepts one entry or a list. An entry is an S3 URL, `task:ID`, or a path. */
export function readDataUrls(field: Field): readonly string[] {
  const urls =
    typeof field.json === 'string'
      ? [field]
      : readList(field, BOUNDS.data, `at most ${BOUNDS.data} folders or S3 URLs`);
  return urls.map((url) =>
    typeof url.json === 'string' && isLocalPath(url.json)
      ? url.json
      : url.text(DATA_URL, 'a folder such as "./data", an S3 URL such as "s3://bucket/prefix", or "task:ID"'),
  );
}

/** Accepts one text or a list, and IDs that are separated by commas. An empty list is the same as none. */
export function readAfter(field: Field): readonly string[] | undefined {
  const most = `at most ${BOUNDS.after} IDs`;
  const texts = typeof field.json === 'string' ? [field] : readList(field, BOUNDS.after, most);
  const ids = texts.flatMap(({ name, json }) =>
    (typeof json === 'string' ? json.split(/, ?/) : [json]).map((id) => taskId(new Field(name, id))),
  );
  if (ids.length > BOUNDS.after) throw field.wrong(most);
  return ids.length === 0 ? undefined : ids;
}

/** Flags, templates, and spreadsheets give numbers as text. The reader of the option reports other values. */
export const asNumber = (field: Field): Field =>
  typeof field.json === 'string' && /^\d{1,15}$/.test(field.json) ? new Field(field.name, Number(field.json)) : field;

/** Docker writes whole CPUs as `2.0`. */
export function readCpus(field: Field): number {
  const { name, json } = field;
  const isWhole = typeof json === 'string' && /^\d{1,9}\.0+$/.test(json);
  return (isWhole ? new Field(name, Number(json)) : field).integer(1, BOUNDS.cpus);
}

/** Reads a size, and tells the user what it means if its spelling has several readings. */
export function readSize(field: Field, ctx: Pick<InputContext, 'note'>): number {
  const mib = readMiB(field);
  const note = sizeNote(field);
  if (note !== null) ctx.note?.(note);
  return mib;
}

export function readStopTimeout(field: Field): number {
  const ms = readDuration(field);
  if (ms > BOUNDS.timeoutMs) throw new Problem(`${field.name} must be at most one hour.`);
  return ms;
}

/** An unknown key in user input is probably a typo, so the error suggests the most similar valid key. */
export function rejectUnknownKeys(field: Field, readers: Readers): void {
  const validKeys = Object.keys(readers);
  const unknown = field.keys.find((key) => !validKeys.includes(key));
  if (unknown === undefined) return;
  const [suggestion] = nearest(FOREIGN_NAMES.get(unknown) ?? unknown, validKeys);
  const hint = suggestion === undefined ? `valid keys are ${validKeys.join(', ')}.` : `did you mean "${suggestion}"?`;
  // The path starts with a dot, because the task's own field has an empty name.
  const path = `${field.name}.${unknown}`.slice(1);
  throw new Problem(`${show(path)} is not a valid key; ${hint}`);
}

/** Reads an object that may have only the keys of `readers`. */
function readStrictly<R extends Readers>(field: Field, readers: R): ReadBy<R> {
  rejectUnknownKeys(field, readers);
  return field.fields(readers);
}

export const readPositiveSize = (field: Field, ctx: Pick<InputContext, 'note'>): number =>
  requirePositive(field, 'size', readSize(field, ctx));
export const readPositiveDuration = (field: Field): number => requirePositive(field, 'time', readDuration(field));

function requirePositive(field: Field, quantity: 'size' | 'time', value: number): number {
  if (value > 0) return value;
  throw new Problem(`${field.name} must be a ${quantity} above 0.`);
}

function readList(field: Field, maxLength: number, expected: string): readonly Field[] {
  if (Array.isArray(field.json) && field.json.length <= maxLength) return field.list(0, maxLength);
  throw field.wrong(expected);
}

/** Reads text that can be passed to a process, as an argument or in its environment. */
export function readText(field: Field): string {
  const value = field.text(/^/, 'text');
  if (value.includes('\0')) throw new Problem(`${field.name} contains a NUL character.`);
  if (value.length <= BOUNDS.argumentLength) return value;
  throw new Problem(`${field.name} is longer than ${BOUNDS.argumentLength} characters.`);
}
