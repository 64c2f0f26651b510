/** What a deployment says about a rollout with a bake time or alarms, once its version has proved itself. */
import type { RolloutSummary } from '../release/rollout.ts';
import { countText, elapsedText, several } from '../text/format.ts';
import { printable } from '../text/printable.ts';

export const NOT_BAKED = 'The version has not baked.';

const CONTINUES =
  'The agents continue it, and an alarm or failing workloads still stop it, but nothing rolls it back. Follow it with synkti status.';

export const OUT_OF_TIME = `${NOT_BAKED} Its rollout takes longer than a deployment can wait. ${CONTINUES}`;

export const STALLED = `It has passed its trial, but its rollout is waiting, for example for tasks or for quota. ${CONTINUES}`;

export const bakedText = (rollout: RolloutSummary): string =>
  `This version has served on all nodes${rollout.bakeTimeMs > 0 ? ` for ${elapsedText(rollout.bakeTimeMs)}` : ''}.${rollout.note === null ? '' : ` ${printable(rollout.note)}`}`;

/** Names the alarms that have not judged the version. The text is empty or starts with a space. */
export function unusedAlarmsText(rollout: RolloutSummary | null): string {
  const sentence = (names: readonly string[], why: string): string =>
    names.length === 0 ? '' : ` Ignored ${countText(names.length, 'alarm')} ${why}: ${several(names.map(printable))}.`;
  if (rollout === null) return '';
  const { ignoredAlarms, outageAlarms } = rollout;
  const earlier = ignoredAlarms.filter((name) => !outageAlarms.includes(name));
  return (
    sentence(earlier, 'that had fired before the deployment') +
    sentence(outageAlarms, 'that fired for an outage from before the deployment') +
    sentence(rollout.missingAlarms, 'that CloudWatch does not know')
  );
}

/** lib/deployment.ts reads this key. */
export const IGNORE_ERRORS = [
  'If the errors come from an outage that this version cannot fix, you can deploy it without this check:',
  '  npx cdk deploy -c synkti:ignoreServerErrors=true',
];
