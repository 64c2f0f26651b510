/**
 * Provisioning launches one node for an empty slot, even if several callers try at the same time. The callers
 * are the draining node, its peers, and the fallback functions. Each runs its own copy of this state machine in a loop:
 * `planAttempt` chooses the pools (plan.ts), `dueCall` returns the next AWS call, `markSent` notes that it was sent, and
 * `handleResponse` selects the next stage.
 *
 * This is stateless failover: a caller needs nothing from the lost node or from a leader, because EC2 and the slot
 * record in S3 have all that it must know. Two mechanisms prevent duplicate nodes:
 *
 * 1. All callers send EC2 the same client token for the same launch attempt (see launch.ts). That alone is not enough,
 *    because AWS does not document which callers share the token of a fleet, or for how long.
 * 2. Before it launches, a caller claims the attempt in the slot record in S3. The write is conditional, so only one
 *    caller wins, and the others poll the record for the result. If a claim does not change for `CLAIM_TIMEOUT_MS`, its
 *    owner is presumed dead. Another caller then searches EC2 for a node, and takes over if there is none.
 *    If S3 keeps failing for `RECORD_TIMEOUT_MS`, a caller launches without a claim. Should that produce two nodes,
 *    they discover each other, and one of them terminates itself.
 *
 * A `SlotLaunch` names a slot (the place of one node), its generation, and an attempt.
 *
 * An attempt is one launch request, with its own token. If it finds no capacity, the next attempt follows. If its node
 * ends before it joins, the slot's next generation starts again at attempt 0. A `required` provisioning continues until
 * it succeeds, whereas a `best-effort` one, such as for a standby node, gives up.
 *
 * Each stage makes one call. When nothing goes wrong, a caller passes through the first seven in order.
 *
 *     Stage        Call                                     Next stage
 *     slot-record  read the slot record                     claim; watch if the record names a node; if another
 *                                                           caller has the claim, poll until it times out, then search;
 *                                                           pause once if smaller sizes may have spot capacity
 *     claim        write this caller's claim to the record  count, or launch if no limit can apply; slot-record if
 *                                                           another caller wrote first
 *     count        list the nodes, and read other records   launch; release if the launch must wait
 *     share        read other records, if a zone's Spot     launch; claim, for other zones or On-Demand; release if
 *                  nodes are limited (provisioning-share.ts) the launch is only for Spot
 *     launch       ask EC2 for a node                       record; after an error, see provisioning-launch.ts
 *     record       write the new node's ID to the record    watch
 *     watch        check on the node until it joins         advance if it ends or does not boot in time
 *
 *     search       look for a node that may have launched   watch if there is one; else claim to take over, or
 *                                                           keep searching if EC2 said that the token was used
 *     advance      write the next attempt to the record     slot-record, after a backoff
 *     release      remove the claim to wait, to give up, or slot-record, after a backoff; over after giving up
 *                  after a configuration error
 *     over         none
 *
 * No stage sees the node join the cluster. The caller simply discards its provisioning once the slot is filled.
 *
 * Three rules hold throughout:
 *
 * - An attempt has launched nothing only if EC2 says so. After a lost response, the caller retries with the same token.
 * - EC2 lists new instances with a delay. If a token was already used, its node counts as missing only after a search
 *   of `SEARCH_TIMEOUT_MS`. The next generation then starts.
 * - A retry keeps the pools and the capacity type of its attempt, even if on-demand capacity is requested in the
 *   meantime. EC2 would reject the same token with other parameters.
 */

