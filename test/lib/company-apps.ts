/** Ordinary apps around a cluster, as companies have them. Each one deploys in the emulator. */
import { join } from 'node:path';
import {
  type App,
  aws_certificatemanager as acm,
  aws_apigateway as apigateway,
  aws_autoscaling as autoscaling,
  aws_backup as backup,
  aws_budgets as budgets,
  CfnResource,
  aws_cloudfront as cloudfront,
  aws_cognito as cognito,
  custom_resources as custom,
  DefaultStackSynthesizer,
  Duration,
  aws_s3_deployment as deployment,
  aws_dynamodb as dynamodb,
  aws_ec2 as ec2,
  aws_ecs as ecs,
  aws_efs as efs,
  aws_elasticache as elasticache,
  aws_elasticloadbalancingv2 as elbv2,
  aws_iam as iam,
  aws_kinesis as kinesis,
  aws_kms as kms,
  aws_lambda as lambda,
  aws_logs as logs,
  NestedStack,
  aws_opensearchservice as opensearch,
  aws_cloudfront_origins as origins,
  PermissionsBoundary,
  RemovalPolicy,
  aws_rds as rds,
  aws_route53 as route53,
  Stack,
  Stage,
  aws_s3 as s3,
  aws_secretsmanager as secretsmanager,
  aws_sns as sns,
  aws_lambda_event_sources as sources,
  aws_sqs as sqs,
  aws_ssm as ssm,
  aws_stepfunctions as stepfunctions,
  aws_sns_subscriptions as subscriptions,
  Tags,
  aws_wafv2 as wafv2,
} from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { LoadBalancing, SynktiCluster, type SynktiClusterProps, Workload } from '../../lib/index.ts';

const REGION = 'eu-west-1';
const env = { region: REGION };
const PROD = { account: '111122223333', region: REGION };
const IMAGE = { image: 'public.ecr.aws/nginx/nginx:1.29', port: 80 };

const web = (scope: Construct, vpc: ec2.IVpc, more: Partial<SynktiClusterProps> = {}): SynktiCluster =>
  new SynktiCluster(scope, 'Web', { vpc, capacity: { desired: 3 }, workload: Workload.container(IMAGE), ...more });

/** A stack with a network of its own. */
function shop(app: Construct, props: ConstructorParameters<typeof Stack>[2] = { env }) {
  const stack = new Stack(app, 'Shop', props);
  return { stack, vpc: new ec2.Vpc(stack, 'Vpc', { maxAzs: 2 }) };
}

/** Other teams own these secrets. The app knows one by its name, and one in another account by its ARN. */
function secretsOfOthers(stack: Stack) {
  const stripe = secretsmanager.Secret.fromSecretNameV2(stack, 'Stripe', 'prod/stripe');
  const complete = 'arn:aws:secretsmanager:eu-west-1:111122223333:secret:prod/mail-AbCdEf';
  const mail = secretsmanager.Secret.fromSecretCompleteArn(stack, 'Mail', complete);
  return { STRIPE: ecs.Secret.fromSecretsManager(stripe), MAIL: ecs.Secret.fromSecretsManager(mail, 'password') };
}

