import { parseSpec } from '@synkti/core/spec/parse';
import type { Spec } from '@synkti/core/spec/spec';
import {
  Aws,
  Duration,
  aws_ec2 as ec2,
  aws_ecs as ecs,
  aws_logs as logs,
  Size,
  aws_secretsmanager as secretsmanager,
} from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import {
  FileSource,
  RebalancePolicy,
  Scaling,
  SynktiCluster,
  type SynktiClusterProps,
  Workload,
} from '../../lib/index.ts';
import { templateDigest } from '../../lib/node/launch-template.ts';
import { deployed } from './resolve.ts';
import { complaints, newApp, newStack, synth, WEB } from './synth.ts';

/** Returns the deployed value of the parameter. */
function specText(props?: Partial<SynktiClusterProps>): string {
  const { Resources } = synth(props).template.toJSON();
  const parameter = Object.values<{ Type: string; Properties: { Name: string; Value: unknown } }>(Resources).find(
    ({ Type, Properties }) => Type === 'AWS::SSM::Parameter' && Properties.Name === '/synkti/web/spec',
  );
  return deployed(parameter?.Properties.Value, Resources);
}

/** Returns the spec as an agent reads it. */
function specOf(props?: Partial<SynktiClusterProps>): Spec {
  const parsed = parseSpec(specText(props));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

describe('spec in the template', () => {
  it('is valid for agents, and gets their defaults', () => {
    const spec = specOf();
    expect(spec).toMatchObject({
      cluster: 'web',
      clusterUid: '0a1b2c3d',
      desired: 3,
      launch: { templateId: 'lt-0123456789abcdef0', templateVersion: 7, onDemandAfter: 3, onDemandBase: 0 },
      policy: { rebalance: 'standby', drainMs: 120_000, keepServingMs: 25_000, bootTimeoutMs: 600_000 },
      gossip: { preset: 'lan', port: 7946 },
      bucket: 'test-bucket',
    });
    expect(spec.launch.pools).toHaveLength(36);
    expect(spec.workloads).toHaveLength(1);
    expect(spec.workloads[0]).toMatchObject({
      kind: 'container',
      name: 'main',
      port: 8080,
      health: { path: '/health', intervalMs: 5_000, timeoutMs: 2_000, healthyAfter: 2, unhealthyAfter: 3 },
      stopTimeoutMs: 30_000,
    });
    expect(spec.workloads[0]?.targetGroupArns).toHaveLength(1);
  });

  it('contains the log group for the output of the workloads', () => {
    const workloadLogGroup = logs.LogGroup.fromLogGroupName(newStack().stack, 'Output', '/shop/output');
    expect(specOf({ workloadLogGroup }).logGroup).toBe('/shop/output');
  });

  it('contains the limits and targets of a cluster that scales', () => {
    const schedule = [{ min: 8, start: '07:45', end: '18:00', days: ['MON', 'FRI'] }];
    const spec = specOf({
      capacity: { min: 2, max: 20, overprovision: 3, schedule },
      scaling: Scaling.concurrency(8, { scaleInCooldown: Duration.minutes(10) }),
    });
    expect(spec.desired).toBe(2);
    expect(spec.scaling).toEqual({
      min: 2,
      max: 20,
      targets: [{ metric: 'concurrency', perNode: 8 }],
      scaleOutCooldownMs: 5_000,
      scaleInCooldownMs: 600_000,
      overprovision: 3,
      schedule: [{ min: 8, fromMinute: 465, toMinute: 1_080, days: [1, 5] }],
    });
  });

  it('starts a cluster without nodes when S3 reports new tasks', () => {
    const capacity = { min: 0, max: 5 };
    const scaling = Scaling.queue({ tasksPerNode: 4 });
    const { template } = synth({ capacity, scaling, workload: Workload.tasks() });
    template.hasResourceProperties('AWS::S3::Bucket', {
      NotificationConfiguration: { EventBridgeConfiguration: { EventBridgeEnabled: true } },
    });
    template.hasResourceProperties('AWS::Events::Rule', {
      EventPattern: Match.objectLike({ source: ['aws.s3'], 'detail-type': ['Object Created'] }),
    });
    synth({ capacity: { min: 1, max: 5 }, scaling, workload: Workload.tasks() }).template.hasResourceProperties(
      'AWS::S3::Bucket',
      { NotificationConfiguration: Match.absent() },
    );
  });

  it('has the same template digest with and without the paths that the command of the CDK adds', () => {
    const [withPaths, without] = [true, false].map((paths) => {
      const { stack, vpc } = newStack(newApp({ context: { 'aws:cdk:enable-path-metadata': paths } }));
      const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: WEB });
      return templateDigest(cluster.launchTemplate, cluster.securityGroup).slice(0, 12);
    });
    expect(withPaths).toBe(without);
  });

  it('has a new template digest if the launch template changed', () => {
    const digest = (props?: Partial<SynktiClusterProps>) => specOf(props).launch.templateDigest;
    expect(digest()).toMatch(/^[0-9a-f]{12}-sg-0123456789abcdef0-ami-\w+$/);
    expect(digest({ capacity: { desired: 9 } })).toBe(digest());
    expect(digest({ machine: { rootVolumeSize: Size.gibibytes(33) } })).not.toBe(digest());
    const image = (id: string) => ({ machine: { image: ec2.MachineImage.genericLinux({ 'eu-west-1': id }) } });
    expect(digest(image('ami-1'))).not.toBe(digest(image('ami-2')));
    // The value is the name of a parameter, which each deployment reads again.
    const { template } = synth();
    expect(JSON.stringify(template.findResources('AWS::EC2::LaunchTemplate'))).toMatch(
      /"ImageId":\{"Ref":"SsmParameter/,
    );
  });

  it('has the ARNs of secrets, which only the nodes can read', () => {
    const { stack, vpc } = newStack();
    const database = new secretsmanager.Secret(stack, 'Database');
    const secrets = {
      URL: ecs.Secret.fromSecretsManager(database, 'url'),
      ALL: ecs.Secret.fromSecretsManager(database),
    };
    const workload = Workload.process({ command: ['run'], secrets });
    const cluster = new SynktiCluster(stack, 'Web', { vpc, workload, clusterName: 'web' });
    cluster.addWorkload(Workload.tasks({ secrets: { TOKEN: ecs.Secret.fromSecretsManager(database) } }));
    const template = Template.fromStack(stack);
    const { Resources } = template.toJSON();
    const id = stack.getLogicalId(database.node.defaultChild as secretsmanager.CfnSecret);
    const parameter = Object.values<{ Type: string; Properties: { Name: string; Value: unknown } }>(Resources).find(
      ({ Properties }) => Properties?.Name === '/synkti/web/spec',
    );
    expect(JSON.stringify(parameter?.Properties.Value)).toContain(
      String.raw`\"secrets\":{\"URL\":\"",{"Ref":"${id}"},":url::\",\"ALL\":\"",{"Ref":"${id}"},"\"}`,
    );
    const reads = Object.values<{ Type: string; Properties: { PolicyDocument?: object; Roles?: object } }>(Resources)
      .filter(({ Type, Properties }) => Type === 'AWS::IAM::Policy' && JSON.stringify(Properties).includes(`"${id}"`))
      .map(({ Properties }) => JSON.stringify(Properties.Roles));
    expect(reads).toEqual([expect.stringContaining('NodeRole')]);
  });

  it('has no double braces, which SSM rejects, and keeps those of the app', () => {
    const environment = { TEMPLATE: 'a {{name}} and {{{raw}}}', REFERENCE: `{{${Aws.REGION}}}` };
    const workload = Workload.process({ command: ['run', '--format={{.ID}}'], environment });
    expect(specText({ workload })).not.toContain('{{');
    expect(specOf({ workload }).workloads[0]).toMatchObject({
      command: ['run', '--format={{.ID}}'],
      environment: { TEMPLATE: 'a {{name}} and {{{raw}}}', REFERENCE: '{{eu-west-1}}' },
    });
  });

  it('contains the values of the props', () => {
    const spec = specOf({
      capacity: {
        desired: 9,
        onDemandBase: 2,
        onDemandFallback: false,
        instanceTypes: [new ec2.InstanceType('m7g.large'), new ec2.InstanceType('c7g.large')],
      },
      failover: {
        rebalance: RebalancePolicy.REPLACE,
        drainTime: Duration.seconds(80),
        keepServing: Duration.seconds(20),
        bootTimeout: Duration.minutes(15),
      },
      workload: Workload.process({
        name: 'api',
        command: ['node', 'server.mjs'],
        workingDirectory: '/opt/api',
        environment: { LEVEL: 'info' },
        port: 9000,
        inFlightPath: '/in-flight',
        stopTimeout: Duration.seconds(10),
      }),
    });
    expect(spec.launch).toMatchObject({ onDemandAfter: null, onDemandBase: 2 });
    expect(spec.launch.pools.map((pool) => `${pool.zone} ${pool.instanceType}`)).toEqual([
      'eu-west-1a c7g.large',
      'eu-west-1a m7g.large',
      'eu-west-1b c7g.large',
      'eu-west-1b m7g.large',
      'eu-west-1c c7g.large',
      'eu-west-1c m7g.large',
    ]);
    expect(spec.policy).toMatchObject({
      rebalance: 'replace',
      drainMs: 80_000,
      keepServingMs: 20_000,
      bootTimeoutMs: 900_000,
    });
    expect(spec.workloads[0]).toMatchObject({
      kind: 'process',
      command: ['node', 'server.mjs'],
      workingDirectory: '/opt/api',
      environment: { LEVEL: 'info' },
      inFlightPath: '/in-flight',
      stopTimeoutMs: 10_000,
    });
  });

  it('contains the number of replicas and their memory', () => {
    const spec = specOf({
      workload: Workload.container({
        image: 'model',
        replicas: 2,
        memory: Size.gibibytes(6),
        gpuMemory: Size.gibibytes(20),
      }),
    });
    expect(spec.workloads[0]).toMatchObject({ replicas: 2, memoryMiB: 6_144, gpuMemoryMiB: 20_480 });
    expect(specOf().workloads[0]).not.toHaveProperty('copies');
  });

  it('mounts files at their path in a container', () => {
    const spec = specOf({
      workload: Workload.container({
        image: 'model',
        gpus: 1,
        files: [{ source: FileSource.clusterBucket('llama'), path: '/models' }],
      }),
      capacity: { instanceTypes: [new ec2.InstanceType('g5.xlarge')] },
    });
    expect(spec.workloads[0]).toMatchObject({
      gpus: 1,
      mounts: [{ source: '/var/lib/synkti-files/main/0', target: '/models', readOnly: true }],
    });
  });

  it('keeps quotes and backslashes in a command', () => {
    const command = ['sh', '-c', 'printf "%s\\n" \'a\' "$HOME" \u00fc'];
    const [workload] = specOf({ workload: Workload.process({ command }) }).workloads;
    expect(workload).toMatchObject({ command });
  });
});

describe('the digest of the launch template', () => {
  it('ends with an AMI that only the deployment resolves', () => {
    expect(specOf().launch.templateDigest).toMatch(/^\w{12}-sg-\w+-ami-0123456789abcdef0$/);
  });

  it.each([
    ['a literal ID', ec2.MachineImage.genericLinux({ 'eu-west-1': 'ami-0123456789abcdef0' })],
    ['a name that EC2 resolves at each launch', ec2.MachineImage.resolveSsmParameterAtLaunch('/images/web')],
  ])('does not end with %s', (_, image) => {
    expect(specOf({ machine: { image } }).launch.templateDigest).toMatch(/^\w{12}-sg-\w+$/);
  });
});

it('has the maximum age of nodes only if the app sets one, which must be a minute or more', () => {
  expect(specText()).not.toContain('maxNodeAge');
  expect(specOf({ capacity: { maxNodeAge: Duration.days(14) } }).launch.maxNodeAgeMs).toBe(14 * 86_400_000);
  const { stack } = synth({ capacity: { maxNodeAge: Duration.seconds(14) } });
  expect(complaints(stack)).toEqual([expect.stringContaining('capacity.maxNodeAge is 14 seconds.')]);
});