import { backoffMs } from '../backoff.ts';
import {
  type Claim,
  type CloudCall,
  isDenied,
  type LaunchedNode,
  type NodeView,
  type Outcome,
  type SlotRecord,
  type TaggedOutcome,
} from '../cloud/calls.ts';
import type { SlotLaunch } from '../cloud/slot-generation.ts';
import { invariant, mustExist } from '../invariant.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import { after, type Context, type MonoMs, NEVER, type WallMs } from '../time.ts';
import { isFailedAttempt, slotsAwaitingProbes, usesProbes } from './failed-attempts.ts';
import { compareSlotLaunches, launchRequest } from './launch.ts';
import {
  type Census,
  hasRoom,
  isCounted,
  isUnlisted,
  mayHaveRoom,
  showsNoLaunch,
  takeCensus,
  takeRepairCensus,
  withoutFirstDoubt,
} from './launch-limit.ts';
import {
  bootPauseMs,
  failedStarts,
  findNodes,
  generationOf,
  hasNotice,
  inSlot,
  isBootOverdue,
  isLiveNode,
  isServing,
} from './nodes.ts';
import { chooseCapacityType, planFor } from './plan.ts';
import { configurationBackoffMs, handleLaunchResult, isConfigurationError } from './provisioning-launch.ts';
import { beforeLaunch, handleShareRecord, shareCall } from './provisioning-share.ts';
import {
  advanceGeneration,
  CLAIM_TIMEOUT_MS,
  type HoldCause,
  type Provisioning,
  resetAttempt,
  retrySoon,
  SEARCH_TIMEOUT_MS,
  startProvisioning,
  startWatching,
  WATCH_INTERVAL_MS,
  withSlotNodes,
} from './provisioning-state.ts';
import { awaitsSmallerSizes, refusalFor } from './refusal.ts';

/** How long S3 may fail before a caller launches without a claim. A higher value delays launches during an outage. */
export const RECORD_TIMEOUT_MS = 10_000;
/**
 * The same limit for a caller whose last launch was denied. Its next launch is likely to use up another token without a
 * node. Unless the slot record says so, such a token costs the next caller a whole search.
 */
export const DENIED_RECORD_TIMEOUT_MS = SEARCH_TIMEOUT_MS;
/** How often a caller tries to write its final result to the slot record before it continues without that. */
const MAX_RECORD_WRITES = 3;
/** The deciding node reads a slot record twice within this time. A higher value delays the fallback to on-demand. */
const SIZER_WAIT_MS = 10_000;

/** The first and the longest pause of a launch that is held back. Higher values save calls, but notice later that it may go on. */
const HOLD_PAUSES_MS = [4_000, 30_000] as const;

type WriteOutcome = Outcome<'writeSlotRecord'>;

/** Starts a provisioning in the stage `watch`, for a node that another caller launched. */
export function watchLaunched(
  slotLaunch: SlotLaunch,
  instanceId: string,
  ctx: Context,
  listed: readonly NodeView[] = [],
): Provisioning {
  return startWatching(startProvisioning('required', slotLaunch, ctx, listed), instanceId, ctx.nowMs, ctx);
}

/**
 * Returns the call of the current stage, or null if none is due. The caller sends it and calls {@link markSent}.
 * @param onDemandRequested whether a waiting task's deadline calls for On-Demand capacity in this slot
 */
export function dueCall(state: Provisioning, spec: Spec, ctx: Context, onDemandRequested = false): CloudCall | null {
  if (state.isCallOpen || state.dueMs > ctx.nowMs) return null;
  const { slot, slotLaunch, etag, launched } = state;
  const plan = planFor(state.plan, slotLaunch);
  const trial = spec.launch.trial === undefined ? {} : { isTrial: true };
  const refusal = refusalFor(state.refusal, slotLaunch);
  const notes = { ...trial, ...(refusal && { refusal }) };
  // A write replaces the whole record, so it removes any claim that it does not repeat.
  const writeRecord = { op: 'writeSlotRecord', bucket: spec.bucket, slot, slotLaunch, etag, ...notes } as const;
  switch (state.stage) {
    case 'slot-record':
      return { op: 'readSlotRecord', bucket: spec.bucket, slot };
    case 'claim':
      return { ...writeRecord, claim: ownClaim(state, ctx), ...(plan && { plan }) };
    case 'count':
      return countCall(state, spec);
    case 'share':
      return shareCall(state, spec);
    case 'launch': {
      const capacityType = chooseCapacityType(state, spec, onDemandRequested);
      return { op: 'launch', request: launchRequest(spec, slotLaunch, capacityType, plan) };
    }
    case 'record':
      if (!mustExist(launched, 'A provisioning records a node only after it has launched one.')) return writeRecord;
      return {
        ...writeRecord,
        launched: { ...launched, atMs: toWallTime(launched.atMs, ctx) },
        ...(plan?.isSpot && { plan }),
      };
    case 'advance':
    case 'release':
      return writeRecord;
    case 'search':
    case 'watch':
      return findNodes(spec, slot);
    case 'over':
      return null;
  }
}

