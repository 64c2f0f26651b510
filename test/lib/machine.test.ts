import { aws_ec2 as ec2, aws_kms as kms, Size } from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { SynktiCluster, type SynktiClusterProps } from '../../lib/index.ts';
import { complaints, newStack, synth, WEB } from './synth.ts';

function rootVolume(props: Partial<SynktiClusterProps>): Readonly<Record<string, unknown>> {
  const [template] = Object.values(synth(props).template.findResources('AWS::EC2::LaunchTemplate'));
  return template?.Properties.LaunchTemplateData.BlockDeviceMappings[0].Ebs;
}

describe('root volume', () => {
  it('has the default speed of EC2, and a higher one with GPUs', () => {
    expect(rootVolume({})).not.toHaveProperty('Throughput');
    expect(rootVolume({})).not.toHaveProperty('Iops');
    const instanceTypes = ['g5.xlarge', 'g6.xlarge'].map((name) => new ec2.InstanceType(name));
    expect(rootVolume({ capacity: { instanceTypes } })).toMatchObject({ Throughput: 500, Iops: 4_000 });
  });

  it('has the configured throughput, and the IOPS that it requires', () => {
    const machine = { rootVolumeThroughput: Size.mebibytes(1_000) };
    expect(rootVolume({ machine })).toMatchObject({ Throughput: 1_000, Iops: 4_000 });
    expect(rootVolume({ machine: { rootVolumeIops: 9_000 } })).toMatchObject({ Iops: 9_000 });
  });
});

it('tags volumes and network interfaces, because launches require the tags', () => {
  const { template } = synth();
  for (const ResourceType of ['volume', 'network-interface']) {
    template.hasResourceProperties('AWS::EC2::LaunchTemplate', {
      LaunchTemplateData: {
        TagSpecifications: Match.arrayWith([
          {
            ResourceType,
            Tags: Match.arrayWith([
              { Key: 'synkti:cluster', Value: 'web' },
              Match.objectLike({ Key: 'synkti:cluster-uid' }),
            ]),
          },
        ]),
      },
    });
  }
});

describe('volumeKey', () => {
  it('is allowed for every role that launches nodes', () => {
    const { stack, vpc } = newStack();
    const volumeKey = new kms.Key(stack, 'Key');
    new SynktiCluster(stack, 'Web', { vpc, workload: WEB, machine: { volumeKey } });
    const template = Template.fromStack(stack);
    const policies = Object.values(template.findResources('AWS::IAM::Policy')).map(
      ({ Properties }) => Properties.PolicyDocument.Statement as readonly { readonly Sid: string }[],
    );
    const having = (sid: string) => policies.filter((statements) => statements.some(({ Sid }) => Sid === sid));
    expect(having('LaunchInstance')).toHaveLength(5);
    expect(having('EncryptVolumes')).toEqual(having('LaunchInstance'));
    expect(having('GrantVolumeKey')).toEqual(having('LaunchInstance'));
    const services = ['ec2.eu-west-1.amazonaws.com', 'ec2.eu-west-1.amazonaws.com.cn'];
    const throughEc2 = { StringEquals: { 'kms:ViaService': services } };
    expect(having('EncryptVolumes')[0]).toContainEqual(expect.objectContaining({ Condition: throughEc2 }));
    const [key] = Object.values(template.findResources('AWS::KMS::Key'));
    const text = JSON.stringify(key?.Properties.KeyPolicy);
    for (const role of ['AWSServiceRoleForEC2Spot', 'AWSServiceRoleForEC2Fleet']) expect(text).toContain(role);
    expect(complaints(stack)).toEqual([]);
  });

  it('has a warning if it is imported, because its policy cannot change', () => {
    const { stack, vpc } = newStack();
    const volumeKey = kms.Key.fromKeyArn(stack, 'Key', 'arn:aws:kms:eu-west-1:111122223333:key/a');
    new SynktiCluster(stack, 'Web', { vpc, workload: WEB, machine: { volumeKey } });
    expect(complaints(stack).join()).toMatch(/warning: .*synkti:volumeKey/);
  });
});
