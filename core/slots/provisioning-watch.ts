/**
 * Handles the two stages of provisioning.ts that list the slot's nodes in EC2. `search` finds out whether an attempt
 * launched a node, and `watch` follows a known node while it boots.
 */

import type { NodeView, Outcome } from '../cloud/calls.ts';
import { mustExist } from '../invariant.ts';
import type { Spec } from '../spec/spec.ts';
import { after, type Context, type MonoMs } from '../time.ts';
import { bootPauseMs, generationOf, inSlot, isBootOverdue, isLiveNode, isServing } from './nodes.ts';
import {
  advanceGeneration,
  type Provisioning,
  resetAttempt,
  retrySoon,
  SEARCH_TIMEOUT_MS,
  startWatching,
  WATCH_INTERVAL_MS,
} from './provisioning-state.ts';

/**
 * A search has one of two reasons. If EC2 reported that the token was already used, a node probably exists, and the
 * search continues for `SEARCH_TIMEOUT_MS`. If another caller's claim merely timed out, one look is enough, because
 * the launch that follows uses the same token.
 */
export function handleSearchResult(state: Provisioning, outcome: Outcome<'findNodes'>, ctx: Context): Provisioning {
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
export function handleWatchResult(
  state: Provisioning,
  outcome: Outcome<'findNodes'>,
  spec: Spec,
  ctx: Context,
): Provisioning {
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