function ownClaim({ claimant, searchingSinceMs }: Provisioning, ctx: Context): Claim {
  const claim = { by: claimant, atMs: ctx.wallMs };
  return searchingSinceMs === null ? claim : { ...claim, searchingSinceMs: toWallTime(searchingSinceMs, ctx) };
}

/** Notes that the caller has sent the call that {@link dueCall} returned. Nothing is due until its response arrives. */
export function markSent(state: Provisioning, call: CloudCall): Provisioning {
  invariant(!state.isCallOpen, 'A provisioning has at most one call in flight.');
  const capacityType = call.op === 'launch' ? call.request.capacityType : state.capacityType;
  const hold = call.op === 'launch' ? null : state.hold;
  return { ...state, isCallOpen: true, dueMs: NEVER, capacityType, hold };
}

/** Handles the response to the call in flight. In the returned state, `event` tells the caller what happened. */
export function handleResponse(state: Provisioning, response: TaggedOutcome, spec: Spec, ctx: Context): Provisioning {
  invariant(state.isCallOpen, 'A provisioning gets a response only while its call is in flight.');
  const isSlotListing = response.op === 'findNodes' && state.stage !== 'count';
  const informed = isSlotListing && response.outcome.ok ? withSlotNodes(state, response.outcome.value) : state;
  const next = finishStage({ ...informed, event: null, isCallOpen: false }, response, spec, ctx);
  invariant(next.stage === 'over' || next.dueMs !== NEVER, 'A provisioning has a next call until it is over.');
  invariant(next.slotLaunch.generation >= state.slotLaunch.generation, 'The generation of a slot never decreases.');
  return next;
}

/** An agent or an operator drops a launch without a last write. Later callers tell that from this time. */
export const withRefusalTime = (previous: Provisioning, next: Provisioning, { wallMs }: Context): Provisioning =>
  previous.stage === 'launch' && next.refusal !== undefined && next.refusal !== previous.refusal
    ? { ...next, refusal: { ...next.refusal, activeMs: wallMs } }
    : next;

function finishStage(state: Provisioning, { op, outcome }: TaggedOutcome, spec: Spec, ctx: Context): Provisioning {
  const { stage } = state;
  if (stage === 'slot-record' && op === 'readSlotRecord') return handleSlotRecord(state, outcome, spec, ctx);
  if (stage === 'claim' && op === 'writeSlotRecord') return handleClaimResult(state, outcome, spec, ctx);
  if (stage === 'count' && op === 'findNodes') return handleListing(state, outcome, spec, ctx);
  if (stage === 'count' && op === 'readSlotRecord') return handleOtherRecord(state, outcome, spec, ctx);
  if (stage === 'share' && op === 'readSlotRecord') return handleShareRecord(state, outcome, spec, ctx);
  if (stage === 'launch' && op === 'launch') return handleLaunchResult(state, outcome, spec, ctx);
  if (stage === 'record' && op === 'writeSlotRecord') return handleRecordResult(state, outcome, ctx);
  if (stage === 'watch' && op === 'findNodes') return handleWatchResult(state, outcome, spec, ctx);
  if (stage === 'search' && op === 'findNodes') return handleSearchResult(state, outcome, ctx);
  if (stage === 'advance' && op === 'writeSlotRecord') return startNextAttempt(state, outcome, ctx);
  if (stage === 'release' && op === 'writeSlotRecord') return handleReleaseResult(state, outcome, ctx);
  invariant(false, 'A provisioning gets the response to the call of its current stage.');
  return retrySoon(state, ctx);
}

