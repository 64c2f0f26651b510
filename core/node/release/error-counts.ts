/** Reads the counts of requests and server errors from CloudWatch, and cuts them into the minutes that release/server-errors.ts judges. */
import type { ErrorSeries, Outcome } from '../../cloud/calls.ts';
import { members } from '../../gossip/gossip.ts';
import type { Counts, ErrorFacts } from '../../release/server-errors.ts';
import { type WallMs, wallMs } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { awsTimeMs } from '../aws-time.ts';
import { isCallPending, sendCall } from '../calls.ts';
import type { Step } from '../step.ts';
import type { ErrorReading } from './release-state.ts';

/** CloudWatch can have a part of the newest minutes, such as their errors without their requests. */
const UNSETTLED_MINUTES = 2;
/** How far back the minutes before a version reach, and how many minutes after them can show that their errors have ended. */
const MINUTES_BEFORE = 10;
const MINUTES_BETWEEN = 30;

/**
 * Keeps `release.errors` up to date, with one call per minute. Returns the reading if it has the minutes before `servedMs`.
 * @param neededMs a reading from before this time is repeated as soon as the time has come
 */
export function pollErrors(
  state: Writable<'release' | 'calls'>,
  servedMs: WallMs,
  step: Step,
  neededMs?: WallMs,
): ErrorReading | null {
  const { spec, release, timings } = state;
  const periodMs = timings.metricPeriodMs;
  const atMs = awsTimeMs(state, step);
  const minuteOf = (ms: number, earlier: number): WallMs => wallMs((Math.floor(ms / periodMs) - earlier) * periodMs);
  const [fromMs, untilMs] = [minuteOf(servedMs, MINUTES_BEFORE), minuteOf(atMs, UNSETTLED_MINUTES)];
  const known = release.errors !== null && release.errors.fromMs <= fromMs ? release.errors : null;
  const isNeeded = neededMs !== undefined && neededMs <= atMs && (known?.atMs ?? 0) < neededMs;
  const isDue = known === null || known.untilMs < untilMs || isNeeded;
  if (isDue && !isCallPending(state, 'errors') && !step.scheduleIfFuture(release.errorsDueMs)) {
    release.errorsDueMs = step.wakeIn(timings.recheckMs);
    const { errorAlarms: alarms = [], sharedBalancers = [] } = spec.deployment ?? {};
    const targetGroupArns = spec.workloads.flatMap((one) =>
      sharedBalancers.includes(one.name) ? one.targetGroupArns : [],
    );
    const call = { op: 'readErrors', alarms, targetGroupArns, fromMs, untilMs, periodMs } as const;
    sendCall(
      state,
      'errors',
      call,
      (node, outcome, later) => handleCounts(node, { ...call, atMs }, outcome, later),
      step,
    );
  }
  return known;
}

function handleCounts(
  { release, gossip }: Writable<'release'>,
  { fromMs, untilMs, atMs }: Pick<ErrorReading, 'fromMs' | 'untilMs' | 'atMs'>,
  outcome: Outcome<'readErrors'>,
  step: Step,
): void {
  if (!outcome.ok) {
    const sinceMs = release.errorsFailure?.sinceMs ?? step.nowMs;
    release.errorsFailure = { text: `${outcome.error.code}: ${outcome.error.message}`, sinceMs };
    return;
  }
  const { series, healthyTargets } = outcome.value;
  const hasOtherTargets = healthyTargets.some((id) => !members(gossip).some((member) => member.id === id));
  const sharedUntilMs = hasOtherTargets ? atMs : (release.errors?.sharedUntilMs ?? null);
  release.errors = { series, fromMs, untilMs, atMs, sharedUntilMs };
  release.errorsFailure = null;
}

export interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Returns the whole minutes of a span, as far as the reading has them. Those that overlap an excluded span are empty. */
export function minutesIn(
  { timings: { metricPeriodMs: periodMs } }: ReadonlyState,
  reading: ErrorReading,
  { points }: ErrorSeries,
  span: Span,
  excluded: readonly Span[] = [],
): Counts[] {
  const firstMs = Math.ceil(span.fromMs / periodMs) * periodMs;
  const length = Math.floor((Math.min(span.untilMs, reading.untilMs) - firstMs) / periodMs);
  const byTime = new Map(points.map((point) => [point.atMs as number, point]));
  const unknown = [...excluded, { fromMs: 0, untilMs: reading.sharedUntilMs ?? 0 }];
  return Array.from({ length }, (_, index) => {
    const atMs = firstMs + index * periodMs;
    const isExcluded = unknown.some(({ fromMs, untilMs }) => atMs < untilMs && fromMs < atMs + periodMs);
    const { requests = 0, errors = 0 } = (isExcluded ? undefined : byTime.get(atMs)) ?? {};
    return { requests, errors: Math.min(errors, requests) };
  });
}

export const spanBefore = ({ timings }: ReadonlyState, atMs: number): Span => ({
  fromMs: atMs - MINUTES_BEFORE * timings.metricPeriodMs,
  untilMs: atMs,
});

export interface Judged extends Span {
  /** When the version first served. */
  readonly servedMs: WallMs;
  readonly portion: number;
  readonly excluded?: readonly Span[] | undefined;
}

/** Returns what a reading says about a span. It has no excuses, and is not final. */
export function factsOf(state: ReadonlyState, reading: ErrorReading, series: ErrorSeries, judged: Judged): ErrorFacts {
  const { spec, timings } = state;
  const { servedMs, portion } = judged;
  const startMs = Math.floor(servedMs / timings.metricPeriodMs) * timings.metricPeriodMs;
  // Beside other nodes, the minute in which the version began to serve can only understate its errors.
  const fromMs = portion < 1 ? startMs : judged.fromMs;
  return {
    minutes: minutesIn(state, reading, series, { fromMs, untilMs: judged.untilMs }, judged.excluded),
    before: minutesIn(state, reading, series, spanBefore(state, startMs)),
    between: minutesIn(state, reading, series, { fromMs: startMs, untilMs: fromMs }).slice(0, MINUTES_BETWEEN),
    followsRejected: false,
    portion,
    nodes: Math.max(1, spec.desired),
    // Long requests go to the node that has the fewest in flight, and an imported target group may do the same.
    attractsRequests: spec.policy.requestMs === null,
    sparedMinutes: series.sparedMinutes,
    isFinal: false,
  };
}
