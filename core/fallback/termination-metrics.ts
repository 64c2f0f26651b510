/** Computes the figures for two groups of metrics: how a node's drain went, and what the cluster costs. */

import type { Pool, SpotPrice } from '../cloud/fallback-calls.ts';
import { DRAIN_STEPS, type DrainMetrics, type DrainStepTiming, drainMetrics } from '../drain/steps.ts';
import { isObject, type JsonObject, jsonIn } from '../text/json.ts';
import { type WallMs, wallMs } from '../time.ts';
import { DAY_MS } from '../units.ts';

/** These metrics are logged as they are, so the field names are part of the log format. */
export interface TerminationMetrics extends DrainMetrics {
  /** The cause that the report names. It is normally a `DrainCause`, but a node can write anything. */
  readonly cause: string;
  /** True if the node was lost before it could write its report, so that a fallback function wrote it. */
  readonly withoutNotice: boolean;
  /** The instance ID of the replacement, or null if the report names none. */
  readonly replacement: string | null;
}

/** A longer duration can only come from a wrong clock or a wrong report. */
const MAX_DURATION_MS = DAY_MS;
/** No node has this many requests in flight, so a higher count is wrong. */
const MAX_REQUESTS = 1_000_000;

/**
 * Extracts the metrics from an incident report, or returns null if the text is not a report. Nodes write these reports,
 * so every value is validated, and an implausible one becomes null.
 */
export function parseTerminationMetrics(text: string): TerminationMetrics | null {
  const report = objectOrEmpty(jsonIn(text));
  const { cause } = report;
  const detectedMs = parseTime(report.detectedMs);
  if (typeof cause !== 'string' || cause.length > 32 || detectedMs === null) return null;
  const reportedSteps = objectOrEmpty(report.steps);
  const steps = Object.fromEntries(DRAIN_STEPS.map((step) => [step, parseStep(reportedSteps[step])])) as Record<
    (typeof DRAIN_STEPS)[number],
    DrainStepTiming
  >;
  const drain = { cause, detectedMs, deadlineMs: parseTime(report.deadlineMs), steps };
  const metrics = drainMetrics({ ...drain, requestsLost: parseRequestCount(report.requestsLost) });
  return {
    cause,
    withoutNotice: report.writtenBy === 'fallback',
    replacement: typeof report.replacement === 'string' ? report.replacement.slice(0, 32) : null,
    cut: metrics.cut,
    requestsLost: metrics.requestsLost,
    detectionMs: plausibleDuration(metrics.detectionMs),
    failoverMs: plausibleDuration(metrics.failoverMs),
    replacementMs: plausibleDuration(metrics.replacementMs),
    drainMs: plausibleDuration(metrics.drainMs),
  };
}

function parseStep(value: unknown): DrainStepTiming {
  const { startedMs, endedMs, outcome } = objectOrEmpty(value);
  const isKnownOutcome = outcome === 'done' || outcome === 'skipped' || outcome === 'out-of-time';
  return {
    startedMs: parseTime(startedMs),
    endedMs: parseTime(endedMs),
    budgetMs: null,
    outcome: isKnownOutcome ? outcome : null,
  };
}

const objectOrEmpty = (value: unknown): JsonObject => (isObject(value) ? value : {});

const isNonNegativeInteger = (value: unknown): value is number =>
  typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;

const parseTime = (value: unknown): WallMs | null => (isNonNegativeInteger(value) ? wallMs(value) : null);

const parseRequestCount = (value: unknown): number | null =>
  isNonNegativeInteger(value) && value <= MAX_REQUESTS ? value : null;

const plausibleDuration = (ms: number | null): number | null => (ms !== null && ms <= MAX_DURATION_MS ? ms : null);

/**
 * Returns the nodes' total cost in USD per hour, or null if any price is unknown, because a partial sum would mislead.
 */
export function spotCost(nodes: readonly Pool[], prices: readonly SpotPrice[]): number | null {
  const poolKey = ({ instanceType, zone }: Pool): string => `${instanceType} ${zone}`;
  const priceByPool = new Map(prices.map((price) => [poolKey(price), price.usdPerHour]));
  let totalUsdPerHour = 0;
  for (const node of nodes) {
    const usdPerHour = priceByPool.get(poolKey(node));
    if (usdPerHour === undefined) return null;
    totalUsdPerHour += usdPerHour;
  }
  return totalUsdPerHour;
}
