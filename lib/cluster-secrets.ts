/** Permissions for the secrets that `synkti secrets set` stores for the tasks of a cluster. */
import { ArnFormat, Stack } from 'aws-cdk-lib';
import { specParameterArn } from './node/launch-permissions.ts';
import type { OwnCluster } from './own-cluster.ts';
import { allow, type Permission } from './policy.ts';

/** core/tasks/cluster-secrets.ts has the same text. */
export const secretPrefix = (cluster: string): string => `synkti/${cluster}/tasks/`;

export const READ_CLUSTER_SECRETS = 'ReadClusterSecrets';
const BY_NAME = { wildcards: "Users choose the names of secrets. The prefix has the cluster's name." };

const secretsArn = (cluster: OwnCluster): string =>
  Stack.of(cluster).formatArn({
    service: 'secretsmanager',
    resource: 'secret',
    resourceName: `${secretPrefix(cluster.clusterName)}*`,
    arnFormat: ArnFormat.COLON_RESOURCE_NAME,
  });

/** The secrets have the key `aws/secretsmanager`, whose own policy admits every principal of the account. */
export const readSecretsPermission = (cluster: OwnCluster): Permission =>
  allow(READ_CLUSTER_SECRETS, ['secretsmanager:GetSecretValue'], [secretsArn(cluster)], BY_NAME);

/** Exactly the calls of `synkti secrets`, none of which returns a value. */
export const manageSecretsPermissions = (cluster: OwnCluster): readonly Permission[] => [
  allow(null, ['ssm:GetParameter'], [specParameterArn(cluster)]),
  allow(
    null,
    ['CreateSecret', 'PutSecretValue', 'DescribeSecret', 'DeleteSecret', 'RestoreSecret'].map(
      (action) => `secretsmanager:${action}`,
    ),
    [secretsArn(cluster)],
    BY_NAME,
  ),
  allow(null, ['secretsmanager:ListSecrets'], ['*'], {
    wildcards: 'AWS cannot limit this action to resources. It returns no values.',
  }),
];
