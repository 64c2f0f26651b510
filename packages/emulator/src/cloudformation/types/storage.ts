/** S3, Parameter Store, and Secrets Manager. */

import { randomInt } from 'node:crypto';
import { CreateBucketCommand, DeleteBucketCommand, PutBucketTaggingCommand } from '@aws-sdk/client-s3';
import { sameJson } from '../../json.ts';
import { newParameter } from '../../ssm/service.ts';
import { validated } from '../../wire/json-service.ts';
import { DeployError } from '../errors.ts';
import { attributeOf } from '../forms.ts';
import { ROUTINE } from '../parameters.ts';
import type { Props } from '../props.ts';
import type { ResourceType, ResourceTypes } from '../resource-type.ts';

/** Policies of buckets and secrets. IAM evaluates them for every access to the resource. */
const resourcePolicy = (owner: string, document: string, arnPrefix: string): ResourceType => ({
  immutable: [owner],
  put: ({ props, context }) => {
    const physicalId = props.required(owner);
    context.cloud.iam.putResourcePolicy(arnPrefix + physicalId, props.json(document) ?? {});
    return { physicalId };
  },
  remove: ({ physicalId }, { cloud }) => cloud.iam.putResourcePolicy(arnPrefix + physicalId, null),
});

export const STORAGE: ResourceTypes = {
  'AWS::S3::Bucket': {
    name: ['BucketName', 63],
    put: async ({ props, context, name, before }) => {
      const { s3 } = context.clients;
      const toEventBridge = props.struct('NotificationConfiguration').struct('EventBridgeConfiguration');
      const sendsEvents = toEventBridge.boolean('EventBridgeEnabled') ?? false;
      // These take effect only after days, or only for other accounts.
      for (const [property, text, details] of [
        ['LifecycleConfiguration', 'Lifecycle rules are recorded, but objects do not expire.', ROUTINE],
        ['VersioningConfiguration', 'Buckets keep only the latest version of an object.', {}],
      ] as const) {
        if (props.json(property) !== undefined) context.note(null, text, details);
      }
      if (before === null) await s3.send(new CreateBucketCommand({ Bucket: name }));
      context.cloud.s3.setEvents(name, sendsEvents);
      await s3.send(new PutBucketTaggingCommand({ Bucket: name, Tagging: { TagSet: props.tagList() } }));
      return {
        attributes: {
          DomainName: `${name}.s3.amazonaws.com`,
          RegionalDomainName: `${name}.s3.${context.stack.region}.amazonaws.com`,
          DualStackDomainName: `${name}.s3.dualstack.${context.stack.region}.amazonaws.com`,
          WebsiteURL: `http://${name}.s3-website-${context.stack.region}.amazonaws.com`,
        },
      };
    },
    remove: ({ physicalId }, { clients }) => clients.s3.send(new DeleteBucketCommand({ Bucket: physicalId })),
  },
  'AWS::S3::BucketPolicy': resourcePolicy('Bucket', 'PolicyDocument', 'arn:aws:s3:::'),

  'AWS::SSM::Parameter': {
    name: ['Name', 200],
    put: async ({ props, context, name, before }) => {
      const Value = await context.adaptParameter(name, props.required('Value'));
      const parameter = {
        Name: name,
        Value,
        Type: props.required('Type'),
        Tier: props.text('Tier'),
        Description: props.text('Description'),
        Overwrite: before !== null,
      };
      context.cloud.parameters.put(validated(newParameter, parameter));
      return { attributes: { Value } };
    },
    remove: ({ physicalId }, { cloud }) => cloud.parameters.delete(physicalId),
  },

  'AWS::SecretsManager::Secret': {
    name: ['Name', 120],
    put: ({ props, context, name, before }) => {
      const { secrets } = context.cloud;
      const given = props.text('SecretString');
      const rules = props.struct('GenerateSecretString');
      const SecretString = given ?? (props.has('GenerateSecretString') ? secretStringOf(rules, randomInt) : '{}');
      if (before === null) return { physicalId: secrets.create(name, { SecretString }).ARN };
      const isSame = ['GenerateSecretString', 'SecretString'].every((one) =>
        sameJson(before.properties[one], props.json(one)),
      );
      if (!isSame) secrets.put(before.physicalId, { SecretString });
      return before;
    },
    remove: ({ physicalId }, { cloud }) => cloud.secrets.delete(physicalId, null),
  },
  'AWS::SecretsManager::ResourcePolicy': resourcePolicy('SecretId', 'ResourcePolicy', ''),

  /** Adds the connection of a database to its secret, as Secrets Manager does. */
  'AWS::SecretsManager::SecretTargetAttachment': {
    immutable: 'all',
    put: ({ props, context }) => {
      const { secrets } = context.cloud;
      const physicalId = props.required('SecretId');
      const { SecretString = '{}' } = secrets.read(physicalId);
      const target = context.standing().find((one) => one.physicalId === props.text('TargetId'));
      if (target === undefined) return { physicalId };
      const read = (name: string) => attributeOf(target, name, context.stack);
      const { Engine, DBName, DatabaseName = DBName } = target.properties;
      const connection = {
        ...(JSON.parse(SecretString) as object),
        engine: String(Engine ?? target.type.split('::')[1]).replace(/^aurora-/, ''),
        host: read('Endpoint.Address'),
        port: Number(read('Endpoint.Port')),
        ...(DatabaseName === undefined ? {} : { dbname: DatabaseName }),
        [/Cluster$/.test(target.type) ? 'dbClusterIdentifier' : 'dbInstanceIdentifier']: target.physicalId,
      };
      secrets.put(physicalId, { SecretString: JSON.stringify(connection) });
      return { physicalId };
    },
  },
};

