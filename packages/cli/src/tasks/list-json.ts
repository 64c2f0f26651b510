/** Prints lists of tasks as JSON. Their results together can exceed the longest string, and the memory too. */
import { ExactJson } from '@synkti/aws/tasks/exact-json';
import { outputUriOf } from '@synkti/aws/tasks/output';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { endedMs, nodeOf, type TaskView } from '@synkti/aws/tasks/view';
import { visible } from '@synkti/core/text/printable';
import { MIB } from '@synkti/core/units';
import { leftBehindBy } from '@synkti/jobs/download';
import {
  endCause,
  hasLiveValues,
  readLatest,
  reportedJson,
  type TaskWithResult,
  withResults,
} from '@synkti/jobs/reports';
import type { Labels } from '@synkti/jobs/submit';
import { writeWhole } from '../terminal.ts';

/** A list below this size is printed at once, so that a failed request does not leave half of it. */
const PIECE_CHARS = 32 * MIB;

/** Programs poll the list, so a long queue must not cost requests for each of its tasks. */
const MAX_REPORTED = 100;

interface Listing {
  readonly tasks: readonly TaskView[];
  /** The labels by `id.run`. Only `tasks list` prints them. */
  readonly labels?: ReadonlyMap<string, Labels>;
  readonly [other: string]: unknown;
}

export async function writeTasksJson(
  store: QueueStore,
  { labels, ...listing }: Listing,
  write = (text: string): Promise<void> => writeWhole(visible(text)),
): Promise<void> {
  const [head, rest] = JSON.stringify({ format: 1, ...listing, tasks: [] }, null, 2).split('\n  "tasks": []');
  let piece = `${head}\n  "tasks": [`;
  let separator = '';
  // Only `tasks list` has labels. The other lists are read for their results.
  const latest = await readLatest(store, labels ? listing.tasks.filter(hasLiveValues).slice(0, MAX_REPORTED) : []);
  for await (const task of withResults(store, listing.tasks)) {
    const numbers = latest.get(task.key);
    const json = {
      ...listJson(task, store.bucket),
      reported: numbers && reportedJson(numbers),
      ...labels?.get(task.key),
    };
    piece += `${separator}\n${ExactJson.stringify(json, 2)}`.replaceAll('\n', '\n    ');
    separator = ',';
    if (piece.length < PIECE_CHARS) continue;
    await write(piece);
    piece = '';
  }
  await write(`${piece}${listing.tasks.length === 0 ? '' : '\n  '}]${rest}\n`);
}

/** Fields of a task in the JSON output. */
const listJson = (task: TaskWithResult, bucket: string): object => ({
  id: task.id,
  run: task.run,
  state: task.state,
  overdue: task.overdue,
  idle: task.idle ?? null,
  ...(task.values && { values: task.values }),
  carriedFrom: task.carriedFrom,
  result: task.result,
  resultProblem: task.resultProblem,
  ...(task.blocked === undefined ? {} : { blocked: task.blocked }),
  priority: task.priority,
  submittedMs: task.submittedMs,
  progress: task.state === 'done' ? 1 : (task.lease?.progress ?? null),
  attempts: task.lease?.attempts.length ?? 0,
  exitCode: task.lease?.attempts.at(-1)?.exitCode ?? null,
  failures: task.lease?.failures ?? 0,
  node: nodeOf(task),
  endedMs: endedMs(task),
  array: task.array,
  leftBehind: leftBehindBy(task.lease, task.spec) ?? undefined,
  cause: endCause(task),
  outputUri: outputUriOf(bucket, task.lease),
  unchangedOutput: task.lease?.output?.unchanged ?? null,
});
