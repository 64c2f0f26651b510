import { parseKeyring } from '@synkti/core/gossip/keyring';
import { Duration, aws_logs as logs, RemovalPolicy } from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { FileSource, SynktiCluster, Workload } from '../../lib/index.ts';
import { newStack, synth, WEB } from './synth.ts';

it('never changes the options of the gossip key, because an update would replace the key', () => {
  const [secret] = Object.values(synth().template.findResources('AWS::SecretsManager::Secret'));
  expect(secret?.Properties.GenerateSecretString).toStrictEqual({
    SecretStringTemplate: '{}',
    GenerateStringKey: 'primary',
    PasswordLength: 43,
    ExcludePunctuation: true,
    RequireEachIncludedType: false,
  });
});

it('generates a valid keyring in Secrets Manager', () => {
  fc.assert(
    fc.property(fc.stringMatching(/^[a-zA-Z0-9]{43}$/), (primary) => {
      const ring = parseKeyring(JSON.stringify({ primary }));
      expect(ring.ok && ring.value.primary.length).toBe(32);
    }),
  );
});

it('expires reports, but not slot records', () => {
  const { template } = synth({ logRetention: logs.RetentionDays.ONE_WEEK });
  const [bucket] = Object.values(template.findResources('AWS::S3::Bucket'));
  const rules: readonly { Prefix?: string; ExpirationInDays?: number }[] =
    bucket?.Properties.LifecycleConfiguration.Rules;
  expect(rules.filter((rule) => rule.ExpirationInDays === 7).map((rule) => rule.Prefix)).toEqual([
    'incidents/',
    'final-logs/',
    'balancer/',
    'launches/',
    'events/',
  ]);
  expect(rules.filter((rule) => rule.ExpirationInDays !== undefined)).toHaveLength(5);
});

it('keeps reports indefinitely with INFINITE retention', () => {
  const { template } = synth({ logRetention: logs.RetentionDays.INFINITE });
  expect(JSON.stringify(template.findResources('AWS::S3::Bucket'))).not.toContain('ExpirationInDays":');
});

it('enables versioning only for workload files', () => {
  const versioned = { VersioningConfiguration: { Status: 'Enabled' } };
  const files = [{ source: FileSource.clusterBucket('llama'), path: '/models' }];
  synth({ workload: Workload.container({ image: 'x', files }) }).template.hasResourceProperties(
    'AWS::S3::Bucket',
    versioned,
  );
  synth().template.hasResourceProperties('AWS::S3::Bucket', { VersioningConfiguration: Match.absent() });
});

it('deletes the bucket with the stack by default', () => {
  synth().template.hasResource('AWS::S3::Bucket', { DeletionPolicy: 'Delete' });
  synth({ removalPolicy: RemovalPolicy.RETAIN }).template.hasResource('AWS::S3::Bucket', { DeletionPolicy: 'Retain' });
});

describe('the bucket of a cluster that runs tasks', () => {
  const workload = Workload.tasks();
  const policies = ({ template }: ReturnType<typeof synth>) => {
    const [bucket] = Object.values(template.findResources('AWS::S3::Bucket'));
    const [contents] = Object.values(template.findResources('Custom::SynktiContents'));
    const outputs = Object.keys(template.findOutputs('*')).filter((id) => id.includes('KeptBucket'));
    return [bucket?.DeletionPolicy, contents?.Properties.Empty, outputs.length];
  };

  it('stays when the stack is deleted, and an output says so', () => {
    expect(policies(synth({ workload }))).toEqual(['Retain', false, 1]);
    expect(JSON.stringify(synth({ workload }).template.findOutputs('*'))).toContain('stays when you delete the stack');
  });

  it('stays with tasks that are added later', () => {
    const { stack, vpc } = newStack();
    new SynktiCluster(stack, 'Web', { vpc, workload: WEB }).addWorkload(workload);
    Template.fromStack(stack).hasResource('AWS::S3::Bucket', { DeletionPolicy: 'Retain' });
    Template.fromStack(stack).hasResourceProperties('Custom::SynktiContents', { Empty: false });
  });

  it('keeps the results after the app has dropped its tasks, unless the app chooses to delete them', () => {
    const keepsResults = (props: Parameters<typeof synth>[0], KeepsResults: boolean) =>
      synth(props).template.hasResourceProperties('Custom::SynktiContents', { Empty: true, KeepsResults });
    keepsResults({ workload: WEB }, true);
    keepsResults({ workload: WEB, removalPolicy: RemovalPolicy.DESTROY }, false);
    keepsResults({ workload, lease: Duration.hours(1) }, false);
  });

  it('is deleted with a temporary cluster, or if the app says so', () => {
    expect(policies(synth({ workload, lease: Duration.hours(1) }))).toEqual(['Delete', true, 0]);
    expect(policies(synth({ workload, removalPolicy: RemovalPolicy.DESTROY }))).toEqual(['Delete', true, 0]);
  });
});
