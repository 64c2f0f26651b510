/** Parts of responses that several actions share. */
import type { Instance, Tag } from '@aws-sdk/client-ec2';
import type { Output } from '../wire/action.ts';
import { stateOutput } from './model/state.ts';
import type { Ec2Model, InstanceRecord, Tags } from './model/types.ts';

export const tagsOutput = (tags: Tags): Tag[] =>
  Object.keys(tags)
    .sort()
    .map((Key) => ({ Key, Value: tags[Key] ?? '' }));

/** The default VPC. */
export const VPC_ID = 'vpc-00000000000000001';

/** Generates the ID of a related resource from the instance's ID. */
const siblingId = (prefix: string, instanceId: string): string => `${prefix}-${instanceId.slice(2)}`;

/** Locally administered MAC address, unique for each loopback address. */
export const macOf = (privateIp: string): string =>
  ['02', '00', ...privateIp.split('.').map((octet) => Number(octet).toString(16).padStart(2, '0'))].join(':');

export const privateDnsName = (privateIp: string, region: string): string =>
  `ip-${privateIp.replaceAll('.', '-')}.${region === 'us-east-1' ? 'ec2' : `${region}.compute`}.internal`;

/** A terminated instance has no address. */
export function instanceOutput(record: InstanceRecord, { options, subnets }: Ec2Model): Output<Instance> {
  const { instanceId, privateIp, instanceProfile: Arn } = record;
  const groups = record.securityGroupIds.map((id) => ({ GroupId: id, GroupName: id }));
  const isGone = record.state === 'terminated' || record.state === 'shutting-down';
  const VpcId = subnets.find(({ subnetId }) => subnetId === record.subnetId)?.vpcId ?? VPC_ID;
  const place = { SubnetId: record.subnetId, VpcId, PrivateIpAddress: privateIp };
  return {
    InstanceId: instanceId,
    ImageId: record.imageId,
    State: stateOutput(record.state),
    PrivateDnsName: isGone ? '' : privateDnsName(privateIp, options.region),
    PublicDnsName: '',
    StateTransitionReason: record.transitionReason,
    KeyName: record.keyName,
    AmiLaunchIndex: 0,
    InstanceType: record.instanceType,
    LaunchTime: new Date(record.launchTimeMs),
    Placement: { AvailabilityZone: record.zone, GroupName: '', Tenancy: 'default' },
    Monitoring: { State: 'disabled' },
    ...(isGone ? {} : place),
    Architecture: 'x86_64',
    RootDeviceType: 'ebs',
    RootDeviceName: '/dev/xvda',
    VirtualizationType: 'hvm',
    Hypervisor: 'xen',
    ClientToken: record.clientToken,
    EbsOptimized: false,
    EnaSupport: true,
    ...(record.lifecycle === 'spot'
      ? { InstanceLifecycle: 'spot', SpotInstanceRequestId: siblingId('sir', instanceId) }
      : {}),
    StateReason: record.stateReason,
    IamInstanceProfile: Arn === null ? null : { Arn, Id: 'AIPA00000000000000000' },
    SecurityGroups: groups,
    Tags: tagsOutput(record.tags),
    NetworkInterfaces: isGone
      ? []
      : [
          {
            ...place,
            NetworkInterfaceId: siblingId('eni', instanceId),
            MacAddress: macOf(privateIp),
            Status: 'in-use',
            Groups: groups,
            Attachment: { DeviceIndex: 0, Status: 'attached' },
            PrivateIpAddresses: [{ PrivateIpAddress: privateIp, Primary: true }],
          },
        ],
    MetadataOptions: record.metadata,
  };
}
