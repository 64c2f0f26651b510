/**
 * Follows a version from its deployment to the end of its bake time, if the spec has a bake time or alarms:
 *
 *     due -> replacing <-> baking -> baked     It has served on all nodes for the bake time, and no alarm has fired.
 *                 \-----------\----> failed    It has too many server errors, an alarm has fired, or its workloads keep failing.
 *                  \-----------\---> dropped   The cluster has scaled to zero. The next start gets a new rollout.
 *
 * The result decides the verdict on the version (verdicts.ts).
 * A failure takes the proof back: the release record names the former version again, beside a failed trial. So the
 * update halts, lost nodes get the former version, and the deployment fails, all as for a version that never proved
 * itself, and with nodes of any release. The rollback then needs no trial.
 *
 * This file reads the state from the record, and rollout-events.ts changes it. Agents find the events
 * (node/release/rollout-watch.ts), and deployments and the command line only read.
 */

import { alarmsOf, isWatched, requiresErrorCounts } from '../spec/deployment.ts';
import { isCurrent, isSameVersion } from '../spec/revision.ts';
import { runsOnlyTasks, type Spec } from '../spec/spec.ts';
import { after, type WallMs } from '../time.ts';
import { hasOnlyNewImage } from './drift.ts';
import { isProofOf, type ReleaseRecord, releaseState } from './record.ts';
import type { Rollout, RolloutResult } from './rollout-format.ts';
import { deployedVersion, isRejected, judgedVersions, rejectedVersion, standingVersion } from './verdicts.ts';

/**
 * Returns the rollout of the spec's version, whether it has ended or not. It is null if the spec has no bake time or
 * alarms, or is a rollback.
 */
export function currentRollout(spec: Spec, record: ReleaseRecord | null): Rollout | null {
  const rollout = record?.rollout;
  if (rollout === undefined || rollout.isPast === true || !isWatched(spec)) return null;
  return isCurrent(rollout.revision, spec) && !isRollback(spec, record) ? rollout : null;
}

/** Where the spec's version stands. */
export type RolloutState =
  /** It needs no rollout, or has failed its trial. */
  | { readonly phase: 'none' }
  /** It needs a rollout, which no agent has started yet. */
  | { readonly phase: 'due' }
  | { readonly phase: 'replacing'; readonly rollout: Rollout }
  | { readonly phase: 'baking'; readonly rollout: Rollout; readonly endsMs: WallMs }
  /** The rollout has its result. */
  | { readonly phase: 'ended'; readonly rollout: Rollout };

/** Returns the phase of the rollout of the spec's version, and while it bakes, when that ends. */
export function rolloutState(spec: Spec, record: ReleaseRecord | null): RolloutState {
  if (!isWatched(spec)) return { phase: 'none' };
  const release = releaseState(spec, record);
  if (release.state !== 'failed' && lacksRollout(spec, record)) return { phase: 'due' };
  const rollout = currentRollout(spec, record);
  if (rollout?.result !== undefined) return { phase: 'ended', rollout };
  if (rollout === null || release.state === 'failed') return { phase: 'none' };
  if (rollout.bakingSinceMs === undefined) return { phase: 'replacing', rollout };
  const endsMs = after(rollout.bakingSinceMs, (spec.deployment?.bakeTimeMs ?? 0) + (rollout.unobservedMs ?? 0));
  return { phase: 'baking', rollout, endsMs };
}

/** Returns the rollout of the spec's version, while that version is still replacing nodes or baking. */
export function activeRollout(spec: Spec, record: ReleaseRecord | null): Rollout | null {
  const state = rolloutState(spec, record);
  return state.phase === 'replacing' || state.phase === 'baking' ? state.rollout : null;
}

const isKnownGood = (spec: Spec, record: ReleaseRecord | null): boolean =>
  deployedVersion(spec, record)?.verdict === 'good';

/**
 * True if the spec returns to an earlier good version. Agents cannot tell CloudFormation's rollback from that of a user,
 * and an alarm that stopped either would keep the version that is to go.
 */
