/**
 * Moves the resources of nested stacks into their parent, so that one deployment creates all of them. Their logical IDs begin
 * with the ID of the nested stack. Pure.
 */
import { isList, isObject, type Json, type JsonObject } from '@synkti/emulator';
import { members } from './change.ts';

type Edit = (value: Json) => Json;
/** Returns the replacement of a function call, or undefined to edit its arguments. */
type Visit = (name: string, argument: Json, edit: Edit) => Json | undefined;

const NESTED = 'AWS::CloudFormation::Stack';

/**
 * @param read returns the template of a nested stack, by its file in the assembly
 * @param fileAt returns the file of the asset that a `TemplateURL` names, or null. Only the `cdk` command makes an app
 * write the file into the metadata.
 */
export function withoutNested(
  template: Json,
  read: (file: string) => Json,
  fileAt: (url: string) => string | null = () => null,
): Json {
  let whole = members(template);
  for (const [id, resource] of Object.entries(members(whole.Resources))) {
    const { Type, Metadata, Properties } = members(resource);
    if (Type !== NESTED) continue;
    const file = members(Metadata)['aws:asset:path'] ?? fileAt(JSON.stringify(members(Properties).TemplateURL ?? ''));
    if (typeof file === 'string') whole = inlined(whole, id, withoutNested(read(file), read, fileAt));
  }
  return whole;
}

function inlined(outer: JsonObject, id: string, template: Json): JsonObject {
  const inner = members(template);
  const { [id]: nested, ...others } = members(outer.Resources);
  const { Properties, DependsOn, Condition } = members(nested);
  const given = members(members(Properties).Parameters);
  // CloudFormation reads these values from SSM, so they stay parameters.
  const fromSsm = Object.entries(members(inner.Parameters)).flatMap(([name, one]): [string, Json][] => {
    const { Type, Default } = members(one);
    const path = given[name] ?? Default;
    const isFromSsm = String(Type).startsWith('AWS::SSM::Parameter::Value<') && typeof path === 'string';
    return isFromSsm ? [[id + name, { ...members(one), Default: path }]] : [];
  });
  const argumentOf = (name: string): Json => {
    if (fromSsm.some(([outerName]) => outerName === id + name)) return { Ref: id + name };
    const { Type, Default } = members(members(inner.Parameters)[name]);
    const value = given[name] ?? Default ?? '';
    return /List/.test(String(Type)) && !isList(value) ? { 'Fn::Split': [',', value] } : value;
  };
  const isParameter = (name: string): boolean => Object.hasOwn(members(inner.Parameters), name);
  const isOwn = (name: string): boolean => Object.hasOwn(members(inner.Resources), name);
  const rename = (name: string): string => (isOwn(name.split('.')[0] ?? '') ? id + name : name);
  const inside = editor((name, argument, edit) => {
    if (name === 'Ref' && typeof argument === 'string') {
      return isParameter(argument) ? argumentOf(argument) : { Ref: rename(argument) };
    }
    if (name === 'Fn::GetAtt') {
      return {
        [name]: isList(argument) ? [rename(String(argument[0])), ...argument.slice(1)] : rename(String(argument)),
      };
    }
    if (name === 'Condition' && typeof argument === 'string') return { Condition: id + argument };
    if ((name === 'Fn::If' || name === 'Fn::FindInMap') && isList(argument)) {
      const [first, ...rest] = argument;
      return { [name]: [typeof first === 'string' ? id + first : edit(first ?? null), ...rest.map(edit)] };
    }
    if (name !== 'Fn::Sub') return undefined;
    const [text, names] = isList(argument) ? argument : [argument, {}];
    const values = { ...members(edit(names ?? {})) };
    const changed = String(text).replace(/\$\{([^!{}]+)\}/g, (whole, place: string) => {
      if (Object.hasOwn(values, place)) return whole;
      if (isParameter(place)) values[place] = argumentOf(place);
      return `\${${isParameter(place) ? place : rename(place)}}`;
    });
    return { 'Fn::Sub': [changed, values] };
  });
  const resources = Object.entries(members(inner.Resources)).map(([own, one]): [string, Json] => {
    const { DependsOn: needs, Condition: only, ...rest } = members(one);
    const condition = typeof only === 'string' ? id + only : Condition;
    const all = [...listed(needs).map((name) => id + name), ...listed(DependsOn)];
    return [
      id + own,
      { ...members(inside(rest)), DependsOn: all, ...(condition === undefined ? {} : { Condition: condition }) },
    ];
  });
  const outside = editor((name, argument) => {
    if (name === 'Ref' && argument === id) return { 'Fn::Sub': `\${AWS::StackId}-${id}` };
    const [of, attribute] = isList(argument) ? argument : String(argument).split(/\.(.*)/s);
    if (name !== 'Fn::GetAtt' || of !== id) return undefined;
    return inside(members(members(inner.Outputs)[String(attribute).replace(/^Outputs\./, '')]).Value ?? '');
  });
  const prefixed = (part: Json | undefined): JsonObject =>
    Object.fromEntries(Object.entries(members(part)).map(([name, value]) => [id + name, inside(value)]));
  const kept = Object.entries(others).map(([name, one]): [string, Json] => {
    const { DependsOn: needs, ...rest } = members(one);
    const all = listed(needs).flatMap((need) => (need === id ? resources.map(([own]) => own) : [need]));
    return [name, { ...members(outside(rest)), ...(all.length === 0 ? {} : { DependsOn: all }) }];
  });
  return {
    ...outer,
    ...(fromSsm.length === 0 ? {} : { Parameters: { ...members(outer.Parameters), ...Object.fromEntries(fromSsm) } }),
    Mappings: { ...members(outer.Mappings), ...prefixed(inner.Mappings) },
    Conditions: { ...members(outer.Conditions), ...prefixed(inner.Conditions) },
    Resources: Object.fromEntries([...kept, ...resources.map(([name, one]) => [name, outside(one)] as const)]),
    Outputs: outside(outer.Outputs ?? {}),
  };
}

const listed = (value: Json | undefined): string[] => (value === undefined ? [] : [value].flat().map(String));

/** Edits the function calls in a value. */
function editor(visit: Visit): Edit {
  const edit: Edit = (value) => {
    if (isList(value)) return value.map(edit);
    if (!isObject(value)) return value;
    const [[name, argument] = [], ...others] = Object.entries(value);
    const isCall = name !== undefined && others.length === 0 && /^(?:Ref|Condition|Fn::\w+)$/.test(name);
    const changed = isCall ? visit(name, argument ?? null, edit) : undefined;
    return changed ?? Object.fromEntries(Object.entries(value).map(([key, one]) => [key, edit(one)]));
  };
  return edit;
}
