import { runs } from '@synkti/testing/campaign';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { launchFromTags, TAG } from '../../cloud/tags.ts';
import { seededRng, shuffled } from '../../rng.ts';
import { launchRequest, launchToken } from '../../slots/launch.ts';
import { slotLaunchOf, specOf } from '../fixtures.ts';

const zones = ['us-east-1a', 'us-east-1b', 'us-east-1c'];
const types = ['m7g.large', 'm6g.large', 'c7g.xlarge', 'c7gd.xlarge'];
const pools = zones.flatMap((zone, i) =>
  types.map((instanceType) => ({ instanceType, zone, subnetId: `subnet-${i}` })),
);
const slotLaunch = fc.record({
  slot: fc.integer({ min: 0, max: 9_999 }),
  generation: fc.integer({ min: 1, max: 999_999_999 }),
  attempt: fc.integer({ min: 0, max: 999_999_999 }),
});
const cluster = fc.stringMatching(/^[a-z][a-z0-9-]{0,23}$/);
const clusterUid = fc.stringMatching(/^[a-z0-9]{1,12}$/);

describe('launchRequest', () => {
  it('returns the same bytes for any order of the pools and any version of the spec', () => {
    const spec = specOf();
    const sorted = JSON.stringify(launchRequest(specOf({ launch: { ...spec.launch, pools } }), slotLaunchOf(3, 18)));
    fc.assert(
      fc.property(fc.integer(), fc.integer({ min: 1 }), (seed, version) => {
        const launch = { ...spec.launch, pools: shuffled(seededRng(seed), pools) };
        expect(JSON.stringify(launchRequest(specOf({ launch, version }), slotLaunchOf(3, 18)))).toBe(sorted);
      }),
    );
  });

  it('returns the same bytes when a zone has two subnets', () => {
    const { launch } = specOf();
    const twice = [
      { instanceType: 'm7g.large', zone: 'us-east-1a', subnetId: 'subnet-b' },
      { instanceType: 'm7g.large', zone: 'us-east-1a', subnetId: 'subnet-a' },
    ];
    const [one, two] = [twice, [...twice].reverse()].map((order) =>
      JSON.stringify(launchRequest(specOf({ launch: { ...launch, pools: order } }), slotLaunchOf(0))),
    );
    expect(one).toBe(two);
  });

  it('changes with the template version, the pools, and the slot launch', () => {
    const { launch } = specOf();
    const base = JSON.stringify(launchRequest(specOf(), slotLaunchOf(1)));
    const others = [
      launchRequest(specOf({ launch: { ...launch, templateVersion: 4 } }), slotLaunchOf(1)),
      launchRequest(specOf({ launch: { ...launch, pools: launch.pools.slice(1) } }), slotLaunchOf(1)),
      launchRequest(specOf(), slotLaunchOf(2)),
      launchRequest(specOf(), slotLaunchOf(1, 2)),
      launchRequest(specOf(), slotLaunchOf(1, 1, 1)),
    ].map((request) => JSON.stringify(request));
    expect(others).not.toContain(base);
    expect(new Set(others).size).toBe(others.length);
  });

  it('ignores additional fields of a pool or a slot launch', () => {
    const { launch } = specOf();
    const noted = launch.pools.map((pool, i) => ({ note: `seen by node ${i}`, ...pool }));
    const held = { why: 'died', ...slotLaunchOf(1) };
    expect(JSON.stringify(launchRequest(specOf({ launch: { ...launch, pools: noted } }), held))).toBe(
      JSON.stringify(launchRequest(specOf(), slotLaunchOf(1))),
    );
  });

  it('requests the capacity type of the launch attempt', () => {
    expect([0, 1, 2].map((attempt) => launchRequest(specOf(), slotLaunchOf(0, 1, attempt)).capacityType)).toEqual([
      'spot',
      'spot',
      'on-demand',
    ]);
  });

  it('always requests on-demand for slots that the spec reserves for on-demand', () => {
    const spec = specOf({ launch: { ...specOf().launch, onDemandBase: 1 } });
    expect([0, 1, 2].map((attempt) => launchRequest(spec, slotLaunchOf(0, 1, attempt)).capacityType)).toEqual(
      new Array(3).fill('on-demand'),
    );
    expect(launchRequest(spec, slotLaunchOf(1)).capacityType).toBe('spot');
  });

  it('sorts the tags by key and includes the slot, the cluster, and the token', () => {
    fc.assert(
      fc.property(slotLaunch, (s) => {
        const { tags, token } = launchRequest(specOf(), s);
        const keys = tags.map(([key]) => key);
        const byKey = Object.fromEntries(tags);
        expect(keys).toEqual([...keys].sort());
        expect(launchFromTags(byKey)).toEqual(s);
        expect(byKey[TAG.cluster]).toBe('web');
        expect(byKey[TAG.clusterUid]).toBe('e1');
        expect(byKey[TAG.token]).toBe(token);
      }),
    );
  });

  it('uses only tag keys that IMDS can serve', () => {
    for (const [key] of launchRequest(specOf(), slotLaunchOf(0)).tags) expect(key).not.toMatch(/[ /]/);
  });
});

