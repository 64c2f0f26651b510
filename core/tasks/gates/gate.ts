/**
 * A gate holds back tasks that wait for others (`after`), or for a turn in their array (`%`). It is an object outside
 * `tasks/open/`, so a blocked task keeps no node alive. A task passes these states:
 *
 *     blocked      The gate lists it in `blocked`. It has no open object.
 *     released     The gate lists it in `released`. Anybody may now create its open object, which names the gate.
 *     ended        The gate no longer lists it. Only then may its open object and its lease be deleted.
 *
 * A gate changes only by conditional writes, so no task ever returns to an earlier state, and no two writers can give
 * away the same turn. The creation of an open object can be late, however, and bring back the object of an archived
 * task. So a node starts a task only if, after its claim, the gate still lists the task (worker/queue/claim.ts).
 *
 * A gate without tasks is closed: nobody adds to it, and its key is never used again. That makes a late deletion safe.
 * This file has the format, decide.ts the decisions, and advance.ts the requests.
 */
import { FORMAT } from '../../formats.ts';
import type { Result } from '../../result.ts';
import { type Field, optional, Problem, type ReadBy, type Readers } from '../../spec/field.ts';
import { sumOf } from '../../sum.ts';
import { arrayMemberSpec, MAX_TASKS_PER_PART } from '../queue/arrays/arrays.ts';
import { storedEach } from '../queue/arrays/each.ts';
import { memberId } from '../queue/arrays/member-id.ts';
import { BOUNDS, GATE_KEY, readBounded, taskId } from '../queue/fields.ts';
import { arrayKey, BLOCKED, openKey, timeDigits } from '../queue/keys.ts';
import { checkpointRef, type Run, type TaskSpec, taskKey, taskSpec } from '../queue/task.ts';
import { countIndexes, indexesIn, type Range, readRange, readRanges } from './ranges.ts';

/** Nodes read objects of at most 1 MiB. */
export const MAX_GATE_BYTES = 1024 * 1024;
const MAX_ENTRIES = 100_000;
/**
 * A range of twelve characters stands for 100,000 tasks, so the size of a gate does not limit the work that it causes.
 * A gate holds one array, and a retried member can be in it with two runs.
 */
const MAX_TASKS = 2 * (BOUNDS.arrayIndex + 1);
const MAX_AWAITED_TASKS = 10_000_000;

const AWAITED = {
  /** The ID of a task or an array. */
  id: taskId,
  /** The run that was the latest at the submission. An earlier one does not count, even if it is done. */
  run: (field) => field.integer(1, BOUNDS.run),
  /** The members of an array that are not done yet. */
  indexes: optional(readRanges),
  /** True once the cluster has been seen to have this run, if it is not the first: see expired.ts. */
  isSeen: optional((field) => field.boolean(false)),
} satisfies Readers;

export interface Awaited extends ReadBy<typeof AWAITED> {}

const arrayIndex = (field: Field): number => field.integer(0, BOUNDS.arrayIndex);
const RESUME = { index: arrayIndex, from: checkpointRef } satisfies Readers;
const COMBINATION = { index: arrayIndex, each: storedEach } satisfies Readers;

const BATCH = {
  /** A task, or the template of an array's members. */
  task: taskSpec,
  /** The first and last index of an array. It is absent for a single task, which counts as index 0 below. */
  range: optional(readRange),
  /** What the tasks still wait for. The gate forgets a task once it is done, so its record may expire afterwards. */
  awaited: (field) => field.list(0, MAX_ENTRIES).map((entry): Awaited => entry.kept(AWAITED)),
  blocked: readRanges,
  released: readRanges,
  /** The checkpoints from which retried members start. */
  resumes: optional((field) => field.list(0, MAX_ENTRIES).map((entry) => entry.kept(RESUME))),
  /** The values of the retried members of a sweep, whose records do not have the whole sweep. */
  combinations: optional((field) => field.list(0, MAX_ENTRIES).map((entry) => entry.kept(COMBINATION))),
} satisfies Readers;

/** Equal tasks that were submitted or retried together. */
export interface Batch extends ReadBy<typeof BATCH> {}

export interface Gate {
  readonly format: typeof FORMAT.gate;
  /** Only a throttled array has several. They share its turns, so that retries count toward the limit. */
  readonly batches: readonly Batch[];
}

export const parseGate = (text: string): Result<Gate> =>
  readBounded('gate', text, MAX_GATE_BYTES, (field: Field) => {
    const gate = {
      format: field.format(FORMAT.gate),
      ...field.kept({ batches: (list) => list.list(0, MAX_ENTRIES).map((batch): Batch => batch.kept(BATCH)) }),
    };
    if (!hasTooManyTasks(gate)) return gate;
    throw new Problem(`The gate holds more than ${MAX_TASKS} tasks, or waits for more than ${MAX_AWAITED_TASKS}.`);
  });

