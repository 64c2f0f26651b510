import { aws_ec2 as ec2, Stack, Tags } from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { LoadBalancing, SynktiCluster, Workload } from '../../lib/index.ts';
import { complaints, newApp, newStack, synth, WEB } from './synth.ts';

describe('SynktiCluster with defaults', () => {
  const { template } = synth();

  it('requires IMDSv2 with a hop limit of 1, and allows tags in the metadata', () => {
    template.hasResourceProperties('AWS::EC2::LaunchTemplate', {
      LaunchTemplateData: {
        MetadataOptions: { HttpTokens: 'required', HttpPutResponseHopLimit: 1, InstanceMetadataTags: 'enabled' },
        InstanceInitiatedShutdownBehavior: 'terminate',
      },
    });
  });

  it('keeps the hop limit of 1 if a workload needs the metadata service', () => {
    const workload = Workload.container({ image: 'x', needsInstanceMetadata: true });
    const hops = { LaunchTemplateData: { MetadataOptions: { HttpPutResponseHopLimit: 1 } } };
    synth({ workload }).template.hasResourceProperties('AWS::EC2::LaunchTemplate', hops);
  });

  it('encrypts the volume', () => {
    template.hasResourceProperties('AWS::EC2::LaunchTemplate', {
      LaunchTemplateData: { BlockDeviceMappings: [{ Ebs: { Encrypted: true, VolumeType: 'gp3' } }] },
    });
  });

  it.each(['volume', 'network-interface'])('tags each %s with its cluster', (ResourceType) => {
    template.hasResourceProperties('AWS::EC2::LaunchTemplate', {
      LaunchTemplateData: {
        TagSpecifications: Match.arrayWith([
          { ResourceType, Tags: Match.arrayWith([{ Key: 'synkti:cluster', Value: 'web' }]) },
        ]),
      },
    });
  });

  it('allows gossip only between nodes', () => {
    for (const IpProtocol of ['udp', 'tcp']) {
      template.hasResourceProperties('AWS::EC2::SecurityGroupIngress', {
        IpProtocol,
        FromPort: 7946,
        ToPort: 7946,
        SourceSecurityGroupId: Match.anyValue(),
        CidrIp: Match.absent(),
      });
    }
  });

  it('blocks public access to its bucket', () => {
    template.hasResourceProperties('AWS::S3::Bucket', {
      PublicAccessBlockConfiguration: {
        BlockPublicAcls: true,
        BlockPublicPolicy: true,
        IgnorePublicAcls: true,
        RestrictPublicBuckets: true,
      },
    });
    template.hasResourceProperties('AWS::S3::BucketPolicy', {
      PolicyDocument: {
        Statement: Match.arrayWith([
          Match.objectLike({ Effect: 'Deny', Condition: { Bool: { 'aws:SecureTransport': 'false' } } }),
        ]),
      },
    });
  });

  it('checks targets every 5 s, with a deregistration delay of 115 s', () => {
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::TargetGroup', {
      TargetType: 'instance',
      HealthCheckIntervalSeconds: 5,
      HealthCheckPath: '/health',
      TargetGroupAttributes: Match.arrayWith([{ Key: 'deregistration_delay.timeout_seconds', Value: '115' }]),
    });
  });

  it('creates at most 70 resources besides the VPC', () => {
    const own = Object.keys(template.toJSON().Resources).filter((id) => id.startsWith('Web'));
    expect(own.length).toBeGreaterThan(10);
    expect(own.length).toBeLessThanOrEqual(70);
  });
});

it('adds only the tags of the app to instances, because launch requests set the others', () => {
  const { stack, vpc } = newStack();
  new SynktiCluster(stack, 'Web', { vpc, workload: WEB });
  Tags.of(stack).add('cost:center', '42');
  const [template] = Object.values(Template.fromStack(stack).findResources('AWS::EC2::LaunchTemplate'));
  const specifications: readonly { ResourceType: string; Tags: readonly { Key: string }[] }[] =
    template?.Properties.LaunchTemplateData.TagSpecifications;
  const keys = (type: string) =>
    specifications
      .filter(({ ResourceType }) => ResourceType === type)
      .flatMap(({ Tags }) => Tags.map(({ Key }) => Key));
  expect(keys('instance')).toEqual(['cost:center']);
  expect(keys('volume')).toEqual(['cost:center', 'Name', 'synkti:cluster', 'synkti:cluster-uid']);
  expect(keys('network-interface')).toEqual(keys('volume'));
});

it('works if the Region is known only at deployment', () => {
  const stack = new Stack(newApp(), 'Anywhere');
  new SynktiCluster(stack, 'Web', { vpc: new ec2.Vpc(stack, 'Vpc'), workload: WEB });
  expect(complaints(stack)).toEqual([]);
  Template.fromStack(stack).resourceCountIs('AWS::EC2::LaunchTemplate', 1);
});

it('creates no load balancer for LoadBalancing.none()', () => {
  const { template } = synth({ loadBalancing: LoadBalancing.none() });
  template.resourceCountIs('AWS::ElasticLoadBalancingV2::LoadBalancer', 0);
  template.resourceCountIs('AWS::ElasticLoadBalancingV2::TargetGroup', 0);
});
