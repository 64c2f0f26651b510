/**
 * Keeps the spec up to date. One node polls SSM for the whole cluster. The others read the spec only when a peer
 * publishes a newer version than theirs.
 */
import type { Outcome } from '../../cloud.js';
import { gossipHealth } from '../../gossip/gossip.js';
import { randomInt } from '../../rng.js';
import { sizedSpec } from '../../scaling/size.js';
import { parseSpec } from '../../spec/parse.js';
import { specParameterName } from '../../spec/spec.js';
import { after } from '../../time.js';
import { SECOND_MS } from '../../units.js';
import type { ReadonlyState, Writable } from '../access.js';
import { isCallPending, sendCall } from '../calls.js';
import { addNewTargets } from '../health/targets.js';
import { isPoller } from '../peers/membership.js';
import { isSizeOutdated, startScaling } from '../scaling/size-record.js';
import type { Step } from '../step.js';

/** How long a node waits for a newer spec or size. After that, it assumes an outage and goes on with what it has. */
const MAX_WAIT_MS = 10_000;
/** Half of the 40 reads per second that Parameter Store allows an account in a Region by default. */
const READS_PER_SECOND = 20;
const MIN_SPREAD_MS = 500;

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

export function reconcileSpec(state: Writable<'specDueMs' | 'calls'>, step: Step): void {
  if (isCallPending(state, 'spec') || step.scheduleIfFuture(state.specDueMs)) return;
  const isOutdated = state.newestSpec.version > state.spec.version;
  state.specDueMs = step.wakeIn(
    isOutdated ? Math.max(state.timings.recheckMs, spreadMs(state)) : state.timings.specPollMs,
  );
  if (isOutdated || isPoller(state)) readSpec(state, step);
}

export function readSpec(state: Writable<'calls'>, step: Step): void {
  const call = { op: 'readSpec', parameter: specParameterName(state.spec.cluster) } as const;
  sendCall(state, 'spec', call, handleSpec, step);
}

function handleSpec(
  state: Writable<'spec' | 'scaling' | 'targets' | 'membersChanged' | 'replicas'>,
  outcome: Outcome<'readSpec'>,
  step: Step,
): void {
  // The next poll serves as the retry.
  if (!outcome.ok) return;
  const parsed = parseSpec(outcome.value);
  if (!parsed.ok) {
    step.log('error', 'spec-unreadable', { problem: parsed.error });
    return;
  }
  const spec = parsed.value;
  const isSameCluster = spec.cluster === state.spec.cluster && spec.clusterUid === state.spec.clusterUid;
  if (!isSameCluster || spec.version <= state.spec.version) return;
  // A cluster that starts to scale with its load keeps its current size.
  const { desired, removedSlots = [] } = state.spec;
  if (state.spec.scaling === undefined && spec.scaling !== undefined) startScaling(state, step);
  state.spec = sizedSpec(spec, state.scaling.record ?? { desired, removedSlots });
  state.membersChanged = true;
  state.replicas.isLayoutStale = true;
  // A draining node joins no further target groups.
  if (state.drain === null) addNewTargets(state, step.nowMs);
  step.log('info', 'spec-adopted', { version: spec.version, desired: state.spec.desired });
}