export const countAwaited = ({ awaited }: Pick<Batch, 'awaited'>): number =>
  sumOf(awaited, ({ indexes }) => (indexes === undefined ? 1 : countIndexes(indexes)));

export const hasTooManyTasks = ({ batches }: Gate): boolean =>
  batches.reduce((sum, { blocked, released }) => sum + countIndexes(blocked) + countIndexes(released), 0) > MAX_TASKS ||
  sumOf(batches, (batch) => countAwaited(batch)) > MAX_AWAITED_TASKS;

/** What the key of a gate says. With it, a listing is enough to find the gates that the end of a task affects. */
export interface GateEntry extends Run {
  readonly key: string;
  readonly submittedMs: number;
  /** The IDs of the tasks and arrays that it waits for, or null if only the gate itself can tell. */
  readonly awaited: readonly string[] | null;
}

/** S3 allows keys of 1,024 bytes. */
const MAX_NAMES_LENGTH = 800;

/** The key of a throttled array names nothing, because later batches can wait for other tasks. */
export function gateKey({ task, awaited }: Batch): string {
  const names = [...new Set(awaited.map(({ id }) => id))].join('.');
  const isListed = task.maxRunning === undefined && names !== '' && names.length <= MAX_NAMES_LENGTH;
  return `${BLOCKED}${taskKey(task)}.${timeDigits(task.submittedMs)}${isListed ? `.${names}` : ''}`;
}

export function parseGateKey(key: string): GateEntry | null {
  const [, id, run, names = ''] = GATE_KEY.exec(key) ?? [];
  if (id === undefined) return null;
  const submittedMs = Number.parseInt(key.split('.')[2] ?? '', 36);
  return { key, id, run: Number(run), submittedMs, awaited: names === '' ? null : names.slice(1).split('.') };
}

export const idAt = ({ task, range }: Batch, index: number): string =>
  range === undefined ? task.id : memberId(task.id, index);

export const blockedRuns = (batch: Batch): Run[] =>
  indexesIn(batch.blocked).map((index) => ({ id: idAt(batch, index), run: batch.task.run }));

export const countBlocked = ({ batches }: Pick<Gate, 'batches'>): number =>
  sumOf(batches, ({ blocked }) => countIndexes(blocked));

/** The range of a member's open object. It depends only on what never changes, so all writers create the same key. */
function partRange({ task, resumes, combinations }: Batch, [first, last]: Range, index: number): Range {
  if (task.maxRunning !== undefined || resumes !== undefined || combinations !== undefined) return [index, index];
  const from = index - (index % MAX_TASKS_PER_PART);
  return [Math.max(first, from), Math.min(last, from + MAX_TASKS_PER_PART - 1)];
}

/** Returns the spec from which the task with this index is built, without its gate. */
export function templateAt({ task, resumes, combinations }: Batch, index: number): TaskSpec {
  const resume = resumes?.find((one) => one.index === index)?.from ?? task.resume;
  const each = combinations?.find((one) => one.index === index)?.each;
  return { ...task, resume, ...(each && { each }) };
}

/** Returns the key of the open object that a task of a batch has once it is released. */
export const openKeyAt = (batch: Batch, index: number): string =>
  batch.range === undefined ? openKey(batch.task) : arrayKey(batch.task, ...partRange(batch, batch.range, index));

/** Returns the spec that a task of the gate with this key has once it is released. */
export function specAt(key: string, batch: Batch, index: number): TaskSpec {
  const task = { ...templateAt(batch, index), gate: key };
  return batch.range === undefined ? task : arrayMemberSpec({ task }, idAt(batch, index), openKeyAt(batch, index));
}

/**
 * Yields the open objects for these tasks of a batch. Each repeats the spec, so all of them may not fit into memory.
 * @param indexes in ascending order
 * @param existing the keys to leave out
 */
export function* openObjects(
  key: string,
  batch: Batch,
  indexes: readonly number[],
  existing: ReadonlySet<string>,
): Generator<{ readonly key: string; readonly body: string }> {
  let open: number[] = [];
  for (const [at, index] of indexes.entries()) {
    open.push(index);
    const objectKey = openKeyAt(batch, index);
    const next = indexes[at + 1];
    if (next !== undefined && openKeyAt(batch, next) === objectKey) continue;
    if (!existing.has(objectKey)) {
      const task = { ...templateAt(batch, index), gate: key };
      const object = batch.range === undefined ? task : { format: FORMAT.taskWithFeatures, task, open };
      yield { key: objectKey, body: JSON.stringify(object) };
    }
    open = [];
  }
}
