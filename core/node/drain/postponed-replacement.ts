import { wantedRevision } from '../../spec/revision.ts';
import { runsOnlyTasks, slotsOf } from '../../spec/spec.ts';
import { after, earliest, NEVER } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { launchOwnReplacement, noteSoundReplacement } from '../launch/own-replacement.ts';
import { findReplacement } from '../peers/membership.ts';
import { hasLostPlaceInBatch, isBatchFull } from '../release/batch.ts';
import type { Step } from '../step.ts';
import { areTasksMovable, isWaitingForTasks, type WaitFields, waitsForIndex } from './tasks.ts';

const isPostponed = ({ spec, identity }: ReadonlyState): boolean =>
  spec.postponedSlots?.includes(identity.slotLaunch.slot) === true;

const MAX_DOUBLINGS = 4;

/** True if the move waits for a package index, and the replacement has nothing to do. That of a service is never idle. */
const isIdleWithoutIndex = ({ indexWait, indexOutage, stepNumber, spec }: ReadonlyState): boolean =>
  indexWait?.stepNumber === stepNumber && indexOutage === 'idle' && runsOnlyTasks(spec);

function startIndexPause(state: Writable<'indexWait'>, step: Step): void {
  const { indexWait, newestTaskAt, timings } = state;
  if (indexWait === null) return;
  const count = indexWait.release?.count ?? 0;
  const retryMs = after(step.nowMs, timings.indexRetryMs * 2 ** Math.min(count, MAX_DOUBLINGS));
  state.indexWait = { ...indexWait, release: { count: count + 1, retryMs, newestTaskAt } };
}

/** It keeps up the wait, and its reason in the status, also while the next replacement boots. */
function isInIndexPause(state: Writable<WaitFields>, step: Step): boolean {
  const release = state.indexWait?.release;
  // Without a successor, each task that needs one counts as unprepared.
  const needsIndex = state.unpreparedTasks > 0 || state.indexOutage !== null;
  if (release === undefined || !needsIndex || !waitsForIndex(state, step)) return false;
  return release.newestTaskAt === state.newestTaskAt && step.scheduleIfFuture(release.retryMs);
}

export function reconcilePostponement(
  state: Writable<'postponement' | 'update' | 'standby' | 'failedReplacements' | 'provisionings' | WaitFields>,
  step: Step,
): void {
  const { spec, identity } = state;
  if (state.phase !== 'serving' || !slotsOf(spec).has(identity.slotLaunch.slot)) {
    state.postponement = null;
    return;
  }
  // An unhealthy node needs its replacement, and so does one that EC2 may end soon.
  const mayWait = state.meta.workload === 'healthy' && state.interruption.risk === null;
  const replacement = findReplacement(state);
  const isIdle = replacement?.meta.workload === 'healthy' && isWaitingForTasks(state);
  const isUseless = (): boolean =>
    isIdleWithoutIndex(state) || (isPostponed(state) && !areTasksMovable(state, 'replace', step));
  if (mayWait && isIdle && state.standby === 'none' && isUseless()) {
    if (isIdleWithoutIndex(state)) startIndexPause(state, step);
    state.standby = 'release';
    state.postponement = { revision: wantedRevision(spec), cordonEndMs: NEVER };
    // The replacement has not failed, so the next launch does not back off.
    noteSoundReplacement(state, replacement.meta.slotLaunch.generation);
    step.log('info', 'replacement-postponed', { instance: replacement.id });
  }
  if (state.postponement === null) {
    if (replacement === null && state.update?.isHalted !== false) state.indexWait = null;
    return;
  }
  const { revision, cordonEndMs } = state.postponement;
  const isWaiting = !areTasksMovable(state, 'replace', step) && isPostponed(state);
  const isPausing = (cordonEndMs === NEVER || replacement?.meta.workload !== 'healthy') && isInIndexPause(state, step);
  if (cordonEndMs === NEVER && mayWait && (isWaiting || isPausing) && revision === wantedRevision(spec)) return;
  // Meanwhile, the cluster may have grown toward its limits, or other slots may have filled the batch. The node then takes
  // tasks again, and waits for its turn.
  const isOvertaken = mayWait && state.update !== null && replacement === null && isBatchFull(state);
  if (cordonEndMs === NEVER && (isOvertaken || hasLostPlaceInBatch(state, step))) {
    state.postponement = null;
    state.update = null;
    return;
  }
  // If no replacement comes within the boot timeout, the cordon ends. Otherwise the slot would run no tasks at all.
  const endMs = earliest(cordonEndMs, after(step.nowMs, spec.policy.bootTimeoutMs));
  state.postponement = step.scheduleIfFuture(endMs) ? { revision, cordonEndMs: endMs } : null;
  if (replacement === null && state.postponement !== null) launchOwnReplacement(state, step);
}
