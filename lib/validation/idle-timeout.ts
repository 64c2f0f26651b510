/** Finds a load balancer of the app that would cut off long requests. The cluster's own one gets a long enough timeout. */
import { AspectPriority, Aspects, aws_elasticloadbalancingv2 as elbv2 } from 'aws-cdk-lib';
import { Dependable, type IConstruct } from 'constructs';
import type { Workload } from '../workload.ts';
import { type Finding, report } from './finding.ts';

const ADVISED_S = 600;
const AWS_DEFAULT_S = 60;

type Way = elbv2.IApplicationListener | elbv2.ITargetGroup;

/** The app can set the timeout, and add a target group to a listener, after it has created the cluster. */
export function checkIdleTimeout(scope: IConstruct, way: Way, workload: Workload): void {
  if (workload._options.longRequests !== true || !('registerConnectable' in way)) return;
  const visit = (node: IConstruct): void => {
    if (node === scope) report(scope, idleTimeoutProblems(balancerOf(way), workload.name));
  };
  Aspects.of(scope).add({ visit }, { priority: AspectPriority.READONLY });
}

function balancerOf(way: Way): IConstruct | undefined {
  const attached =
    way instanceof elbv2.ApplicationTargetGroup ? Dependable.of(way.loadBalancerAttached).dependencyRoots : [way];
  const listener = attached.flatMap(({ node }) => node.scopes).find((one) => one instanceof elbv2.ApplicationListener);
  return (listener as elbv2.ApplicationListener | undefined)?.loadBalancer;
}

function* idleTimeoutProblems(balancer: IConstruct | undefined, workload: string): Generator<Finding> {
  const effect = `A response of the workload ${workload} that sends nothing for that long ends with 504`;
  const resource = balancer?.node.defaultChild;
  if (!(resource instanceof elbv2.CfnLoadBalancer)) {
    yield [
      'synkti:unknownIdleTimeout',
      `The idle timeout of the load balancer is unknown, and the default is ${AWS_DEFAULT_S} s. ${effect}. Make sure that it is at least ${ADVISED_S} s.`,
    ];
    return;
  }
  const attributes: readonly { key: string; value: unknown }[] =
    resource.stack.resolve(resource.loadBalancerAttributes) ?? [];
  const seconds = Number(attributes.find(({ key }) => key === 'idle_timeout.timeout_seconds')?.value ?? AWS_DEFAULT_S);
  if (seconds < ADVISED_S) {
    yield [
      'synkti:idleTimeout',
      `The idle timeout of ${balancer?.node.path} is ${seconds} s. ${effect}. Set its idleTimeout to at least ${ADVISED_S / 60} minutes.`,
    ];
  }
}
