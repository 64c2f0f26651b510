/**
 * CloudFormation's functions. Pure: a `Scope` resolves names, so that the same code works for a resource's properties,
 * for a condition, and for a template before its deployment.
 */
import { isIPv4, isIPv6 } from 'node:net';
import { isList, isObject, type Json, type JsonObject } from '../json.ts';
import { DeployError } from './errors.ts';

export interface Scope {
  /** A parameter, pseudo parameter, or resource. Undefined when the name does not exist. */
  ref(name: string): Json | typeof NO_VALUE | undefined;
  /** Undefined when the resource does not exist. @throws DeployError for an unknown attribute */
  attribute(logicalId: string, attribute: string): Json | undefined;
  /** @throws DeployError */
  condition(name: string): boolean;
  /** An export of another stack. @throws DeployError */
  imported(name: string): Json;
  readonly mappings: JsonObject;
  /** Names of the Region's Availability Zones. */
  readonly zones: readonly string[];
}

/** Value of `AWS::NoValue`: removes the property or item. */
export const NO_VALUE: unique symbol = Symbol('AWS::NoValue');
type Resolved = Json | typeof NO_VALUE;

/** CloudFormation rejects deeper templates. */
const MAX_DEPTH = 100;

/** Resolves all functions in a value. @throws DeployError */
export function resolve(value: Json, scope: Scope, depth = 0): Resolved {
  if (depth > MAX_DEPTH) throw bad(`functions are nested deeper than ${MAX_DEPTH} levels`);
  if (isList(value)) {
    return value.map((item) => resolve(item, scope, depth + 1)).filter((item): item is Json => item !== NO_VALUE);
  }
  if (!isObject(value)) return value;
  const call = functionIn(value);
  if (call !== null) return apply(call.name, call.argument, scope, depth + 1);
  return Object.fromEntries(
    Object.entries(value)
      .map(([name, item]): [string, Resolved] => [name, resolve(item, scope, depth + 1)])
      .filter((member): member is [string, Json] => member[1] !== NO_VALUE),
  );
}

/** As {@link resolve}, but a value is required. @throws DeployError */
export function resolveValue(value: Json, scope: Scope): Json {
  const resolved = resolve(value, scope);
  if (resolved === NO_VALUE) throw bad('AWS::NoValue is used where a value is required');
  return resolved;
}

/** Returns the function that an object represents, or null. */
export function functionIn(value: JsonObject): { readonly name: string; readonly argument: Json } | null {
  const names = Object.keys(value);
  const [name] = names;
  if (names.length !== 1 || name === undefined || !(name === 'Ref' || name.startsWith('Fn::'))) return null;
  return { name, argument: value[name] ?? null };
}

/** Evaluates a condition. @throws DeployError */
export function evaluate(condition: Json, scope: Scope, depth = 0): boolean {
  if (depth > MAX_DEPTH) throw bad(`conditions are nested deeper than ${MAX_DEPTH} levels`);
  const inner = (one: Json): boolean => evaluate(one, scope, depth + 1);
  if (isObject(condition)) {
    const [name, ...others] = Object.keys(condition);
    const argument = condition[name ?? ''] ?? null;
    if (others.length === 0) {
      switch (name) {
        case 'Condition':
          return scope.condition(text(argument, 'Condition'));
        case 'Fn::Equals': {
          const [a, b] = list(argument, 'Fn::Equals', 2, 2);
          return String(resolveValue(a ?? null, scope)) === String(resolveValue(b ?? null, scope));
        }
        case 'Fn::And':
          return list(argument, name, 1, 10).every(inner);
        case 'Fn::Or':
          return list(argument, name, 1, 10).some(inner);
        case 'Fn::Not':
          return !list(argument, name, 1, 1).every(inner);
      }
    }
  }
  throw bad(`a condition must be Fn::Equals, Fn::And, Fn::Or, Fn::Not, or Condition, not ${shown(condition)}`);
}

