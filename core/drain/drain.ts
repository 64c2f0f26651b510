/**
 * A drain takes a node out of service without losing requests. It starts when the node learns that it will terminate.
 * The first three steps start at once and run in parallel. Each of the others waits for the step above it.
 *
 *     Step                 Ends when
 *     notify-peers         gossip says that the node is leaving
 *     request-replacement  a replacement was launched, or none is needed
 *     deregister           the node's targets are removed from the load balancer
 *     keep-serving         a fixed delay has passed, during which the load balancer may still send requests
 *     wait-in-flight       no request is in flight, the time for requests is up, or the load balancer is about to cut them
 *     stop                 the workloads have stopped
 *     upload-log           the incident report is written, or the time for it and for the node's final log is up
 *
 * This order ensures that a target never points at a stopped workload. Only a workload without targets can choose
 * to get its stop signal earlier (see stop-order.ts).
 *
 * There are two kinds of drains. With a deadline, as after an interruption notice, plan.ts divides the
 * remaining time among the steps. Without one, the drain waits for the deregistration however long it takes, the
 * budgets count from then on, and the workloads get their whole stop timeout. If systemd stops the agent, the drain has
 * no deadline of AWS, but its budgets can move only as far as the time limit of systemd allows.
 *
 * This file only keeps track of the steps, and node/drain/draining.ts does the work. It passes all current facts to
 * {@link stepDrain} and gets back the actions that should be in progress, so a lost or repeated event does no harm.
 */

import { invariant, mustExist } from '../invariant.ts';
import type { PolicySpec } from '../spec/spec.ts';
import { after, type Context, earliest, type MonoMs, NEVER, type WallMs } from '../time.ts';
import {
  type DrainPlan,
  FINAL_LOG_MS,
  MIN_FINAL_LOG_MS,
  planDrain,
  planWithoutDeadline,
  shiftPlan,
  signalAfterMs,
} from './plan.ts';
import { beginStep, type DrainStep, type DrainSteps, endStep, type StepOutcome, startDrainSteps } from './steps.ts';

export interface Drain {
  /** The start, end, and outcome of each step. This becomes the incident report. */
  readonly drainSteps: DrainSteps;
  readonly startedMs: MonoMs;
  readonly plan: DrainPlan;
  /** True if AWS reclaims the instance at a deadline, whether or not the drain has finished. */
  readonly hasDeadline: boolean;
  /** How far the plan may move for a late deregistration: not at all with a deadline, and without limit if it can wait. */
  readonly slackMs: number;
  /** When `keep-serving` ends, in ms after the drain's start. Null until that step begins. */
  readonly serveUntil: number | null;
  /** How long after the deregistration the stop signal must come at the latest. Infinite if that is unknown. */
  readonly signalAfterMs: number;
  /** When the stop signal must come to precede the load balancer's cut. Infinite until `keep-serving` begins. */
  readonly signalBy: number;
  /** When `wait-in-flight` began, in ms after the drain's start. Null until then. */
  readonly waitingSince: number | null;
}

/** What the node currently observes. */
export interface DrainFacts {
  readonly peersNotified: boolean;
  /** This is `asked` once a replacement is known to be launched, and `pending` before. */
  readonly replacement: 'not-needed' | 'pending' | 'asked';
  readonly replacementId: string | null;
  /** The number of targets whose deregistration is not confirmed yet. */
  readonly targetsLeft: number;
  /** False if no workload of this node is behind a load balancer. */
  readonly hasTargets: boolean;
  /** The number of requests in flight, as the workloads last reported it, or null if it is unknown. */
  readonly inFlight: number | null;
  /** When `inFlight` was reported. */
  readonly inFlightAtMs: MonoMs;
  /** The last count taken while the workloads ran. Null if there was none, or if no workload serves requests. */
  readonly lastInFlight: number | null;
  readonly workloadsRunning: boolean;
  /** True once the incident report is in the bucket. */
  readonly reportWritten: boolean;
}

/** What the node should currently be doing. */
export interface DrainActions {
  /** Which targets to deregister. `served-elsewhere` selects those that other nodes have taken over: see node/drain/draining.ts. */
  readonly deregister: 'none' | 'served-elsewhere' | 'all';
  /** The time that remains for the step `stop`, in ms, or null if that step is not running. */
  readonly stop: number | null;
  /** True once the last step has ended. */
  readonly done: boolean;
}

