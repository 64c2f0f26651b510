/** An update attaches the new managed policies of a role before it deletes the old ones, and IAM allows 10 by default. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type CfnResource,
  aws_ec2 as ec2,
  aws_ecs as ecs,
  Stack,
  aws_secretsmanager as secretsmanager,
} from 'aws-cdk-lib';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../lib/index.js';
import { newApp, quickly } from '../lib/synth.js';
import { type Library, loadRelease } from './programs.js';
import { NEEDS_HISTORY, RELEASES } from './releases.js';

function synthesize({ SynktiCluster, Workload }: Library, count: number) {
  const app = newApp();
  const stack = new Stack(app, 'Shop', { env: { account: '111122223333', region: 'eu-west-1' } });
  const secretOf = (name: string) => [name, ecs.Secret.fromSecretsManager(new secretsmanager.Secret(stack, name))];
  const secrets = Object.fromEntries(Array.from({ length: count }, (_, i) => secretOf(`S${i}`)));
  const { template, messages, role } = quickly(() => {
    const workload = Workload.container({ image: 'nginx:1.29', port: 80, secrets });
    const cluster = new SynktiCluster(stack, 'Web', { vpc: new ec2.Vpc(stack, 'Vpc'), workload });
    const { template, messages } = app.synth().getStackByName('Shop');
    return { template, messages, role: stack.getLogicalId(cluster.role.node.defaultChild as CfnResource) };
  });
  const policies = Object.values<{ Type: string; Properties: { Roles?: unknown } }>(template.Resources).filter(
    ({ Type, Properties }) =>
      Type === 'AWS::IAM::ManagedPolicy' && JSON.stringify(Properties.Roles).includes(`"${role}"`),
  ).length;
  const own: number = template.Resources[role].Properties.ManagedPolicyArns?.length ?? 0;
  return { policies, own, said: messages.map(({ level, entry }) => `${level}: ${entry.data}`).join('\n') };
}

it('the synth says when an upgrade from 0.3.0 needs a higher quota', NEEDS_HISTORY, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-policies-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const { library } = await loadRelease(RELEASES[2].commit, folder);
  const needed = [100, 130].map((count) => {
    const after = synthesize(current, count);
    const total = synthesize(library, count).policies + after.policies + after.own;
    expect(/^info: .*from Synkti 0.3.0.* to at least (\d+)/m.exec(after.said)?.[1]).toBe(
      total > 10 ? `${total}` : undefined,
    );
    return total;
  });
  expect(needed.map((total) => total > 10)).toEqual([false, true]);
});
