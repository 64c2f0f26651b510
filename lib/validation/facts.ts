import type { aws_ec2 as ec2, aws_elasticloadbalancingv2 as elbv2 } from 'aws-cdk-lib';
import type { Capacity } from '../capacity.ts';
import type { SynktiClusterProps } from '../cluster-props.ts';
import type { Deployment } from '../deployment.ts';
import type { Machine } from '../machine.ts';
import type { Scaling } from '../scaling.ts';
import type { Workload } from '../workload.ts';

/** A target group in which the nodes register for a workload. */
export interface Registration {
  readonly targets: elbv2.ITargetGroup;
  readonly workload: Workload;
  /** Whether its load balancer accepts requests from the internet, as far as its `LoadBalancing` knows. */
  readonly isPublic: boolean | undefined;
}

/** What the validation knows about a cluster. */
export interface Facts {
  readonly props: SynktiClusterProps;
  readonly capacity: Capacity;
  readonly machine: Machine;
  /** One in each Availability Zone. */
  readonly subnets: readonly ec2.ISubnet[];
  readonly workloads: readonly Workload[];
  readonly registered: readonly Registration[];
  readonly scaling: readonly Scaling[];
  readonly deployment: Deployment;
  readonly spec: () => string;
}
