import { describe, expect, it } from 'vitest';
import type { SimulateOptions } from '../src/campaign/options.ts';
import { simulate } from '../src/campaign/simulate.ts';

/** Three times the load after ten minutes. */
const rates = Array.from({ length: 1_800 }, (_, second) => (second < 600 ? 60 : 180));
const spike: Partial<SimulateOptions> = {
  workload: 'scaling',
  load: { name: 'steps.csv', rates },
  runs: 2,
  preemptionRate: 0,
  policies: ['auto-scaling', 'synkti', 'synkti-30', 'fixed'],
};

describe('simulation of a service that scales', () => {
  it('recovers from a threefold load 10 s after the new nodes could boot, and drops no request', async () => {
    const { options, policies } = await simulate(spike);
    const bootSeconds = options.pendingSeconds + options.bootSeconds;
    const [baseline, own, careful, fixed] = policies.map(({ metrics }) => metrics);
    expect(own?.overloadedSeconds?.mean).toBeLessThanOrEqual(bootSeconds + 10);
    expect(own?.droppedPercent?.mean).toBe(0);
    expect(own?.turns?.mean).toBe(0);
    // Three minutes of metrics.
    expect(baseline?.overloadedSeconds?.mean).toBeGreaterThan(bootSeconds + 120);
    expect(careful?.p99Ms?.mean).toBeLessThan(own?.p99Ms?.mean ?? 0);
    expect(fixed?.overloadedSeconds?.mean).toBe(0);
    expect(fixed?.nodeHours?.mean).toBeCloseTo(15, 0);
    expect(options.load).toBe('steps.csv');
  });

  it('keeps additional nodes after interruptions with --overprovision', async () => {
    const risky = { ...spike, preemptionRate: 5, types: 2, policies: ['synkti'] };
    const hours = async (overprovision: number): Promise<number> =>
      (await simulate({ ...risky, overprovision })).policies[0]?.metrics.nodeHours?.mean ?? 0;
    expect(await hours(4)).toBeGreaterThan(await hours(0));
  });

  it.each([
    [{ load: 'weekly' as 'daily' }, /--load must be daily, spike, or a file, got weekly/],
    [{ minNodes: 9, maxNodes: 2 }, /--min-nodes 9 exceeds --max-nodes 2/],
    [{ utilization: 2 }, /--utilization must be from 0.01 to 1/],
    [{ policies: ['synkti-0'] }, /auto-scaling, synkti, fixed/],
  ])('explains %j', async (change, message) => {
    await expect(simulate({ ...spike, ...change })).rejects.toThrow(message);
  });
});
