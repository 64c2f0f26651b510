import { CloudWatchClient, GetMetricDataCommand, PutMetricDataCommand } from '@aws-sdk/client-cloudwatch';
import {
  CreateFleetCommand,
  CreateLaunchTemplateCommand,
  CreateTagsCommand,
  DeleteTagsCommand,
  DescribeInstancesCommand,
  DescribeTagsCommand,
  EC2Client,
  TerminateInstancesCommand,
} from '@aws-sdk/client-ec2';
import { GetObjectCommand, ListObjectsV2Command, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { CreateSecretCommand, GetSecretValueCommand, SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import { GetParameterCommand, PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { WITH_ADDRESSES } from '@synkti/testing/programs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type AwsEmulator, type EmulatorEvent, startEmulator } from '../../src/emulator.ts';
import { eventually } from '../eventually.ts';
import { unneeded } from './needed.ts';

/** Calls with a node's role to the endpoint, which the policies of the role allow or deny. */
const ZONE = 'us-east-1a';
const ARN = 'arn:aws:ec2:us-east-1:123456789012';
const CLUSTER = { Key: 'synkti:cluster', Value: 'web' };
/** Returns a policy variable. */
const of = (key: string): string => `\${${key}}`;

let cloud: AwsEmulator;
let events: EmulatorEvent[];
let ids: string[];
let templateId: string;
let admin: Clients;
let node: Clients;

interface Clients {
  readonly cloudwatch: CloudWatchClient;
  readonly ec2: EC2Client;
  readonly s3: S3Client;
  readonly ssm: SSMClient;
  readonly secrets: SecretsManagerClient;
}

function clientsOf(credentials: { accessKeyId: string; secretAccessKey: string; sessionToken?: string }): Clients {
  const config = { endpoint: cloud.endpoint, region: 'us-east-1', credentials, maxAttempts: 1 };
  return {
    cloudwatch: new CloudWatchClient(config),
    ec2: new EC2Client(config),
    s3: new S3Client({ ...config, forcePathStyle: true }),
    ssm: new SSMClient(config),
    secrets: new SecretsManagerClient(config),
  };
}

const fleet = (token: string, tags = [CLUSTER]) =>
  new CreateFleetCommand({
    Type: 'instant',
    ClientToken: token,
    TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: 'spot' },
    LaunchTemplateConfigs: [
      {
        LaunchTemplateSpecification: { LaunchTemplateId: templateId, Version: '1' },
        Overrides: [{ InstanceType: 'm5.large', SubnetId: 'subnet-a' }],
      },
    ],
    TagSpecifications: (['fleet', 'instance'] as const).map((ResourceType) => ({ ResourceType, Tags: tags })),
  });

const allow = (Action: string | string[], Resource: string | string[], Condition?: object) => ({
  Effect: 'Allow',
  Action,
  Resource,
  ...(Condition === undefined ? {} : { Condition }),
});

/** Replaces the permissions of the role. */
function grant(...Statement: object[]): void {
  cloud.iam.putRolePolicy('node', 'Default', { Version: '2012-10-17', Statement });
}

const denied = (name: string) => ({ name });

beforeAll(async () => {
  events = [];
  cloud = await startEmulator({
    seed: 1,
    zones: [{ name: ZONE, subnetId: 'subnet-a' }],
    pools: [{ instanceType: 'm5.large', zone: ZONE, spotPrice: 0.03, onDemandPrice: 0.1, capacity: null }],
    launchDelayMs: 0,
    machine: null,
    onEvent: (event) => events.push(event),
  });
  admin = clientsOf(cloud.userKeys);
  cloud.iam.createRole('node');
  const profile = cloud.iam.createInstanceProfile('profile', 'node');
  const { LaunchTemplate } = await admin.ec2.send(
    new CreateLaunchTemplateCommand({
      LaunchTemplateName: 'nodes',
      LaunchTemplateData: {
        ImageId: 'ami-00000001',
        IamInstanceProfile: { Arn: profile },
        SecurityGroupIds: ['sg-1'],
        TagSpecifications: [
          { ResourceType: 'volume', Tags: [CLUSTER] },
          { ResourceType: 'network-interface', Tags: [CLUSTER] },
        ],
      },
    }),
  );
  templateId = LaunchTemplate?.LaunchTemplateId ?? '';
  for (const token of ['a', 'b']) await admin.ec2.send(fleet(token));
  ids = cloud.instances().map(({ instanceId }) => instanceId);
  const base = `http://${cloud.instances()[0]?.privateIp}:1338/latest/`;
  const imds = async (path: string): Promise<string> => {
    const put = { method: 'PUT', headers: { 'x-aws-ec2-metadata-token-ttl-seconds': '60' } };
    const token = await (await fetch(`${base}api/token`, put)).text();
    return (await fetch(base + path, { headers: { 'x-aws-ec2-metadata-token': token } })).text();
  };
  const text = await eventually('IMDS answers', () =>
    imds('meta-data/iam/security-credentials/node').catch(() => null),
  );
  const { AccessKeyId, SecretAccessKey, Token } = JSON.parse(text);
  node = clientsOf({ accessKeyId: AccessKeyId, secretAccessKey: SecretAccessKey, sessionToken: Token });
});

afterAll(async () => {
  for (const clients of [admin, node]) for (const client of Object.values(clients)) client.destroy();
  await cloud.stop();
});

describe('permission for the node itself only', WITH_ADDRESSES, () => {
  const state = (id: string | undefined, key = 'synkti:state') =>
    node.ec2.send(new CreateTagsCommand({ Resources: [id ?? ''], Tags: [{ Key: key, Value: 'serving' }] }));

  test.each([
    ['the documented keys', { ArnEquals: { 'ec2:SourceInstanceARN': `${ARN}:instance/${of('ec2:InstanceID')}` } }],
    ['the undocumented key', { StringEquals: { 'aws:ARN': of('ec2:SourceInstanceARN') } }],
    ['its session', { StringLike: { 'aws:userid': `*:${of('ec2:InstanceID')}` } }],
  ])('by %s', async (_, itself) => {
    grant(
      allow('ec2:CreateTags', `${ARN}:instance/*`, {
        ...itself,
        'ForAllValues:StringEquals': { 'aws:TagKeys': ['synkti:state'] },
      }),
      allow('ec2:TerminateInstances', `${ARN}:instance/*`, itself),
    );
    await state(ids[0]);
    await expect(state(ids[1])).rejects.toMatchObject(denied('UnauthorizedOperation'));
    await expect(state(ids[0], 'synkti:cluster')).rejects.toMatchObject(denied('UnauthorizedOperation'));
    await expect(node.ec2.send(new TerminateInstancesCommand({ InstanceIds: [ids[1] ?? ''] }))).rejects.toMatchObject(
      denied('UnauthorizedOperation'),
    );
    expect(cloud.instances().map((one) => one.state)).toEqual(['running', 'running']);
  });
});

describe('a launch', WITH_ADDRESSES, () => {
  const made = ['fleet', 'instance', 'volume', 'network-interface'].map((kind) => `${ARN}:${kind}/*`);
  const tagged = { 'aws:RequestTag/synkti:cluster': 'web' };
  const launchInto = allow(['ec2:CreateFleet', 'ec2:RunInstances'], made, { StringEquals: tagged });
  const launchWith = () =>
    allow(
      ['ec2:CreateFleet', 'ec2:RunInstances'],
      [
        `${ARN}:launch-template/${templateId}`,
        `${ARN}:subnet/subnet-a`,
        `${ARN}:volume/*`,
        `${ARN}:security-group/sg-1`,
        `${ARN}:spot-instances-request/*`,
        'arn:aws:ec2:us-east-1::image/*',
      ],
    );
  const tagAtLaunch = allow('ec2:CreateTags', made, {
    StringEquals: { 'ec2:CreateAction': ['CreateFleet', 'RunInstances'], ...tagged },
  });
  const passRole = allow('iam:PassRole', 'arn:aws:iam::123456789012:role/node', {
    StringEquals: { 'iam:PassedToService': 'ec2.amazonaws.com' },
  });

  test('needs all of its statements, and reports a missing one', async () => {
    const all = () => [launchInto, launchWith(), tagAtLaunch, passRole];
    const wanted = ['ec2:CreateFleet', 'ec2:CreateFleet', 'ec2:CreateTags', 'iam:PassRole'];
    for (const [missing, action] of wanted.entries()) {
      grant(...all().filter((_, i) => i !== missing));
      const answer = node.ec2.send(fleet(`without-${missing}`)).then(({ Errors }) => Errors?.[0]?.ErrorCode);
      // EC2 reports a denied launch of a fleet in a successful response.
      if (action === 'ec2:CreateFleet') await expect(answer).rejects.toMatchObject(denied('UnauthorizedOperation'));
      else expect(await answer).toBe('UnauthorizedOperation');
      expect(cloud.iam.permissionLog.denials().at(-1)).toMatchObject({
        action,
        roleArn: 'arn:aws:iam::123456789012:role/node',
      });
    }
    expect(cloud.instances()).toHaveLength(2);
    grant(...all());
    await node.ec2.send(fleet('with-all'));
    expect(cloud.instances()).toHaveLength(3);
  });

  test('is denied with another cluster tag, and the reason names the condition', async () => {
    grant(launchInto, launchWith(), tagAtLaunch, passRole);
    const other = [{ Key: 'synkti:cluster', Value: 'other' }];
    await expect(node.ec2.send(fleet('other', other))).rejects.toMatchObject(denied('UnauthorizedOperation'));
    const reported = events.flatMap((event) => (event.type === 'denied' ? [event.denial.why] : []));
    expect(reported.some((why) => why.includes('aws:RequestTag/synkti:cluster web'))).toBe(true);
  });
});

test('a policy can limit metrics to a namespace', WITH_ADDRESSES, async () => {
  const put = (Namespace: string) =>
    node.cloudwatch.send(new PutMetricDataCommand({ Namespace, MetricData: [{ MetricName: 'A', Value: 1 }] }));
  grant({ ...allow('cloudwatch:PutMetricData', '*'), Condition: { StringEquals: { 'cloudwatch:namespace': 'Own' } } });
  await put('Own');
  await expect(put('Other')).rejects.toThrow('is not authorized');
});

test('CloudWatch uses monitoring in signatures and cloudwatch in policies', WITH_ADDRESSES, async () => {
  const Metric = { Namespace: 'AWS/ApplicationELB', MetricName: 'RequestCount', Dimensions: [] };
  const getMetrics = () =>
    node.cloudwatch.send(
      new GetMetricDataCommand({
        MetricDataQueries: [{ Id: 'a', MetricStat: { Metric, Period: 60, Stat: 'Sum' } }],
        StartTime: new Date(0),
        EndTime: new Date(60_000),
      }),
    );
  grant(allow('monitoring:GetMetricData', '*'));
  await expect(getMetrics()).rejects.toMatchObject({
    ...denied('AccessDenied'),
    message: expect.stringContaining('is not authorized to perform: cloudwatch:GetMetricData'),
  });
  grant(allow('cloudwatch:GetMetricData', '*'));
  expect((await getMetrics()).MetricDataResults).toMatchObject([{ Id: 'a', Values: [], StatusCode: 'Complete' }]);
});

test('S3 evaluates prefixes, missing objects, and lists', WITH_ADDRESSES, async () => {
  cloud.s3.createBucket('bucket');
  const read = (Key: string) => node.s3.send(new GetObjectCommand({ Bucket: 'bucket', Key }));
  const put = (Key: string) => node.s3.send(new PutObjectCommand({ Bucket: 'bucket', Key, Body: 'x' }));
  const list = (Prefix: string) => node.s3.send(new ListObjectsV2Command({ Bucket: 'bucket', Prefix }));
  const objects = allow(['s3:GetObject', 's3:PutObject'], 'arn:aws:s3:::bucket/slots/*');
  grant(objects);
  await put('slots/1');
  await read('slots/1');
  await expect(put('incidents/1')).rejects.toMatchObject(denied('AccessDenied'));
  // Without permission to list, a caller does not learn that an object is missing.
  await expect(read('slots/2')).rejects.toMatchObject(denied('AccessDenied'));
  grant(objects, allow('s3:ListBucket', 'arn:aws:s3:::bucket'));
  await expect(read('slots/2')).rejects.toMatchObject(denied('NoSuchKey'));
  grant(allow('s3:ListBucket', 'arn:aws:s3:::bucket', { StringLike: { 's3:prefix': 'slots/*' } }));
  await list('slots/1');
  await expect(list('incidents/')).rejects.toMatchObject(denied('AccessDenied'));
  cloud.iam.putResourcePolicy('arn:aws:s3:::bucket', {
    Version: '2012-10-17',
    Statement: [
      {
        Effect: 'Deny',
        Principal: '*',
        Action: 's3:*',
        Resource: '*',
        Condition: { Bool: { 'aws:SecureTransport': 'false' } },
      },
    ],
  });
  await list('slots/1');
  cloud.iam.putResourcePolicy('arn:aws:s3:::bucket', {
    Version: '2012-10-17',
    Statement: [
      { Effect: 'Deny', Principal: { AWS: 'arn:aws:iam::123456789012:role/node' }, Action: 's3:*', Resource: '*' },
    ],
  });
  await expect(list('slots/1')).rejects.toMatchObject(denied('AccessDenied'));
});

test('parameters and secrets are matched by name', WITH_ADDRESSES, async () => {
  await admin.ssm.send(new PutParameterCommand({ Name: '/synkti/web/spec', Value: '{}', Type: 'String' }));
  await admin.ssm.send(new PutParameterCommand({ Name: '/synkti/api/spec', Value: '{}', Type: 'String' }));
  const secret = await admin.secrets.send(new CreateSecretCommand({ Name: 'gossip', SecretString: 'k' }));
  grant(
    allow('ssm:GetParameter', 'arn:aws:ssm:us-east-1:123456789012:parameter/synkti/web/spec'),
    allow('secretsmanager:GetSecretValue', secret.ARN ?? ''),
  );
  await node.ssm.send(new GetParameterCommand({ Name: '/synkti/web/spec' }));
  await expect(node.ssm.send(new GetParameterCommand({ Name: '/synkti/api/spec' }))).rejects.toMatchObject(
    denied('AccessDeniedException'),
  );
  await node.secrets.send(new GetSecretValueCommand({ SecretId: 'gossip' }));
  grant();
  await expect(node.secrets.send(new GetSecretValueCommand({ SecretId: 'gossip' }))).rejects.toMatchObject(
    denied('AccessDeniedException'),
  );
});

test('a role can delete several values of one tag', WITH_ADDRESSES, async () => {
  const Resources = ids.slice(0, 1);
  const Tags = ['1', '2'].map((Value) => ({ Key: 'state', Value }));
  grant(allow(['ec2:CreateTags', 'ec2:DeleteTags', 'ec2:DescribeTags'], '*'));
  await node.ec2.send(new CreateTagsCommand({ Resources, Tags: Tags.slice(0, 1) }));
  await node.ec2.send(new DeleteTagsCommand({ Resources, Tags }));
  const left = await node.ec2.send(new DescribeTagsCommand({ Filters: [{ Name: 'key', Values: ['state'] }] }));
  expect(left.Tags).toEqual([]);
});

test('finds unnecessary statements, also of a deleted role', WITH_ADDRESSES, async () => {
  cloud.iam.createRole('other');
  const { iam } = cloud;
  const Statement = [
    { Sid: 'Used', ...allow('ec2:DescribeInstances', '*') },
    { Sid: 'Unused', ...allow('ec2:DescribeImages', '*') },
  ];
  iam.putRolePolicy('other', 'Default', { Version: '2012-10-17', Statement });
  const caller = { roleArn: 'arn:aws:iam::123456789012:role/other', session: 's', context: {} };
  const look = { action: 'ec2:DescribeInstances', resource: '*', context: {} };
  expect(iam.missing(caller, [look])).toBeNull();
  iam.deleteRolePolicy('other', 'Default');
  iam.deleteRole('other');
  const past = iam.past().filter(({ role }) => role.name === 'other');
  expect(unneeded(past, iam.permissionLog.records(), () => [])).toEqual([
    { roleArn: caller.roleArn, policy: 'Default', sid: 'Unused', index: 1 },
  ]);
  const use = iam.permissionLog.report(iam).find(({ roleName }) => roleName === 'other');
  expect(use?.permissions.map(({ sid, count }) => [sid, count])).toEqual([
    ['Used', 1],
    ['Unused', 0],
  ]);
});

test('reports used and unused permissions', WITH_ADDRESSES, async () => {
  grant(allow(['ec2:Describe*', 'ec2:RunInstances'], '*'));
  await node.ec2.send(new DescribeInstancesCommand({}));
  const [role] = cloud.iam.permissionLog.report(cloud.iam);
  const permissions = role?.permissions ?? [];
  expect(permissions.map(({ action }) => action)).toEqual(['ec2:Describe*', 'ec2:RunInstances']);
  expect(permissions[0]?.count).toBeGreaterThan(0);
  expect(cloud.iam.permissionLog.denials().length).toBeGreaterThan(0);
  expect(cloud.iam.permissionLog.records()).toContainEqual(
    expect.objectContaining({
      allowed: true,
      permission: expect.objectContaining({ action: 'ec2:DescribeInstances' }),
    }),
  );
});