/** Decides from the slot record whether this caller claims the attempt, waits for another caller, or watches a node. */
function handleSlotRecord(
  before: Provisioning,
  outcome: Outcome<'readSlotRecord'>,
  spec: Spec,
  ctx: Context,
): Provisioning {
  if (!outcome.ok) return handleRecordUnavailable(before, spec, ctx);
  const record = outcome.value;
  const afterRead: Provisioning = { ...before, etag: record?.etag ?? null, dueMs: ctx.nowMs };

  // A missing or outdated record means that no other caller has reached this attempt.
  if (record === null || isEarlier(record.slotLaunch, before.slotLaunch)) {
    return { ...afterRead, ...(record?.launched && { formerLaunch: record.launched }), stage: 'claim' };
  }

  const informed = record.refusal === undefined ? afterRead : { ...afterRead, refusal: record.refusal };
  const state = isEarlier(before.slotLaunch, record.slotLaunch) ? catchUp(informed, record) : informed;
  if (record.launched !== undefined) return watchRecordedNode(state, record.launched, ctx);
  if (!state.hasAwaitedSizer && awaitsSmallerSizes(spec, record, ctx.wallMs)) {
    return { ...state, hasAwaitedSizer: true, recordUnavailableSinceMs: null, dueMs: after(ctx.nowMs, SIZER_WAIT_MS) };
  }
  if (record.claim === undefined || record.claim.by === state.claimant) return { ...state, stage: 'claim' };
  // If this caller takes over, it must repeat the other caller's request.
  return handleOtherClaim({ ...state, plan: planFor(record.plan, state.slotLaunch) }, record.claim, record.etag, ctx);
}

const isEarlier = (a: SlotLaunch, b: SlotLaunch): boolean => compareSlotLaunches(a, b) < 0;

/** Skips ahead to the later attempt that other callers have reached. */
function catchUp(state: Provisioning, { slotLaunch }: SlotRecord): Provisioning {
  // A configuration error would affect the later attempt too, so its backoff keeps growing.
  const retries = isConfigurationError(state.lastError) ? state.retries : 0;
  return { ...resetAttempt(state), slotLaunch, retries };
}

function watchRecordedNode(
  state: Provisioning,
  { instanceId, atMs, isOnDemand }: LaunchedNode,
  ctx: Context,
): Provisioning {
  return { ...startWatching(state, instanceId, toMonotonicTime(atMs, ctx), ctx, isOnDemand), event: 'launched' };
}

/** Waits while another caller holds the claim. Once the claim has timed out, searches for a node that it launched. */
function handleOtherClaim(state: Provisioning, claim: Claim, etag: string, ctx: Context): Provisioning {
  // Clocks differ, so the timeout runs from when this caller first saw this version of the record.
  const otherClaim =
    state.otherClaim?.etag === etag ? state.otherClaim : { etag, firstSeenMs: ctx.nowMs, atMs: claim.atMs };
  const waiting: Provisioning = { ...state, otherClaim, recordUnavailableSinceMs: null };
  const hasTimedOut = ctx.nowMs - otherClaim.firstSeenMs >= CLAIM_TIMEOUT_MS;
  // A caller that is already searching has no reason to wait, and continues its search.
  if (!hasTimedOut && state.searchingSinceMs === null) return retrySoon(waiting, ctx);

  // If the claim's owner was searching too, the time that it has spent counts toward the search timeout.
  const ownerSearchMs = claim.searchingSinceMs === undefined ? null : toMonotonicTime(claim.searchingSinceMs, ctx);
  const searchingSinceMs = state.searchingSinceMs ?? ownerSearchMs;
  return { ...waiting, stage: 'search', mayHaveLaunched: true, searchingSinceMs };
}

