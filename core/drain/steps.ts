/**
 * The timeline of a drain, and the metrics that follow from it. drain.ts fills in the timeline, and the node stores it
 * in its incident report, so the field names here are a stored format.
 */

import type { SlotLaunch } from '../cloud/slot-generation.ts';
import type { DrainCause } from '../interruption/causes.ts';
import { NOTICE_MS } from '../interruption/signals.ts';
import type { WallMs } from '../time.ts';

/** The steps of a drain, in order. drain.ts explains each of them. */
export const DRAIN_STEPS = [
  'notify-peers',
  'request-replacement',
  'deregister',
  'keep-serving',
  'wait-in-flight',
  'stop',
  'upload-log',
] as const;

export type DrainStep = (typeof DRAIN_STEPS)[number];

export type StepOutcome = 'done' | 'skipped' | 'out-of-time';

export interface DrainStepTiming {
  readonly startedMs: WallMs | null;
  readonly endedMs: WallMs | null;
  /** How long the step may take. Null if it has not begun, or if it may last until the drain ends. */
  readonly budgetMs: number | null;
  /** How the step ended, or null if it has not ended. */
  readonly outcome: StepOutcome | null;
}

export interface DrainSteps {
  /** The incident's ID, in the form `<instanceId>-<detectedMs>`. */
  readonly id: string;
  readonly instanceId: string;
  readonly slotLaunch: SlotLaunch;
  readonly cause: DrainCause;
  /** When the cause of the drain was detected. */
  readonly detectedMs: WallMs;
  /** When AWS reclaims the instance, or null if the drain has no deadline. */
  readonly deadlineMs: WallMs | null;
  readonly steps: Readonly<Record<DrainStep, DrainStepTiming>>;
  /** The replacement's instance ID, or null if none is known. */
  readonly replacement: string | null;
  /**
   * The last count of requests in flight when the workloads stopped or the time ran out. Null before then, or if the
   * count is unknown.
   */
  readonly requestsLost: number | null;
}

export function startDrainSteps(
  instanceId: string,
  slotLaunch: SlotLaunch,
  cause: DrainCause,
  detectedMs: WallMs,
  deadlineMs: WallMs | null,
): DrainSteps {
  const notStarted: DrainStepTiming = { startedMs: null, endedMs: null, budgetMs: null, outcome: null };
  const steps = Object.fromEntries(DRAIN_STEPS.map((step) => [step, notStarted])) as Record<DrainStep, DrainStepTiming>;
  return {
    id: `${instanceId}-${detectedMs}`,
    instanceId,
    slotLaunch,
    cause,
    detectedMs,
    deadlineMs,
    steps,
    replacement: null,
    requestsLost: null,
  };
}

export function beginStep(drainSteps: DrainSteps, step: DrainStep, nowMs: WallMs, budgetMs: number | null): DrainSteps {
  return withStep(drainSteps, step, { ...drainSteps.steps[step], startedMs: nowMs, budgetMs });
}

/** Ends a step, unless it has already ended. A step that never began is recorded with a duration of zero. */
export function endStep(drainSteps: DrainSteps, step: DrainStep, nowMs: WallMs, outcome: StepOutcome): DrainSteps {
  const timing = drainSteps.steps[step];
  if (timing.outcome !== null) return drainSteps;
  return withStep(drainSteps, step, { ...timing, startedMs: timing.startedMs ?? nowMs, endedMs: nowMs, outcome });
}

function withStep(drainSteps: DrainSteps, step: DrainStep, timing: DrainStepTiming): DrainSteps {
  return { ...drainSteps, steps: { ...drainSteps.steps, [step]: timing } };
}

/**
 * The metrics of a drain. Agents and fallback functions both compute them from the steps, so they report the same
 * values. A value is null if it is unknown or does not apply.
 */
export interface DrainMetrics {
  /** The time from the interruption notice until the node detected it. */
  readonly detectionMs: number | null;
  /** The time from the detection until the node was removed from its last target group. */
  readonly failoverMs: number | null;
  /** The time from the detection until EC2 confirmed the replacement's launch. */
  readonly replacementMs: number | null;
  /** The time from the detection until the workloads stopped. */
  readonly drainMs: number | null;
  /** True if the time ran out while requests were in flight or a workload was running. */
  readonly cut: boolean;
  /** The last count of requests in flight when the workloads stopped. */
  readonly requestsLost: number | null;
}

export function drainMetrics({
  cause,
  detectedMs,
  deadlineMs,
  steps,
  requestsLost,
}: Pick<DrainSteps, 'detectedMs' | 'deadlineMs' | 'steps' | 'requestsLost'> & {
  readonly cause: string;
}): DrainMetrics {
  const timeUntilDone = (step: DrainStep): number | null => {
    const { endedMs, outcome } = steps[step];
    return outcome === 'done' && endedMs !== null ? Math.max(0, endedMs - detectedMs) : null;
  };
  const hadNotice = cause === 'interruption' && deadlineMs !== null;
  return {
    // The notice's time is inferred from its deadline. That is wrong for the shorter notices that a rehearsal can send.
    detectionMs: hadNotice ? Math.max(0, detectedMs - (deadlineMs - NOTICE_MS)) : null,
    failoverMs: timeUntilDone('deregister'),
    replacementMs: timeUntilDone('request-replacement'),
    drainMs: timeUntilDone('stop'),
    // Without a count of requests, the drain has waited for connections, which may be idle.
    cut:
      steps.stop.outcome === 'out-of-time' ||
      (steps['wait-in-flight'].outcome === 'out-of-time' && requestsLost !== null),
    requestsLost,
  };
}
