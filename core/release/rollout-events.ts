/** The transitions between the states of a rollout (rollout.ts). No other file changes a rollout. */
import type { AlarmView } from '../cloud/calls.js';
import { mustExist } from '../invariant.js';
import { wantedRevision } from '../spec/revision.js';
import type { Spec } from '../spec/spec.js';
import { type WallMs, wallMs } from '../time.js';
import { type AlarmLists, failuresByAlarms } from './alarms.js';
import { isProofOf, type ReleaseRecord, type Trial } from './record.js';
import { currentRollout, isRollback } from './rollout.js';
import type { NodeFailure, Rollout } from './rollout-format.js';

export interface Start {
  readonly type: 'started';
  /** True if a node is healthy with another version, which may not have proved itself yet. */
  readonly servesOtherVersion: boolean;
  readonly isInOutage: boolean;
}

export type RolloutEvent =
  | Start
  | { readonly type: 'alarms-read'; readonly lists: Partial<AlarmLists> }
  | { readonly type: 'alarms-unreadable'; readonly error: string }
  | { readonly type: 'node-failed'; readonly failures: readonly NodeFailure[]; readonly restartsBakeTime: boolean }
  | { readonly type: 'serves-everywhere' | 'outdated-node-found' | 'baked' | 'dropped' }
  | { readonly type: 'failed'; readonly trial: Trial; readonly alarms: readonly AlarmView[] }
  /** The spec has another version. */
  | { readonly type: 'left' };

export function advanceRollout(spec: Spec, record: ReleaseRecord, event: RolloutEvent, nowMs: WallMs): ReleaseRecord {
  const { rollout, proven, previous } = record;
  const to = (next: Rollout, more: Partial<ReleaseRecord> | false = false): ReleaseRecord => ({
    ...record,
    ...more,
    rollout: { ...next, specVersion: spec.version },
  });
  if (event.type === 'started') {
    const isReturning = proven !== null && isProofOf(spec, proven);
    return to(newRollout(spec, record, event, nowMs), isReturning && { proven: { ...proven, isRolledBack: false } });
  }
  if (!mustExist(rollout, 'Only a rollout that has started has other events.')) return record;
  const { bakingSinceMs: _, ...replacing } = rollout;
  switch (event.type) {
    case 'alarms-read': {
      const { alarmError: _, ...readable } = rollout;
      return to({ ...readable, ...event.lists });
    }
    case 'alarms-unreadable':
      return to({ ...rollout, alarmError: event.error });
    case 'node-failed':
      return to({ ...(event.restartsBakeTime ? replacing : rollout), failures: event.failures });
    case 'serves-everywhere':
      return to({ ...rollout, bakingSinceMs: nowMs });
    case 'outdated-node-found':
      return to(replacing);
    case 'baked':
    case 'dropped':
      return to({ ...rollout, result: event.type, endedMs: nowMs });
    case 'failed': {
      const { trial, alarms } = event;
      const cause = alarms[0] && { alarm: alarms[0].name, failedBy: failuresByAlarms(rollout, alarms) };
      const withoutProof = isProofOf(spec, proven) && { proven: previous, previous: null };
      return to(
        { ...rollout, ...cause, result: 'failed', reason: trial.reason, endedMs: nowMs },
        { ...withoutProof, trial },
      );
    }
    case 'left': {
      // The version keeps its proof until the one before it has a new one.
      const isRolledBack = proven !== null && isRollback(spec, record);
      return to({ ...rollout, isPast: true }, isRolledBack && { proven: { ...proven, isRolledBack } });
    }
  }
}

function newRollout(spec: Spec, record: ReleaseRecord, start: Start, nowMs: WallMs): Rollout {
  const failedBy = record.rollout === undefined ? [] : failuresByAlarms(record.rollout);
  const rollout: Rollout = {
    revision: wantedRevision(spec),
    specVersion: spec.version,
    startedMs: wallMs(spec.changedMs ?? nowMs),
    isFirst: !start.servesOtherVersion && (record.proven === null || record.proven.isDormant === true),
    ...(start.isInOutage && { isInOutage: true }),
    ...(failedBy.length > 0 && { failedBy }),
    ignoredAlarms: [],
    missingAlarms: [],
    failures: [],
  };
  const last = currentRollout(spec, record);
  if (last?.result !== 'failed') return rollout;
  // Any change of the spec gives a failed version another try, even `synkti scale`. The alarm that the version has
  // caused must not count as one that was firing before.
  const { startedMs, isInOutage = false, ignoredAlarms, outageAlarms = [], deferredAlarms = [] } = last;
  return { ...rollout, startedMs, isInOutage, ignoredAlarms, outageAlarms, deferredAlarms };
}
