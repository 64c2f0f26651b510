/** Actions of the query protocols with the types of the AWS SDK. Its schemas contain the names in requests and responses. */
import { NormalizedSchema } from '@smithy/core/schema';
import type { MiddlewareStack, StaticOperationSchema } from '@smithy/types';
import { AwsError, invalidValue, missingParameter, unsupportedValue } from './error.ts';
import type { Params } from './form.ts';
import type { QueryAction } from './query-service.ts';
import type { WireRequest } from './service.ts';
import type { XmlObject, XmlValue } from './xml.ts';

/** The parts of the SDK's commands that show their types. */
interface Operation<I extends object, O extends object> {
  readonly middlewareStack: MiddlewareStack<I, O>;
  readonly schema?: unknown;
}

/** Output for the SDK. It may contain null for absent members, and text that the SDK's types do not know. */
export type Output<T> = T extends string
  ? string
  : T extends Date | number | boolean | undefined
    ? T
    : T extends readonly (infer Item)[]
      ? readonly Output<Item>[]
      : { readonly [K in Exclude<keyof T, '$metadata'>]?: Output<T[K]> | null | undefined };

type Answer<O> = Output<O> | Promise<Output<O>>;

/**
 * Runs an operation of the SDK. `act` reads and validates the input. If the operation changes something, `act` returns a
 * function that does. It runs only if `act` read all parameters, because ignoring one could change the request's meaning.
 */
export function action<I extends object, O extends object>(
  operation: new (input: I) => Operation<I, O>,
  act: (input: I, request: WireRequest) => Answer<NoInfer<O>> | (() => Answer<NoInfer<O>>),
): [string, QueryAction] {
  const [, , name, , , output] = new operation({} as I).schema as StaticOperationSchema;
  return [
    name,
    async (params, request) => {
      const read = inputOf(operation, params);
      const result = act(read, request);
      // The emulator has no resources that other services manage.
      if ('IncludeManagedResources' in read) plain(read.IncludeManagedResources);
      const isDryRun = 'DryRun' in read && read.DryRun === true;
      params.refuseUnread();
      refuseDryRun({ DryRun: isDryRun });
      const answer = await (typeof result === 'function' ? result() : result);
      return xmlOf(NormalizedSchema.of(output), answer) as XmlObject;
    },
  ];
}

/** Reads the input of an operation, each parameter when the caller uses it. */
export function inputOf<I extends object, O extends object>(
  operation: new (input: I) => Operation<I, O>,
  params: Params,
): I {
  const [, , , , input] = new operation({} as I).schema as StaticOperationSchema;
  return structIn(NormalizedSchema.of(input), params) as I;
}

/** The permissions were checked before. @throws AwsError */
export function refuseDryRun({ DryRun }: { readonly DryRun?: boolean | undefined }): void {
  if (DryRun !== true) return;
  throw new AwsError('DryRunOperation', 'Request would have succeeded, but DryRun flag is set.', 412);
}

/** For each structure of an input, the function that returns the full name of a member, for messages. */
const names = new WeakMap<object, (member: string) => string>();

/** Reads a parameter when an action uses the member. Copies of the structure read all. */
function structIn(schema: NormalizedSchema, params: Params): object {
  const struct = {};
  const sent = new Map<string, string>();
  for (const [member, of] of schema.structIterator()) {
    const { ec2QueryName, xmlName } = of.getMergedTraits();
    const name = String(ec2QueryName ?? xmlName ?? member).replace(/^./, (first) => first.toUpperCase());
    sent.set(member, name);
    if (params.has(name))
      Object.defineProperty(struct, member, { enumerable: true, get: () => valueIn(of, params, name) });
  }
  names.set(struct, (member) => params.name(sent.get(member) ?? member));
  return struct;
}

function valueIn(schema: NormalizedSchema, params: Params, name: string): unknown {
  if (schema.isStructSchema()) return structIn(schema, params.struct(name));
  if (schema.isListSchema()) {
    const item = schema.getValueSchema();
    return item.isStructSchema() ? params.structs(name).map((one) => structIn(item, one)) : params.strings(name);
  }
  if (schema.isNumericSchema()) return params.number(name);
  if (schema.isBooleanSchema()) return params.boolean(name);
  return schema.isTimestampSchema() ? new Date(params.time(name) ?? 0) : params.string(name);
}

function xmlOf(schema: NormalizedSchema, value: unknown): XmlValue {
  if (value === null || typeof value !== 'object' || value instanceof Date) return value as XmlValue;
  if (Array.isArray(value)) {
    const item = schema.getValueSchema();
    return { [String(item.getMergedTraits().xmlName ?? 'member')]: value.map((one) => xmlOf(item, one)) };
  }
  const members = [...schema.structIterator()].filter(([member]) => member in value);
  return Object.fromEntries(
    members.map(([member, of]) => [
      String(of.getMergedTraits().xmlName ?? member),
      xmlOf(of, (value as Readonly<Record<string, unknown>>)[member]),
    ]),
  );
}

/** Returns a copy for storage. Reads all members, also those without an effect. */
export const plain = <T>(value: T): T => structuredClone(value);

/** Returns a copy of some members. The others stay unread, so that a request with them is rejected. */
export const pick = <T extends object, K extends keyof T>(struct: T, ...members: readonly K[]): Pick<T, K> =>
  plain(Object.fromEntries(members.filter((one) => one in struct).map((one) => [one, struct[one]]))) as Pick<T, K>;

type Member<T> = keyof T & string;

const nameOf = (struct: object, member: string): string => names.get(struct)?.(member) ?? member;

/** @throws AwsError when the member is absent or empty */
export function required<T extends object, K extends Member<T>>(struct: T, member: K): NonNullable<T[K]> {
  const value = struct[member];
  if (value === undefined || value === null || value === '') throw missingParameter(nameOf(struct, member));
  return value;
}

/** Returns a whole number. @throws AwsError */
export function whole<T extends object>(struct: T, member: Member<T>, min: number, max: number): number | undefined {
  const value = struct[member] as number | undefined;
  if (value === undefined || (Number.isInteger(value) && value >= min && value <= max)) return value;
  throw invalidValue(nameOf(struct, member), String(value), `Expected a whole number from ${min} to ${max}.`);
}

/** Accepts the values of AWS. @throws AwsError */
export function oneOf<const V extends string, T extends object>(
  struct: T,
  member: Member<T>,
  allowed: readonly V[],
): V | undefined {
  const value = struct[member] as string | undefined;
  const found = allowed.find((one) => one === value);
  if (value === undefined || found !== undefined) return found;
  throw invalidValue(nameOf(struct, member), value, `Expected one of: ${allowed.join(', ')}.`);
}

/** Like {@link oneOf}, but AWS accepts more values than the emulator. */
export function supported<const V extends string, T extends object>(
  struct: T,
  member: Member<T>,
  values: readonly V[],
): V | undefined {
  const value = struct[member] as string | undefined;
  const found = values.find((one) => one === value);
  if (value === undefined || found !== undefined) return found;
  throw unsupportedValue(nameOf(struct, member), value, values);
}
