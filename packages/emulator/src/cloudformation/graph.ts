/** The order in which a stack creates its resources, and the changes that an update requires. Pure. */

import { isList, isObject, type Json, type JsonObject, sameJson } from '../json.ts';
import { DeployError } from './errors.ts';
import { attributeOf, functionIn, placesIn } from './intrinsics.ts';
import type { Resource } from './template.ts';

/** For each resource, the resources that must exist first. */
export type Graph = ReadonlyMap<string, ReadonlySet<string>>;

/** `holds` evaluates conditions: references in an unused branch do not count. @throws DeployError */
export function dependencyGraph(
  resources: ReadonlyMap<string, Resource>,
  holds: (condition: string) => boolean,
): Graph {
  return new Map(
    [...resources].map(([id, resource]) => {
      const needs = new Set<string>();
      const note = (name: string): void => {
        if (resources.has(name)) needs.add(name);
      };
      walk(resource.Properties, holds, note);
      [resource.DependsOn].flat().forEach(note);
      if (needs.has(id)) throw new DeployError('TEMPLATE', `The resource ${id} depends on itself.`, id);
      return [id, needs];
    }),
  );
}

function walk(value: Json, holds: (condition: string) => boolean, note: (name: string) => void): void {
  if (isList(value)) {
    for (const item of value) walk(item, holds, note);
    return;
  }
  if (!isObject(value)) return;
  const call = functionIn(value);
  const argument = call?.argument;
  switch (call?.name) {
    case 'Ref':
      if (typeof argument === 'string') note(argument);
      return;
    case 'Fn::GetAtt':
      note(attributeOf(argument ?? null)[0]);
      return;
    case 'Fn::Sub': {
      const source = isList(argument) ? argument[0] : argument;
      const given = isList(argument) ? argument[1] : undefined;
      for (const name of typeof source === 'string' ? placesIn(source) : []) {
        if (!isObject(given) || !Object.hasOwn(given, name)) note(name.split('.')[0] ?? '');
      }
      if (given !== undefined) walk(given, holds, note);
      return;
    }
    case 'Fn::If':
      if (isList(argument) && typeof argument[0] === 'string') {
        walk(argument[holds(argument[0]) ? 1 : 2] ?? null, holds, note);
        return;
      }
  }
  for (const item of Object.values(value)) walk(item, holds, note);
}

/**
 * Sorts resources after their dependencies, and otherwise in the template's order. @throws DeployError that names a
 * cycle
 */
export function creationOrder(graph: Graph): string[] {
  const order: string[] = [];
  const done = new Set<string>();
  const path: string[] = [];
  const visit = (id: string): void => {
    if (done.has(id)) return;
    const at = path.indexOf(id);
    if (at >= 0) {
      const cycle = [...path.slice(at), id].join(' -> ');
      throw new DeployError('TEMPLATE', `The template has a circular dependency: ${cycle}.`, id);
    }
    path.push(id);
    for (const needed of graph.get(id) ?? []) visit(needed);
    path.pop();
    done.add(id);
    order.push(id);
  };
  for (const id of graph.keys()) visit(id);
  return order;
}

type Change =
  | { readonly kind: 'none' }
  | { readonly kind: 'update'; readonly properties: readonly string[] }
  /** Create the new resource first. Delete the old one at the end of the update. */
  | { readonly kind: 'replace'; readonly because: string };

interface Described {
  readonly type: string;
  readonly properties: JsonObject;
}

/** Compares resolved properties. A change of an `immutable` property needs a new resource. */
export function changeOf(before: Described, after: Described, immutable: readonly string[] | 'all'): Change {
  if (before.type !== after.type) return { kind: 'replace', because: `its type was ${before.type}` };
  const properties = changedProperties(before.properties, after.properties);
  if (properties.length === 0) return { kind: 'none' };
  const fixed = immutable === 'all' ? properties[0] : properties.find((name) => immutable.includes(name));
  return fixed === undefined
    ? { kind: 'update', properties }
    : { kind: 'replace', because: `${fixed} cannot be changed` };
}

/** Sorted names of the properties that differ. */
export function changedProperties(before: JsonObject, after: JsonObject): string[] {
  return [...new Set([...Object.keys(before), ...Object.keys(after)])]
    .filter(
      (name) => !(Object.hasOwn(before, name) && Object.hasOwn(after, name) && sameJson(before[name], after[name])),
    )
    .sort();
}

/**
 * Starts each resource when its dependencies exist. After a failure, it starts no more resources, waits for the others, and
 * then throws.
 */
export async function inParallel(
  order: readonly string[],
  graph: Graph,
  make: (id: string) => Promise<void>,
): Promise<void> {
  const failures: unknown[] = [];
  const made = new Map<string, Promise<void>>();
  for (const id of order) {
    const needed = Promise.all([...(graph.get(id) ?? [])].map((one) => made.get(one)));
    const making = needed.then(() => (failures.length === 0 ? make(id) : undefined));
    made.set(
      id,
      making.catch((error) => void failures.push(error)),
    );
  }
  await Promise.all(made.values());
  if (failures.length > 0) throw failures[0];
}
