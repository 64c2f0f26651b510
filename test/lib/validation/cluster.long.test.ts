import { TAG } from '@synkti/core/cloud/tags';
import {
  aws_certificatemanager as acm,
  CliCredentialsStackSynthesizer,
  Duration,
  aws_ec2 as ec2,
  aws_elasticloadbalancingv2 as elbv2,
  NestedStack,
  RemovalPolicy,
  Size,
  Stack,
  Tags,
} from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { FileSource, LoadBalancing, SynktiCluster, Workload } from '../../../lib/index.ts';
import { messages, newApp, newStack, WEB } from '../synth.ts';
import { type Change, said } from './said.ts';

const types = (...names: readonly string[]): ec2.InstanceType[] => names.map((name) => new ec2.InstanceType(name));
const oneZone: Change = () => ({ subnets: { availabilityZones: ['eu-west-1a'] }, loadBalancing: LoadBalancing.none() });
const targets =
  (props: Partial<elbv2.ApplicationTargetGroupProps>): Change =>
  (stack, vpc) => ({
    loadBalancing: LoadBalancing.targetGroup(
      new elbv2.ApplicationTargetGroup(stack, 'Targets', {
        vpc,
        port: 80,
        targetType: elbv2.TargetType.INSTANCE,
        deregistrationDelay: Duration.seconds(30),
        healthCheck: { interval: Duration.seconds(5), healthyThresholdCount: 2 },
        ...props,
      }),
    ),
  });

it('reports subnets without access to the internet', () => {
  const stack = new Stack(newApp(), 'Test', { env: { region: 'eu-west-1' } });
  const subnetType = ec2.SubnetType.PRIVATE_ISOLATED;
  const vpc = new ec2.Vpc(stack, 'Vpc', { subnetConfiguration: [{ name: 'Inner', subnetType }] });
  new SynktiCluster(stack, 'Web', { vpc, subnets: { subnetType }, workload: WEB });
  expect(messages(stack).join('\n')).toMatch(/warning: .*isolated subnets.*synkti:isolatedSubnets/);
});

it('reports nothing for a valid cluster', () => {
  expect(said(() => ({}))).toEqual([]);
  expect(said(targets({}))).toEqual([]);
});

