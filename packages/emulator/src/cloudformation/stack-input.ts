/** Validates the input of CreateStack and UpdateStack, as CloudFormation does before the operation. */

import type { CreateStackCommandInput, UpdateStackCommandInput } from '@aws-sdk/client-cloudformation';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB } from '@synkti/core/units';
import { isObject, type JsonObject, parseJson } from '../json.ts';
import type { AwsEmulator } from '../types.ts';
import { oneOf, required, supported, whole } from '../wire/action.ts';
import { AwsError } from '../wire/error.ts';
import { shownParameters } from './parameters.ts';
import type { StackRequest } from './stack-record.ts';
import { parseTemplate, type Template } from './template.ts';

const MAX_BODY_BYTES = 51_200;
const MAX_OBJECT_BYTES = MIB;
const NAME = /^[a-zA-Z][-a-zA-Z0-9]*$/;

/**
 * Reads the input, and returns a function that downloads and validates the template. `former` is the stack to update.
 * @throws AwsError with CloudFormation's messages
 */
export function requestOf(
  input: Partial<CreateStackCommandInput & UpdateStackCommandInput>,
  cloud: AwsEmulator,
  former: StackRequest | null,
): () => Promise<StackRequest> {
  const { TemplateBody: body, TemplateURL: url = '', DisableRollback: disabled, Capabilities = [] } = input;
  const name = required(input, 'StackName');
  if (former === null) checkName(name);
  const previous = input.UsePreviousTemplate === true ? former?.templateText : undefined;
  if (body !== undefined && Buffer.byteLength(body) > MAX_BODY_BYTES) {
    throw invalid(
      `1 validation error detected: Value at 'templateBody' failed to satisfy constraint: Member must have length less than or equal to ${MAX_BODY_BYTES}`,
    );
  }
  const parameters: Record<string, string> = {};
  for (const one of input.Parameters ?? []) {
    const key = required(one, 'ParameterKey');
    const text = one.UsePreviousValue === true ? former?.parameters[key] : one.ParameterValue;
    if (text !== undefined) parameters[key] = text;
  }
  const tags = input.Tags?.map((tag) => ({ Key: required(tag, 'Key'), Value: required(tag, 'Value') }));
  const chosen = oneOf(input, 'OnFailure', ['ROLLBACK', 'DELETE', 'DO_NOTHING']);
  const onFailure = chosen ?? (disabled === true ? 'DO_NOTHING' : 'ROLLBACK');
  if (former !== null && disabled === true) {
    throw invalid('The emulator always rolls back a failed update. Leave out DisableRollback.');
  }
  checkMode(input);
  if ([previous, body, input.TemplateURL].filter((one) => one !== undefined).length !== 1) {
    throw invalid('Either Template URL or Template Body must be specified.');
  }
  const settings = {
    name,
    parameters,
    capabilities: [...Capabilities],
    tags: tags ?? former?.tags ?? [],
    roleArn: input.RoleARN ?? null,
    onFailure,
    timeoutMinutes: whole(input, 'TimeoutInMinutes', 1, 43_200) ?? null,
    token: input.ClientRequestToken ?? null,
  };
  return async () => {
    const templateText = previous ?? body ?? (await download(url, cloud));
    const template = jsonOf(templateText);
    const parsed = parsedTemplate(template);
    checkParameters(parsed, parameters);
    checkCapabilities(parsed, Capabilities);
    const place = { region: cloud.region, accountId: cloud.iam.accountId };
    const shown = shownParameters(parsed, parameters, (name) => cloud.parameter(name), place);
    return { ...settings, templateText, template, shownParameters: shown };
  };
}

/** The CDK's command line names the default mode in each operation. @throws AwsError for another mode */
export function checkMode({ DeploymentConfig = {} }: Pick<CreateStackCommandInput, 'DeploymentConfig'>): void {
  supported(DeploymentConfig, 'Mode', ['STANDARD']);
}

