/**
 * Applies the rule on server errors (release/server-errors.ts) to a rollout's first batch, to its bake time, and to a long
 * trial or that of a new AMI. The verdicts follow from CloudWatch and the release record alone, so any node can take over from another.
 */
import { liveMembers } from '../../gossip/gossip.ts';
import { hasOnlyNewImage } from '../../release/drift.ts';
import { firstBatchEndMs, isLimitedToFirstBatch, metricsWaitMs, replacesVersion } from '../../release/first-batch.ts';
import { isProofOf } from '../../release/record.ts';
import { rolloutState } from '../../release/rollout.ts';
import type { BakeResult, RolloutEvent } from '../../release/rollout-events.ts';
import type { Rollout } from '../../release/rollout-format.ts';
import {
  countsText,
  type ErrorVerdict,
  judgeErrors,
  sharesText,
  TOO_MANY_ERRORS,
  unreadableText,
} from '../../release/server-errors.ts';
import { countsErrors, rejectsErrors, requiresErrorCounts } from '../../spec/deployment.ts';
import { trialTimeoutMs } from '../../spec/policy.ts';
import { isCurrent } from '../../spec/revision.ts';
import { several } from '../../text/format.ts';
import { after, earliest, type MonoMs, type WallMs } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { awsTimeMs } from '../aws-time.ts';
import type { Step } from '../step.ts';
import { batchSize } from './batch.ts';
import { factsOf, type Judged, pollErrors } from './error-counts.ts';
import type { ErrorReading } from './release-state.ts';
import type { RolloutWatch } from './rollout-state.ts';
import { trialTimeMs } from './trial-time.ts';

/** The errors of a rejected version excuse nothing in this many minutes after its last node has left. */
const MINUTES_AFTER_REJECTED = 2;

export interface NamedVerdict extends ErrorVerdict {
  /** The alarm or the target group whose metrics were judged. */
  readonly name: string;
  readonly portion: number;
}

export const failureText = (verdict: NamedVerdict): string =>
  `${TOO_MANY_ERRORS} ${sharesText(verdict, verdict.portion)} The metrics are those of ${verdict.name}.`;

const isJudged = ({ spec, release }: ReadonlyState, rollout: Rollout): boolean =>
  countsErrors(spec) && replacesVersion(spec, release.record, rollout);

const servedMsOf = ({ servedMs, firstBatch, bakingSinceMs }: Rollout): WallMs | undefined =>
  servedMs ?? firstBatch?.sinceMs ?? bakingSinceMs;

const hasRejectedNodesAfter = ({ rejectedRuns = [] }: Rollout, fromMs: number, untilMs: number): boolean =>
  rejectedRuns.some((run) => run.fromMs < untilMs && fromMs < (run.untilMs ?? untilMs));

const judgePart = (state: ReadonlyState, reading: ErrorReading, judged: Judged): NamedVerdict[] =>
  reading.series.map((series) => ({
    ...judgeErrors(factsOf(state, reading, series, judged)),
    name: series.name,
    portion: judged.portion,
  }));

function judgeFirstBatch(state: ReadonlyState, reading: ErrorReading, rollout: Rollout): NamedVerdict[] {
  const { firstBatch, servedMs = firstBatch?.sinceMs } = rollout;
  if (firstBatch === undefined || servedMs === undefined) return [];
  const untilMs = firstBatchEndMs(state.spec, firstBatch);
  // Nodes with a rejected version can come and go in these minutes, and the errors with them.
  if (hasRejectedNodesAfter(rollout, servedMs, untilMs)) return [];
  return judgePart(state, reading, { servedMs, fromMs: servedMs, untilMs, portion: firstBatch.percent / 100 });
}

const countServing = ({ gossip }: ReadonlyState): number =>
  liveMembers(gossip).filter(({ meta }) => meta.workload === 'healthy' && meta.leaving === null).length;

/** True during a trial whose time the app has set. It can be long enough for the metrics to cover it. */
const isInLongTrial = ({ spec, release }: ReadonlyState): boolean =>
  spec.policy.trialMs !== null &&
  release.isOnTrial &&
  release.passingSinceMs !== null &&
  !isProofOf(spec, release.record?.proven);

function judgeTrial(state: ReadonlyState, reading: ErrorReading, rollout: Rollout): NamedVerdict[] {
  const [{ servedMs }, { untilMs }, others] = [rollout, reading, countServing(state)];
  if (
    servedMs === undefined ||
    others === 0 ||
    !isInLongTrial(state) ||
    hasRejectedNodesAfter(rollout, servedMs, untilMs)
  )
    return [];
  return judgePart(state, reading, { servedMs, fromMs: servedMs, untilMs, portion: 1 / (others + 1) });
}

