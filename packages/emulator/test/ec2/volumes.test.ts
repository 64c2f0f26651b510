/** Tests volumes and snapshots with the SDK. */
import {
  AttachVolumeCommand,
  CreateSnapshotCommand,
  CreateVolumeCommand,
  DeleteSnapshotCommand,
  DeleteVolumeCommand,
  DescribeSnapshotsCommand,
  DescribeVolumesCommand,
  EC2Client,
  RunInstancesCommand,
} from '@aws-sdk/client-ec2';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type AwsEmulator, startEmulator } from '../../src/emulator.ts';
import { signedFetch } from '../sign.ts';

const zones = ['a', 'b'].map((letter) => ({ name: `eu-west-1${letter}`, subnetId: `subnet-${letter}` }));
const pool = { instanceType: 'm7i.large', zone: 'eu-west-1a', spotPrice: 0.03, onDemandPrice: 0.1, capacity: null };
const Tags = [{ Key: 'owner', Value: 'me' }];

let cloud: AwsEmulator;
let ec2: EC2Client;
beforeAll(async () => {
  cloud = await startEmulator({ seed: 1, region: 'eu-west-1', zones, pools: [pool], machine: null });
  ec2 = new EC2Client({
    endpoint: cloud.endpoint,
    region: cloud.region,
    credentials: cloud.userKeys,
    maxAttempts: 1,
  });
});
afterAll(async () => {
  ec2.destroy();
  await cloud.stop();
});

async function createVolume(AvailabilityZone: string, SnapshotId?: string): Promise<string> {
  const rate = SnapshotId === undefined ? {} : { SnapshotId, VolumeInitializationRate: 300 };
  const TagSpecifications = [{ ResourceType: 'volume' as const, Tags }];
  const answer = await ec2.send(new CreateVolumeCommand({ AvailabilityZone, Size: 9, TagSpecifications, ...rate }));
  expect(answer).toMatchObject({ State: 'creating', Size: 9, Tags });
  return answer.VolumeId ?? '';
}

it('attaches a volume to an instance in the same zone', async () => {
  const run = {
    ImageId: 'ami-00000001',
    InstanceType: 'm7i.large' as const,
    SubnetId: 'subnet-a',
    MinCount: 1,
    MaxCount: 1,
  };
  const { Instances = [] } = await ec2.send(new RunInstancesCommand(run));
  const attach = (VolumeId: string) =>
    ec2.send(new AttachVolumeCommand({ VolumeId, InstanceId: Instances[0]?.InstanceId, Device: '/dev/sdf' }));
  const [here, there] = [await createVolume('eu-west-1a'), await createVolume('eu-west-1b')];
  await expect(attach(there)).rejects.toMatchObject({ name: 'InvalidVolume.ZoneMismatch' });
  expect(await attach(here)).toMatchObject({ State: 'attaching', DeleteOnTermination: false });
  await expect(attach(here)).rejects.toMatchObject({ name: 'IncorrectState' });
  await expect(ec2.send(new DeleteVolumeCommand({ VolumeId: here }))).rejects.toMatchObject({ name: 'VolumeInUse' });
  const Filters = [{ Name: 'status', Values: ['available'] }];
  const { Volumes = [] } = await ec2.send(new DescribeVolumesCommand({ Filters }));
  expect(Volumes.map(({ VolumeId }) => VolumeId)).toEqual([there]);
});

it('creates a volume from a completed snapshot', async () => {
  const VolumeId = await createVolume('eu-west-1a');
  const TagSpecifications = [{ ResourceType: 'snapshot' as const, Tags }];
  const created = await ec2.send(new CreateSnapshotCommand({ VolumeId, TagSpecifications }));
  expect(created).toMatchObject({ State: 'pending', VolumeId, VolumeSize: 9, Tags });
  const Filters = [
    { Name: 'tag:owner', Values: ['me'] },
    { Name: 'status', Values: ['completed'] },
  ];
  const completed = async () =>
    (await ec2.send(new DescribeSnapshotsCommand({ OwnerIds: ['self'], Filters }))).Snapshots?.length;
  await expect.poll(completed, { timeout: 60_000 }).toBe(1);
  await createVolume('eu-west-1b', created.SnapshotId);
  const remove = () => ec2.send(new DeleteSnapshotCommand({ SnapshotId: created.SnapshotId }));
  await remove();
  await expect(remove()).rejects.toMatchObject({ name: 'InvalidSnapshot.NotFound' });
  await expect(createVolume('eu-west-1a', 'snap-1')).rejects.toMatchObject({ name: 'InvalidSnapshot.NotFound' });
});

it('confirms a deletion, which the SDK hides', async () => {
  const VolumeId = await createVolume('eu-west-1a');
  const answer = await signedFetch({
    url: cloud.endpoint,
    service: 'ec2',
    keys: cloud.userKeys,
    body: new URLSearchParams({ Action: 'DeleteVolume', Version: '2016-11-15', VolumeId }).toString(),
  });
  expect(await answer.text()).toContain('<return>true</return>');
});