describe('launchToken', () => {
  it('has at most 64 printable ASCII characters', () => {
    fc.assert(fc.property(cluster, clusterUid, slotLaunch, (c, e, s) => /^[!-~]{1,64}$/.test(launchToken(c, e, s))));
    expect(
      launchToken('a'.repeat(24), 'z'.repeat(12), { slot: 9_999, generation: 999_999_999, attempt: 999_999_999 })
        .length,
    ).toBeLessThanOrEqual(64);
  });

  it('is unique for each cluster, cluster UID, slot, generation, and launch attempt', () => {
    const small = fc.record({
      cluster: fc.constantFrom('a', 'a-1', 'a1', 'a-1-1'),
      clusterUid: fc.constantFrom('1', '11', '1a'),
      slot: fc.integer({ min: 0, max: 40 }),
      generation: fc.integer({ min: 1, max: 40 }),
      attempt: fc.integer({ min: 0, max: 40 }),
    });
    const token = (x: {
      cluster: string;
      clusterUid: string;
      slot: number;
      generation: number;
      attempt: number;
    }): string => launchToken(x.cluster, x.clusterUid, x);
    fc.assert(
      fc.property(small, small, (a, b) => (token(a) === token(b)) === (JSON.stringify(a) === JSON.stringify(b))),
      { numRuns: runs(400, 2_000) },
    );
  });
});

describe('launchFromTags', () => {
  const good = { [TAG.slot]: '3', [TAG.generation]: '17', [TAG.attempt]: '0' };

  it('reads a slot launch', () => {
    expect(launchFromTags(good)).toEqual(slotLaunchOf(3, 17));
  });

  it.each([
    ['no tags', {}],
    ['no slot', { ...good, [TAG.slot]: undefined }],
    ['no generation', { ...good, [TAG.generation]: undefined }],
    ['generation 0', { ...good, [TAG.generation]: '0' }],
    ['a negative slot', { ...good, [TAG.slot]: '-1' }],
    ['a fraction', { ...good, [TAG.attempt]: '1.5' }],
    ['an exponent', { ...good, [TAG.attempt]: '1e3' }],
    ['spaces', { ...good, [TAG.slot]: ' 3' }],
    ['an empty value', { ...good, [TAG.slot]: '' }],
    ['more digits than a number holds', { ...good, [TAG.generation]: '9'.repeat(20) }],
    ['words', { ...good, [TAG.slot]: 'three' }],
  ])('returns null for %s', (_, tags) => {
    expect(launchFromTags(tags)).toBeNull();
  });

  it('never throws', () => {
    fc.assert(
      fc.property(fc.dictionary(fc.constantFrom(...Object.values(TAG), 'Name'), fc.string()), (tags) => {
        const found = launchFromTags(tags);
        return found === null || (Number.isSafeInteger(found.slot) && found.generation >= 1);
      }),
    );
  });
});