export const isRollback = (spec: Spec, record: ReleaseRecord | null): boolean =>
  isKnownGood(spec, record) && !isProofOf(spec, record?.proven);

/** True if the spec's version has come back in place of a later one, whether or not it has proved itself again. */
export function isRestored(spec: Spec, record: ReleaseRecord | null): boolean {
  const own = standingVersion(spec, record);
  if (own === undefined) return false;
  if (own.isRollback || !isProofOf(spec, record?.proven)) return true;
  if (judgedVersions(spec, record).some((other) => isRejected(other) && other.atMs > own.atMs)) return true;
  // A version that was never accepted has left only its rollout.
  const rollout = record?.rollout;
  // A version whose bake time was cut short replaces that rollout with its own.
  const isLeft = ({ fromMs, untilMs }: { fromMs: WallMs; untilMs?: WallMs }): boolean =>
    untilMs === undefined && own.atMs < fromMs;
  if (rollout?.resumedMs !== undefined && rollout.rejectedRuns?.some(isLeft)) return true;
  const isAbandoned = rollout !== undefined && (rollout.result === 'failed' || !isCurrent(rollout.revision, spec));
  return isAbandoned && own.atMs < (rollout.endedMs ?? rollout.startedMs);
}

/** True if the spec's version had come back in place of a later one, and has failed since. A new proof continues that rollback. */
export function hasFailedAsRestored(spec: Spec, record: ReleaseRecord | null): boolean {
  const own = deployedVersion(spec, record);
  if (own === undefined || releaseState(spec, record).state !== 'failed') return false;
  return own.isRollback === true || judgedVersions(spec, record).some((one) => isRejected(one) && one.atMs > own.atMs);
}

/**
 * True if the spec's version has yet to be judged, and needs a new rollout for that. It is always false if `desired` is
 * 0, or if the spec has neither a bake time nor alarms.
 */
export function lacksRollout(spec: Spec, record: ReleaseRecord | null): boolean {
  if (spec.desired === 0 || !needsRollout(spec, record)) return false;
  const last = currentRollout(spec, record);
  return last === null || last.result !== undefined;
}

/** True if the spec has a bake time or alarms, and its version is not yet known to be good. A new AMI needs only a trial. */
export function needsRollout(spec: Spec, record: ReleaseRecord | null): boolean {
  // A cluster for tasks forgets its versions whenever it scales to zero. They would otherwise bake at each start.
  const hasBaked = record?.proven === null && currentRollout(spec, record)?.result === 'baked';
  // A first version replaces none, so only an app that asks for it lets it bake.
  if (spec.deployment?.isBakeTimeDefault && record?.proven == null) return false;
  return isWatched(spec) && !hasBaked && !isKnownGood(spec, record) && !hasOnlyNewImage(spec, record);
}

/** True if the rollout was written for a later spec. A parameter that was deleted and restored counts from 1 again. */
export const isForNewerSpec = ({ version, changedMs = 0 }: Spec, { rollout }: ReleaseRecord): boolean =>
  rollout !== undefined && rollout.specVersion > version && (rollout.endedMs ?? rollout.startedMs) >= changedMs;

/**
 * True if this revision has failed its rollout. Its nodes can pass every health check, so that must neither prove it
 * again nor let them take over. Without a former version, nothing is gained by refusing it.
 */
export function hasFailedRollout(revision: string, spec: Spec, record: ReleaseRecord | null): boolean {
  const { rollout, proven = null } = record ?? {};
  if (proven === null && (rollout?.isFirst || runsOnlyTasks(spec))) return false;
  const isLast = rollout?.result === 'failed' && isSameVersion(rollout.revision, revision);
  if (isCurrent(revision, spec)) return isLast && !rollout.isPast && releaseState(spec, record).state === 'failed';
  if (rejectedVersion(revision, spec, record)?.verdict === 'failed') return true;
  return isLast && (proven === null || !isSameVersion(proven.revision, revision));
}

