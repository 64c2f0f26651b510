/** What a relay needs to call the nodes of its engines directly: their addresses, a way to them, and a port for hints. */
import { aws_ec2 as ec2 } from 'aws-cdk-lib';
import type { SynktiCluster } from './cluster.ts';
import { RELAY_NAMESPACE } from './monitoring/metrics.ts';
import { allow } from './policy.ts';
import type { Finding } from './validation/finding.ts';
import { Workload } from './workload.ts';
import type { ProcessOptions } from './workload-options.ts';

/** agent/relay/peers.ts listens on this port. */
const HINT_PORT = 7948;

export function relayWithAffinity(options: ProcessOptions, engines: SynktiCluster): Workload {
  const listNodes = allow(
    'ListEngines',
    ['elasticloadbalancing:DescribeTargetHealth', 'ec2:DescribeInstances'],
    ['*'],
    {
      wildcards: 'Elastic Load Balancing and EC2 do not support resource ARNs for Describe actions.',
    },
  );
  const publishErrors = allow('PublishEngineErrors', ['cloudwatch:PutMetricData'], ['*'], {
    conditions: { StringEquals: { 'cloudwatch:namespace': RELAY_NAMESPACE } },
    wildcards: 'CloudWatch limits PutMetricData by a namespace instead of a resource ARN.',
  });
  const hasAlarm = engines._deployment.wantsServerErrorAlarm;
  const environment = {
    ...options.environment,
    ENGINES_TARGET_GROUP: engines.targetGroups[0]?.targetGroupArn ?? '',
    ...(hasAlarm && { ENGINES_CLUSTER: engines.clusterName }),
  };
  const access = hasAlarm ? [listNodes, publishErrors] : [listNodes];
  return Workload.process({ ...options, environment, peerPorts: [ec2.Port.udp(HINT_PORT)] })._withAccess(access);
}

/** The rule goes into the relay's stack, because that depends on the stack of the engines. */
export function allowRelay(relay: SynktiCluster, engines: SynktiCluster): void {
  const { port } = engines._props.workload;
  if (port !== undefined) engines.securityGroup.addIngressRule(relay.securityGroup, ec2.Port.tcp(port), 'Relays', true);
}

export function* affinityAdvice({ targetGroups, _props: { workload } }: SynktiCluster): Generator<Finding> {
  if (targetGroups.length > 1) {
    yield [
      'synkti:affinityRules',
      `With affinity, chat, completions, Messages, and Responses go to the workload ${workload.name}, whatever the listener's rules say. If another workload must get some of them, remove affinity.`,
    ];
  }
}
