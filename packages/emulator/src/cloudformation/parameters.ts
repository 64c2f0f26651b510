import { isList, type Json } from '../json.ts';
import type { ParameterStore } from '../ssm/service.ts';
import { DeployError } from './errors.ts';
import { idOf, type StackFacts } from './forms.ts';
import type { ParameterDeclaration, Template } from './template.ts';

/** A difference between the emulator and AWS. */
export interface Note extends NoteDetails {
  /** Null when the note applies to the whole stack. */
  readonly logicalId: string | null;
  readonly text: string;
}

export interface NoteDetails {
  /** The emulator uses `routine` for a difference that nearly every stack has. Hooks can have kinds of their own. */
  readonly kind?: string;
  /** The name of an SSM parameter of the user, whose value the emulator had to make up. */
  readonly parameter?: string;
}

export const ROUTINE = { kind: 'routine' } as const;

export const generatedNote = (parameter: string, value: string): Note => ({
  logicalId: null,
  text: `The SSM parameter ${parameter} has the value ${value}.`,
  ...(parameter.startsWith('/aws/') ? ROUTINE : { parameter }),
});

/** Value of an SSM parameter; null when it does not exist. */
type LookUp = (name: string) => string | null;

const SSM_TYPE = /^AWS::SSM::Parameter::Value<(.+)>$/;

/** Reads and validates the parameters of a template. @throws DeployError */
export function parameterValues(
  template: Template,
  given: Readonly<Record<string, string>>,
  lookUp: LookUp,
  stack: Pick<StackFacts, 'region' | 'accountId'>,
): { readonly values: ReadonlyMap<string, Json>; readonly notes: readonly Note[] } {
  const unknown = Object.keys(given).find((name) => !template.Parameters.has(name));
  if (unknown !== undefined) throw wrong(`The template has no parameter ${unknown}.`);
  const values = new Map<string, Json>();
  const notes: Note[] = [];
  for (const [name, declared] of template.Parameters) {
    const raw = Object.hasOwn(given, name) ? given[name] : declared.Default;
    if (raw === undefined) throw wrong(`The parameter ${name} has no default. Specify a value.`);
    const text = isList(raw) ? raw.join(',') : String(raw);
    check(name, text, declared);
    const inner = SSM_TYPE.exec(declared.Type)?.[1];
    if (inner === undefined) {
      values.set(name, typed(name, text, declared.Type));
      continue;
    }
    const stored = lookUp(text);
    const value = stored ?? generatedValue(text, inner, stack);
    if (stored === null && value !== BOOTSTRAP_VERSION) notes.push(generatedNote(text, value));
    values.set(name, typed(name, value, inner));
  }
  return { values, notes };
}

/** Newer than any version that a template requires. */
const BOOTSTRAP_VERSION = '30';
const BOOTSTRAP_PARAMETER = /^\/cdk-bootstrap\/[\w-]+\/version$/;

/** Writes the parameters by which tools recognize the bootstrap stack of a template, as `cdk bootstrap` does. */
export function storeBootstrapVersions(
  template: Template,
  store: ParameterStore,
  atEnd: (undo: () => unknown) => void,
): void {
  for (const { Default } of template.Parameters.values()) {
    const Name = String(Default);
    if (!BOOTSTRAP_PARAMETER.test(Name) || store.find(Name) !== null) continue;
    store.put({ Name, Type: 'String', Value: BOOTSTRAP_VERSION, Overwrite: false });
    atEnd(() => store.delete(Name));
  }
}

/** ARNs of resources that names of parameters contain. `*` is the Region or the account. */
const ARNS: readonly (readonly [RegExp, string])[] = [
  [/secret/i, 'secretsmanager:*:*:secret:'],
  [/cert/i, 'acm:*:*:certificate/'],
  [/key|kms/i, 'kms:*:*:key/'],
  [/topic|sns/i, 'sns:*:*:'],
  [/queue|sqs/i, 'sqs:*:*:'],
  [/bucket|s3/i, 's3:::'],
  [/listener/i, 'elasticloadbalancing:*:*:listener/app/shared/0123456789abcdef/'],
  [/target-?group/i, 'elasticloadbalancing:*:*:targetgroup/shared/'],
  [/lambda|function/i, 'lambda:*:*:function:'],
  [/./, 'iam::*:role/'],
];

/**
 * Generates the value of an SSM parameter that does not exist. Its type or name shows the form. The same name always gives
 * the same value.
 */
