/** Tells the lines that a node has added to a task's tail from the program's own, and names the cause of an end. */

import type { TaskView } from '../../../../aws/tasks/view.js';
import { failureCause } from '../../../../core/tasks/queue/reports/failure-cause.js';

export { failureCause };

const MAX_COMMANDS = 10;
const SETUP_END = 'the setup (?:exited with code|was ended by|did not start)';
/** The starts of the lines that a node adds to the end of the tail. Some follow an open line of the program. */
const NODE_STARTS = [
  SETUP_END,
  'the node ran out of memory',
  'the task (?:used more than|filled the disk)',
  'cannot (?:upload the output folder|restore the checkpoint): ',
  'The task (?:reached its time limit|failed because|failed soon after|also failed with|was ended by the signal)',
  'Exit code \\d+ usually means',
  'The node has no \\w+\\. For a recipe',
  'The output (?:folder is empty|lacks (?:\\d|entries))',
];
const NODE_LINES = new RegExp(`(?:(?:${NODE_STARTS.join('|')}).*\\n){1,4}$`);

/**
 * Returns the lines that the node has added to the end of a tail. `isOfSetup` is true if the program has never started,
 * so that the rest of the log is the output of the setup.
 */
export function splitNodeLines(tail: string): { readonly ofNode: string; readonly isOfSetup: boolean } {
  const ofNode = NODE_LINES.exec(tail)?.[0] ?? '';
  return { ofNode, isOfSetup: new RegExp(SETUP_END).test(ofNode) };
}

/** True if the task needs no fix, but only its package index. A continuation would choose the versions anew. */
export const lacksPackages = ({ lease }: TaskView): boolean => failureCause(lease) === 'download failed';

/** Returns the advice for the tasks that could not download their packages, or an empty text if there are none. */
export function downloadAdvice(tasks: readonly TaskView[]): string {
  const names = new Set(tasks.filter(lacksPackages).map(({ array, id }) => array ?? id));
  if (names.size === 0) return '';
  const commands = [...names].slice(0, MAX_COMMANDS).map((name) => `  synkti tasks retry ${name}\n`);
  return `To go on with the same versions once the package index is back:\n${commands.join('')}`;
}

/** Returns the cause of a task's failure, or that its cluster was deleted, which no lease has recorded. */
export const endCause = ({ isAbandoned, lease }: TaskView): string | null =>
  isAbandoned ? 'cluster deleted' : failureCause(lease);
