import { type AwsBehavior, UNVERIFIED_BEHAVIOR } from '@synkti/aws/behavior';
import { launchRequest } from '@synkti/core/slots/launch';
import { specOf } from '@synkti/core/test/fixtures';
import { aws_ec2 as ec2 } from 'aws-cdk-lib';
import { describe, expect, it } from 'vitest';
import { instanceTypes } from '../../lib/capacity.ts';
import { findMissingPermission } from '../dst/permissions.ts';
import { nodeRights } from './launches.ts';

const PERMISSIONS = [
  'fleetTemplateResources',
  'fleetInstanceTypeKey',
  'launchTagChecks',
  'fleetViaAwsServiceKey',
] as const;

/** All combinations of the answers that EC2 may give to a launch by a node. */
const ANSWERS = PERMISSIONS.reduce<Partial<AwsBehavior>[]>(
  (all, name) => all.flatMap((one) => UNVERIFIED_BEHAVIOR[name].map((value) => ({ ...one, [name]: value }))),
  [{}],
);

const launchOf = (types: readonly string[], capacityType: 'spot' | 'on-demand') => {
  const pools = types.map((instanceType) => ({ instanceType, zone: 'eu-west-1a', subnetId: 'subnet-a' }));
  const spec = specOf({ launch: { ...specOf().launch, pools } });
  return launchRequest(spec, { slot: 0, generation: 2, attempt: 0 }, capacityType);
};

describe.each([
  ['', {}],
  [' in an app with tags', { team: 'search', 'cost-center': '42' }],
])('nodes%s may launch their replacements', (_, tags) => {
  it.each([ec2.InstanceArchitecture.X86_64, ec2.InstanceArchitecture.ARM_64])(
    'of each default type for %s',
    (architecture) => {
      const types = instanceTypes([], architecture).map((type) => type.toString());
      const rights = nodeRights(types, tags);
      for (const answers of ANSWERS) {
        for (const capacityType of ['spot', 'on-demand'] as const)
          expect([answers, findMissingPermission(launchOf(types, capacityType), rights, answers)]).toEqual([
            answers,
            null,
          ]);
      }
    },
  );
});

it('denies launches of other types, and all launches without the keys of the template', () => {
  const rights = nodeRights();
  expect(findMissingPermission(launchOf(['p5.48xlarge'], 'spot'), rights, {})).toMatchObject({
    action: 'ec2:RunInstances',
  });
  const missing = findMissingPermission(launchOf(['m5.large'], 'spot'), rights, { fleetLaunchTemplateKeys: 'absent' });
  expect(missing?.resource).toMatch(/security-group|image/);
});
