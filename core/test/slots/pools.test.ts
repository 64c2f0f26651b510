import { describe, expect, it } from 'vitest';
import type { PoolChoice } from '../../cloud/calls.ts';
import { pick, randomInt, seededRng, shuffled } from '../../rng.ts';
import { launchRequest } from '../../slots/launch.ts';
import { widen } from '../../slots/plan.ts';
import { findFailedZones, placedNodes, RECLAIMED_POOL_MS } from '../../slots/pool-facts.ts';
import { choosePools, type PlacedNode, type PoolFacts, poolsIn, type WantedNode } from '../../slots/pools.ts';
import { startProvisioning } from '../../slots/provisioning-state.ts';
import type { Spec } from '../../spec/spec.ts';
import { monoMs } from '../../time.ts';
import { ago, NOW, node } from '../fallback/scene.ts';
import { slotLaunchOf, specOf } from '../fixtures.ts';

/** A pool is written as its zone and the number of its type, such as `a1`. */
function specWith(desired: number, types = 2, launch: Partial<Spec['launch']> = {}): Spec {
  const pools = [...'abc'].flatMap((zone) =>
    Array.from({ length: types }, (_, i) => ({ zone, instanceType: `${i + 1}`, subnetId: `subnet-${zone}` })),
  );
  return specOf({ desired, launch: { ...specOf().launch, pools, ...launch } });
}

const placed = (slot: number, pool: string, status: PlacedNode['status'] = 'staying'): PlacedNode => ({
  slot,
  generation: 1,
  zone: pool.slice(0, 1),
  instanceType: pool.slice(1),
  lifecycle: 'spot',
  status,
});

const names = (choice: PoolChoice, spec: Spec): string =>
  poolsIn(choice, spec.launch.pools)
    .map(({ zone, instanceType }) => `${zone}${instanceType}`)
    .join(' ');

function requests(
  spec: Spec,
  slot: number,
  facts: Partial<PoolFacts> = {},
  wanted: Partial<WantedNode> = {},
): string[] {
  const all = { nodes: [], failedZones: [], purpose: 'fill', ...facts } as const;
  const choices = choosePools(spec, { slot, capacityType: 'spot', isLastResort: false, ...wanted }, all);
  return choices.map((choice) => names(choice, spec));
}

const SIX = ['a1', 'b1', 'c1', 'a2', 'b2', 'c2'].map((pool, slot) => placed(slot, pool));
const lost = (status: PlacedNode['status'], ...slots: number[]): PlacedNode[] =>
  SIX.map((one) => (slots.includes(one.slot) ? { ...one, status } : one));
const ALL = 'a1 a2 b1 b2 c1 c2';

