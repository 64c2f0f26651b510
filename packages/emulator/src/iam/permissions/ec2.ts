/**
 * Permissions for calls to EC2, from AWS's table of actions, resources, and condition keys.
 *
 * A launch needs permission for every resource that it uses or creates. Tags in a launch need `ec2:CreateTags` with the
 * condition key `ec2:CreateAction`: `CreateFleet` for tags in the fleet's request, `RunInstances` for tags in a
 * template.
 *
 * @see https://docs.aws.amazon.com/service-authorization/latest/reference/list_amazonec2.html
 */
import {
  CreateFleetCommand,
  type CreateFleetRequest,
  CreateTagsCommand,
  type LaunchTemplateSpecification,
  type RequestLaunchTemplateData,
  RunInstancesCommand,
  type RunInstancesRequest,
  type TagSpecification,
} from '@aws-sdk/client-ec2';
import { targets } from '../../ec2/model/fleet.ts';
import type { Launch } from '../../ec2/model/launch.ts';
import { tagsFor } from '../../ec2/model/tags.ts';
import { groupsOf, profileOf, type ResolvedTemplate, resolveTemplate, templateOf } from '../../ec2/model/templates.ts';
import type { Ec2Model, InstanceVolume, Tags } from '../../ec2/model/types.ts';
import { volumesOf } from '../../ec2/model/volumes.ts';
import { subnetOwner } from '../../ec2/networks.ts';
import { inputOf } from '../../wire/action.ts';
import type { Params } from '../../wire/form.ts';
import type { Permission } from '../evaluate.ts';
import { type Context, needs, type PermissionHost, requestTags, resourceTags } from './permission.ts';

export function ec2Permissions(host: PermissionHost, action: string, params: Params): Permission[] {
  const { model } = host;
  const arn = (kind: string, id: string): string => arnOf(model, kind, id);
  const permission = (resource?: string, context?: Context): Permission => needs(`ec2:${action}`, resource, context);
  const known = (id: string): Permission => {
    const resource = arn(kindOf(id), id);
    const { tags, context } = whatIs(model, id);
    return permission(resource, { ...context, ...resourceTags(tags, 'ec2:ResourceTag'), 'aws:ARN': resource });
  };
  // All actions send them like CreateFleet.
  const specified = (kind: string): Tags => tagsFor(inputOf(CreateFleetCommand, params).TagSpecifications, kind);
  switch (action) {
    case 'RunInstances':
      return runPermissions(host, inputOf(RunInstancesCommand, params));
    case 'CreateFleet':
      return fleetPermissions(host, inputOf(CreateFleetCommand, params));
    case 'GetConsoleOutput':
    case 'TerminateInstances':
      return params.strings('InstanceId').map(known);
    case 'CreateTags':
    case 'DeleteTags': {
      const { Resources = [], Tags = [] } = inputOf(CreateTagsCommand, params);
      // DeleteTags accepts a key several times, with different values.
      const tags = requestTags(Object.fromEntries(Tags.map(({ Key = '', Value = '' }) => [Key, Value])));
      return Resources.map(known).map((one) => ({ ...one, context: { ...one.context, ...tags } }));
    }
    case 'CreateLaunchTemplate':
      return [permission(arn('launch-template', '*'), requestTags(specified('launch-template')))];
    case 'CreateLaunchTemplateVersion':
    case 'DeleteLaunchTemplate': {
      const id = params.string('LaunchTemplateId');
      const template = find(() => templateOf(model, id, params.string('LaunchTemplateName')));
      return [known(template?.templateId ?? id ?? 'lt-unknown')];
    }
    case 'AuthorizeSecurityGroupIngress':
    case 'AuthorizeSecurityGroupEgress':
    case 'RevokeSecurityGroupIngress':
    case 'RevokeSecurityGroupEgress':
      return [known(params.string('GroupId') ?? 'sg-unknown')];
    case 'AttachVolume':
      return [known(params.string('VolumeId') ?? 'vol-unknown'), known(params.string('InstanceId') ?? 'i-unknown')];
    case 'CreateVolume':
    case 'CreateSnapshot': {
      const [kind, source] =
        action === 'CreateVolume'
          ? ['volume', params.string('SnapshotId')]
          : ['snapshot', params.string('VolumeId') ?? 'vol-unknown'];
      const tags = specified(kind);
      return [
        permission(arn(kind, '*'), requestTags(tags)),
        ...(source === undefined ? [] : [known(source)]),
        ...tagPermissions(model, action, kind, tags),
      ];
    }
    case 'DeleteVolume':
    case 'DeleteSnapshot':
    case 'DeleteNetworkInterface': {
      const names = ['VolumeId', 'SnapshotId', 'NetworkInterfaceId'];
      const ids = names.flatMap((name) => params.string(name) ?? []);
      // If two callers delete the same resource, the second call fails with the code NotFound, and not because of its role.
      return ids.filter((id) => model.leftovers.has(id)).map(known);
    }
    default:
      // Describe calls have no resources.
      return [permission()];
  }
}