export function generatedValue(
  name: string,
  type: string,
  { region, accountId }: Pick<StackFacts, 'region' | 'accountId'>,
): string {
  if (BOOTSTRAP_PARAMETER.test(name)) return BOOTSTRAP_VERSION;
  const last = name.split('/').at(-1) ?? name;
  const words = `${type.replace(/^(?:String|CommaDelimitedList)$/, '')} ${last}`;
  const seeds = /List<|subnets|subnet-?ids|ids$/i.test(words) ? ['a', 'b', 'c'].map((one) => name + one) : [name];
  for (const [pattern, noun] of [
    [/image|ami\b/i, 'Image'],
    [/subnet/i, 'Subnet'],
    [/security-?group|\bsg\b/i, 'SecurityGroup'],
    [/vpc(?!.*(?:cidr|arn|name))/i, 'Vpc'],
  ] as const) {
    if (pattern.test(words) || (noun === 'Image' && /^\/aws\/service\/.*ami/.test(name))) {
      return seeds.map((seed) => idOf(noun, seed)).join(',');
    }
  }
  if (/arn$/i.test(last)) {
    const form = ARNS.find(([pattern]) => pattern.test(last))?.[1] ?? '';
    const [service, inRegion, inAccount, ...rest] = form.split(':');
    const here = [service, inRegion && region, inAccount && accountId, ...rest].join(':');
    return `arn:aws:${here}${idOf('', name)}`;
  }
  if (/zones?$/i.test(last)) return ['a', 'b', 'c'].map((letter) => region + letter).join(',');
  if (/(?:ur[li]|endpoint)$/i.test(last)) return `https://${last.toLowerCase()}.example.com`;
  if (/(?:host|domain|dns)(?:-?name)?$/i.test(last)) return `${last.toLowerCase()}.example.com`;
  return /port$|count$|size$/i.test(last) ? '443' : last;
}

/** Returns the AMI that a public parameter has until a user overwrites it. Null: the name is not that of such a parameter. */
export const publicImage = (name: string, place: Pick<StackFacts, 'region' | 'accountId'>): string | null =>
  /^\/aws\/service\/.*ami/.test(name) ? generatedValue(name, 'String', place) : null;

/** A parameter of a stack, as `DescribeStacks` shows it. */
export interface ShownParameter {
  readonly ParameterKey: string;
  readonly ParameterValue: string;
  /** If the value is the name of an SSM parameter, this is what that contained at the deployment. */
  readonly ResolvedValue?: string;
}

/** Includes those with their default. The deployment reports invalid values. */
export const shownParameters = (
  template: Template,
  given: Readonly<Record<string, string>>,
  lookUp: LookUp,
  place: Pick<StackFacts, 'region' | 'accountId'>,
): ShownParameter[] =>
  [...template.Parameters].map(([ParameterKey, { Type, Default }]) => {
    const ParameterValue = String(Object.hasOwn(given, ParameterKey) ? given[ParameterKey] : Default);
    const inner = SSM_TYPE.exec(Type)?.[1];
    if (inner === undefined) return { ParameterKey, ParameterValue };
    const ResolvedValue = lookUp(ParameterValue) ?? generatedValue(ParameterValue, inner, place);
    return { ParameterKey, ParameterValue, ResolvedValue };
  });

function typed(name: string, text: string, type: string): Json {
  if (type === 'Number') {
    if (text.trim() === '' || !Number.isFinite(Number(text))) throw wrong(`The parameter ${name} must be a number.`);
    return text;
  }
  if (type === 'CommaDelimitedList' || /^List<.+>$/.test(type)) {
    return text === '' ? [] : text.split(',').map((item) => item.trim());
  }
  return text;
}

function check(name: string, text: string, declared: ParameterDeclaration): void {
  const { AllowedValues, AllowedPattern, MinLength, MaxLength, MinValue, MaxValue, ConstraintDescription } = declared;
  const refuse = (why: string): DeployError => wrong(`The parameter ${name} ${ConstraintDescription ?? why}.`);
  if (AllowedValues !== undefined && !AllowedValues.some((one) => String(one) === text)) {
    throw refuse(`must be one of ${AllowedValues.join(', ')}`);
  }
  if (AllowedPattern !== undefined && !patternOf(name, AllowedPattern).test(text)) {
    throw refuse(`must match ${AllowedPattern}`);
  }
  if (text.length < (MinLength ?? 0) || text.length > (MaxLength ?? Number.POSITIVE_INFINITY)) {
    throw refuse(`must have ${MinLength ?? 0} to ${MaxLength ?? 'any number of'} characters`);
  }
  const number = Number(text);
  if (number < (MinValue ?? Number.NEGATIVE_INFINITY) || number > (MaxValue ?? Number.POSITIVE_INFINITY)) {
    throw refuse(`must be from ${MinValue ?? 'any'} to ${MaxValue ?? 'any'}`);
  }
}

/** CloudFormation uses Java patterns. Nearly all of them are valid in JavaScript. */
function patternOf(name: string, pattern: string): RegExp {
  try {
    return new RegExp(`^(?:${pattern})$`);
  } catch (error) {
    throw new DeployError('UNSUPPORTED', `Cannot parse the AllowedPattern of ${name}: ${pattern}.`, null, error);
  }
}

const wrong = (message: string): DeployError => new DeployError('PARAMETER', message);
