/**
 * A halted update waits for the next deployment, because its version may be bad. A rollback cannot wait: its version has
 * worked, nobody will deploy it again, and the nodes that remain have the rejected one. So it backs off like a repair.
 * The same holds if CloudFormation returns to a version that was never accepted, because its deployment was cut short.
 */
import { releaseState } from '../../release/record.ts';
import { hasFailedRollout, isRestored, leavesFirst } from '../../release/rollout.ts';
import { pauseAfterFailuresMs } from '../../slots/nodes.ts';
import { isSameVersion, wantedRevision } from '../../spec/revision.ts';
import { after } from '../../time.ts';
import type { ReadonlyState } from '../access.ts';
import type { Step } from '../step.ts';

/** True if this node has halted a rollback, and its pause is over. */
export function isRollbackDue({ update, spec, release, revision }: ReadonlyState, step: Step): boolean {
  if (!update?.isHalted || update.lastHalt === undefined) return false;
  const leavesRejected =
    leavesFirst(revision, spec, release.record) && !hasFailedRollout(update.targetRevision, spec, release.record);
  if (!leavesRejected && !isRestored(spec, release.record)) return false;
  // A node can also be outdated by its type or its subnet.
  if (update.targetRevision !== wantedRevision(spec) || isSameVersion(revision, update.targetRevision)) return false;
  const { count, atMs } = update.lastHalt;
  // A deployment that waits for the trial must get to see its failure.
  const isProven = releaseState(spec, release.record).state === 'proven';
  const pauseMs = isProven ? pauseAfterFailuresMs(count + 1, spec.policy) : spec.policy.bootTimeoutMs;
  return !step.scheduleIfFuture(after(atMs, pauseMs));
}
