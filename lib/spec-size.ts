/**
 * Estimates the length of the spec. Tokens have no value until the deployment, so each one counts with the length that it
 * usually has, and with the greatest length that it can have.
 */
import { CfnParameter, CfnResource, Intrinsic, Stack, Tokenization } from 'aws-cdk-lib';
import type { Capacity } from './capacity.ts';
import { DEFAULT_MAX_TYPES } from './instance-requirements.ts';
import type { Finding } from './validation/finding.ts';

/** Two lengths in bytes. */
export interface Length {
  readonly usual: number;
  readonly most: number;
}

/** The limit of an advanced SSM parameter. */
const SPEC_LIMIT = 8_192;
/** `synkti scale` and `synkti update` add fields to the spec. */
const RESERVE = 220;
/** Length of an instance type's name with quotes and comma. */
const TYPE_LENGTH = 22;
/** The lengths of a short name or ID, and of a short instance type. */
const SHORT = { token: 30, type: 18 };

const exactly = (length: number): Length => ({ usual: length, most: length });
const sum = (all: readonly Length[]): Length =>
  all.reduce((a, b) => ({ usual: a.usual + b.usual, most: a.most + b.most }), exactly(0));

/** The name, ARN, URL, or host name of a resource. */
const ATTRIBUTE: Length = { usual: 130, most: 256 };
/** The limit of a parameter of CloudFormation or of Parameter Store, and of the response of a custom resource. */
const ANY_TEXT: Length = { usual: 130, most: 4_096 };
const EXPORT: Length = { usual: 130, most: 1_024 };
const PSEUDO_PARAMETERS: Readonly<Record<string, Length>> = {
  'AWS::AccountId': exactly(12),
  'AWS::Partition': { usual: 3, most: 10 },
  'AWS::Region': { usual: 14, most: 20 },
  'AWS::URLSuffix': { usual: 13, most: 16 },
};

/** The greatest lengths of tokens in the fields of the spec whose format limits them, wherever the token comes from. */
const FIELD_LIMITS: Readonly<Record<string, number>> = {
  clusterUid: 8,
  templateId: 20,
  templateVersion: 7,
  // The ID of a security group or of an AMI.
  templateDigest: 21,
  subnetId: 24,
  zone: 32,
  bucket: 63,
  SYNKTI_DATA_BUCKETS: 63,
  variablesDigest: 64,
  targetGroupArns: 135,
  queueUrl: 140,
  // The capacity tells how many instance types a token stands for.
  instanceTypes: 0,
  secretId: ATTRIBUTE.most,
  keyId: ATTRIBUTE.most,
  roleArn: ATTRIBUTE.most,
  credentialsArn: ATTRIBUTE.most,
  image: 500,
  logGroup: 512,
};

/** Returns the length of a text with tokens, as it is written in JSON, without its quotes. */
export function textLength(stack: Stack, text: string): Length {
  const tokens = Tokenization.reverseString(text).tokens;
  const lengths = tokens.flatMap((token) =>
    isFixed(token) ? partsOf(stack.resolve(token)).map((part) => partLength(stack, part)) : ANY_TEXT,
  );
  return sum([escapedLength(text.replaceAll(/\$\{Token\[[^\]]*\]\}/g, '')), ...lengths]);
}

/** Returns false for a lazy value. Before the synth, it may not be ready, and it would keep its early result. */
export const isFixed = (token: unknown): boolean => token instanceof Intrinsic;

const partLength = (stack: Stack, part: unknown): Length =>
  typeof part === 'string' ? escapedLength(part) : tokenLength(stack, part);

const escapedLength = (text: string): Length =>
  exactly(Buffer.byteLength(JSON.stringify(text).replaceAll('{{', '{\\u007b')) - 2);

function specLength(stack: Stack, spec: string, capacity: Capacity): Length {
  let before = '';
  const lengths = partsOf(stack.resolve(spec)).map((part): Length => {
    if (typeof part === 'string') {
      before += part;
      return exactly(Buffer.byteLength(part));
    }
    const { usual, most } = tokenLength(stack, part);
    const limit = FIELD_LIMITS[[...before.matchAll(/"(\w+)":/g)].at(-1)?.[1] ?? ''] ?? most;
    return { usual: Math.min(usual, limit), most: Math.min(most, limit) };
  });
  return sum([...lengths, exactly(chosenTypes(capacity) * TYPE_LENGTH + RESERVE)]);
}

