import {
  aws_certificatemanager as acm,
  Duration,
  aws_ec2 as ec2,
  aws_elasticloadbalancingv2 as elbv2,
  type Stack,
} from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { LoadBalancing, SynktiCluster, Workload } from '../../lib/index.ts';
import { newStack, synth, WEB } from './synth.ts';

const API = Workload.container({ name: 'api', image: 'x', port: 9000, healthCheck: { path: '/up' } });

/** Returns the security groups that can reach all ports of the nodes. */
const sources = (template: Template): readonly unknown[] =>
  Object.values(template.findResources('AWS::EC2::SecurityGroupIngress', { Properties: { FromPort: 0 } })).map(
    ({ Properties }) => Properties.SourceSecurityGroupId,
  );

describe('LoadBalancing.ownBalancer', () => {
  it('accepts only requests from its VPC by default', () => {
    const { template } = synth();
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::LoadBalancer', { Scheme: 'internal' });
    template.hasResourceProperties('AWS::EC2::SecurityGroup', {
      SecurityGroupIngress: [Match.objectLike({ FromPort: 80, CidrIp: '10.0.0.0/16' })],
    });
    expect(sources(template)).toHaveLength(1);
  });

  it('writes its log to the bucket, and only there', () => {
    const { template } = synth();
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::LoadBalancer', {
      LoadBalancerAttributes: Match.arrayWith([
        { Key: 'access_logs.s3.enabled', Value: 'true' },
        { Key: 'access_logs.s3.bucket', Value: { Ref: Match.stringLikeRegexp('^WebBucket') } },
      ]),
    });
    template.hasResourceProperties('AWS::S3::BucketPolicy', {
      PolicyDocument: {
        Statement: Match.arrayWith([
          Match.objectLike({
            Effect: 'Allow',
            Action: 's3:PutObject',
            Principal: { Service: 'logdelivery.elasticloadbalancing.amazonaws.com' },
          }),
        ]),
      },
    });
  });

  it('uses HTTPS and redirects HTTP if it has a certificate', () => {
    const { stack, vpc } = newStack();
    const certificate = acm.Certificate.fromCertificateArn(stack, 'C', 'arn:aws:acm:eu-west-1:1:certificate/a');
    new SynktiCluster(stack, 'Web', {
      vpc,
      workload: WEB,
      loadBalancing: LoadBalancing.ownBalancer({ internetFacing: true, certificates: [certificate] }),
    });
    const template = Template.fromStack(stack);
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::LoadBalancer', { Scheme: 'internet-facing' });
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::Listener', { Port: 443, Protocol: 'HTTPS' });
    template.hasResource('AWS::ElasticLoadBalancingV2::Listener', {
      Properties: { Port: 80, DefaultActions: [Match.objectLike({ Type: 'redirect' })] },
      DependsOn: Match.arrayWith([Match.stringLikeRegexp('HttpsListener')]),
    });
  });
});

it.each([true, false])('uses one subnet in each Availability Zone when internetFacing is %s', (internetFacing) => {
  const { stack } = newStack();
  const vpc = ec2.Vpc.fromVpcAttributes(stack, 'Tiers', {
    vpcId: 'vpc-1',
    vpcCidrBlock: '10.0.0.0/16',
    availabilityZones: ['eu-west-1a', 'eu-west-1b'],
    privateSubnetIds: ['app-a', 'app-b', 'data-a', 'data-b'],
    privateSubnetNames: ['App', 'Data'],
    publicSubnetIds: ['edge-a', 'edge-b', 'nat-a', 'nat-b'],
    publicSubnetNames: ['Edge', 'Nat'],
  });
  const loadBalancing = LoadBalancing.ownBalancer({ internetFacing });
  new SynktiCluster(stack, 'Web', { vpc, workload: WEB, loadBalancing });
  Template.fromStack(stack).hasResourceProperties('AWS::ElasticLoadBalancingV2::LoadBalancer', {
    Subnets: internetFacing ? ['edge-a', 'edge-b'] : ['app-a', 'app-b'],
  });
});

