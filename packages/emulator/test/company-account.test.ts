/** The emulator refuses in examples/company-account.json what AWS would refuse in such an account. */
import { readFileSync } from 'node:fs';
import { CloudFormationClient, CreateStackCommand } from '@aws-sdk/client-cloudformation';
import {
  CreateFleetCommand,
  CreateLaunchTemplateCommand,
  DescribeInstancesCommand,
  EC2Client,
  ModifyEbsDefaultKmsKeyIdCommand,
} from '@aws-sdk/client-ec2';
import { AssumeRoleCommand, STSClient } from '@aws-sdk/client-sts';
import { findStack, outputsOf } from '@synkti/client/stacks';
import { packagePath } from '@synkti/client/terminal';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type AwsEmulator, startEmulator } from '../src/emulator.ts';

const ACCOUNT = '123456789012';
let cloud: AwsEmulator;
let outputs: Readonly<Record<string, string>>;
let roles = 0;
const clients: { destroy(): void }[] = [];

function connect<T extends { destroy(): void }>(
  Client: new (options: object) => T,
  credentials: object = cloud.userKeys,
): T {
  const client = new Client({ region: cloud.region, endpoint: cloud.endpoint, credentials: { ...credentials } });
  clients.push(client);
  return client;
}

async function createStack(StackName: string, TemplateBody: string, RoleARN?: string) {
  const client = connect(CloudFormationClient);
  await client.send(
    new CreateStackCommand({ StackName, TemplateBody, RoleARN, Capabilities: ['CAPABILITY_NAMED_IAM'] }),
  );
  for (;;) {
    const stack = await findStack(client, StackName);
    if (stack !== null && !stack.StackStatus?.endsWith('_IN_PROGRESS')) return stack;
  }
}

beforeAll(async () => {
  const zones = [...'ab'].map((letter) => ({ name: `us-east-1${letter}`, subnetId: `subnet-${letter}` }));
  const pools = [{ instanceType: 'm5.large', zone: 'us-east-1a', spotPrice: 1, onDemandPrice: 2, capacity: null }];
  cloud = await startEmulator({ seed: 1, zones, pools, machine: null });
  outputs = outputsOf(
    await createStack('CDKToolkit', readFileSync(packagePath('examples/company-account.json'), 'utf8')),
  );
  const ec2 = connect(EC2Client);
  await ec2.send(new ModifyEbsDefaultKmsKeyIdCommand({ KmsKeyId: 'alias/company-volumes' }));
  const LaunchTemplateData = { BlockDeviceMappings: [{ DeviceName: '/dev/xvda', Ebs: { Encrypted: true } }] };
  await ec2.send(new CreateLaunchTemplateCommand({ LaunchTemplateName: 'nodes', LaunchTemplateData }));
});
afterAll(async () => {
  for (const client of clients) client.destroy();
  await cloud.stop();
});

const policy = (...grants: readonly (readonly [Action: string, Resource: unknown])[]) => ({
  Statement: grants.map(([Action, Resource]) => ({ Effect: 'Allow', Action, Resource })),
});

/** Launches an instance with a new role, and returns why that failed, or `started`. */
async function launch({ subnetAccount = '*', key = '*', tag = 'CostCenter', boundary = '*' }): Promise<string> {
  const name = `role${roles++}`;
  const { arn: RoleArn } = cloud.iam.createRole(name);
  const own = ['fleet', 'instance', 'volume', 'network-interface', 'launch-template'].map(
    (kind) => `${ACCOUNT}:${kind}`,
  );
  const resources = [...own, `${subnetAccount}:subnet`].map((part) => `arn:aws:ec2:us-east-1:${part}/*`);
  cloud.iam.putRolePolicy(name, 'launch', policy(['ec2:*', resources], ['kms:*', key]));
  cloud.iam.putManagedPolicy(`arn:aws:iam::${ACCOUNT}:policy/${name}`, policy([boundary, '*']));
  cloud.iam.setBoundary(name, `arn:aws:iam::${ACCOUNT}:policy/${name}`);
  const { Credentials: keys } = await connect(STSClient).send(
    new AssumeRoleCommand({ RoleArn, RoleSessionName: name }),
  );
  const credentials = {
    accessKeyId: keys?.AccessKeyId,
    secretAccessKey: keys?.SecretAccessKey,
    sessionToken: keys?.SessionToken,
  };
  const fleet = new CreateFleetCommand({
    Type: 'instant',
    TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: 'on-demand' },
    LaunchTemplateConfigs: [
      {
        LaunchTemplateSpecification: { LaunchTemplateName: 'nodes', Version: '1' },
        Overrides: [{ InstanceType: 'm5.large', SubnetId: outputs.Subnets?.split(',')[0] }],
      },
    ],
    TagSpecifications: (['instance', 'volume'] as const).map((ResourceType) => ({
      ResourceType,
      Tags: [{ Key: tag, Value: '42' }],
    })),
  });
  const answer = await connect(EC2Client, credentials)
    .send(fleet)
    .catch((error: Error) => error);
  if (answer instanceof Error) return answer.message;
  const InstanceIds = answer.Instances?.[0]?.InstanceIds;
  if (InstanceIds === undefined) return JSON.stringify(answer.Errors);
  const { Reservations } = await connect(EC2Client).send(new DescribeInstancesCommand({ InstanceIds }));
  return Reservations?.[0]?.Instances?.[0]?.StateReason?.Code ?? 'started';
}

it.each([
  [{}, 'started'],
  [{ subnetAccount: ACCOUNT }, ':210987654321:subnet/'],
  [{ tag: 'Team' }, 'explicit deny in a service control policy'],
  [{ key: `arn:aws:kms:us-east-1:${ACCOUNT}:key/other` }, 'Client.InvalidKMSKey.InvalidState'],
  [{ boundary: 'ec2:*' }, 'Client.InvalidKMSKey.InvalidState'],
  [{ boundary: 's3:*' }, 'no permissions boundary allows'],
])('a launch with %j ends in "%s"', async (mistake, result) => {
  expect(await launch(mistake)).toContain(result);
});

it("lets the bootstrap's role create only roles with its boundary", async () => {
  const deploy = (name: string, Properties: object) =>
    createStack(
      name,
      JSON.stringify({ Resources: { Role: { Type: 'AWS::IAM::Role', Properties } } }),
      `arn:aws:iam::${ACCOUNT}:role/cdk-hnb659fds-cfn-exec-role-${ACCOUNT}-us-east-1`,
    );
  expect((await deploy('without', {})).StackStatus).toBe('ROLLBACK_COMPLETE');
  const PermissionsBoundary = `arn:aws:iam::${ACCOUNT}:policy/company-boundary`;
  expect((await deploy('with', { PermissionsBoundary })).StackStatus).toBe('CREATE_COMPLETE');
});
