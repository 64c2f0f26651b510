/**
 * Tracks the interruption and the risk of a node: at most one of each. A repeated notice changes nothing. An earlier
 * deadline replaces a later one.
 *
 * Notices have the times of AWS, and the node's clock can be wrong. The polls tell when a notice appeared, whatever the
 * clock says. So only a notice in the first answer to an agent can be too old.
 */

import type { PolicySpec } from '../spec/spec.ts';
import { after, type Context, type MonoMs, type WallMs } from '../time.ts';
import {
  type InterruptionNotice,
  isInterruption,
  NOTICE_MS,
  type Notice,
  type Reading,
  type RiskNotice,
  type Signal,
} from './signals.ts';

export interface InterruptionState {
  readonly interruption: InterruptionNotice | null;
  readonly risk: Risk | null;
  /** Identities of handled notices, newest last; bounded. */
  readonly seen: readonly string[];
  /** Consecutive polls without a clear answer. */
  readonly unclear: number;
  /** When the poll of each signal last had a clear answer. */
  readonly answeredMs: Readonly<Partial<Record<Signal, MonoMs>>>;
}

interface Risk {
  readonly cause: RiskNotice['kind'];
  /** When the risk ends, if nothing happens. Null: it does not end. Only the risk of a recommendation does. */
  readonly untilMs: WallMs | null;
}

export type InterruptionChange =
  | { readonly type: 'interrupted'; readonly notice: InterruptionNotice }
  | { readonly type: 'at-risk'; readonly risk: Risk }
  | { readonly type: 'risk-cleared' };

/**
 * A notice in the first answer that is this far in the past belongs to an earlier run of the instance, before it was
 * stopped and started again.
 */
const STALE_MS = 60_000;
/** The time in a notice has whole seconds, and healthy clocks differ a little. */
const PRECISION_MS = 2_000;
const MAX_SEEN = 32;

export const NO_INTERRUPTION: InterruptionState = {
  interruption: null,
  risk: null,
  seen: [],
  unclear: 0,
  answeredMs: {},
};

export interface InterruptionStep {
  readonly state: InterruptionState;
  readonly changes: readonly InterruptionChange[];
}

export function learn(
  state: InterruptionState,
  signal: Signal,
  reading: Reading,
  policy: PolicySpec,
  ctx: Context,
): InterruptionStep {
  if (typeof reading === 'string') return { state: { ...state, unclear: state.unclear + 1 }, changes: [] };
  let next: InterruptionState = { ...state, unclear: 0, answeredMs: { ...state.answeredMs, [signal]: ctx.nowMs } };
  const answeredMs = state.answeredMs[signal];
  const absentMs = answeredMs === undefined ? null : after(ctx.wallMs, Math.round(answeredMs - ctx.nowMs));
  const changes: InterruptionChange[] = [];
  for (const notice of reading) {
    const identity = identityOf(notice);
    if (next.seen.includes(identity)) continue;
    next = { ...next, seen: [...next.seen, identity].slice(-MAX_SEEN) };
    const change = isInterruption(notice)
      ? interrupted(next, notice, absentMs, ctx)
      : atRisk(next, notice, absentMs, policy, ctx);
    if (change === null) continue;
    changes.push(change);
    next =
      change.type === 'interrupted'
        ? { ...next, interruption: change.notice, risk: null }
        : { ...next, risk: change.risk };
  }
  return { state: next, changes };
}

/** An identity per notice, so that a repeated notice is recognized. */
const identityOf = (notice: Notice): string =>
  `${notice.kind} ${isInterruption(notice) ? `${notice.action} ${notice.deadlineMs}` : notice.id}`;

/** Ends a risk whose time is over. */
export function expire(state: InterruptionState, ctx: Context): InterruptionStep {
  const until = state.risk?.untilMs ?? null;
  if (until === null || ctx.wallMs < until) return { state, changes: [] };
  return { state: { ...state, risk: null }, changes: [{ type: 'risk-cleared' }] };
}

type Found<T extends InterruptionChange['type']> = Extract<InterruptionChange, { readonly type: T }> | null;

/** @param absentMs the last time at which the notice did not exist yet, or null if it was in the first answer */
function interrupted(
  { interruption }: InterruptionState,
  notice: InterruptionNotice,
  absentMs: WallMs | null,
  { wallMs }: Context,
): Found<'interrupted'> {
  if (absentMs === null && notice.deadlineMs < wallMs - STALE_MS) return null;
  // Hibernation starts immediately, without the two minutes.
  const deadlineMs = notice.action === 'hibernate' ? wallMs : plausibleDeadlineMs(notice, absentMs, wallMs);
  const isLater = interruption !== null && interruption.deadlineMs <= deadlineMs;
  return isLater ? null : { type: 'interrupted', notice: { ...notice, deadlineMs } };
}

/**
 * A deadline before the notice appeared means that the clock is fast, and one in more than two minutes that it is slow.
 * A clock that is fast by less than two minutes looks like a short notice, so the node only drains sooner.
 */
function plausibleDeadlineMs({ deadlineMs }: InterruptionNotice, absentMs: WallMs | null, nowMs: WallMs): WallMs {
  if (absentMs !== null && deadlineMs < absentMs - PRECISION_MS) return after(absentMs, NOTICE_MS);
  return after(nowMs, Math.min(NOTICE_MS, deadlineMs - nowMs));
}

function atRisk(
  { interruption, risk }: InterruptionState,
  notice: RiskNotice,
  absentMs: WallMs | null,
  { rebalance, atRiskMs }: PolicySpec,
  { wallMs }: Context,
): Found<'at-risk'> {
  const isRecommended = notice.kind === 'rebalance';
  const sinceMs = absentMs === null ? (notice.atMs ?? wallMs) : wallMs;
  const untilMs = isRecommended ? after(sinceMs, atRiskMs) : null;
  // IMDS keeps a recommendation, and a restarted agent reads it again.
  const isOver = untilMs !== null && untilMs <= wallMs;
  if (isOver || (isRecommended && rebalance === 'ignore')) return null;
  if (interruption !== null || risk?.untilMs === null) return null;
  return { type: 'at-risk', risk: { cause: notice.kind, untilMs } };
}
