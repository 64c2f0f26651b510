import type { IamInstanceProfileSpecification, RunInstancesRequest } from '@aws-sdk/client-ec2';
import { after, type Context, NEVER } from '@synkti/core/time';
import { AwsError, invalidValue } from '../../wire/error.ts';
import { emit, newId, remember } from './state.ts';
import { checkTags, tagsFor } from './tags.ts';
import { groupsOf, metadataOf, profileOf, type ResolvedTemplate } from './templates.ts';
import type { CapacityType, Ec2Model, Instance, InstanceRecord, InterruptionAction, Tags } from './types.ts';
import { checkVolume, volumesOf } from './volumes.ts';

export interface Launch {
  readonly instanceType: string;
  readonly zone: string;
  readonly subnetId: string;
  readonly capacityType: CapacityType;
  readonly interruptionBehavior: InterruptionAction;
  readonly clientToken: string;
  readonly fleetId: string | null;
  readonly reservationId: string;
  readonly template: ResolvedTemplate | null;
  /** The request. Its settings take precedence over the template. Its tags are added. */
  readonly own: Pick<
    RunInstancesRequest,
    | 'BlockDeviceMappings'
    | 'ImageId'
    | 'KeyName'
    | 'UserData'
    | 'SecurityGroupIds'
    | 'IamInstanceProfile'
    | 'MetadataOptions'
    | 'TagSpecifications'
  >;
}

/**
 * Every well-formed ID can belong to an image of the user, which the emulator does not know. EC2 resolves `resolve:ssm:...`
 * at each launch. `ami-1234` is the result of the CDK's `MachineImage.lookup` without a cached value.
 */
const IMAGE_ID = /^(?:ami-(?:[0-9a-f]{8}|[0-9a-f]{17}|1234)|resolve:ssm:.+)$/;

/** EC2 rejects an ARN as the name of an instance profile, and a name as its ARN. */
function checkProfile({ Arn, Name }: IamInstanceProfileSpecification = {}): void {
  if (Arn !== undefined && !Arn.startsWith('arn:')) {
    throw invalidValue('iamInstanceProfile.arn', Arn, 'Invalid IAM Instance Profile ARN');
  }
  if (Name !== undefined && !/^[\w+=,.@-]+$/.test(Name)) {
    throw invalidValue('iamInstanceProfile.name', Name, 'Invalid IAM Instance Profile name');
  }
}

/** Launches one instance. Its pool must have capacity. @throws AwsError `InvalidAMIID.Malformed`, `InsufficientFreeAddressesInSubnet`. */
export function launch(model: Ec2Model, what: Launch, ctx: Context): InstanceRecord {
  const data = { ...what.template?.version.data, ...what.own };
  const tags = instanceTags(what);
  const { ImageId: imageId = 'ami-00000000000000000' } = data;
  if (!IMAGE_ID.test(imageId)) {
    throw new AwsError('InvalidAMIID.Malformed', `Invalid id: "${imageId.slice(0, 100)}" (expecting "ami-...")`);
  }
  checkProfile(data.IamInstanceProfile);
  const volumes = volumesOf(what.template?.version.data.BlockDeviceMappings, what.own.BlockDeviceMappings);
  volumes.forEach(checkVolume);
  const privateIp = model.options.nextAddress(what.zone);
  if (privateIp === null) {
    throw new AwsError('InsufficientFreeAddressesInSubnet', `There is no free address in subnet ${what.subnetId}`);
  }
  const record: InstanceRecord = {
    instanceId: newId('i', ctx.rng),
    seq: model.nextSeq++,
    reservationId: what.reservationId,
    state: 'pending',
    stateReason: null,
    transitionReason: '',
    instanceType: what.instanceType,
    zone: what.zone,
    subnetId: what.subnetId,
    privateIp,
    lifecycle: what.capacityType,
    interruptionBehavior: what.interruptionBehavior,
    launchTimeMs: ctx.wallMs,
    clientToken: what.clientToken,
    imageId,
    keyName: data.KeyName ?? null,
    userData: data.UserData ?? null,
    securityGroupIds: groupsOf(data),
    instanceProfile: profileOf(data, model.options),
    metadata: metadataOf(data.MetadataOptions),
    volumes,
    tags,
    statusOk: true,
    runningSinceMs: null,
    interruption: null,
    rebalanceNoticeMs: null,
    maintenance: [],
  };
  const instance: Instance = {
    instanceId: record.instanceId,
    record,
    past: [],
    due: [{ atMs: after(ctx.nowMs, model.options.launchDelayMs), what: 'run' }],
  };
  remember(model, instance, null, ctx.nowMs);
  model.instances.set(record.instanceId, instance);
  emit(model, {
    type: 'state',
    instanceId: record.instanceId,
    from: null,
    to: 'pending',
    cause: 'launch',
    wallMs: ctx.wallMs,
  });
  return record;
}

/** Combines the tags of the template, of the request, and of EC2. @throws AwsError when they violate EC2's rules. */
export function instanceTags({ template, own, fleetId }: Pick<Launch, 'template' | 'own' | 'fleetId'>): Tags {
  const { TagSpecifications = [], MetadataOptions } = template?.version.data ?? {};
  const tags = tagsFor([...TagSpecifications, ...(own.TagSpecifications ?? [])], 'instance');
  const { InstanceMetadataTags } = metadataOf(own.MetadataOptions ?? MetadataOptions);
  checkTags(tags, InstanceMetadataTags === 'enabled');
  return {
    ...tags,
    ...(fleetId !== null && { 'aws:ec2:fleet-id': fleetId }),
    ...(template !== null && {
      'aws:ec2launchtemplate:id': template.id,
      'aws:ec2launchtemplate:version': String(template.version.version),
    }),
  };
}

/** Time of the next scheduled change. */
export function nextDeadlineMs(model: Ec2Model): Context['nowMs'] {
  let next = NEVER;
  for (const { due } of model.instances.values()) for (const { atMs } of due) if (atMs < next) next = atMs;
  return next;
}