function handleClaimResult(state: Provisioning, outcome: WriteOutcome, spec: Spec, ctx: Context): Provisioning {
  if (!outcome.ok && outcome.error.kind !== 'conflict') return handleRecordUnavailable(state, spec, ctx);
  const next: Provisioning = { ...state, recordUnavailableSinceMs: null, otherClaim: null, dueMs: ctx.nowMs };
  // A conflict means that another caller wrote first. Its record shows how to continue.
  if (!outcome.ok) return { ...next, stage: 'slot-record' };
  return afterClaim({ ...next, etag: outcome.value.etag }, spec, ctx);
}

/** A caller that is searching for the node of this attempt must finish the search instead of launching. */
function afterClaim(state: Provisioning, spec: Spec, ctx: Context): Provisioning {
  if (state.searchingSinceMs !== null) return { ...state, stage: 'search' };
  return needsCount(state, spec) ? { ...state, stage: 'count' } : beforeLaunch(state, spec, ctx);
}

/**
 * In the stage `count`, a caller that has claimed a launch finds out whether it may send it. launch-limit.ts and
 * failed-attempts.ts have the rules.
 *
 * This is true unless what the caller already knows shows that no rule applies. Most launches therefore need no further call.
 */
function needsCount(state: Provisioning, spec: Spec): boolean {
  const { purpose, isAdmitted, slot, listed } = state;
  if (isAdmitted || purpose === 'interruption' || purpose === 'operator') return false;
  if (purpose !== 'fill') return true;
  const slotNodes = inSlot(slot, listed);
  return slotNodes.some(isCounted) || (usesProbes(spec) && failedStarts(slotNodes).length > 0);
}

/** The stage lists the cluster's nodes, and then reads the records of as many other slots as it needs to. */
function countCall({ census }: Provisioning, spec: Spec): CloudCall {
  const slot = census?.doubtful[0];
  return slot === undefined ? findNodes(spec) : { op: 'readSlotRecord', bucket: spec.bucket, slot };
}

function handleListing(before: Provisioning, outcome: Outcome<'findNodes'>, spec: Spec, ctx: Context): Provisioning {
  // The retry starts from the slot record, so that the caller renews its claim.
  if (!outcome.ok) return retrySoon({ ...before, stage: 'slot-record' }, ctx);
  const state = { ...before, listed: outcome.value };
  const { slot, listed, purpose, formerLaunch } = state;
  const [newest] = inSlot(slot, listed)
    .filter(isLiveNode)
    .sort((a, b) => generationOf(b) - generationOf(a));
  if (newest !== undefined && hasNotice(newest)) return admit(state, spec, ctx);
  if (awaitsFailedAttempt(state, spec, ctx)) return hold(state, 'failed-attempt', ctx);
  const needsProbe =
    (purpose === 'fill' || purpose === 'drain') && slotsAwaitingProbes(spec, listed, ctx.wallMs).has(slot);
  if (needsProbe) return hold(state, 'probes', ctx);
  const isInSlots = ({ slotLaunch }: NodeView): boolean => slotsOf(spec).has(slotLaunch?.slot ?? -1);
  const census = takeCensus(
    spec,
    slot,
    purpose === 'fix' ? listed.filter(isInSlots) : listed,
    formerLaunch,
    ctx.wallMs,
  );
  return census === null ? admit(state, spec, ctx) : continueCensus(state, census, spec, ctx);
}

function handleOtherRecord(
  state: Provisioning,
  outcome: Outcome<'readSlotRecord'>,
  spec: Spec,
  ctx: Context,
): Provisioning {
  const { census, listed } = state;
  if (!mustExist(census, 'A provisioning reads the records of other slots only for its census.')) {
    return retrySoon(state, ctx);
  }
  // A record that cannot be read may hide a launch.
  const isIdle = outcome.ok && showsNoLaunch(outcome.value, listed, ctx.wallMs);
  return continueCensus(state, withoutFirstDoubt(census, isIdle, spec), spec, ctx);
}

