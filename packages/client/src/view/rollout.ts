/** Says how far the rollout of a version has come: its bake time, its alarms, and why it has ended. */
import { metricsWaitMs } from '@synkti/core/release/first-batch';
import type { RolloutSummary } from '@synkti/core/release/rollout';
import { alarmsOf } from '@synkti/core/spec/deployment';
import { elapsedText, several, timeText } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { showDuration } from '@synkti/core/text/values';
import { MINUTE_MS } from '@synkti/core/units';
import { isRollingBack, versionsOf } from './versions.ts';
import { type Issue, issueOf, type Observed } from './view.ts';

type View = Pick<Observed, 'spec' | 'nodes' | 'atMs' | 'rollout' | 'release' | 'isRestored'>;

/** True while the version of the spec replaces nodes or bakes, so that an alarm or a failure can still end it. */
export const isRollingOut = ({ rollout }: Pick<View, 'rollout'>): boolean =>
  rollout?.phase === 'replacing' || rollout?.phase === 'baking';

/** Null if the version has no bake time ahead. The clock of this machine may differ from those of the nodes. */
export function bakeRemainingMs(view: View): number | null {
  if (view.rollout == null || !isRollingOut(view)) return null;
  const { bakeEndsMs, bakeTimeMs } = view.rollout;
  return bakeEndsMs === null ? bakeTimeMs : Math.min(bakeTimeMs, Math.max(0, bakeEndsMs - view.atMs));
}

/** True while the rollout waits after its first batch. */
export const waitsForMetrics = ({ rollout, spec, atMs }: View): boolean =>
  rollout?.waitingSinceMs != null && atMs - rollout.waitingSinceMs < metricsWaitMs(spec);

/** Returns '' if there is nothing to say, as after a rollout that has succeeded. */
export function rolloutText(view: View): string {
  const { rollout = null } = view;
  if (rollout?.phase === 'failed') return failureText(rollout);
  const leftMs = bakeRemainingMs(view);
  if (rollout === null || leftMs === null) return '';
  const { phase, bakeTimeMs, ignoredAlarms, outageAlarms, deferredAlarms } = rollout;
  const total = showDuration(bakeTimeMs);
  // Whole minutes, because `synkti update` prints a line for each change of this text.
  const left =
    leftMs < MINUTE_MS
      ? `less than ${showDuration(Math.min(bakeTimeMs, MINUTE_MS))}`
      : elapsedText(Math.min(bakeTimeMs, roundUp(leftMs)));
  const bake =
    phase === 'baking'
      ? `The new version is baking: ${left} of ${total} left.`
      : `The bake time of ${total} starts when the new version serves on all nodes.`;
  const earlier = ignoredAlarms.filter((name) => !outageAlarms.includes(name));
  const alarms = [
    ...naming('Alarms that were already firing are ignored', earlier),
    ...naming('No node was healthy at the start, so these alarms are ignored', outageAlarms),
    ...naming('Alarms that may be about an earlier version must clear before the rollout ends', deferredAlarms),
  ];
  const hasAlarms = alarmsOf(view.spec).length > 0;
  const first = rollout.isFirst && hasAlarms ? 'Alarms do not count, because no other version was serving.' : [];
  const wait = waitsForMetrics(view) ? 'The rollout waits for the metrics of its first nodes.' : [];
  return [wait, bakeTimeMs > 0 ? bake : [], first, alarms].flat().join(' ');
}

const roundUp = (ms: number): number => Math.ceil(ms / MINUTE_MS) * MINUTE_MS;
const namesText = (alarms: readonly string[]): string => several(alarms.map(printable));
const naming = (text: string, alarms: readonly string[]): string[] =>
  alarms.length === 0 ? [] : [`${text}: ${namesText(alarms)}.`];

function failureText({ isPast, endedMs, alarm, reason }: RolloutSummary): string {
  const when = endedMs === null ? '' : ` at ${timeText(endedMs)} UTC`;
  const what = `The ${isPast ? 'last ' : ''}rollout failed${when}`;
  // Any other reason has figures or advice.
  if (alarm !== null && (reason ?? '').startsWith(`The alarm ${alarm} fired.`))
    return `${what}, because the alarm ${printable(alarm)} fired.`;
  // While the version is deployed, the issue `version-failed` has the reason.
  return isPast && reason !== null ? `${what}. ${printable(reason)}` : `${what}.`;
}

export const findRolloutIssues = (view: View): Issue[] => [...unwatchedAlarms(view), ...firingAlarms(view)];

/** An ignored alarm may be about the new version too. Without nodes, nobody would notice that it has cleared. */
function firingAlarms({ rollout, nodes }: View): Issue[] {
  if (rollout == null || rollout.isPast || nodes.length === 0) return [];
  const texts = naming('The last deployment has ignored these alarms, and they still fire', rollout.firingAlarms);
  return texts.map((text) => issueOf('ignored-alarm', text));
}

/** An alarm that the agents cannot read protects nothing. */
function unwatchedAlarms(view: View): Issue[] {
  if (view.rollout == null || !isRollingOut(view)) return [];
  const { missingAlarms, countsError } = view.rollout;
  const alarmError = view.rollout.alarmError ?? countsError;
  const missing = `CloudWatch does not know these alarms of the deployment, so they cannot stop the rollout: ${namesText(missingAlarms)}.`;
  return [
    ...(missingAlarms.length > 0 ? [missing] : []),
    ...(alarmError === null ? [] : [`The nodes cannot read the alarms of the deployment: ${printable(alarmError)}`]),
  ].map((text) => issueOf('unwatched-alarm', text));
}

/** The key `rollout` of the JSON outputs. Without a bake time or alarms, only `versions` has content. */
export function rolloutJson(view: View) {
  const { rollout = null } = view;
  return {
    versions: versionsOf(view),
    phase: rollout?.phase ?? null,
    isPast: rollout?.isPast ?? false,
    isRollingBack: isRollingBack(view),
    bakeRemainingMs: bakeRemainingMs(view),
    endedMs: rollout?.endedMs ?? null,
    alarm: rollout?.alarm ?? null,
    reason: rollout?.reason ?? null,
    ignoredAlarms: rollout?.ignoredAlarms ?? [],
  };
}
