/**
 * Keeps the spec up to date. One node polls SSM for the whole cluster. The others read the spec only when a peer
 * publishes another version than theirs.
 *
 * SSM counts from 1 again if the parameter is deleted and restored. So the time of the write decides which of two specs
 * is newer, and the version only if their times are close or unknown.
 */
import { cachedForLast } from '../../cached.ts';
import type { Outcome } from '../../cloud/calls.ts';
import { gossipHealth, liveMembers } from '../../gossip/gossip.ts';
import { randomInt } from '../../rng.ts';
import { sizedSpec } from '../../scaling/size.ts';
import { parseSpec } from '../../spec/parse.ts';
import { keptSize } from '../../spec/size-override.ts';
import { type Spec, specParameterName } from '../../spec/spec.ts';
import { after } from '../../time.ts';
import { MINUTE_MS, SECOND_MS } from '../../units.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { isCallPending, sendCall } from '../calls.ts';
import { addNewTargets } from '../health/targets.ts';
import { isPoller } from '../peers/membership.ts';
import { isSizeOutdated, startScaling } from '../scaling/size-record.ts';
import type { Step } from '../step.ts';

const parsePolledSpec = cachedForLast(parseSpec);

/** How long a node waits for a newer spec or size. After that, it assumes an outage and goes on with what it has. */
const MAX_WAIT_MS = 10_000;
/** Half of the 40 reads per second that Parameter Store allows an account in a Region by default. */
const READS_PER_SECOND = 20;
const MIN_SPREAD_MS = 500;
/** The clocks of SSM's servers are assumed to differ by less than this. */
const SSM_CLOCK_SKEW_MS = 2_000;

/** How long a deployment gets to restore a larger size from `synkti scale`. It normally needs some seconds. */
const KEPT_SIZE_WAIT_MS = 5 * MINUTE_MS;

/** Returns the time in which all nodes of a cluster may read the spec once. */
export const specReadSpreadMs = (nodes: number): number => (nodes * SECOND_MS) / READS_PER_SECOND;

/** Spreads out the reads of nodes that learn of a newer spec at the same time. */
const spreadMs = ({ spec, gossip }: Pick<ReadonlyState, 'spec' | 'gossip'>): number =>
  Math.max(MIN_SPREAD_MS, specReadSpreadMs(Math.max(spec.desired, gossipHealth(gossip).live)));

/** Plans a read if a member has published a newer spec version. */
export function handleSpecVersion(state: Writable<'newestSpec' | 'specDueMs'>, version: number, step: Step): void {
  if (version <= state.newestSpec.version) return;
  state.newestSpec = { version, sinceMs: step.nowMs };
  // This replaces the periodic check, which comes at the same time on nodes that started together.
  state.specDueMs = after(step.nowMs, randomInt(step.rng, spreadMs(state)));
}

/** True if the node knows that its spec or its size is outdated, and still expects to read the newer one soon. */
export function awaitsNewerSpec(state: ReadonlyState, step: Step): boolean {
  const { newestSpec, spec, scaling } = state;
  const maxWaitMs = MAX_WAIT_MS + spreadMs(state) - MIN_SPREAD_MS;
  const awaitsSpec = newestSpec.version > spec.version && step.nowMs - newestSpec.sinceMs < maxWaitMs;
  return awaitsSpec || (isSizeOutdated(state) && step.nowMs - scaling.newest.sinceMs < MAX_WAIT_MS);
}

/** The spec version in this node's gossip record. */
export const publishedSpecVersion = ({ spec, specAnnouncement }: ReadonlyState): number =>
  Math.max(spec.version, specAnnouncement?.version ?? 0);

export function reconcileSpec(
  state: Writable<'specDueMs' | 'newestSpec' | 'specAnnouncement' | 'calls'>,
  step: Step,
): void {
  const { specAnnouncement, newestSpec, spec } = state;
  if (specAnnouncement !== null && !step.scheduleIfFuture(specAnnouncement.untilMs)) state.specAnnouncement = null;
  if (isCallPending(state, 'spec') || step.scheduleIfFuture(state.specDueMs)) return;
  const isOutdated = newestSpec.version > spec.version;
  state.specDueMs = step.wakeIn(
    isOutdated ? Math.max(state.timings.recheckMs, spreadMs(state)) : state.timings.specPollMs,
  );
  const versions = liveMembers(state.gossip).map(({ meta }) => meta.specVersion);
  // A version that no member publishes any longer may be one of a deleted parameter.
  state.newestSpec = { ...newestSpec, version: Math.min(newestSpec.version, Math.max(spec.version, ...versions)) };
  // A peer with a lower version may have read the restored parameter.
  if (isOutdated || versions.some((version) => version < spec.version) || isPoller(state)) readSpec(state, step);
}

/** SSM can return an earlier value for a while after a write, and that must not undo the change. */
function isNewer(read: Spec, own: Spec): boolean {
  const aheadMs = read.changedMs === undefined || own.changedMs === undefined ? 0 : read.changedMs - own.changedMs;
  return Math.abs(aheadMs) > SSM_CLOCK_SKEW_MS ? aheadMs > 0 : read.version > own.version;
}

/** Forgets what this node remembers by the versions of a deleted parameter, and makes its peers read the new one. */
function restartVersions(state: Writable<'specAnnouncement' | 'scaling' | 'update' | 'release'>, step: Step): void {
  state.specAnnouncement = { version: state.spec.version + 1, untilMs: step.wakeIn(state.timings.specPollMs) };
  state.scaling.lastFixedSpecVersion = -1;
  state.release.readAtSpecVersion = 0;
  if (state.update?.isHalted) state.update = null;
}

export function readSpec(state: Writable<'calls'>, step: Step): void {
  const call = { op: 'readSpec', parameter: specParameterName(state.spec.cluster) } as const;
  sendCall(state, 'spec', call, handleSpec, step);
}

function handleSpec(
  state: Writable<
    'spec' | 'scaling' | 'targets' | 'membersChanged' | 'replicas' | 'specAnnouncement' | 'update' | 'release'
  >,
  outcome: Outcome<'readSpec'>,
  step: Step,
): void {
  // The next poll serves as the retry.
  if (!outcome.ok) return;
  const parsed = parsePolledSpec(outcome.value);
  if (!parsed.ok) {
    step.log('error', 'spec-unreadable', { problem: parsed.error });
    return;
  }
  const spec = parsed.value;
  const isSameCluster = spec.cluster === state.spec.cluster && spec.clusterUid === state.spec.clusterUid;
  if (!isSameCluster || !isNewer(spec, state.spec)) return;
  // With this spec, the nodes that the deployment is about to keep would drain.
  const isFresh = step.wallMs - (spec.changedMs ?? 0) < KEPT_SIZE_WAIT_MS;
  if (isFresh && keptSize(state.spec, spec, step.wallMs) !== null) return;
  // A cluster that starts to scale with its load keeps its current size.
  const { desired, removedSlots = [] } = state.spec;
  if (state.spec.scaling === undefined && spec.scaling !== undefined) startScaling(state, step);
  if (spec.version <= state.spec.version) restartVersions(state, step);
  state.spec = sizedSpec(spec, state.scaling.record ?? { desired, removedSlots });
  state.membersChanged = true;
  state.replicas.isLayoutStale = true;
  // A draining node joins no further target groups.
  if (state.drain === null) addNewTargets(state, step.nowMs);
  step.log('info', 'spec-adopted', { version: spec.version, desired: state.spec.desired });
}