function continueCensus(state: Provisioning, census: Census, spec: Spec, ctx: Context): Provisioning {
  if (hasRoom(census)) return admit(state, spec, ctx);
  if (mayHaveRoom(census, spec)) return { ...state, census, dueMs: ctx.nowMs };
  const { purpose, slot, listed } = state;
  // A slot whose last replacement is still there, or may be, gets no further one.
  const isAlone =
    inSlot(slot, listed).filter(isCounted).length === 1 && !isUnlisted(state.formerLaunch, listed, ctx.wallMs);
  if (purpose !== 'repair' || census.isForRepair || !isAlone) return hold(state, 'limit', ctx);
  return continueCensus(state, takeRepairCensus(spec, slot, listed), spec, ctx);
}

/**
 * True if the slot still has a failed node. Only the reconciler can end a node that hangs in its boot, which takes
 * minutes. So an agent waits for that only if the node before it has failed too, and one crash is repaired as fast as ever.
 */
function awaitsFailedAttempt(
  { slot, listed, purpose, callerId }: Provisioning,
  { policy }: Spec,
  ctx: Context,
): boolean {
  // A node that drains cannot wait for long, and its slot has no other node that works.
  if (purpose === 'drain') return false;
  const slotNodes = inSlot(slot, listed);
  const failed = slotNodes.filter((node) => node.instanceId !== callerId && isFailedAttempt(node, policy, ctx.wallMs));
  const isFirstHang =
    callerId !== undefined && failed.length === 1 && failed[0]?.phase == null && failedStarts(slotNodes).length === 0;
  return failed.length > 0 && !isFirstHang;
}

const admit = (state: Provisioning, spec: Spec, ctx: Context): Provisioning =>
  beforeLaunch({ ...state, isAdmitted: true, census: null, hold: null }, spec, ctx);

/** Releases the claim, so that it takes up no place in the counts of other callers. */
function hold(state: Provisioning, cause: HoldCause, { nowMs }: Context): Provisioning {
  const { sinceMs = nowMs, count = 0 } = state.hold?.cause === cause ? state.hold : {};
  const event = count === 0 ? 'held' : null;
  return { ...state, stage: 'release', census: null, hold: { cause, sinceMs, count: count + 1 }, dueMs: nowMs, event };
}

/**
 * Handles a failed read or claim. The caller starts over from the read until `RECORD_TIMEOUT_MS` has passed, and then
 * continues without a claim. That is the smaller risk: a duplicate node terminates itself, but an empty slot stays
 * empty.
 */
function handleRecordUnavailable(state: Provisioning, spec: Spec, ctx: Context): Provisioning {
  const sinceMs = state.recordUnavailableSinceMs ?? ctx.nowMs;
  const next: Provisioning = { ...state, recordUnavailableSinceMs: sinceMs };
  const wasDenied = state.lastError !== null && isDenied(state.lastError);
  const timeoutMs = wasDenied ? DENIED_RECORD_TIMEOUT_MS : RECORD_TIMEOUT_MS;
  if (ctx.nowMs - sinceMs >= timeoutMs) {
    // Callers that cannot share a plan agree on all pools, unless the attempt may have been sent with one, or EC2
    // refuses a request for all pools.
    const keepsPlan = state.capacityType !== null || state.mayHaveLaunched || state.lackingTypes !== undefined;
    const plan = keepsPlan ? state.plan : null;
    return afterClaim({ ...next, plan, dueMs: ctx.nowMs }, spec, ctx);
  }
  return { ...next, stage: 'slot-record', dueMs: after(ctx.nowMs, backoffMs(1, ctx.rng)) };
}