/** True if this revision is rejected, and is not being judged again. */
export function isRejectedRevision(revision: string, spec: Spec, record: ReleaseRecord | null): boolean {
  if (isCurrent(revision, spec)) return hasFailedRollout(revision, spec, record);
  return rejectedVersion(revision, spec, record) !== undefined || hasFailedRollout(revision, spec, record);
}

/** True if this revision has been accepted, and is rejected now. Its nodes leave first. */
export const leavesFirst = (revision: string, spec: Spec, record: ReleaseRecord | null): boolean =>
  isRejectedRevision(revision, spec, record) && rejectedVersion(revision, spec, record) !== undefined;

/** What a user should know about the last rollout. The texts are not sanitized for a terminal. */
export interface RolloutSummary {
  readonly phase: 'replacing' | 'baking' | RolloutResult;
  /** True if the spec has another version by now, for example after a rollback. */
  readonly isPast: boolean;
  /** True if no other version was serving, so that alarms do not count. */
  readonly isFirst: boolean;
  readonly bakeTimeMs: number;
  /** The earliest end of the bake time, or null if the version is not baking. */
  readonly bakeEndsMs: WallMs | null;
  readonly endedMs: WallMs | null;
  readonly alarm: string | null;
  readonly reason: string | null;
  readonly ignoredAlarms: readonly string[];
  /** Those of the ignored alarms that began to fire soon after a start in an outage. */
  readonly outageAlarms: readonly string[];
  /** Those of the ignored alarms that are firing. */
  readonly firingAlarms: readonly string[];
  /** The alarms that must have cleared when the bake time ends. */
  readonly deferredAlarms: readonly string[];
  readonly missingAlarms: readonly string[];
  /** Why the nodes cannot read something without which the bake time does not end. */
  readonly alarmError: string | null;
  /** Why they cannot read the counts of server errors. */
  readonly countsError: string | null;
  /** Since when the rollout waits for the metrics of its first batch. It stays set if the wait ends without them. */
  readonly waitingSinceMs: WallMs | null;
  readonly note: string | null;
}

/**
 * Summarizes the last rollout for users. Returns null if there is none, or if it was cut short by a failed trial or by
 * another version.
 */
export function describeRollout(spec: Spec, record: ReleaseRecord | null): RolloutSummary | null {
  const state = rolloutState(spec, record);
  // A version that returns with its proof would otherwise look finished until an agent has read the spec.
  const isReturning = state.phase === 'due' && isProofOf(spec, record?.proven);
  const rollout: Partial<Rollout> = isReturning ? {} : (record?.rollout ?? {});
  const phase = state.phase === 'replacing' || state.phase === 'baking' ? state.phase : rollout.result;
  if (phase === undefined && !isReturning) return null;
  // Agents of the previous release also list the alarms on server errors.
  const own = (names: readonly string[] = []): string[] =>
    names.filter((name) => !spec.deployment?.errorAlarms?.includes(name));
  const { deferredAlarms = [], firstBatch, countsError = null } = rollout;
  return {
    phase: phase ?? 'replacing',
    isPast: !isReturning && currentRollout(spec, record) === null,
    isFirst: rollout.isFirst === true,
    bakeTimeMs: spec.deployment?.bakeTimeMs ?? 0,
    bakeEndsMs: state.phase === 'baking' ? state.endsMs : null,
    endedMs: rollout.endedMs ?? null,
    alarm: rollout.alarm ?? null,
    reason: rollout.reason ?? null,
    ignoredAlarms: own(rollout.ignoredAlarms).filter((name) => !deferredAlarms.includes(name)),
    outageAlarms: own(rollout.outageAlarms),
    firingAlarms: (rollout.firingAlarms ?? []).filter((name) => alarmsOf(spec).includes(name)),
    deferredAlarms: own(deferredAlarms),
    missingAlarms: own(rollout.missingAlarms),
    alarmError: rollout.alarmError ?? (requiresErrorCounts(spec) ? countsError : null),
    countsError,
    waitingSinceMs: phase === 'replacing' && firstBatch?.passedMs === undefined ? (firstBatch?.sinceMs ?? null) : null,
    note: rollout.note ?? null,
  };
}
