import { z } from 'zod';
import type { Ec2Model } from '../ec2/model/types.ts';
import { AwsError } from '../wire/error.ts';
import { jsonAction, jsonService, supported } from '../wire/json-service.ts';
import type { Service } from '../wire/service.ts';
import { findKey, type Key } from './keys.ts';

/** The two actions of KMS that show whether a key can encrypt volumes. */
export function kmsService(model: Ec2Model): Service {
  const keyOf = (name: string): Key => {
    const key = findKey(model, name);
    if (key === null) throw new AwsError('NotFoundException', `Key '${name.slice(0, 200)}' does not exist`);
    return key;
  };
  return jsonService({
    name: 'kms',
    targetPrefix: 'TrentService',
    workaround: 'Use --other-services to add another emulator.',
    actions: {
      DescribeKey: jsonAction({ KeyId: z.string() }, ({ KeyId }) => {
        const { id, arn, isEnabled, isManagedByAws, spec } = keyOf(KeyId);
        return {
          KeyMetadata: {
            AWSAccountId: model.options.accountId,
            KeyId: id,
            Arn: arn,
            Enabled: isEnabled,
            KeyState: isEnabled ? 'Enabled' : 'Disabled',
            KeyManager: isManagedByAws ? 'AWS' : 'CUSTOMER',
            KeySpec: spec,
          },
        };
      }),
      GetKeyPolicy: jsonAction({ KeyId: z.string(), PolicyName: supported('default').optional() }, ({ KeyId }) => ({
        Policy: keyOf(KeyId).policy,
        PolicyName: 'default',
      })),
    },
  });
}
