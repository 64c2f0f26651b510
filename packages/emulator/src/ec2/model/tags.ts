import type { Tag, TagSpecification } from '@aws-sdk/client-ec2';
import type { Context, MonoMs } from '@synkti/core/time';
import { required } from '../../wire/action.ts';
import { AwsError, invalidValue } from '../../wire/error.ts';
import { change, noSuchInstance, seenMs, visibleInstance } from './state.ts';
import type { Ec2Model, Tags } from './types.ts';

const MAX_TAGS = 50;

/** @throws AwsError */
export function tagsIn(given: readonly Tag[] = []): Tags {
  const tags: Record<string, string> = {};
  for (const tag of given) {
    const key = required(tag, 'Key');
    if (Object.hasOwn(tags, key)) throw invalidValue('Tag.Key', key, 'Specify each tag key only once.');
    tags[key] = tag.Value ?? '';
  }
  return tags;
}

/** Rejects invalid tags of a request before it is copied, so that the message contains the full name of a parameter. */
export function checkTagSpecifications(specifications: readonly TagSpecification[] = []): void {
  for (const one of specifications) {
    required(one, 'ResourceType');
    tagsIn(one.Tags);
  }
}

/** Combines the tags of a request for a type of resource. @throws AwsError */
export const tagsFor = (specifications: readonly TagSpecification[] = [], resourceType: string): Tags =>
  Object.assign(
    {},
    ...specifications.filter((one) => required(one, 'ResourceType') === resourceType).map(({ Tags }) => tagsIn(Tags)),
  );

/** Checks tags against EC2's rules. If IMDS shows the tags, keys must be valid in a URL path. @throws AwsError */
export function checkTags(tags: Tags, inMetadata: boolean): void {
  checkNumber(tags);
  for (const [key, value] of Object.entries(tags)) {
    if (key === '' || key.length > 128 || value.length > 256) {
      throw new AwsError(
        'InvalidParameterValue',
        `Tag '${key.slice(0, 40)}': keys have 1 to 128 characters, values at most 256`,
      );
    }
    if (key.toLowerCase().startsWith('aws:')) {
      throw new AwsError(
        'InvalidParameterValue',
        `Value ( ${key.slice(0, 128)} ) for parameter key is invalid. Tag keys starting with 'aws:' are reserved for internal use`,
      );
    }
    if (inMetadata && (!/^[\p{L}\p{N}+\-=.,_:@]+$/u.test(key) || key === '.' || key === '..' || key === '_index')) {
      throw new AwsError(
        'InvalidParameterValue',
        `'${key}' is not a valid tag key for an instance with tags in its metadata. Use only letters, digits, and + - = . , _ : @`,
      );
    }
  }
}

function checkNumber(tags: Tags): void {
  if (Object.keys(tags).filter((key) => !key.startsWith('aws:')).length > MAX_TAGS) {
    throw new AwsError('TagLimitExceeded', `The resultant tag set must not have more than ${MAX_TAGS} user tags.`);
  }
}

interface Taggable {
  readonly tags: Tags;
  readonly inMetadata: boolean;
  set(tags: Tags): void;
}

function taggable(model: Ec2Model, id: string, asOfMs: MonoMs, ctx: Context): Taggable {
  if (model.instances.has(id)) {
    const instance = visibleInstance(model, id, asOfMs);
    const { tags, metadata } = instance.record;
    return {
      tags,
      inMetadata: metadata.InstanceMetadataTags === 'enabled',
      set: (to) => change(model, instance, { tags: to }, ctx),
    };
  }
  const owner = model.fleets.get(id) ?? model.templates.get(id);
  if (owner !== undefined) {
    return {
      tags: owner.tags,
      inMetadata: false,
      set: (to) => {
        owner.tags = to;
      },
    };
  }
  if (id.startsWith('i-')) throw noSuchInstance(id);
  if (id.startsWith('fleet-')) throw new AwsError('InvalidFleetId.NotFound', `The fleet ID '${id}' does not exist`);
  if (id.startsWith('lt-')) {
    throw new AwsError('InvalidLaunchTemplateId.NotFound', `The launch template ID '${id}' does not exist`);
  }
  throw new AwsError('InvalidID', `The ID '${id.slice(0, 100)}' is not valid`);
}

/** Changes all resources or none. @throws AwsError */
export function createTags(model: Ec2Model, ids: readonly string[], tags: Tags, ctx: Context): void {
  const asOfMs = seenMs(model, ctx);
  const owners = ids.map((id) => taggable(model, id, asOfMs, ctx));
  for (const owner of owners) checkTags(tags, owner.inMetadata);
  for (const owner of owners) checkNumber({ ...owner.tags, ...tags });
  for (const owner of owners) owner.set({ ...owner.tags, ...tags });
}

/** With `value` null, deletes tags with any value. Without tags, deletes all except those of AWS. @throws AwsError */
export function deleteTags(
  model: Ec2Model,
  ids: readonly string[],
  tags: readonly { readonly key: string; readonly value: string | null }[],
  ctx: Context,
): void {
  const asOfMs = seenMs(model, ctx);
  const owners = ids.map((id) => taggable(model, id, asOfMs, ctx));
  if (tags.some(({ key }) => key.toLowerCase().startsWith('aws:'))) {
    throw new AwsError('InvalidParameterValue', `Tag keys starting with 'aws:' are reserved for internal use`);
  }
  for (const owner of owners) {
    const kept = Object.entries(owner.tags).filter(
      ([key, value]) =>
        key.startsWith('aws:') ||
        (tags.length > 0 && !tags.some((tag) => tag.key === key && (tag.value === null || tag.value === value))),
    );
    owner.set(Object.fromEntries(kept));
  }
}

interface TagRow {
  readonly ResourceId: string;
  readonly ResourceType: string;
  readonly Key: string;
  readonly Value: string;
  /** For filters. */
  readonly tags: Tags;
}

/** Returns all tags, sorted by resource and key. `instances` contains those that Describe calls show. */
export function allTags(
  model: Ec2Model,
  instances: readonly { readonly instanceId: string; readonly tags: Tags }[],
): TagRow[] {
  const rows = (ResourceId: string, ResourceType: string, tags: Tags): TagRow[] =>
    Object.entries(tags).map(([Key, Value]) => ({ ResourceId, ResourceType, Key, Value, tags: { [Key]: Value } }));
  const order = (row: TagRow): string => `${row.ResourceId}\n${row.Key}`;
  return [
    ...instances.flatMap(({ instanceId, tags }) => rows(instanceId, 'instance', tags)),
    ...[...model.fleets.values()].flatMap(({ fleetId, tags }) => rows(fleetId, 'fleet', tags)),
    ...[...model.templates.values()].flatMap(({ templateId, tags }) => rows(templateId, 'launch-template', tags)),
  ].sort((a, b) => (order(a) < order(b) ? -1 : 1));
}
