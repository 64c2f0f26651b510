/**
 * Dynamic references: `{{resolve:ssm:...}}` and `{{resolve:secretsmanager:...}}`, resolved when a resource is created.
 */

import { isObject, type Json, mapStrings, parseJson } from '../json.ts';
import { newParameter } from '../ssm/service.ts';
import type { AwsEmulator } from '../types.ts';
import { validated } from '../wire/json-service.ts';
import { DeployError } from './errors.ts';
import { generatedNote, generatedValue } from './parameters.ts';
import type { StackContext } from './resource-type.ts';

type DynamicReference =
  | { readonly service: 'ssm'; readonly name: string; readonly version: string | null }
  | {
      readonly service: 'secretsmanager';
      /** Name or ARN. */
      readonly secretId: string;
      /** A key in the secret's JSON; null for the whole text. */
      readonly key: string | null;
      readonly stage: string | null;
      readonly versionId: string | null;
    };

const PATTERN = /\{\{resolve:([^{}]+)\}\}/g;

/** @throws DeployError when the reference is invalid */
export function parseReference(inside: string): DynamicReference {
  const [service = '', ...parts] = inside.split(':');
  if (service === 'ssm' || service === 'ssm-secure') {
    const [name = '', version, ...rest] = parts;
    if (name !== '' && rest.length === 0) return { service: 'ssm', name, version: version ?? null };
  }
  if (service === 'secretsmanager') {
    // An ARN contains six colons.
    const length = parts[0] === 'arn' ? 7 : 1;
    const secretId = parts.slice(0, length).join(':');
    const [kind = '', key = '', stage = '', versionId = '', ...rest] = parts.slice(length);
    if (secretId !== '' && (kind === '' || kind === 'SecretString') && rest.length === 0) {
      return { service, secretId, key: orNull(key), stage: orNull(stage), versionId: orNull(versionId) };
    }
  }
  throw new DeployError(
    'TEMPLATE',
    `{{resolve:${inside.slice(0, 200)}}} is not a dynamic reference of CloudFormation.`,
  );
}

const orNull = (text: string): string | null => (text === '' ? null : text);

/** Replaces all references in a value. @throws DeployError, and the errors of `look` */
export const resolveDynamic = (value: Json, look: (reference: DynamicReference) => string): Json =>
  mapStrings(value, (text) => text.replaceAll(PATTERN, (_, inside: string) => look(parseReference(inside))));

const parameterName = newParameter.pick({ Name: true });

/** Returns the value of an SSM parameter; null when it does not exist. @throws AwsError, also for an invalid name */
export const parameterIn = (cloud: AwsEmulator, name: string): string | null =>
  cloud.parameter(validated(parameterName, { Name: name }).Name);

/** Resolves a dynamic reference. Values that belong to another stack are generated. */
export function lookUp({ cloud, stack, note }: StackContext, reference: DynamicReference): string {
  if (reference.service === 'ssm') {
    const { name, version } = reference;
    const value = parameterIn(cloud, version === null ? name : `${name}:${version}`);
    if (value !== null) return value;
    const made = generatedValue(name, 'String', stack);
    const { logicalId, text, ...details } = generatedNote(name, made);
    note(logicalId, text, details);
    return made;
  }
  const { secretId, key, stage, versionId } = reference;
  const { SecretString } = cloud.secrets.read(secretId, versionId ?? undefined, stage ?? undefined);
  if (key === null) return SecretString ?? '';
  const members = parseJson(SecretString ?? '');
  const value = isObject(members) ? members[key] : undefined;
  if (value === undefined) throw new DeployError('TEMPLATE', `The secret ${secretId} has no JSON key ${key}.`);
  return String(value);
}