function fleetPermissions(host: PermissionHost, input: CreateFleetRequest): Permission[] {
  const { model } = host;
  const { TagSpecifications, LaunchTemplateConfigs = [] } = input;
  const { fleetTemplateResources, fleetInstanceTypeKey } = model.options.behavior;
  const fleet = (resource: string, context?: Context): Permission => needs('ec2:CreateFleet', resource, context);
  const created = (kind: string, more?: Context): Permission =>
    fleet(arnOf(model, kind, '*'), { ...requestTags(tagsFor(TagSpecifications, kind)), ...more });
  const permissions = [
    created('fleet'),
    ...tagPermissions(model, 'CreateFleet', 'fleet', tagsFor(TagSpecifications, 'fleet')),
  ];
  const spot = targets(input).some(({ capacityType }) => capacityType === 'spot');
  for (const { LaunchTemplateSpecification = {}, Overrides = [] } of LaunchTemplateConfigs) {
    const template = templateIn(model, LaunchTemplateSpecification);
    if (template === null) continue;
    const { data } = template.version;
    const resource = arnOf(model, 'launch-template', template.id);
    const all = (key: 'SubnetId' | 'ImageId' | 'InstanceType'): readonly string[] => [
      ...new Set(Overrides.flatMap((one) => one[key] ?? [])),
    ];
    const own = { subnets: all('SubnetId'), images: all('ImageId'), groups: [] };
    const instanceTypes = all('InstanceType');
    const volumes = (Overrides.length > 0 ? Overrides : [{}]).flatMap((one) =>
      volumesOf(data.BlockDeviceMappings, one.BlockDeviceMappings),
    );
    const hasType = instanceTypes.length > 0 && fleetInstanceTypeKey !== 'absent';
    const ofTemplate = fleetTemplateResources === 'checked' ? data : {};
    permissions.push(
      fleet(resource, { ...resourceTags(template.tags, 'ec2:ResourceTag'), 'aws:ARN': resource }),
      created('volume'),
      created('instance', hasType ? { 'ec2:InstanceType': instanceTypes } : {}),
      ...own.subnets.map((id) => fleet(arnOf(model, 'subnet', id))),
      ...imagesOf(own.images, ofTemplate).map((id) => fleet(arnOf(model, 'image', id))),
      ...groupsOf(ofTemplate).map((id) => fleet(arnOf(model, 'security-group', id))),
      ...launchPermissions(host, {
        template,
        data,
        own,
        instanceTypes,
        volumes,
        spot,
        TagSpecifications,
        by: 'CreateFleet',
      }),
    );
  }
  return permissions;
}

