import { describe, expect, it } from 'vitest';
import { exchangeIntervalMs, GOSSIP_PRESETS } from '../../gossip/config.ts';
import { World } from './world.ts';

const seeds = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1);

describe('gossip traffic and detection times', () => {
  it('sends at most 2 kB/s per node among 100 idle nodes', () => {
    const world = new World({ seed: 1 });
    world.addMany(100);
    // Most seeds need 30 s. In about one of six, a node misses a join, and learns of it in its next full exchange.
    const joinMs = 30_000 + exchangeIntervalMs(GOSSIP_PRESETS.lan, 100);
    expect(world.runUntil(() => world.agreed(), joinMs, 100)).not.toBeNull();
    world.run(world.nowMs + 30_000);
    for (const node of world.nodes.values()) node.sentBytes = 0;
    const spanS = 180;
    world.run(world.nowMs + spanS * 1_000);
    const most = Math.max(...[...world.nodes.values()].map((node) => node.sentBytes)) / spanS;
    expect(most).toBeGreaterThan(100);
    expect(most).toBeLessThanOrEqual(2_000);
  });

  it.each([
    ['lan', 8_000],
    ['local', 3_000],
  ] as const)('detects one node failure among 10 nodes in time (%s: %i ms)', (preset, limitMs) => {
    for (const seed of seeds(40)) {
      const world = new World({ seed, config: GOSSIP_PRESETS[preset] });
      world.addMany(10);
      world.run(20_000 + seed * 37);
      world.kill('n3');
      expect(
        world.runUntil(() => world.agreed(), limitMs, 20),
        `seed ${seed}`,
      ).not.toBeNull();
    }
  });

  it('marks only the failed nodes as dead when half of the cluster fails', () => {
    for (const seed of seeds(10)) {
      const world = new World({ seed });
      world.addMany(10);
      world.run(20_000);
      world.kill('n1', 'n3', 'n5', 'n7', 'n9');
      expect(
        world.runUntil(() => world.agreed(), 20_000, 20),
        `seed ${seed}`,
      ).not.toBeNull();
      const running = new Set(world.running());
      const falseFailures = world.changes.filter((n) => n.change === 'died' && running.has(n.member.id));
      expect(falseFailures, `seed ${seed}`).toEqual([]);
    }
  });

  const lossy = [
    ['lan', 6],
    ['local', 2],
  ] as const;
  it.each(lossy)('marks no node as dead in 10 minutes with 10% packet loss (%s)', (preset, runningReplicas) => {
    for (const seed of seeds(runningReplicas)) {
      const world = new World({ seed, loss: 0.1, config: GOSSIP_PRESETS[preset] });
      world.addMany(6);
      world.run(600_000);
      expect(
        world.changes.filter((n) => n.change === 'died' || n.change === 'left'),
        `seed ${seed}`,
      ).toEqual([]);
      expect(world.changes.some((n) => n.change === 'refuted')).toBe(true);
    }
  });
});
