/**
 * Handles EC2's response in the stage `launch` of provisioning.ts.
 *
 *     Response                    Meaning                                Next stage
 *     an instance                 the node was launched                  record
 *     capacity, quota             nothing was launched                   advance, to a later attempt
 *     mismatch, empty response    the token was already used             search
 *     ended                       the token's node has already ended     advance, to the next generation
 *     configuration, not-found    an operator may have to fix something  release, then the same capacity type again
 *     throttle, conflict, unknown the outcome is open                    slot-record, then the same token again
 *
 * If the attempt asked for only some of the pools, and those lack capacity or have another problem, the next stage is
 * `claim`, for an attempt with the same capacity type and other pools. Otherwise, a best-effort provisioning gives up
 * after capacity, quota, and configuration errors, and releases its claim.
 *
 * EC2 can refuse a whole request because the Region lacks one of its instance types. The next stage is then `claim` too,
 * for the same pools without the types that EC2 has named.
 */

import { backoffMs } from '../backoff.ts';
import {
  type CloudError,
  isDenied,
  isPendingVerification,
  type LaunchResponse,
  lackingTypesIn,
  type Outcome,
} from '../cloud/calls.ts';
import { invariant } from '../invariant.ts';
import type { Spec } from '../spec/spec.ts';
import { after, type Context } from '../time.ts';
import { decisiveError, namesCause, nextAttempt, nextAttemptOfSameType, regularCapacityType } from './launch.ts';
import { planFor, widen } from './plan.ts';
import { afterRefusal } from './provisioning-share.ts';
import { advanceGeneration, CLAIM_TIMEOUT_MS, type Provisioning, resetAttempt } from './provisioning-state.ts';
import { currentAnswers, mixedAfter, refusalFor, refusalOf } from './refusal.ts';

/** The first backoff after a configuration error. New roles and template versions take some seconds to propagate. */
const CONFIGURATION_BACKOFF_MS = 5_000;

export const isConfigurationError = (error: CloudError | null): boolean =>
  error?.kind === 'configuration' || error?.kind === 'not-found';

export const configurationBackoffMs = ({ retries }: Provisioning, { rng }: Context): number =>
  backoffMs(retries, rng, CONFIGURATION_BACKOFF_MS);

export function handleLaunchResult(
  before: Provisioning,
  outcome: Outcome<'launch'>,
  spec: Spec,
  ctx: Context,
): Provisioning {
  invariant(before.capacityType !== null, 'A provisioning remembers the capacity type of the launch that it sent.');
  const instanceId = outcome.ok ? outcome.value.instanceIds[0] : undefined;
  if (instanceId !== undefined) return recordNode(before, instanceId, ctx);

  // A launch fails in one of two ways: the call itself fails, or it succeeds and lists the errors of the pools.
  const lacking = outcome.ok ? [] : lackingTypesIn(outcome.error);
  const answer = outcome.ok ? decisiveError(outcome.value) : outcome.error;
  const error: CloudError = lacking.length === 0 ? answer : { ...answer, kind: 'capacity', code: 'Unsupported' };
  const known = before.lackingTypes ?? [];
  const lackingTypes = [...new Set([...known, ...lacking])];
  if (lackingTypes.length > known.length) {
    return claimAtOnce(withNextToken({ ...before, lackingTypes }, spec), error, ctx);
  }
  const hasOtherPools = isNarrow(before) && isAboutPools(error, outcome.ok);
  // Neither a configuration error of the whole call nor a verification of the account has to do with the size.
  const isAboutSize = !hasOtherPools && !isPendingVerification(error) && (outcome.ok || !isConfigurationError(error));
  const state = withRefusal(before, error, isAboutSize, ctx);
  if (hasOtherPools) return tryOtherPools(state, error, spec, ctx);
  const forShare = afterRefusal(state, error, spec, ctx);
  if (forShare !== null) return forShare;
  const retry = outcome.ok ? withFreshToken(state, outcome.value, spec) : state;
  switch (error.kind) {
    case 'capacity':
    case 'quota':
      return handleNoCapacity(state, error, spec, ctx);
    case 'mismatch':
      return { ...state, stage: 'search', searchingSinceMs: ctx.nowMs, retries: 0, dueMs: ctx.nowMs };
    case 'ended':
      return advanceGeneration(state, ctx);
    case 'configuration':
    case 'not-found':
      return handleConfigurationError(retry, error, ctx);
    case 'throttle':
    case 'conflict':
    case 'unknown':
      return handleTransientError(retry, error, ctx);
  }
}