function apply(name: string, argument: Json, scope: Scope, depth: number): Resolved {
  const value = (one: Json | undefined): Json => {
    const resolved = resolve(one ?? null, scope, depth);
    if (resolved === NO_VALUE) throw bad(`${name} does not accept AWS::NoValue`);
    return resolved;
  };
  switch (name) {
    case 'Ref':
      return reference(text(argument, name), scope);
    case 'Fn::GetAtt': {
      const [id, attribute] = attributeOf(argument, value);
      return get(id, attribute, scope);
    }
    case 'Fn::Sub':
      return substitute(argument, scope, value);
    case 'Fn::Join': {
      const [delimiter, items] = list(argument, name, 2, 2);
      const parts = list(value(items), name, 0, 10_000).map((part) => scalar(part, name));
      return parts.join(text(delimiter ?? null, name));
    }
    case 'Fn::Split': {
      const [delimiter, source] = list(argument, name, 2, 2);
      const separator = text(delimiter ?? null, name);
      if (separator === '') throw bad('Fn::Split needs a delimiter');
      return scalar(value(source), name).split(separator);
    }
    case 'Fn::Select': {
      const [index, items] = list(argument, name, 2, 2);
      const all = list(value(items), name, 0, 100_000);
      const at = Number(value(index));
      const found = Number.isInteger(at) ? all[at] : undefined;
      if (found === undefined) throw bad(`Fn::Select has no item ${shown(value(index))} of ${all.length}`);
      return found;
    }
    case 'Fn::If': {
      const [condition, then, otherwise] = list(argument, name, 3, 3);
      return resolve((scope.condition(text(condition ?? null, name)) ? then : otherwise) ?? null, scope, depth);
    }
    case 'Fn::FindInMap': {
      const [map, top, second, options] = list(argument, name, 3, 4);
      const names = [map, top, second].map((one) => scalar(value(one), name));
      const found = names.reduce<Json | undefined>(
        (at, one) => (isObject(at) && Object.hasOwn(at, one) ? at[one] : undefined),
        scope.mappings,
      );
      if (found !== undefined) return found;
      if (isObject(options) && options.DefaultValue !== undefined) return value(options.DefaultValue);
      throw bad(`the mappings do not contain ${names.join(' / ')}`);
    }
    case 'Fn::Base64':
      return Buffer.from(scalar(value(argument), name)).toString('base64');
    case 'Fn::GetAZs':
      return [...scope.zones];
    case 'Fn::ImportValue':
      return scope.imported(scalar(value(argument), name));
    case 'Fn::GetStackOutput': {
      const { StackName, OutputName } = isObject(argument) ? argument : {};
      return scope.imported(outputKey(scalar(value(StackName), name), scalar(value(OutputName), name)));
    }
    case 'Fn::Cidr': {
      const [block, count, bits] = list(argument, name, 2, 3).map((one) => scalar(value(one), name));
      return subnetsOf(block ?? '', Number(count), Number(bits ?? 8));
    }
    case 'Fn::Length':
      return list(value(argument), name, 0, 100_000).length;
    case 'Fn::ToJsonString':
      return JSON.stringify(value(argument));
    case 'Fn::Equals':
    case 'Fn::And':
    case 'Fn::Or':
    case 'Fn::Not':
      return evaluate({ [name]: argument }, scope, depth);
    default:
      throw new DeployError('UNSUPPORTED', `The emulator does not support the function ${name}.`);
  }
}

function reference(name: string, scope: Scope): Resolved {
  const found = scope.ref(name);
  if (found === undefined) throw bad(`a Ref names ${name}, which does not exist`);
  return found;
}

function get(id: string, attribute: string, scope: Scope): Json {
  const found = scope.attribute(id, attribute);
  if (found === undefined) throw bad(`Fn::GetAtt reads ${attribute} of ${id}, which does not exist`);
  return found;
}

/** `["Id", "Attribute.Name"]`, or both separated by a dot. */
export function attributeOf(argument: Json, value: (one: Json) => Json = (one) => one): [string, string] {
  if (typeof argument === 'string') {
    const dot = argument.indexOf('.');
    if (dot > 0) return [argument.slice(0, dot), argument.slice(dot + 1)];
  } else if (isList(argument) && argument.length === 2) {
    return [text(argument[0] ?? null, 'Fn::GetAtt'), scalar(value(argument[1] ?? null), 'Fn::GetAtt')];
  }
  throw bad(`Fn::GetAtt needs a logical ID and an attribute, not ${shown(argument)}`);
}

