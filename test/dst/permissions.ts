/** Authorizes a node's launch as EC2 would, with the policy and the launch template of a synthesized cluster. */
import type { RequestLaunchTemplateData } from '@aws-sdk/client-ec2';
import { type AwsBehavior, DEFAULT_BEHAVIOR } from '@synkti/aws/behavior';
import { mappingOf } from '@synkti/aws/ec2';
import type { LaunchRequest } from '@synkti/core/cloud/calls';
import {
  type Ec2Model,
  ec2Permissions,
  evaluate,
  Params,
  type PermissionHost,
  type Policy,
} from '@synkti/emulator/test/internals';

/** See nodeRights in test/lib/launches.ts. */
export interface NodeRights {
  readonly policy: Policy;
  readonly data: RequestLaunchTemplateData;
}

const ROLE = 'arn:aws:iam::111122223333:role/test';
const TEMPLATE_ID = 'lt-0123456789abcdef0';
const ACCOUNT = { region: 'eu-west-1', accountId: '111122223333' };

/** Returns the first permission that a node's policy lacks for a launch, or null if it allows the launch. */
export function findMissingPermission(
  request: LaunchRequest,
  { policy, data }: NodeRights,
  given: Partial<AwsBehavior>,
) {
  const template = { templateId: TEMPLATE_ID, name: 'nodes', tags: {}, versions: [{ version: 1, data }] };
  const model = {
    options: { ...ACCOUNT, behavior: { ...DEFAULT_BEHAVIOR, ...given } },
    declared: new Map(),
    templates: new Map([[TEMPLATE_ID, template]]),
  } as unknown as Ec2Model;
  const host = { model, iam: { roleOfProfile: () => ({ arn: ROLE }) } } as unknown as PermissionHost;
  const needed = ec2Permissions(host, 'CreateFleet', Params.parse(fleetQuery(request)));
  const principal = { kind: 'AWS', id: ROLE, accountId: ACCOUNT.accountId } as const;
  return needed.find((permission) => !evaluate(permission, [policy], [], principal).allowed) ?? null;
}

/** The parameters of `CreateFleet` that matter for permissions, with the names of the synthesized cluster. */
function fleetQuery({ overrides, tags, capacityType }: LaunchRequest): URLSearchParams {
  const config = 'LaunchTemplateConfigs.1';
  const allTags = new Map([...tags, ['synkti:cluster', 'web'], ['synkti:cluster-uid', '0a1b2c3d']]);
  const pairs: [string, string][] = [
    [`${config}.LaunchTemplateSpecification.LaunchTemplateId`, TEMPLATE_ID],
    [`${config}.LaunchTemplateSpecification.Version`, '1'],
    ...overrides.flatMap(({ instanceType, volume }, i): [string, string][] => [
      [`${config}.Overrides.${i + 1}.InstanceType`, instanceType],
      [`${config}.Overrides.${i + 1}.SubnetId`, 'subnet-0123456789abcdef0'],
      ...Object.entries((volume && mappingOf(volume).Ebs) ?? {}).map(([name, value]): [string, string] => [
        `${config}.Overrides.${i + 1}.BlockDeviceMapping.1.Ebs.${name}`,
        String(value),
      ]),
    ]),
    ['TargetCapacitySpecification.TotalTargetCapacity', '1'],
    ['TargetCapacitySpecification.DefaultTargetCapacityType', capacityType],
    ...['instance', 'fleet'].flatMap((kind, i): [string, string][] => [
      [`TagSpecification.${i + 1}.ResourceType`, kind],
      ...[...allTags].flatMap(([key, value], j): [string, string][] => [
        [`TagSpecification.${i + 1}.Tag.${j + 1}.Key`, key],
        [`TagSpecification.${i + 1}.Tag.${j + 1}.Value`, value],
      ]),
    ]),
  ];
  return new URLSearchParams(pairs);
}
