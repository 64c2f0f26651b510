import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import type { Flags } from '../src/flags.ts';
import { readSettings } from '../src/settings.ts';
import { limitsOf, timings } from '../src/timings.ts';

const folder = mkdtempSync(join(tmpdir(), 'settings-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const PROGRAMS = {
  exampleService: '/example/service.mjs',
  exampleTask: '/example/chain.mjs',
  exampleEngine: '/example/engine.mjs',
  isolate: '/example/isolate.mjs',
};
const read = (change: Flags) => readSettings({ seed: 'test', ...change }, PROGRAMS);

describe('settings', () => {
  it('use a market with notices of 20 s by default, repeatable by seed', async () => {
    const [one, same, other] = [await read({}), await read({}), await read({ seed: 'other' })];
    expect(one).toMatchObject({ nodes: 6, rate: 50, timings: { noticeMs: 20_000 }, endpointPort: 0, keep: false });
    expect(one.scenario).toEqual(same.scenario);
    expect(one.scenario.acts).not.toEqual(other.scenario.acts);
    expect((await read({ seed: undefined })).seed).toMatch(/^\d+$/);
  });

  it('read times, notices, faults, and the workload from the flags', async () => {
    expect((await read({ realTime: true })).timings).toMatchObject({ noticeMs: 120_000, balancerScale: 1, pace: 1 });
    expect((await read({ realTime: true, notice: '1m' })).timings.noticeMs).toBe(60_000);
    const silent = await read({ noNotice: true, interrupt: ['1@2s'] });
    expect(silent.scenario.acts).toEqual([{ atMs: 2_000, act: { type: 'interrupt', slots: [1], announced: false } }]);
    const faults = await read({
      packetLoss: '10%',
      throttle: '3',
      describeLag: '2s',
      imdsErrors: '5%',
      noCapacity: ['b', 'large'],
      newAccount: true,
    });
    expect(faults.faults).toMatchObject({
      network: { lossRate: 0.1 },
      throttles: [{ burst: 3, perSecond: 3 }],
      describeLagMs: 2_000,
      imds: { burstRate: 0.05 },
      shortages: [{ zone: 'us-east-1b', capacityType: 'spot' }, { size: 'large' }],
      isNewAccount: true,
    });
    const own = await read({ workload: 'node scripts/build.ts', port: '3000', health: '/up' });
    expect(own.workload).toMatchObject({ port: 3_000, healthPath: '/up', workingDirectory: process.cwd() });
    expect(own.workload.command).toEqual([expect.stringMatching(/^\/.*node$/), 'scripts/build.ts']);
  });

  it('accept the address of an emulator for other services, and reject AWS', async () => {
    expect((await read({})).otherServices).toBeNull();
    expect((await read({ otherServices: 'http://localhost:4566' })).otherServices?.port).toBe('4566');
    await expect(read({ otherServices: 'localhost:4566' })).rejects.toThrow(/for example http:\/\/localhost:4566/);
    await expect(read({ otherServices: 'https://sns.eu-west-1.amazonaws.com' })).rejects.toThrow(/never calls AWS/);
  });

  it('use the traced zones and one more for a trace', async () => {
    const file = join(folder, 'us-west-2b_v100_1.json');
    writeFileSync(file, JSON.stringify({ metadata: { gap_seconds: 60 }, data: [2, 2, 2, 2, 2, 2, 2, 2, 1, 0, 2] }));
    const { location, scenario } = await read({ trace: [file], speed: '60', for: '10m' });
    expect(location.region).toBe('us-west-2');
    expect(location.zones).toEqual(['us-west-2b', 'us-west-2a', 'us-west-2c']);
    expect(location.pools[0]).toMatchObject({ instanceType: 'p3.2xlarge', zone: 'us-west-2b' });
    expect(scenario.acts.map(({ atMs }) => atMs)).toEqual([3_000, 4_000, 5_000]);
  });

  it('extend the limits when faults are injected', () => {
    const kind = limitsOf(timings(false, null), {});
    const faults = limitsOf(timings(false, null), { describeLagMs: 5_000, imds: { burstRate: 0.1, burstMs: 1_000 } });
    expect(kind.firstActMs).toBe(2_000);
    expect(faults.firstActMs).toBeGreaterThan(kind.firstActMs);
    expect(faults.failureMs).toBe(kind.failureMs + 5_000);
  });
});
