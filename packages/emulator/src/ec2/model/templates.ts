import type {
  InstanceMetadataOptionsRequest,
  LaunchTemplateSpecification,
  RequestLaunchTemplateData,
} from '@aws-sdk/client-ec2';
import type { Context } from '@synkti/core/time';
import { oneOf, supported } from '../../wire/action.ts';
import { AwsError } from '../../wire/error.ts';
import { newId } from './state.ts';
import { checkTagSpecifications, checkTags, tagsIn } from './tags.ts';
import type { Ec2Model, Ec2Options, InstanceRecord, LaunchTemplate, Tags, TemplateVersion } from './types.ts';

const MAX_TEMPLATES = 5_000;
const MAX_VERSIONS = 10_000;

export interface ResolvedTemplate {
  readonly id: string;
  readonly tags: Tags;
  readonly version: TemplateVersion;
}

type VersionInput = Pick<TemplateVersion, 'description' | 'data'>;

export function createTemplate(
  model: Ec2Model,
  { name, tags, ...first }: VersionInput & { readonly name: string; readonly tags: Tags },
  ctx: Context,
): LaunchTemplate {
  if (!/^[a-zA-Z0-9().\-/_]{3,128}$/.test(name)) {
    throw new AwsError(
      'InvalidLaunchTemplateName.MalformedException',
      'A launch template name has 3 to 128 letters, digits and ( ) . - / _',
    );
  }
  if ([...model.templates.values()].some((one) => one.name === name)) {
    throw new AwsError('InvalidLaunchTemplateName.AlreadyExistsException', 'Launch template name already in use.');
  }
  if (model.templates.size >= MAX_TEMPLATES)
    throw new AwsError('LaunchTemplateLimitExceeded', 'Too many launch templates');
  checkTags(tags, false);
  const templateId = newId('lt', ctx.rng);
  const template = { templateId, name, createTimeMs: ctx.wallMs, defaultVersion: 1, tags, versions: [] };
  createTemplateVersion(template, first, ctx);
  model.templates.set(templateId, template);
  return template;
}

/** Settings without an effect in the emulator are stored and described again, as EC2 does. @throws AwsError */
export function createTemplateVersion(template: LaunchTemplate, input: VersionInput, ctx: Context): TemplateVersion {
  const { InstanceMarketOptions, MetadataOptions, TagSpecifications = [] } = input.data;
  if (InstanceMarketOptions !== undefined) {
    // EC2 accepts such a template, but rejects it in every fleet. Reject it immediately.
    throw new AwsError('InvalidParameterValue', 'A launch template for fleets cannot have InstanceMarketOptions');
  }
  metadataOf(MetadataOptions);
  const latest = template.versions.at(-1)?.version ?? 0;
  if (latest >= MAX_VERSIONS) throw new AwsError('LaunchTemplateVersionLimitExceeded', 'Too many versions');
  checkTagSpecifications(TagSpecifications);
  for (const { Tags } of TagSpecifications) checkTags(tagsIn(Tags), false);
  const version: TemplateVersion = { version: latest + 1, createTimeMs: ctx.wallMs, ...input };
  template.versions.push(version);
  return version;
}

/** Adds EC2's defaults. @throws AwsError */
export function metadataOf(given: InstanceMetadataOptionsRequest = {}): InstanceRecord['metadata'] {
  const { HttpPutResponseHopLimit = 1 } = given;
  if (!(Number.isInteger(HttpPutResponseHopLimit) && HttpPutResponseHopLimit >= 1 && HttpPutResponseHopLimit <= 64)) {
    throw new AwsError(
      'InvalidParameterValue',
      `A value of '${HttpPutResponseHopLimit}' is not valid for HttpPutResponseHopLimit. Specify a value between 1 and 64 and try again.`,
    );
  }
  return {
    State: 'applied',
    HttpTokens: oneOf(given, 'HttpTokens', ['optional', 'required']) ?? 'required',
    HttpPutResponseHopLimit,
    HttpEndpoint: oneOf(given, 'HttpEndpoint', ['enabled', 'disabled']) ?? 'enabled',
    HttpProtocolIpv6: supported(given, 'HttpProtocolIpv6', ['disabled']) ?? 'disabled',
    InstanceMetadataTags: oneOf(given, 'InstanceMetadataTags', ['enabled', 'disabled']) ?? 'disabled',
  };
}

/** Returns the ARN of the instance profile, which the settings can name; null without a profile. */
export function profileOf(
  { IamInstanceProfile: { Arn, Name } = {} }: RequestLaunchTemplateData,
  { accountId }: Pick<Ec2Options, 'accountId'>,
): string | null {
  return Arn ?? (Name === undefined ? null : `arn:aws:iam::${accountId}:instance-profile/${Name}`);
}

/** The security groups of a launch. They can be in the settings of its network interfaces. */
export const groupsOf = ({ SecurityGroupIds = [], NetworkInterfaces = [] }: RequestLaunchTemplateData): string[] =>
  SecurityGroupIds.length > 0 ? SecurityGroupIds : NetworkInterfaces.flatMap(({ Groups = [] }) => Groups);

/** Finds a template by ID or name. @throws AwsError */
export function templateOf(model: Ec2Model, id: string | undefined, name: string | undefined): LaunchTemplate {
  if ((id === undefined) === (name === undefined)) {
    throw new AwsError('InvalidParameterCombination', 'Specify either LaunchTemplateId or LaunchTemplateName');
  }
  if (id !== undefined) {
    const template = model.templates.get(id);
    if (template !== undefined) return template;
    if (!/^lt-[0-9a-f]{8,17}$/.test(id)) {
      throw new AwsError(
        'InvalidLaunchTemplateId.Malformed',
        `The specified launch template ID '${id.slice(0, 100)}' is malformed.`,
      );
    }
    throw new AwsError(
      'InvalidLaunchTemplateId.NotFound',
      `The specified launch template, with template ID ${id}, does not exist.`,
    );
  }
  for (const template of model.templates.values()) if (template.name === name) return template;
  throw new AwsError(
    'InvalidLaunchTemplateName.NotFoundException',
    `No launch template is named '${name?.slice(0, 128)}'`,
  );
}

/** A version by number, `$Latest` or `$Default`. @throws AwsError `InvalidLaunchTemplateId.VersionNotFound` */
export function versionOf(template: LaunchTemplate, version: string): TemplateVersion {
  const wanted =
    version === '$Latest'
      ? template.versions.at(-1)?.version
      : version === '$Default'
        ? template.defaultVersion
        : Number(version);
  const found = template.versions.find((one) => one.version === wanted);
  if (found !== undefined) return found;
  throw new AwsError(
    'InvalidLaunchTemplateId.VersionNotFound',
    `Could not find the specified version ${version.slice(0, 20)} for the launch template with ID ${template.templateId}.`,
  );
}

/** @throws AwsError */
export function resolveTemplate(
  model: Ec2Model,
  { LaunchTemplateId, LaunchTemplateName, Version = '$Default' }: LaunchTemplateSpecification,
): ResolvedTemplate {
  const template = templateOf(model, LaunchTemplateId, LaunchTemplateName);
  return { id: template.templateId, tags: template.tags, version: versionOf(template, Version) };
}
