import {
  AttachVolumeCommand,
  CreateSnapshotCommand,
  CreateVolumeCommand,
  type CreateVolumeRequest,
  DeleteNetworkInterfaceCommand,
  DeleteSnapshotCommand,
  DeleteVolumeCommand,
  DescribeNetworkInterfacesCommand,
  DescribeSnapshotsCommand,
  DescribeVolumesCommand,
  type Snapshot,
  type Volume,
} from '@aws-sdk/client-ec2';
import type { WallMs } from '@synkti/core/time';
import { action, type Output, plain, required, whole } from '../wire/action.ts';
import { AwsError } from '../wire/error.ts';
import type { QueryAction } from '../wire/query-service.ts';
import type { Ec2Host } from './host.ts';
import { named, page } from './model/describe.ts';
import { newId, noSuchInstance } from './model/state.ts';
import { tagsFor } from './model/tags.ts';
import type { Ec2Model, Leftover } from './model/types.ts';
import { tagsOutput, VPC_ID } from './output.ts';

/** How long a snapshot is pending. On AWS, it takes minutes. */
const SNAPSHOT_MS = 2_000;

const OF_INSTANCE = 'attachment.instance-id';

const NOT_FOUND = {
  volume: 'InvalidVolume.NotFound',
  snapshot: 'InvalidSnapshot.NotFound',
  'network-interface': 'InvalidNetworkInterfaceID.NotFound',
} as const;

/**
 * Volumes, snapshots, and network interfaces. Machines have no disks, so these have no data. Only separate ones and
 * those that outlived their instance are listed, unless a call asks for the volumes of an instance.
 */
export function volumeActions(host: Ec2Host): [string, QueryAction][] {
  const { model } = host;
  const list = (kind: Leftover['kind'], ids: readonly string[] | undefined, query: Parameters<typeof page>[1]) =>
    page(
      named(
        [...model.leftovers.values()].filter((one) => one.kind === kind),
        ids,
        'id',
        [NOT_FOUND[kind], `The ${kind} '?' does not exist.`],
      ),
      query,
      {
        fields: {
          status: (one) => [statusOf(model, one, host.context().wallMs)],
          'availability-zone': ({ zone }) => [zone],
        },
      },
    );
  const remove = (kind: Leftover['kind'], id: string) => () => {
    const one = leftoverOf(model, kind, id);
    if (statusOf(model, one, host.context().wallMs) === 'in-use') {
      throw new AwsError('VolumeInUse', `Volume ${id} is currently attached to ${one.attachedTo}`);
    }
    model.leftovers.delete(id);
    return {};
  };
  return [
    action(CreateVolumeCommand, (input) => createVolume(host, input)),
    action(AttachVolumeCommand, (input) => {
      const volume = leftoverOf(model, 'volume', required(input, 'VolumeId'));
      const InstanceId = required(input, 'InstanceId');
      const Device = required(input, 'Device');
      return () => {
        const record = model.instances.get(InstanceId)?.record;
        if (record === undefined) throw noSuchInstance(InstanceId);
        if (statusOf(model, volume, host.context().wallMs) !== 'available') {
          throw new AwsError('IncorrectState', `Volume '${volume.id}' is not 'available'.`);
        }
        if (record.zone !== volume.zone) {
          throw new AwsError(
            'InvalidVolume.ZoneMismatch',
            `The volume '${volume.id}' is not in the same availability zone as instance '${InstanceId}'`,
          );
        }
        model.leftovers.set(volume.id, { ...volume, attachedTo: InstanceId });
        return { VolumeId: volume.id, InstanceId, Device, State: 'attaching', DeleteOnTermination: false };
      };
    }),
    action(CreateSnapshotCommand, (input) => {
      const { id: volumeId, zone, sizeGiB = 8 } = leftoverOf(model, 'volume', required(input, 'VolumeId'));
      const tags = tagsFor(input.TagSpecifications, 'snapshot');
      plain(input.Description);
      return () => {
        const { rng, wallMs: createTimeMs } = host.context();
        const id = newId('snap', rng);
        const snapshot: Leftover = { id, kind: 'snapshot', zone, createTimeMs, tags, sizeGiB, volumeId };
        model.leftovers.set(id, snapshot);
        return snapshotOutput(model, snapshot, createTimeMs);
      };
    }),
    action(DescribeVolumesCommand, (input) => {
      if (input.Filters?.some(({ Name }) => Name === OF_INSTANCE)) {
        const fields = {
          [OF_INSTANCE]: ({ Attachments }: Output<Volume>) =>
            (Attachments ?? []).flatMap((one) => one.InstanceId ?? []),
        };
        const separate = [...model.leftovers.values()].filter(({ kind }) => kind === 'volume');
        const all = [...launchedVolumes(model), ...separate.map((one) => volumeOutput(model, one))];
        const { items, NextToken } = page(all, input, { fields });
        return { Volumes: items, NextToken };
      }
      const { items, NextToken } = list('volume', input.VolumeIds, input);
      return { Volumes: items.map((one) => volumeOutput(model, one)), NextToken };
    }),
    action(DescribeSnapshotsCommand, (input) => {
      // All snapshots belong to the account of the emulator.
      plain(input.OwnerIds);
      const { items, NextToken } = list('snapshot', input.SnapshotIds, input);
      return { Snapshots: items.map((one) => snapshotOutput(model, one, host.context().wallMs)), NextToken };
    }),
    action(DescribeNetworkInterfacesCommand, (input) => {
      const { items, NextToken } = list('network-interface', input.NetworkInterfaceIds, input);
      const NetworkInterfaces = items.map((one) => ({
        NetworkInterfaceId: one.id,
        Status: 'available',
        AvailabilityZone: one.zone,
        SubnetId: model.options.zones.find(({ name }) => name === one.zone)?.subnetId,
        VpcId: VPC_ID,
        InterfaceType: 'interface',
        TagSet: tagsOutput(one.tags),
      }));
      return { NetworkInterfaces, NextToken };
    }),
    action(DeleteVolumeCommand, (input) => remove('volume', required(input, 'VolumeId'))),
    action(DeleteSnapshotCommand, (input) => remove('snapshot', required(input, 'SnapshotId'))),
    action(DeleteNetworkInterfaceCommand, (input) =>
      remove('network-interface', required(input, 'NetworkInterfaceId')),
    ),
  ];
}

