/**
 * A task of `submit --continue` starts from the work of another task, its source. The submission decides which run is
 * the source of each task, and a later retry of the old task keeps that checkpoint (`keepsResume`). A node then copies
 * what the new task needs, and the source stays as it is:
 *
 *     continued   The source has failed or was canceled. The node copies its checkpoint before the program starts.
 *     carried     The source is a member of an array, and is done. The node copies its record, output, log, and notes.
 *
 * This file has the stored format. It cannot use the field `resume`, because a task that is done deletes that checkpoint.
 */
import { type Field, optional, type ReadBy, type Readers } from '../../../spec/field.ts';
import { BOUNDS, duration, TASK_KEY, taskId, wallTime } from '../fields.ts';
import { REQUEST_FIELDS } from '../nodes/request-fields.ts';

/** The most groups of sources in one spec. They take up to half of its room. */
export const MAX_SOURCE_GROUPS = 3_000;
export const MAX_LACKS = 20;
export const MAX_LACK_LENGTH = 400;

/**
 * The sources of `count` tasks with consecutive indexes. `key` names the source of the first one, and the following
 * members of its array are those of the others. A single task has the index 0. `home` is absent if it is the source's ID.
 */
export type SourceGroup = readonly [index: number, count: number, key: string, home?: string];

function sourceGroup(field: Field): SourceGroup {
  const [index, count, key, home] = field.list(3, 4) as [Field, Field, Field, Field?];
  const group = [
    index.integer(0, BOUNDS.arrayIndex),
    count.integer(1, BOUNDS.arrayIndex + 1),
    key.text(TASK_KEY, "a task's key"),
  ] as const;
  return home === undefined ? group : [...group, taskId(home)];
}

/** What a task needs to run its program. A copy needs none of it, and must not make the cluster launch a large node. */
const NEEDS = {
  cpus: optional((field) => field.integer(1, BOUNDS.cpus)),
  gpus: optional((field) => field.integer(0, BOUNDS.gpus)),
  memoryMiB: (field) => field.integer(1, BOUNDS.memoryMiB),
  gpuMemoryMiB: (field) => field.integer(0, BOUNDS.memoryMiB),
  ...REQUEST_FIELDS,
  expectedMs: optional(duration),
  maxRunning: optional((field) => field.integer(1, BOUNDS.maxRunning)),
} satisfies Readers;

const CARRIED = {
  /** The changes of the command, the variables, and the data that the source did not get, each as a phrase. */
  lacks: (field) => field.list(0, MAX_LACKS).map((text) => text.text(/^[\s\S]{1,400}$/, 'a short text')),
  /** What the submission has requested, for a retry that runs the program. */
  needs: (field) => field.kept(NEEDS),
} satisfies Readers;

const CONTINUATION = {
  /** The task or array that the user has named. */
  id: taskId,
  /** A task without a source starts from the beginning. A member's spec keeps only its own source. */
  sources: (field) => field.list(0, MAX_SOURCE_GROUPS).map(sourceGroup),
  /** This is present if the sources are done. */
  carried: optional((field) => field.kept(CARRIED)),
} satisfies Readers;

export interface Continuation extends ReadBy<typeof CONTINUATION> {}

export const readContinuation = (field: Field): Continuation => field.kept(CONTINUATION);

const REAL_RUN = {
  task: (field) => field.text(TASK_KEY, "a task's key"),
  /** The execution that completed the run has read its inputs at this time. */
  startedMs: wallTime,
  endedMs: wallTime,
  /** This is the sum over all executions. */
  durationMs: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  executions: (field) => field.integer(1, BOUNDS.fencingToken),
  /** The labels of that run. */
  commit: optional((field) => field.text(/^.*$/s, 'a commit')),
  dirty: optional((field) => field.boolean(false)),
} satisfies Readers;

/** The run that has computed the results of a carried member, however often they were carried since. */
export interface RealRun extends ReadBy<typeof REAL_RUN> {}

export const readRealRun = (field: Field): RealRun => field.kept(REAL_RUN);
