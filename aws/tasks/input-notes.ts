/** Says if the results of an array are not what its name suggests: partial, or made by old files. */
import { countIndexes, hasIndex, type Ranges } from '@synkti/core/tasks/gates/ranges';
import { splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { countText, several } from '@synkti/core/text/format';
import type { TaskView } from './view.ts';

const indexOf = ({ id }: Pick<TaskView, 'id'>): number => splitMemberId(id)?.index ?? 0;

/** Returns null if no task is carried over. */
export function carriedNote(tasks: readonly TaskView[]): string | null {
  const carried = tasks.filter(({ carriedFrom }) => carriedFrom !== undefined).sort((a, b) => indexOf(a) - indexOf(b));
  if (carried.length === 0) return null;
  const sources = [...new Set(carried.flatMap(({ carriedFrom }) => carriedFrom ?? []))];
  const [verb, subject] = carried.length === 1 ? ['is', 'It'] : ['are', 'They'];
  return `${several(carried.map(({ id }) => id))} ${verb} carried over from ${several(sources)}. ${subject} ran with the old files.`;
}

/** Returns the members that an array has got since a task that reads these indexes was submitted. */
export const laterMembers = (members: readonly TaskView[], read: Ranges): TaskView[] =>
  members.filter((member) => !hasIndex(read, indexOf(member)));

/**
 * Returns the sentences for a task that has `task:NAME` in its data.
 * @param members the latest runs that the name stands for
 * @param read the indexes that the task reads, or undefined if it reads all
 */
export function inputNotes(name: string, members: readonly TaskView[], read?: Ranges): string[] {
  const later = read === undefined ? [] : laterMembers(members, read);
  const carried = carriedNote(read === undefined ? members : members.filter((one) => hasIndex(read, indexOf(one))));
  const notes = carried === null ? [] : [carried];
  if (members.some(({ id }) => id === name)) return notes;
  if (read !== undefined && later.length > 0) {
    notes.push(
      `task:${name} gives only the ${countText(countIndexes(read), 'task')} that the array had when this task was first submitted, and not ${several(later.map(({ id }) => id))}. To read all, submit the task with another ID.`,
    );
  }
  // A sweep can lack the number of its combinations, but a gap between the indexes also shows a part.
  const all = members.reduce(
    (most, one) => (one.values ? Math.max(most, one.combinations ?? 0, indexOf(one) + 1) : most),
    0,
  );
  if (members.length < all) {
    const total = members.some(({ combinations }) => combinations === all) ? `the ${all}` : `at least ${all}`;
    notes.push(`task:${name} gives only a part of a sweep: the array has ${members.length} of ${total} combinations.`);
  }
  return notes;
}