/** Only observed minutes count. In the others, no node was healthy, and the load balancer failed all requests. */
function judgeBake(state: ReadonlyState, reading: ErrorReading, rollout: Rollout, isFinal: boolean): NamedVerdict[] {
  const { bakingSinceMs: fromMs, observedMs: untilMs = fromMs, servedMs = fromMs, gaps: excluded, startedMs } = rollout;
  if (fromMs === undefined || untilMs === undefined || servedMs === undefined) return [];
  const beforeMs = startedMs - MINUTES_AFTER_REJECTED * state.timings.metricPeriodMs;
  const followsRejected = hasRejectedNodesAfter(rollout, beforeMs, servedMs);
  return reading.series.map((series) => {
    const facts = factsOf(state, reading, series, { servedMs, fromMs, untilMs, portion: 1, excluded });
    const usual = state.release.record?.usualErrors?.find(({ name }) => name === series.name);
    return { ...judgeErrors({ ...facts, followsRejected, usual, isFinal }), name: series.name, portion: 1 };
  });
}

/** Reads the counts while they can bring news. Returns them if this node has not judged them yet. */
function takeNewCounts(state: Writable<'release' | 'calls'>, rollout: Rollout, step: Step): ErrorReading | null {
  const { spec, release } = state;
  const servedMs = servedMsOf(rollout);
  if (servedMs === undefined || !isJudged(state, rollout)) return null;
  const now = rolloutState(spec, release.record);
  const { firstBatch } = rollout;
  const batchEndMs = firstBatch === undefined ? 0 : firstBatchEndMs(spec, firstBatch);
  const awaitsBatch = firstBatch !== undefined && (release.errors?.atMs ?? 0) < batchEndMs + metricsWaitMs(spec);
  if (now.phase !== 'baking' && !awaitsBatch && !isInLongTrial(state)) return null;
  const reading = pollErrors(state, servedMs, step, now.phase === 'baking' ? now.endsMs : undefined);
  if (reading === null || reading.atMs === release.errorsJudgedMs) return null;
  release.errorsJudgedMs = reading.atMs;
  return reading;
}

/** Judges the rollout once a minute. Returns the verdict that fails it, or the event that lets its first batch pass. */
export function watchErrors(
  state: Writable<'release' | 'calls'>,
  rollout: Rollout,
  step: Step,
): NamedVerdict | 'passed' | null {
  const reading = takeNewCounts(state, rollout, step);
  if (reading === null || !rejectsErrors(state.spec)) return null;
  const batch = judgeFirstBatch(state, reading, rollout);
  const verdicts = [...judgeTrial(state, reading, rollout), ...batch, ...judgeBake(state, reading, rollout, false)];
  const failed = verdicts.find(({ result }) => result === 'fails');
  return failed ?? (rollout.firstBatch && hasPassed(reading, batch, rollout.firstBatch.sinceMs) ? 'passed' : null);
}

/** True if the metrics have a whole minute after this time, and show nothing that further minutes could confirm. */
const hasPassed = ({ series }: ErrorReading, verdicts: readonly NamedVerdict[], sinceMs: number): boolean =>
  verdicts.length > 0 &&
  verdicts.every(({ result }) => result === 'passes') &&
  series.every(({ points }) => points.some(({ atMs }) => atMs >= sinceMs));

/** Returns why the counts cannot be read, once that has lasted. */
export const lastingCountsError = (
  { release: { errorsFailure }, timings }: ReadonlyState,
  step: Step,
): string | null =>
  errorsFailure !== null && step.nowMs - errorsFailure.sinceMs >= timings.brokenMs ? errorsFailure.text : null;

/** Judges the whole bake time at its end. Returns null while the last counts are missing. */
export function concludeBake(
  state: ReadonlyState,
  rollout: Rollout,
  endsMs: WallMs,
  step: Step,
): { readonly failed: NamedVerdict } | BakeResult | null {
  const { spec, release } = state;
  if (!countsErrors(spec) || !spec.deployment?.bakeTimeMs) return {};
  if (!isJudged(state, rollout)) return { note: 'Its server errors were not judged, because it is the first version.' };
  const reading = release.errors;
  if (reading === null || reading.atMs < endsMs) {
    // A protection that the app has not asked for must not hold up its deployment.
    const error = lastingCountsError(state, step);
    if (error === null || requiresErrorCounts(spec)) return null;
    return { note: `Its server errors were not judged to the end. ${unreadableText(error.slice(0, 200))}` };
  }
  if ((reading.sharedUntilMs ?? 0) >= reading.untilMs)
    return {
      note: 'Its server errors were not judged, because its target group also has targets outside this cluster.',
    };
  const verdicts = judgeBake(state, reading, rollout, true);
  const failed = verdicts.find(({ result }) => result === 'fails');
  if (failed !== undefined && rejectsErrors(spec)) return { failed };
  const usualErrors = verdicts.map(({ name, steady }) => ({ name, ...steady, errors: Math.round(steady.errors) }));
  return { usualErrors, note: passedText(verdicts) };
}

