/** Who can read and change the secrets of `synkti secrets`, according to IAM's simulator. */

import { clusterSecretId } from '@synkti/core/tasks/cluster-secrets';
import { aws_iam as iam } from 'aws-cdk-lib';
import { describe, expect, it } from 'vitest';
import { Workload } from '../../lib/index.ts';
import { ACCOUNT, isAllowed, policyOf, type Statement } from './iam.ts';
import { synth } from './synth.ts';

const arnOf = (cluster: string): string =>
  `arn:aws:secretsmanager:eu-west-1:${ACCOUNT}:secret:${clusterSecretId(cluster, 'TOKEN')}-AbCdEf`;
const may = (statements: readonly Statement[], action: string, resource: string): Promise<boolean> =>
  isAllowed([action, `secretsmanager:${action}`, resource], statements);

const train = synth({ clusterName: 'train', workload: Workload.tasks() });
for (const grant of ['grantManageSecrets', 'grantSubmit', 'grantOperate'] as const) {
  train.cluster[grant](new iam.Role(train.stack, grant, { assumedBy: new iam.AccountRootPrincipal() }));
}
const CHANGES = ['CreateSecret', 'PutSecretValue', 'DeleteSecret', 'RestoreSecret'];

describe('a node of a cluster with tasks', () => {
  const node = policyOf('NodePolicy', train.template);

  it('reads the secrets of its cluster, and cannot change them', async () => {
    expect(await may(node, 'GetSecretValue', arnOf('train'))).toBe(true);
    for (const action of CHANGES) expect(await may(node, action, arnOf('train')), action).toBe(false);
  });

  it.each(['train-2', 'trai', 'pre-train'])('cannot read those of %s', async (other) => {
    expect(await may(node, 'GetSecretValue', arnOf(other))).toBe(false);
  });

  it('cannot read those of its namesake in another Region', async () => {
    expect(await may(node, 'GetSecretValue', arnOf('train').replace('eu-west-1', 'us-east-1'))).toBe(false);
  });
});

it('a node of a cluster without tasks cannot read them', async () => {
  expect(await may(policyOf('NodePolicy'), 'GetSecretValue', arnOf('web'))).toBe(false);
});

it('grantManageSecrets allows changes for one cluster, and no read', async () => {
  const manager = policyOf('grantManageSecrets', train.template);
  for (const action of CHANGES) {
    const allowed = [await may(manager, action, arnOf('train')), await may(manager, action, arnOf('train-2'))];
    expect(allowed, action).toEqual([true, false]);
  }
  expect(await may(manager, 'ListSecrets', '*')).toBe(true);
  expect(await may(manager, 'GetSecretValue', arnOf('train'))).toBe(false);
});

it.each(['grantSubmit', 'grantOperate'])('%s allows no call to Secrets Manager', (grant) => {
  const policies = Object.entries(train.template.toJSON().Resources).filter(([id]) => id.startsWith(grant));
  expect(JSON.stringify(policies)).toContain('ssm:GetParameter');
  expect(JSON.stringify(policies)).not.toContain('secretsmanager:');
});
