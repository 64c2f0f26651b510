import { z } from 'zod';
import { isObject, type Json } from '../json.ts';
import { DeployError } from './errors.ts';

const json: z.ZodType<Json> = z.json();
const members = z.record(z.string(), json);
const policy = z.enum(['Delete', 'Retain', 'RetainExceptOnCreate', 'Snapshot']).default('Delete');
const numeric = z.coerce.number().optional();
const logicalId = z.string().regex(/^[A-Za-z0-9]{1,255}$/, 'use only letters and digits in a logical ID');

/** Members by logical ID. */
const byId = <T extends z.ZodType>(member: T) =>
  z.record(logicalId, member).transform((all): ReadonlyMap<string, z.output<T>> => new Map(Object.entries(all)));

const parameter = z.looseObject({
  Type: z.string(),
  Default: json.optional(),
  AllowedValues: z.array(json).optional(),
  AllowedPattern: z.string().optional(),
  MinLength: numeric,
  MaxLength: numeric,
  MinValue: numeric,
  MaxValue: numeric,
  ConstraintDescription: z.string().optional(),
});

const resource = z.strictObject({
  Type: z.string(),
  Properties: members.default({}),
  DependsOn: z.union([z.string(), z.array(z.string())]).default([]),
  Condition: z.string().optional(),
  DeletionPolicy: policy,
  UpdateReplacePolicy: policy,
  Metadata: json.optional(),
  // Only for Auto Scaling groups and a few other types that the emulator does not support.
  CreationPolicy: json.optional(),
  UpdatePolicy: json.optional(),
});

const output = z.looseObject({
  Value: json,
  Export: z.strictObject({ Name: json }).optional(),
  Condition: z.string().optional(),
});

const template = z.strictObject({
  AWSTemplateFormatVersion: z.string().optional(),
  Description: z.string().optional(),
  Metadata: json.optional(),
  Parameters: byId(parameter).default(new Map()),
  Mappings: members.default({}),
  Conditions: members.default({}),
  Rules: members.default({}),
  Hooks: members.default({}),
  Transform: z.union([json, z.array(json)]).default([]),
  Resources: byId(resource),
  Outputs: byId(output).default(new Map()),
});

/** A template with CloudFormation's names. */
export type Template = z.output<typeof template>;
export type ParameterDeclaration = z.output<typeof parameter>;
export type Resource = z.output<typeof resource>;

/** @throws DeployError */
export function parseTemplate(input: unknown): Template {
  const checked = template.safeParse(input);
  if (checked.success) return checked.data;
  const issue = checked.error.issues[0];
  const where = issue?.path.join('.') ?? '';
  const place = where === '' ? 'the top level' : where;
  throw new DeployError('TEMPLATE', `Invalid template at ${place}: ${issue?.message ?? 'unknown'}.`);
}

/** Parts that only AWS evaluates: rules, hooks, and macros. */
export const notEvaluated = ({ Rules, Hooks, Transform }: Template): readonly string[] => [
  // The CDK adds a check of the bootstrap stack, which the emulator does not need.
  ...Object.keys(Rules)
    .filter((name) => name !== 'CheckBootstrapVersion')
    .map((name) => `the rule ${name}`),
  ...Object.keys(Hooks).map((name) => `the hook ${name}`),
  ...[Transform].flat().map((macro) => `the macro ${isObject(macro) ? String(macro.Name) : macro}`),
];
