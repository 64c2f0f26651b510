import {
  CreateLaunchTemplateCommand,
  CreateLaunchTemplateVersionCommand,
  DeleteLaunchTemplateCommand,
  DescribeLaunchTemplatesCommand,
  DescribeLaunchTemplateVersionsCommand,
  type DescribeLaunchTemplateVersionsRequest,
  type LaunchTemplate as LaunchTemplateOutput,
  type LaunchTemplateVersion,
} from '@aws-sdk/client-ec2';
import { action, type Output, plain, required } from '../wire/action.ts';
import { AwsError } from '../wire/error.ts';
import type { QueryAction } from '../wire/query-service.ts';
import type { Ec2Host } from './host.ts';
import { page } from './model/describe.ts';
import { refuseMismatch } from './model/fleet.ts';
import { tagsFor } from './model/tags.ts';
import { createTemplate, createTemplateVersion, templateOf, versionOf } from './model/templates.ts';
import type { Ec2Model, LaunchTemplate, TemplateVersion } from './model/types.ts';
import { tagsOutput } from './output.ts';

export function templateActions({ model, context }: Ec2Host): [string, QueryAction][] {
  // Limited by the number of templates.
  const tokens = new Map<string, { readonly fingerprint: string; readonly template: LaunchTemplate }>();
  const CreatedBy = `arn:aws:iam::${model.options.accountId}:root`;
  const templateOutput = (template: LaunchTemplate): Output<LaunchTemplateOutput> => ({
    LaunchTemplateId: template.templateId,
    LaunchTemplateName: template.name,
    CreateTime: new Date(template.createTimeMs),
    CreatedBy,
    DefaultVersionNumber: template.defaultVersion,
    LatestVersionNumber: template.versions.at(-1)?.version,
    Tags: tagsOutput(template.tags),
  });
  const versionOutput = (template: LaunchTemplate, version: TemplateVersion): Output<LaunchTemplateVersion> => ({
    LaunchTemplateId: template.templateId,
    LaunchTemplateName: template.name,
    VersionNumber: version.version,
    VersionDescription: version.description,
    CreateTime: new Date(version.createTimeMs),
    CreatedBy,
    DefaultVersion: version.version === template.defaultVersion,
    LaunchTemplateData: version.data,
  });
  return [
    action(CreateLaunchTemplateCommand, (input) => {
      const { ClientToken: token = '', TagSpecifications = [] } = input;
      const stray = TagSpecifications.find((one) => required(one, 'ResourceType') !== 'launch-template');
      if (stray !== undefined) {
        throw new AwsError('InvalidParameterValue', `'${stray.ResourceType}' is not launch-template`);
      }
      const what = {
        name: required(input, 'LaunchTemplateName'),
        description: input.VersionDescription ?? null,
        data: plain(input.LaunchTemplateData) ?? {},
        tags: tagsFor(TagSpecifications, 'launch-template'),
      };
      return () => {
        const fingerprint = JSON.stringify(what);
        const earlier = tokens.get(token);
        if (earlier !== undefined && model.templates.get(earlier.template.templateId) === earlier.template) {
          refuseMismatch(earlier, fingerprint);
          return { LaunchTemplate: templateOutput(earlier.template) };
        }
        const template = createTemplate(model, what, context());
        if (token !== '') tokens.set(token, { fingerprint, template });
        return { LaunchTemplate: templateOutput(template) };
      };
    }),
    action(CreateLaunchTemplateVersionCommand, (input) => {
      const template = templateOf(model, input.LaunchTemplateId, input.LaunchTemplateName);
      const { SourceVersion: source, VersionDescription: description = null, ClientToken: _ } = input;
      // The data replaces the data of the source field by field.
      const before = source === undefined ? {} : versionOf(template, source).data;
      const data = { ...before, ...plain(input.LaunchTemplateData) };
      return () => {
        const version = createTemplateVersion(template, { description, data }, context());
        return { LaunchTemplateVersion: versionOutput(template, version) };
      };
    }),
    action(DeleteLaunchTemplateCommand, (input) => {
      const template = templateOf(model, input.LaunchTemplateId, input.LaunchTemplateName);
      return () => {
        model.templates.delete(template.templateId);
        return { LaunchTemplate: templateOutput(template) };
      };
    }),
    action(DescribeLaunchTemplatesCommand, (input) => {
      const { LaunchTemplateIds: ids = [], LaunchTemplateNames: names = [] } = input;
      const found =
        ids.length + names.length === 0
          ? [...model.templates.values()]
          : [
              ...ids.map((id) => describedTemplate(model, id)),
              ...names.map((name) => templateOf(model, undefined, name)),
            ];
      const fields = { 'launch-template-name': ({ name }: LaunchTemplate) => [name] };
      const { items, NextToken } = page(found, input, { fewest: 1, fields });
      return { LaunchTemplates: items.map(templateOutput), NextToken };
    }),
    action(DescribeLaunchTemplateVersionsCommand, (input) => {
      const rows = versionsIn(model, input).map(([template, version]) => versionOutput(template, version));
      // Leaves the filters unread, so they are refused.
      const pages = { MaxResults: input.MaxResults, NextToken: input.NextToken };
      const { items, NextToken } = page(rows, pages, { fewest: 1 });
      return { LaunchTemplateVersions: items, NextToken };
    }),
  ];
}

/** EC2 uses different error codes in this action than in a launch. */
function describedTemplate(model: Ec2Model, id: string): LaunchTemplate {
  try {
    return templateOf(model, id, undefined);
  } catch (error) {
    if (!(error instanceof AwsError) || error.code !== 'InvalidLaunchTemplateId.NotFound') throw error;
    throw new AwsError(error.code, 'At least one of the launch templates specified in the request does not exist.');
  }
}

function versionsIn(
  model: Ec2Model,
  input: DescribeLaunchTemplateVersionsRequest,
): (readonly [LaunchTemplate, TemplateVersion])[] {
  const { LaunchTemplateId: id, LaunchTemplateName: name, Versions: wanted = [], ResolveAlias: _ } = input;
  const min = Number(input.MinVersion ?? 1);
  const max = Number(input.MaxVersion ?? Number.MAX_SAFE_INTEGER);
  // Without a template, only the latest and default versions of all templates can be requested.
  const isAll = id === undefined && name === undefined;
  if (isAll && !wanted.every((one) => one.startsWith('$'))) {
    throw new AwsError('InvalidParameterCombination', 'A version number needs a launch template');
  }
  return (isAll ? [...model.templates.values()] : [templateOf(model, id, name)]).flatMap((template) => {
    const versions =
      wanted.length > 0
        ? new Set(wanted.map((one) => versionOf(template, one)))
        : [...template.versions].reverse().filter(({ version }) => version >= min && version <= max);
    return [...versions].map((version) => [template, version] as const);
  });
}
