/**
 * The result of a task that is done is the JSON in its result file or, without that file, on the last line that its program
 * has printed. Step Functions, the commands, the library, and the live page all get it from here.
 */

import { stripVTControlCharacters } from 'node:util';
import { NOTE_IN_LOG } from '@synkti/core/stored/tasks/records';
import { OUTPUT_NOTE } from '@synkti/core/stored/tasks/tails';
import { nestingDepth } from '@synkti/core/tasks/queue/fields';
import { logKey, resultKey } from '@synkti/core/tasks/queue/keys';
import { printedTail } from '@synkti/core/tasks/queue/reports/tail-facts';
import { type Lease, MAX_TAIL } from '@synkti/core/tasks/queue/task';
import { printable } from '@synkti/core/text/printable';
import { ExactJson } from './exact-json.ts';
import type { QueueStore } from './store.ts';

/** A node uploads the log at about the same time as the record. After this time, the log is lost. */
const LOG_LATE_MS = 120_000;
/**
 * The lines about checkpoints, discarded files, and the output folder that a node adds after the program's own. Unless
 * they are removed, one of them takes the place of the result.
 */
const NODE_NOTES = new RegExp(
  String.raw`(\n${OUTPUT_NOTE}\b.*|\n?synkti: (?:The checkpoint|The last state of|${NOTE_IN_LOG}) .*)$`,
);
/** A tail starts with a whole character, so it can be this much shorter than its limit. */
const CHARACTER_BYTES = 4;
/** `JSON.stringify` overflows the stack at some thousand levels, and one such result would break the list of all tasks. */
const MAX_DEPTH = 1_000;

/** Lines that were meant as a result. `[INFO] done`, R's `[1] 0.5`, and a progress bar are none of these. */
const LOOKS_LIKE_JSON = [
  // An object as Python or Node.js prints it, or one that is cut off.
  /^\{\s*(["']|\w+:)/,
  // An object behind the prefix of a logger, or behind a progress bar.
  /\{ ?"[^"]{0,200}" ?:/,
  // The end of indented JSON.
  /^[}\]]$/,
  // A list.
  /^\[\s*([[{"']|[-\w.]+,).*\]$/,
];

export interface FoundResult {
  /** Null: the task is not done, or has given no JSON. */
  readonly result: ExactJson | null;
  /** Why there is no result, although the program seems to have meant one. */
  readonly resultProblem?: string;
}

export const NO_RESULT: FoundResult = { result: null };

/** @param text the answer of {@link resultTextOf} */
export function resultIn(text: string | null, { resultFile }: Pick<Lease, 'resultFile'> = {}): FoundResult {
  const source = resultFile === undefined ? 'the last line' : 'the result file';
  const none = (why: string): FoundResult => ({ result: null, resultProblem: `${source} ${why}` });
  if (resultFile?.problem !== undefined) return none(printable(resultFile.problem));
  if (text === null) return none('is too long for the record, and the bucket lacks its copy');
  if (nestingDepth(text) > MAX_DEPTH) return none(`is nested more than ${MAX_DEPTH} levels deep`);
  // This also removes a byte order mark.
  const trimmed = text.trim();
  const result = ExactJson.parse(trimmed);
  if (result !== null) return { result };
  if (resultFile !== undefined) return none(trimmed === '' ? 'is empty' : 'is not valid JSON');
  const isMeant = LOOKS_LIKE_JSON.some((pattern) => pattern.test(trimmed));
  return isMeant ? none('looks like JSON, but is not valid JSON as a whole') : NO_RESULT;
}

/** Returns what the record has of the result. With `isCut`, {@link longResultText} decides. */
export function resultTextInRecord(lease: Lease): { readonly text: string; readonly isCut: boolean } {
  const { resultFile: file } = lease;
  if (file !== undefined)
    return { text: file.text ?? '', isCut: file.text === undefined && file.problem === undefined };
  const { line, isCut } = lastLineInTail(lease);
  return { text: line, isCut };
}

/** Returns null if the bucket lacks the copy of the result file, or the log. */
export async function longResultText(store: Pick<QueueStore, 'get'>, lease: Lease): Promise<string | null> {
  const token = lease.attempts.at(-1)?.fencingToken ?? lease.fencingToken;
  if (lease.resultFile !== undefined) return (await store.get(resultKey(lease, token)))?.body ?? null;
  const log = await store.get(logKey(lease, token));
  return log === null ? null : lastLine(withoutNotes(log.body));
}

/** Returns the whole result file, or else the whole last line. Null: it is long, and the bucket lacks it. */
export async function resultTextOf(store: Pick<QueueStore, 'get'>, lease: Lease): Promise<string | null> {
  const { text, isCut } = resultTextInRecord(lease);
  if (!isCut) return text;
  // Nodes upload no log that fits into the tail.
  return (await longResultText(store, lease)) ?? (ExactJson.parse(text) === null ? null : text);
}

/** Returns the last line that the program printed. With `isCut`, it can be the end of a result that only the log has. */
export function lastLineInTail(lease: Lease): { readonly line: string; readonly isCut: boolean } {
  const printed = withoutNotes(printedTail(lease));
  const fillsTail = !printed.includes('\n') && Buffer.byteLength(lease.tail) > MAX_TAIL - CHARACTER_BYTES;
  // Other lines are not the end of a long JSON text. A progress bar often ends with a bracket, but has carriage returns.
  return { line: lastLine(printed), isCut: fillsTail && /["\]}]$/.test(printed) && !printed.includes('\r') };
}

/** True if a log that is missing can still arrive. A result file is uploaded before its task is done. */
export const isLogDue = ({ attempts, resultFile }: Lease, nowMs: number): boolean =>
  resultFile === undefined && nowMs - (attempts.at(-1)?.endedMs ?? 0) < LOG_LATE_MS;

function withoutNotes(log: string): string {
  const text = log.trimEnd();
  // Notes are short. In a whole log, the search could take very long.
  const note = NODE_NOTES.exec(text.slice(-MAX_TAIL))?.[0];
  return note === undefined ? text : withoutNotes(text.slice(0, -note.length));
}

/** A progress bar that erases itself ends with a carriage return, so the next text is on its line. */
function lastLine(text: string): string {
  const line = text.slice(text.lastIndexOf('\n') + 1);
  const end = line.slice(line.lastIndexOf('\r') + 1);
  // If only a terminal's codes follow, they may have erased a result, and the whole line lets `resultIn` say so.
  return end.length < MAX_TAIL && stripVTControlCharacters(end).trim() === '' ? line : end;
}