function withRefusal(state: Provisioning, error: CloudError, isAboutSize: boolean, { wallMs }: Context): Provisioning {
  const { slotLaunch, round, capacityType } = state;
  const refusal = refusalOf(error, slotLaunch);
  if (refusal === null) return state;
  const size = round?.size;
  const earlier = refusalFor(state.refusal, slotLaunch);
  const isSpotOnly = refusal.kind === 'capacity' && capacityType === 'spot' && (earlier === null || earlier.isSpotOnly);
  let sized = earlier?.sized;
  if (isAboutSize && size !== undefined) {
    const cause = { kind: refusal.kind, code: refusal.code };
    const answer = capacityType === 'spot' ? { spot: cause } : { onDemand: cause };
    sized = { ...currentAnswers(sized, size, wallMs), size, atMs: wallMs, ...answer };
  }
  // The record has no room to repeat the two answers for a size.
  const mixed = sized?.spot && sized.onDemand ? undefined : mixedAfter(earlier, refusal, capacityType);
  const time = state.kind === 'best-effort' && { bestEffortMs: wallMs };
  const notes = { ...(sized && { sized }), ...(mixed && { mixed }), ...(isSpotOnly && { isSpotOnly }) };
  return { ...state, refusal: { ...refusal, ...notes, ...time } };
}

const isNarrow = ({ plan, slotLaunch }: Provisioning): boolean => planFor(plan, slotLaunch)?.isNarrow === true;

/** True if other pools may not have the error. For example, a subnet can be full, or a zone may not offer a type. */
const isAboutPools = (error: CloudError, isPoolError: boolean): boolean =>
  error.kind === 'capacity' ||
  error.kind === 'quota' ||
  (isPoolError && isConfigurationError(error) && !isDenied(error) && !isPendingVerification(error));

function tryOtherPools(state: Provisioning, error: CloudError, spec: Spec, ctx: Context): Provisioning {
  const next = withNextToken(state, spec);
  // A quota applies to the whole Region, so the other narrow requests would hit it too.
  const widened = widen(next, error.kind === 'quota');
  return widened === null ? giveUp(next, error, ctx) : claimAtOnce(widened, error, ctx);
}

function withNextToken(state: Provisioning, spec: Spec): Provisioning {
  const attempt = nextAttemptOfSameType(state.slotLaunch.attempt, spec.launch.onDemandAfter);
  return { ...state, slotLaunch: { ...state.slotLaunch, attempt } };
}

/** Continues without a backoff. The next claim also tells the other callers that the previous attempt is over. */
function claimAtOnce(state: Provisioning, error: CloudError, ctx: Context): Provisioning {
  const { ignoresOnDemandRequest, isAdmitted } = state;
  return {
    ...resetAttempt(state),
    ignoresOnDemandRequest,
    isAdmitted,
    stage: 'claim',
    lastError: error,
    dueMs: ctx.nowMs,
    event: 'widened',
  };
}

function recordNode(state: Provisioning, instanceId: string, ctx: Context): Provisioning {
  const launched = { instanceId, atMs: ctx.nowMs, ...(state.capacityType === 'on-demand' && { isOnDemand: true }) };
  return { ...resetAttempt(state), launched, stage: 'record', lastError: null, dueMs: ctx.nowMs, event: 'launched' };
}