export interface DrainStart
  extends Pick<DrainSteps, 'instanceId' | 'slotLaunch' | 'cause' | 'detectedMs' | 'deadlineMs'> {
  readonly policy: PolicySpec;
  /** The longest stop timeout of the node's workloads. */
  readonly stopTimeoutMs: number;
  /** True if systemd is stopping the agent. The requests must then have ended after `policy.drainMs`. */
  readonly isShutdown?: boolean;
}

export function startDrain(start: DrainStart, ctx: Context): Drain {
  const { instanceId, slotLaunch, cause, detectedMs, deadlineMs, policy, stopTimeoutMs } = start;
  const plan =
    deadlineMs === null
      ? planWithoutDeadline(policy, stopTimeoutMs)
      : planDrain(deadlineMs - ctx.wallMs, policy, stopTimeoutMs);
  const slackMs = start.isShutdown === true ? policy.drainMs - plan.inFlightUntil : Number.POSITIVE_INFINITY;
  let drainSteps = startDrainSteps(instanceId, slotLaunch, cause, detectedMs, deadlineMs);
  for (const step of ['notify-peers', 'request-replacement', 'deregister'] as const) {
    drainSteps = beginStep(drainSteps, step, ctx.wallMs, null);
  }
  return {
    drainSteps,
    startedMs: ctx.nowMs,
    plan,
    hasDeadline: deadlineMs !== null,
    slackMs: deadlineMs === null ? slackMs : 0,
    serveUntil: null,
    signalAfterMs: signalAfterMs(policy),
    signalBy: Number.POSITIVE_INFINITY,
    waitingSince: null,
  };
}

/** Plans a running drain anew when a notice brings a first or an earlier deadline. Completed steps stay completed. */
export function shortenDrain(
  drain: Drain,
  { cause, deadlineMs, policy, stopTimeoutMs }: DrainStart & { readonly deadlineMs: WallMs },
  ctx: Context,
): Drain {
  const now = elapsedMs(drain, ctx);
  // The time limit of a shutdown can end before the notice does.
  const limitMs = drain.hasDeadline ? Number.POSITIVE_INFINITY : drain.plan.stoppedBy + drain.slackMs - now;
  const plan = shiftPlan(planDrain(Math.min(deadlineMs - ctx.wallMs, limitMs), policy, stopTimeoutMs), now);
  const serveUntil = drain.serveUntil === null ? null : Math.min(drain.serveUntil, plan.inFlightUntil);
  return {
    ...drain,
    plan,
    hasDeadline: true,
    slackMs: 0,
    serveUntil,
    drainSteps: { ...drain.drainSteps, cause, deadlineMs },
  };
}

/**
 * Advances the drain as far as the facts and the time allow, and returns what the node should be doing now. The steps
 * are visited in order, so one call can pass through several of them.
 */
export function stepDrain(
  before: Drain,
  facts: DrainFacts,
  ctx: Context,
): { readonly drain: Drain; readonly actions: DrainActions } {
  let drain = before;
  drain = advanceNotifyPeers(drain, facts, ctx);
  drain = advanceRequestReplacement(drain, facts, ctx);
  drain = advanceDeregister(drain, facts, ctx);
  drain = advanceKeepServing(drain, facts, ctx);
  drain = advanceWaitInFlight(drain, facts, ctx);
  drain = advanceStop(drain, facts, ctx);
  drain = advanceUploadLog(drain, facts, ctx);

  const actions = currentActions(drain, facts, ctx);
  invariant(
    actions.stop === null || actions.deregister === 'none',
    'The step stop runs only after the deregistration.',
  );
  return { drain, actions };
}

function advanceNotifyPeers(drain: Drain, facts: DrainFacts, ctx: Context): Drain {
  return facts.peersNotified ? end(drain, 'notify-peers', 'done', ctx) : drain;
}

function advanceRequestReplacement(drain: Drain, facts: DrainFacts, ctx: Context): Drain {
  if (hasEnded(drain, 'request-replacement') || facts.replacement === 'pending') return drain;
  const ended = end(drain, 'request-replacement', facts.replacement === 'asked' ? 'done' : 'skipped', ctx);
  return addToReport(ended, { replacement: facts.replacementId });
}

function advanceDeregister(drain: Drain, facts: DrainFacts, ctx: Context): Drain {
  return facts.targetsLeft === 0 ? end(drain, 'deregister', facts.hasTargets ? 'done' : 'skipped', ctx) : drain;
}

