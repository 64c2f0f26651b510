/**
 * The refusals of launches that have nothing to do with capacity: the locks of new accounts, and instance types that the
 * Region lacks. The messages are from public reports. None shows whether a fleet reports a lock as the error of the call
 * or of each pool, so a test can choose.
 */
import { AwsError } from '../../wire/error.ts';
import type { CapacityType, Ec2Model } from './types.ts';

/** The types that the Free plan allows. */
export const FREE_TYPES = ['c7i-flex.large', 'm7i-flex.large', 't3.micro', 't3.small', 't4g.micro', 't4g.small'];

/** Returns the error for a launch of this type, or null if no lock forbids the launch. */
export function lockError(
  { lock, options }: Ec2Model,
  instanceType: string,
  capacityType: CapacityType,
): AwsError | null {
  switch (lock?.kind) {
    case undefined:
      return null;
    case 'verification':
      return new AwsError(
        'PendingVerification',
        'Your request for accessing resources in this region is being validated, and you will not be able to launch additional resources in this region until the validation is complete. We will notify you by email once your request has been validated. While normally resolved within minutes, please allow up to 4 hours for this process to complete. If the issue still persists, please let us know by writing to aws-verification@amazon.com for further assistance.',
      );
    case 'free-plan':
      if (FREE_TYPES.includes(instanceType)) return null;
      return new AwsError(
        'InvalidParameterCombination',
        "The specified instance type is not eligible for Free Tier. For a list of Free Tier instance types, run 'describe-instance-types' with the filter 'free-tier-eligible=true'.",
      );
    case 'policy': {
      // The policy of AWS's new sign-up has one statement against fleets, and another one against Spot Instances.
      if (lock.isPerPool && capacityType !== 'spot') return null;
      const { accountId, region } = options;
      const [action, resource] = lock.isPerPool ? ['RunInstances', 'instance'] : ['CreateFleet', 'fleet'];
      return new AwsError(
        'UnauthorizedOperation',
        `You are not authorized to perform this operation. User: arn:aws:sts::${accountId}:assumed-role/caller/session is not authorized to perform: ec2:${action} on resource: arn:aws:ec2:${region}:${accountId}:${resource}/* with an explicit deny in a service control policy. Encoded authorization failure message: ${'g4oZPBqZ'.repeat(80)}`,
        403,
      );
    }
  }
}

/** Policies are the only locks that apply to a dry run too. @throws AwsError */
export function refuseByPolicy(
  model: Ec2Model,
  action: 'CreateFleet' | 'RunInstances',
  capacityType: CapacityType,
): void {
  const isDenied = model.lock?.kind === 'policy' && model.lock.isPerPool === (action === 'RunInstances');
  const error = isDenied ? lockError(model, '', capacityType) : null;
  if (error !== null) throw error;
}

export const regionLacks = ({ lackingFamilies }: Ec2Model, instanceType: string): boolean =>
  lackingFamilies.has(instanceType.split('.')[0] ?? '');

/**
 * @param types the instance type of each pool of a fleet
 * @throws AwsError if EC2 refuses the whole call
 */
export function refuseFleet(model: Ec2Model, types: readonly string[]): void {
  const lacking = types.filter((type) => regionLacks(model, type));
  if (lacking.length > 0) {
    const pools = lacking.map((type) => `ResourcePoolType(instanceType=${type}, os=generic, addressing=novice)`);
    throw new AwsError(
      'InvalidFleetConfig',
      `Invalid: Parameter: InstanceTypes. Unsupported instancetypes specified in the batch request[${pools.join(', ')}]`,
    );
  }
  if (model.lock?.isPerPool !== false) return;
  for (const type of types) {
    const error = lockError(model, type, 'spot');
    if (error !== null) throw error;
  }
}
