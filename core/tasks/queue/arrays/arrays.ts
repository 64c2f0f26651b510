/**
 * A task array is a set of tasks, its members, that differ only in SYNKTI_ARRAY_INDEX and in the values of a sweep
 * (each.ts). To keep the queue small, the members do not get one open object each. The array is split into parts instead,
 * and each part is one open object that lists the indexes of up to {@link MAX_TASKS_PER_PART} members.
 *
 * Each member still has its own lease, checkpoints, and record, as if it had been submitted alone. To archive a member,
 * a node removes its index from the part.
 */

import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import type { ReadBy, Readers } from '../../../spec/field.ts';
import { indexesIn, rangesOf } from '../../gates/ranges.ts';
import { forMember } from '../continuation/continuation.ts';
import { BOUNDS, readBounded } from '../fields.ts';
import { type ArrayEntry, arrayKey, type OpenEntry, parseArrayKey, parseOpenKey } from '../keys.ts';
import { MAX_SPEC_TEXT } from '../parse.ts';
import { type Run, type TaskRecord, type TaskSpec, taskSpec } from '../task.ts';
import { eachOf, taskValues } from './each.ts';
import { memberId, splitMemberId } from './member-id.ts';

/** Larger parts would save requests at the submission, but each node that archives a member rewrites its whole part. */
export const MAX_TASKS_PER_PART = 500;
/** With more ranges than this, parts span the gaps. Otherwise `0-99999:2` would take one object for each member. */
const MAX_SPLIT_RANGES = 200;
export const ARRAY_INDEX_VARIABLE = 'SYNKTI_ARRAY_INDEX';
/** The maximum length of an array's ID. It leaves room for the hyphen and the index in a member's ID. */
export const MAX_ARRAY_ID_LENGTH = 57;

const PART = {
  /** The template for all members. It has the array's ID. */
  task: taskSpec,
  /** The indexes of the members that have not been archived yet. */
  open: (field) => field.list(0, MAX_TASKS_PER_PART).map((index) => index.integer(0, BOUNDS.arrayIndex)),
} satisfies Readers;

export interface ArrayPart extends ReadBy<typeof PART> {
  readonly format: typeof FORMAT.array | typeof FORMAT.taskWithFeatures;
}

export const parseArrayPart = (text: string): Result<ArrayPart> =>
  readBounded('array', text, MAX_SPEC_TEXT + 10 * MAX_TASKS_PER_PART, (field) => ({
    format: field.format(FORMAT.array, FORMAT.taskWithFeatures),
    ...field.kept(PART),
  }));

/**
 * Splits an array into parts, and returns them by their keys in the bucket. The reconciler counts tasks by the
 * ranges in the keys, so a part ends at a gap between the indexes, unless that would take too many objects.
 */
export function arrayParts(task: TaskSpec, indexes: readonly number[]): ReadonlyMap<string, ArrayPart> {
  const parts = new Map<string, ArrayPart>();
  const format = task.requires === undefined ? FORMAT.array : FORMAT.taskWithFeatures;
  const ranges = rangesOf(indexes);
  for (const group of ranges.length <= MAX_SPLIT_RANGES ? ranges.map((range) => indexesIn([range])) : [indexes]) {
    for (let start = 0; start < group.length; start += MAX_TASKS_PER_PART) {
      const open = group.slice(start, start + MAX_TASKS_PER_PART);
      parts.set(arrayKey(task, open[0] ?? 0, open.at(-1) ?? 0), { format, task, open });
    }
  }
  return parts;
}

/** Builds the spec of the member with this ID from the part's template. */
export function arrayMemberSpec({ task }: Pick<ArrayPart, 'task'>, id: string, partKey: string): TaskSpec {
  const values = taskValues(task, id);
  const index = splitMemberId(id)?.index;
  const environment = { ...task.environment, ...values, [ARRAY_INDEX_VARIABLE]: String(index) };
  const continues = task.continues && { continues: forMember(task.continues, index ?? 0) };
  return { ...task, id, environment, array: partKey, ...(values && { each: eachOf(values) }), ...continues };
}

/** Returns the variables of a task without those in which the members of an array differ. */
export function sharedEnvironment({ environment, each = {} }: TaskSpec): TaskSpec['environment'] {
  const isShared = (name: string): boolean => name !== ARRAY_INDEX_VARIABLE && !Object.hasOwn(each, name);
  return Object.fromEntries(Object.entries(environment).filter(([name]) => isShared(name)));
}

/**
 * Lists the tasks that the key of an open object stands for: one for a single task, several for an array part, and none
 * for an invalid key.
 * @param openIndexes the part's `open` field. Without it, the result covers the start of the key's range, as far as a
 *   part can reach, and may include members that are already archived.
 */
export function expandOpenKey(key: string, openIndexes?: readonly number[]): readonly OpenEntry[] {
  const array = parseArrayKey(key);
  if (array === null) {
    const entry = parseOpenKey(key);
    return entry === null ? [] : [entry];
  }
  const indexes = openIndexes ?? Array.from({ length: mostMembers(array) }, (_, i) => array.from + i);
  return indexes.map((index) => ({ ...array, id: memberId(array.id, index) }));
}

/** The key of a part with gaps between its indexes names a range of up to 100,000, but no part has that many members. */
export const mostMembers = ({ from, to }: ArrayEntry): number =>
  Math.max(0, Math.min(MAX_TASKS_PER_PART, to - from + 1));

/** Returns the most tasks that the open object with this key can have. */
export function countInOpenKey(key: string): number {
  const array = parseArrayKey(key);
  return array === null ? Number(parseOpenKey(key) !== null) : mostMembers(array);
}

/** Returns the ID of the task's array, or null if it was submitted alone. This also works for a retried member. */
export function parentArrayId({ id, environment }: Pick<TaskSpec, 'id' | 'environment'>): string | null {
  const member = splitMemberId(id);
  return member !== null && environment[ARRAY_INDEX_VARIABLE] === String(member.index) ? member.array : null;
}

/** Serializes a record without the keys of its objects, which readers do not need. */
export const recordLine = ({ spec, lease }: TaskRecord): string =>
  JSON.stringify({ spec: { ...spec, array: undefined, gate: undefined }, lease });

/** True if the task is a member of this array, with an index in the range that the part's key names. */
export function coversTask({ id, run, from, to }: ArrayEntry, task: Run): boolean {
  const member = task.run === run ? splitMemberId(task.id) : null;
  return member?.array === id && member.index >= from && member.index <= to;
}

/** True if the open object with this body still contains the task. A single task's own object always does. */
export function isOpenIn(body: string, { id, array }: TaskSpec): boolean {
  if (array === undefined) return true;
  const part = parseArrayPart(body);
  return part.ok && part.value.open.some((index) => memberId(part.value.task.id, index) === id);
}

/**
 * Returns the body of a part without these members, or null if no member is left. An invalid body is returned
 * unchanged, because it contains no members.
 */
export function withoutMembers(body: string, ids: ReadonlySet<string>): string | null {
  const part = parseArrayPart(body);
  if (!part.ok) return body;
  const open = part.value.open.filter((index) => !ids.has(memberId(part.value.task.id, index)));
  if (open.length === part.value.open.length) return body;
  return open.length === 0 ? null : JSON.stringify({ ...part.value, open });
}