describe('the pools of a launch', () => {
  it('differ for nodes that start together, and their zones take turns', () => {
    expect(SIX.map(({ slot }) => requests(specWith(6), slot)[0])).toEqual(['a1', 'b1', 'c1', 'a2', 'b2', 'c2']);
  });

  it('are a whole zone for on-demand capacity', () => {
    const first = (slot: number) => requests(specWith(6), slot, {}, { capacityType: 'on-demand' })[0];
    expect([0, 1, 2].map(first)).toEqual(['a1 a2', 'b1 b2', 'c1 c2']);
  });

  it('widen to the rest of the zone before a new slot leaves it', () => {
    expect(requests(specWith(6), 3, { nodes: SIX.slice(0, 3) }).slice(0, 2)).toEqual(['a2', 'a1 a2']);
  });

  it('spend one request on each zone for a replacement, and come to the reclaimed pool last', () => {
    expect(requests(specWith(6), 0, { nodes: lost('reclaimed', 0) })).toEqual([
      'a2',
      'b1 b2',
      'c1 c2',
      'a2 b1 b2 c1 c2',
      ALL,
    ]);
  });

  it("leave out the pool of the zone's other node, but not that of a failed predecessor", () => {
    expect(requests(specWith(6, 4), 0, { nodes: lost('reclaimed', 0) })[0]).toBe('a3 a4');
    const crowded = [placed(0, 'a1', 'gone'), placed(3, 'a1'), ...SIX.filter(({ zone }) => zone !== 'a')];
    expect(requests(specWith(6), 0, { nodes: crowded })[0]).toBe('a1 a2');
  });

  it('are never fewer than all but two of a zone for a single node', () => {
    const nodes = ['a1', 'a1', 'a2', 'a2', 'a3', 'a4'].map((pool, slot) => placed(slot, pool));
    expect(requests(specWith(7, 5), 6, { nodes, failedZones: ['b', 'c'] })[0]).toBe('a3 a4 a5');
  });

  it('send the nodes of a reclaimed zone to different zones', () => {
    const first = (slot: number) => requests(specWith(6), slot, { nodes: lost('reclaimed', 0, 3) })[0];
    expect([first(0), first(3)]).toEqual(['b1 b2', 'c1 c2']);
  });

  const forTasks = (spec: Spec): Spec => ({ ...spec, workloads: [{ kind: 'tasks' }] }) as unknown as Spec;

  it('ask for all types of one zone for tasks, and leave the zone of a reclaimed pool', () => {
    const spec = forTasks(specWith(6));
    expect([0, 1].map((slot) => requests(spec, slot))).toEqual([
      ['a1 a2', ALL],
      ['b1 b2', ALL],
    ]);
    expect(requests(spec, 0, { nodes: lost('reclaimed', 0) })).toEqual(['b1 b2', 'a2 b1 b2 c1 c2', ALL]);
  });

  it('avoid only the reclaimed pool for a single node, and without a balance', () => {
    const specs = [specWith(1), specWith(6, 2, { balanceZones: false })];
    for (const spec of [...specs, ...specs.map(forTasks)]) {
      expect(requests(spec, 0, { nodes: lost('reclaimed', 0) })).toEqual(['a2 b1 b2 c1 c2', ALL]);
      expect(requests(spec, 0)).toEqual([ALL]);
    }
  });

  it('include a failed zone only as the last resort', () => {
    const facts = { nodes: lost('gone', 0), failedZones: ['a'] };
    expect(requests(specWith(6), 0, facts).join()).not.toContain('a');
    expect(requests(specWith(6), 0, facts, { isLastResort: true }).slice(-2)).toEqual(['b1 b2 c1 c2', ALL]);
  });

  it("only leave each slot's last zone if all zones have failed", () => {
    const facts = { nodes: lost('gone', 0, 1, 2).slice(0, 3), failedZones: ['a', 'b', 'c'] };
    expect(requests(specWith(1), 0, facts)).toEqual(['b1 b2 c1 c2']);
    const zones = [0, 1, 2].map((slot) => requests(specWith(3), slot, facts)[0]?.[0]);
    expect(zones.filter((zone, slot) => zone === 'abc'[slot])).toEqual([]);
    expect(new Set(zones).size).toBeGreaterThan(1);
  });

  it("stay in the predecessor's zone for a caller that knows nothing about failures", () => {
    const nodes = [placed(0, 'a1', 'gone'), placed(1, 'a2'), placed(2, 'b1')];
    expect(requests(specWith(3), 0, { nodes, purpose: 'stay' })[0]).toBe('a1');
    expect(requests(specWith(3), 0, { nodes, purpose: 'fill' })[0]).toBe('c1 c2');
  });

  it('leave a zone to the slot that is being replaced in it', () => {
    const nodes = [placed(0, 'a1'), placed(1, 'b1', 'reclaimed')];
    expect(requests(specWith(2), 0, { nodes, failedZones: ['a'], purpose: 'stay' })[0]).toBe('c1 c2');
  });

  it('keep on-demand nodes apart when one of them leaves its zone', () => {
    const nodes = SIX.map((one) => (one.slot < 2 ? { ...one, lifecycle: 'on-demand' as const } : one));
    const facts = { nodes, failedZones: ['a'], purpose: 'stay' } as const;
    expect(requests(specWith(6), 0, facts, { capacityType: 'on-demand' })[0]).toBe('c1 c2');
  });

  it('are only those of emptier zones for a move', () => {
    const nodes = [placed(0, 'a1'), placed(1, 'a2'), placed(2, 'b1')];
    expect(requests(specWith(3), 0, { nodes, purpose: 'move' })).toEqual(['c1 c2']);
    expect(requests(specWith(6), 0, { nodes: SIX, purpose: 'move' }).join()).not.toMatch(/[bc]/);
  });

  it.each([1, 2, 3])(
    'keep the balance while slots are filled in any order and with late knowledge (seed %i)',
    (seed) => {
      const rng = seededRng(seed);
      for (let round = 0; round < 30; round++) {
        const spec = specWith(2 + randomInt(rng, 12), 1 + randomInt(rng, 4));
        const nodes: PlacedNode[] = [];
        for (const slot of shuffled(rng, [...Array(spec.desired).keys()])) {
          const [first = ''] = requests(spec, slot, { nodes: nodes.filter(() => rng.next() < 0.5) });
          nodes.push(placed(slot, pick(rng, first.split(' ')) ?? ''));
        }
        const counts = [...'abc'].map((name) => nodes.filter(({ zone }) => zone === name).length);
        expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
      }
    },
  );
});

