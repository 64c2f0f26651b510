import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { placeReplicas, type ReplicaHost, type ReplicaLayout, type ReplicaRequest } from '../../placement/replicas.ts';
import { seededRng, shuffled } from '../../rng.ts';

const NAMES = ['a', 'b', 'c', 'd'];
const wantedOf = (name: string, replicas: number, memoryMiB = 100): ReplicaRequest => ({
  name,
  replicas,
  memoryMiB,
  gpuMemoryMiB: 0,
});
const hostOf = (id: string, change: Partial<ReplicaHost> = {}): ReplicaHost => ({
  id,
  memoryMiB: 1_000,
  gpuMemoryMiB: 0,
  takes: NAMES,
  holds: [],
  serves: [],
  current: true,
  ...change,
});
const hostsOf = (layout: ReplicaLayout, name: string): readonly string[] => layout.get(name) ?? [];

describe('the placement of replicas', () => {
  it('keeps existing replicas, and places missing ones on the least loaded nodes', () => {
    const hosts = [hostOf('1', { holds: ['a', 'b'], serves: ['a', 'b'] }), hostOf('2', { holds: ['b'] }), hostOf('3')];
    const layout = placeReplicas([wantedOf('a', 2), wantedOf('b', 2)], hosts);
    expect(hostsOf(layout, 'a')).toEqual(['1', '3']);
    expect(hostsOf(layout, 'b')).toEqual(['1', '2']);
  });

  it('keeps healthy replicas first, then those on nodes that stay, then the lowest IDs', () => {
    const holds = ['a'];
    const [one, two] = [hostOf('1', { holds }), hostOf('2', { holds })];
    const serving = hostOf('3', { holds, serves: holds });
    const old = hostOf('0', { holds, current: false });
    expect(hostsOf(placeReplicas([wantedOf('a', 1)], [one, two, serving]), 'a')).toEqual(['3']);
    expect(hostsOf(placeReplicas([wantedOf('a', 1)], [two, one, old]), 'a')).toEqual(['1']);
  });

  it('distributes replicas without a memory size, and skips nodes that do not know the workload', () => {
    const hosts = [hostOf('1', { memoryMiB: 0 }), hostOf('2', { memoryMiB: 0 }), hostOf('3', { takes: ['c'] })];
    const layout = placeReplicas([wantedOf('a', 1, 0), wantedOf('b', 1, 0)], hosts);
    expect([...hostsOf(layout, 'a'), ...hostsOf(layout, 'b')].sort()).toEqual(['1', '2']);
  });

  it('places the first replica of each workload before any second one', () => {
    const hosts = ['1', '2', '3'].map((id) => hostOf(id, { memoryMiB: 600 }));
    const layout = placeReplicas([wantedOf('a', 3, 600), wantedOf('b', 2, 500)], hosts);
    expect(hostsOf(layout, 'a')).toHaveLength(2);
    expect(hostsOf(layout, 'b')).toHaveLength(1);
  });
});

const some = fc.subarray(NAMES);
const host = fc
  .record({
    memoryMiB: fc.integer({ min: 0, max: 1_000 }),
    gpuMemoryMiB: fc.integer({ min: 0, max: 100 }),
    takes: some,
  })
  .chain((one) => fc.record({ room: fc.constant(one), holds: fc.subarray(one.takes), current: fc.boolean() }))
  .chain((one) => fc.record({ one: fc.constant(one), serves: fc.subarray(one.holds) }))
  .map(({ one, serves }) => ({ ...one.room, holds: one.holds, current: one.current, serves }));
const cluster = fc.record({
  hosts: fc.array(host, { maxLength: 8 }).map((all) => all.map((one, i): ReplicaHost => ({ id: `i-${i}`, ...one }))),
  wanted: fc.tuple(...NAMES.map((name) => need(name))),
  seed: fc.nat(),
});

function need(name: string): fc.Arbitrary<ReplicaRequest> {
  return fc.record({
    name: fc.constant(name),
    replicas: fc.integer({ min: 1, max: 6 }),
    memoryMiB: fc.integer({ min: 0, max: 500 }),
    gpuMemoryMiB: fc.integer({ min: 0, max: 60 }),
  });
}