/** The write is worth retrying, because others find the node in the record long before EC2 lists it by its tags. */
function handleRecordResult(state: Provisioning, outcome: WriteOutcome, ctx: Context): Provisioning {
  const { launched } = state;
  if (!mustExist(launched, 'A provisioning records a node only after it has launched one.'))
    return retrySoon(state, ctx);
  if (shouldRetryWrite(state, outcome)) return retrySoon(state, ctx);
  return startWatching(state, launched.instanceId, launched.atMs, ctx, launched.isOnDemand);
}

/** After a conflict, the record has changed since it was read, so the same write can never succeed. */
const shouldRetryWrite = ({ retries }: Provisioning, outcome: WriteOutcome): boolean =>
  !outcome.ok && outcome.error.kind !== 'conflict' && retries + 1 < MAX_RECORD_WRITES;

/**
 * A search finds out whether an attempt launched a node, for one of two reasons.
 * If EC2 reported that the token was already used, a node probably exists, and the
 * search continues for `SEARCH_TIMEOUT_MS`. If another caller's claim merely timed out, one look is enough, because
 * the launch that follows uses the same token.
 */
function handleSearchResult(state: Provisioning, outcome: Outcome<'findNodes'>, ctx: Context): Provisioning {
  if (!outcome.ok) return searchAgain(state, ctx);
  const { slot, slotLaunch, searchingSinceMs } = state;
  const found = inSlot(slot, outcome.value).filter((node) => generationOf(node) >= slotLaunch.generation);

  const live = found.find(isLiveNode);
  if (live?.slotLaunch) {
    const watching = startWatching(
      { ...state, slotLaunch: live.slotLaunch },
      live.instanceId,
      ctx.nowMs,
      ctx,
      live.lifecycle === 'on-demand',
    );
    return { ...watching, event: 'launched' };
  }
  if (found.length > 0) {
    // All of these nodes have ended, so their generations are used up.
    const generation = Math.max(...found.map(generationOf));
    return advanceGeneration({ ...state, slotLaunch: { ...slotLaunch, generation } }, ctx);
  }
  // The owner of a timed-out claim left no visible node, so this caller takes over.
  if (searchingSinceMs === null) return { ...state, stage: 'claim', retries: 0, dueMs: ctx.nowMs };
  return ctx.nowMs - searchingSinceMs >= SEARCH_TIMEOUT_MS ? abandonGeneration(state, ctx) : searchAgain(state, ctx);
}

/** Reads the slot record before the next search, because the caller that used the token writes its result there. */
const searchAgain = (state: Provisioning, ctx: Context): Provisioning =>
  retrySoon({ ...state, stage: 'slot-record' }, ctx);

/**
 * A caller that could not reach S3 during a shortage has used up many tokens, and each of them would take another search. So
 * the launch continues with the tokens of the next generation.
 */
function abandonGeneration(state: Provisioning, ctx: Context): Provisioning {
  const slotLaunch = { ...state.slotLaunch, generation: state.slotLaunch.generation + 1, attempt: 0 };
  return { ...resetAttempt(state), slotLaunch, stage: 'advance', dueMs: ctx.nowMs, event: 'nothing-launched' };
}

