/** Selects the VPC and one subnet in each Availability Zone. */
import { DescribeVpcsCommand } from '@aws-sdk/client-ec2';
import { findSubnets, onePerZone, type Subnet } from '@synkti/client/stacks';
import { UserError } from '@synkti/core/text/user-error';
import type { Aws } from './aws.ts';
import { TemporaryClusterError } from './error.ts';

export interface ClusterNetwork {
  readonly vpcId: string;
  readonly cidr: string;
  /** One subnet in each Availability Zone, sorted by zone. */
  readonly subnets: readonly Subnet[];
}

/** The requested network. */
interface NetworkRequest {
  readonly vpcId: string | null;
  readonly subnetIds: readonly string[];
  /** Minimum number of Availability Zones. A load balancer needs two. */
  readonly zones: number;
}

/** @throws TemporaryClusterError NETWORK, or errors of the SDK */
export async function findNetwork(aws: Aws, request: NetworkRequest, signal: AbortSignal): Promise<ClusterNetwork> {
  try {
    const given =
      request.subnetIds.length > 0 ? await findSubnets(aws.ec2, 'subnet-id', request.subnetIds, signal) : null;
    const id = request.vpcId ?? given?.[0]?.vpcId;
    const Filters = [id === undefined ? { Name: 'is-default', Values: ['true'] } : { Name: 'vpc-id', Values: [id] }];
    const { Vpcs } = await aws.ec2.send(new DescribeVpcsCommand({ Filters }), { abortSignal: signal });
    const { VpcId: vpcId, CidrBlock: cidr = '' } = Vpcs?.[0] ?? {};
    if (vpcId === undefined) {
      throw id === undefined
        ? bad(`${aws.region} has no default VPC. Set the option vpcId or subnetIds.`)
        : bad(`VPC ${id} not found in ${aws.region}. Check the options vpcId and region.`);
    }
    const all = given ?? (await findSubnets(aws.ec2, 'vpc-id', [vpcId], signal));
    return { vpcId, cidr, subnets: chooseSubnets(all, { ...request, vpcId }) };
  } catch (error) {
    throw error instanceof UserError ? bad(error.message) : error;
  }
}

/**
 * Uses the requested subnets without further conditions, or the subnets of the VPC that assign public addresses.
 *
 * @throws TemporaryClusterError NETWORK
 */
export function chooseSubnets(all: readonly Subnet[], request: NetworkRequest & { readonly vpcId: string }): Subnet[] {
  const { vpcId, zones } = request;
  const given = request.subnetIds.length > 0;
  const stranger = all.find((subnet) => subnet.vpcId !== vpcId);
  if (stranger !== undefined) {
    throw bad(`The subnet ${stranger.id} is in ${stranger.vpcId}, not in ${vpcId}. Use subnets of one VPC.`);
  }
  const chosen = onePerZone(given ? all : all.filter(({ isPublic }) => isPublic));
  if (chosen.length === 0) {
    throw bad(
      `${vpcId} has no subnet that assigns public addresses. Set the option subnetIds to subnets with access to AWS.`,
    );
  }
  if (chosen.length < zones) {
    throw bad(
      `A load balancer needs subnets in two Availability Zones, but ${given ? 'the subnets' : `the subnets of ${vpcId}`} are all in ${chosen[0]?.zone}. Add subnetIds, or use LoadBalancing.none().`,
    );
  }
  return chosen;
}

const bad = (message: string): TemporaryClusterError => new TemporaryClusterError('NETWORK', message);