/** With requirements, EC2 selects the instance types at the deployment. */
const chosenTypes = ({ requirements }: Capacity): number =>
  requirements === undefined ? 0 : (requirements.maxTypes ?? DEFAULT_MAX_TYPES);

/** Returns the length if the tokens have short values. Only a spec that is too long even then is an error. */
const shortLength = (stack: Stack, spec: string, capacity: Capacity): number =>
  partsOf(stack.resolve(spec)).reduce<number>(
    (length, part) => length + (typeof part === 'string' ? Buffer.byteLength(part) : SHORT.token),
    chosenTypes(capacity) * SHORT.type,
  );

export const isSpecTooLong = (stack: Stack, spec: string, capacity: Capacity): boolean =>
  shortLength(stack, spec, capacity) > SPEC_LIMIT;

/** Returns true if the spec fits with the usual lengths of its tokens, and leaves room for later changes. */
export const specFits = (stack: Stack, spec: string, capacity: Capacity): boolean =>
  specLength(stack, spec, capacity).usual <= SPEC_LIMIT;

export function* specSizeProblems(stack: Stack, spec: string, capacity: Capacity): Generator<Finding> {
  const { usual, most } = specLength(stack, spec, capacity);
  const hasBuckets = JSON.stringify(stack.resolve(spec)).includes('SYNKTI_DATA_BUCKETS');
  const fix = `Use ${hasBuckets ? 'fewer dataBuckets, ' : ''}shorter commands, fewer instance types, or fewer workloads. Pass long texts as environment variables, which move to the bucket if the spec is too long, and long values that are known only at deployment as secrets.`;
  if (isSpecTooLong(stack, spec, capacity)) {
    yield `The spec has about ${usual} characters, but an SSM parameter can have at most ${SPEC_LIMIT}. ${fix}`;
  } else if (most > SPEC_LIMIT) {
    yield [
      'synkti:specSize',
      `The spec has about ${usual} characters, and up to ${most} if the values that are known only at deployment are long. This includes ${RESERVE} for the changes of synkti scale and synkti update. A deployment or a change fails above ${SPEC_LIMIT}, the limit of an SSM parameter. ${fix}`,
    ];
  }
}

/** Splits a resolved text into its literal parts and its tokens. */
function partsOf(resolved: unknown): readonly unknown[] {
  const [delimiter, parts] = (resolved as { readonly 'Fn::Join'?: readonly [string, unknown] })?.['Fn::Join'] ?? [];
  if (!Array.isArray(parts)) return [resolved];
  return parts.flatMap((part, index) => [...(index > 0 && delimiter ? [delimiter] : []), ...partsOf(part)]);
}

function tokenLength(stack: Stack, token: unknown): Length {
  if (typeof token !== 'object' || token === null) return exactly(String(token).length);
  const [[name, input] = []] = Object.entries(token);
  if (name === 'Fn::ImportValue') return EXPORT;
  if (name === 'Fn::Select' && Array.isArray(input)) {
    // A part of a text is at most as long as the text.
    const whole: unknown = input[1]?.['Fn::Split']?.[1];
    if (whole !== undefined) return tokenLength(stack, whole);
  }
  if (name !== 'Ref' && name !== 'Fn::GetAtt') return ANY_TEXT;
  const id = String([input].flat()[0]);
  if (id.startsWith('AWS::')) return PSEUDO_PARAMETERS[id] ?? ATTRIBUTE;
  const source = stack.node
    .findAll()
    .find(
      (one) =>
        (one instanceof CfnParameter || CfnResource.isCfnResource(one)) &&
        Stack.of(one) === stack &&
        stack.resolve(one.logicalId) === id,
    );
  if (source instanceof CfnParameter) {
    const most = source.maxLength ?? ANY_TEXT.most;
    return { usual: Math.min(most, Math.max(ANY_TEXT.usual, String(source.default ?? '').length)), most };
  }
  const type = CfnResource.isCfnResource(source) ? source.cfnResourceType : '';
  return /^AWS::(?!CloudFormation::|SSM::Parameter$)/.test(type) || name === 'Ref' ? ATTRIBUTE : ANY_TEXT;
}