function checkName(name: string): void {
  if (name.length <= 128 && NAME.test(name)) return;
  throw invalid(
    `1 validation error detected: Value '${name.slice(0, 150)}' at 'stackName' failed to satisfy constraint: Member must satisfy regular expression pattern: [a-zA-Z][-a-zA-Z0-9]*`,
  );
}

function jsonOf(text: string): JsonObject {
  const value = parseJson(text);
  if (value === undefined) {
    throw invalid('Template format error: JSON not well-formed. (The emulator does not support YAML.)');
  }
  if (!isObject(value)) throw invalid('Template format error: unsupported structure.');
  return value;
}

function parsedTemplate(template: JsonObject): Template {
  try {
    return parseTemplate(template);
  } catch (error) {
    throw invalid(`Template format error: ${messageOf(error)}`);
  }
}

function checkParameters(template: Template, given: Readonly<Record<string, string>>): void {
  const unknown = Object.keys(given).filter((name) => !template.Parameters.has(name));
  if (unknown.length > 0) throw invalid(`Parameters: [${unknown.join(', ')}] do not exist in the template`);
  const missing = [...template.Parameters].flatMap(([name, { Default }]) =>
    Default === undefined && !Object.hasOwn(given, name) ? [name] : [],
  );
  if (missing.length > 0) throw invalid(`Parameters: [${missing.join(', ')}] must have values`);
}

/** For each IAM type, the property that contains the name. */
const IAM_NAMES: Readonly<Record<string, string>> = {
  'AWS::IAM::Role': 'RoleName',
  'AWS::IAM::ManagedPolicy': 'ManagedPolicyName',
  'AWS::IAM::InstanceProfile': 'InstanceProfileName',
  'AWS::IAM::User': 'UserName',
  'AWS::IAM::Group': 'GroupName',
  'AWS::IAM::Policy': '',
};

function checkCapabilities({ Resources }: Template, capabilities: readonly string[]): void {
  const ofIam = [...Resources.values()].filter(({ Type }) => Object.hasOwn(IAM_NAMES, Type));
  if (ofIam.length === 0 || capabilities.includes('CAPABILITY_NAMED_IAM')) return;
  const named = ofIam.some(({ Type, Properties }) => Object.hasOwn(Properties, IAM_NAMES[Type] ?? ''));
  const needed = named ? 'CAPABILITY_NAMED_IAM' : 'CAPABILITY_IAM';
  if (capabilities.includes(needed)) return;
  throw new AwsError('InsufficientCapabilitiesException', `Requires capabilities : [${needed}]`);
}

/** Downloads from the emulator's S3 for every host in the URL. */
async function download(url: string, cloud: AwsEmulator): Promise<string> {
  const place = placeIn(url);
  if (place === null) throw invalid('TemplateURL must be a supported URL.');
  const body = await cloud.s3.read(place.bucket, place.key).catch((error) => {
    throw invalid(`S3 error: ${error.message}`);
  });
  if (body.length > MAX_OBJECT_BYTES) throw invalid(`Template may not exceed ${MAX_OBJECT_BYTES} bytes in size.`);
  return body.toString('utf8');
}

/** `https://bucket.s3.region.amazonaws.com/key`, `https://s3.region.amazonaws.com/bucket/key` or `<endpoint>/bucket/key`. */
export function placeIn(url: string): { readonly bucket: string; readonly key: string } | null {
  let parsed: URL;
  try {
    parsed = new URL(url);
  } catch {
    return null;
  }
  const path = decodeURIComponent(parsed.pathname.slice(1));
  const virtual = /^(.+)\.s3(?:[.-][\w-]+)?\.amazonaws\.com(?:\.cn)?$/.exec(parsed.hostname)?.[1];
  if (virtual !== undefined) return path === '' ? null : { bucket: virtual, key: path };
  const [bucket, ...rest] = path.split('/');
  const key = rest.join('/');
  return bucket === undefined || bucket === '' || key === '' ? null : { bucket, key };
}

const invalid = (message: string): AwsError => new AwsError('ValidationError', message);
