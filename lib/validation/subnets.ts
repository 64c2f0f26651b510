/** Validates the zones and the addresses of a cluster's subnets. */
import { aws_ec2 as ec2, Stack, Token } from 'aws-cdk-lib';
import type { OwnCluster } from '../own-cluster.ts';
import type { Facts } from './facts.ts';
import type { Finding } from './finding.ts';

export function* subnetProblems(cluster: OwnCluster, { props, subnets }: Facts): Generator<Finding> {
  const stack = Stack.of(cluster);
  // In a stack without an environment, a zone is an expression.
  const zoneOf = ({ availabilityZone }: ec2.ISubnet): string => JSON.stringify(stack.resolve(availabilityZone));
  const nameOf = ({ availabilityZone }: ec2.ISubnet): string =>
    Token.isUnresolved(availabilityZone) ? 'one Availability Zone' : availabilityZone;
  const zones = subnets.map(zoneOf);
  const repeated = subnets.filter((subnet) => zones.filter((zone) => zone === zoneOf(subnet)).length > 1);
  // The zone of an imported subnet is only what the app says, which can be a placeholder.
  const known = repeated.filter((subnet) => subnet instanceof ec2.Subnet || isLookedUp(subnet));
  const second = known.find((subnet, index) => known.findIndex((one) => zoneOf(one) === zoneOf(subnet)) < index);
  if (second !== undefined) {
    yield `subnets lists several subnets in ${nameOf(second)}, but EC2 Fleet and load balancers accept only one in each zone. Keep the one with the most free addresses, for example with subnets: { subnetGroupName: '...' }.`;
  } else if (repeated[0] !== undefined) {
    yield [
      'synkti:subnetZones',
      `Several imported subnets have ${nameOf(repeated[0])} as their zone. If that is a placeholder, give each subnet its real zone, so that Synkti can spread the nodes over the zones. Otherwise keep one of them, because EC2 Fleet and load balancers accept only one in each zone.`,
    ];
  }

  if (
    props.machine?.proxy === undefined &&
    subnets.some((one) => props.vpc.publicSubnets.includes(one) && assignsNoAddress(one))
  ) {
    yield [
      'synkti:publicAddresses',
      'The nodes are in public subnets that assign no public IPv4 addresses, which is the default in a dual-stack VPC. Such nodes cannot reach AWS, so they do not boot. Set mapPublicIpOnLaunch: true in the subnetConfiguration, or use private subnets with a NAT gateway. If the nodes use VPC endpoints, acknowledge this message.',
    ];
  }

  const isPublic = (cluster.loadBalancer?.node.defaultChild as { scheme?: string })?.scheme === 'internet-facing';
  if (!isPublic) return;
  const enabled = props.vpc.selectSubnets({ subnetType: ec2.SubnetType.PUBLIC }).subnets.map(zoneOf);
  const unreachable = subnets.find((subnet) => !enabled.includes(zoneOf(subnet)));
  if (unreachable !== undefined) {
    yield [
      'synkti:balancerZones',
      `The VPC has no public subnet in ${nameOf(unreachable)}, so the load balancer sends no requests to the nodes there. Add a public subnet, or leave that zone out of subnets.`,
    ];
  }
}

/** The setting of an imported subnet is unknown. */
function assignsNoAddress({ node: { defaultChild: subnet } }: ec2.ISubnet): boolean {
  return subnet instanceof ec2.CfnSubnet && (subnet.mapPublicIpOnLaunch ?? false) === false;
}

/** The CDK does not export the class of `Vpc.fromLookup`, whose subnets have the zones that EC2 reports. */
const isLookedUp = ({ node }: ec2.ISubnet): boolean => node.scope?.constructor.name.startsWith('LookedUpVpc') === true;
