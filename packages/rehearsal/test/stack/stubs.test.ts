/** Tests stubs for resources that a stack imports. */
import { DescribeTargetHealthCommand, RegisterTargetsCommand } from '@aws-sdk/client-elastic-load-balancing-v2';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { startEmulator } from '@synkti/emulator';
import { type AwsEmulator, type Clients, openClients, Stubs } from '@synkti/emulator/test/internals';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { placesOf } from '../../src/stack/places.ts';

const ARN = 'arn:aws:elasticloadbalancing:eu-west-1:111122223333:targetgroup/shared/6d0ecf831eec9f09';
const zones = [{ name: 'eu-west-1a', subnetId: 'subnet-a' }];

let cloud: AwsEmulator;
let clients: Clients;
let notes: string[];
let stubs: Stubs;
let undo: (() => unknown)[];
beforeEach(async () => {
  cloud = await startEmulator({ seed: 1, region: 'eu-west-1', zones, pools: [], machine: null });
  clients = openClients(cloud);
  notes = [];
  undo = [];
  stubs = new Stubs({ cloud, clients, note: (_id, text) => notes.push(text), atEnd: (one) => undo.unshift(one) });
});
afterEach(async () => {
  clients.close();
  await cloud.stop();
});

it('creates an imported target group with the same ARN and a load balancer', async () => {
  await stubs.targetGroup(ARN, '/health');
  await stubs.targetGroup(ARN, '/health');
  expect(cloud.elb.targetGroups().map(({ arn, name }) => [arn, name])).toEqual([[ARN, 'shared']]);
  expect(cloud.elb.balancers().map(({ name }) => name)).toEqual(['imported-1']);
  expect(notes).toEqual([
    expect.stringMatching(/shared\/6d0ecf831eec9f09 belongs to another stack.* health check of \/health/),
  ]);
  const targets = { TargetGroupArn: ARN, Targets: [{ Id: 'i-0123456789abcdef0', Port: 8080 }] };
  await expect(clients.elb.send(new RegisterTargetsCommand(targets))).rejects.toMatchObject({
    name: 'ValidationError',
  });
  const health = await clients.elb.send(new DescribeTargetHealthCommand({ TargetGroupArn: ARN }));
  expect(health.TargetHealthDescriptions ?? []).toEqual([]);
  for (const one of undo) await one();
  expect(cloud.elb.targetGroups()).toEqual([]);
  expect(cloud.elb.balancers()).toEqual([]);
});

it('creates an empty bucket unless it exists', async () => {
  cloud.s3.createBucket('own');
  await stubs.bucket('own');
  await stubs.bucket('models');
  await stubs.bucket('models');
  expect(notes).toEqual(['The bucket models belongs to another stack. The emulator uses an empty one instead.']);
  for (const Bucket of ['own', 'models']) await clients.s3.send(new PutObjectCommand({ Bucket, Key: 'a', Body: 'x' }));
  for (const one of undo) await one();
  expect(cloud.s3.objects().map(({ bucket }) => bucket)).toEqual(['own']);
});

it('finds imported target groups before the deployment', () => {
  const workload = { kind: 'process', name: 'a', command: ['x'], port: 80, health: { path: '/up' } };
  const spec = (groups: string): string =>
    `{"format":1,"version":1,"cluster":"web","clusterUid":"e","desired":1,"launch":{"instanceTypes":["m7g.large"],"subnets":[{"zone":"eu-west-1b","subnetId":"subnet-x"}]},"workloads":[${JSON.stringify(workload).slice(0, -1)},"targetGroupArns":[${groups}]}]}`;
  const places = placesOf(
    {
      Resources: {
        Targets: { Type: 'AWS::ElasticLoadBalancingV2::TargetGroup' },
        Spec: {
          Type: 'AWS::SSM::Parameter',
          Properties: {
            Name: '/synkti/web/spec',
            Type: 'String',
            Value: { 'Fn::Sub': spec(`"${ARN}","\${Targets}"`) },
          },
        },
      },
    },
    { region: 'eu-west-1' },
  );
  expect(places.targetGroups).toEqual([{ arn: ARN, healthPath: '/up' }]);
  expect(places.pools).toEqual([{ instanceType: 'm7g.large', zone: 'eu-west-1b' }]);
  expect(places.subnets).toEqual([{ subnetId: 'subnet-x', zone: 'eu-west-1b' }]);
});
