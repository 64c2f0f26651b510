/** The KMS keys of the stacks, and the AWS managed key of EBS. They encrypt nothing, but their policies apply to volumes. */
import { declaredOfType } from '../declared.ts';
import type { Ec2Model } from '../ec2/model/types.ts';

export const EBS_ALIAS = 'alias/aws/ebs';
const EBS_KEY_ID = '00000000-0000-0000-0000-0000000000eb';

export interface Key {
  readonly id: string;
  readonly arn: string;
  readonly isManagedByAws: boolean;
  readonly isEnabled: boolean;
  readonly spec: string;
  /** This is the JSON text. */
  readonly policy: string;
}

/** Returns null for a key that no stack has. @param name the ID or an alias of the key, or the ARN of either */
export function findKey({ declared, options: { region, accountId } }: Ec2Model, name: string): Key | null {
  const prefix = `arn:aws:kms:${region}:${accountId}:`;
  const shortOf = (text: string): string => text.replace(prefix, '').replace(/^key\//, '');
  const given = shortOf(name);
  const policyFor = (AWS: string): string =>
    JSON.stringify({
      Version: '2012-10-17',
      Statement: [{ Effect: 'Allow', Principal: { AWS }, Action: 'kms:*', Resource: '*' }],
    });
  const usual = (id: string) => ({ id, arn: `${prefix}key/${id}`, isEnabled: true, spec: 'SYMMETRIC_DEFAULT' });
  if (given === EBS_ALIAS || given === EBS_KEY_ID) {
    return { ...usual(EBS_KEY_ID), isManagedByAws: true, policy: policyFor('*') };
  }
  const alias = declaredOfType(declared, 'AWS::KMS::Alias').find(({ properties }) => properties.AliasName === given);
  const id = alias === undefined ? given : shortOf(String(alias.properties.TargetKeyId));
  const key = declaredOfType(declared, 'AWS::KMS::Key').find(({ physicalId }) => physicalId === id);
  if (key === undefined) return null;
  const { KeyPolicy = policyFor(`arn:aws:iam::${accountId}:root`), Enabled, KeySpec } = key.properties;
  return {
    ...usual(id),
    ...(typeof KeySpec === 'string' && { spec: KeySpec }),
    isManagedByAws: false,
    isEnabled: String(Enabled) !== 'false',
    policy: typeof KeyPolicy === 'string' ? KeyPolicy : JSON.stringify(KeyPolicy),
  };
}
