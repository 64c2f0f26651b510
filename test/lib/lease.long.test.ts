/** A temporary cluster on the AWS emulator, from its creation by CloudFormation to its deletion. */
import { join } from 'node:path';
import {
  CloudFormationClient,
  CreateStackCommand,
  DescribeStackEventsCommand,
  DescribeStacksCommand,
} from '@aws-sdk/client-cloudformation';
import { ListBucketsCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { LEASE_KEY } from '@synkti/core/fallback/lease';
import { startEmulator } from '@synkti/emulator';
import {
  type AwsEmulator,
  type EmulatorEvent,
  openClients,
  publishAssets,
  readAssets,
} from '@synkti/emulator/test/internals';
import { Duration, aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { SynktiCluster, Workload } from '../../lib/index.ts';
import { newApp } from './synth.ts';

const REGION = 'us-east-1';
const ACCOUNT = '123456789012';
const ZONES = ['a', 'b', 'c'].map((letter) => ({ name: `${REGION}${letter}`, subnetId: `subnet-${letter}` }));
/** Replaces the lease with a shorter one than the construct allows. */
const LEASE_MS = 2_500;

let cloud: AwsEmulator;
const events: EmulatorEvent[] = [];

beforeAll(async () => {
  cloud = await startEmulator({
    seed: 'lease',
    region: REGION,
    zones: ZONES,
    pools: [],
    // Runs the reconciler every 600 ms instead of every minute.
    timeScale: 0.01,
    machine: null,
    onEvent: (event) => events.push(event),
  });
});

afterAll(() => cloud.stop());

it('deletes its stack with its own permissions when the lease expires, and leaves no resources', async () => {
  const app = newApp({ context: { 'synkti:bundles': join(import.meta.dirname, '../../dist') } });
  const stack = new Stack(app, 'Lent', { env: { region: REGION, account: ACCOUNT } });
  new SynktiCluster(stack, 'Web', {
    vpc: ec2.Vpc.fromVpcAttributes(stack, 'Vpc', {
      vpcId: 'vpc-00000000000000001',
      availabilityZones: ZONES.map(({ name }) => name),
      privateSubnetIds: ZONES.map(({ subnetId }) => subnetId),
    }),
    clusterName: 'lent',
    workload: Workload.process({ command: ['node', 'server.js'] }),
    capacity: { desired: 0, instanceTypes: [new ec2.InstanceType('m7g.large')] },
    failover: { reconcileInterval: Duration.minutes(1) },
    lease: Duration.minutes(2),
    waitForHealthyNode: false,
  });
  const { directory, stacks } = app.synth();
  const template = stacks[0]?.template;
  for (const [id, { Type, Properties }] of Object.entries<{ Type: string; Properties: never }>(template.Resources)) {
    // The deletion of the slots takes real time. test/integ covers it. The lease works without the reconciler's schedule.
    if (Type === 'Custom::SynktiSlots' || /FallbackSchedule/.test(id)) delete template.Resources[id];
    const { Variables } = (Properties as { Environment?: { Variables: Record<string, string> } }).Environment ?? {};
    if (Variables?.SYNKTI_LEASE_MS !== undefined) Variables.SYNKTI_LEASE_MS = String(LEASE_MS);
  }
  template.Outputs = {};
  const own = openClients(cloud);
  const { files } = readAssets(directory, { name: 'Lent', id: '', region: REGION, accountId: ACCOUNT });
  await publishAssets({ clients: own, atEnd: () => {} }, files);
  const before = cloud.s3.objects().length;
  own.close();

  const config = { region: REGION, endpoint: cloud.endpoint, credentials: cloud.userKeys };
  const cloudformation = new CloudFormationClient(config);
  const s3 = new S3Client({ ...config, forcePathStyle: true });
  await s3.send(new PutObjectCommand({ Bucket: bootstrap(), Key: 'lent.json', Body: JSON.stringify(template) }));
  const { StackId = '' } = await cloudformation.send(
    new CreateStackCommand({
      StackName: 'Lent',
      TemplateURL: `${cloud.endpoint}/${bootstrap()}/lent.json`,
      Capabilities: ['CAPABILITY_IAM'],
      RoleARN: `arn:aws:iam::${ACCOUNT}:role/exec`,
    }),
  );
  const status = async () =>
    (await cloudformation.send(new DescribeStacksCommand({ StackName: StackId }))).Stacks?.[0]?.StackStatus;
  await expect.poll(status).toBe('CREATE_COMPLETE');
  const createdMs = Date.now();
  await expect.poll(status, { interval: 100 }).toBe('DELETE_COMPLETE');
  expect(Date.now() - createdMs).toBeGreaterThan(LEASE_MS - 1_000);

  const { StackEvents = [] } = await cloudformation.send(new DescribeStackEventsCommand({ StackName: StackId }));
  expect(StackEvents.filter(({ ResourceStatus }) => ResourceStatus?.endsWith('_FAILED'))).toEqual([]);
  // The schedule can fire while CloudFormation deletes the permission of EventBridge, before it deletes the rule.
  const denials = events.flatMap((event) => (event.type === 'denied' ? event.denial : []));
  const ofFunctions = denials.filter(({ roleArn }) => roleArn !== 'events.amazonaws.com');
  // The last run of the reconciler can outlive its policy. If it could never write the lease, the stack would still exist.
  expect(
    ofFunctions.filter(({ action, resource }) => action !== 's3:PutObject' || !resource.endsWith(`/${LEASE_KEY}`)),
  ).toEqual([]);
  const left = [cloud.functions.list(), cloud.iam.roles(), cloud.queues.list(), cloud.bus.rules()];
  expect(left).toEqual([[], [], [], []]);
  expect(cloud.s3.objects()).toHaveLength(before + 1);
  const { Buckets = [] } = await s3.send(new ListBucketsCommand({}));
  expect(Buckets.map(({ Name }) => Name)).toEqual([bootstrap()]);
  cloudformation.destroy();
  s3.destroy();
});

const bootstrap = (): string => `cdk-hnb659fds-assets-${ACCOUNT}-${REGION}`;
