/** Checks that nodes can work in the subnets of `synkti up --subnets`. Network ACLs and firewalls are not checked. */
import { DescribeRouteTablesCommand, type RouteTable } from '@aws-sdk/client-ec2';
import { allOf } from '@synkti/aws/pages';
import { UserError } from '@synkti/core/text/user-error';
import type { Session } from '../account/session.ts';
import { packagePath } from '../own-files.ts';
import { findSubnets, onePerZone, type Subnet } from '../stacks/subnets.ts';

export interface NodeSubnet {
  readonly subnetId: string;
  readonly zone: string;
  readonly routeTableId: string;
  /** This is the ID of the default route's target, such as a NAT gateway, when the cluster was created. */
  readonly gateway: string;
}

export interface Network {
  readonly vpcId: string;
  /** They are sorted by zone. */
  readonly subnets: readonly NodeSubnet[];
}

/** True for the name of a Local Zone, such as us-east-1-bos-1a. Those offer few instance types. */
export const isLocalZone = (zone: string): boolean => /\d-/.test(zone);

/** Reads these subnets and their route tables, and checks that nodes can work in them. @throws UserError */
export async function readNetwork(session: Session, ids: readonly string[]): Promise<Network> {
  const ec2 = await session.client('ec2');
  const subnets = await findSubnets(ec2, 'subnet-id', ids);
  const Filters = [{ Name: 'vpc-id', Values: [subnets[0]?.vpcId ?? ''] }];
  const tables = await allOf(
    (NextToken) => ec2.send(new DescribeRouteTablesCommand({ Filters, NextToken })),
    ({ RouteTables = [] }) => RouteTables,
  );
  return networkOf(subnets, tables);
}

/**
 * Checks that the subnets are in one VPC and in different zones, and that each one reaches the internet.
 * @param tables all route tables of the VPC.
 * @throws UserError
 */
export function networkOf(subnets: readonly Subnet[], tables: readonly RouteTable[]): Network {
  const chosen = onePerZone(subnets);
  for (const { id, zone } of chosen) {
    const other = subnets.find((subnet) => subnet.zone === zone && subnet.id !== id);
    if (other === undefined) continue;
    throw new UserError(
      `The subnets ${id} and ${other.id} are both in ${zone}, but EC2 Fleet accepts only one subnet per zone. Leave out one of them.`,
    );
  }
  return { vpcId: chosen[0]?.vpcId ?? '', subnets: chosen.map((subnet) => checkSubnet(subnet, tables)) };
}

/** Checks that a subnet has free addresses and a working route to the internet, and describes it. @throws UserError */
function checkSubnet(
  { id: subnetId, zone, freeAddresses, isPublic }: Subnet,
  tables: readonly RouteTable[],
): NodeSubnet {
  const unusable = (reason: string): UserError => new UserError(`Nodes cannot run in ${subnetId}, because ${reason}`);
  if (isLocalZone(zone)) throw unusable(`it is in the Local Zone ${zone}. Use a subnet in an Availability Zone.`);
  if (freeAddresses === 0) throw unusable('it has no free IPv4 addresses. Use another subnet.');
  // A subnet without a route table of its own uses the main one of its VPC.
  const { RouteTableId: routeTableId = '', Routes = [] } =
    tables.find(({ Associations }) => Associations?.some(({ SubnetId }) => SubnetId === subnetId)) ??
    tables.find(({ Associations }) => Associations?.some(({ Main }) => Main === true)) ??
    {};
  const route = Routes.find(({ DestinationCidrBlock }) => DestinationCidrBlock === '0.0.0.0/0');
  if (route === undefined) {
    throw unusable(
      `its route table ${routeTableId} has no route to the internet (0.0.0.0/0). Nodes need one to reach AWS and to install packages. Use a subnet with a NAT gateway. For a network that has only VPC endpoints or a proxy, see\n${packagePath('docs/network.md')}`,
    );
  }
  const gateway =
    route.NatGatewayId ?? route.GatewayId ?? route.TransitGatewayId ?? route.NetworkInterfaceId ?? 'another network';
  if (route.State === 'blackhole') {
    throw unusable(
      `its route to the internet leads to ${gateway}, which is no longer available. Repair the route table ${routeTableId}, or use another subnet.`,
    );
  }
  if (gateway.startsWith('igw-') && !isPublic) {
    throw unusable(
      'it uses an internet gateway but does not assign public IP addresses. Use a subnet with a NAT gateway, or enable "Auto-assign public IPv4 address" for this one.',
    );
  }
  return { subnetId, zone, routeTableId, gateway };
}
