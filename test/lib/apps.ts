/** Varied apps around a cluster. In most of them, other resources refer to the cluster and the cluster refers to them. */
import { join } from 'node:path';
import {
  type App,
  Aws,
  aws_certificatemanager as acm,
  CfnCondition,
  CfnMapping,
  CfnParameter,
  aws_cloudfront as cloudfront,
  Duration,
  aws_dynamodb as dynamodb,
  aws_ec2 as ec2,
  aws_ecr as ecr,
  aws_ecs as ecs,
  aws_elasticloadbalancingv2 as elbv2,
  aws_events as events,
  Fn,
  aws_iam as iam,
  aws_kms as kms,
  aws_lambda as lambda,
  NestedStack,
  aws_cloudfront_origins as origins,
  RemovalPolicy,
  aws_rds as rds,
  aws_route53 as route53,
  aws_route53_targets as routeTargets,
  Size,
  Stack,
  aws_s3 as s3,
  aws_secretsmanager as secretsmanager,
  aws_sns as sns,
  aws_sqs as sqs,
  aws_events_targets as targets,
} from 'aws-cdk-lib';
import { FileSource, LoadBalancing, SynktiCluster, Workload } from '../../lib/index.ts';

const GPU_TYPES = ['g5.xlarge', 'g5.2xlarge', 'g6.xlarge', 'g6.2xlarge'].map((name) => new ec2.InstanceType(name));

const WEB = Workload.container({ image: 'public.ecr.aws/nginx/nginx:1.29', port: 80 });

function newStack(app: App, id: string): { readonly stack: Stack; readonly vpc: ec2.Vpc } {
  const stack = new Stack(app, id, { env: { region: 'eu-west-1' } });
  return { stack, vpc: new ec2.Vpc(stack, 'Vpc', { availabilityZones: ['eu-west-1a', 'eu-west-1b', 'eu-west-1c'] }) };
}

/** The load balancer that a cluster with a port creates. */
function balancerOf(cluster: SynktiCluster): elbv2.ApplicationLoadBalancer {
  if (cluster.loadBalancer === undefined) throw new Error(`${cluster.node.path} has no load balancer.`);
  return cluster.loadBalancer;
}

