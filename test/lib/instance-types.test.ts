import { aws_ec2 as ec2 } from 'aws-cdk-lib';
import { expect, it } from 'vitest';
import { instanceTypes } from '../../lib/capacity.ts';

/**
 * Families that some Regions do not offer, although these Regions are enabled by default, from
 * DescribeInstanceTypeOfferings in 2026.
 */
const MISSING: Readonly<Record<string, string>> = {
  'ap-northeast-2': 'm5n m6a m7a m8gd',
  'ap-northeast-3': 'm5a m5ad m5n m6a m6id m6in m7a m7gd m8gd',
  'ap-south-1': 'm5n m7a',
  'ap-southeast-1': 'm7a',
  'ap-southeast-2': 'm5n',
  'ca-central-1': 'm5n m7a m7gd',
  'eu-north-1': 'm5a m5ad m5n m6a m6id',
  'eu-west-2': 'm5n',
  'eu-west-3': 'm5n m6id m6in m7a',
  'sa-east-1': 'm5n m7a',
  'us-west-1': 'm5n m7a',
};

it.each([ec2.InstanceArchitecture.X86_64, ec2.InstanceArchitecture.ARM_64])(
  'offers the default types for %s in all Regions that are enabled by default',
  (architecture) => {
    const families = instanceTypes([], architecture).map((type) => type.toString().split('.')[0] ?? '');
    expect(new Set(families).size).toBeGreaterThanOrEqual(10);
    for (const [region, missing] of Object.entries(MISSING)) {
      expect([region, families.filter((family) => missing.split(' ').includes(family))]).toEqual([region, []]);
    }
  },
);