it('gives requests for different zones different tags, because EC2 need not compare the zones of a token', () => {
  const request = (zones: string[]) => launchRequest(specWith(3), slotLaunchOf(0), 'spot', { zones, without: [] });
  expect(request(['a']).fleetTags).not.toEqual(request(['b']).fleetTags);
  // Earlier releases send exactly this request.
  expect(request(['a', 'b', 'c'])).toEqual(launchRequest(specWith(3), slotLaunchOf(0)));
  expect(request(['a', 'b', 'c'])).not.toHaveProperty('fleetTags');
  expect(request(['gone']).overrides).toHaveLength(6);
});

describe("EC2's list of nodes", () => {
  const interrupted = node(0, 1, { state: 'terminated', endReason: 'Server.SpotInstanceTermination' });
  const statusOf = (...nodes: Parameters<typeof placedNodes>[0]) => placedNodes(nodes, NOW)[0]?.status;

  it('shows a reclaimed pool until the replacement has run for a while', () => {
    expect(statusOf(interrupted)).toBe('reclaimed');
    expect(statusOf(interrupted, node(0, 2, { launchTimeMs: ago(RECLAIMED_POOL_MS - 1) }))).toBe('reclaimed');
    expect(statusOf(interrupted, node(0, 2, { launchTimeMs: ago(RECLAIMED_POOL_MS) }))).toBe('gone');
    expect(statusOf(node(0, 1, { phase: 'draining' }))).toBe('reclaimed');
    expect(statusOf(node(0, 1, { phase: 'draining' }), node(0, 2))).toBe('gone');
    expect(placedNodes([node(0)], NOW, new Set(['i-0-1']))[0]?.status).toBe('reclaimed');
  });

  const ended = { state: 'terminated', phase: null, endReason: 'Client.InstanceInitiatedShutdown' } as const;
  const unbooted = node(0, 2, { ...ended, zone: 'a', launchTimeMs: ago(60_000) });

  it('shows a failed zone until a later node serves there', () => {
    const failed = (...nodes: Parameters<typeof findFailedZones>[0]) => findFailedZones(nodes, specOf(), NOW);
    expect(failed(unbooted, node(1, 1, { zone: 'a' }))).toEqual(['a']);
    expect(failed(unbooted, node(1, 1, { zone: 'a', launchTimeMs: ago(1_000) }))).toEqual([]);
    expect(failed(node(0, 1, { zone: 'b', phase: null }))).toEqual(['b']);
    expect(failed({ ...unbooted, phase: 'drained', failedCheck: 'status 503' })).toEqual(['a']);
    expect(failed({ ...unbooted, phase: 'drained' }, node(1, 1, { zone: 'b', failedCheck: 'status 503' }))).toEqual([]);
    expect(failed(node(0, 1, { zone: 'b', phase: null, launchTimeMs: ago(1_000) }), interrupted)).toEqual([]);
  });

  it('blames a zone for a failed trial only if the version works elsewhere, or is tried again', () => {
    const trial = { ...unbooted, trial: 'v2' };
    const again = specOf({ launch: { ...specOf().launch, trial: 'v2' } });
    expect(findFailedZones([trial], specOf(), NOW)).toEqual([]);
    expect(findFailedZones([trial], again, NOW)).toEqual(['a']);
    expect(findFailedZones([trial, node(0, 3, { zone: 'b', trial: 'v2' })], specOf(), NOW)).toEqual(['a']);
  });

  it('blames the zone of a trial that is tried again, even if its tags show no failure yet', () => {
    const again = specOf({ launch: { ...specOf().launch, trial: 'v2' } });
    const { templateVersion } = again.launch;
    const draining = node(0, 2, { zone: 'a', phase: 'draining', trial: 'v2', templateVersion });
    expect(findFailedZones([draining], again, NOW)).toEqual(['a']);
    // The same workloads on an earlier template are another version.
    expect(findFailedZones([{ ...draining, templateVersion: templateVersion - 1 }], again, NOW)).toEqual([]);
  });
});

it('lets a caller that took over the failed plan of another start its own sequence of requests', () => {
  const tookOver = startProvisioning('required', slotLaunchOf(0), { nowMs: monoMs(0), wallMs: NOW, rng: seededRng(1) });
  expect(widen(tookOver, false)).toEqual(tookOver);
});
