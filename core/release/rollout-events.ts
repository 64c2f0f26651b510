/** The transitions between the states of a rollout (rollout.ts). No other file changes a rollout. */
import type { AlarmView } from '../cloud/calls.ts';
import { mustExist } from '../invariant.ts';
import { isCurrent, wantedRevision } from '../spec/revision.ts';
import type { Spec } from '../spec/spec.ts';
import { after, type WallMs, wallMs } from '../time.ts';
import { type AlarmLists, failuresByAlarms } from './alarms.ts';
import { isProofOf, type ProvenVersion, type ReleaseRecord, type Trial } from './record.ts';
import { currentRollout } from './rollout.ts';
import { MAX_LINE_LENGTH, type NodeFailure, type Rollout } from './rollout-format.ts';
import {
  deployedVersion,
  isRejected,
  judgedVersions,
  standingVersion,
  unstoredVerdicts,
  withVerdicts,
} from './verdicts.ts';

export interface RolloutStart {
  readonly type: 'started';
  /** True if a node is healthy with another version, which may not have proved itself yet. */
  readonly servesOtherVersion: boolean;
  readonly isInOutage: boolean;
}

/** What the counts of server errors say about a version that has baked. */
export interface BakeResult extends Pick<ReleaseRecord, 'usualErrors'> {
  readonly note?: string | undefined;
}

export type RolloutEvent =
  | RolloutStart
  | { readonly type: 'alarms-read'; readonly lists: Partial<AlarmLists> }
  | { readonly type: 'alarms-unreadable'; readonly error: string }
  | { readonly type: 'node-failed'; readonly failures: readonly NodeFailure[]; readonly restartsBakeTime: boolean }
  | { readonly type: 'observed'; readonly untilMs: WallMs; readonly gapMs: number }
  | { readonly type: 'counts-read'; readonly error: string | null }
  | { readonly type: 'first-batch-serves'; readonly percent: number }
  | {
      readonly type:
        | 'served'
        | 'first-batch-passed'
        | 'rejected-nodes-gone'
        | 'serves-everywhere'
        | 'outdated-node-found'
        | 'dropped';
    }
  | ({ readonly type: 'baked' } & BakeResult)
  | { readonly type: 'failed'; readonly trial: Trial; readonly alarms: readonly AlarmView[]; readonly metrics?: string }
  /** The spec has another version. */
  | { readonly type: 'left' };

const MAX_REJECTED_RUNS = 10;
const MAX_GAPS = 10;

/** True if nodes with a rejected version may still be running. */
export const hasRejectedRun = (rollout: Rollout | undefined): boolean =>
  rollout?.rejectedRuns?.some(({ untilMs }) => untilMs === undefined) ?? false;

/** Records that nodes have been running a rejected version since `fromMs`. */
const withRejectedRun = (rollout: Rollout, fromMs: WallMs): Rollout => ({
  ...rollout,
  rejectedRuns: [...(rollout.rejectedRuns ?? []), { fromMs }].slice(-MAX_REJECTED_RUNS),
});

/** Stores the verdicts that follow from the spec, so that they outlast it. Returns null if there are no new ones. */
export function withNewVerdicts(spec: Spec, record: ReleaseRecord, nowMs: WallMs): ReleaseRecord | null {
  const oldest = unstoredVerdicts(spec, record).at(-1);
  if (oldest === undefined) return null;
  const rollout =
    isRejected(oldest) && record.rollout && withRejectedRun(record.rollout, oldest.deployedMs ?? oldest.atMs);
  return { ...withVerdicts(spec, record, nowMs), ...(rollout && { rollout }) };
}

