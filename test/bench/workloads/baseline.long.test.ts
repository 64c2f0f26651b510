import { NEEDS_HISTORY } from '@synkti/testing/releases';
import { describe, expect, it } from 'vitest';
import { baselinePlayer } from './baseline.ts';
import { boundOf } from './bill.ts';
import { parseTrace } from './trace.ts';

describe('the baseline of the benchmark', NEEDS_HISTORY, () => {
  it('still runs in the simulation', async () => {
    const tasks = parseTrace('submit_s,run_s,cpus,memory_mib,after\n0,60,2,1024,\n0,30,1,1024,0', '');
    const result = await baselinePlayer()(tasks, { seed: 1 });
    expect(result?.bill.work).toBeCloseTo(boundOf(tasks), 9);
    // Its one node stays for the idle timeout of five minutes.
    expect(result?.bill.idle).toBeGreaterThan((2 * 0.017 * 5) / 60);
  });
});
