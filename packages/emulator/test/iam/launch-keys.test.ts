import { type AwsBehavior, DEFAULT_BEHAVIOR } from '@synkti/aws/behavior';
import { expect, it } from 'vitest';
import type { Ec2Model } from '../../src/ec2/model/types.ts';
import { gate } from '../../src/iam/gate.ts';
import type { RoleCaller } from '../../src/iam/iam.ts';
import { ec2Permissions } from '../../src/iam/permissions/ec2.ts';
import type { PermissionHost } from '../../src/iam/permissions/permission.ts';
import { Params } from '../../src/wire/form.ts';
import type { WireRequest } from '../../src/wire/service.ts';

const TEMPLATE = 'arn:aws:ec2:us-east-1:123456789012:launch-template/lt-1';
const data = { ImageId: 'ami-1', SecurityGroupIds: ['sg-1'] };

/** Returns the condition keys of the template for each resource of a launch. */
function keysOf(action: string, request: Record<string, string>, behavior: Partial<AwsBehavior> = {}) {
  const model = {
    options: { region: 'us-east-1', accountId: '123456789012', behavior: { ...DEFAULT_BEHAVIOR, ...behavior } },
    declared: new Map(),
    templates: new Map([
      ['lt-1', { templateId: 'lt-1', name: 'nodes', tags: {}, versions: [{ version: 1, data }], defaultVersion: 1 }],
    ]),
  } as unknown as Ec2Model;
  const permissions = ec2Permissions(
    { model, iam: { roleOfProfile: () => ({ arn: 'role' }) } } as unknown as PermissionHost,
    action,
    Params.parse(new URLSearchParams(request)),
  );
  return Object.fromEntries(
    permissions
      .filter((permission) => permission.action === 'ec2:RunInstances')
      .map(({ resource, context }) => [
        resource.split(':').at(-1),
        [context['ec2:LaunchTemplate'], context['ec2:IsLaunchTemplateResource'], context['aws:ViaAWSService']],
      ]),
  );
}

const FLEET = {
  'LaunchTemplateConfigs.1.LaunchTemplateSpecification.LaunchTemplateId': 'lt-1',
  'LaunchTemplateConfigs.1.LaunchTemplateSpecification.Version': '1',
  'LaunchTemplateConfigs.1.Overrides.1.InstanceType': 'm5.large',
  'LaunchTemplateConfigs.1.Overrides.1.SubnetId': 'subnet-a',
  'TargetCapacitySpecification.TotalTargetCapacity': '1',
  'TargetCapacitySpecification.DefaultTargetCapacityType': 'spot',
};

it("adds the keys of the template to a fleet's launch, except for the spot request", () => {
  expect(keysOf('CreateFleet', FLEET)).toMatchObject({
    'instance/*': [TEMPLATE, 'true', undefined],
    'image/ami-1': [TEMPLATE, 'true', undefined],
    'security-group/sg-1': [TEMPLATE, 'true', undefined],
    'subnet/subnet-a': [TEMPLATE, 'false', undefined],
    'spot-instances-request/*': [undefined, undefined, undefined],
  });
});

it('does not treat an image in the request as a resource of the template', () => {
  const other = { ...FLEET, 'LaunchTemplateConfigs.1.Overrides.1.ImageId': 'ami-2' };
  expect(keysOf('CreateFleet', other)['image/ami-2']).toEqual([TEMPLATE, 'false', undefined]);
  const run = { 'LaunchTemplate.LaunchTemplateId': 'lt-1', 'LaunchTemplate.Version': '1', ImageId: 'ami-2' };
  expect(keysOf('RunInstances', run)['image/ami-2']).toEqual([TEMPLATE, 'false', undefined]);
  expect(keysOf('RunInstances', { ImageId: 'ami-2' })['image/ami-2']).toEqual([undefined, undefined, undefined]);
});

it('adds the user agent, and the ARN of the calling instance unless the setting disables it', () => {
  const contextOf = (sourceInstanceArnKey: AwsBehavior['sourceInstanceArnKey']): unknown => {
    const callers: RoleCaller[] = [];
    const missing = (caller: RoleCaller): null => {
      callers.push(caller);
      return null;
    };
    const iam = { role: () => ({}), missing };
    const options = { region: 'us-east-1', accountId: '1', behavior: { ...DEFAULT_BEHAVIOR, sourceInstanceArnKey } };
    const principal = { kind: 'node', instanceId: 'i-1', roleArn: 'role' };
    const authorize = gate({ iam, model: { options } } as unknown as PermissionHost);
    authorize(
      { service: 'sts', principal, headers: { 'user-agent': 'sdk' } } as unknown as WireRequest,
      'GetCallerIdentity',
    );
    return callers[0]?.context;
  };
  expect(contextOf('present')).toEqual({
    'aws:UserAgent': 'sdk',
    'ec2:SourceInstanceARN': 'arn:aws:ec2:us-east-1:1:instance/i-1',
  });
  expect(contextOf('absent')).toEqual({ 'aws:UserAgent': 'sdk' });
});

it('changes only the keys of fleets with the settings for unverified behavior', () => {
  const behavior = { fleetLaunchTemplateKeys: 'absent', fleetViaAwsServiceKey: 'present' } as const;
  expect(keysOf('CreateFleet', FLEET, behavior)['instance/*']).toEqual([undefined, undefined, 'true']);
  const run = { 'LaunchTemplate.LaunchTemplateId': 'lt-1', 'LaunchTemplate.Version': '1' };
  expect(keysOf('RunInstances', run, behavior)['instance/*']).toEqual([TEMPLATE, 'true', undefined]);
});
