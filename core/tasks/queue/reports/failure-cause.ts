/** Names the cause of a failure that the exit code does not explain. */

import { causeInLines } from '../../../stored/tasks/tails.ts';
import type { Lease } from '../task.ts';
import { type FailureCause, factsOf } from './tail-facts.ts';

/** A note about the checkpoint can follow the cause. */
const LAST_LINES = 2;

/**
 * Returns a few words, such as `out of memory` or `SIGSEGV`, and never any of the program's output. Null: the task has not
 * failed, or has exited by itself.
 */
export function failureCause(lease: Lease | null): FailureCause | null {
  if (lease?.state !== 'failed') return null;
  const lines = lease.tail.trimEnd().split('\n').slice(-LAST_LINES);
  const facts = factsOf(lease);
  const cause = facts === undefined ? causeInLines(lines) : facts.cause;
  // This line is the program's own, which may have freed the space again before the agent looked.
  return cause ?? (/no space left on device/i.test(lines.join('\n')) ? 'probably out of disk' : null);
}
