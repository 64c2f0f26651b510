/** Finds the output folders that a task names as `task:ID` in its `data`. Their addresses depend on who completed them. */
import type { QueueReader } from '../../aws/tasks/reader.js';
import { outputPrefix } from '../../core/tasks/queue/keys.js';
import { Damaged } from './download.js';

export interface OutputFolder {
  readonly bucket: string;
  readonly prefix: string;
  /** Where its files go in the data folder: at the top for a task, and below the index for a member of an array. */
  readonly path: string;
  readonly files: number;
}

/** @throws Damaged if the task or array has no complete output */
export type FindOutputs = (name: string) => Promise<readonly OutputFolder[]>;

export function outputFinder(reader: Pick<QueueReader, 'read'>, bucket: string): FindOutputs {
  const find: FindOutputs = async (name) => {
    const { tasks } = await reader.read([name]);
    // The runs are in ascending order, so the latest one that is done remains.
    const done = new Map(tasks.flatMap((task) => (task.state === 'done' ? [[task.id, task] as const] : [])));
    const single = done.get(name);
    const producers = single === undefined ? [...done.values()].filter(({ array }) => array === name) : [single];
    if (producers.length === 0) throw new Damaged(`the record and the output of the task ${name} have expired`);
    return producers.map(({ id, lease }) => {
      if (lease?.output === undefined) throw new Damaged(`the task ${id} has kept no output folder`);
      const { fencingToken, files } = lease.output;
      const path = id === name ? '' : `${id.slice(name.length + 1)}/`;
      return { bucket, prefix: outputPrefix(lease, fencingToken), path, files };
    });
  };
  // A reader keeps the objects of one call for the next, so calls must not overlap.
  let last: Promise<unknown> = Promise.resolve();
  return (name) => {
    const found = last.then(() => find(name));
    last = found.catch(() => {});
    return found;
  };
}