describe('LoadBalancing.listener', () => {
  it('adds a rule, and allows the load balancer to reach the nodes', () => {
    const { stack, vpc } = newStack();
    const listener = elbv2.ApplicationListener.fromApplicationListenerAttributes(stack, 'Listener', {
      listenerArn: 'arn:aws:elasticloadbalancing:eu-west-1:1:listener/app/a/b/c',
      securityGroup: ec2.SecurityGroup.fromSecurityGroupId(stack, 'Balancer', 'sg-1'),
    });
    new SynktiCluster(stack, 'Web', {
      vpc,
      workload: API,
      loadBalancing: LoadBalancing.listener(listener, {
        priority: 7,
        conditions: [elbv2.ListenerCondition.pathPatterns(['/api/*'])],
      }),
    });
    const template = Template.fromStack(stack);
    template.resourceCountIs('AWS::ElasticLoadBalancingV2::LoadBalancer', 0);
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::ListenerRule', { Priority: 7 });
    template.hasResourceProperties('AWS::ElasticLoadBalancingV2::TargetGroup', { HealthCheckPath: '/up' });
    expect(sources(template)).toEqual(['sg-1']);
  });
});

it('registers nodes in an existing target group', () => {
  const { stack, vpc } = newStack();
  const arn = 'arn:aws:elasticloadbalancing:eu-west-1:1:targetgroup/a/b';
  const targets = elbv2.ApplicationTargetGroup.fromTargetGroupAttributes(stack, 'T', { targetGroupArn: arn });
  const cluster = new SynktiCluster(stack, 'Web', {
    vpc,
    workload: API,
    loadBalancing: LoadBalancing.targetGroup(targets),
  });
  expect(cluster.targetGroups).toEqual([targets]);
  Template.fromStack(stack).hasResourceProperties('AWS::IAM::Policy', {
    PolicyDocument: { Statement: Match.arrayWith([Match.objectLike({ Sid: 'Targets', Resource: arn })]) },
  });
});

describe('several workloads', () => {
  const { stack, vpc } = newStack();
  const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: WEB });
  if (cluster.listener === undefined) throw new Error('The cluster has no listener.');
  cluster.addWorkload(
    API,
    LoadBalancing.listener(cluster.listener, {
      priority: 1,
      conditions: [elbv2.ListenerCondition.pathPatterns(['/api/*'])],
    }),
  );
  cluster.addWorkload(Workload.process({ name: 'worker', command: ['work'] }));
  const template = Template.fromStack(stack);

  it('share the load balancer with separate target groups', () => {
    template.resourceCountIs('AWS::ElasticLoadBalancingV2::LoadBalancer', 1);
    template.resourceCountIs('AWS::ElasticLoadBalancingV2::TargetGroup', 2);
    expect(sources(template)).toHaveLength(1);
  });

  it('allow agents to register in both target groups', () => {
    template.hasResourceProperties('AWS::IAM::Policy', {
      PolicyDocument: {
        Statement: Match.arrayWith([
          Match.objectLike({ Sid: 'Targets', Resource: [{ Ref: Match.anyValue() }, { Ref: Match.anyValue() }] }),
        ]),
      },
    });
  });

  it('are all in the spec', () => {
    const [spec] = Object.values(
      template.findResources('AWS::SSM::Parameter', { Properties: { Tier: 'Intelligent-Tiering' } }),
    );
    const text = JSON.stringify(spec?.Properties.Value).replaceAll('\\"', '"');
    for (const name of ['main', 'api', 'worker']) expect(text).toContain(`"name":"${name}"`);
  });
});

describe('the deregistration delay in the boot script', () => {
  function delayMs(second: (stack: Stack, vpc: ec2.IVpc) => elbv2.ITargetGroup | null): string | undefined {
    const { stack, vpc } = newStack();
    const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: API });
    const targets = second(stack, vpc);
    const other = Workload.container({ name: 'other', image: 'other:1', port: 81 });
    if (targets !== null) cluster.addWorkload(other, LoadBalancing.targetGroup(targets));
    const templates = JSON.stringify(Template.fromStack(stack).findResources('AWS::EC2::LaunchTemplate'));
    return /SYNKTI_DEREGISTRATION_DELAY_MS=(\d+)/.exec(templates)?.[1];
  }

  it('is the longest of all target groups, and absent if one is imported', () => {
    const deregistrationDelay = Duration.seconds(118);
    const targetGroupArn = 'arn:aws:elasticloadbalancing:eu-west-1:1:targetgroup/a/b';
    expect(delayMs(() => null)).toBe('115000');
    expect(
      delayMs((stack, vpc) => new elbv2.ApplicationTargetGroup(stack, 'T', { vpc, port: 80, deregistrationDelay })),
    ).toBe('118000');
    expect(
      delayMs((stack) => elbv2.ApplicationTargetGroup.fromTargetGroupAttributes(stack, 'T', { targetGroupArn })),
    ).toBeUndefined();
  });
});