/**
 * Moves to a later attempt, and so to a new token, after a response that lists errors. EC2 may repeat that response for
 * as long as it knows the token, even after the cause is fixed. The capacity type stays the same unless a request for
 * all remaining pools lacked capacity.
 */
function withFreshToken(state: Provisioning, { errors }: LaunchResponse, spec: Spec): Provisioning {
  const { onDemandAfter } = spec.launch;
  // A function repeats a denied launch only once. If that attempt were for spot, it would never reach on-demand capacity.
  const isRepeated = state.capacityType === 'on-demand' && errors.some(isDenied);
  const attempt =
    !isRepeated && !isNarrow(state) && errors.some((error) => error.kind === 'capacity' && namesCause(error))
      ? nextAttempt(state.slotLaunch.attempt, onDemandAfter, 'capacity')
      : nextAttemptOfSameType(state.slotLaunch.attempt, onDemandAfter);
  return { ...state, slotLaunch: { ...state.slotLaunch, attempt }, capacityType: null, mayHaveLaunched: false };
}

/** Handles a lack of capacity or quota. Both prove that the attempt launched nothing. */
function handleNoCapacity(state: Provisioning, error: CloudError, spec: Spec, ctx: Context): Provisioning {
  // If an on-demand request overrode the attempt's capacity type, a quota error says nothing about the regular type.
  const wasOverridden =
    state.capacityType !== null && state.capacityType !== regularCapacityType(spec, state.slotLaunch);
  const reason = error.kind === 'quota' && !wasOverridden ? 'quota' : 'capacity';
  const attempt = nextAttempt(state.slotLaunch.attempt, spec.launch.onDemandAfter, reason);
  const next: Provisioning = { ...state, slotLaunch: { ...state.slotLaunch, attempt } };
  if (state.kind === 'best-effort') return giveUp(next, error, ctx);
  return {
    ...resetAttempt(next),
    stage: 'advance',
    failedAttempts: state.failedAttempts + 1,
    ignoresOnDemandRequest: wasOverridden,
    lastError: error,
    dueMs: ctx.nowMs,
    event: 'nothing-launched',
  };
}

/** Makes way for other callers, because one of them may have a permission that this caller lacks. */
function handleConfigurationError(state: Provisioning, error: CloudError, ctx: Context): Provisioning {
  if (state.kind === 'best-effort') return giveUp(state, error, ctx);
  // A denied caller that keeps its claim waits until the claim has timed out. Renewing it would block the others again.
  const delayMs = Math.max(configurationBackoffMs(state, ctx), isDenied(error) ? 2 * CLAIM_TIMEOUT_MS : 0);
  // If an earlier call may have launched a node, the claim stays, so that the next caller searches before it launches.
  const next: Provisioning = state.mayHaveLaunched
    ? retryLaunchAfter(delayMs, state, error, ctx)
    : { ...state, stage: 'release', lastError: error, dueMs: ctx.nowMs };
  return { ...next, event: isPendingVerification(error) ? 'nothing-launched' : 'operator-action-required' };
}

function handleTransientError(state: Provisioning, error: CloudError, ctx: Context): Provisioning {
  return {
    ...retryLaunchAfter(backoffMs(state.retries, ctx.rng), state, error, ctx),
    // Only a throttled call is known to have had no effect.
    mayHaveLaunched: state.mayHaveLaunched || error.kind !== 'throttle',
    event: 'no-answer',
  };
}

/** A retry starts from the slot record, so that the caller renews its claim or sees that another one took over. */
function retryLaunchAfter(delayMs: number, state: Provisioning, error: CloudError, ctx: Context): Provisioning {
  const dueMs = after(ctx.nowMs, delayMs);
  return { ...state, stage: 'slot-record', retries: state.retries + 1, lastError: error, dueMs };
}

function giveUp(state: Provisioning, error: CloudError, ctx: Context): Provisioning {
  invariant(state.kind === 'best-effort', 'A required provisioning never gives up a launch.');
  return { ...resetAttempt(state), stage: 'release', lastError: error, dueMs: ctx.nowMs, event: 'given-up' };
}
