import { aws_elasticloadbalancingv2 as elbv2, Lazy, Stack } from 'aws-cdk-lib';
import type { WrittenWorkload } from '../workload.ts';

/**
 * Adds the port that the target group checks, if the container would not publish it otherwise. The value is lazy,
 * because `configureHealthCheck` can change it later. The settings of an imported target group are unknown.
 */
export function withBalancerHealthPort(workload: WrittenWorkload, targets?: elbv2.ITargetGroup): WrittenWorkload {
  const group = targets?.node.defaultChild;
  if (workload.kind !== 'container' || workload.needsInstanceMetadata === true) return workload;
  if (!(group instanceof elbv2.CfnTargetGroup)) return workload;
  const produce = (): number | undefined => {
    const port = Number(Stack.of(group).resolve(group.healthCheckPort));
    return Number.isInteger(port) && port !== workload.port && port !== workload.health?.port ? port : undefined;
  };
  return { ...workload, balancerHealthPort: Lazy.number({ produce }) };
}
