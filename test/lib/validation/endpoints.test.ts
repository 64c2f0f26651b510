import { aws_ec2 as ec2, aws_ecr as ecr, aws_iam as iam, aws_logs as logs, Stack, aws_sqs as sqs } from 'aws-cdk-lib';
import { expect, it } from 'vitest';
import { Scaling, SynktiCluster, type SynktiClusterProps, Workload } from '../../../lib/index.ts';
import { allow } from '../../../lib/policy.ts';
import { messages, newApp, newStack, WEB } from '../synth.ts';

const IMAGE = '111122223333.dkr.ecr.eu-west-1.amazonaws.com/shop:1';
const subnets = { subnetType: ec2.SubnetType.PRIVATE_ISOLATED };

function isolated(props: (stack: Stack, vpc: ec2.Vpc) => Omit<SynktiClusterProps, 'vpc'>): readonly string[] {
  const stack = new Stack(newApp(), 'Test', { env: { region: 'eu-west-1' } });
  const vpc = new ec2.Vpc(stack, 'Vpc', { subnetConfiguration: [{ name: 'Nodes', ...subnets }] });
  new SynktiCluster(stack, 'Web', { vpc, subnets, ...props(stack, vpc) });
  return messages(stack);
}

const missing = (found: readonly string[]): string | undefined => /they call: (.*?)\. Create/.exec(found.join())?.[1];

it('names the endpoints that every node needs', () => {
  const found = isolated(() => ({ workload: Workload.process({ command: ['worker'] }) }));
  expect(missing(found)).toBe('s3 (a gateway endpoint), ec2, ssm, ssmmessages, secretsmanager, lambda');
});

it('adds those of the workloads, and leaves out those that the app has', () => {
  const found = isolated((stack, vpc) => {
    vpc.addGatewayEndpoint('S3', { service: ec2.GatewayVpcEndpointAwsService.S3 });
    vpc.addInterfaceEndpoint('Ssm', { service: ec2.InterfaceVpcEndpointAwsService.SSM });
    vpc.addInterfaceEndpoint('Ecr', { service: ec2.InterfaceVpcEndpointAwsService.ECR_DOCKER });
    const role = new iam.Role(stack, 'Role', { assumedBy: new iam.ServicePrincipal('ecs-tasks.amazonaws.com') });
    return {
      workload: Workload.container({ image: IMAGE, port: 80, role }),
      workloadLogGroup: new logs.LogGroup(stack, 'Logs'),
    };
  });
  expect(missing(found)).toBe('ec2, ssmmessages, secretsmanager, lambda, elasticloadbalancing, ecr.api, sts, logs');
});

it.each(['eu-west-1', 'us-east-1'])('says if a log group in %s is in another Region', (region) => {
  const { stack, vpc } = newStack();
  const arn = `arn:aws:logs:${region}:111122223333:log-group:output`;
  new SynktiCluster(stack, 'Web', {
    vpc,
    workload: WEB,
    workloadLogGroup: logs.LogGroup.fromLogGroupArn(stack, 'Logs', arn),
  });
  expect(messages(stack).join().includes('Use a log group in eu-west-1')).toBe(region !== stack.region);
});

it.each(['eu-west-1', 'us-east-1'])('asks for an endpoint only if it leads to the queue in %s', (region) => {
  const arn = `arn:aws:sqs:${region}:111122223333:jobs`;
  const found = isolated((stack) => ({
    workload: Workload.process({ command: ['worker'] }),
    capacity: { min: 0, max: 2 },
    scaling: Scaling.sqs(sqs.Queue.fromQueueArn(stack, 'Jobs', arn), { messagesPerNode: 1 }),
  }));
  const isOwn = region === 'eu-west-1';
  expect([missing(found)?.includes('sqs'), found.join().includes(`other Regions: ${arn}`)]).toEqual([isOwn, !isOwn]);
});

it('says that a pull through cache needs the internet', () => {
  const found = isolated((stack) => {
    new ecr.CfnPullThroughCacheRule(stack, 'Cache', { ecrRepositoryPrefix: 'hub', upstreamRegistryUrl: 'quay.io' });
    return { workload: Workload.container({ image: IMAGE.replace('shop', 'hub/shop') }) };
  });
  expect(found.join()).toContain('needs access to the internet: hub/shop.');
});

it('names images that no endpoint serves', () => {
  const workload = Workload.container({ image: IMAGE, sidecars: [{ name: 'proxy', image: 'nginx:1.29' }] });
  expect(isolated(() => ({ workload })).join()).toContain('not in a private ECR repository: nginx:1.29.');
});

it('asks for no endpoints if the nodes have a proxy', () => {
  const machine = { proxy: { url: 'http://proxy.example.com:3128' } };
  expect(isolated(() => ({ workload: Workload.container({ image: 'nginx:1.29' }), machine }))).toEqual([]);
});

it('says that a relay cannot publish its metrics, without a longer warning', () => {
  const access = [allow(null, ['cloudwatch:PutMetricData'], ['*'])];
  const found = isolated(() => ({ workload: Workload.process({ command: ['relay'] })._withAccess(access) }));
  expect(missing(found)).not.toContain('monitoring');
  expect(found).toContainEqual(expect.stringMatching(/^info: .*no VPC endpoint for monitoring/));
});