/** Returns the record after an event: with the rollout's next state, and any verdict that follows from it. */
export function advanceRollout(spec: Spec, record: ReleaseRecord, event: RolloutEvent, nowMs: WallMs): ReleaseRecord {
  const { rollout } = record;
  const withRollout = (next: Rollout, verdict?: Pick<ProvenVersion, 'verdict' | 'isRollback'>): ReleaseRecord => ({
    ...(verdict && isProofOf(spec, record.proven) ? withVerdicts(spec, record, nowMs, verdict) : record),
    rollout: { ...next, specVersion: spec.version },
  });
  if (event.type === 'started') {
    const wasRolledBack = deployedVersion(spec, record)?.verdict === 'rolled-back';
    return withRollout(
      newRollout(spec, record, event, nowMs),
      wasRolledBack ? { verdict: 'baking', isRollback: false } : undefined,
    );
  }
  if (!mustExist(rollout, 'Only a rollout that has started has other events.')) return record;
  const { bakingSinceMs: _, observedMs: __, gaps = [], unobservedMs = 0, ...replacing } = rollout;
  switch (event.type) {
    case 'alarms-read': {
      const { alarmError: _, ...readable } = rollout;
      return withRollout({ ...readable, ...event.lists });
    }
    case 'alarms-unreadable':
      return withRollout({ ...rollout, alarmError: event.error });
    case 'counts-read': {
      const { countsError: _, ...readable } = rollout;
      return withRollout({ ...readable, ...(event.error !== null && { countsError: event.error }) });
    }
    case 'first-batch-serves':
      return withRollout({ ...rollout, firstBatch: { sinceMs: nowMs, percent: event.percent } });
    case 'first-batch-passed':
      return withRollout({
        ...rollout,
        ...(rollout.firstBatch && { firstBatch: { ...rollout.firstBatch, passedMs: nowMs } }),
      });
    case 'node-failed':
      return withRollout({ ...(event.restartsBakeTime ? replacing : rollout), failures: event.failures });
    case 'served':
      return withRollout({ ...rollout, servedMs: nowMs });
    case 'serves-everywhere':
      return withRollout({ ...replacing, bakingSinceMs: nowMs });
    case 'observed': {
      const fromMs = rollout.observedMs ?? rollout.bakingSinceMs ?? nowMs;
      const gap = event.gapMs > 0 && {
        gaps: [...gaps, { fromMs, untilMs: after(fromMs, event.gapMs) }].slice(-MAX_GAPS),
      };
      return withRollout({ ...rollout, ...gap, observedMs: event.untilMs, unobservedMs: unobservedMs + event.gapMs });
    }
    case 'outdated-node-found':
      return withRollout(replacing);
    case 'baked': {
      const note = event.note !== undefined && { note: event.note.slice(0, MAX_LINE_LENGTH) };
      const baked = withRollout({ ...rollout, ...note, result: 'baked', endedMs: nowMs }, { verdict: 'good' });
      return { ...baked, usualErrors: event.usualErrors };
    }
    case 'dropped':
      return withRollout({ ...rollout, result: event.type, endedMs: nowMs });
    case 'failed': {
      const { alarms } = event;
      // The spec can have changed while the report waited for S3.
      const trial = { ...event.trial, specVersion: spec.version, atMs: nowMs };
      const alarm = alarms[0]?.name ?? event.metrics;
      const cause = alarm !== undefined && { alarm, failedBy: failuresByAlarms(rollout, alarms) };
      const failed: Rollout = { ...rollout, ...cause, result: 'failed', reason: trial.reason, endedMs: trial.atMs };
      return { ...withRollout(withRejectedRun(failed, rollout.startedMs), { verdict: 'failed' }), trial };
    }
    case 'rejected-nodes-gone':
      return withRollout({
        ...rollout,
        rejectedRuns: (rollout.rejectedRuns ?? []).map((run) => ({ untilMs: nowMs, ...run })),
      });
    case 'left': {
      // A version that is given up in its trial has served requests too.
      const isGivenUp = rollout.result === undefined && !isCurrent(rollout.revision, spec);
      return withRollout({ ...(isGivenUp ? withRejectedRun(rollout, rollout.startedMs) : rollout), isPast: true });
    }
  }
}

/** Creates the rollout of the spec's version, and carries over what earlier rollouts have learned about alarms. */
function newRollout(spec: Spec, record: ReleaseRecord, start: RolloutStart, nowMs: WallMs): Rollout {
  const failedBy = record.rollout === undefined ? [] : failuresByAlarms(record.rollout);
  const rollout: Rollout = {
    revision: wantedRevision(spec),
    specVersion: spec.version,
    startedMs: wallMs(spec.changedMs ?? nowMs),
    isFirst: !start.servesOtherVersion && (record.proven === null || record.proven.isDormant === true),
    ...(start.isInOutage && { isInOutage: true }),
    ...(failedBy.length > 0 && { failedBy }),
    ...(record.rollout?.rejectedRuns && { rejectedRuns: record.rollout.rejectedRuns }),
    ignoredAlarms: [],
    missingAlarms: [],
    failures: [],
  };
  const last = currentRollout(spec, record);
  const isCut = last?.result === 'dropped';
  if (isCut || standingVersion(spec, record) !== undefined) {
    const isFirst = judgedVersions(spec, record).every((version) => isRejected(version) || isProofOf(spec, version));
    // The alarms about the missing nodes can come late, even if the first node is healthy by now.
    return { ...rollout, isFirst, resumedMs: nowMs, ...(isCut && { startedMs: last.startedMs, isInOutage: true }) };
  }
  if (last?.result !== 'failed') return rollout;
  // The failed version gets another try without having left. The alarm that it has caused must not count as one that
  // was firing before.
  const { startedMs, isInOutage = false, ignoredAlarms, outageAlarms = [], deferredAlarms = [] } = last;
  return { ...rollout, startedMs, isInOutage, ignoredAlarms, outageAlarms, deferredAlarms };
}
