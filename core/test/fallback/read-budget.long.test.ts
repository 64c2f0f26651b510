import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { readWithin } from '../../fallback/read-budget.ts';
import { wallMs } from '../../time.ts';
import { at } from '../fixtures.ts';
import { FLOODS, playFlood } from './flooded-bucket.ts';
import { ok, play } from './play.ts';

const MIB = 1024 * 1024;
/** The memory of the reconciler: see lib/fallback/function.ts. */
const FUNCTION_MIB = 512;

describe('the reconciler', () => {
  it('reads the objects that fit its budget, and accepts no more of each than it has charged', () => {
    const objects = [5_000, 20_001, 5_000, 5_000, 10].map((bytes, i) => ({
      key: `k${i}`,
      bytes,
      modifiedMs: wallMs(0),
    }));
    const budget = { bytesLeft: 14_000 };
    const { result, calls } = play(readWithin(budget, 'b', objects, 20_000), () => ok('text'));
    expect([...result.keys()]).toEqual(['k0', 'k2', 'k4']);
    expect(calls).toMatchObject([{ maxBytes: 6_024 }, { maxBytes: 6_024 }, { maxBytes: 1_034 }]);
    expect(budget.bytesLeft).toBe(918);
  });

  it.each(['large leases', 'parts that name the same tasks'])('reads little of %s before it repairs slots', (name) => {
    const { bytes, reads } = playFlood(name);
    expect(bytes).toBeGreaterThan(4 * MIB);
    expect(bytes).toBeLessThanOrEqual(12 * MIB);
    expect(reads).toBeLessThanOrEqual(2_000);
  });

  it('moves its cursor past a second with more journals than a run reads', () => {
    expect(playFlood('small journals').written).toEqual([String(at(0).wallMs - 60_000 + 1)]);
  });

  // Half of the memory is for the heap, which leaves room for the SDK, the buffers of responses, and Node.js itself.
  it.each(Object.keys(FLOODS))('stays within its memory with %s', (name) => {
    const flags = ['--import', './test/typescript.mjs', `--max-old-space-size=${FUNCTION_MIB / 2}`];
    const child = spawnSync(process.execPath, [...flags, 'core/test/fallback/flooded-bucket.ts', name], {
      encoding: 'utf8',
    });
    expect(child.status, child.stderr).toBe(0);
    const { bytes, listings, peakMiB } = JSON.parse(child.stdout);
    expect(bytes).toBeLessThan(90 * MIB);
    expect(listings).toBeLessThanOrEqual(200);
    expect(peakMiB).toBeLessThan(FUNCTION_MIB);
  });
});
