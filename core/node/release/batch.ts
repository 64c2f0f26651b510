/**
 * Decides which outdated nodes replace themselves at the same time. Until the version has proved itself, that is one
 * node. Afterwards it is as many as the surge allows (release/surge.ts), and each slot that finishes lets the next start.
 * The slots of the first batch keep their places until its server errors are judged (release/first-batch.ts).
 *
 * Nobody hands out the places. A node counts the slots that are ahead of it: all lower slots that are outdated, whether
 * or not they have started, and all others that are being replaced. Of two nodes that start in the same moment, the
 * higher one has thus counted the lower one, however late gossip is. Nodes with a rejected version come before all others.
 *
 * If EC2 refuses the launch of a node in a batch, the node gives up its place and publishes half the size of the batch.
 * The smallest published size applies to all nodes, until the node that published it has been replaced. A batch of one
 * never gives up. So a spot quota with room for a few nodes slows the update down, and does not move it to on-demand.
 */
import { liveMembers } from '../../gossip/gossip.ts';
import type { Meta } from '../../gossip/member.ts';
import { isLimitedToFirstBatch } from '../../release/first-batch.ts';
import { formerVersion, releaseState } from '../../release/record.ts';
import { isRollback } from '../../release/rollout.ts';
import { surgeWithinLimits, withinLimits } from '../../release/surge.ts';
import type { Provisioning } from '../../slots/provisioning-state.ts';
import { isSpotQuota } from '../../slots/refusal.ts';
import { isCurrent, isDisplaced, isSameVersion, wantedRevision } from '../../spec/revision.ts';
import { slotsOf } from '../../spec/spec.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { awsTimeMs } from '../aws-time.ts';
import { findReplacement } from '../peers/membership.ts';
import type { Step } from '../step.ts';
import { goesFirst } from './rejected.ts';

/**
 * A rollback does not wait for one trial node, because its version has worked before and the deployed one may be doing
 * harm. Its whole first batch is on trial instead, so no node drains before the version has proved itself again.
 */
function allowedSurge({ spec, release: { record } }: ReadonlyState): number {
  const verdict = releaseState(spec, record);
  const hasWorked = verdict.state === 'pending' && verdict.trial === null && isRollback(spec, record);
  return verdict.state === 'proven' || hasWorked ? surgeWithinLimits(spec) : 1;
}

/** How many slots may be updated at once now. */
export function batchSize(state: ReadonlyState): number {
  const surge = allowedSurge(state);
  if (surge === 1) return 1;
  const limits = liveMembers(state.gossip).map(({ meta }) => meta.batchLimit ?? surge);
  return Math.min(surge, state.batch.limit?.size ?? surge, ...limits);
}

/**
 * True if the batch has no place for this node. A broken node skips the healthy peers that only wait for their turn,
 * because they in turn wait until every slot serves.
 */
export function mustWaitForPeers(state: ReadonlyState, isHealthy: boolean, step: Step): boolean {
  if (state.batch.limit !== null && step.scheduleIfFuture(state.batch.limit.retryMs)) return true;
  const { slot, generation } = state.identity.slotLaunch;
  const slots = slotsOf(state.spec);
  const isRejected = goesFirst(state, state);
  // A higher slot can have started while this one was down. A second node would double the share of a bad version.
  const countsHigherSlots = allowedSurge(state) > 1 || isHealthy;
  const ahead = new Set<number>(countsHigherSlots ? slotsBeingReplaced(state) : []);
  const countsUpdated =
    isHealthy && !isRejected && isLimitedToFirstBatch(state.spec, state.release.record, awsTimeMs(state, step));
  for (const { id, meta } of liveMembers(state.gossip)) {
    const other = meta.slotLaunch.slot;
    if (id === state.identity.id || !slots.has(other)) continue;
    if (other === slot) {
      // A healthy node first takes over from the older node in its slot.
      if (meta.leaving !== null || (isHealthy && meta.slotLaunch.generation < generation)) return true;
      continue;
    }
    if (countsUpdated && isCurrent(meta.revision, state.spec)) ahead.add(other);
    const isBefore = isHealthy && goesFirst(state, meta) !== isRejected ? !isRejected : other < slot;
    const hasTurn = isBefore && (isHealthy || meta.workload !== 'healthy');
    if (meta.leaving !== null || (hasTurn && mayBeOutdated(state, meta))) ahead.add(other);
  }
  return fillBatch(state, ahead);
}

