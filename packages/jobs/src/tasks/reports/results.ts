/** Reads the results of tasks, and splits them into the fields that a table shows. */
import { setTimeout as sleep } from 'node:timers/promises';
import { inParallel } from '@synkti/aws/parallel';
import type { ExactJson, Leaf } from '@synkti/aws/tasks/exact-json';
import {
  type FoundResult,
  isLogDue,
  NO_RESULT,
  resultIn,
  resultTextInRecord,
  resultTextOf,
} from '@synkti/aws/tasks/result';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import type { Numbers } from '@synkti/core/tasks/queue/reports/curves';
import { printable } from '@synkti/core/text/printable';
import { readLatest } from './curves.ts';

export interface TaskWithResult extends TaskView, FoundResult {}

export type FieldValue = number | bigint | string;

/** The fields of a result, in the order in which the program has printed them. */
export type ResultFields = ReadonlyMap<string, FieldValue>;

const LOG_POLL_MS = 500;
const MAX_LOG_POLLS = 60;
/** Only a few logs are read at once, because each can take 32 MiB of memory. */
const LOGS_AT_ONCE = 4;
const MAX_FIELDS = 50;
const MAX_TEXT = 40;
/**
 * An integer is shown with up to this many digits, which holds a hash of 512 bits. A longer one is visibly cut, like a
 * text.
 */
const MAX_DIGITS = 160;
const SIGNIFICANT_DIGITS = 6;

/**
 * Yields the tasks with their results one by one, in their order, so that the caller need not keep all results. It
 * makes requests only for results that are too long for a task's record.
 */
export async function* withResults(
  store: Pick<QueueStore, 'get'>,
  tasks: readonly TaskView[],
): AsyncGenerator<TaskWithResult> {
  for (let at = 0; at < tasks.length; at += LOGS_AT_ONCE) {
    const read = await inParallel(tasks.slice(at, at + LOGS_AT_ONCE), async (task) => ({
      task,
      text: await readResultText(store, task),
    }));
    // A parsed result can take thirty times the memory of its text, so only one is parsed at a time.
    for (const { task, text } of read) yield { ...task, ...resultOf(task, text) };
  }
}

/** Reads and parses the result of a task. Only a task that is done has one. */
export const readResult = async (store: Pick<QueueStore, 'get'>, task: TaskView): Promise<FoundResult> =>
  resultOf(task, await readResultText(store, task));

const resultOf = ({ state, lease }: TaskView, text: string | null): FoundResult =>
  state === 'done' && lease !== null ? resultIn(text, lease) : NO_RESULT;

/**
 * Returns the text that has the result of a finished task, or null. It waits for a log that the node has yet to upload.
 */
export async function readResultText(
  store: Pick<QueueStore, 'get'>,
  { state, lease }: TaskView,
): Promise<string | null> {
  if (state !== 'done' || lease === null) return null;
  for (let polls = 0; ; polls++) {
    const text = await resultTextOf(store, lease);
    // A program that waits for a task sees its end before the node has uploaded its log.
    if (text !== null || polls >= MAX_LOG_POLLS || !isLogDue(lease, Date.now())) return text;
    await sleep(LOG_POLL_MS);
  }
}

/** What a table shows of a result. */
export interface ResultRow {
  readonly fields: ResultFields;
  readonly problem: string | undefined;
}

/** Returns the table row of each task by `id.run`: its result if it is done, and otherwise its latest numbers. */
export async function readResultRows(
  store: Pick<QueueStore, 'get' | 'list' | 'copy'>,
  tasks: readonly TaskView[],
): Promise<ReadonlyMap<string, ResultRow>> {
  const rows = new Map<string, ResultRow>();
  for await (const { key, result, resultProblem } of withResults(store, tasks)) {
    rows.set(key, { fields: resultFields(result), problem: resultProblem });
  }
  for (const [key, numbers] of await readLatest(store, tasks))
    rows.set(key, { fields: fieldsOfNumbers(numbers), problem: undefined });
  return rows;
}

/** What the record of a task says about its result. */
export interface ResultSummary {
  readonly fields: ResultFields;
  /** If true, the result is too long for the record, and another object has it. */
  readonly isLong: boolean;
}

/** Returns the fields of the result that the task's record has, or undefined if the task certainly has no result. */
export function summarizeResult({ state, lease }: TaskView): ResultSummary | undefined {
  if (state !== 'done' || lease === null) return undefined;
  const { text, isCut } = resultTextInRecord(lease);
  const { result } = resultIn(text, lease);
  return result === null && !isCut ? undefined : { fields: resultFields(result), isLong: isCut };
}

/**
 * Flattens a result into the fields of a table. Nested objects give names such as `eval.loss`. A result that is no
 * object has the one field `result`. Names and texts are short, have one line, and are safe for a terminal.
 */
export function resultFields(result: ExactJson | null): ResultFields {
  const fields = new Map<string, FieldValue>();
  result?.visitLeaves((name, leaf) => fields.set(labelOf(name), fieldValue(leaf)).size < MAX_FIELDS);
  return fields;
}

export const fieldsOfNumbers = (numbers: Numbers): ResultFields =>
  new Map([...numbers].map(([name, value]) => [labelOf(name), value]));

/** Long names often differ only at their end. */
const labelOf = (name: string): string =>
  shortText(name.length > MAX_TEXT ? `...${name.slice(3 - MAX_TEXT)}` : name || 'result');

function fieldValue(leaf: Leaf): FieldValue {
  if (typeof leaf !== 'object') return typeof leaf === 'number' ? leaf : shortText(String(leaf));
  if ('list' in leaf) return shortText(leaf.list);
  return leaf.digits.length > MAX_DIGITS ? shortText(leaf.digits) : BigInt(leaf.digits);
}

const oneLine = (text: string): string => printable(text.replace(/[\t\n]/g, ' '));

function shortText(text: string): string {
  // A slice would keep its whole text in memory, so this makes a copy.
  return oneLine(Buffer.from(text.length > MAX_TEXT ? `${text.slice(0, MAX_TEXT - 3)}...` : text).toString());
}

/** Formats a field for a table. It rounds fractions, because programs print all 17 digits of them. */
export function fieldText(value: FieldValue | undefined): string {
  if (typeof value !== 'number') return String(value ?? '');
  if (Math.abs(value) > Number.MAX_SAFE_INTEGER) return Number(value.toPrecision(SIGNIFICANT_DIGITS)).toExponential();
  if (Math.abs(value) >= 10 ** SIGNIFICANT_DIGITS) return String(Math.round(value));
  return String(Number(value.toPrecision(SIGNIFICANT_DIGITS)));
}

/** Returns each name once, in the order of its first use, up to `MAX_FIELDS` names. */
export function fieldNames(results: Iterable<ResultFields | undefined>): string[] {
  const names = new Set<string>();
  for (const fields of results) {
    for (const name of fields?.keys() ?? []) if (names.size < MAX_FIELDS) names.add(name);
  }
  return [...names];
}
