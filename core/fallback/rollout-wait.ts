/** What a deployment says about a rollout with a bake time or alarms, once its version has proved itself. */
import type { RolloutSummary } from '../release/rollout.js';
import { countText, elapsedText, several } from '../text/format.js';
import { printable } from '../text/printable.js';

export const NOT_BAKED = 'The version has not baked.';

export const OUT_OF_TIME = `${NOT_BAKED} Its rollout takes longer than a deployment can wait. The agents continue it, and an alarm or failing workloads still stop it, but nothing rolls it back. Follow it with synkti status.`;

export const bakedText = (rollout: RolloutSummary): string =>
  `This version has served on all nodes${rollout.bakeTimeMs > 0 ? ` for ${elapsedText(rollout.bakeTimeMs)}` : ''}.`;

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

export const unreadableAlarmsText = (error: string): string =>
  `The nodes cannot read the alarms (${printable(error)}). They need cloudwatch:DescribeAlarms, and in isolated subnets the VPC endpoint monitoring.`;
