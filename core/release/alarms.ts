/**
 * Decides which of the app's own alarms judge a rollout. The first row that applies to a firing alarm gives it its role:
 *
 *     nothing served at the start, and it fires within ten minutes   ignored: it is about the outage that the version may fix
 *     it began before the start, while a rejected version ran        deferred: it must have cleared when the bake time ends
 *     it was firing at the start                                     ignored: the version cannot be its cause
 *     any other                                                      it fails the rollout
 *
 * A version whose bake time was cut short returns in a rollback or in a start from zero, and either can have alarms
 * of its own. So the alarms of the first and the last row are deferred for it.
 *
 * An alarm keeps its role if it clears, because the former version still serves, and can make it fire again.
 */

import type { AlarmView } from '../cloud/calls.ts';
import { MAX_ALARMS } from '../spec/deployment.ts';
import { failedByOf } from '../stored/release/history.ts';
import { MINUTE_MS } from '../units.ts';
import type { Rollout } from './rollout-format.ts';

/**
 * An alarm that fires this soon after a start in an outage is attributed to the outage. An alarm needs several periods,
 * and the metrics of a load balancer are minutes late.
 */
const OUTAGE_ALARM_MS = 10 * MINUTE_MS;

type AlarmRole = 'outage' | 'deferred' | 'earlier' | 'counts';

/**
 * Decides whether an alarm fails the rollout, is deferred to the end of the bake time, or is ignored. The table at the
 * top of this file has the rules.
 */
function alarmRole(alarm: AlarmView, rollout: Rollout): AlarmRole {
  const { name, isFiring, sinceMs } = alarm;
  if (rollout.outageAlarms?.includes(name)) return 'outage';
  if (rollout.deferredAlarms?.includes(name)) return 'deferred';
  if (rollout.ignoredAlarms.includes(name)) return 'earlier';
  if (!isFiring) return 'counts';
  const { startedMs, resumedMs, isInOutage = false, failedBy = [], rejectedRuns = [] } = rollout;
  if (sinceMs > startedMs && resumedMs !== undefined) return 'deferred';
  if (sinceMs > startedMs && isAboutOutage(alarm, rollout)) return 'outage';
  if (sinceMs > startedMs) return 'counts';
  const isOfRejected =
    failedBy.some((failure) => failure.name === name && sinceMs <= failure.atMs) ||
    rejectedRuns.some(({ fromMs, untilMs = startedMs }) => fromMs < sinceMs && sinceMs <= untilMs);
  return isOfRejected && !isInOutage ? 'deferred' : 'earlier';
}

/**
 * True if the rollout started in an outage, and the alarm began to fire within `OUTAGE_ALARM_MS` of its latest start.
 */
function isAboutOutage({ sinceMs }: AlarmView, rollout: Rollout): boolean {
  const { startedMs, resumedMs = startedMs, isInOutage = false } = rollout;
  return isInOutage && sinceMs <= resumedMs + OUTAGE_ALARM_MS;
}

const ALARM_LIST_KEYS = ['ignoredAlarms', 'outageAlarms', 'deferredAlarms', 'firingAlarms', 'missingAlarms'] as const;

export type AlarmLists = Readonly<Record<(typeof ALARM_LIST_KEYS)[number], readonly string[]>>;

/**
 * Sorts the named alarms by their roles into the lists that the rollout stores.
 * @param found those of the named alarms that CloudWatch knows
 */
export function classifyAlarms(names: readonly string[], found: readonly AlarmView[], rollout: Rollout): AlarmLists {
  const find = (name: string): AlarmView | undefined => found.find((alarm) => alarm.name === name);
  const quiet = { isFiring: false, sinceMs: rollout.startedMs, reason: '' };
  const withRole = (...roles: readonly AlarmRole[]): string[] =>
    names.filter((name) => roles.includes(alarmRole(find(name) ?? { name, ...quiet }, rollout)));
  return {
    ignoredAlarms: withRole('outage', 'deferred', 'earlier'),
    outageAlarms: withRole('outage'),
    deferredAlarms: withRole('deferred'),
    firingAlarms: withRole('outage', 'earlier').filter((name) => find(name)?.isFiring),
    missingAlarms: names.filter((name) => find(name) === undefined),
  };
}

export const hasSameAlarmLists = (rollout: Rollout, lists: AlarmLists): boolean =>
  ALARM_LIST_KEYS.every((list) => `${rollout[list] ?? []}` === `${lists[list]}`);

/** Returns the alarms that fail the rollout now. */
export const failingAlarms = (found: readonly AlarmView[], rollout: Rollout, isBakeOver: boolean): AlarmView[] =>
  found.filter((alarm) => {
    const role = alarm.isFiring ? alarmRole(alarm, rollout) : null;
    return role === 'counts' || (role === 'deferred' && (isBakeOver || isNewInBakeTime(alarm, rollout)));
  });

/**
 * True if an alarm began to fire in the bake time, and is not about an outage. No other version serves
 * in the bake time, so only this one can make an alarm fire again.
 */
const isNewInBakeTime = (alarm: AlarmView, rollout: Rollout): boolean =>
  alarm.sinceMs > (rollout.bakingSinceMs ?? alarm.sinceMs) && !isAboutOutage(alarm, rollout);

/** Returns the text that tells the user why this alarm has failed the rollout. */
export function alarmReason({ name, sinceMs, reason }: AlarmView, { startedMs }: Rollout): string {
  if (sinceMs > startedMs) return `The alarm ${name} fired. ${reason}`.trimEnd();
  return `The alarm ${name} fired in an earlier deployment, and still fires at the end of the bake time. If this version is not the cause, deploy it without that alarm.`;
}

/** Returns the rollout's `failedBy` with these alarms added. */
export function failuresByAlarms(
  rollout: Rollout,
  alarms: readonly AlarmView[] = [],
): NonNullable<Rollout['failedBy']> {
  const others = failedByOf(rollout).filter(({ name }) => !alarms.some((one) => one.name === name));
  return [...others, ...alarms.map(({ name, sinceMs }) => ({ name, atMs: sinceMs }))].slice(-MAX_ALARMS);
}
