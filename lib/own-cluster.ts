import type {
  aws_ec2 as ec2,
  aws_elasticloadbalancingv2 as elbv2,
  aws_secretsmanager as secretsmanager,
  aws_sqs as sqs,
} from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import type { AgentAsset } from './bundles.ts';
import type { Capacity } from './capacity.ts';
import type { ISynktiCluster, SynktiClusterProps } from './cluster-props.ts';
import type { Machine } from './machine.ts';
import type { Workload } from './workload.ts';

/** Describes the cluster's nodes, with all defaults applied. */
export interface NodeSettings {
  readonly agent: AgentAsset;
  readonly capacity: Capacity;
  readonly machine: Machine;
}

/** What the parts of a cluster know of it. Imported clusters have none of these parts. */
export interface OwnCluster extends Construct, ISynktiCluster {
  readonly gossipKey: secretsmanager.ISecret;
  readonly launchTemplate: ec2.LaunchTemplate;
  readonly deadLetterQueue: sqs.IQueue;
  readonly loadBalancer: elbv2.ApplicationLoadBalancer | undefined;
  readonly targetGroups: readonly elbv2.ITargetGroup[];
  readonly _props: SynktiClusterProps;
  readonly _workloads: readonly Workload[];
}