function advanceKeepServing(before: Drain, facts: DrainFacts, ctx: Context): Drain {
  if (!hasEnded(before, 'deregister') || hasEnded(before, 'keep-serving')) return before;
  const drain = hasBegun(before, 'keep-serving') ? before : beginKeepServing(before, facts, ctx);
  invariant(drain.serveUntil !== null, 'The step keep-serving has an end time once it has begun.');
  if (elapsedMs(drain, ctx) < (drain.serveUntil ?? 0)) return drain;
  return end(drain, 'keep-serving', facts.hasTargets ? 'done' : 'skipped', ctx);
}

function beginKeepServing(drain: Drain, facts: DrainFacts, ctx: Context): Drain {
  const now = elapsedMs(drain, ctx);
  // Without a deadline, the budgets count from the deregistration, so a slow one takes no time from the later steps.
  const shiftMs = Math.min(now, drain.slackMs);
  const plan = shiftPlan(drain.plan, shiftMs);
  const delayMs = facts.hasTargets ? plan.keepServingMs : 0;
  // After a late deregistration, the delay is cut short, so that the workloads still have time to stop.
  const serveUntil = Math.max(now, Math.min(now + delayMs, plan.inFlightUntil));
  const signalBy = facts.hasTargets ? now + drain.signalAfterMs : drain.signalBy;
  return begin(
    { ...drain, plan, slackMs: drain.slackMs - shiftMs, serveUntil, signalBy },
    'keep-serving',
    serveUntil,
    ctx,
  );
}

function advanceWaitInFlight(before: Drain, facts: DrainFacts, ctx: Context): Drain {
  if (!hasEnded(before, 'keep-serving') || hasEnded(before, 'wait-in-flight')) return before;
  const drain = hasBegun(before, 'wait-in-flight') ? before : beginWaitInFlight(before, ctx);
  invariant(drain.waitingSince !== null, 'The step wait-in-flight has a start time once it has begun.');
  // A count from before this step proves nothing, because new requests were still arriving then.
  const isCountFresh = facts.inFlightAtMs >= drain.startedMs + (drain.waitingSince ?? 0);
  if (!facts.workloadsRunning) return end(drain, 'wait-in-flight', 'done', ctx);
  if (isCountFresh && facts.inFlight === 0) return end(drain, 'wait-in-flight', 'done', ctx);
  // There is no point in waiting for workloads that cannot count their requests.
  if (isCountFresh && facts.inFlight === null) return end(drain, 'wait-in-flight', 'skipped', ctx);
  if (elapsedMs(drain, ctx) >= drain.plan.inFlightUntil) return end(drain, 'wait-in-flight', 'out-of-time', ctx);
  // WebSockets and event streams never end by themselves. They are not cut off here: the workload can still end them.
  if (elapsedMs(drain, ctx) >= drain.signalBy) return end(drain, 'wait-in-flight', 'skipped', ctx);
  return drain;
}

function beginWaitInFlight(drain: Drain, ctx: Context): Drain {
  const until = Math.min(drain.plan.inFlightUntil, drain.signalBy);
  return begin({ ...drain, waitingSince: elapsedMs(drain, ctx) }, 'wait-in-flight', until, ctx);
}

function advanceStop(before: Drain, facts: DrainFacts, ctx: Context): Drain {
  if (hasEnded(before, 'stop')) return before;
  const shouldBegin = hasEnded(before, 'wait-in-flight') && !hasBegun(before, 'stop');
  const drain = shouldBegin ? begin(before, 'stop', before.plan.stoppedBy, ctx) : before;
  if (hasBegun(drain, 'stop') && !facts.workloadsRunning) return endStop(drain, 'done', facts, ctx);
  // With a deadline, this step times out even if it has not begun, for example because the deregistration is stuck.
  // The workloads then keep running, but the final log is still uploaded.
  if (drain.hasDeadline && elapsedMs(drain, ctx) >= drain.plan.stoppedBy)
    return endStop(drain, 'out-of-time', facts, ctx);
  return drain;
}

/** The requests that were still in flight at the last count are reported as lost. */
function endStop(drain: Drain, outcome: StepOutcome, facts: DrainFacts, ctx: Context): Drain {
  return addToReport(end(drain, 'stop', outcome, ctx), { requestsLost: facts.lastInFlight });
}

function advanceUploadLog(before: Drain, facts: DrainFacts, ctx: Context): Drain {
  if (!hasEnded(before, 'stop') || hasEnded(before, 'upload-log')) return before;
  const drain = hasBegun(before, 'upload-log') ? before : beginUploadLog(before, ctx);
  if (facts.reportWritten) return end(drain, 'upload-log', 'done', ctx);
  return isUploadOverdue(drain, ctx) ? end(drain, 'upload-log', 'out-of-time', ctx) : drain;
}