const LOWER = 'abcdefghijklmnopqrstuvwxyz';
const UPPER = LOWER.toUpperCase();
const DIGITS = '0123456789';
const PUNCTUATION = '!"#$%&\'()*+,-./:;<=>?@[\\]^_`{|}~';

/**
 * Implements `GenerateSecretString` like GetRandomPassword of Secrets Manager. `draw(n)` returns a number from 0 to
 * n-1.
 *
 * @throws DeployError when the rules allow no result
 */
export function secretStringOf(props: Props, draw: (below: number) => number): string {
  const length = props.number('PasswordLength') ?? 32;
  const excluded = new Set(props.text('ExcludeCharacters') ?? '');
  const wanted: [boolean, string][] = [
    [props.boolean('ExcludeLowercase') !== true, LOWER],
    [props.boolean('ExcludeUppercase') !== true, UPPER],
    [props.boolean('ExcludeNumbers') !== true, DIGITS],
    [props.boolean('ExcludePunctuation') !== true, PUNCTUATION],
    [props.boolean('IncludeSpace') === true, ' '],
  ];
  const groups = wanted
    .filter(([included]) => included)
    .map(([, letters]) => [...letters].filter((letter) => !excluded.has(letter)))
    .filter((letters) => letters.length > 0);
  const all = groups.flat();
  const each = props.boolean('RequireEachIncludedType') ?? true;
  if (all.length === 0 || !(length >= 1 && length <= 4096) || (each && length < groups.length)) {
    throw new DeployError('TEMPLATE', 'Cannot generate the secret: its rules exclude all strings of this length.');
  }
  const letters = Array.from({ length }, (_, i) => {
    const from = each ? (groups[i] ?? all) : all;
    return from[draw(from.length)] ?? '';
  });
  // Shuffle, so that the required characters are not always first.
  for (let i = letters.length - 1; i > 0; i--) {
    const other = draw(i + 1);
    [letters[i], letters[other]] = [letters[other] ?? '', letters[i] ?? ''];
  }
  const password = letters.join('');
  const key = props.text('GenerateStringKey');
  const template = props.text('SecretStringTemplate');
  if (key === undefined || template === undefined) return password;
  try {
    return JSON.stringify({ ...(JSON.parse(template) as object), [key]: password });
  } catch (error) {
    throw new DeployError('TEMPLATE', 'Cannot generate the secret: SecretStringTemplate is not JSON.', null, error);
  }
}
