import type { aws_elasticloadbalancingv2 as elbv2 } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { SynktiCluster, Workload } from '../../lib/index.ts';
import { deployed } from './resolve.ts';
import { newStack } from './synth.ts';

it.each([
  ['8081', { balancerHealthPort: 8081 }],
  ['traffic-port', {}],
])('tells a container if its target group checks the port %s', (port, added) => {
  const { stack, vpc } = newStack();
  const workload = Workload.container({ image: 'shop:1', port: 8080 });
  const cluster = new SynktiCluster(stack, 'Web', { vpc, clusterName: 'web', workload });
  (cluster.targetGroups[0] as elbv2.ApplicationTargetGroup).configureHealthCheck({ port });
  const template = Template.fromStack(stack);
  const [parameter] = Object.values(
    template.findResources('AWS::SSM::Parameter', { Properties: { Name: '/synkti/web/spec' } }),
  );
  const [written] = JSON.parse(deployed(parameter?.Properties.Value, template.toJSON().Resources)).workloads;
  expect(Object.entries(written).filter(([key]) => key === 'balancerHealthPort')).toEqual(Object.entries(added));
});