/** True if these slots leave no place for this node. A rejected node waits for repairs only at the limits of the cluster. */
function fillBatch(state: ReadonlyState, ahead: ReadonlySet<number>): boolean {
  const size = batchSize(state);
  if (ahead.size < size) return false;
  if (!goesFirst(state, state) || withinLimits(state.spec, ahead.size + 1) <= ahead.size) return true;
  const updating = liveMembers(state.gossip).flatMap(({ meta }) =>
    ahead.has(meta.slotLaunch.slot) && !isCurrent(meta.revision, state.spec) ? meta.slotLaunch.slot : [],
  );
  return new Set(updating).size >= size;
}

/** True if the batch has shrunk since this healthy node joined it, and has no place for it. */
export const hasLostPlaceInBatch = (state: ReadonlyState, step: Step): boolean =>
  state.meta.workload === 'healthy' &&
  batchSize(state) < (state.update?.batchSize ?? 0) &&
  mustWaitForPeers(state, true, step);

/** Peers do not see a node that pauses after a failed replacement, so they can have filled the batch meanwhile. */
export const isBatchFull = (state: ReadonlyState): boolean => fillBatch(state, new Set(slotsBeingReplaced(state)));

/** The other slots whose node has a replacement or launches one. A standby node replaces nothing, and can stay for long. */
function slotsBeingReplaced({ gossip, spec, identity }: ReadonlyState): number[] {
  const live = liveMembers(gossip).map(({ meta }) => meta);
  const newest = new Map<number, number>();
  for (const { slotLaunch } of live) {
    newest.set(slotLaunch.slot, Math.max(slotLaunch.generation, newest.get(slotLaunch.slot) ?? 0));
  }
  return live.flatMap(({ slotLaunch: { slot, generation }, standby, provisioning }) => {
    if (slot === identity.slotLaunch.slot || !slotsOf(spec).has(slot) || standby === 'keep') return [];
    return generation < (newest.get(slot) ?? 0) || provisioning.some((launch) => launch.slot === slot) ? slot : [];
  });
}

/** A peer's revision depends on what it has read, and it can be behind or ahead of this node: see release/drift.ts. */
function mayBeOutdated(state: ReadonlyState, peer: Meta): boolean {
  const { spec, release, revision, gossip } = state;
  if (!isCurrent(peer.revision, spec) || (isDisplaced(revision) && peer.specVersion < spec.version)) return true;
  // A peer that hands its slot over may already know of a proof, after which this node needs no update.
  const { slot, generation } = peer.slotLaunch;
  const isSuccessor = ({ slotLaunch }: Meta): boolean => slotLaunch.slot === slot && slotLaunch.generation > generation;
  const isUnproven = formerVersion(spec, release.record) !== null;
  return isUnproven && peer.standby === 'none' && liveMembers(gossip).some(({ meta }) => isSuccessor(meta));
}

/** The slots that may be choosing their pools along with this node's, because their replacements have not joined yet. */
export function slotsInBatch(state: ReadonlyState): readonly number[] {
  const { update, leaving, gossip, spec } = state;
  if (update === null || update.isHalted || update.batchSize === 1 || leaving !== null) return [];
  const live = liveMembers(gossip).map(({ meta }) => meta);
  const slotsWith = (isUpToDate: boolean): number[] =>
    live.flatMap(({ revision, slotLaunch }) => (isCurrent(revision, spec) === isUpToDate ? slotLaunch.slot : []));
  const updated = new Set(slotsWith(true));
  const first = [...new Set(slotsWith(false))].sort((a, b) => a - b).slice(0, update.batchSize);
  return first.filter((slot) => !updated.has(slot));
}

