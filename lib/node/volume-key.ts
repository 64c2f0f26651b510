/**
 * Permissions to encrypt root volumes with a customer managed key. EC2 uses the permissions of the role that launches a
 * node, and of the service-linked roles for spot requests and fleets.
 *
 * @see https://docs.aws.amazon.com/ebs/latest/userguide/ebs-encryption-requirements.html
 * @see https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/service-linked-roles-spot-instance-requests.html
 */
import { Annotations, aws_iam as iam, type aws_kms as kms, Stack } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { addPermissions, allow, type Permission } from '../policy.ts';
import { serviceRoleArn } from './launch-permissions.ts';

const USE = [
  'kms:Decrypt',
  'kms:DescribeKey',
  'kms:GenerateDataKeyWithoutPlaintext',
  'kms:ReEncryptFrom',
  'kms:ReEncryptTo',
];
const GRANT = 'kms:CreateGrant';
/** Allows grants only for AWS services such as EC2, which creates one for the volume. */
const FOR_VOLUMES = { Bool: { 'kms:GrantIsForAWSResource': 'true' } };

export const SERVICE_ROLES = [
  'spot.amazonaws.com/AWSServiceRoleForEC2Spot',
  'ec2fleet.amazonaws.com/AWSServiceRoleForEC2Fleet',
];

/** The permissions of a principal that launches nodes. */
export function volumeKeyPermissions(cluster: Construct, key: kms.IKey): readonly Permission[] {
  const { region } = Stack.of(cluster);
  // The second name is for China Regions.
  const names = [`ec2.${region}.amazonaws.com`, `ec2.${region}.amazonaws.com.cn`];
  const throughEc2 = { StringEquals: { 'kms:ViaService': names } };
  return [
    allow('EncryptVolumes', USE, [key.keyArn], { conditions: throughEc2 }),
    allow('GrantVolumeKey', [GRANT], [key.keyArn], { conditions: { ...throughEc2, ...FOR_VOLUMES } }),
  ];
}

/** @param launchers policies of all roles that launch nodes */
export function grantVolumeKey(cluster: Construct, key: kms.IKey, launchers: readonly iam.Policy[]): void {
  const { account } = Stack.of(cluster);
  for (const policy of launchers) addPermissions(policy, ...volumeKeyPermissions(cluster, key));
  // Uses a condition, because KMS rejects a policy with a principal that does not exist yet.
  const serviceRoles = {
    StringEquals: {
      'kms:CallerAccount': account,
      'aws:PrincipalArn': SERVICE_ROLES.map((name) => serviceRoleArn(cluster, name)),
    },
  };
  const principals = [new iam.AnyPrincipal()];
  const added = [
    new iam.PolicyStatement({ principals, actions: USE, resources: ['*'], conditions: serviceRoles }),
    new iam.PolicyStatement({
      principals,
      actions: [GRANT],
      resources: ['*'],
      conditions: { ...serviceRoles, ...FOR_VOLUMES },
    }),
  ].every((statement) => key.addToResourcePolicy(statement).statementAdded);
  if (!added) {
    Annotations.of(cluster).addWarningV2(
      'synkti:volumeKey',
      'Synkti cannot change the policy of the imported machine.volumeKey. Allow the service-linked roles of EC2 Spot and EC2 Fleet to use the key (see docs/permissions.md). Then acknowledge this warning.',
    );
  }
}