export const COMPANY_APPS: Readonly<Record<string, (app: App) => unknown>> = {
  'tags with spaces on everything': (app) => {
    Tags.of(app).add('Cost Center', 'Web Shop / 42');
    Tags.of(app).add('team', 'shop');
    const { stack, vpc } = shop(app);
    web(stack, vpc);
  },

  'a fixed account, termination protection, a permissions boundary, and another qualifier': (app) => {
    const { stack, vpc } = shop(app, {
      env: PROD,
      stackName: 'prod-shop',
      terminationProtection: true,
      permissionsBoundary: PermissionsBoundary.fromName('developers'),
      synthesizer: new DefaultStackSynthesizer({ qualifier: 'company', fileAssetsBucketName: 'company-assets' }),
      description: 'The web shop',
      tags: { env: 'prod' },
    });
    new s3.Bucket(stack, 'Logs', { bucketName: `logs-${PROD.account}`, enforceSSL: true });
    web(stack, vpc);
  },

  'stages with accounts of their own': (app) => {
    for (const [name, account] of [
      ['Beta', '444455556666'],
      ['Prod', PROD.account],
    ] as const) {
      const { stack, vpc } = shop(new Stage(app, name, { env: { account, region: REGION } }), {});
      web(stack, vpc);
    }
  },

  'network, data, service, and monitoring in four stacks': (app) => {
    const network = new Stack(app, 'Network', { env });
    const vpc = new ec2.Vpc(network, 'Vpc', { maxAzs: 3 });
    const data = new Stack(app, 'Data', { env });
    const database = new rds.DatabaseCluster(data, 'Database', {
      vpc,
      engine: rds.DatabaseClusterEngine.auroraPostgres({ version: rds.AuroraPostgresEngineVersion.VER_16_6 }),
      writer: rds.ClusterInstance.serverlessV2('Writer'),
    });
    const service = new Stack(app, 'Service', { env });
    const secret = database.secret as secretsmanager.ISecret;
    const cluster = web(service, vpc, {
      workload: Workload.container({
        ...IMAGE,
        environment: { DB_HOST: database.clusterEndpoint.hostname, DB_PORT: `${database.clusterEndpoint.port}` },
        secrets: { DB_PASSWORD: ecs.Secret.fromSecretsManager(secret, 'password'), ...secretsOfOthers(service) },
      }),
    });
    s3.Bucket.fromBucketName(service, 'Shared', 'company-shared').grantRead(cluster);
    new sns.Topic(new Stack(app, 'Monitoring', { env }), 'Alarms', { displayName: cluster.bucket.bucketName });
  },

  'weak references between stacks': (app) => {
    app.node.setContext('@aws-cdk/core:defaultCrossStackReferences', 'weak');
    const vpc = new ec2.Vpc(new Stack(app, 'Network', { env }), 'Vpc', { maxAzs: 2 });
    web(new Stack(app, 'Service', { env }), vpc);
  },

  'a database with its host and password in the service': (app) => {
    const { stack, vpc } = shop(app);
    const database = new rds.DatabaseInstance(stack, 'Database', {
      vpc,
      engine: rds.DatabaseInstanceEngine.mysql({ version: rds.MysqlEngineVersion.VER_8_0 }),
      multiAz: true,
      deletionProtection: true,
    });
    const secret = database.secret as secretsmanager.ISecret;
    const field = (name: string) => ecs.Secret.fromSecretsManager(secret, name);
    const cluster = web(stack, vpc, {
      workload: Workload.container({
        ...IMAGE,
        secrets: { DB_HOST: field('host'), DB_USER: field('username'), DB_PASSWORD: field('password') },
        environment: { DB_ADDRESS: database.instanceEndpoint.socketAddress },
      }),
    });
    database.connections.allowDefaultPortFrom(cluster);
  },

  'a Redis cache and an OpenSearch domain': (app) => {
    const { stack, vpc } = shop(app);
    const subnets = new elasticache.CfnSubnetGroup(stack, 'CacheSubnets', {
      description: 'Cache',
      subnetIds: vpc.privateSubnets.map(({ subnetId }) => subnetId),
    });
    const cache = new elasticache.CfnReplicationGroup(stack, 'Cache', {
      replicationGroupDescription: 'Sessions',
      engine: 'redis',
      cacheNodeType: 'cache.t4g.small',
      numCacheClusters: 2,
      cacheSubnetGroupName: subnets.ref,
    });
    const search = new opensearch.Domain(stack, 'Search', { version: opensearch.EngineVersion.OPENSEARCH_2_17 });
    const REDIS = `redis://${cache.attrPrimaryEndPointAddress}:${cache.attrPrimaryEndPointPort}`;
    const environment = { REDIS, SEARCH: `https://${search.domainEndpoint}` };
    web(stack, vpc, { workload: Workload.container({ ...IMAGE, environment }) });
  },

  'an API with functions, a table with a stream, and queues with subscriptions': (app) => {
    const { stack, vpc } = shop(app);
    const table = new dynamodb.Table(stack, 'Orders', {
      partitionKey: { name: 'id', type: dynamodb.AttributeType.STRING },
      stream: dynamodb.StreamViewType.NEW_IMAGE,
    });
    const queue = new sqs.Queue(stack, 'Jobs', {
      deadLetterQueue: { queue: new sqs.Queue(stack, 'Dead'), maxReceiveCount: 3 },
    });
    new sns.Topic(stack, 'Events').addSubscription(new subscriptions.SqsSubscription(queue));
    const handler = new lambda.Function(stack, 'Handler', {
      code: lambda.Code.fromInline('def handler(event, context): return {}'),
      handler: 'index.handler',
      runtime: lambda.Runtime.PYTHON_3_13,
      logGroup: new logs.LogGroup(stack, 'HandlerLogs', { retention: logs.RetentionDays.ONE_MONTH }),
    });
    handler.addEventSource(new sources.DynamoEventSource(table, { startingPosition: lambda.StartingPosition.LATEST }));
    handler.addEventSource(new sources.SqsEventSource(queue));
    const api = new apigateway.LambdaRestApi(stack, 'Api', { handler });
    const environment = {
      API: api.url,
      TABLE: table.tableName,
      STREAM: table.tableStreamArn ?? '',
      QUEUE: queue.queueUrl,
    };
    const cluster = web(stack, vpc, { workload: Workload.container({ ...IMAGE, environment }) });
    table.grantReadWriteData(cluster);
    queue.grantSendMessages(cluster);
  },

  'a state machine and an ECS service beside the cluster': (app) => {
    const { stack, vpc } = shop(app);
    const machine = new stepfunctions.StateMachine(stack, 'Flow', {
      definitionBody: stepfunctions.DefinitionBody.fromChainable(new stepfunctions.Pass(stack, 'Done')),
      timeout: Duration.minutes(5),
    });
    const taskDefinition = new ecs.FargateTaskDefinition(stack, 'Task');
    taskDefinition.addContainer('main', { image: ecs.ContainerImage.fromRegistry(IMAGE.image) });
    new ecs.FargateService(stack, 'Sidecar', { cluster: new ecs.Cluster(stack, 'Ecs', { vpc }), taskDefinition });
    const environment = { FLOW: machine.stateMachineArn };
    machine.grantStartExecution(web(stack, vpc, { workload: Workload.container({ ...IMAGE, environment }) }));
  },

  'CloudFront, a web ACL, and Cognito in front of the cluster': (app) => {
    const { stack, vpc } = shop(app);
    const cluster = web(stack, vpc, { loadBalancing: LoadBalancing.ownBalancer({ internetFacing: true }) });
    const visibilityConfig = { cloudWatchMetricsEnabled: true, metricName: 'acl', sampledRequestsEnabled: true };
    const acl = new wafv2.CfnWebACL(stack, 'Acl', {
      defaultAction: { allow: {} },
      scope: 'REGIONAL',
      visibilityConfig,
    });
    const balancer = cluster.loadBalancer as elbv2.ApplicationLoadBalancer;
    new wafv2.CfnWebACLAssociation(stack, 'Guard', { resourceArn: balancer.loadBalancerArn, webAclArn: acl.attrArn });
    const pool = new cognito.UserPool(stack, 'Users');
    pool.addClient('Client');
    new cloudfront.Distribution(stack, 'Cdn', {
      defaultBehavior: { origin: new origins.LoadBalancerV2Origin(balancer) },
    });
  },

  'a certificate of another Region': (app) => {
    const edge = new Stack(app, 'Edge', { env: { ...PROD, region: 'us-east-1' }, crossRegionReferences: true });
    const certificate = new acm.Certificate(edge, 'Certificate', { domainName: 'www.example.com' });
    const { stack, vpc } = shop(app, { env: PROD, crossRegionReferences: true });
    const cluster = web(stack, vpc);
    const origin = new origins.LoadBalancerV2Origin(cluster.loadBalancer as elbv2.ApplicationLoadBalancer);
    new cloudfront.Distribution(stack, 'Cdn', {
      certificate,
      domainNames: ['www.example.com'],
      defaultBehavior: { origin },
    });
  },

  'a file system, keys, and backups': (app) => {
    const { stack, vpc } = shop(app);
    const files = new efs.FileSystem(stack, 'Files', { vpc, kmsKey: new kms.Key(stack, 'Key', { alias: 'shop' }) });
    const access = files.addAccessPoint('Uploads', { path: '/uploads' });
    backup.BackupPlan.daily35DayRetention(stack, 'Backups').addSelection('Files', {
      resources: [backup.BackupResource.fromEfsFileSystem(files)],
    });
    const environment = { FILES: files.fileSystemId, ACCESS: access.accessPointId };
    files.connections.allowDefaultPortFrom(
      web(stack, vpc, { workload: Workload.container({ ...IMAGE, environment }) }),
    );
  },

  'a network with IPv4 and IPv6': (app) => {
    const stack = new Stack(app, 'Shop', { env });
    web(stack, new ec2.Vpc(stack, 'Vpc', { ipProtocol: ec2.IpProtocol.DUAL_STACK }));
  },

  'a network, a zone, an image, and a group from lookups': (app) => {
    const stack = new Stack(app, 'Shop', { env: PROD });
    const vpc = ec2.Vpc.fromLookup(stack, 'Vpc', { vpcName: 'company' });
    const zone = route53.HostedZone.fromLookup(stack, 'Zone', { domainName: 'example.com' });
    new route53.CnameRecord(stack, 'Name', { zone, domainName: 'shop.example.com', recordName: 'www' });
    const { imageId } = new ec2.LookupMachineImage({ name: 'company-*' }).getImage(stack);
    const group = ec2.SecurityGroup.fromLookupByName(stack, 'Group', 'office', vpc);
    const environment = {
      IMAGE: imageId,
      OFFICE: group.securityGroupId,
      LEVEL: ssm.StringParameter.valueFromLookup(stack, '/shop/level'),
    };
    web(stack, vpc, { workload: Workload.container({ ...IMAGE, environment }) });
  },

  'a network from SSM parameters of a platform team': (app) => {
    const stack = new Stack(app, 'Shop', { env });
    const read = (name: string) => ssm.StringParameter.valueForStringParameter(stack, `/platform/${name}`);
    const vpc = ec2.Vpc.fromVpcAttributes(stack, 'Vpc', {
      vpcId: read('vpc-id'),
      vpcCidrBlock: '10.0.0.0/16',
      availabilityZones: [`${REGION}a`, `${REGION}b`],
      privateSubnetIds: [read('private-subnet-a'), read('private-subnet-b')],
      publicSubnetIds: [read('public-subnet-a'), read('public-subnet-b')],
    });
    web(stack, vpc, { workload: Workload.container({ ...IMAGE, environment: { API: read('api-url') } }) });
  },

  'secrets and a bucket of other teams': (app) => {
    const { stack, vpc } = shop(app);
    const shared = s3.Bucket.fromBucketName(stack, 'Shared', 'company-shared');
    const cluster = web(stack, vpc, { workload: Workload.container({ ...IMAGE, secrets: secretsOfOthers(stack) }) });
    shared.grantRead(cluster);
  },

  'a listener of the platform’s stack': (app) => {
    const platform = new Stack(app, 'Platform', { env });
    const vpc = new ec2.Vpc(platform, 'Vpc', { maxAzs: 2 });
    const balancer = new elbv2.ApplicationLoadBalancer(platform, 'Balancer', { vpc, internetFacing: true });
    const listener = balancer.addListener('Http', { port: 80, defaultAction: elbv2.ListenerAction.fixedResponse(404) });
    web(new Stack(app, 'Shop', { env }), vpc, {
      loadBalancing: LoadBalancing.listener(listener, {
        priority: 10,
        conditions: [elbv2.ListenerCondition.hostHeaders(['shop.example.com'])],
      }),
    });
  },

  'data in a nested stack': (app) => {
    const { stack, vpc } = shop(app);
    const nested = new NestedStack(stack, 'Data');
    const table = new dynamodb.TableV2(nested, 'Table', {
      partitionKey: { name: 'id', type: dynamodb.AttributeType.STRING },
    });
    const stream = new kinesis.Stream(nested, 'Clicks', { encryptionKey: new kms.Key(nested, 'Key') });
    const environment = { TABLE: table.tableName, CLICKS: stream.streamName };
    stream.grantWrite(web(stack, vpc, { workload: Workload.container({ ...IMAGE, environment }) }));
  },

  'a static site with a deployment, and buckets that empty themselves': (app) => {
    const { stack, vpc } = shop(app);
    const site = new s3.Bucket(stack, 'Site', { removalPolicy: RemovalPolicy.DESTROY, autoDeleteObjects: true });
    const files = deployment.Source.asset(join(import.meta.dirname, 'bundles'));
    new deployment.BucketDeployment(stack, 'Files', { destinationBucket: site, sources: [files] });
    web(stack, vpc, { workload: Workload.container({ ...IMAGE, environment: { SITE: site.bucketWebsiteUrl } }) });
  },

  'secrets with rotation, which adds a macro': (app) => {
    const { stack, vpc } = shop(app);
    const database = new rds.DatabaseInstance(stack, 'Database', { vpc, engine: rds.DatabaseInstanceEngine.MYSQL });
    database.secret?.addRotationSchedule('Rotation', {
      hostedRotation: secretsmanager.HostedRotation.mysqlSingleUser({ vpc }),
    });
    web(stack, vpc);
  },

  'a serverless function of SAM, and a monitor of another company': (app) => {
    const { stack, vpc } = shop(app);
    stack.addTransform('AWS::Serverless-2016-10-31');
    const properties = { Runtime: 'python3.13', Handler: 'index.handler', InlineCode: 'def handler(e, c): pass' };
    const job = new CfnResource(stack, 'Job', { type: 'AWS::Serverless::Function', properties });
    new CfnResource(stack, 'Monitor', { type: 'Datadog::Monitors::Monitor', properties: { Type: 'query alert' } });
    web(stack, vpc, { workload: Workload.container({ ...IMAGE, environment: { JOB: job.getAtt('Arn').toString() } }) });
  },

  'calls of the AWS SDK during the deployment': (app) => {
    const { stack, vpc } = shop(app);
    const call = {
      service: 'ACM',
      action: 'listCertificates',
      physicalResourceId: custom.PhysicalResourceId.of('list'),
    };
    const policy = custom.AwsCustomResourcePolicy.fromSdkCalls({ resources: ['*'] });
    new custom.AwsCustomResource(stack, 'List', { onCreate: call, policy, installLatestAwsSdk: false });
    web(stack, vpc);
  },

  'a bastion, an Auto Scaling group, endpoints, and a budget': (app) => {
    const { stack, vpc } = shop(app);
    vpc.addGatewayEndpoint('S3', { service: ec2.GatewayVpcEndpointAwsService.S3 });
    vpc.addInterfaceEndpoint('Ssm', { service: ec2.InterfaceVpcEndpointAwsService.SSM });
    vpc.addFlowLog('Flow');
    const bastion = new ec2.BastionHostLinux(stack, 'Bastion', { vpc });
    new autoscaling.AutoScalingGroup(stack, 'Workers', {
      vpc,
      instanceType: new ec2.InstanceType('m7i.large'),
      machineImage: ec2.MachineImage.latestAmazonLinux2023(),
    });
    new budgets.CfnBudget(stack, 'Budget', { budget: { budgetType: 'COST', timeUnit: 'MONTHLY' } });
    const environment = { BASTION: bastion.instancePrivateIp };
    web(stack, vpc, { workload: Workload.container({ ...IMAGE, environment }) });
  },

  'users and groups with policies': (app) => {
    const { stack, vpc } = shop(app);
    const group = new iam.Group(stack, 'Developers');
    const user = new iam.User(stack, 'Deployer', { groups: [group] });
    const key = new iam.AccessKey(stack, 'Key', { user });
    new secretsmanager.Secret(stack, 'KeySecret', { secretStringValue: key.secretAccessKey });
    web(stack, vpc).bucket.grantRead(group);
  },

  'a Network Load Balancer of the company': (app) => {
    const { stack, vpc } = shop(app);
    const balancer = new elbv2.NetworkLoadBalancer(stack, 'Balancer', { vpc, internetFacing: true });
    const group = new elbv2.NetworkTargetGroup(stack, 'Targets', {
      deregistrationDelay: Duration.seconds(30),
      vpc,
      port: 80,
      targetType: elbv2.TargetType.INSTANCE,
    });
    balancer.addListener('Listener', { port: 443, defaultTargetGroups: [group] });
    web(stack, vpc, { loadBalancing: LoadBalancing.targetGroup(group) });
  },
};
