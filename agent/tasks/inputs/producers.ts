/** Finds the output folders that a task names as `task:ID` in its `data`. Their addresses depend on who completed them. */

import { byName } from '@synkti/aws/tasks/ids';
import { inputNotes } from '@synkti/aws/tasks/input-notes';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import { reusedIdText } from '@synkti/core/stored/tasks/records';
import { indexesIn } from '@synkti/core/tasks/gates/ranges';
import type { Values } from '@synkti/core/tasks/queue/arrays/each';
import { memberId, splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import type { UnchangedFiles } from '@synkti/core/tasks/queue/files/unchanged-files';
import { outputPrefix } from '@synkti/core/tasks/queue/keys';
import type { OutputRef, TaskSpec } from '@synkti/core/tasks/queue/task';
import { serialQueue } from '../../base/serial-queue.ts';
import { Damaged } from '../bucket/download.ts';

export interface OutputFolder {
  /** The task that has written the folder, and its values if it is part of a sweep. */
  readonly id: string;
  readonly values?: Values | undefined;
  readonly bucket: string;
  readonly prefix: string;
  /** Where its files go in the data folder: at the top for a task, and below the index for a member of an array. */
  readonly path: string;
  readonly files: number;
  readonly unchanged?: UnchangedFiles | undefined;
  readonly credentials?: OutputRef['credentials'];
}

/**
 * Returns the output folders of a task, or of an array's members.
 * @throws Damaged if the task or array has no complete output
 */
export type FindOutputs = (
  name: string,
  consumer: Pick<TaskSpec, 'inputArrays'>,
  note?: (text: string) => void,
) => Promise<readonly OutputFolder[]>;

/**
 * Returns the function that finds the output folders behind `task:ID`, from the latest run that is done. Its calls run
 * one at a time.
 */
export function outputFinder(reader: Pick<QueueReader, 'read'>, bucket: string): FindOutputs {
  const find: FindOutputs = async (name, { inputArrays }, note) => {
    const { tasks } = await reader.read([name]);
    // The runs are in ascending order, so the latest one that is done remains.
    const done = new Map(tasks.flatMap((task) => (task.state === 'done' ? [[task.id, task] as const] : [])));
    const array = inputArrays?.find(({ id }) => id === name);
    const ids = array === undefined ? [name] : indexesIn(array.indexes).map((index) => memberId(name, index));
    for (const text of inputNotes(name, byName(tasks)(name), array?.indexes)) note?.(text);
    const reused = new Set(tasks.flatMap(({ id, isIdReused }) => (isIdReused ? id : [])));
    return ids.map((id) => {
      if (reused.has(id)) throw new Damaged(reusedIdText(id));
      const lease = done.get(id)?.lease;
      if (lease === undefined) throw new Damaged(`the record and the output of the task ${id} have expired`);
      if (lease?.output === undefined) throw new Damaged(`the task ${id} has kept no output folder`);
      const { fencingToken, files, unchanged, credentials } = lease.output;
      const path = id === name ? '' : `${splitMemberId(id)?.index}/`;
      const prefix = outputPrefix(lease, fencingToken);
      return { id, values: done.get(id)?.values, bucket, prefix, path, files, unchanged, credentials };
    });
  };
  // A reader keeps the objects of one call for the next, so calls must not overlap.
  const enqueue = serialQueue();
  return (...request) => enqueue(() => find(...request));
}
