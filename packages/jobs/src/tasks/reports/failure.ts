/** Tells the lines that a node has added to a task's tail from the program's own, and names the cause of an end. */

import type { TaskView } from '@synkti/aws/tasks/view';
import { nodeLinesInTail } from '@synkti/core/stored/tasks/tails';
import { failureCause } from '@synkti/core/tasks/queue/reports/failure-cause';
import { factsOf, printedTail } from '@synkti/core/tasks/queue/reports/tail-facts';
import type { Lease } from '@synkti/core/tasks/queue/task';

export { failureCause };

const MAX_COMMANDS = 10;

/**
 * Returns the lines that the node has added to the end of a tail. `isOfSetup` is true if the program has never started,
 * so that the rest of the log is the output of the setup.
 */
export function splitNodeLines(lease: Lease | null): { readonly ofNode: string; readonly isOfSetup: boolean } {
  const facts = lease && factsOf(lease);
  if (!facts) return nodeLinesInTail(lease?.tail ?? '');
  const added = lease.tail.slice(printedTail(lease).length);
  // A line with this prefix is in the log too, so it counts as output, like all before it.
  return { ofNode: added.replace(/^[\s\S]*^synkti: .*\n/m, ''), isOfSetup: facts.isOfSetup === true };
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
