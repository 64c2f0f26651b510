/** The ports on which the replicas of a workload reach each other. */

import type { PortRange } from '@synkti/core/spec/spec';
import type { aws_ec2 as ec2 } from 'aws-cdk-lib';

/** Allows the ports between the nodes of the cluster, and from nowhere else. */
export function allowPeerPorts(group: ec2.ISecurityGroup, workload: string, ports: readonly ec2.Port[] = []): void {
  for (const port of ports) {
    group.addIngressRule(group, port, `Peers of the workload ${workload}`);
  }
}

/** The validation reports protocols other than TCP and UDP. */
export function portRange(port: ec2.Port): PortRange {
  const { ipProtocol, fromPort, toPort } = port.toRuleJson();
  // `Port.allTcp()` starts at 0, on which no program can listen.
  return { protocol: ipProtocol, from: fromPort === 0 ? 1 : fromPort, to: toPort };
}
