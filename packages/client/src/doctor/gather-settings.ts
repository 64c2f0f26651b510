/** Reads what an established account has, and what its administrators have set, for `doctor --app`. */
import {
  DescribeAvailabilityZonesCommand,
  DescribeSubnetsCommand,
  DescribeVpcBlockPublicAccessExclusionsCommand,
  DescribeVpcBlockPublicAccessOptionsCommand,
  DescribeVpcsCommand,
  GetEbsDefaultKmsKeyIdCommand,
  type Subnet,
} from '@aws-sdk/client-ec2';
import { allOf } from '@synkti/aws/pages';
import type { Session } from '../account/session.ts';
import { listQuotas } from './gather-quotas.ts';

const VPCS_PER_REGION = 'L-F678F1CE';

/** Returns the VPCs of the Region, also those that other accounts share with this one. */
export async function readVpcs(session: Session) {
  const ec2 = await session.client('ec2');
  return allOf(
    (NextToken) => ec2.send(new DescribeVpcsCommand({ MaxResults: 1_000, NextToken })),
    ({ Vpcs = [] }) =>
      Vpcs.map(({ VpcId = '', OwnerId, Tags = [] }) => ({
        vpcId: VpcId,
        owner: OwnerId ?? null,
        stack: Tags.find(({ Key }) => Key === 'aws:cloudformation:stack-name')?.Value ?? null,
      })),
  );
}

export const readVpcQuota = async (session: Session) => (await listQuotas(session, 'vpc', VPCS_PER_REGION))[0] ?? null;

/**
 * Returns the subnets of the Region, with the best one for a dry run first: one that the nodes use, or else a default
 * subnet. Local Zones have longer names and few instance types, so they come last.
 */
export async function readSubnets(session: Session, ofNodes: readonly string[]) {
  const ec2 = await session.client('ec2');
  const subnets = await allOf(
    (NextToken) => ec2.send(new DescribeSubnetsCommand({ MaxResults: 1_000, NextToken })),
    ({ Subnets = [] }) => Subnets.filter(({ Ipv6Native }) => Ipv6Native !== true),
  );
  const rank = ({ SubnetId = '', DefaultForAz }: Subnet): number =>
    ofNodes.includes(SubnetId) ? 0 : DefaultForAz ? 1 : 2;
  const zone = ({ AvailabilityZone = '' }: Subnet): string => AvailabilityZone;
  return subnets
    .sort((a, b) => rank(a) - rank(b) || zone(a).length - zone(b).length || zone(a).localeCompare(zone(b), 'en'))
    .map(({ SubnetId = '', VpcId = '' }) => ({ subnetId: SubnetId, vpcId: VpcId }));
}

/** Returns the settings of VPC Block Public Access. `excluded` has the IDs of the VPCs and subnets that it spares entirely. */
export async function readPublicAccess(session: Session) {
  const ec2 = await session.client('ec2');
  const { VpcBlockPublicAccessOptions: options } = await ec2.send(new DescribeVpcBlockPublicAccessOptionsCommand({}));
  const mode = options?.InternetGatewayBlockMode;
  if (mode === undefined) throw new Error('EC2 did not return the mode of VPC Block Public Access.');
  const allowsExclusions = options?.ExclusionsAllowed !== 'not-allowed';
  // The block is worth a warning even if its exclusions cannot be read.
  const excluded = mode === 'off' || !allowsExclusions ? [] : await readExclusions(session).catch(() => []);
  return { mode, allowsExclusions, excluded };
}

async function readExclusions(session: Session): Promise<string[]> {
  const ec2 = await session.client('ec2');
  return allOf(
    (NextToken) => ec2.send(new DescribeVpcBlockPublicAccessExclusionsCommand({ MaxResults: 1_000, NextToken })),
    ({ VpcBlockPublicAccessExclusions = [] }) =>
      VpcBlockPublicAccessExclusions.flatMap(({ InternetGatewayExclusionMode: mode, State = '', ResourceArn = '' }) =>
        mode === 'allow-bidirectional' && /^(create|update)-complete$/.test(State)
          ? ResourceArn.replace(/.*\//, '')
          : [],
      ),
  );
}

export async function readDefaultKey(session: Session): Promise<string> {
  const { KmsKeyId } = await (await session.client('ec2')).send(new GetEbsDefaultKmsKeyIdCommand({}));
  if (KmsKeyId === undefined) throw new Error('EC2 did not return the default key of EBS.');
  return KmsKeyId;
}

/** Returns the IDs of these zones by their names, which differ between accounts. */
export async function readZoneIds(
  session: Session,
  names: readonly string[],
): Promise<Readonly<Record<string, string>>> {
  if (names.length === 0) return {};
  const command = new DescribeAvailabilityZonesCommand({ Filters: [{ Name: 'zone-name', Values: [...names] }] });
  const { AvailabilityZones = [] } = await (await session.client('ec2')).send(command);
  return Object.fromEntries(AvailabilityZones.map(({ ZoneName = '', ZoneId = '' }) => [ZoneName, ZoneId]));
}