/** The state of the hosts after they applied a placement. */
const carriedOut = (layout: ReplicaLayout, hosts: readonly ReplicaHost[]): ReplicaHost[] =>
  hosts.map((one) => {
    const holds = [...layout].flatMap(([name, ids]) => (ids.includes(one.id) ? [name] : []));
    return { ...one, holds, serves: holds };
  });

const used = (
  layout: ReplicaLayout,
  wanted: readonly ReplicaRequest[],
  id: string,
  what: 'memoryMiB' | 'gpuMemoryMiB',
) => wanted.reduce((sum, one) => sum + (hostsOf(layout, one.name).includes(id) ? one[what] : 0), 0);

describe('every placement', () => {
  it('is equal for any order, respects the room and the desired numbers, and has one replica per node', () => {
    fc.assert(
      fc.property(cluster, ({ hosts, wanted, seed }) => {
        const layout = placeReplicas(wanted, hosts);
        const rng = seededRng(seed);
        const other = placeReplicas(shuffled(rng, [...wanted]), shuffled(rng, [...hosts]));
        for (const { name, replicas } of wanted) {
          const ids = hostsOf(layout, name);
          expect(hostsOf(other, name)).toEqual(ids);
          expect(ids.length).toBeLessThanOrEqual(replicas);
          expect(new Set(ids).size).toBe(ids.length);
          for (const id of ids) expect(hosts.find((one) => one.id === id)?.takes).toContain(name);
        }
        for (const one of hosts) {
          expect(used(layout, wanted, one.id, 'memoryMiB')).toBeLessThanOrEqual(one.memoryMiB);
          expect(used(layout, wanted, one.id, 'gpuMemoryMiB')).toBeLessThanOrEqual(one.gpuMemoryMiB);
        }
      }),
      { numRuns: 150 },
    );
  });

  it('does not change after it is applied, and uses all nodes with room', () => {
    fc.assert(
      fc.property(cluster, ({ hosts, wanted }) => {
        const layout = placeReplicas(wanted, hosts);
        expect([...placeReplicas(wanted, carriedOut(layout, hosts))].sort()).toEqual([...layout].sort());
        for (const request of wanted) {
          if (hostsOf(layout, request.name).length === request.replicas) continue;
          const open = hosts.filter(
            (one) =>
              one.takes.includes(request.name) &&
              !hostsOf(layout, request.name).includes(one.id) &&
              used(layout, wanted, one.id, 'memoryMiB') + request.memoryMiB <= one.memoryMiB &&
              used(layout, wanted, one.id, 'gpuMemoryMiB') + request.gpuMemoryMiB <= one.gpuMemoryMiB,
          );
          expect(open.map(({ id }) => id)).toEqual([]);
        }
      }),
      { numRuns: 150 },
    );
  });

  it('replaces the replicas of a lost node if there is room, and moves no others', () => {
    const ample = fc.record({ nodes: fc.integer({ min: 2, max: 7 }), wanted: fc.tuple(...NAMES.map((n) => need(n))) });
    fc.assert(
      fc.property(ample, ({ nodes, wanted }) => {
        const hosts = Array.from({ length: nodes }, (_, i) =>
          hostOf(`i-${i}`, { memoryMiB: 2_000, gpuMemoryMiB: 240 }),
        );
        const before = placeReplicas(wanted, hosts);
        const running = carriedOut(before, hosts);
        for (const lost of hosts) {
          const after = placeReplicas(
            wanted,
            running.filter(({ id }) => id !== lost.id),
          );
          for (const { name, replicas } of wanted) {
            expect(hostsOf(after, name)).toHaveLength(Math.min(replicas, nodes - 1));
            const kept = hostsOf(before, name).filter((id) => id !== lost.id);
            expect(hostsOf(after, name)).toEqual(expect.arrayContaining(kept));
          }
        }
      }),
      { numRuns: 60 },
    );
  });
});
