/**
 * Lets an update go on while the quota is full. A node that is down serves nothing, so it leaves, and its replacement gets
 * its part of the quota. Healthy nodes do so one at a time, each once every slot serves, and only for one of these reasons:
 *
 * - They fail most of their requests.
 * - Their version is rejected, and another node serves.
 * - The deployment has `replacesInPlace`.
 *
 * An empty slot normally gets the fallback version. So before a trial, the node first names its slot in the release record,
 * and whoever fills that slot then launches the spec's version (release/versions.ts). Only one slot does this.
 */
import { liveMembers } from '../../gossip/gossip.ts';
import type { Meta } from '../../gossip/member.ts';
import { isLimitedToFirstBatch } from '../../release/first-batch.ts';
import { formerVersion, type ReleaseRecord, releaseState } from '../../release/record.ts';
import { activeRollout } from '../../release/rollout.ts';
import { type Counts, failsMost } from '../../release/server-errors.ts';
import { vacatedSlot } from '../../release/versions.ts';
import type { Provisioning } from '../../slots/provisioning-state.ts';
import { countsErrors } from '../../spec/deployment.ts';
import { isCurrent, wantedRevision } from '../../spec/revision.ts';
import { isPaused } from '../../spec/spec.ts';
import { after } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { awsTimeMs } from '../aws-time.ts';
import { type LeaveFields, leave } from '../drain/draining.ts';
import { countRunningTasks, isBroken } from '../health/workload-health.ts';
import { everySlotServes, findReplacement } from '../peers/membership.ts';
import type { Step } from '../step.ts';
import { mustWaitForPeers } from './batch.ts';
import { minutesIn, pollErrors, spanBefore } from './error-counts.ts';
import { isBooting } from './recovery.ts';
import { goesFirst } from './rejected.ts';

/** Returns the launch of this node's replacement if a quota keeps refusing it, and the node may make room for it. */
function blockedLaunch(state: Writable<'release' | 'calls'>, step: Step): Provisioning | null {
  const { update, spec, identity, timings } = state;
  const own = state.provisionings.get(identity.slotLaunch.slot);
  if (own?.lastError?.kind !== 'quota' || own.failedAttempts < 2 || state.phase !== 'serving') return null;
  if (update?.isHalted !== false || update.targetRevision !== wantedRevision(spec)) return null;
  // A node that has just ended still counts toward the quota for a moment.
  if (step.scheduleIfFuture(after(update.startedMs, timings.brokenMs))) return null;
  if (findReplacement(state) !== null || countRunningTasks(state) > 0 || isPaused(spec.policy, step.wallMs))
    return null;
  const isDown = isBroken(state, step) && !isBooting(state, step);
  if (isDown) return own;
  if (!isFirstInLine(state) || !everySlotServes(state, { countsSelf: true })) return null;
  // This node can have begun its update during the trial, when no old node held the place of the first batch.
  if (isLimitedToFirstBatch(spec, state.release.record, awsTimeMs(state, step)) && mustWaitForPeers(state, true, step))
    return null;
  // A rollback restores a spec without the option, but the rejected version must leave in the way in which it came.
  const isRejected = goesFirst(state, state) && (state.release.cameInPlace || hasServingPeer(state));
  return spec.deployment?.replacesInPlace || isRejected || failsMostRequests(state, step) ? own : null;
}

const servingNodes = ({ gossip }: ReadonlyState): readonly Meta[] =>
  liveMembers(gossip).flatMap(({ meta }) => (meta.workload === 'healthy' && meta.leaving === null ? meta : []));

const hasServingPeer = (state: ReadonlyState): boolean =>
  servingNodes(state).some(({ slotLaunch }) => slotLaunch.slot !== state.identity.slotLaunch.slot);

/**
 * The metrics do not tell nodes apart. So the outdated nodes must have failed most requests before the new version served,
 * and their part of the latest requests must still explain that.
 */
function failsMostRequests(state: Writable<'release' | 'calls'>, step: Step): boolean {
  const { spec, release } = state;
  const serving = servingNodes(state);
  const portion = serving.filter(({ revision }) => !isCurrent(revision, spec)).length / serving.length;
  const nowMs = awsTimeMs(state, step);
  const servedMs = portion === 1 ? nowMs : activeRollout(spec, release.record)?.servedMs;
  if (!countsErrors(spec) || servedMs === undefined) return false;
  const reading = pollErrors(state, servedMs, step);
  if (reading === null || nowMs - reading.atMs > 2 * state.timings.metricPeriodMs) return false;
  return reading.series.some((series) => {
    const before = (atMs: number): Counts[] => minutesIn(state, reading, series, spanBefore(state, atMs));
    return failsMost(before(servedMs), 1, series.sparedMinutes) && failsMost(before(nowMs), portion, 0);
  });
}

/** True if no node in a lower slot is launching its replacement. */
const isFirstInLine = ({ gossip, identity }: ReadonlyState): boolean =>
  !liveMembers(gossip).some(
    ({ meta: { slotLaunch, provisioning } }) =>
      slotLaunch.slot < identity.slotLaunch.slot && provisioning.some(({ slot }) => slot === slotLaunch.slot),
  );

/** The record that names this node's slot for the trial, or null if it needs no such change. */
export function withVacatedSlot(
  state: Writable<'release' | 'calls'>,
  known: ReleaseRecord,
  step: Step,
): ReleaseRecord | null {
  const { spec } = state;
  const launch = blockedLaunch(state, step);
  if (launch === null || !awaitsTrial(state) || vacatedSlot(spec, known) !== null) return null;
  const { slot, generation } = launch.slotLaunch;
  return { ...known, vacated: { slot, generation, revision: wantedRevision(spec), specVersion: spec.version } };
}

const awaitsTrial = ({ spec, release: { record } }: ReadonlyState): boolean =>
  releaseState(spec, record).state === 'pending' && formerVersion(spec, record) !== null;

/** Drains this outdated node if only that makes room for its replacement. Returns true if it does. */
export function makeRoom(state: Writable<'release' | 'calls' | LeaveFields>, step: Step): boolean {
  const { release, spec, identity, timings } = state;
  const launch = blockedLaunch(state, step);
  const isNamed = vacatedSlot(spec, release.record)?.slot === identity.slotLaunch.slot;
  release.namedSinceMs = isNamed ? (release.namedSinceMs ?? step.nowMs) : null;
  // Between two attempts, the launch holds no claim that would delay the next caller.
  if (launch === null || launch.stage !== 'slot-record' || launch.isCallOpen) return false;
  if (awaitsTrial(state)) {
    // The peers must have read the record before they find the slot empty.
    const { namedSinceMs } = release;
    if (namedSinceMs === null || step.scheduleIfFuture(after(namedSinceMs, 2 * timings.recheckMs))) return false;
  }
  release.hasMadeRoom = true;
  state.provisionings.delete(launch.slot);
  step.log('warn', 'making-room', { error: launch.lastError?.code ?? null });
  leave(state, 'update', null, step);
  return true;
}
