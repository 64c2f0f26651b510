import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Run } from '@synkti/cli/test/spawn';
import { describe, expect, it, onTestFinished } from 'vitest';

describe('synkti rehearse', () => {
  it('passes all checks after an interruption, writes the report, and removes everything', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'verdict-'));
    const json = join(folder, 'verdict.json');
    const run = new Run([
      ...'rehearse --nodes 3 --rate 30 --seed 11 --notice 12s --interrupt 1@1s --json'.split(' '),
      json,
    ]);
    onTestFinished(() => run.cleanUp());
    const { code, out, err } = await run.ended;
    expect(code, out + err).toBe(0);
    expect(out).toContain('checks passed');
    expect(out).toContain('slot 1');
    const report = JSON.parse(readFileSync(json, 'utf8'));
    expect(readdirSync(folder)).toEqual(['verdict.json']);
    rmSync(folder, { recursive: true });
    expect(report).toMatchObject({ format: 1, passed: true, duplicates: 0, orphans: [], traffic: { failed: 0 } });
    expect(report.incidents).toHaveLength(1);
    expect(report.incidents[0]).toMatchObject({ kind: 'announced', slotLaunch: { slot: 1, generation: 1 } });
    expect(run.leftovers()).toEqual({ files: [], processes: [] });
  });
});