const CASES: readonly (readonly [what: string, change: Change, says: RegExp])[] = [
  ['an uppercase name', () => ({ clusterName: 'Web' }), /error: .*Invalid clusterName "Web"/],
  ['a name of 25 characters', () => ({ clusterName: 'a'.repeat(25) }), /at most 24 lowercase/],
  [
    'a lease shorter than two intervals',
    () => ({ lease: Duration.minutes(9) }),
    /error: .*lease is 9 minutes, but the reconciler runs every 5 minutes. Use 10 minutes to 30 days/,
  ],
  ['a lease of months', () => ({ lease: Duration.days(31) }), /error: .*lease is 31 days.* to 30 days/],
  [
    'a lease with a retained bucket',
    () => ({ lease: Duration.hours(1), removalPolicy: RemovalPolicy.RETAIN }),
    /warning: .*removalPolicy keeps the bucket when the lease expires/,
  ],
  ['half a node', () => ({ capacity: { desired: 2.5 } }), /desired is 2.5. Use a whole number/],
  ['a negative number of nodes', () => ({ capacity: { desired: -1 } }), /desired is -1. Use a whole number/],
  [
    'more on-demand nodes than nodes',
    () => ({ capacity: { desired: 2, onDemandBase: 3 } }),
    /error: .*onDemandBase is 3, but/,
  ],
  [
    'two architectures',
    () => ({ capacity: { instanceTypes: types('m7g.large', 'm7i.large') } }),
    /error: .*mix x86-64/,
  ],
  [
    'another architecture than that of the types',
    () => ({ capacity: { architecture: ec2.InstanceArchitecture.ARM_64, instanceTypes: types('m7i.large') } }),
    /error: .*mix x86-64/,
  ],
  ['one zone', oneZone, /warning: .*at least two zones.*synkti:zones/],
  [
    'few pools',
    () => ({ capacity: { instanceTypes: types('m7i.large') } }),
    /warning: .*has only 3 capacity pools.*synkti:pools/,
  ],
  [
    'one zone with a load balancer',
    () => ({ subnets: { availabilityZones: ['eu-west-1a'] } }),
    /error: .*requires subnets in two/,
  ],
  [
    'GPUs without GPU types',
    () => ({ workload: Workload.container({ image: 'x', gpus: 1 }) }),
    /error: .*requires GPUs, but i3en.large, .* have none/,
  ],
  [
    'more replicas than nodes',
    () => ({ capacity: { desired: 3 }, workload: Workload.container({ image: 'x', replicas: 4 }) }),
    /error: .*replicas is 4, but the cluster may have only 3 nodes/,
  ],
  [
    'no replicas',
    () => ({ workload: Workload.container({ image: 'x', replicas: 0 }) }),
    /error: .*replicas is 0. Use a whole number of at least 1/,
  ],
  [
    'a root volume smaller than the image',
    () => ({ capacity: { instanceTypes: types('g5.xlarge') }, machine: { rootVolumeSize: Size.gibibytes(50) } }),
    /error: .*75 GiB/,
  ],
  [
    'a custom image',
    () => ({ machine: { image: ec2.MachineImage.genericLinux({ 'eu-west-1': 'ami-0123456789abcdef0' }) } }),
    /warning: .*either Node.js 24 or later or dnf.*synkti:image/,
  ],
  [
    'Windows',
    () => ({ machine: { image: ec2.MachineImage.genericWindows({ 'eu-west-1': 'ami-0123456789abcdef0' }) } }),
    /error: .*Windows image. Use a Linux image/,
  ],
  [
    'a deregistration delay as long as the notice',
    targets({ deregistrationDelay: Duration.minutes(2) }),
    /error: .*deregistration delay of Test\/Targets is 120 s.*Use 115 s/,
  ],
  [
    'a target group that accepts no instances',
    targets({ targetType: elbv2.TargetType.IP }),
    /error: The target type of Test\/Targets is "ip", so no node can register/,
  ],
  [
    'the same for nodes that EC2 does not interrupt',
    (stack, vpc) => ({
      ...targets({ targetType: elbv2.TargetType.IP })(stack, vpc),
      capacity: { desired: 2, onDemandBase: 2 },
    }),
    /error: The target type of/,
  ],
  ['the default deregistration delay of AWS', targets({ deregistrationDelay: undefined }), /error: .*is 300 s/],
  [
    'a long deregistration delay of the own load balancer',
    () => ({ loadBalancing: LoadBalancing.ownBalancer({ deregistrationDelay: Duration.minutes(5) }) }),
    /error: .*is 300 s/,
  ],
  [
    'a slow health check of the load balancer',
    targets({ healthCheck: { interval: Duration.seconds(30), healthyThresholdCount: 5 } }),
    /info: .*needs 150 s to report a node as healthy.*synkti:healthCheck/,
  ],
  [
    'a slow start of the target group',
    targets({ slowStart: Duration.minutes(15) }),
    /info: .*slow start of 900 s, but Synkti does not wait for it.*synkti:slowStart/,
  ],
  [
    'a trial time that no deployment can wait for',
    () => ({ deployment: { trialTime: Duration.hours(2) } }),
    /error: deployment.trialTime is 2 hours. Use a literal duration from 10 seconds to 1 hour/,
  ],
  [
    'notifications about cleared alarms without a topic',
    () => ({ monitoring: { notifyOnOk: true } }),
    /error: monitoring.notifyOnOk needs alarms with a topic/,
  ],
  [
    'a slow health check of the agent',
    () => ({
      workload: Workload.container({ image: 'x', port: 80, healthCheck: { path: '/', interval: Duration.minutes(1) } }),
    }),
    /error: .*needs 180 s to detect a failure/,
  ],
  [
    'a Network Load Balancer',
    (stack, vpc) => ({
      loadBalancing: LoadBalancing.targetGroup(
        new elbv2.NetworkTargetGroup(stack, 'Targets', { vpc, port: 80, deregistrationDelay: Duration.seconds(30) }),
      ),
    }),
    /warning: .*Network Load Balancer.*Use an Application Load Balancer.*synkti:nlb/,
  ],
  ['a long keepServing', () => ({ failover: { keepServing: Duration.seconds(100) } }), /error: .*keepServing is 100 s/],
  [
    'an interval of one and a half minutes',
    () => ({ failover: { reconcileInterval: Duration.seconds(90) } }),
    /error: .*reconcileInterval is 1.5 minutes. Use 1 to 5/,
  ],
  [
    'an interval of one hour',
    () => ({ failover: { reconcileInterval: Duration.hours(1) } }),
    /error: .*reconcileInterval is 60 min/,
  ],
  [
    'HTTP on the internet',
    () => ({ loadBalancing: LoadBalancing.ownBalancer({ internetFacing: true }) }),
    /warning: .*HTTP without encryption.*certificate.*synkti:plainHttp/,
  ],
  [
    'more pools than a launch can use',
    () => ({
      capacity: {
        instanceTypes: types(...Array.from({ length: 101 }, (_, i) => `m${i % 51}i.${i < 51 ? '' : 'x'}large`)),
      },
    }),
    /error: .*are 303 capacity pools, but a launch can use at most 300. Use fewer/,
  ],
  [
    'a spec above the limit',
    () => ({ workload: Workload.container({ image: 'x', args: ['x'.repeat(8_000)] }) }),
    /error: .*can have at most 8192. Use shorter/,
  ],
  [
    'an invalid workload name',
    () => ({ workload: Workload.container({ name: 'a b', image: 'x' }) }),
    /letters, digits, and hyphens/,
  ],
  [
    'an invalid port',
    () => ({ workload: Workload.container({ image: 'x', port: 70_000 }) }),
    /Use a whole number from 1 to 65535/,
  ],
  [
    'a health check without a port',
    () => ({ workload: Workload.container({ image: 'x', healthCheck: { path: '/' } }) }),
    /requires a port/,
  ],
  [
    'a relative path',
    () => ({ workload: Workload.container({ image: 'x', port: 1, healthCheck: { path: 'up' } }) }),
    /Start the path with \//,
  ],
  ['an empty command', () => ({ workload: Workload.process({ command: [] }) }), /command is empty/],
  ['an image with a space', () => ({ workload: Workload.container({ image: 'nginx 1' }) }), /contains spaces/],
  [
    'an invalid variable name',
    () => ({ workload: Workload.container({ image: 'x', environment: { 'A-B': '1' } }) }),
    /A-B has an invalid name/,
  ],
  [
    'files at a relative path',
    () => ({
      workload: Workload.process({ command: ['x'], files: [{ source: FileSource.clusterBucket('a'), path: 'b' }] }),
    }),
    /Use an absolute path/,
  ],
];

