/** The CDK stacks of `synkti verify-aws --end-to-end`, apart from those of `synkti up`. */
import {
  App,
  CfnOutput,
  DefaultStackSynthesizer,
  Duration,
  aws_ec2 as ec2,
  aws_events as events,
  aws_iam as iam,
  aws_lambda as lambda,
  aws_logs as logs,
  PermissionsBoundary,
  RemovalPolicy,
  Stack,
  aws_events_targets as targets,
} from 'aws-cdk-lib';
import { LoadBalancing, SynktiCluster, Workload } from 'synkti';

interface StackInput {
  readonly stack: string;
  readonly env: { readonly account: string; readonly region: string };
  readonly qualifier: string;
  /** This is the ARN of the bootstrap's permissions boundary, or null. */
  readonly boundary: string | null;
}

const newStack = ({ stack, env, qualifier, boundary }: StackInput, app: App): Stack =>
  new Stack(app, stack, {
    env,
    // The command recognizes its stacks by these words.
    description: 'Temporary. To delete it: synkti verify-aws --end-to-end --clean-up',
    synthesizer: new DefaultStackSynthesizer({ qualifier }),
    permissionsBoundary: boundary === null ? undefined : PermissionsBoundary.fromArn(boundary),
  });

const newLogGroup = (stack: Stack): logs.LogGroup =>
  new logs.LogGroup(stack, 'Log', { retention: logs.RetentionDays.ONE_DAY, removalPolicy: RemovalPolicy.DESTROY });

function addOutputs(stack: Stack, outputs: Readonly<Record<string, string | undefined>>): void {
  for (const [id, value = ''] of Object.entries(outputs)) new CfnOutput(stack, `Output${id}`, { key: id, value });
}

interface WebInput extends StackInput {
  readonly cluster: string;
  readonly nodes: number;
  readonly zones: string[];
  /** If this is null, the cluster has the default types. */
  readonly types: readonly string[] | null;
  readonly hasBalancer: boolean;
  /** The version `bad` exits at once. */
  readonly version: string;
}

/** The README's service. Public subnets need no NAT gateway, and both the nodes and the load balancer admit only the VPC. */
export function webStack(input: WebInput, app = new App()): Stack {
  const stack = newStack(input, app);
  const subnets = { subnetType: ec2.SubnetType.PUBLIC };
  const subnetConfiguration = [{ name: 'Public', cidrMask: 20, ...subnets }];
  const workloadLogGroup = newLogGroup(stack);
  const isBad = input.version === 'bad';
  const cluster = new SynktiCluster(stack, 'Web', {
    clusterName: input.cluster,
    vpc: new ec2.Vpc(stack, 'Vpc', { availabilityZones: input.zones, subnetConfiguration }),
    subnets,
    capacity: { desired: input.nodes, instanceTypes: input.types?.map((type) => new ec2.InstanceType(type)) },
    workload: Workload.container({
      image: 'public.ecr.aws/nginx/nginx:1.29',
      port: 80,
      healthCheck: { path: '/' },
      args: isBad ? ['sh', '-c', 'echo This version is broken on purpose.; exit 1'] : undefined,
      // A rehearsal without Docker runs a stub instead of the container, which exits for this value.
      environment: { VERSION: input.version, ...(isBad && { STARTUP_MS: 'never' }) },
    }),
    // Its bad version fails in the trial, and the test is paid by the minute.
    deployment: { bakeTime: Duration.minutes(0), maxSurgePercent: 0 },
    loadBalancing: input.hasBalancer ? undefined : LoadBalancing.none(),
    workloadLogGroup,
    monitoring: { dashboard: true, alarms: true },
  });
  addOutputs(stack, {
    Address: cluster.loadBalancer?.loadBalancerDnsName ?? 'none',
    WorkloadLog: workloadLogGroup.logGroupName,
  });
  return stack;
}

interface TimerInput extends StackInput {
  readonly run: string;
  /** The names of the run's stacks and buckets start with this. */
  readonly prefix: string;
  readonly clusters: string[];
  readonly deadline: string;
  readonly codeFolder: string;
}

/** The timer, and the role with which FIS interrupts nodes. Both can change only the resources of this run. */
export function timerStack(input: TimerInput, app = new App()): Stack {
  const stack = newStack(input, app);
  const { run, prefix, clusters, deadline } = input;
  const [aws, place] = [`arn:${stack.partition}`, `${stack.region}:${stack.account}`];
  const ownNodes = { StringEquals: { 'aws:ResourceTag/synkti:cluster': clusters } };
  const allow = (actions: string, resources: string[], conditions?: iam.Conditions): iam.PolicyStatement =>
    new iam.PolicyStatement({ actions: actions.split(' '), resources, conditions });
  const newRole = (id: string, assumedBy: iam.IPrincipal, statements: iam.PolicyStatement[]): iam.Role =>
    new iam.Role(stack, id, { assumedBy, inlinePolicies: { Own: new iam.PolicyDocument({ statements }) } });

  const logGroup = newLogGroup(stack);
  const role = newRole('Role', new iam.ServicePrincipal('lambda.amazonaws.com'), [
    allow('logs:CreateLogStream logs:PutLogEvents', [logGroup.logGroupArn]),
    allow('ec2:DescribeInstances ec2:DescribeLaunchTemplates ec2:DescribeVolumes s3:ListAllMyBuckets', ['*']),
    allow('ec2:TerminateInstances ec2:DeleteLaunchTemplate ec2:DeleteVolume', ['*'], ownNodes),
    allow('s3:ListBucketVersions s3:DeleteObject s3:DeleteObjectVersion s3:DeleteBucket', [`${aws}:s3:::${prefix}*`]),
    allow(
      'ssm:GetParametersByPath ssm:DeleteParameter',
      clusters.map((name) => `${aws}:ssm:${place}:parameter/synkti/${name}*`),
    ),
    allow('cloudformation:DescribeStacks cloudformation:ListStackResources cloudformation:DeleteStack', [
      `${aws}:cloudformation:${place}:stack/${prefix}*`,
    ]),
  ]);
  const timer = new lambda.Function(stack, 'Timer', {
    code: lambda.Code.fromAsset(input.codeFolder),
    handler: 'index.handler',
    runtime: lambda.Runtime.NODEJS_26_X,
    memorySize: 512,
    timeout: Duration.minutes(2),
    environment: { RUN: run, DEADLINE: deadline },
    role,
    logGroup,
  });
  const target = new targets.LambdaFunction(timer);
  new events.Rule(stack, 'Schedule', { schedule: events.Schedule.rate(Duration.minutes(1)), targets: [target] });
  new events.Rule(stack, 'Events', {
    eventPattern: { source: ['synkti'], detail: { cluster: clusters } },
    targets: [target],
  });

  const fis = newRole('Fis', new iam.ServicePrincipal('fis.amazonaws.com'), [
    allow('ec2:DescribeInstances', ['*']),
    allow('ec2:SendSpotInstanceInterruptions', [`${aws}:ec2:${place}:instance/*`], ownNodes),
  ]);
  addOutputs(stack, { LogGroup: logGroup.logGroupName, FisRole: fis.roleArn, Deadline: deadline });
  return stack;
}