/** The upload gets a minimum time, even if the earlier steps have used up the plan. */
function beginUploadLog(drain: Drain, ctx: Context): Drain {
  const minimumMs = drain.hasDeadline ? MIN_FINAL_LOG_MS : FINAL_LOG_MS;
  return begin(drain, 'upload-log', Math.max(drain.plan.logUploadedBy, elapsedMs(drain, ctx) + minimumMs), ctx);
}

function isUploadOverdue(drain: Drain, ctx: Context): boolean {
  const { startedMs, budgetMs } = drain.drainSteps.steps['upload-log'];
  if (!mustExist(budgetMs, 'The step upload-log has a budget once it has begun.')) return true;
  return ctx.wallMs - (startedMs ?? ctx.wallMs) >= budgetMs;
}

function currentActions(drain: Drain, facts: DrainFacts, ctx: Context): DrainActions {
  const isStopping = hasBegun(drain, 'stop') && !hasEnded(drain, 'stop');
  return {
    deregister: targetsToDeregister(drain, facts, ctx),
    stop: isStopping ? msUntil(drain.plan.stoppedBy, drain, ctx) : null,
    done: hasEnded(drain, 'upload-log'),
  };
}

/**
 * A workload's last target stays registered for as long as possible, because without it all requests fail. A drain that
 * can wait has passed the safety check instead. Nor does a node stay for a replacement that will not come.
 */
function targetsToDeregister(drain: Drain, facts: DrainFacts, ctx: Context): DrainActions['deregister'] {
  if (hasEnded(drain, 'deregister')) return 'none';
  const waits = drain.hasDeadline || (Number.isFinite(drain.slackMs) && facts.replacement !== 'not-needed');
  return waits && elapsedMs(drain, ctx) < latestDeregistration(drain) ? 'served-elsewhere' : 'all';
}

const latestDeregistration = ({ plan, slackMs }: Drain): number => plan.registeredUntil + slackMs;

const hasBegun = (drain: Drain, step: DrainStep): boolean => drain.drainSteps.steps[step].startedMs !== null;

const hasEnded = (drain: Drain, step: DrainStep): boolean => drain.drainSteps.steps[step].outcome !== null;

/** Begins a step that should end by `until`, a time in ms after the drain's start. */
function begin(drain: Drain, step: DrainStep, until: number, ctx: Context): Drain {
  invariant(!hasBegun(drain, step), 'A drain step begins only once.');
  return { ...drain, drainSteps: beginStep(drain.drainSteps, step, ctx.wallMs, msUntil(until, drain, ctx)) };
}

/** Ends a step, unless it has already ended. */
function end(drain: Drain, step: DrainStep, outcome: StepOutcome, ctx: Context): Drain {
  return { ...drain, drainSteps: endStep(drain.drainSteps, step, ctx.wallMs, outcome) };
}

function addToReport(drain: Drain, fields: Pick<DrainSteps, 'replacement'> | Pick<DrainSteps, 'requestsLost'>): Drain {
  return { ...drain, drainSteps: { ...drain.drainSteps, ...fields } };
}

const elapsedMs = (drain: Drain, ctx: Context): number => ctx.nowMs - drain.startedMs;

/** Returns how long it is until a time in the plan, or 0 if that time has passed. */
const msUntil = (planTime: number, drain: Drain, ctx: Context): number =>
  Math.max(0, Math.round(planTime - elapsedMs(drain, ctx)));

/** Returns when {@link stepDrain} must run again, even if no fact changes. */
export function nextDrainDeadlineMs(drain: Drain, { nowMs }: { readonly nowMs: MonoMs }): MonoMs {
  if (hasEnded(drain, 'upload-log')) return NEVER;
  const { inFlightUntil, stoppedBy, logUploadedBy } = drain.plan;
  const upcoming = [
    latestDeregistration(drain),
    drain.serveUntil ?? 0,
    drain.signalBy,
    inFlightUntil,
    stoppedBy,
    logUploadedBy,
  ]
    .map((planTime) => after(drain.startedMs, planTime))
    .filter((timeMs) => timeMs > nowMs && timeMs !== NEVER);
  // The upload's budget can reach beyond the plan, so it is polled. The same goes for a drain that outlasts its plan.
  if (hasBegun(drain, 'upload-log')) upcoming.push(after(nowMs, 500));
  return upcoming.length === 0 ? after(nowMs, 1_000) : earliest(...upcoming);
}