export const APPS: Readonly<Record<string, (app: App) => unknown>> = {
  'CloudFront in front of the cluster, and nodes that invalidate its cache': (app) => {
    const { stack, vpc } = newStack(app, 'Cdn');
    const cluster = new SynktiCluster(stack, 'Web', {
      vpc,
      workload: WEB,
      loadBalancing: LoadBalancing.ownBalancer({ internetFacing: true }),
    });
    const origin = new origins.LoadBalancerV2Origin(balancerOf(cluster), {
      protocolPolicy: cloudfront.OriginProtocolPolicy.HTTP_ONLY,
    });
    new cloudfront.Distribution(stack, 'Distribution', { defaultBehavior: { origin } }).grantCreateInvalidation(
      cluster,
    );
  },

  'a function that knows the load balancer’s URL, and nodes that invoke it': (app) => {
    const { stack, vpc } = newStack(app, 'Caller');
    const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: WEB });
    const caller = new lambda.Function(stack, 'Function', {
      code: lambda.Code.fromInline('exports.handler = async () => {};'),
      handler: 'index.handler',
      runtime: lambda.Runtime.NODEJS_24_X,
      environment: { URL: `http://${balancerOf(cluster).loadBalancerDnsName}` },
    });
    caller.grantInvoke(cluster);
  },

  'a table, a queue and a database that only the nodes use': (app) => {
    const { stack, vpc } = newStack(app, 'Data');
    const table = new dynamodb.Table(stack, 'Table', {
      partitionKey: { name: 'id', type: dynamodb.AttributeType.STRING },
    });
    const queue = new sqs.Queue(stack, 'Queue', { enforceSSL: true });
    const database = new rds.DatabaseInstance(stack, 'Database', {
      vpc,
      engine: rds.DatabaseInstanceEngine.postgres({ version: rds.PostgresEngineVersion.VER_17 }),
    });
    const environment = { TABLE: table.tableName, QUEUE: queue.queueUrl, HOST: database.dbInstanceEndpointAddress };
    const cluster = new SynktiCluster(stack, 'Web', {
      vpc,
      workload: Workload.container({ image: 'nginx', port: 80, environment }),
    });
    table.grantReadWriteData(cluster);
    queue.grantSendMessages(cluster);
    database.secret?.grantRead(cluster);
    database.connections.allowDefaultPortFrom(cluster);
  },

  'HTTPS with a domain, monitoring, and instance requirements': (app) => {
    const { stack, vpc } = newStack(app, 'Secure');
    const zone = route53.HostedZone.fromHostedZoneAttributes(stack, 'Zone', {
      hostedZoneId: 'Z0123456789ABCDEFGHIJ',
      zoneName: 'example.com',
    });
    const certificate = new acm.Certificate(stack, 'Certificate', {
      domainName: 'www.example.com',
      validation: acm.CertificateValidation.fromDns(zone),
    });
    const alarmTopic = new sns.Topic(stack, 'Alarms');
    const cluster = new SynktiCluster(stack, 'Web', {
      vpc,
      capacity: { requirements: { vCpuMin: 2, memoryMin: Size.gibibytes(8) } },
      workload: WEB,
      loadBalancing: LoadBalancing.ownBalancer({ internetFacing: true, certificates: [certificate] }),
      monitoring: { alarmTopic, dashboard: true },
    });
    new route53.ARecord(stack, 'Name', {
      zone,
      recordName: 'www',
      target: route53.RecordTarget.fromAlias(new routeTargets.LoadBalancerTarget(balancerOf(cluster))),
    });
  },

  'two clusters, one of which calls the other': (app) => {
    const { stack, vpc } = newStack(app, 'Pair');
    const back = new SynktiCluster(stack, 'Back', { vpc, workload: WEB });
    const front = new SynktiCluster(stack, 'Front', {
      vpc,
      workload: Workload.container({
        image: 'nginx',
        port: 80,
        environment: { BACKEND: balancerOf(back).loadBalancerDnsName },
      }),
    });
    balancerOf(back).connections.allowFrom(front, ec2.Port.tcp(80));
  },

  'GPU tasks with encrypted data and volumes, a private image, and a lease': (app) => {
    const { stack, vpc } = newStack(app, 'Batch');
    const data = new s3.Bucket(stack, 'Data', { encryptionKey: new kms.Key(stack, 'DataKey'), enforceSSL: true });
    const repository = new ecr.Repository(stack, 'Repository');
    const cluster = new SynktiCluster(stack, 'Batch', {
      vpc,
      capacity: { instanceTypes: GPU_TYPES },
      machine: { volumeKey: new kms.Key(stack, 'VolumeKey') },
      workload: Workload.tasks({
        gpuMemory: Size.gibibytes(20),
        dataBuckets: [data],
        images: [{ image: repository.repositoryUriForTag('1'), repository }],
      }),
      lease: Duration.hours(2),
    });
    const submitter = new lambda.Function(stack, 'Submitter', {
      code: lambda.Code.fromInline('exports.handler = async () => {};'),
      handler: 'index.handler',
      runtime: lambda.Runtime.NODEJS_24_X,
      environment: { BUCKET: cluster.bucket.bucketName },
    });
    cluster.grantSubmit(submitter);
    new events.Rule(stack, 'Nightly', {
      schedule: events.Schedule.rate(Duration.days(1)),
      targets: [new targets.LambdaFunction(submitter)],
    });
  },

  'a program behind a shared listener, with files from the same stack': (app) => {
    const { stack, vpc } = newStack(app, 'Shared');
    const shared = new elbv2.ApplicationLoadBalancer(stack, 'Shared', { vpc });
    const listener = shared.addListener('Listener', {
      port: 80,
      open: false,
      defaultAction: elbv2.ListenerAction.fixedResponse(404),
    });
    const programs = new s3.Bucket(stack, 'Programs', { enforceSSL: true });
    const cluster = new SynktiCluster(stack, 'Api', {
      vpc,
      capacity: { architecture: ec2.InstanceArchitecture.ARM_64, onDemandBase: 1 },
      workload: Workload.process({
        command: ['/opt/api/server'],
        port: 8080,
        needsInstanceMetadata: true,
        environment: { PUBLIC_URL: `http://${shared.loadBalancerDnsName}` },
        files: [
          { source: FileSource.bucket(programs, 'api'), path: '/opt/api' },
          { source: FileSource.asset(join(import.meta.dirname, 'bundles')), path: '/opt/more' },
        ],
      }),
      loadBalancing: LoadBalancing.listener(listener, {
        priority: 1,
        conditions: [elbv2.ListenerCondition.pathPatterns(['/api/*'])],
      }),
      removalPolicy: RemovalPolicy.RETAIN,
    });
    programs.grantReadWrite(cluster);
  },

  'a cluster in a nested stack, with a Network Load Balancer of the parent': (app) => {
    const { stack, vpc } = newStack(app, 'Parent');
    const balancer = new elbv2.NetworkLoadBalancer(stack, 'Balancer', { vpc });
    const group = new elbv2.NetworkTargetGroup(stack, 'Targets', {
      deregistrationDelay: Duration.seconds(30),
      vpc,
      port: 8080,
      targetType: elbv2.TargetType.INSTANCE,
    });
    balancer.addListener('Listener', { port: 80, defaultTargetGroups: [group] });
    new SynktiCluster(new NestedStack(stack, 'Nested'), 'Web', {
      vpc,
      workload: WEB,
      loadBalancing: LoadBalancing.targetGroup(group),
    });
  },

  'a VPC, a cluster, and its readers in three stacks': (app) => {
    const { vpc } = newStack(app, 'Network');
    const stack = new Stack(app, 'Cluster', { env: { region: 'eu-west-1' } });
    const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: WEB });
    const readers = new Stack(app, 'Readers', { env: { region: 'eu-west-1' } });
    const role = new iam.Role(readers, 'Role', { assumedBy: new iam.AccountRootPrincipal() });
    cluster.bucket.grantRead(role);
    new ec2.SecurityGroup(readers, 'Clients', { vpc }).connections.allowTo(balancerOf(cluster), ec2.Port.tcp(80));
  },

  'a condition, a parameter, a mapping, and the name servers of a zone': (app) => {
    const { stack, vpc } = newStack(app, 'Functions');
    const stage = new CfnParameter(stack, 'Stage', { default: 'prod', allowedValues: ['prod', 'test'] });
    const isProd = new CfnCondition(stack, 'IsProd', { expression: Fn.conditionEquals(stage, 'prod') });
    const archive = new s3.CfnBucket(stack, 'Archive');
    archive.cfnOptions.condition = isProd;
    const hosts = new CfnMapping(stack, 'Hosts', { mapping: { 'eu-west-1': { api: 'api.example.com' } } });
    const zone = new route53.PublicHostedZone(stack, 'Zone', { zoneName: 'example.com' });
    const environment = {
      HOSTS: hosts.findInMap(Aws.REGION, 'api'),
      ARCHIVE: Fn.conditionIf('IsProd', archive.ref, 'none').toString(),
      SERVERS: Fn.join(',', zone.hostedZoneNameServers ?? []),
    };
    new SynktiCluster(stack, 'Web', { vpc, workload: Workload.container({ image: 'nginx', port: 80, environment }) });
  },

  'an event bus with a FIFO queue, a peered network, and a database with a managed password': (app) => {
    const { stack, vpc } = newStack(app, 'Managed');
    const queue = new sqs.Queue(stack, 'Orders', { fifo: true });
    const bus = new events.EventBus(stack, 'Bus');
    const target = new targets.SqsQueue(queue, { messageGroupId: 'orders' });
    new events.Rule(stack, 'Rule', { eventBus: bus, eventPattern: { source: ['shop'] }, targets: [target] });
    const office = new ec2.Vpc(stack, 'Office', { ipAddresses: ec2.IpAddresses.cidr('10.9.0.0/16'), natGateways: 1 });
    new ec2.CfnVPCPeeringConnection(stack, 'Peering', { vpcId: vpc.vpcId, peerVpcId: office.vpcId });
    const database = new rds.CfnDBInstance(stack, 'Database', { engine: 'postgres', manageMasterUserPassword: true });
    const environment = { QUEUE: queue.queueUrl, BUS: bus.eventBusArn, DB_PORT: database.attrEndpointPort };
    const password = secretsmanager.Secret.fromSecretCompleteArn(
      stack,
      'Password',
      database.attrMasterUserSecretSecretArn,
    );
    const secrets = { DB_PASSWORD: ecs.Secret.fromSecretsManager(password, 'password') };
    new SynktiCluster(stack, 'Web', {
      vpc,
      workload: Workload.container({ image: 'nginx', port: 80, environment, secrets }),
    });
  },
};
