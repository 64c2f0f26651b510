/** What a deployment says about a rollout with a bake time or alarms, once its version has proved itself. */
import { callAll, now, type Script } from '../cloud/script.ts';
import type { ReleaseRecord } from '../release/record.ts';
import { currentRollout, type RolloutSummary } from '../release/rollout.ts';
import { deployedSpecVersion } from '../spec/commands.ts';
import { requiresAlarms } from '../spec/deployment.ts';
import type { Spec } from '../spec/spec.ts';
import { countText, elapsedText, several } from '../text/format.ts';
import { printable } from '../text/printable.ts';

export const NOT_BAKED = 'The version has not baked.';

const CONTINUES =
  'The agents continue it, and an alarm or failing workloads still stop it, but nothing rolls it back. Follow it with synkti status.';

export const OUT_OF_TIME = `${NOT_BAKED} Its rollout takes longer than a deployment can wait. ${CONTINUES}`;

export const STALLED = `It has passed its trial, but its rollout is waiting, for example for tasks or for quota. ${CONTINUES}`;

export const bakedText = (rollout: RolloutSummary): string =>
  `This version has served on all nodes${rollout.bakeTimeMs > 0 ? ` for ${elapsedText(rollout.bakeTimeMs)}` : ''}.`;

/** Names the alarms that have not judged the version. The text is empty or starts with a space. */
export function unusedAlarmsText(rollout: RolloutSummary | null, spec: Spec): string {
  const sentence = (names: readonly string[], why: string): string =>
    names.length === 0 ? '' : ` Ignored ${countText(names.length, 'alarm')} ${why}: ${several(names.map(printable))}.`;
  if (rollout === null) return '';
  const { ignoredAlarms, newAlarms, outageAlarms, alarmError } = rollout;
  const earlier = ignoredAlarms.filter((name) => !outageAlarms.includes(name) && !newAlarms.includes(name));
  const isSkipped = alarmError !== null && !requiresAlarms(spec);
  return (
    (isSkipped ? ` The alarm on server errors has not judged it. ${unreadableAlarmsText(alarmError)}` : '') +
    sentence(newAlarms, 'that this deployment has created') +
    sentence(earlier, 'that had fired before the deployment') +
    sentence(outageAlarms, 'that fired for an outage from before the deployment') +
    sentence(rollout.missingAlarms, 'that CloudWatch does not know')
  );
}

/** With fewer requests, a minute does not count for an alarm on server errors. lib/deployment.ts has the same number. */
const MIN_REQUESTS = 20;
/** Such an alarm needs this many minutes that count. */
const MIN_MINUTES = 2;

/** Names the alarms on server errors that had too few requests in this deployment. The text is empty or starts with a space. */
export function* quietAlarmsText(spec: Spec, record: ReleaseRecord | null): Script<string> {
  const rollout = currentRollout(spec, record);
  if (rollout?.result !== 'baked' || rollout.specVersion < deployedSpecVersion(spec)) return '';
  const names = (spec.deployment?.errorAlarms ?? []).filter((name) => !rollout.ignoredAlarms.includes(name));
  if (rollout.isFirst && !rollout.isHeld && names.length > 0)
    return ' No alarm has judged it, because no other version was serving.';
  const period = { fromMs: rollout.servedMs ?? rollout.startedMs, untilMs: (yield* now()).wallMs };
  const responses = yield* callAll(names.map((alarm) => ({ op: 'countRequests', alarm, ...period }) as const));
  const quiet = names.filter((_, index) => {
    const outcome = responses[index]?.outcome;
    return outcome?.ok && outcome.value.filter((count) => count >= MIN_REQUESTS).length < MIN_MINUTES;
  });
  if (quiet.length === 0) return '';
  return ` There was too little traffic to judge its server errors, because that needs ${MIN_REQUESTS} requests per minute: ${several(quiet.map(printable))}.`;
}

export const unreadableAlarmsText = (error: string): string =>
  `The nodes cannot read the alarms (${printable(error)}). They need cloudwatch:DescribeAlarms, and in isolated subnets the VPC endpoint monitoring.`;