/** Keeps watching a launched node while it boots, and replaces it if it ends or exceeds its boot timeout. */
function handleWatchResult(state: Provisioning, outcome: Outcome<'findNodes'>, spec: Spec, ctx: Context): Provisioning {
  const { launched } = state;
  const keepWatching: Provisioning = { ...state, dueMs: after(ctx.nowMs, WATCH_INTERVAL_MS) };
  if (!mustExist(launched, 'A provisioning in the stage watch knows its node.') || !outcome.ok) return keepWatching;
  const nodes = outcome.value;

  // Another caller may have replaced the node already.
  const newer = nodes.find((node) => isLiveNode(node) && generationOf(node) > state.slotLaunch.generation);
  if (newer?.slotLaunch) {
    return startWatching(
      { ...state, slotLaunch: newer.slotLaunch },
      newer.instanceId,
      ctx.nowMs,
      ctx,
      newer.lifecycle === 'on-demand',
    );
  }

  // A node that EC2 does not list has not necessarily ended, because new instances appear with a delay.
  const node = nodes.find(({ instanceId }) => instanceId === launched.instanceId);
  const hasEnded = node !== undefined && !isLiveNode(node);
  const isOverdue = hasBootTimedOut(node, launched.atMs, spec, ctx);
  if (!hasEnded && !isOverdue) return keepWatching;
  // A node that serves has booted, and only gossip cannot reach it. A replacement could have the same problem.
  if (node !== undefined && isServing(node)) return { ...state, stage: 'over' };
  // The slot record can name a node of long ago, such as a failed move. That is not a best-effort launch's one node.
  const isOld = (hasEnded || node === undefined) && state.startedMs - launched.atMs > spec.policy.bootTimeoutMs;
  return advanceGeneration(
    isOld ? resetAttempt(state) : state,
    ctx,
    bootPauseMs(inSlot(state.slot, nodes), spec.policy, ctx.wallMs),
  );
}

/** A node that reports progress, for example during a long download, gets more time. So does one with a long trial. */
function hasBootTimedOut(node: NodeView | undefined, launchedMs: MonoMs, { policy }: Spec, ctx: Context): boolean {
  if (ctx.nowMs - launchedMs <= policy.bootTimeoutMs) return false;
  const hasMoreTime = node !== undefined && (Boolean(node.progress) || (node.trial != null && policy.trialMs !== null));
  return !hasMoreTime || isBootOverdue(node, policy, ctx.wallMs);
}

/** After a release, a provisioning that is held back or required tries again later, and any other one ends. */
function handleReleaseResult(before: Provisioning, outcome: WriteOutcome, ctx: Context): Provisioning {
  const state = { ...before, isAdmitted: false };
  if (state.hold !== null) {
    return readRecordAfter(backoffMs(state.hold.count - 1, ctx.rng, ...HOLD_PAUSES_MS), state, outcome, ctx);
  }
  if (state.kind === 'best-effort') {
    return shouldRetryWrite(state, outcome) ? retrySoon(state, ctx) : { ...state, stage: 'over' };
  }
  if (isConfigurationError(state.lastError)) {
    const next = readRecordAfter(configurationBackoffMs(state, ctx), state, outcome, ctx);
    return { ...next, retries: state.retries + 1 };
  }
  // A best-effort provisioning found no capacity. While it released its claim, the caller made it required, for example
  // because the node that wanted a standby node received its interruption notice.
  return startNextAttempt(state, outcome, ctx);
}

/** Backs off before the next attempt. A failed write is not retried, because the next claim names the attempt too. */
function startNextAttempt(state: Provisioning, outcome: WriteOutcome, ctx: Context): Provisioning {
  const delayMs = state.failedAttempts === 0 ? 0 : backoffMs(state.failedAttempts - 1, ctx.rng);
  return readRecordAfter(delayMs, state, outcome, ctx);
}

function readRecordAfter(delayMs: number, state: Provisioning, lastWrite: WriteOutcome, ctx: Context): Provisioning {
  const etag = lastWrite.ok ? lastWrite.value.etag : state.etag;
  return { ...state, etag, stage: 'slot-record', dueMs: after(ctx.nowMs, delayMs) };
}

/** Converts a time for the slot record. Other callers cannot interpret this process's monotonic clock. */
const toWallTime = (timeMs: MonoMs, ctx: Context): WallMs => after(ctx.wallMs, timeMs - ctx.nowMs);

/** Converts a time from the slot record. A time in the future, from a clock that is ahead, counts as now. */
const toMonotonicTime = (timeMs: WallMs, ctx: Context): MonoMs => after(ctx.nowMs, Math.min(0, timeMs - ctx.wallMs));
