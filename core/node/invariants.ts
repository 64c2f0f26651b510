/** The relations between the fields of a node's state. Each check takes constant time, because every step runs them. */
import { invariant } from '../invariant.ts';
import type { ReadonlyState } from './access.ts';

/** Checks what must hold at the end of each step. */
export function checkInvariants(state: ReadonlyState): void {
  const { phase, drain, release, repair, scaling } = state;
  const isBeforeDrain = phase === 'checking' || phase === 'serving';
  invariant(isBeforeDrain === (drain === null), 'A node has a drain exactly from the phase leaving on.');
  invariant((drain === null) === (state.leaving === null), 'A node is marked as leaving exactly if it has a drain.');
  invariant(state.meta.leaving === state.leaving, 'A drain is published in the step that starts or shortens it.');
  invariant(state.stopDueMs === null || drain !== null, 'A node that was asked to stop drains.');
  invariant(!state.hasLeftGossip || phase === 'drained' || phase === 'gone', 'Only a drained node leaves the gossip.');
  invariant(!(release.isAdmitted && release.isOnTrial), 'An admitted node is not on trial.');
  invariant(!repair.isReplacing || repair.wantsReplacement, 'A node that a repair replaces wants a replacement.');
  invariant(
    scaling.record === null || scaling.record.revision <= scaling.newest.revision,
    'The adopted size record is not newer than the newest known revision.',
  );
  if (drain !== null) checkDrainingNode(state);
  // A node can exit while it handles the event, and then its controllers do not run.
  if (phase !== 'gone') checkReconciled(state);
}

function checkDrainingNode({ standby, replicas, phaseTag }: ReadonlyState): void {
  invariant(standby === 'none', 'A draining node keeps no standby node.');
  invariant(replicas.stopping.size === 0, 'The drain takes over the replicas that were being stopped.');
  invariant(phaseTag.wanted === 'draining' || phaseTag.wanted === 'drained', 'A draining node says so in its tag.');
}

/** These hold only if the controllers run in the right order: see `CONTROLLERS` in node.ts. */
function checkReconciled({ stepNumber, blockedDisruption, taskWait, meta, standby, spec }: ReadonlyState): void {
  invariant(
    blockedDisruption === null || blockedDisruption.stepNumber === stepNumber,
    'A blocked disruption is confirmed or cleared in every step.',
  );
  invariant(
    taskWait === null || taskWait.stepNumber === stepNumber,
    'A wait for tasks is renewed or cleared in every step.',
  );
  invariant(
    meta.standby === standby && meta.specVersion >= spec.version,
    'The gossip record is up to date at the end of a step.',
  );
}