/** `${Name}`, `${Id.Attribute}` and `${!Literal}`. */
const PLACE = /\$\{(!?)([^{}]*)\}/g;

/** Names in the text of an Fn::Sub. */
export function placesIn(source: string): string[] {
  return [...source.matchAll(PLACE)].flatMap(([, literal, name]) => (literal === '!' ? [] : [(name ?? '').trim()]));
}

function substitute(argument: Json, scope: Scope, value: (one: Json) => Json): string {
  const [source, given] = isList(argument) ? list(argument, 'Fn::Sub', 2, 2) : [argument, {}];
  if (!isObject(given)) throw bad('Fn::Sub needs an object of names');
  const names: JsonObject = given;
  return text(source ?? null, 'Fn::Sub').replaceAll(PLACE, (_whole, literal: string, inside: string) => {
    if (literal === '!') return `\${${inside}}`;
    const name = inside.trim();
    if (Object.hasOwn(names, name)) return scalar(value(names[name] ?? null), 'Fn::Sub');
    const dot = name.indexOf('.');
    const found = dot > 0 ? get(name.slice(0, dot), name.slice(dot + 1), scope) : reference(name, scope);
    if (found === NO_VALUE) throw bad('Fn::Sub does not accept AWS::NoValue');
    return scalar(found, 'Fn::Sub');
  });
}

function list(value: Json, name: string, min: number, max: number): readonly Json[] {
  if (isList(value) && value.length >= min && value.length <= max) return value;
  throw bad(`${name} needs a list of ${min === max ? min : `${min} to ${max}`}, not ${shown(value)}`);
}

function text(value: Json, name: string): string {
  if (typeof value === 'string') return value;
  throw bad(`${name} needs a string, not ${shown(value)}`);
}

function scalar(value: Json, name: string): string {
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') return String(value);
  throw bad(`${name} needs a string, not ${shown(value)}`);
}

/** Name of an output among the exports, which cannot contain a space. */
export const outputKey = (stackName: string, output: string): string => `${output} of ${stackName}`;

/** Splits an address block into subnets with `hostBits` bits for hosts, as Fn::Cidr does. */
function subnetsOf(block: string, count: number, hostBits: number): string[] {
  const [address = '', prefix] = block.split('/');
  const isV6 = address.includes(':');
  const size = isV6 ? 128 : 32;
  const isValid = isV6 ? isIPv6(address) : isIPv4(address);
  const free = size - Number(prefix) - hostBits;
  if (!isValid || !(count >= 1 && count <= 256) || !(hostBits >= 1) || !(free >= 0) || count > 2 ** free) {
    throw bad(`Fn::Cidr cannot create ${count} subnets with ${hostBits} bits for hosts from ${shown(block)}`);
  }
  const [head = '', tail] = address.split('::');
  const groups = (text: string | undefined): string[] => (text === undefined || text === '' ? [] : text.split(':'));
  const missing = 8 - groups(head).length - groups(tail).length;
  const parts = isV6
    ? [...groups(head), ...Array.from({ length: missing }, () => '0'), ...groups(tail)].map((part) =>
        parseInt(part, 16),
      )
    : address.split('.').map(Number);
  const width = BigInt(isV6 ? 16 : 8);
  const host = BigInt(size - Number(prefix));
  const first = (parts.reduce((sum, part) => (sum << width) | BigInt(part), 0n) >> host) << host;
  return Array.from({ length: count }, (_, i) => {
    const at = first + (BigInt(i) << BigInt(hostBits));
    const named = parts.map((_, n) => Number((at >> (width * BigInt(parts.length - 1 - n))) & ((1n << width) - 1n)));
    return `${isV6 ? named.map((part) => part.toString(16)).join(':') : named.join('.')}/${size - hostBits}`;
  });
}

const shown = (value: Json): string => JSON.stringify(value).slice(0, 80);

const bad = (what: string): DeployError => new DeployError('TEMPLATE', `Invalid template: ${what}.`);
