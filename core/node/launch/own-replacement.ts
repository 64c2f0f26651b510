/**
 * Launches the replacement of a node that keeps running meanwhile: for an update, a repair, or an avoided zone. Such a
 * launch can wait, so it backs off while its nodes leave again instead of taking over. A draining node launches its
 * replacement at once (drain/draining.ts).
 */
import { liveMembers, members } from '../../gossip/gossip.ts';
import type { Member } from '../../gossip/member.ts';
import { releaseState } from '../../release/record.ts';
import { pauseAfterFailuresMs } from '../../slots/nodes.ts';
import { isCurrent } from '../../spec/revision.ts';
import { after, NEVER } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { nextLaunchInOwnSlot } from '../peers/membership.ts';
import type { Step } from '../step.ts';
import { provision } from './provisioning.ts';

export function launchOwnReplacement(state: Writable<'provisionings'>, step: Step): void {
  // A release applies to all newer nodes in the slot, so it would send the next one away too.
  if (state.standby === 'release' && state.meta.workload === 'healthy') return;
  if (state.postponement?.cordonEndMs === NEVER) return;
  if (step.scheduleIfFuture(after(state.failedReplacements.atMs, pauseMs(state)))) return;
  provision(state, 'required', nextLaunchInOwnSlot(state), step);
}

/** After this many failed replacements, the usual pause has reached the boot timeout. */
const LASTING_FAILURES = 6;
/** A failed node can wait five minutes for the reconciler, however short the boot timeout is. */
const MIN_LASTING_PAUSE_MS = 10 * MINUTE_MS;

/**
 * Returns the pause after the last failed replacement. Up to half of the nodes can be sick and launch their replacements
 * without a canary. If those keep failing, each sick node pauses for longer than a replacement runs, so that together they
 * add less than a quarter to the cluster.
 */
function pauseMs({ failedReplacements: { count }, spec: { policy }, repair, gossip, identity }: ReadonlyState): number {
  const isSickPeer = ({ meta }: Member): boolean =>
    meta.workload === 'unhealthy' && meta.slotLaunch.slot !== identity.slotLaunch.slot;
  const isLasting = count >= LASTING_FAILURES && repair.isReplacing && liveMembers(gossip).some(isSickPeer);
  return isLasting ? Math.max(2 * policy.bootTimeoutMs, MIN_LASTING_PAUSE_MS) : pauseAfterFailuresMs(count, policy);
}

/** Counts the newer nodes that end before this one. A change of the spec may fix their problem, and resets the count. */
export function trackFailedReplacements(state: Writable<'failedReplacements'>, step: Step): void {
  const { version: specVersion } = state.spec;
  if (state.failedReplacements.specVersion !== specVersion) {
    state.failedReplacements = { ...state.failedReplacements, specVersion, count: 0, zones: {} };
  }
  // A version that works nowhere must not keep the former one out of the zones in which it was tried.
  const release = releaseState(state.spec, state.release.record);
  const hasVersionFailed = release.state === 'failed' && release.former !== null;
  if (state.failedReplacements.hasVersionFailed !== hasVersionFailed) {
    state.failedReplacements = { ...state.failedReplacements, hasVersionFailed, zones: {} };
  }
  const own = state.identity.slotLaunch;
  for (const { status, meta } of members(state.gossip)) {
    const { slot, generation } = meta.slotLaunch;
    const { count, generation: counted, zones } = state.failedReplacements;
    if (slot !== own.slot || generation <= Math.max(counted, own.generation)) continue;
    const isEnded = meta.leaving === null ? status === 'dead' : meta.leaving.cause !== 'interruption';
    if (!isEnded) continue;
    // A node that is sent away says nothing about its zone. A canary leaves in the same way after it has failed.
    const isSentAway = meta.leaving?.cause === 'surplus' && state.repair.shared.illness === null;
    const hasBadVersion = hasVersionFailed && isCurrent(meta.revision, state.spec);
    const blamesZone = meta.workload !== 'healthy' && !isSentAway && !hasBadVersion;
    const failed = blamesZone ? { ...zones, [meta.zone]: generation } : zones;
    if (meta.workload === 'healthy') noteSoundReplacement(state, generation);
    state.failedReplacements = {
      ...state.failedReplacements,
      generation,
      count: count + 1,
      atMs: step.nowMs,
      zones: failed,
    };
  }
}

/** Gossip forgets a node long before its slot has had this many more. */
const MAX_SOUND = 8;

/** Notes that a replacement leaves although it is healthy. Its gossip record does not show that once its workloads stop. */
export function noteSoundReplacement(state: Writable<'failedReplacements'>, generation: number): void {
  const sound = [...state.failedReplacements.sound, generation].slice(-MAX_SOUND);
  state.failedReplacements = { ...state.failedReplacements, generation, sound };
}
