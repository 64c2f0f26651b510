import { schemaOf } from '@synkti/emulator/test/internals';
import { aws_iam as iam, aws_s3 as s3 } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { AwsSolutionsChecks } from 'cdk-nag';
import { describe, expect, it } from 'vitest';
import { FileSource, SynktiCluster, Workload } from '../../../lib/index.ts';
import { newStack, synth } from '../synth.ts';

describe('the copy of the permissions', () => {
  function copyOf(prefix: string) {
    const { stack, vpc } = newStack();
    const bucket = s3.Bucket.fromBucketName(stack, 'Files', 'my-files');
    const files = [{ source: FileSource.bucket(bucket, prefix), path: '/opt/api' }];
    const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: Workload.process({ command: ['api'], files }) });
    bucket.grantPut(cluster, `granted-${prefix}`);
    const denial = { effect: iam.Effect.DENY, actions: ['s3:PutObject'], resources: ['arn:aws:s3:::denied/a'] };
    cluster.role.addToPrincipalPolicy(new iam.PolicyStatement(denial));
    const policies = Object.entries(Template.fromStack(stack).findResources('AWS::IAM::ManagedPolicy'));
    return policies.find(([id]) => id.includes('UntilProof'))?.[1].Properties;
  }

  it('has those of the workloads and the grants of the app, but no denial', () => {
    const text = JSON.stringify(copyOf('v1').PolicyDocument);
    expect(text).toContain('my-files/v1/*');
    expect(text).toContain('my-files/granted-v1');
    expect(text).not.toMatch(/Deny|ec2:TerminateInstances/);
  });

  it('is replaced instead of changed, so that CloudFormation deletes it after the update', () => {
    expect(schemaOf('AWS::IAM::ManagedPolicy').immutable).toContain('Description');
    expect(copyOf('v1').Description).toEqual(copyOf('v1').Description);
    expect(copyOf('v1').Description).not.toEqual(copyOf('v2').Description);
  });
});

it('lets cdk-nag report the wildcards of a grant only at their source', () => {
  const { cluster, stack } = synth({});
  cluster.bucket.grantReadWrite(cluster);
  Template.fromStack(stack);
  const report = JSON.stringify(new AwsSolutionsChecks(stack.node.root).validateScope(stack.node.root).violations);
  expect(report).toContain('NodeRole/DefaultPolicy');
  expect(report).not.toContain('UntilProof');
});
