import { aes256Gcm } from '@synkti/agent/gossip/keyring';
import { describe, expect, it } from 'vitest';
import { GOSSIP_PRESETS } from '../../gossip/config.ts';
import { gossipHealth, liveMembers, member, members } from '../../gossip/gossip.ts';
import { buildKeyring, FRESH_MS } from '../../gossip/keyring.ts';
import type { Message } from '../../gossip/member.ts';
import { wallMs } from '../../time.ts';
import { plainMeta, World } from './world.ts';

const SEEDS = [1, 2, 3, 4, 5];

function cluster(size: number, options: Partial<ConstructorParameters<typeof World>[0]> = {}): World {
  const world = new World({ seed: 1, ...options });
  world.addMany(size);
  expect(
    world.runUntil(() => world.agreed(), 60_000),
    `agreement of seed ${options.seed ?? 1}`,
  ).not.toBeNull();
  world.run(world.nowMs + 5_000);
  world.changes.length = 0;
  return world;
}

/** The distinct changes of one member that other nodes reported. */
const reportedChanges = (world: World, id: string): string[] => [
  ...new Set(world.changes.filter((n) => n.member.id === id && n.at !== id).map((n) => n.change)),
];

describe('gossip in a cluster', () => {
  it.each([1, 2, 3, 10, 40])('agrees on the members of a cluster of %i', (size) => {
    const world = cluster(size);
    expect(liveMembers(world.node('n0').gossip)).toHaveLength(size);
  });

  it.each(SEEDS)('agrees with 20% packet loss, duplicates, and reordering (seed %i)', (seed) => {
    cluster(8, { seed, loss: 0.2, duplicates: 0.1, delayMs: [1, 150] });
  });

  it('connects all nodes when they start together and some seeds are not available yet', () => {
    const world = new World({ seed: 1 });
    const ids = ['a', 'b', 'c', 'd'];
    for (const id of ids) world.add(id, []);
    world.kill('c', 'd');
    world.join('a', ids);
    world.join('b', ids);
    world.run(3_000);
    world.restart('c', ['d']);
    world.restart('d', []);
    expect(world.runUntil(() => world.agreed(), 30_000)).not.toBeNull();
  });

  it('stops contacting a seed that never answers', () => {
    const world = new World({ seed: 1 });
    world.add('gone', []);
    world.kill('gone');
    world.add('a', ['gone']);
    world.run(60_000);
    expect(gossipHealth(world.node('a').gossip).counters.exchanges).toBeLessThan(12);
    world.run(3_600_000);
    expect(gossipHealth(world.node('a').gossip).counters).toMatchObject({ exchanges: 12, exchangeFailures: 12 });
  });

  it('publishes a change immediately', () => {
    const world = cluster(10);
    world.step('n4', { type: 'meta', meta: { ...plainMeta(4), freeMemoryMiB: 99 } });
    const seen = (): boolean =>
      world.running().every((id) => member(world.node(id).gossip, 'n4')?.meta.freeMemoryMiB === 99);
    expect(world.runUntil(seen, 5_000)).toBeLessThanOrEqual(1_000);
    expect(reportedChanges(world, 'n4')).toEqual(['updated']);
  });

  it('reports a departure immediately, and never as a failure', () => {
    const world = cluster(10);
    world.step('n4', { type: 'leave' });
    world.run(world.nowMs + 500);
    world.kill('n4');
    world.run(world.nowMs + 60_000);
    expect(reportedChanges(world, 'n4')).toEqual(['left']);
    expect(world.agreed()).toBe(true);
    expect(member(world.node('n0').gossip, 'n4')?.status).toBe('left');
  });

  it('keeps probing a member that announced its drain, and reports its failure as a departure', () => {
    const world = cluster(6);
    const leaving = { cause: 'interruption', deadlineMs: wallMs(0) } as const;
    world.step('n2', { type: 'meta', meta: { ...plainMeta(2), leaving } });
    world.run(world.nowMs + 30_000);
    expect(reportedChanges(world, 'n2')).toEqual(['updated']);
    world.kill('n2');
    world.run(world.nowMs + 30_000);
    expect(reportedChanges(world, 'n2')).toEqual(['updated', 'suspected', 'left']);
  });

  it('accepts a restarted node', () => {
    const world = cluster(6);
    world.kill('n3');
    world.run(world.nowMs + 500);
    world.restart('n3', ['n0']);
    expect(world.runUntil(() => world.agreed(), 20_000)).not.toBeNull();
    world.kill('n3');
    expect(world.runUntil(() => world.agreed(), 20_000)).not.toBeNull();
    world.restart('n3', ['n0']);
    expect(world.runUntil(() => world.agreed(), 20_000)).not.toBeNull();
    expect(world.changes.some((n) => n.at === 'n0' && n.member.id === 'n3' && n.change === 'died')).toBe(true);
  });

  it('accepts a node that restarts with its clock set back', () => {
    const world = cluster(4);
    const former = world.node('n2').gossip.self.incarnation;
    world.restart('n2', []);
    world.node('n2').gossip.self = { ...world.node('n2').gossip.self, incarnation: 5 };
    world.join('n2', ['n0']);
    world.run(world.nowMs + 10_000);
    expect(world.agreed()).toBe(true);
    expect(world.node('n2').gossip.self.incarnation).toBeGreaterThan(former);
  });

  it('keeps a member that is accused with the latest incarnation that peers accept', () => {
    const world = cluster(6, { ring: buildKeyring(new Uint8Array(32).fill(1), [], aes256Gcm) });
    world.changes.length = 0;
    // Incarnations start at the start time of the node.
    const startMs = world.node('n2').gossip.self.incarnation;
    const incarnation = startMs + world.nowMs + FRESH_MS;
    const accusation: Message = { type: 'dead', id: 'n2', incarnation, accuser: 'n0' };
    world.inject(world.node('n2').address, world.node('n0').address, [accusation]);
    world.run(world.nowMs + 60_000);
    expect(world.agreed()).toBe(true);
    expect(world.node('n2').gossip.self.incarnation).toBeGreaterThan(incarnation);
    expect(world.changes.filter(({ change }) => change === 'died' || change === 'suspected')).toEqual([]);
  });

  it.each(SEEDS)('heals a partition (seed %i)', (seed) => {
    const world = cluster(10, { seed });
    const ids = world.running();
    const inMinority = (id: string): boolean => ids.indexOf(id) < 4;
    world.cut = (from, to) => inMinority(from) !== inMinority(to);
    const parted = (): boolean =>
      world.agreed(ids.filter(inMinority)) && world.agreed(ids.filter((id) => !inMinority(id)));
    expect(world.runUntil(parted, 90_000, 100)).not.toBeNull();
    world.cut = () => false;
    expect(world.runUntil(() => world.agreed(), 60_000, 100)).not.toBeNull();
  });

  it('keeps all other members when one node receives nothing', () => {
    const world = cluster(10);
    world.cut = (_, to) => to === 'n7';
    world.run(world.nowMs + 10_000);
    expect(gossipHealth(world.node('n7').gossip).awareness).toBeGreaterThan(0);
    world.run(world.nowMs + 60_000);
    const falseFailures = world.changes.filter((n) => n.at !== 'n7' && n.change === 'died' && n.member.id !== 'n7');
    expect(falseFailures).toEqual([]);
    world.cut = () => false;
    expect(world.runUntil(() => world.agreed(), 90_000, 100)).not.toBeNull();
  });

  it('forgets departed members after ten minutes', () => {
    const world = cluster(4);
    world.kill('n3');
    world.run(world.nowMs + 300_000);
    expect(members(world.node('n0').gossip)).toHaveLength(4);
    world.run(world.nowMs + 400_000);
    expect(members(world.node('n0').gossip)).toHaveLength(3);
  });

  it('accepts a new key without a restart', () => {
    const key = (byte: number): Uint8Array => new Uint8Array(32).fill(byte);
    const rings = [
      buildKeyring(key(1), [], aes256Gcm),
      buildKeyring(key(1), [key(2)], aes256Gcm),
      buildKeyring(key(2), [key(1)], aes256Gcm),
      buildKeyring(key(2), [], aes256Gcm),
    ];
    const world = cluster(6, { ring: rings[0] as (typeof rings)[0] });
    for (const ring of rings) {
      for (const node of world.nodes.values()) {
        node.ring = ring;
        world.run(world.nowMs + 1_500);
      }
    }
    world.run(world.nowMs + 60_000);
    expect(world.refused).toBe(0);
    expect(world.changes).toEqual([]);
    world.node('n1').ring = buildKeyring(key(9), [], aes256Gcm);
    world.run(world.nowMs + 60_000);
    expect(world.refused).toBeGreaterThan(0);
    expect(reportedChanges(world, 'n1')).toContain('died');
  });

  it('repeats a run with the same seed, and differs with another seed', () => {
    const trace = (seed: number): number => {
      const world = new World({ seed, loss: 0.1, duplicates: 0.05, delayMs: [1, 80], config: GOSSIP_PRESETS.local });
      world.addMany(8);
      world.at(10_000, () => world.kill('n5'));
      world.at(15_000, () => world.pause('n6'));
      world.at(18_000, () => world.resume('n6'));
      world.run(40_000);
      return world.trace;
    };
    expect(trace(7)).toBe(trace(7));
    expect(trace(7)).not.toBe(trace(8));
  });
});
