/** Finds the subnets for the nodes of a stack. EC2 Fleet accepts only one subnet per zone, and all must be in one VPC. */
import { DescribeSubnetsCommand, type EC2Client, type Subnet as Ec2Subnet } from '@aws-sdk/client-ec2';
import { allOf } from '@synkti/aws/pages';
import { UserError } from '@synkti/core/text/user-error';

export interface Subnet {
  readonly id: string;
  readonly vpcId: string;
  readonly zone: string;
  /** This counts only IPv4 addresses. */
  readonly freeAddresses: number;
  /** The subnet assigns public addresses to instances. */
  readonly isPublic: boolean;
}

export const subnetOf = (subnet: Ec2Subnet): Subnet => ({
  id: subnet.SubnetId ?? '',
  vpcId: subnet.VpcId ?? '',
  zone: subnet.AvailabilityZone ?? '',
  freeAddresses: subnet.Ipv6Native === true ? 0 : (subnet.AvailableIpAddressCount ?? 0),
  isPublic: subnet.MapPublicIpOnLaunch === true,
});

/** Returns the subnets that match a filter of EC2. @throws UserError if a subnet that is named by its ID does not exist */
export async function findSubnets(
  ec2: EC2Client,
  filter: 'subnet-id' | 'vpc-id' | 'default-for-az',
  values: readonly string[],
  signal?: AbortSignal,
): Promise<Subnet[]> {
  const Filters = [{ Name: filter, Values: [...values] }];
  const found = await allOf(
    (NextToken) => ec2.send(new DescribeSubnetsCommand({ Filters, NextToken }), signal && { abortSignal: signal }),
    ({ Subnets = [] }) => Subnets.map(subnetOf),
  );
  const missing = filter === 'subnet-id' ? values.find((value) => !found.some(({ id }) => id === value)) : undefined;
  if (missing === undefined) return found;
  throw new UserError(
    `Your account has no subnet ${missing} in ${await ec2.config.region()}. Check the ID, or select another Region or account with --region or --profile.`,
  );
}

/**
 * Selects in each zone the subnet with the most free addresses, then the lowest ID. The result is sorted by zone.
 * @throws UserError if the subnets belong to different VPCs
 */
export function onePerZone(subnets: readonly Subnet[]): Subnet[] {
  const [vpcId, otherVpc] = new Set(subnets.map((subnet) => subnet.vpcId));
  if (otherVpc !== undefined) {
    throw new UserError(`The subnets belong to different VPCs, ${vpcId} and ${otherVpc}. Use subnets of one VPC.`);
  }
  return [...subnets]
    .sort((a, b) => a.zone.localeCompare(b.zone, 'en') || b.freeAddresses - a.freeAddresses || (a.id < b.id ? -1 : 1))
    .filter(({ zone }, index, sorted) => zone !== sorted[index - 1]?.zone);
}
