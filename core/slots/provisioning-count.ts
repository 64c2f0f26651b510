/**
 * Handles the stage `count` of provisioning.ts, in which a caller that has claimed a launch finds out whether it may send
 * it. launch-limit.ts and failed-attempts.ts have the rules.
 */

import type { CloudCall, NodeView, Outcome } from '../cloud/calls.ts';
import { mustExist } from '../invariant.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import type { Context } from '../time.ts';
import { isFailedAttempt, slotsAwaitingProbes, usesProbes } from './failed-attempts.ts';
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
import { failedStarts, findNodes, generationOf, hasNotice, inSlot, isLiveNode } from './nodes.ts';
import { beforeLaunch } from './provisioning-share.ts';
import { type HoldCause, type Provisioning, retrySoon } from './provisioning-state.ts';

/** True unless what the caller already knows shows that no rule applies. Most launches therefore need no further call. */
export function needsCount(state: Provisioning, spec: Spec): boolean {
  const { purpose, isAdmitted, slot, listed } = state;
  if (isAdmitted || purpose === 'interruption' || purpose === 'operator') return false;
  if (purpose !== 'fill') return true;
  const slotNodes = inSlot(slot, listed);
  return slotNodes.some(isCounted) || (usesProbes(spec) && failedStarts(slotNodes).length > 0);
}

/** The stage lists the cluster's nodes, and then reads the records of as many other slots as it needs to. */
export function countCall({ census }: Provisioning, spec: Spec): CloudCall {
  const slot = census?.doubtful[0];
  return slot === undefined ? findNodes(spec) : { op: 'readSlotRecord', bucket: spec.bucket, slot };
}

export function handleListing(
  before: Provisioning,
  outcome: Outcome<'findNodes'>,
  spec: Spec,
  ctx: Context,
): Provisioning {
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

export function handleOtherRecord(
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
