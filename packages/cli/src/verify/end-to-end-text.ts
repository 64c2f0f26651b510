/** The plan and the report of the end-to-end test, as text. Pure. */

import { columns, wrap } from '@synkti/client/terminal';
import { countText } from '@synkti/core/text/format';
import { type CheckResult, prefixOf, STEPS, type TestPlan, type TestReport } from '@synkti/diagnostics/end-to-end';

const dollars = (usd: number): string => `$${(Math.ceil(usd * 100) / 100).toFixed(2)}`;

export const STAYS =
  'the CDK bootstrap with the uploaded code, the service-linked roles that AWS creates, and the history of CloudWatch metrics and FIS experiments. Only the uploaded code costs money, less than a cent a month.';

/** @param others the IDs of earlier runs that still have resources */
export function planText(plan: TestPlan, others: readonly string[], width: number): string {
  const { steps, obstacles, freeTypes, limitMinutes } = plan;
  const row = (head: string, text: string): string[] => wrap(text, width, `${head}:`.padEnd(10));
  const skipped = steps.flatMap((step) => {
    const isPartly = obstacles.interruptions !== undefined && STEPS[step].interruptions > 0;
    if (obstacles[step] !== undefined) return [{ what: step as string, reason: obstacles[step] }];
    return isPartly ? [{ what: `the interruption in ${step}`, reason: obstacles.interruptions }] : [];
  });
  const skips = [...new Set(skipped.map(({ reason }) => reason))].flatMap((reason) => {
    const names = skipped.flatMap((one) => (one.reason === reason ? one.what : []));
    return row('Skips', `${names.join(', ')}, because ${reason}.`);
  });
  return [
    ...wrap(`An end-to-end test of Synkti in account ${plan.account}, ${plan.region}:`, width),
    ...steps.flatMap((step) => wrap(STEPS[step].text, width, `  ${step.padEnd(12)}`)),
    ...wrap('AWS denies no call of the agents or the functions.', width, `  ${'permissions'.padEnd(12)}`),
    ...wrap('Nothing that the test created is left.', width, `  ${'deletion'.padEnd(12)}`),
    ...skips,
    ...(plan.gpu === null ? row('No GPU', 'To test one, add --gpus L4.') : []),
    ...(freeTypes === null
      ? []
      : row('Types', `${freeTypes.join(' and ')} replace the defaults, because the account is on the Free plan.`)),
    ...row('Duration', `about ${plan.minutes} minutes`),
    ...row(
      'Cost',
      `about ${dollars(plan.usd)}, including the fee of AWS FIS for each interruption. It is at most ${dollars(plan.highestUsd)}, if all nodes are On-Demand and run until the timer ends them.`,
    ),
    ...row(
      'Creates',
      `stacks named ${prefixOf(plan.run)}*, with VPCs, IAM roles, buckets, functions, an internal load balancer, and up to four nodes at a time. They open no port to the Internet, and no other cluster is changed.`,
    ),
    ...row(
      'Timer',
      `If this command dies, a Lambda function deletes everything ${limitMinutes / 60} hours after the start.`,
    ),
    ...(plan.bootstrap === 'ready'
      ? []
      : row(
          'Setup',
          'This Region needs a CDK bootstrap. The test runs cdk bootstrap, which creates IAM roles that can deploy as an administrator.',
        )),
    ...row('Leaves', STAYS),
    ...(others.length === 0
      ? []
      : row(
          'Note',
          `${countText(others.length, 'other run')} (${others.join(', ')}) may still use your quotas. If no test is running, first run this command with --clean-up.`,
        )),
  ].join('\n');
}

export function checkText({ step, text, verdict, detail }: CheckResult, width: number): string {
  const more = detail === '' ? '' : verdict === 'skipped' ? ` Reason: ${detail.replace(/\.$/, '')}.` : ` ${detail}`;
  return wrap(`${step}: ${text}.${more}`, width, verdict.toUpperCase().padEnd(9)).join('\n');
}

export function summaryText(
  { steps, deniedCalls, trailProblem, times, substitutedTypes }: TestReport,
  width: number,
): string {
  const measured = times.flatMap(({ what, seconds, estimate }) =>
    wrap(`${what}: ${seconds} s${estimate === null ? '' : ` (the manual expects ${estimate})`}`, width, '  '),
  );
  return [
    'Steps:',
    columns(Object.entries(steps).map(([step, verdict]) => [`  ${step}`, verdict])).trimEnd(),
    ...(substitutedTypes === null
      ? []
      : wrap(`On the Free plan, the nodes were ${substitutedTypes.join(' or ')}.`, width)),
    deniedCalls.length === 0 ? 'No denied call was found.' : 'Calls that AWS has denied:',
    ...deniedCalls.flatMap(({ action, caller }) =>
      wrap(`${action}${caller === null ? '' : `, to ${caller}`}`, width, '  '),
    ),
    ...(trailProblem === null ? [] : wrap(`CloudTrail may know more. ${trailProblem}`, width)),
    ...(measured.length === 0 ? [] : ['Times:', ...measured]),
  ].join('\n');
}
