/**
 * Launches the replacement of a node that keeps running meanwhile: for an update, a repair, or an avoided zone. Such a
 * launch can wait, so it backs off while its nodes leave again instead of taking over. A draining node launches its
 * replacement at once (drain/draining.ts).
 */
import { members } from '../../gossip/gossip.js';
import { releaseState } from '../../release/record.js';
import { pauseAfterFailuresMs } from '../../slots/nodes.js';
import { isCurrent } from '../../spec/revision.js';
import { after, NEVER } from '../../time.js';
import type { Writable } from '../access.js';
import { nextLaunchInOwnSlot } from '../peers/membership.js';
import type { Step } from '../step.js';
import { provision } from './provisioning.js';

export function launchOwnReplacement(state: Writable<'provisionings'>, step: Step): void {
  // A release applies to all newer nodes in the slot, so it would send the next one away too.
  if (state.standby === 'release' && state.meta.workload === 'healthy') return;
  if (state.postponement?.cordonEndMs === NEVER) return;
  const { count, atMs } = state.failedReplacements;
  if (step.scheduleIfFuture(after(atMs, pauseAfterFailuresMs(count, state.spec.policy)))) return;
  provision(state, 'required', nextLaunchInOwnSlot(state), step);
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
