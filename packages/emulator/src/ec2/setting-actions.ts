import {
  DescribeVpcBlockPublicAccessExclusionsCommand,
  DescribeVpcBlockPublicAccessOptionsCommand,
  GetEbsDefaultKmsKeyIdCommand,
  ModifyEbsDefaultKmsKeyIdCommand,
  ResetEbsDefaultKmsKeyIdCommand,
} from '@aws-sdk/client-ec2';
import { EBS_ALIAS, findKey } from '../kms/keys.ts';
import { action, required } from '../wire/action.ts';
import type { QueryAction } from '../wire/query-service.ts';
import type { Ec2Host } from './host.ts';
import { page } from './model/describe.ts';

/** The settings of the account. Block Public Access has no effect on instances, which have no gateways. */
export function settingActions({ model }: Ec2Host): [string, QueryAction][] {
  const { settings, options } = model;
  const setDefaultKey = (name: string) => () => {
    const KmsKeyId = name === EBS_ALIAS ? name : (findKey(model, name)?.arn ?? name);
    Object.assign(settings, { defaultEbsKey: KmsKeyId });
    return { KmsKeyId };
  };
  return [
    action(ModifyEbsDefaultKmsKeyIdCommand, (input) => setDefaultKey(required(input, 'KmsKeyId'))),
    action(ResetEbsDefaultKmsKeyIdCommand, () => setDefaultKey(EBS_ALIAS)),
    action(GetEbsDefaultKmsKeyIdCommand, () => ({ KmsKeyId: settings.defaultEbsKey })),
    action(DescribeVpcBlockPublicAccessOptionsCommand, () => ({
      VpcBlockPublicAccessOptions: {
        AwsAccountId: options.accountId,
        AwsRegion: options.region,
        State: settings.blockPublicAccess === 'off' ? 'default-state' : 'update-complete',
        InternetGatewayBlockMode: settings.blockPublicAccess,
        ManagedBy: settings.exclusions === null ? 'declarative-policy' : 'account',
        ExclusionsAllowed: settings.exclusions === null ? 'not-allowed' : 'allowed',
      },
    })),
    action(DescribeVpcBlockPublicAccessExclusionsCommand, (input) => {
      const exclusions = (settings.exclusions ?? []).map((id) => ({
        ExclusionId: id.replace(/^\w+/, 'vpcbpa-exclude'),
        InternetGatewayExclusionMode: 'allow-bidirectional',
        ResourceArn: `arn:aws:ec2:${options.region}:${options.accountId}:${id.split('-')[0]}/${id}`,
        State: 'create-complete',
      }));
      const { items, NextToken } = page(exclusions, input, {});
      return { VpcBlockPublicAccessExclusions: items, NextToken };
    }),
  ];
}
