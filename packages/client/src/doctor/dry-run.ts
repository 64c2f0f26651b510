/**
 * Asks EC2 whether the account may launch a node, without launching one.
 *
 * A dry run cannot have everything that a node has, such as its role and its tags. So a denial is certain only if it
 * depends on something that the nodes share with the dry run. Every other error leaves the question open.
 */
import { type _InstanceType, CreateFleetCommand, RunInstancesCommand } from '@aws-sdk/client-ec2';
import { classify } from '@synkti/aws/errors';
import type { CloudError } from '@synkti/core/cloud/calls';
import { ACCOUNT_LOCKS, findLock } from '@synkti/core/slots/account-locks';
import type { Session } from '../account/session.ts';

/** The SSM parameter with the AMI that nodes without GPUs have by default. A test compares it with lib/machine.ts. */
export const DEFAULT_IMAGE = '/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-6.12-x86_64';

export interface LaunchType {
  readonly instanceType: string;
  readonly isArm: boolean;
}

export interface Launch {
  readonly usesSpot: boolean;
  /** Without a subnet, EC2 needs a default VPC, which many companies delete. */
  readonly subnetId: string | undefined;
}

export type DryRun =
  { readonly outcome: 'allowed' } | { readonly outcome: 'refused' | 'unclear'; readonly error: CloudError };

/** Every Region has this type. */
const COMMON_TYPE: LaunchType = { instanceType: 't3.micro', isArm: false };
const MAX_TRIED_TYPES = 5;

/**
 * A policy can depend on the instance type, and a cluster needs only one allowed type. EC2 has refused all tried types
 * but the last one, whose result is `last`.
 */
export async function tryLaunch(session: Session, types: readonly LaunchType[], launch: Launch) {
  let last: DryRun = { outcome: 'allowed' };
  const tried: string[] = [];
  for (const type of types.length === 0 ? [COMMON_TYPE] : types.slice(0, MAX_TRIED_TYPES)) {
    last = await tryType(session, type, launch);
    // An error about the subnet, such as one that another account shares, can hide a denial that the default VPC shows.
    if (last.outcome === 'unclear' && launch.subnetId !== undefined) {
      const inDefaultVpc = await tryType(session, type, { ...launch, subnetId: undefined });
      if (inDefaultVpc.outcome === 'refused') last = inDefaultVpc;
    }
    tried.push(type.instanceType);
    if (last.outcome !== 'refused') break;
  }
  return { tried, last };
}

const lockOf = (error: CloudError | null) =>
  error === null ? undefined : findLock({ ...error, kind: 'configuration' });

async function tryType(session: Session, type: LaunchType, { usesSpot, subnetId }: Launch): Promise<DryRun> {
  const ec2 = await session.client('ec2');
  const ofFleet = await errorOf(ec2.send(fleetOf(type, usesSpot)));
  if (ofFleet !== null) return { outcome: lockOf(ofFleet) === undefined ? 'unclear' : 'refused', error: ofFleet };

  // A fleet's dry run does not authorize its instances, so it passes even if a policy denies them.
  const error = await errorOf(ec2.send(instanceOf(type, { usesSpot, subnetId })));
  if (error === null) return { outcome: 'allowed' };
  if (lockOf(error) !== ACCOUNT_LOCKS.policy) return { outcome: 'unclear', error };
  // The denial depends on Spot or on the type if the policy does not deny the same instance without them.
  const others = await Promise.all(
    [type, COMMON_TYPE].map((other) => errorOf(ec2.send(instanceOf(other, { usesSpot: false, subnetId })))),
  );
  return { outcome: others.every((other) => lockOf(other) === ACCOUNT_LOCKS.policy) ? 'unclear' : 'refused', error };
}

/** A dry run of a fleet does not look up the template or the subnet. */
const fleetOf = ({ instanceType }: LaunchType, usesSpot: boolean): CreateFleetCommand =>
  new CreateFleetCommand({
    DryRun: true,
    Type: 'instant',
    TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: usesSpot ? 'spot' : 'on-demand' },
    LaunchTemplateConfigs: [
      {
        LaunchTemplateSpecification: { LaunchTemplateId: 'lt-1234567890abcdef0', Version: '1' },
        Overrides: [{ InstanceType: instanceType as _InstanceType, SubnetId: 'subnet-1234567890abcdef0' }],
      },
    ],
  });

/**
 * Has the settings of lib/node/launch-template.ts that policies commonly require. Without them, such a policy would deny
 * every dry run, and so hide a ban on Spot.
 */
const instanceOf = ({ instanceType, isArm }: LaunchType, { usesSpot, subnetId }: Launch): RunInstancesCommand =>
  new RunInstancesCommand({
    DryRun: true,
    ImageId: `resolve:ssm:${isArm ? DEFAULT_IMAGE.replace('x86_64', 'arm64') : DEFAULT_IMAGE}`,
    InstanceType: instanceType as _InstanceType,
    MinCount: 1,
    MaxCount: 1,
    SubnetId: subnetId,
    MetadataOptions: { HttpEndpoint: 'enabled', HttpTokens: 'required', HttpPutResponseHopLimit: 1 },
    BlockDeviceMappings: [
      { DeviceName: '/dev/xvda', Ebs: { Encrypted: true, VolumeType: 'gp3', DeleteOnTermination: true } },
    ],
    ...(usesSpot && { InstanceMarketOptions: { MarketType: 'spot' } }),
  });

/** Returns null if EC2 would have accepted the call. */
async function errorOf(dryRun: Promise<unknown>): Promise<CloudError | null> {
  try {
    await dryRun;
    return null;
  } catch (thrown) {
    const error = classify(thrown);
    return error.code === 'DryRunOperation' ? null : error;
  }
}
