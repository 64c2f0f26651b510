/** Explains why a load balancer considers targets unhealthy. */
import {
  DescribeTargetGroupsCommand,
  type ElasticLoadBalancingV2Client,
  type TargetGroup,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import type { SendOptions } from '@synkti/aws/calls';
import { describeTargets, type TargetAnswer } from '@synkti/aws/describe';

type CheckSettings = Pick<TargetGroup, 'HealthCheckPath' | 'HealthCheckPort'>;

/** Returns the HTTP status in a description of DescribeTargetHealth, if it has one. */
export const statusIn = (description: string | null | undefined): string | undefined =>
  /codes: \[(.+)\]/.exec(description ?? '')?.[1];

/**
 * Returns a text such as `GET /health on port 80 from the load balancer: status 500`.
 *
 * @param reason the description of DescribeTargetHealth
 */
export function failedCheckText(
  { HealthCheckPath: path, HealthCheckPort: checkPort = 'traffic-port' }: CheckSettings,
  { port, reason }: Pick<TargetAnswer, 'port' | 'reason'>,
): string {
  const codes = statusIn(reason);
  const result = codes === undefined ? (reason ?? 'failed').toLowerCase() : `status ${codes}`;
  const request = path === undefined ? 'A check' : `GET ${path}`;
  return `${request} on port ${checkPort === 'traffic-port' ? port : checkPort} from the load balancer: ${result}`;
}

/** Like `describeTargets`, but unhealthy targets also have their `failedCheck`. Only they cause a second call. */
export async function describeTargetsWithChecks(
  elbv2: ElasticLoadBalancingV2Client,
  arn: string,
  options?: SendOptions,
): Promise<TargetAnswer[]> {
  const targets = await describeTargets(elbv2, arn, options);
  if (!targets.some(({ state }) => state === 'unhealthy')) return targets;
  // The health of the targets is useful without the path, so a caller may lack this permission.
  const answer = await elbv2
    .send(new DescribeTargetGroupsCommand({ TargetGroupArns: [arn] }), options)
    .catch(() => null);
  const settings = answer?.TargetGroups?.[0];
  if (settings === undefined) return targets;
  return targets.map((one) =>
    one.state === 'unhealthy' ? { ...one, failedCheck: failedCheckText(settings, one) } : one,
  );
}
