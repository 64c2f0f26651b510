/**
 * Records which members of an array a task reads. An array can grow after the submission, and the records of its
 * members expire one by one, so the members that are done at the task's start could be any other set.
 */
import type { Field } from '../../spec/field.ts';
import { BOUNDS, taskId } from '../queue/fields.ts';
import { type Ranges, readRanges } from './ranges.ts';

export interface InputArray {
  readonly id: string;
  readonly indexes: Ranges;
}

export const readInputArrays = (field: Field): readonly InputArray[] =>
  field.list(1, BOUNDS.data).map((one) => one.fields({ id: taskId, indexes: readRanges }));