const REASONS = {
  improved: 'That passes, because it is clearly lower.',
  usual: 'That passes, because the last good version had as many errors in its bake time.',
};

function passedText(verdicts: readonly NamedVerdict[]): string | undefined {
  const excused = verdicts.find(({ result, excuse }) => result === 'fails' || excuse !== undefined);
  const unclear = verdicts.filter(({ result }) => result === 'unclear');
  const sentences = [
    excused &&
      `${sharesText(excused, 1)} ${excused.excuse ? REASONS[excused.excuse] : 'This deployment ignores server errors.'}`,
    verdicts.length === 0 && 'Its server errors were not judged, because CloudWatch has no metrics for them.',
    unclear[0] &&
      `There was too little traffic to judge its server errors: ${countsText(unclear[0].counts)} of the requests failed, according to ${several(unclear.map(({ name }) => name))}.`,
  ].filter(Boolean);
  return sentences.length === 0 ? undefined : sentences.join(' ');
}

/** Reports that the first batch serves, if other nodes wait for its verdict. */
export function findFirstBatch(
  state: ReadonlyState,
  watch: RolloutWatch,
  rollout: Rollout,
  step: Step,
): RolloutEvent | null {
  const { spec, release, gossip, timings } = state;
  const nowMs = awsTimeMs(state, step);
  if (rollout.firstBatch !== undefined || !isLimitedToFirstBatch(spec, release.record, nowMs)) return null;
  const all = liveMembers(gossip).map(({ meta }) => meta);
  const serving = all.filter(({ workload, leaving }) => workload === 'healthy' && leaving === null);
  const slotsIn = (metas: typeof all): Set<number> => new Set(metas.map(({ slotLaunch }) => slotLaunch.slot));
  const updated = slotsIn(serving.filter(({ revision }) => isCurrent(revision, spec)));
  const waiting = slotsIn(serving.filter(({ slotLaunch }) => !updated.has(slotLaunch.slot)));
  const isGrowing = all.some(({ provisioning, workload }) => provisioning.length > 0 || workload === 'starting');
  if (isGrowing || watch.batchGrewMs === null) watch.batchGrewMs = step.nowMs;
  if (updated.size === 0 || waiting.size === 0) return null;
  // An agent of the previous release does not report this, and it can be the watcher after a downgrade.
  if (!watch.isWatcher && state.identity.slotLaunch.slot !== Math.min(...waiting)) return null;
  // A slot of the batch can wait for its tasks for hours, or never get its node.
  const hasStopped = step.nowMs - watch.batchGrewMs >= 2 * timings.recheckMs;
  const isOverdue = nowMs - (release.record?.proven?.atMs ?? 0) >= spec.policy.bootTimeoutMs;
  if (updated.size < batchSize(state) && !hasStopped && !isOverdue) return null;
  const percent = Math.min(99, Math.ceil((100 * updated.size) / (updated.size + waiting.size)));
  return { type: 'first-batch-serves', percent };
}

/**
 * A new AMI has no rollout, so its trial lasts until the metrics cover this node. Returns true while it must go on. A
 * failure is kept in `release.imageFailure`.
 */
export function awaitsImageVerdict(state: Writable<'release' | 'calls'>, passingSinceMs: MonoMs, step: Step): boolean {
  const { spec, release, timings, startedMs, launchTimeMs } = state;
  if (!rejectsErrors(spec) || !release.isOnTrial || !hasOnlyNewImage(spec, release.record)) return false;
  if (release.imageFailure !== null) return true;
  const others = countServing(state);
  const untilMs = awsTimeMs(state, step);
  const launchedMs = launchTimeMs === null ? startedMs : after(step.nowMs, launchTimeMs - untilMs);
  // A node that is still on trial after its timeout is terminated.
  const endMs = earliest(
    after(passingSinceMs, trialTimeMs(state) + metricsWaitMs(spec)),
    after(launchedMs, trialTimeoutMs(spec.policy) - timings.provingMs),
  );
  if (others === 0 || !step.scheduleIfFuture(endMs)) return false;
  const servedMs = after(untilMs, passingSinceMs - step.nowMs - timings.recheckMs);
  const reading = pollErrors(state, servedMs, step);
  if (reading === null) return true;
  const verdicts = judgePart(state, reading, { servedMs, fromMs: servedMs, untilMs, portion: 1 / (others + 1) });
  const failed = verdicts.find(({ result }) => result === 'fails');
  release.imageFailure = failed === undefined ? null : failureText(failed);
  return !hasPassed(reading, verdicts, servedMs + timings.metricPeriodMs);
}