describe('is reported', () => {
  it.each(CASES)('%s', (_what, change, says) => {
    expect(said(change).join('\n')).toMatch(says);
  });
});

it('throws immediately if the name is a token', () => {
  expect(() => said((stack) => ({ clusterName: `a${stack.account}` }))).toThrow(/clusterName is a token/);
});

describe('what comes after', () => {
  it('reports workloads with the same name or port', () => {
    const add = (workload: Workload) =>
      said(
        () => ({}),
        (cluster) => cluster.addWorkload(workload),
      ).join('\n');
    expect(add(Workload.container({ image: 'x' }))).toMatch(/Two workloads have the name main/);
    expect(add(Workload.container({ name: 'b', image: 'x', port: 8080 }))).toMatch(/main and b both use port 8080/);
  });

  it('reports a maximum price in the launch template', () => {
    const price = (cluster: SynktiCluster): void =>
      (cluster.launchTemplate.node.defaultChild as ec2.CfnLaunchTemplate).addPropertyOverride(
        'LaunchTemplateData.InstanceMarketOptions',
        { MarketType: 'spot', SpotOptions: { MaxPrice: '0.01' } },
      );
    expect(said(() => ({}), price).join('\n')).toMatch(/warning: .*maximum spot price.*Remove it.*synkti:maxPrice/);
  });

  it.each([
    ['cost:center', 'enabled'],
    ['Cost Center', 'disabled'],
    ['company.com/team', 'disabled'],
    ['équipe', 'disabled'],
  ])('accepts the tag %s, and sets the tags in the instance metadata to %s', (key, tags) => {
    const app = newApp();
    const { stack, vpc } = newStack(app);
    new SynktiCluster(stack, 'Web', { vpc, workload: WEB });
    Tags.of(app).add(key, '42');
    expect(messages(stack)).toEqual([]);
    Template.fromStack(stack).hasResourceProperties('AWS::EC2::LaunchTemplate', {
      LaunchTemplateData: {
        MetadataOptions: { HttpTokens: 'required', InstanceMetadataTags: tags },
        TagSpecifications: Match.arrayWith([
          { ResourceType: 'instance', Tags: Match.arrayWith([{ Key: key, Value: '42' }]) },
        ]),
      },
    });
  });

  it.each([
    [{ rootVolumeSize: Size.gibibytes(20), rootVolumeIops: 10_000 }, null],
    [{ rootVolumeSize: Size.gibibytes(20), rootVolumeIops: 10_001 }, /A volume of 20 GiB can have at most 10000 op/],
    [{ rootVolumeIops: 3_000, rootVolumeThroughput: Size.mebibytes(1_000) }, /needs 4000 operations per second/],
  ])('checks the performance of the root volume with %j', (machine, problem) => {
    const messages = said(() => ({ machine })).join('\n');
    if (problem === null) expect(messages).toBe('');
    else expect(messages).toMatch(problem);
  });

  it('reports a boot script that is too long for EC2', () => {
    const withFiles = (count: number): string => {
      const files = Array.from({ length: count }, (_, i) => ({
        source: FileSource.asset(import.meta.filename),
        path: `/opt/models/number-${i}`,
      }));
      const { image, port } = { image: 'nginx:1.29', port: 80 };
      return said(() => ({ workload: Workload.container({ image, port, healthCheck: { path: '/' }, files }) })).join();
    };
    expect(withFiles(5)).toBe('');
    expect(withFiles(90)).toMatch(/error: The boot script of the nodes has about \d+ bytes, but EC2 allows 16384/);
  });

  it('reports more tags than EC2 allows beside those of Synkti', () => {
    const withTags = (count: number): string =>
      said(
        () => ({}),
        (_, app) => {
          for (let i = 0; i < count; i++) Tags.of(app).add(`tag-${i}`, 'x');
        },
      ).join('\n');
    // The node's name, and Synkti's tags. Earlier releases allowed 34, so these get only advice.
    expect(withTags(50 - 1 - Object.keys(TAG).length)).toBe('');
    expect(withTags(34)).toMatch(/^info: The app adds 34 tags.*Use at most 30 tags/);
    expect(withTags(35)).toMatch(/error: The app adds 35 tags to each node.*Use at most 34 tags/);
  });

  it('reports that it splits a listener rule with more than five values', () => {
    const rule =
      (...hosts: string[]): Change =>
      (stack, vpc) => {
        const listener = new elbv2.ApplicationLoadBalancer(stack, 'Shared', { vpc }).addListener('Listener', {
          port: 80,
          defaultAction: elbv2.ListenerAction.fixedResponse(404),
        });
        const conditions = [
          elbv2.ListenerCondition.hostHeaders(hosts),
          elbv2.ListenerCondition.pathPatterns(['/api', '/api/*']),
          elbv2.ListenerCondition.queryStrings([{ key: 'version', value: '2' }]),
        ];
        return { loadBalancing: LoadBalancing.listener(listener, { priority: 1, conditions }) };
      };
    expect(said(rule('a.example.com', 'b.example.com'))).toEqual([]);
    expect(said(rule('a.example.com', 'b.example.com', 'c.example.com')).join()).toMatch(
      /^info: .*workload main gets another rule with the priority 2/,
    );
  });

  it('reports nothing about HTTPS', () => {
    const https: Change = (stack) => ({
      loadBalancing: LoadBalancing.ownBalancer({
        internetFacing: true,
        certificates: [
          acm.Certificate.fromCertificateArn(stack, 'Certificate', 'arn:aws:acm:eu-west-1:1:certificate/a'),
        ],
      }),
    });
    expect(said(https)).toEqual([]);
  });
});

describe('a lease', () => {
  it.each([
    [Duration.minutes(10), {}],
    [Duration.minutes(2), { failover: { reconcileInterval: Duration.minutes(1) } }],
    [Duration.days(30), {}],
  ])('of %s is valid', (lease, more) => {
    expect(said(() => ({ lease, ...more }))).toEqual([]);
  });

  it('has a warning without a service role', () => {
    const stack = new Stack(newApp(), 'Test', { synthesizer: new CliCredentialsStackSynthesizer() });
    const vpc = new ec2.Vpc(stack, 'Vpc', { availabilityZones: ['eu-west-1a', 'eu-west-1b'] });
    new SynktiCluster(stack, 'Web', { vpc, workload: WEB, clusterName: 'web', lease: Duration.hours(1) });
    expect(messages(stack).join()).toMatch(/warning: .*has no service role.*synkti:leaseRole/);
  });

  it('requires a separate stack', () => {
    const { stack, vpc } = newStack();
    const nested = new NestedStack(stack, 'Nested');
    new SynktiCluster(nested, 'Web', { vpc, workload: WEB, clusterName: 'web', lease: Duration.hours(1) });
    expect(messages(stack).join()).toMatch(/error: .*nested in another/);
  });
});