function runPermissions(host: PermissionHost, input: RunInstancesRequest): Permission[] {
  const { LaunchTemplate, SubnetId, ImageId, SecurityGroupIds: groups = [], TagSpecifications } = input;
  const template = LaunchTemplate === undefined ? null : templateIn(host.model, LaunchTemplate);
  const data = { ...template?.version.data, ...input };
  return launchPermissions(host, {
    template,
    data,
    own: { subnets: [SubnetId ?? []].flat(), images: [ImageId ?? []].flat(), groups },
    instanceTypes: [data.InstanceType ?? []].flat(),
    volumes: volumesOf(data.BlockDeviceMappings),
    spot: input.InstanceMarketOptions?.MarketType === 'spot',
    TagSpecifications,
    by: 'RunInstances',
  });
}

interface LaunchScope {
  readonly template: ResolvedTemplate | null;
  /** Settings of the template, replaced by those of the request. */
  readonly data: Launch['own'];
  /** Resources in the request. They replace those of the template. */
  readonly own: Readonly<Record<'subnets' | 'images' | 'groups', readonly string[]>>;
  readonly instanceTypes: readonly string[];
  readonly volumes: readonly InstanceVolume[];
  readonly spot: boolean;
  /** The tags in the request. */
  readonly TagSpecifications: TagSpecification[] | undefined;
  /** The action that the caller requested. */
  readonly by: 'CreateFleet' | 'RunInstances';
}

const imagesOf = (own: readonly string[], { ImageId }: RequestLaunchTemplateData): readonly string[] =>
  own.length > 0 ? own : [ImageId ?? []].flat();

function launchPermissions(host: PermissionHost, scope: LaunchScope): Permission[] {
  const { model } = host;
  const { data, template, own, by } = scope;
  const profile = profileOf(data, model.options);
  /** `isOwn` is true when the request, not the template, names the resource. */
  const run = (resource: string, context: Context = {}, isOwn = false): Permission =>
    needs('ec2:RunInstances', resource, {
      // AWS documents none for spot instance requests.
      ...(resource.includes(':spot-instances-request/') ? {} : templateKeys(host, scope, isOwn)),
      'ec2:InstanceMarketType': scope.spot ? 'spot' : 'on-demand',
      ...context,
    });
  const permissions: Permission[] = [];
  const made = ['instance', 'volume', 'network-interface', ...(scope.spot ? ['spot-instances-request'] : [])];
  const subnetArns = own.subnets.map((id) => arnOf(model, 'subnet', id));
  for (const kind of made) {
    const ofTemplate = tagsFor(template?.version.data.TagSpecifications, kind);
    const requested = tagsFor(scope.TagSpecifications, kind);
    const tags = { ...ofTemplate, ...requested };
    const more: Context =
      kind === 'instance'
        ? {
            'ec2:MetadataHttpTokens': data.MetadataOptions?.HttpTokens ?? 'required',
            ...(profile === null ? {} : { 'ec2:InstanceProfile': profile }),
          }
        : kind === 'network-interface' && subnetArns[0] !== undefined
          ? { 'ec2:Subnet': subnetArns[0] }
          : {};
    for (const variant of variantsOf(kind, scope))
      permissions.push(run(arnOf(model, kind, '*'), { ...requestTags(tags), ...more, ...variant }));
    const isSeparate = model.options.behavior.launchTagChecks === 'separate';
    if (isSeparate) permissions.push(...tagPermissions(model, 'RunInstances', kind, ofTemplate));
    permissions.push(...tagPermissions(model, by, kind, isSeparate ? requested : tags));
  }
  if (template !== null) {
    permissions.push(run(arnOf(model, 'launch-template', template.id), resourceTags(template.tags, 'ec2:ResourceTag')));
  }
  const groups = own.groups.length > 0 ? own.groups : groupsOf(data);
  permissions.push(
    ...subnetArns.map((resource) => run(resource, {}, true)),
    ...groups.map((id) => run(arnOf(model, 'security-group', id), {}, own.groups.length > 0)),
    ...imagesOf(own.images, data).map((id) => run(arnOf(model, 'image', id), {}, own.images.length > 0)),
  );
  if (data.KeyName !== undefined) permissions.push(run(arnOf(model, 'key-pair', data.KeyName)));
  if (profile !== null) {
    permissions.push(
      needs('iam:PassRole', host.iam.roleOfProfile(profile).arn, { 'iam:PassedToService': 'ec2.amazonaws.com' }),
    );
  }
  return permissions;
}

