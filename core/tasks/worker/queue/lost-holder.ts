/** Tells a lost node from one that has only failed to reach S3, for `--on-demand-after`: see queue/nodes/on-demand.ts. */

import type { Resources } from '../../../hardware/resources.ts';
import { currentNeed } from '../../need.ts';
import type { Lease, TaskSpec } from '../../queue/task.ts';
import type { ReadonlyState } from '../access.ts';

/**
 * True if the holder of this expired or free lease has gone, or is going, without freeing it. A holder that stays in the
 * cluster has neither failed nor had a notice. On this node, a restart of the agent counts as a failure.
 */
export function isHolderLost({ options, peers, losses }: ReadonlyState, lease: Lease | null): boolean {
  if (lease?.state !== 'held') return false;
  if (lease.holder === options.identity.id) return (lease.attempts.at(-1)?.startedMs ?? 0) < losses.agentStartedMs;
  return !peers.some(({ id, leaving }) => id === lease.holder && !leaving);
}

/** Returns what a waiting task needs, given what this node knows about its last holder. */
export const waitingNeed = (state: ReadonlyState, spec: TaskSpec, lease: Lease | null): Resources =>
  currentNeed(spec, lease, Boolean(spec.onDemandAfter) && isHolderLost(state, lease));