function leftoverOf(model: Ec2Model, kind: Leftover['kind'], id: string): Leftover {
  const found = model.leftovers.get(id);
  if (found?.kind === kind) return found;
  throw new AwsError(NOT_FOUND[kind], `The ${kind} '${id.slice(0, 100)}' does not exist.`);
}

function createVolume({ model, context }: Ec2Host, input: CreateVolumeRequest): () => Output<Volume> {
  const zone = required(input, 'AvailabilityZone');
  const { SnapshotId: snapshotId = null, ClientToken: clientToken = null } = input;
  const size = whole(input, 'Size', 1, 65_536);
  const rate = whole(input, 'VolumeInitializationRate', 100, 300);
  const tags = tagsFor(input.TagSpecifications, 'volume');
  // These have no effect. They are read, because an unread parameter is rejected.
  plain([input.VolumeType, input.Iops, input.Throughput, input.Encrypted, input.KmsKeyId]);
  return () => {
    if (!model.options.zones.some(({ name }) => name === zone)) {
      throw new AwsError('InvalidParameterValue', `Invalid availability zone: [${zone.slice(0, 40)}]`);
    }
    const snapshot = snapshotId === null ? null : leftoverOf(model, 'snapshot', snapshotId);
    if (snapshot === null && (rate !== undefined || size === undefined)) {
      throw new AwsError('InvalidParameterCombination', 'VolumeInitializationRate requires a snapshot. Size does not.');
    }
    const repeated = [...model.leftovers.values()].find((one) => one.clientToken === clientToken);
    if (clientToken !== null && repeated !== undefined) return volumeOutput(model, repeated);
    const { rng, wallMs: createTimeMs } = context();
    const sizeGiB = size ?? snapshot?.sizeGiB ?? 8;
    const id = newId('vol', rng);
    const volume: Leftover = { id, kind: 'volume', zone, createTimeMs, tags, sizeGiB, snapshotId, clientToken };
    model.leftovers.set(id, volume);
    return { ...volumeOutput(model, volume), State: 'creating' };
  };
}

/** A volume stays when its instance terminates, because `DeleteOnTermination` is false after an attachment. */
function statusOf(model: Ec2Model, one: Leftover, nowMs: WallMs): string {
  if (one.kind === 'snapshot') return nowMs - one.createTimeMs < SNAPSHOT_MS ? 'pending' : 'completed';
  const state = model.instances.get(one.attachedTo ?? '')?.record.state ?? 'terminated';
  return state === 'terminated' ? 'available' : 'in-use';
}

function launchedVolumes({ instances, settings }: Ec2Model): Volume[] {
  const records = [...instances.values()].map(({ record }) => record).filter(({ state }) => state !== 'terminated');
  return records.flatMap(({ instanceId, zone, launchTimeMs, volumes }) =>
    volumes.map((one, index): Volume => {
      const VolumeId = `vol-${index}${instanceId.slice('i-0'.length)}`;
      const { deviceName: Device, isDeletedOnTermination: DeleteOnTermination } = one;
      return {
        VolumeId,
        State: 'in-use',
        Size: one.sizeGiB,
        VolumeType: one.type,
        Iops: one.iops,
        Throughput: one.throughput,
        Encrypted: one.isEncrypted,
        ...(one.isEncrypted && { KmsKeyId: one.keyId ?? settings.defaultEbsKey }),
        AvailabilityZone: zone,
        CreateTime: new Date(launchTimeMs),
        Attachments: [{ VolumeId, InstanceId: instanceId, State: 'attached', Device, DeleteOnTermination }],
      };
    }),
  );
}

function volumeOutput(model: Ec2Model, one: Leftover): Output<Volume> {
  const state = statusOf(model, one, one.createTimeMs);
  return {
    VolumeId: one.id,
    State: state,
    Size: one.sizeGiB ?? 8,
    SnapshotId: one.snapshotId ?? '',
    VolumeType: 'gp3',
    Encrypted: true,
    AvailabilityZone: one.zone,
    CreateTime: new Date(one.createTimeMs),
    Attachments: state === 'in-use' ? [{ VolumeId: one.id, InstanceId: one.attachedTo, State: 'attached' }] : [],
    Tags: tagsOutput(one.tags),
  };
}

function snapshotOutput({ options }: Ec2Model, one: Leftover, nowMs: WallMs): Output<Snapshot> {
  const isPending = nowMs - one.createTimeMs < SNAPSHOT_MS;
  return {
    SnapshotId: one.id,
    VolumeId: one.volumeId,
    State: isPending ? 'pending' : 'completed',
    StartTime: new Date(one.createTimeMs),
    Progress: isPending ? '0%' : '100%',
    OwnerId: options.accountId,
    VolumeSize: one.sizeGiB,
    Encrypted: true,
    Tags: tagsOutput(one.tags),
  };
}
