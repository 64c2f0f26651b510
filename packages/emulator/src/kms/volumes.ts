/**
 * Decides whether EC2 can encrypt the volumes of a launch. It uses the key with the permissions of the caller. The emulator
 * checks neither grants nor the service-linked role of Spot, and accepts every key that it does not know.
 *
 * @see https://docs.aws.amazon.com/ebs/latest/userguide/ebs-encryption-requirements.html
 */
import type { Ec2Model, InstanceVolume } from '../ec2/model/types.ts';
import { readablePolicy } from '../iam/document.ts';
import type { Iam } from '../iam/iam.ts';
import { type Principal, sessionOf } from '../wire/service.ts';
import { findKey } from './keys.ts';

const ACTIONS = ['kms:GenerateDataKeyWithoutPlaintext', 'kms:CreateGrant', 'kms:Decrypt'];

export function canEncrypt(model: Ec2Model, iam: Iam, by: Principal, { isEncrypted, keyId }: InstanceVolume): boolean {
  const key = isEncrypted ? findKey(model, keyId ?? model.settings.defaultEbsKey) : null;
  if (key === null || key.isManagedByAws) return true;
  if (!key.isEnabled) return false;
  const policy = readablePolicy(key.arn, key.policy);
  if (by.kind === 'user' || policy === null) return true;
  const context = {
    'kms:CallerAccount': model.options.accountId,
    'kms:ViaService': `ec2.${model.options.region}.amazonaws.com`,
    'kms:GrantIsForAWSResource': 'true',
  };
  const permissions = ACTIONS.map((action) => ({ action, resource: key.arn, context }));
  return iam.missing({ roleArn: by.roleArn, session: sessionOf(by), context: {} }, permissions, policy) === null;
}