/** Gives up this node's place in a batch if EC2 has refused its launch. */
export function shrinkRefusedBatch(state: Writable<'update' | 'batch' | 'provisionings'>, step: Step): void {
  const { update, batch, spec, identity } = state;
  if (batch.limit?.revision !== wantedRevision(spec) || isCurrent(state.revision, spec)) batch.limit = null;
  // A place seems free for a moment if gossip brings the end of a peer's launch before its new node.
  if (batch.limit !== null && update === null && slotsBeingReplaced(state).length >= batchSize(state))
    batch.limit = { ...batch.limit, retryMs: step.wakeIn(state.timings.recheckMs) };
  if (update === null || update.batchSize === 1) return;
  const own = state.provisionings.get(identity.slotLaunch.slot);
  // The launch first writes its result to the slot record. Otherwise its claim would delay the next caller.
  if (update.isRefused && own?.stage !== 'advance') state.update = null;
  if (update.isRefused || own?.stage !== 'advance' || own.isCallOpen || !isRefused(state, own)) return;
  // A slot that is down, or soon will be, needs this launch whatever it costs.
  if (state.leaving !== null || state.meta.workload !== 'healthy' || state.repair.wantsReplacement) return;
  // Start a new cycle of attempts. Otherwise the refusals of this batch would count toward the fallback to on-demand.
  const cycle = (spec.launch.onDemandAfter ?? 0) + 1;
  const attempt = Math.ceil(own.slotLaunch.attempt / cycle) * cycle;
  state.provisionings.set(own.slot, { ...own, slotLaunch: { ...own.slotLaunch, attempt } });
  state.update = { ...update, isRefused: true };
  const size = Math.floor(update.batchSize / 2);
  // Gossip needs a moment to show which launches of the batch have succeeded.
  batch.limit = { revision: wantedRevision(spec), size, retryMs: step.wakeIn(state.timings.recheckMs) };
  step.log('warn', 'update-batch-reduced', { size, error: own.lastError?.code ?? null });
}

/**
 * True for a refusal that a smaller batch may avoid. A lack of spot capacity is none while the launch can fall back to
 * on-demand, because a single node would do that too, and a rollback must not take hours during a shortage.
 */
function isRefused({ identity, spec }: ReadonlyState, { event, lastError, refusal }: Provisioning): boolean {
  if (event !== 'nothing-launched' || lastError === null) return false;
  const { kind, code } = lastError;
  const canFallBack = spec.launch.onDemandAfter !== null;
  // An on-demand node frees no spot quota when it ends, so waiting would not help.
  if (kind === 'quota') return !isSpotQuota({ kind, code }) || identity.lifecycle === 'spot' || !canFallBack;
  return kind === 'capacity' && !(canFallBack && refusal?.isSpotOnly);
}

/**
 * After a rollback, this node is up to date again, but the replacement that it launched is still on its way.
 * This sends it away. Otherwise a whole batch would take the version that was just rolled back.
 */
export function releaseObsoleteReplacement(state: Writable<'batch' | 'standby'>): void {
  const { update, batch, meta, interruption } = state;
  if (update !== null)
    batch.obsoleteRevision =
      update.batchSize > 1 || goesFirst(state, { revision: update.targetRevision }) ? update.targetRevision : null;
  if (batch.obsoleteRevision === null || state.phase !== 'serving' || state.standby !== 'none') return;
  const replacement = findReplacement(state)?.meta;
  if (replacement === undefined || isCurrent(replacement.revision, state.spec)) return;
  // A replica that has moved to the replacement would be missing until it had started here again.
  const isNeeded = meta.workload !== 'healthy' || interruption.risk !== null || replacement.runningReplicas !== 0;
  if (isNeeded || !isSameVersion(replacement.revision, batch.obsoleteRevision)) return;
  state.standby = 'release';
  batch.obsoleteRevision = null;
}
