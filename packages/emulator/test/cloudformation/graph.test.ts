import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { changedProperties, changeOf, creationOrder, dependencyGraph } from '../../src/cloudformation/graph.ts';
import { parseTemplate } from '../../src/cloudformation/template.ts';
import { type Json, type JsonObject, sameJson } from '../../src/json.ts';

const graphOf = (resources: Record<string, object>) =>
  dependencyGraph(parseTemplate({ Resources: resources }).Resources, (condition) => condition === 'Yes');
const resource = (properties: object, more: object = {}) => ({ Type: 'A::B::C', Properties: properties, ...more });

describe('dependencyGraph', () => {
  test('finds every kind of reference', () => {
    const graph = graphOf({
      A: resource({}),
      B: resource({}),
      C: resource({}),
      D: resource({}),
      E: resource({}),
      Needy: resource(
        {
          ref: { Ref: 'A' },
          deep: [{ x: { 'Fn::Join': ['', [{ 'Fn::GetAtt': ['B', 'Arn'] }]] } }],
          sub: { 'Fn::Sub': `\${C.Arn}-\${!E}-\${AWS::Region}` },
          own: { 'Fn::Sub': [`\${E}`, { E: 'mine' }] },
        },
        { DependsOn: 'D' },
      ),
    });
    expect([...(graph.get('Needy') ?? [])].sort()).toEqual(['A', 'B', 'C', 'D']);
  });

  test('ignores references in the unused branch of a condition', () => {
    const either = { 'Fn::If': ['Yes', { Ref: 'A' }, { Ref: 'B' }] };
    expect([...(graphOf({ A: resource({}), B: resource({}), C: resource({ either }) }).get('C') ?? [])]).toEqual(['A']);
  });

  test('reports a circular dependency', () => {
    const cycle = {
      A: resource({ x: { Ref: 'B' } }),
      B: resource({}, { DependsOn: ['C'] }),
      C: resource({ y: { Ref: 'A' } }),
    };
    expect(() => creationOrder(graphOf(cycle))).toThrow('circular dependency: A -> B -> C -> A');
    expect(() => graphOf({ A: resource({ x: { Ref: 'A' } }) })).toThrow('A depends on itself');
  });

  test('sorts resources after their dependencies', () => {
    const dag = fc.array(fc.array(fc.nat(), { maxLength: 4 }), { minLength: 1, maxLength: 30 });
    fc.assert(
      fc.property(dag, fc.iterator(fc.nat()), (needs, stream) => {
        // Each resource depends on some of the previous ones. Then the order is shuffled.
        const ids = needs.map((_, i) => `R${i}`);
        const graph = needs.map((some, i): [string, ReadonlySet<string>] => [
          `R${i}`,
          new Set(i === 0 ? [] : some.map((n) => `R${n % i}`)),
        ]);
        const keys = new Map(ids.map((id) => [id, stream.next().value]));
        graph.sort(([a], [b]) => (keys.get(a) ?? 0) - (keys.get(b) ?? 0));
        const order = creationOrder(new Map(graph));
        expect([...order].sort()).toEqual([...ids].sort());
        for (const [id, needed] of graph) {
          for (const one of needed) expect(order.indexOf(one)).toBeLessThan(order.indexOf(id));
        }
      }),
    );
  });
});

describe('changes', () => {
  const immutable = ['Name'];
  const was = { type: 'A', properties: { Name: 'x', Size: 1, List: [{ a: 1, b: 2 }] } };

  test('ignores the order of keys', () => {
    const same = { type: 'A', properties: { List: [{ b: 2, a: 1 }], Size: 1, Name: 'x' } };
    expect(changeOf(was, same, immutable)).toEqual({ kind: 'none' });
  });

  test('updates a resource, or replaces it when required', () => {
    const bigger = { ...was, properties: { ...was.properties, Size: 2, More: true } };
    expect(changeOf(was, bigger, immutable)).toEqual({ kind: 'update', properties: ['More', 'Size'] });
    expect(changeOf(was, bigger, 'all').kind).toBe('replace');
    const renamed = { ...was, properties: { ...was.properties, Name: 'y', Size: 2 } };
    expect(changeOf(was, renamed, immutable)).toEqual({ kind: 'replace', because: 'Name cannot be changed' });
    expect(changeOf(was, { ...was, type: 'B' }, immutable)).toEqual({ kind: 'replace', because: 'its type was A' });
  });

  test('finds no change between equal values', () => {
    const json = fc.jsonValue({ maxDepth: 3 }) as fc.Arbitrary<Json>;
    fc.assert(fc.property(json, (one) => sameJson(one, structuredClone(one))));
    fc.assert(
      fc.property(fc.dictionary(fc.string(), json), fc.string(), json, (before, name, value) => {
        const after: JsonObject = { ...before, [name]: value };
        const changed = changedProperties(before, after);
        expect(changed).toEqual(Object.hasOwn(before, name) && sameJson(before[name], value) ? [] : [name]);
      }),
      { examples: [[{}, '__proto__', {}]] },
    );
  });
});