/** EC2 checks each pool that it tries. The emulator checks all types and volumes, and one denial denies the whole call. */
function variantsOf(kind: string, { instanceTypes, volumes }: LaunchScope): readonly Context[] {
  if (kind === 'instance' && instanceTypes.length > 0)
    return instanceTypes.map((type) => ({ 'ec2:InstanceType': type }));
  if (kind !== 'volume') return [{}];
  const distinct = new Map(volumes.map((volume) => [JSON.stringify(volume), volume]));
  return [...distinct.values()].map(({ type, sizeGiB, iops, throughput, isEncrypted }) => ({
    'ec2:VolumeType': type,
    'ec2:VolumeSize': String(sizeGiB),
    'ec2:VolumeIops': String(iops),
    'ec2:VolumeThroughput': String(throughput),
    'ec2:Encrypted': String(isEncrypted),
  }));
}

/** Condition keys that connect a launch to its template. */
function templateKeys({ model }: PermissionHost, { template, by }: LaunchScope, isOwn: boolean): Context {
  const { behavior } = model.options;
  const ofFleet = by === 'CreateFleet';
  const via: Context = ofFleet && behavior.fleetViaAwsServiceKey === 'present' ? { 'aws:ViaAWSService': 'true' } : {};
  if (template === null || (ofFleet && behavior.fleetLaunchTemplateKeys === 'absent')) return via;
  return {
    ...via,
    'ec2:LaunchTemplate': arnOf(model, 'launch-template', template.id),
    'ec2:IsLaunchTemplateResource': String(!isOwn),
  };
}

function tagPermissions(model: Ec2Model, createAction: string, kind: string, tags: Tags): Permission[] {
  if (Object.keys(tags).length === 0) return [];
  const context = { 'ec2:CreateAction': createAction, ...requestTags(tags) };
  return [needs('ec2:CreateTags', arnOf(model, kind, '*'), context)];
}

const templateIn = (model: Ec2Model, template: LaunchTemplateSpecification): ResolvedTemplate | null =>
  find(() => resolveTemplate(model, template));

/** Returns null for a missing resource, because the call itself reports it. */
function find<T>(look: () => T): T | null {
  try {
    return look();
  } catch {
    return null;
  }
}

/** The ARNs of images and snapshots have no account, and that of a shared subnet has the account of its owner. */
function arnOf(model: Ec2Model, kind: string, id: string): string {
  const owner = kind === 'subnet' ? subnetOwner(model, id) : model.options.accountId;
  return `arn:aws:ec2:${model.options.region}:${kind === 'image' || kind === 'snapshot' ? '' : owner}:${kind}/${id}`;
}

const KINDS: Readonly<Record<string, string>> = {
  i: 'instance',
  fleet: 'fleet',
  lt: 'launch-template',
  vol: 'volume',
  snap: 'snapshot',
  eni: 'network-interface',
  sir: 'spot-instances-request',
  subnet: 'subnet',
  sg: 'security-group',
  vpc: 'vpc',
};

const kindOf = (id: string): string => KINDS[id.split('-')[0] ?? ''] ?? 'unknown';

function whatIs(model: Ec2Model, id: string): { tags: Tags; context: Context } {
  const record = model.instances.get(id)?.record;
  if (record !== undefined) {
    return {
      tags: record.tags,
      context: {
        'ec2:InstanceID': id,
        'ec2:InstanceType': record.instanceType,
        'ec2:AvailabilityZone': record.zone,
        ...(record.instanceProfile === null ? {} : { 'ec2:InstanceProfile': record.instanceProfile }),
      },
    };
  }
  const { tags = {} } = model.fleets.get(id) ?? model.templates.get(id) ?? model.leftovers.get(id) ?? {};
  return { tags, context: {} };
}
